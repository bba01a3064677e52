"""The interface that the Kubernetes conformance cases use on both fake_kube and kind.

Nodes A, B and C are labelled by default, and D is not. The workload is a DaemonSet, or a Deployment like ovn-central:
one pod per host, all taints tolerated and no surge. Each pod has one container, whose probes can be made to fail per
node. Times are in cluster seconds.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Protocol

NODES = "ABCD"
LABELLED = "ABC"
DEFAULT_TIMEOUT = 180.0
"""The default timeout in seconds. Removing a pod occasionally takes up to a minute."""


@dataclass(frozen=True, slots=True)
class WorkloadSpec:
    """The workload of a case. If ``ends`` is set, the container exits with code 0 after that many seconds."""

    kind: str = "Deployment"
    replicas: int = 3
    unavailable: int | str = 1
    period: float = 1.0
    liveness: bool = False
    ends: float | None = None
    labelled: str = LABELLED
    on_delete: bool = False


@dataclass(frozen=True, slots=True)
class ObservedPod:
    """A pod as reported by the API server.

    ``node`` is empty while the pod is unscheduled. ``value`` is its VALUE environment variable, and ``exit`` is the
    container's last exit code.
    """

    name: str
    node: str
    ready: bool
    terminating: bool
    value: str
    restarts: int
    failed: bool
    exit: int | None
    running: bool

    @property
    def active(self) -> bool:
        return not self.terminating and not self.failed


class KubeBackend(Protocol):
    """A cluster with one workload. Commands return as soon as the API server has accepted them."""

    version: tuple[int, int]
    """The Kubernetes version."""

    def now(self) -> float: ...

    def pods(self) -> tuple[ObservedPod, ...]:
        """Return all pods of the workload, including terminating and failed pods."""

    def deletions(self) -> str:
        """Return the nodes of the pods deleted since :meth:`clear_deletions`, in order, with ``-`` if unscheduled."""

    def clear_deletions(self) -> None: ...

    def wait(self, condition: Callable[[], Any], description: str, within: float = DEFAULT_TIMEOUT) -> Any:
        """Wait until the condition is true. Fail after ``within`` seconds."""

    def sleep(self, seconds: float) -> None: ...

    def create(self, shape: WorkloadSpec) -> None:
        """Label the nodes and create the workload with ``VALUE=old``."""

    def label(self, node: str, on: bool) -> None: ...

    def cordon(self, node: str, on: bool) -> None: ...

    def fail_probes(self, node: str, on: bool) -> None:
        """Make the probes on this node fail, or succeed again."""

    def delete(self, name: str) -> None: ...

    def scale(self, replicas: int) -> None: ...

    def set_value(self, value: str) -> None:
        """Set VALUE, like ``kubectl set env``."""

    def set_min_ready_seconds(self, seconds: int) -> None:
        """Set ``minReadySeconds``."""

    def pause(self, on: bool) -> None:
        """Pause or resume the rollout."""

    def surge(self, surge: int, unavailable: int) -> None:
        """Set ``maxSurge`` and ``maxUnavailable``."""

    def undo(self) -> str:
        """Run ``kubectl rollout undo`` and return its error message, or an empty string."""

    def replicasets(self) -> tuple[tuple[str, int], ...]:
        """Return the VALUE and replica count of each ReplicaSet, oldest first."""

    def rollout(self) -> tuple[bool, str]:
        """Return whether ``kubectl rollout status`` would exit now, and its message or error."""

    def restart_kubelet(self, node: str) -> None: ...

    def power(self, node: str, on: bool) -> None:
        """Power the node on or off."""

    def node_ready(self, node: str) -> bool:
        """Return whether the API server reports the node as Ready."""


def active_pods(backend: KubeBackend) -> tuple[ObservedPod, ...]:
    return tuple(pod for pod in backend.pods() if pod.active)


def pod_on(backend: KubeBackend, node: str) -> ObservedPod:
    """Return the only active pod on a node."""
    (pod,) = [pod for pod in active_pods(backend) if pod.node == node]
    return pod


def values_by_node(backend: KubeBackend) -> dict[str, str]:
    """Return the VALUE of each active pod by node. An unscheduled pod has an empty key."""
    return {pod.node: pod.value for pod in sorted(active_pods(backend), key=lambda pod: pod.node)}


def ready_nodes(backend: KubeBackend) -> str:
    """Return the sorted names of the nodes that have a Ready pod."""
    return "".join(sorted(pod.node for pod in active_pods(backend) if pod.ready))


def is_rolled_out(backend: KubeBackend) -> bool:
    """Return whether the rollout is complete, all pods are Ready and none is terminating."""
    pods = backend.pods()
    return bool(pods) and all(pod.ready and not pod.terminating for pod in pods) and backend.rollout()[0]


def order_ready(backend: KubeBackend, order: str) -> None:
    """Make the pods NotReady and then Ready again in this order, a few seconds apart and without restarts."""
    for node in order:
        backend.fail_probes(node, True)
        backend.wait(lambda node=node: not pod_on(backend, node).ready, f"{node} to be NotReady")
        backend.fail_probes(node, False)
        backend.wait(lambda node=node: pod_on(backend, node).ready, f"{node} to be Ready")
        backend.sleep(2.0)  # The Ready condition's timestamp has a resolution of one second.
    backend.wait(lambda: is_rolled_out(backend), "everything to be Ready")
    backend.clear_deletions()


class Deletions:
    """Tracks the order of pod deletions by comparing successive pod lists."""

    def __init__(self) -> None:
        self._before: dict[str, ObservedPod] = {}
        self._gone: list[str] = []

    def update(self, pods: tuple[ObservedPod, ...]) -> None:
        current = {pod.name: pod for pod in pods}
        for name, pod in self._before.items():
            if not pod.terminating and (name not in current or current[name].terminating):
                self._gone.append((current.get(name, pod).node or pod.node) or "-")
        self._before = current

    def clear_deletions(self) -> None:
        self._gone.clear()

    @property
    def nodes(self) -> str:
        return "".join(self._gone)
