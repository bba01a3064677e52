"""The kubelet of one node: starts, probes, restarts and removes the containers of pods bound there."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from fake_kube._pod_stops import StopReason
from fake_kube.api import Api
from fake_kube.objects import ContainerState, Node, Phase, Pod, ProbeSpec
from fake_kube.runtime import ProbeKind, Runtime, Timer
from fake_kube.timers import Timers

INITIAL_BACKOFF = 10.0
MAX_BACKOFF = 300.0
BACKOFF_RESET_AFTER = 2 * MAX_BACKOFF


class Backoff:
    """The restart backoff of one container: 0, 10, 20, 40, 80, 160 and then 300 seconds.

    The backoff resets if the container runs for more than ten minutes after a restart. Exits and liveness kills share
    it.
    """

    __slots__ = ("_ended_at", "_last", "_next")

    def __init__(self) -> None:
        self._next = 0.0
        self._last = 0.0
        self._ended_at: float | None = None

    def record_exit(self, now: float) -> float:
        """Record an exit and return the seconds to wait before the restart."""
        self._expire(now)
        self._ended_at = now
        return self._advance(now, wait=self._next)

    def record_liveness_kill(self, now: float) -> float:
        """Record a kill after failed liveness probes, and return the seconds to wait before the restart.

        The kubelet kills and restarts the container in one pass, with a pod status from before the kill. It therefore
        measures the backoff from the end of the previous container (``doBackOff`` in kuberuntime_manager.go). If that
        time has not passed yet, the next pass sees the kill, and the whole backoff starts from there.
        """
        self._expire(now)
        previous_end, self._ended_at = self._ended_at, now
        if previous_end is None:
            return 0.0
        has_passed = now - previous_end >= self._next
        return self._advance(now, wait=0.0 if has_passed else self._next)

    def _expire(self, now: float) -> None:
        if now - self._last > BACKOFF_RESET_AFTER:
            self._next = 0.0

    def _advance(self, now: float, *, wait: float) -> float:
        """Double the backoff for a restart that happens in ``wait`` seconds, and return ``wait``."""
        self._next = min(MAX_BACKOFF, self._next * 2) if self._next else INITIAL_BACKOFF
        self._last = now + wait
        return wait

    def reset(self) -> None:
        self._next = 0.0


@dataclass(slots=True, eq=False)
class Probe:
    """The readiness or liveness probe of one pod.

    The probe's schedule and its count of consecutive equal results both survive container restarts. The count is reset
    only by the opposite result, or when a liveness failure is reported.

    ``ask`` runs the probe in the container. ``report`` is called with True on every success, and with False after
    ``spec.failures`` consecutive failures.
    """

    kind: ProbeKind
    spec: ProbeSpec
    timers: Timers
    now: Callable[[], float]
    ask: Callable[[ProbeKind, Callable[[bool], None]], bool | None]
    report: Callable[[ProbeKind, bool], None]
    _ticker: Timer | None = None
    _container_started_at: float | None = None
    _has_unreported_failure: bool = False
    _last_result: bool | None = None
    _consecutive_results: int = 0
    _attempt_number: int = 0
    _is_in_flight: bool = False

    def start(self, first: float) -> None:
        """Start probing after ``first`` seconds. Earlier results are discarded, as in a restarted kubelet."""
        self._has_unreported_failure = False
        self._last_result = None
        self._consecutive_results = 0
        self.resume(first)

    def resume(self, first: float) -> None:
        """Resume probing in ``first`` seconds after the node was frozen. Keep the count of consecutive results."""
        self.stop()
        self._ticker = self.timers.later(first, self._tick)

    def stop(self) -> None:
        self._discard_in_flight()
        if self._ticker is not None:
            self._ticker.cancel()
            self._ticker = None

    def container_started(self, at: float) -> None:
        self._container_started_at = at
        self._has_unreported_failure = False

    def container_stopped(self) -> None:
        self._container_started_at = None
        self._discard_in_flight()

    def _tick(self) -> None:
        self._ticker = self.timers.later(self.spec.period, self._tick)
        if self._is_in_flight or self._has_unreported_failure or self._container_started_at is None:
            return
        if int(self.now() - self._container_started_at) < self.spec.initial_delay:
            return
        self._is_in_flight = True
        attempt = self._attempt_number
        timeout: Timer | None = None

        def on_result(ok: bool) -> None:
            if timeout is not None:
                timeout.cancel()
            if attempt == self._attempt_number:
                self._discard_in_flight()
                self._handle_result(ok)

        # True means that the container will stay healthy, so further probes are unnecessary.
        if self.ask(self.kind, on_result):
            self.stop()
        elif attempt == self._attempt_number:
            timeout = self.timers.later(self.spec.timeout, lambda: on_result(False))

    def _discard_in_flight(self) -> None:
        """Ignore the results of all probes that are still in flight."""
        self._attempt_number += 1
        self._is_in_flight = False

    def _handle_result(self, ok: bool) -> None:
        self._consecutive_results = self._consecutive_results + 1 if ok == self._last_result else 1
        self._last_result = ok
        if ok:
            self.report(self.kind, True)
        elif self._consecutive_results >= self.spec.failures:
            if self.kind is ProbeKind.LIVENESS:
                self._has_unreported_failure = True
                self._consecutive_results = 0
            self.report(self.kind, False)


SIGTERM_EXIT_CODE = 143
LOST_CONTAINER_EXIT_CODE = 255


class PodWorker:
    """The kubelet's worker for one pod. It starts, probes, restarts and stops the pod's container.

    ``alive`` is whether the container's processes are really running. It can differ from ``pod.state``, the last state
    reported to the API server, while the node is down. ``ready`` and ``ready_since`` are the kubelet's own record of
    the Ready condition. They overwrite the API server's values when a frozen node resumes.
    """

    def __init__(self, api: Api, runtime: Runtime, pod: Pod) -> None:
        self._api = api
        self._runtime = runtime
        self.pod = pod
        self.alive = False
        self.ready = False
        self.ready_since: float | None = None
        self._timers = Timers(api.clock)
        self._backoff = Backoff()
        self._incarnation = 0
        self._started_before = False
        self._killing = False
        self._is_supervised = True
        specs = {ProbeKind.READINESS: pod.template.readiness, ProbeKind.LIVENESS: pod.template.liveness}
        self._probes = [
            Probe(
                kind,
                spec,
                timers=self._timers,
                now=api.now,
                ask=partial(runtime.probe, pod),
                report=self._on_probe_result,
            )
            for kind, spec in specs.items()
            if spec is not None
        ]

    # -- container lifecycle ------------------------------------------------------------------------------------

    def create(self) -> None:
        """Schedule the container's start, either for a new pod or because a restarted kubelet found it stopped."""
        self._timers.later(self._api.choose_delay("container starts"), self._start)

    def _start(self) -> None:
        pod, now = self.pod, self._api.now()
        if self._started_before:
            pod.restarts += 1
        pod.ovn_remote = None
        self._incarnation += 1
        self.alive = True
        self._killing = False
        pod.phase, pod.state, pod.reason, pod.started = Phase.RUNNING, ContainerState.RUNNING, "", now
        self._api.write_pod_status(pod)
        self._api.record_event("Started", f"{pod.name} (restarts {pod.restarts})")
        for probe in self._probes:
            probe.container_started(now)
        if not self._started_before:
            self._started_before = True
            self._start_probes(after_kubelet_start=False)
        self._runtime.start(pod, partial(self._on_exit, self._incarnation))
        self._ready_without_probe()

    def _ready_without_probe(self) -> None:
        if self.alive and self.pod.template.readiness is None:
            self._set_ready(True)

    def _on_exit(self, incarnation: int, code: int) -> None:
        """Handle a container that exited on its own, and schedule its restart if appropriate."""
        if incarnation != self._incarnation or not self.alive:
            return
        if not self._is_supervised:
            self.alive = False
            return
        self._report_exit(code)
        if self._killing or self.pod.terminating:
            return
        self._api.record_stop(self.pod, StopReason.EXITED)
        self._schedule_restart(self._backoff.record_exit(self._api.now()), "restart after exit")

    def _schedule_restart(self, wait: float, delay_name: str) -> None:
        """Restart the container after a backoff of ``wait`` seconds. ``delay_name`` names the kubelet's own delay."""
        if not wait:
            self._timers.later(self._api.choose_delay(delay_name), self._start)
            return
        self._timers.later(self._api.choose_delay(delay_name), self._crash_loop)
        self._timers.later(wait + self._api.choose_delay("kubelet looks again"), self._start)

    def _crash_loop(self) -> None:
        self.pod.state, self.pod.reason = ContainerState.WAITING, "CrashLoopBackOff"
        self._api.write_pod_status(self.pod)
        self._api.record_event("CrashLoopBackOff", self.pod.name)

    def _report_exit(self, code: int) -> None:
        pod = self.pod
        self.alive = False
        pod.state, pod.reason, pod.last_exit = ContainerState.TERMINATED, "Completed" if code == 0 else "Error", code
        self._api.write_pod_status(pod)
        self._api.record_event("Exited", f"{pod.name}: {pod.reason} {code}")
        for probe in self._probes:
            probe.container_stopped()
        self._set_ready(False)

    def _kill(self) -> None:
        """Kill the container. Bash running as PID 1 exits with code 143 on SIGTERM."""
        if self.alive:
            self._incarnation += 1
            self._runtime.kill(self.pod)
            self._report_exit(SIGTERM_EXIT_CODE)

    # -- probes -------------------------------------------------------------------------------------------------

    def _start_probes(self, *, after_kubelet_start: bool) -> None:
        for probe in self._probes:
            if after_kubelet_start or self._api.kubernetes.random_first_probe:
                probe.start(self._api.choose_delay("first probe") * probe.spec.period)
            else:
                probe.start(min(1.0, probe.spec.period))

    def _on_probe_result(self, kind: ProbeKind, ok: bool) -> None:
        if kind is ProbeKind.READINESS:
            self._set_ready(ok)
        elif not ok:
            self._killing = True
            self._api.record_event("Unhealthy", f"{self.pod.name}: liveness probe failed, container will be restarted")
            self._api.record_stop(self.pod, StopReason.LIVENESS)
            self._timers.later(self._api.choose_delay("process dies"), self._kill_unhealthy)

    def _kill_unhealthy(self) -> None:
        self._kill()
        self._schedule_restart(self._backoff.record_liveness_kill(self._api.now()), "restart after liveness")

    def _set_ready(self, ready: bool) -> None:
        if ready == self.ready == self.pod.ready:
            return
        if ready != self.ready:
            self.ready = ready
            self.ready_since = self._api.now()
        self._api.set_ready(self.pod, ready)

    # -- deletion -----------------------------------------------------------------------------------------------

    def terminate(self) -> None:
        """Handle the pod's deletion: stop its process after a short delay, and remove the object later."""
        self._cancel_timers()
        if self._api.kubernetes.ends_deleted_pods:
            self._timers.later(self._api.choose_delay("process dies"), partial(self._fail, self.pod.pod_reason))
        elif self.alive:
            self._timers.later(self._api.choose_delay("process dies"), self._kill)
        self._timers.later(self._api.choose_delay("object goes"), self._remove_pod)

    def _remove_pod(self) -> None:
        self._kill()
        self._cancel_timers()
        self._api.remove_pod(self.pod)

    def reject(self) -> None:
        """Reject the pod at admission, because it no longer matches the node's labels."""
        self._cancel_timers()
        self._api.record_event("NodeAffinity", f"{self.pod.name}: Predicate NodeAffinity failed")
        self._api.record_stop(self.pod, StopReason.NODE_AFFINITY)
        self._timers.later(self._api.choose_delay("refused pod fails"), partial(self._fail, "NodeAffinity"))

    def _fail(self, reason: str) -> None:
        self._kill()
        self._set_ready(False)
        self._api.fail_pod(self.pod, reason)

    def _cancel_timers(self) -> None:
        self._timers.cancel_all()
        for probe in self._probes:
            probe.stop()

    # -- the kubelet and its machine ----------------------------------------------------------------------------

    def freeze(self) -> None:
        """Suspend probes and restarts while the kubelet is not running. The processes are left untouched."""
        self._is_supervised = False
        self._cancel_timers()

    def power_off(self) -> None:
        """Kill the processes without reporting it to the API server, as on a power loss."""
        self._is_supervised = False
        self._cancel_timers()
        if self.alive:
            self._incarnation += 1
            self.alive = False
            self._runtime.kill(self.pod)

    def resume_after_freeze(self) -> None:
        """Resume after a freeze. The kubelet's own readiness state overwrites the state in the API server."""
        self._is_supervised = True
        if self.pod.terminating:
            self.terminate()
            return
        self._api.set_ready(self.pod, self.ready, self.ready_since)
        if self.pod.phase is Phase.FAILED:
            return
        if self.alive:
            for probe in self._probes:
                probe.resume(self._api.choose_delay("first probe") * probe.spec.period)
            if self._killing:
                self._timers.later(self._api.choose_delay("process dies"), self._kill_unhealthy)
        else:
            self._timers.later(self._api.choose_delay("restart after exit"), self._start)

    def adopt_after_kubelet_restart(self) -> None:
        """Take over the pod after a kubelet restart, resetting the backoff and probe counts.

        Before Kubernetes 1.35, the pod must also pass its readiness probe again.
        """
        self._is_supervised = True
        self._backoff.reset()
        self._killing = False
        if not (self.alive and self._api.kubernetes.keeps_ready):
            self._set_ready(False)
        if not self.alive:
            for probe in self._probes:
                probe.container_stopped()
            if self.pod.running:
                self.pod.state, self.pod.reason, self.pod.last_exit = (
                    ContainerState.TERMINATED,
                    "Error",
                    LOST_CONTAINER_EXIT_CODE,
                )
                self._api.write_pod_status(self.pod)
            self.create()
        if self._started_before:
            self._start_probes(after_kubelet_start=True)
        self._ready_without_probe()

    def remove_after_boot(self) -> None:
        """Remove a pod that was terminating when its node went down, without restarting its container."""
        self._set_ready(False)
        self._timers.later(self._api.choose_delay("terminating object goes after boot"), self._remove_pod)

    def close(self) -> None:
        self._timers.close()


