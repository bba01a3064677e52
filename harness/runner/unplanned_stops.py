"""Detect the members that stop although no step stopped them, and read the logs of pods that restart during a step."""

from dataclasses import dataclass, replace
from enum import Enum

from harness.cluster import CENTRAL, DATABASES, ClusterView, Pod, health, rollout_order
from harness.cluster.nb_leader import node_ips_of
from harness.cluster.transfer_risk import CHECKER_ROUND, can_transfer_stop_leader
from harness.executor import Executor, LabExecutor
from harness.procedures.steps import RollNextPod, Step
from harness.runner.executor_wrapper import ExecutorCall, ExecutorWrapper
from harness.util.quoting import clean, word

LOG_LINES = 8
"""The number of log lines to show. Kube-OVN's start script prints several lines after the error while it shuts down."""

MAX_LINE_LENGTH = 300


class StopCause(Enum):
    """The way in which a member stopped. The values appear in JSON output."""

    CONTAINER_RESTARTED = "container-restarted"
    NODE_NOT_READY = "node-not-ready"
    POD_DELETED = "pod-deleted"


@dataclass(frozen=True, slots=True)
class UnplannedStop:
    """A stop of the member on ``node``, which was noticed at the time ``at`` during step number ``step``.

    ``follows_transfer`` is whether the container exited right after the run requested a transfer from that node, on a
    release whose leader checker can cause that.
    """

    node: str
    pod: str
    cause: StopCause
    step: int
    at: float
    follows_transfer: bool = False


class StopDetector:
    """A comparison of each cluster view with the pods that have run a live member of both databases."""

    def __init__(self) -> None:
        self.stops: list[UnplannedStop] = []
        self._running: dict[str, Pod] = {}
        self._previous: ClusterView | None = None
        self._number = 0
        self._step: Step | None = None
        self._served_at: dict[str, float] = {}
        """The time of the latest view in which each pod ran a live member."""
        self._transfers: dict[str, float] = {}
        """The time of the latest request for a transfer from each running pod."""

    def record_transfer(self, node: str, at: float) -> None:
        """Record that the run has asked the member on ``node`` to transfer leadership."""
        self._transfers.update((name, at) for name, pod in self._running.items() if pod.node == node)

    def start_step(self, number: int, step: Step) -> None:
        self._number, self._step = number, step

    def observe(self, view: ClusterView) -> None:
        pods = {pod.name: pod for pod in view.pods_of(CENTRAL)}
        for name, before in list(self._running.items()):
            if _is_kicked(view, before):
                del self._running[name]  # A kicked server fails its health check, so its pod is expected to restart.
            elif (cause := _find_stop(view, before, pods.get(name))) is not None:
                del self._running[name]
                if cause is not StopCause.POD_DELETED or not self._can_step_delete(before, view):
                    stop = UnplannedStop(before.node or "", name, cause, self._number, view.at)
                    self.stops.append(replace(stop, follows_transfer=self._follows_transfer(stop, view)))
                self._transfers.pop(name, None)  # A transfer explains at most one restart.
        for name, pod in pods.items():
            if _is_serving(view, pod):
                self._running.setdefault(name, pod)
                self._served_at[name] = view.at
        self._previous = view

    def _follows_transfer(self, stop: UnplannedStop, view: ClusterView) -> bool:
        if stop.cause is not StopCause.CONTAINER_RESTARTED or stop.pod not in self._transfers:
            return False
        # The restart count rises only after the kubelet's back-off, so compare with the last sign of life instead.
        has_survived = self._served_at[stop.pod] > self._transfers[stop.pod] + CHECKER_ROUND
        return can_transfer_stop_leader(view) and not has_survived

    def _can_step_delete(self, pod: Pod, view: ClusterView) -> bool:
        """Return whether the current step, or a rollout that an earlier step started, may have deleted ``pod``."""
        for state in (self._previous, view):
            central = state.workload(CENTRAL) if state is not None else None
            if central is None or rollout_order.is_updated(pod, central):
                continue
            if central.is_resumed or isinstance(self._step, RollNextPod):
                return True
        if self._step is None or isinstance(self._step, RollNextPod):
            return False
        access = self._step.touches()
        if access is None:  # The step does not declare what it changes.
            return True
        _, written = access
        return f"pods {CENTRAL}" in written


