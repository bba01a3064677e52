"""Timers, work queues and measured delays for the simulated cluster."""

from collections.abc import Callable

from fake_kube.runtime import Choices, Clock, Timer


class _NoopTimer:
    """A timer that never fires. :class:`Timers` returns it after it has been closed."""

    def cancel(self) -> None:
        pass


class Timers:
    """A group of timers on a clock. After it is closed, new timers are ignored."""

    __slots__ = ("_clock", "_closed", "_live", "_serial")

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._live: dict[int, Timer] = {}
        self._serial = 0
        self._closed = False

    def later(self, delay: float, callback: Callable[[], None]) -> Timer:
        if self._closed:
            return _NoopTimer()
        self._serial += 1
        serial = self._serial

        def fire() -> None:
            if self._live.pop(serial, None) is not None:
                callback()

        timer = self._clock.call_later(max(0.0, delay), fire)
        self._live[serial] = timer
        return timer

    def cancel_all(self) -> None:
        live, self._live = self._live, {}
        for timer in live.values():
            timer.cancel()

    def close(self) -> None:
        self._closed = True
        self.cancel_all()


class WorkQueue:
    """A controller's work queue. Each key has at most one pending ``sync(key)``, at the earliest requested time."""

    __slots__ = ("_clock", "_pending", "_sync", "_timers")

    def __init__(self, clock: Clock, timers: Timers, sync: Callable[[str], None]) -> None:
        self._clock = clock
        self._timers = timers
        self._sync = sync
        self._pending: dict[str, tuple[float, Timer]] = {}

    def add(self, key: str, delay: float) -> None:
        due = self._clock.now() + delay
        pending = self._pending.get(key)
        if pending is not None:
            if pending[0] <= due:
                return
            pending[1].cancel()
        self._pending[key] = (due, self._timers.later(delay, lambda: self._run(key, due)))

    def _run(self, key: str, due: float) -> None:
        pending = self._pending.get(key)
        if pending is not None and pending[0] == due:
            del self._pending[key]
            self._sync(key)


MEASURED_DELAYS = frozendict(
    {
        # The old ReplicaSet scales down 70-100 ms after the command. The next pod is killed 10-40 ms after Ready.
        "deployment sees spec": (0.08, 0.07, 0.1),
        "deployment sees pods": (0.01,),
        "replicaset sees change": (0.01, 0.02),
        # The DaemonSet controller reacted 15 ms after a recovered node's pod became Ready. It deleted three pods in
        # under 0.5 s.
        "daemonset sees change": (0.015, 0.08),
        # Binding takes less than a second. After a failed attempt, the scheduler backs off for up to 6 s.
        "scheduler binds": (0.1, 0.5),
        "scheduler retries after label": (0.12,),
        "scheduler retries after removal": (0.1, 1.0, 2.5, 4.0, 6.0),
        # Since Kubernetes 1.27, a replacement pod is bound soon after the old pod exits. This took 0.3 s on kind
        # (1.34.3), and 0.02-0.17 s on a control plane without kubelets (1.34.0).
        "scheduler binds successor": (0.3, 0.06),
        # The container starts 0.5-2 s after the pod is bound.
        "container starts": (1.0, 0.5, 2.0),
        # The process exits 0.2-1.3 s after the deletion. The object is removed after 8.3 s (median) or 13 s (90th
        # percentile). It took 23-65 s in 8 of 105 samples.
        "process dies": (0.5, 0.2, 0.9, 1.3),
        "object goes": (
            *(8.3, 2.8, 3.6, 4.5, 5.4, 6.2, 7.0, 7.8, 8.9, 9.8, 10.7, 11.6, 12.4, 13.0),
            *(15.0, 23.0, 65.0),
        ),
        # The delay before the first probe, as a fraction of the probe period.
        "first probe": (0.5, 0.03, 0.2, 0.35, 0.65, 0.8, 0.97),
        # A container restarts 0.4 s after a liveness kill, and 1 s after it first exits on its own. Later restarts wait
        # for the kubelet's next sync, which runs every 10-15 s.
        "restart after liveness": (0.4,),
        "restart after exit": (1.0,),
        "kubelet looks again": (7.0, 0.5, 3.0, 10.0, 14.9),
        # Admission runs 6 s after a kubelet restart, and a rejected pod is Failed 3 s later.
        "kubelet restarts": (6.0,),
        "refused pod fails": (3.0,),
        # A node is NotReady 31-39 s after its last possible heartbeat. After power-on, the kubelet starts at 12 s and
        # the node is Ready at 21.5 s.
        "node declared lost": (37.0, 31.0, 39.1),
        "kubelet boots": (12.0,),
        "node ready after boot": (9.5,),
        "terminating object goes after boot": (10.5,),
        "node ready after freeze": (1.0,),
        # The Kubernetes default for evicting a pod that does not tolerate the unreachable taint.
        "eviction": (300.0,),
        # Garbage collection of a deleted node's pods waits for a 40 s quarantine, then for the next 20 s cycle.
        "orphan collected": (50.0, 40.0, 60.0),
    }
)
"""The measured delays of Kubernetes events in seconds, by name. The first value of each tuple is the typical one.

:func:`choose_delay` picks one of the values, so different test runs can use different delays. Unless a comment names
another release, the values come from a kind cluster with Kubernetes 1.20.2 and two cores.
"""


def choose_delay(choices: Choices, name: str) -> float:
    """Return one of the measured delays in ``MEASURED_DELAYS[name]``, as selected by ``choices``."""
    row = MEASURED_DELAYS[name]
    return row[0] if len(row) == 1 else row[choices.choose(f"kube: {name}", len(row))]
