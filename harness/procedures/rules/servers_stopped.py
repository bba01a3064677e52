"""SERVERS-STOPPED: replace database files only after their servers have stopped.

A running server keeps writing to the old file, and keeps serving the old cluster to the clients.
"""

from collections.abc import Iterator, Sequence

from harness.cluster import (
    CENTRAL,
    ClusterView,
    Pod,
)
from harness.procedures.rules.base import NodeStep, Precondition, Problem
from harness.procedures.rules.printed import (
    RuleCheck,
    format_wait,
    select_nodes,
)
from harness.procedures.rules.queries import (
    is_node_ready,
)
from harness.util.quoting import word

RULE = Precondition(
    "SERVERS-STOPPED",
    "A recovery replaces database files only after the servers of the old cluster have stopped.",
    apply="Waits until the pods on Ready nodes are gone.",
    guide="Reports the running pod, and shows the check of the printed commands.",
    script="Stops while a pod runs on a Ready node.",
    commands="Wait until the pods on Ready nodes are gone.",
    script_functions=("running_pods",),
)


@RULE.guard
def on_all_nodes(step: object, view: ClusterView) -> Problem | None:
    """Check that no ovn-central pod remains on a Ready node."""
    pod = find_running_pod(view)
    if pod is None:
        return None
    why = "all servers of the old cluster must be stopped first"
    return Problem(f"pod {pod.name} is still running on {pod.node}", why=why)


@RULE.guard
def on_own_node(step: NodeStep, view: ClusterView) -> Problem | None:
    """Check that the step's node has no ovn-central pod, or is down."""
    pod = view.central_pod(step.node)
    if pod is None or not is_node_ready(view, step.node):
        return None
    return Problem(f"pod {pod.name} is still running on {step.node}", why="its servers have these files open")


def find_running_pod(view: ClusterView) -> Pod | None:
    """Return an ovn-central pod on a Ready node, if there is one. Its servers may have their files open."""
    return next(
        (
            pod
            for pod in view.pods_of(CENTRAL)
            if is_node_ready(view, pod.node or "") and (pod.active or pod.terminating)
        ),
        None,
    )


def are_pods_gone(view: ClusterView, nodes: Sequence[str]) -> str:
    """Return a test that no ovn-central pod is running or terminating on ``nodes``."""
    where = f"-n {word(view.namespace)} -l app={CENTRAL} --field-selector status.phase=Running"
    return f'rows=$(kubectl get pod {where} -o wide) && ! echo "$rows" | {select_nodes(nodes)}'


def print_check(view: ClusterView, names: Sequence[str]) -> Iterator[RuleCheck]:
    """Yield a wait for the pods on the Ready nodes among ``names``. The pod of a dead node never disappears."""
    if nodes := [node.name for node in view.nodes if node.name in names and node.ready]:
        yield format_wait(
            RULE,
            are_pods_gone(view, nodes),
            f"no pod runs on {', '.join(nodes)}",
        )
