"""What stands in the texts between the looks at a cluster: the looks are old, or do not tell everything."""

from __future__ import annotations

from collections.abc import Iterator

from harness.cluster import DATABASES, ClusterView, Remark
from harness.cluster.preflight import Check
from harness.diagnosis.base import Files, Seen, condition
from harness.diagnosis.kubectl import namespaced

MOST = 10
"""Lines that a finding names as its evidence."""


@condition("changed-since")
def changed_since(view: ClusterView, files: Files) -> Iterator[Check]:
    """One finding for all that has to be looked at again."""
    told = [one for one in view.remarks if one.outdated]
    if not told:
        return
    parts = [*dict.fromkeys(part for one in told for part in one.outdated)]
    where = namespaced(view)
    looks = {
        **{database.value: f"kubectl ko {database} status" for database in DATABASES},
        "the pods": f"kubectl get pod {where} -o wide",
        "the nodes": "kubectl get node -o wide",
    }
    last = told[-1]
    yield Seen(
        f"{' and '.join(parts)} may have changed since: {last.line}",
        f"{last.place}: what was looked at before that does not tell how it is now",
        "look again, and give what this prints" if len(parts) == 1 else "look again, and give what these print",
        tuple(looks[part] for part in parts),
        tuple(_quoted(one) for one in told[-MOST:]),
        databases=tuple(database.value for database in DATABASES if database.value in parts),
        forbids_all=True,
    )


def _quoted(one: Remark) -> str:
    return f"{one.place}: {one.line}"


@condition("not-understood", forbids=False)
def not_understood(view: ClusterView, files: Files) -> Iterator[Check]:
    """One finding for all lines."""
    told = [one for one in view.remarks if not one.outdated]
    if told:
        more = f", and {len(told) - 1} more" if len(told) > 1 else ""
        yield Seen(
            f"{told[0].place} is not understood: {told[0].line}{more}",
            "it may tell of a fault, or of a change",
            "see what it means for the databases; take it out of the text if it means nothing",
            evidence=tuple(_quoted(one) for one in told[:MOST]),
        )
