"""partly-told: a text has a status or the pods alone, and lacks the rest."""

from __future__ import annotations

from collections.abc import Iterator

from harness.cluster import DATABASES, ClusterView, health
from harness.cluster.preflight import Check
from harness.diagnosis.base import Files, Seen, condition
from harness.diagnosis.leaderless import is_untold
from harness.diagnosis.servers import pods_are_listed
from harness.steps.lines import every_status
from harness.util.shell import word


@condition("partly-told", general=True)
def partly_told(view: ClusterView, files: Files) -> Iterator[Check]:
    """One finding for all that is missing."""
    told = [f"{database} status of {node}" for database in DATABASES for node, _ in view.statuses(database)]
    told += ["the pods"] * pods_are_listed(view)
    missing = {str(db): every_status(db, view.namespace) for db in DATABASES if is_untold(view, db)}
    if not pods_are_listed(view):
        missing["the pods"] = f"kubectl get pod -n {word(view.namespace)} -o wide | grep central"
    fine = [str(db) for db in DATABASES if any(view.statuses(db)) and not health.problems(view, db)]
    known = f"{' and '.join(fine)} {'are' if len(fine) > 1 else 'is'} in order; " if fine else ""
    if told and missing:
        yield Seen(
            f"{known}nothing is known of {' and '.join(missing)}",
            "nb and sb have leaders, members and troubles of their own, and a plan is about nodes",
            "add what this prints" if len(missing) == 1 else "add what these print",
            tuple(missing.values()),
            (f"there is only: {', '.join(told)}",),
        )
