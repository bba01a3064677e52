"""Kubernetes conformance cases for node failure, node recovery and kubelet restarts (see fake_kube/README.md).

The faults target node D, which does not run etcd, so the control plane is unaffected.
"""

from fake_kube.profile import kubernetes_profile
from tests.support.conformance.kube.cases import SLACK, case, create_ready_workload, watch_max_unavailable
from tests.support.conformance.kube.protocol import (
    KubeBackend,
    WorkloadSpec,
    active_pods,
    is_rolled_out,
    pod_on,
    ready_nodes,
    values_by_node,
)

NOT_READY_OFFSET = (-15.0, 5.0)
"""The allowed difference in seconds between the grace period and the time from power loss until a node is NotReady.

The grace period starts at the last heartbeat, which a kubelet sends every 10 seconds. The controller polls every 5.
"""


def power_off(backend: KubeBackend, node: str) -> float:
    """Power off a node and return the seconds until it is NotReady."""
    started_at = backend.now()
    backend.power(node, False)
    backend.wait(lambda: not backend.node_ready(node), f"{node} to be NotReady")
    return backend.now() - started_at


def power_on(backend: KubeBackend, node: str) -> None:
    backend.power(node, True)
    backend.wait(lambda: backend.node_ready(node), f"{node} to be Ready again")


@case
def a_dead_nodes_pod_is_not_replaced_and_its_deletion_does_not_end(backend: KubeBackend) -> dict[str, object]:
    """The pod tolerates every taint.

    If it is deleted, it stays Terminating and blocks its node until the node returns.
    """
    create_ready_workload(backend, WorkloadSpec(labelled="ABD"))
    offset = power_off(backend, "D") - kubernetes_profile(backend.version).node_grace_period
    backend.wait(lambda: not pod_on(backend, "D").ready, "its pod to be NotReady")
    backend.sleep(8.0)
    unchanged = (backend.deletions(), ready_nodes(backend), backend.rollout()[0])
    name = pod_on(backend, "D").name
    backend.delete(name)
    backend.wait(lambda: any(not pod.node for pod in active_pods(backend)), "a replacement without a node")
    backend.sleep(15.0)
    old = next(pod for pod in backend.pods() if pod.name == name)
    deleted = (old.terminating, [pod.node for pod in active_pods(backend) if not pod.ready], ready_nodes(backend))
    backend.scale(2)
    backend.wait(lambda: len(active_pods(backend)) == 2 and backend.rollout()[0], "the replacement to be deleted")
    scaled = (ready_nodes(backend), any(pod.name == name for pod in backend.pods()))
    power_on(backend, "D")
    backend.wait(lambda: all(pod.name != name for pod in backend.pods()), "the old object to be gone")
    backend.scale(3)
    backend.wait(lambda: ready_nodes(backend) == "ABD", "a new pod on D")
    return {
        "noticed": NOT_READY_OFFSET[0] <= offset <= NOT_READY_OFFSET[1] + SLACK,
        "left alone": unchanged,
        "deleted": deleted,
        "scaled": scaled,
        "restarts": pod_on(backend, "D").restarts,
    }


@case
def a_dead_nodes_pod_starts_again_with_its_machine(backend: KubeBackend) -> dict[str, object]:
    """The pod was not deleted and the label is still there, so the same pod starts again, with one more restart."""
    create_ready_workload(backend, WorkloadSpec(labelled="ABD"))
    name = pod_on(backend, "D").name
    power_off(backend, "D")
    backend.wait(lambda: not pod_on(backend, "D").ready, "its pod to be NotReady")
    power_on(backend, "D")
    backend.wait(lambda: pod_on(backend, "D").ready and pod_on(backend, "D").restarts, "its pod to be Ready again")
    return {
        "same": pod_on(backend, "D").name == name,
        "restarts": pod_on(backend, "D").restarts,
        "deleted": backend.deletions(),
    }


@case
def a_daemonset_rollout_waits_for_a_dead_node(backend: KubeBackend) -> dict[str, object]:
    """The failed node's pod is deleted first, and uses up ``maxUnavailable`` until the node returns."""
    create_ready_workload(backend, WorkloadSpec("DaemonSet", labelled="ABD"))
    power_off(backend, "D")
    backend.wait(lambda: not pod_on(backend, "D").ready, "its pod to be NotReady")
    backend.set_value("new")
    backend.wait(backend.deletions, "a pod to be deleted")
    backend.sleep(15.0)
    stuck = (backend.deletions(), {node: value for node, value in values_by_node(backend).items() if node != "D"})
    power_on(backend, "D")
    backend.wait(
        lambda: is_rolled_out(backend) and set(values_by_node(backend).values()) == {"new"}, "the rollout to end", 400.0
    )
    return {"stuck": stuck, "order": backend.deletions()[0], "deleted": "".join(sorted(backend.deletions()))}


@case
def a_rollout_replaces_a_dead_nodes_pod_first_and_stops(backend: KubeBackend) -> dict[str, object]:
    """The NotReady pod is replaced first. Its replacement stays Pending, so the other pods keep the old template."""
    create_ready_workload(backend, WorkloadSpec(labelled="ABD"))
    power_off(backend, "D")
    backend.wait(lambda: not pod_on(backend, "D").ready, "its pod to be NotReady")
    backend.set_value("new")
    backend.wait(lambda: any(pod.value == "new" for pod in active_pods(backend)), "a replacement")
    backend.sleep(10.0)
    stuck = (backend.deletions(), values_by_node(backend), backend.rollout()[0])
    power_on(backend, "D")
    missing = watch_max_unavailable(backend)
    return {"stuck": stuck, "deleted": backend.deletions()[0], "missing": missing, "values": values_by_node(backend)}


@case
def a_kubelet_that_restarts_forgets_the_back_off(backend: KubeBackend) -> dict[str, object]:
    """After three restarts, the backoff would otherwise delay the next one by at least 40 seconds."""
    backend.create(WorkloadSpec(replicas=1, ends=1.0, labelled="D"))
    backend.wait(lambda: active_pods(backend) and active_pods(backend)[0].restarts >= 3, "three restarts")
    backend.wait(lambda: not active_pods(backend)[0].running, "the container to end")
    backend.sleep(2.0)
    before = active_pods(backend)[0].restarts
    started_at = backend.now()
    backend.restart_kubelet("D")
    backend.wait(lambda: active_pods(backend)[0].restarts > before, "the next restart")
    return {"before": before, "at once": backend.now() - started_at <= 25.0, "pod": backend.deletions()}