class Kubelet:
    """The kubelet of one node. ``running`` is False while the node is off or frozen, or the kubelet is restarting.

    ``is_stopped`` is True from :meth:`stop` until the kubelet is started again or the machine is powered off.
    """

    def __init__(self, api: Api, runtime: Runtime, node: Node) -> None:
        self._api = api
        self._runtime = runtime
        self.node = node
        self.running = True
        self.workers: dict[str, PodWorker] = {}
        self.frozen = False
        self.is_stopped = False
        self._orphans: list[PodWorker] = []
        """The workers of the pods that were removed while the kubelet was stopped. Their containers still run."""
        self._timers = Timers(api.clock)

    def on_pod_bound(self, pod: Pod) -> None:
        worker = PodWorker(self._api, self._runtime, pod)
        self.workers[pod.name] = worker
        if self.running:
            if worker.pod.template.selector.matches(self.node.labels):
                worker.create()
            else:
                worker.reject()

    def on_pod_deleting(self, pod: Pod) -> None:
        worker = self.workers.get(pod.name)
        if worker is not None and self.running:
            worker.terminate()

    def on_pod_removed(self, pod: Pod) -> None:
        """Drop the worker of a removed pod, and kill its container as soon as the kubelet can."""
        worker = self.workers.pop(pod.name, None)
        if worker is not None:
            self._orphans.append(worker)
        if not self.is_stopped:
            self._kill_orphans()

    def _kill_orphans(self) -> None:
        while self._orphans:
            worker = self._orphans.pop()
            worker.power_off()
            worker.close()

    # -- the machine --------------------------------------------------------------------------------------------

    def power_off(self) -> None:
        self._stop()
        self.frozen = False
        self.is_stopped = False  # systemd starts the kubelet at the next boot.
        self._kill_orphans()
        for worker in self.workers.values():
            worker.power_off()

    def freeze(self) -> None:
        self._stop()
        self.frozen = True
        for worker in self.workers.values():
            worker.freeze()

    def power_on(self) -> None:
        """Boot after :meth:`power_off`, or resume after :meth:`freeze`."""
        if self.frozen:
            self.frozen = False
            self._timers.later(self._api.choose_delay("node ready after freeze"), self._resume_after_freeze)
        else:
            self._timers.later(self._api.choose_delay("kubelet boots"), partial(self._start, True))

    def restart(self) -> None:
        """Simulate ``systemctl restart kubelet``. Containers keep running, but probes pause during the restart."""
        self._stop()
        for worker in self.workers.values():
            worker.freeze()
        self._timers.later(self._api.choose_delay("kubelet restarts"), partial(self._start, False))

    def stop(self) -> None:
        """Simulate ``systemctl stop kubelet``. Containers keep running, and are neither probed nor restarted."""
        self._stop()
        self.is_stopped = True
        for worker in self.workers.values():
            worker.freeze()

    def start(self) -> None:
        """Simulate ``systemctl start kubelet`` after :meth:`stop`."""
        self.is_stopped = False
        self._kill_orphans()
        self.restart()

    def _stop(self) -> None:
        self.running = False
        self._timers.cancel_all()

    def _resume_after_freeze(self) -> None:
        self.running = True
        for worker in list(self.workers.values()):
            worker.resume_after_freeze()

    def _start(self, booted: bool) -> None:
        self.running = True
        self._api.record_event("Kubelet", f"started on {self.node.name}")
        for worker in list(self.workers.values()):
            pod = worker.pod
            fits = pod.template.selector.matches(self.node.labels)
            if pod.phase is Phase.FAILED and not pod.terminating:
                continue
            if pod.terminating and booted:
                if not fits:
                    self._api.fail_pod(pod, "NodeAffinity")
                worker.remove_after_boot()
            elif pod.terminating:
                worker.terminate()
            elif fits:
                worker.adopt_after_kubelet_restart()
            else:
                worker.reject()

    def close(self) -> None:
        self._timers.close()
        for worker in self.workers.values():
            worker.close()
