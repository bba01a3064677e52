"""NODE-LABELED: the labeled nodes must be the members.

ovn-central selects nodes by a label. Without it, a member's next pod cannot be scheduled. If an unrelated node has it,
that pod can be scheduled there and fail to start.
"""

from collections.abc import Iterable, Sequence

from harness.cluster import CENTRAL, ClusterView, Node, Pod, health, installers
from harness.cluster.placement import find_unlabelled_members, is_reserved
from harness.cluster.problems import LOST_LABEL, HealthProblem, Symptom
from harness.procedures.rules.base import WITHHELD_BY_GUIDE, Precondition, Problem
from harness.procedures.rules.printed import (
    RuleCheck,
    find_listed_nodes,
    format_label_selector,
    format_patterns,
    format_test,
)
from harness.util.quoting import word

RULE = Precondition(
    "NODE-LABELED",
    "A member's pod is deleted, or a change ends, only if that member has the label and no unrelated node has it.",
    apply="Stops if a member lacks the label, or a node that is not a member has it.",
    guide=WITHHELD_BY_GUIDE,
    script="Stops if a member lacks the label, or a node that is not a member has it.",
    commands="Compare the labeled nodes with the plan.",
    script_functions=("label_problem", "labelled"),
)


@RULE.guard
def of_node(step: object, view: ClusterView, node: Node) -> Problem | None:
    """Check that the label on ``node`` does not contradict both NODE_IPS and the Raft membership."""
    key = view.label[0]
    if is_reserved(key):  # The platform manages such a label.
        return None
    is_listed = node.address in view.node_ips
    is_member = node.address in health.all_member_hosts(view)
    has_label = node in view.labelled()
    if is_listed and is_member and not has_label:
        return _describe_lost_label(view, node.name)
    if has_label and not is_listed and not is_member:
        seen = f"{node.name} has the label {key}, but is not a member"
        todo = f"kubectl label node {word(node.name)} {word(f'{key}-')}, then rerun this command"
        return Problem(seen, "a member's pod could be scheduled there and fail to start", todo, fatal=True)
    return None


@RULE.guard
def of_deleted_pod(step: object, view: ClusterView, pod: Pod) -> Problem | None:
    """Check that the replacement of ``pod`` could be scheduled on the same node, if that node remains a member."""
    node = view.node(pod.node or "")
    if node is None or node.address not in view.node_ips or node in view.labelled():
        return None
    return _describe_lost_label(view, node.name)


def _describe_lost_label(view: ClusterView, node: str) -> Problem:
    """Return the problem of a member without the label. It is not fatal if the platform may restore the label."""
    key, value = view.label
    return Problem(
        f"member {node} no longer has the label {key}",
        why="its pod cannot be scheduled",
        todo=f"kubectl label node {word(node)} {word(f'{key}={value}')}, then rerun this command",
        fatal=not is_reserved(key),
        symptom=Symptom.on(LOST_LABEL, node),
    )


def describe_final_difference(view: ClusterView, addresses: tuple[str, ...]) -> HealthProblem | str | None:
    """Describe the first difference between the labeled nodes and the members, or return None."""
    key, value = view.label
    # The platform restores a reserved label, so the old node may keep it.
    for node in view.labelled() if not is_reserved(key) else ():
        if node.address not in addresses:
            cause = installers.describe_external_change(view.workload(CENTRAL))
            return f"{node.name} has the label {key} again: {cause}"
    if unlabelled := find_unlabelled_members(view, addresses):
        name = unlabelled[0].name
        text = f"member {name} lacks the label {key}={value}: it was removed outside this run"
        return HealthProblem(text, Symptom.on(LOST_LABEL, name))
    return None


def are_labeled(view: ClusterView, required: Sequence[str], allowed: Sequence[str] | None) -> str:
    """Return a test that the ``required`` nodes have the label. If ``allowed`` is given, only those may have it."""
    labeled = f"kubectl get node -l {format_label_selector(view)} -o name"
    test = f"{labeled} | grep -Fxc {format_patterns(f'node/{node}' for node in required)} | grep -qx {len(required)}"
    if allowed is None:
        return test
    return f"{test} && ! {labeled} | grep -vFx {format_patterns(f'node/{node}' for node in allowed)}"


def print_check(view: ClusterView, nodes: Sequence[str], tolerated: Iterable[str]) -> RuleCheck:
    """Return the printed check before the pods on ``nodes`` restart. The ``tolerated`` nodes may have the label too."""
    allowed = None
    if not is_reserved(view.label[0]):
        allowed = [*dict.fromkeys([*find_listed_nodes(view), *(node.name for node in view.labelled()), *tolerated])]
    problem = f"{' or '.join(nodes)} lacks the {CENTRAL} label, or an unrelated node has it -> fix the labels"
    return format_test(RULE, are_labeled(view, nodes, allowed), "check the node labels", problem)


def print_final_check(view: ClusterView, members: Sequence[str]) -> RuleCheck:
    """Return the printed check that only ``members`` have the label at the end of a change."""
    allowed = None if is_reserved(view.label[0]) else members
    problem = f"a member lacks the {CENTRAL} label, or another node has it -> fix the labels"
    return format_test(RULE, are_labeled(view, members, allowed), "check the node labels", problem)
