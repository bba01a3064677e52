"""REMAINING-FILES: give up the old member's copy only if the other copies are intact.

The old member may have the only intact copy of the data. Unlike FILES-INTACT, this rule fails the step if a check does
not finish, because that copy cannot be brought back.

The check is not in ``Step.guards``. A step's action runs it as late as possible, after its leadership transfers.
"""

from collections.abc import Iterator

from harness.cluster import (
    CENTRAL,
    DATABASES,
    ClusterView,
)
from harness.errors import StepFailed
from harness.executor import Executor
from harness.procedures.rules import files_intact
from harness.procedures.rules.base import Precondition
from harness.procedures.rules.files_intact import UnverifiedFile, check_files, warn_about
from harness.procedures.rules.printed import (
    RuleCheck,
    find_serving_pods,
)
from harness.procedures.rules.queries import (
    is_running_member,
)

RULE = Precondition(
    "REMAINING-FILES",
    "A running member is stopped or kicked only if the files of the remaining members are intact.",
    apply="Runs ovsdb-tool check-cluster before the old member stops, but never between the two kicks.",
    guide="Prints the check with the commands. If guide runs the step itself, it also runs the check.",
    script="Runs ovsdb-tool check-cluster before the old member stops, but never between the two kicks.",
    commands="Run ovsdb-tool check-cluster before the old member stops, but never between the two kicks.",
    script_functions=("check_remaining_files",),
)


def require_remaining_files(executor: Executor, view: ClusterView, old_address: str) -> None:
    """Raise :class:`StepFailed` unless the files of all members except the one at ``old_address`` are intact.

    The old member's copy of the data is lost with it. If that member is already down or has left a database, the check
    is skipped, because it would only delay the kick that restores the fault tolerance. An unverified file causes only a
    warning if ``view.accepted`` names its node.
    """
    if not is_running_member(view, old_address):
        return
    unverified: list[UnverifiedFile] = []
    for pod in view.pods_of(CENTRAL):
        if pod.active and pod.node is not None and pod.address != old_address:
            unverified += check_files(executor, view, pod, DATABASES)
    if blocking := [file for file in unverified if file.acceptance not in view.accepted]:
        paths = " and ".join(dict.fromkeys(file.path for file in blocking))
        options = " ".join(dict.fromkeys(file.acceptance.option for file in blocking))
        raise StepFailed(
            "; ".join(file.problem for file in blocking),
            why=f"the healthy member on {view.name_at(old_address)} may have a copy of the data that the others lack",
            todo=f"rerun this command to repeat the check. If it still does not finish, run ovsdb-tool check-cluster "
            f"on a copy of {paths} from each such node, then rerun this command with `{options}`",
        )
    for file in unverified:
        warn_about(file)


def print_check(view: ClusterView, old_address: str) -> Iterator[RuleCheck]:
    """Yield the checks of the other members' files, if the member at ``old_address`` is expected to be running."""
    serving = find_serving_pods(view)
    if all(pod.address != old_address for pod in serving):
        return
    for pod in serving:
        if pod.address != old_address:
            yield files_intact.print_check(RULE, view, pod)
