"""OLD-POD-LAST: the rollout deletes the old node's pod last.

That node has lost its label, so the replacement of its pod cannot be scheduled. The rollout would wait for it forever.
"""

from collections.abc import Iterator, Sequence

from harness.cluster import (
    CENTRAL,
    ClusterView,
    Pod,
    rollout_order,
)
from harness.procedures.rules.base import WITHHELD_BY_GUIDE, Precondition, Problem, RollStep
from harness.procedures.rules.printed import (
    RuleCheck,
    describe_check,
)
from harness.procedures.steps import command_lines
from harness.util.quoting import word

RULE = Precondition(
    "OLD-POD-LAST",
    "If the old node has lost its label, the rollout deletes its pod after all others.",
    apply="Sets a deletion cost, and stops if that pod would still be deleted next.",
    guide=WITHHELD_BY_GUIDE,
    script="Sets deletion costs, and waits while that pod could still be deleted next.",
    commands="Set deletion costs, so that another pod is deleted next.",
    script_functions=("next_pods",),
)


@RULE.guard
def of_deleted_pod(step: RollStep, view: ClusterView, pod: Pod) -> Problem | None:
    """Check that ``pod`` is not the old node's, unless this is the last step of the rollout."""
    if pod.node != step.last or step.number == step.total:
        return None
    central = view.workload(CENTRAL)
    if central is None or rollout_order.is_deleted_last(view, central, step.last):
        return None
    return Problem(
        f"the pod on {step.last} would be deleted before the others",
        why="its replacement could not be scheduled, so the rollout would stall with the old addresses on "
        "the other pods",
        todo=f"delete one {CENTRAL} pod other than {pod.name} (kubectl delete pod -n "
        f"{word(view.namespace)} POD), wait until its replacement is Ready, then rerun this command",
    )


def print_check(view: ClusterView, last: str, stopping: Sequence[Pod]) -> Iterator[RuleCheck]:
    """Yield a deletion cost for the next pod, if the step relies only on the cost of the old node's pod."""
    central = view.workload(CENTRAL)
    if central is None or not last or not rollout_order.may_have_deletion_cost(view):
        return
    for pod in stopping:
        if pod.node != last and not rollout_order.needs_deletion_cost(view, central, pod):
            command = command_lines.set_deletion_cost(view, pod.name, rollout_order.DELETE_FIRST_COST)
            yield describe_check(RULE, command, f"make the rollout delete the pod on {pod.node} next")
