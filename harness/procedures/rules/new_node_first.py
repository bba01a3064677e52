"""NEW-NODE-FIRST: the new node joins before a member restarts.

The rollout deletes NotReady pods first. If a member's pod is NotReady, it would be replaced in the step that is meant
to add a voter.

The printed check is that of OTHERS-HEALTHY, which waits until every member's pod is Ready.
"""

from harness.cluster import (
    DATABASES,
    ClusterView,
    Pod,
    health,
)
from harness.procedures.rules.base import WITHHELD_BY_GUIDE, Precondition, Problem, RollStep

RULE = Precondition(
    "NEW-NODE-FIRST",
    "The rollout starts the new node's pod before it restarts a member.",
    apply="Waits while a member's pod would be deleted first.",
    guide=WITHHELD_BY_GUIDE,
    script="Waits while a member's pod would be deleted first.",
    commands="Wait until every member's pod is Ready.",
    script_functions=("new_node_pod",),
)


@RULE.guard
def of_deleted_pod(step: RollStep, view: ClusterView, pod: Pod) -> Problem | None:
    """Check that ``pod`` is not another member's, unless the new node is already a voter."""
    if step.newcomer in ("", pod.address):
        return None
    if pod.address not in health.all_member_hosts(view):  # A restarting server still counts as a member.
        return None
    if all(health.is_voter(view, database, step.newcomer) for database in DATABASES):
        return None
    return Problem(
        f"the pod of member {pod.node} would be replaced before the new node's pod",
        why="members can be restarted only after the new node is a voter",
        todo="wait until every member's pod is Ready",
    )
