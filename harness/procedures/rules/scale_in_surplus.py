"""SCALE-IN-SURPLUS: a scale-down deletes only the surplus pod.

Kubernetes chooses the pod. During a rollout it shrinks the largest ReplicaSet, even if all of its pods run members. It
also prefers a member's NotReady pod to the old node's Ready one.
"""

from harness.cluster import (
    DATABASES,
    ClusterView,
    health,
    rollout_order,
)
from harness.procedures.rules.base import WITHHELD_BY_GUIDE, Precondition, Problem, ScaleStep
from harness.util.quoting import word

RULE = Precondition(
    "SCALE-IN-SURPLUS",
    "Scaling down deletes only the surplus pod, and never that of a remaining member.",
    apply="Predicts which pod Kubernetes would delete.",
    guide=WITHHELD_BY_GUIDE,
    script="Waits until only the surplus pod is not Ready, and is in the ReplicaSet that shrinks.",
    commands="Wait until only the surplus pod is not Ready, and is in the ReplicaSet that shrinks.",
    script_functions=("scale_in_blocker",),
)

_ROW = (
    "{range .items[*]}{.metadata.deletionTimestamp}={.metadata.labels.pod-template-hash},{.spec.nodeName},"
    '{.status.conditions[?(@.type=="Ready")].status}{"\\n"}{end}'
)

_CHECK_LARGEST_SETS = (
    '/^=/ { all++; size[$1]++; pending[$1] += $2 == ""; unready[$1] += $3 != "True"; ready += $3 == "True"; '
    "if (size[$1] > most) most = size[$1] } "
    "END { for (set in size) if (size[set] == most && pending[set] < all - n && (unready[set] < all - n || ready < n)) "
    "exit 1; exit all == 0 }"
)


def _find_live_hosts(view: ClusterView) -> set[str]:
    """Return the hosts with a live member of either database. Between its two kicks, a node is a member of only one."""
    return {host for database in DATABASES for host in health.live_hosts(view, database)}


@RULE.guard
def before_scaling(step: ScaleStep, view: ClusterView) -> Problem | None:
    """Predict which pods Kubernetes would delete, and check that none of them runs a member."""
    workload = view.workload(step.workload)
    if workload is None or step.replicas >= workload.replicas:
        return None
    live = _find_live_hosts(view)
    victims = rollout_order.scale_in_victims(view, workload)
    for pod in victims:
        if pod.address in live:
            return Problem(
                f"scaling would delete pod {pod.name} on {pod.node}",
                why="its server is a live member",
                todo="do not scale the Deployment manually",
            )
    if all(pod.node is None for pod in victims):  # An unscheduled pod is always deleted first.
        return None
    return _check_remaining_pods(view, step.workload)


def _check_remaining_pods(view: ClusterView, workload: str) -> Problem | None:
    """Return a problem if the NotReady pod of a remaining member could be deleted instead of a surplus pod."""
    remaining = {node.address for node in view.labelled()} & {*view.node_ips} & health.all_member_hosts(view)
    pods = [pod for pod in view.pods_of(workload) if pod.active]
    at_risk = [pod for pod in pods if pod.address in remaining and not pod.ready]
    if not at_risk or all(pod.address in remaining for pod in pods):
        return None
    return Problem(
        f"scaling could delete pod {at_risk[0].name} on {at_risk[0].node}, because it is not Ready",
        why="its node remains a member, and would be left without a pod",
        todo="wait until that pod is Ready, then rerun this command",
    )


def build_surplus_test(namespace: str, workload: str, replicas: int) -> str:
    """Return a test that scaling ``workload`` down to ``replicas`` deletes only surplus pods.

    Kubernetes shrinks the largest ReplicaSet, even if all of its pods are Ready. Within that set, it deletes the
    unscheduled pods first, and then any NotReady pod. In the second case, every remaining member must be Ready.
    """
    pods = f"kubectl get pod -n {word(namespace)} -l {word(f'app={workload}')} --field-selector status.phase!=Failed"
    return f"{pods} -o 'jsonpath={_ROW}' | awk -F, -v n={replicas} '{_CHECK_LARGEST_SETS}'"