class TransferRecorder(ExecutorWrapper):
    """An executor that reports each request for a leadership transfer to ``detector``."""

    def __init__(self, inner: LabExecutor, detector: StopDetector) -> None:
        super().__init__(inner)
        self._detector = detector

    def perform[T](self, action: ExecutorCall[T]) -> T:
        try:
            return super().perform(action)
        finally:  # The request may have arrived even if its response was lost.
            if action.method_name == "move_leadership":
                _database, node = action.arguments
                self._detector.record_transfer(str(node), self.now())


def _is_serving(view: ClusterView, pod: Pod) -> bool:
    node = view.node(pod.node or "")
    if not (pod.active and pod.ready and node is not None and node.ready):
        return False
    return all(pod.address in health.live_hosts(view, database) for database in DATABASES)


def _is_kicked(view: ClusterView, pod: Pod) -> bool:
    led = (database for database in DATABASES if view.leader(database) is not None)
    return any(pod.address not in health.member_hosts(view, database) for database in led)


def _find_stop(view: ClusterView, before: Pod, now: Pod | None) -> StopCause | None:
    """Return how the pod ``before`` has stopped, or None if it still runs. ``now`` is its state in ``view``."""
    if now is None or not now.active:
        return StopCause.POD_DELETED
    if now.restarts > before.restarts:
        return StopCause.CONTAINER_RESTARTED
    node = view.node(now.node or "")
    return StopCause.NODE_NOT_READY if node is None or not node.ready else None


@dataclass(frozen=True, slots=True)
class Restart:
    """A container restart. ``heading`` names the pod, and ``log`` is the end of the previous container's log."""

    heading: str
    log: tuple[str, ...]

    @property
    def text(self) -> str:
        """The heading and the log on separate lines."""
        return "\n".join((self.heading, *self.log))

    @property
    def summary(self) -> str:
        """The heading and the log on one line, for an error message."""
        return f"{self.heading} {' | '.join(self.log)}".rstrip()


class RestartWatcher:
    """A detector of container restarts in the ovn-central pods since ``view``, the state at the start of a step."""

    def __init__(self, executor: Executor, view: ClusterView) -> None:
        self.latest: Restart | None = None
        self._executor = executor
        self._counts = {pod.name: pod.restarts for pod in view.pods_of(CENTRAL)}

    def new_restarts(self, view: ClusterView) -> list[Restart]:
        """Return the restarts since the previous call. Each pod's log is read once for each restart."""
        restarts = []
        for pod in view.pods_of(CENTRAL):
            # A pod whose NODE_IPS lacks its own address is expected to keep exiting until the rollout replaces it.
            if pod.restarts > self._counts.get(pod.name, 0) and pod.address in node_ips_of(pod):
                self._counts[pod.name] = pod.restarts
                self.latest = self._describe(view.namespace, pod.name, f"pod {pod.name} on {pod.node} restarted")
                restarts.append(self.latest)
        return restarts

    def _describe(self, namespace: str, pod: str, event: str) -> Restart:
        reply = self._executor.previous_log(pod, LOG_LINES)
        if not reply.ok:
            command = f"kubectl logs -n {word(namespace)} {word(pod)} -c {CENTRAL} --previous"
            return Restart(f"{event}; failed to read its log ({clean(reply.text)}), try: {command}", ())
        lines = tuple(clean(line)[:MAX_LINE_LENGTH] for line in reply.text.splitlines()[-LOG_LINES:] if line.strip())
        return Restart(f"{event}; its log ends with:" if lines else f"{event}; its log is empty", lines)
