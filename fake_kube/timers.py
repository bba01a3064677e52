"""Time in the modelled cluster: timers, queues of work, and how long things take."""

from __future__ import annotations

from collections.abc import Callable
from types import MappingProxyType

from fake_kube.runtime import Choices, Clock, Timer


class _Never:
    """The timer that a closed group returns."""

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
            return _Never()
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
    """A controller's queue: one pending ``sync(key)`` a key, at the soonest time that was asked for."""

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


DELAYS = MappingProxyType(
    {
        # old ReplicaSet shrinks 70-100 ms after the command; the next kill comes 10-40 ms after Ready
        "deployment sees spec": (0.08, 0.07, 0.1),
        "deployment sees pods": (0.01,),
        "replicaset sees change": (0.01, 0.02),
        # 15 ms after the returned node's pod is Ready; three deletes within 0.5 s
        "daemonset sees change": (0.015, 0.08),
        # bound in less than a second; after a failure the scheduler's back-off of up to 6 s
        "scheduler binds": (0.1, 0.5),
        "scheduler retries after label": (0.12,),
        "scheduler retries after removal": (0.1, 1.0, 2.5, 4.0, 6.0),
        # from 1.27 on, after the old pod has ended: 0.3 s on kind (1.34.3), 0.02-0.17 s without kubelets (1.34.0)
        "scheduler binds successor": (0.3, 0.06),
        # container up 0.5-2 s after it was bound
        "container starts": (1.0, 0.5, 2.0),
        # dead 0.2-1.3 s after the delete, object gone after 8.3 s (median), 13 s (90 %), 23-65 s (8 of 105)
        "process dies": (0.5, 0.2, 0.9, 1.3),
        "object goes": (
            *(8.3, 2.8, 3.6, 4.5, 5.4, 6.2, 7.0, 7.8, 8.9, 9.8, 10.7, 11.6, 12.4, 13.0),
            *(15.0, 23.0, 65.0),
        ),
        # share of a probe's period until the first probe
        "first probe": (0.5, 0.03, 0.2, 0.35, 0.65, 0.8, 0.97),
        # new container 0.4 s after a liveness kill; first self-made exit restarted after 1 s; later ones when the
        # kubelet looks again, every 10-15 s
        "restart after liveness": (0.4,),
        "restart after exit": (1.0,),
        "kubelet looks again": (7.0, 0.5, 3.0, 10.0, 14.9),
        # admission 6 s after a kubelet restart, the refused pod is Failed 3 s later
        "kubelet restarts": (6.0,),
        "refused pod fails": (3.0,),
        # NotReady 31-39 s after the last heartbeat could have come; back: kubelet at 12 s, Ready at 21.5 s
        "node declared lost": (37.0, 31.0, 39.1),
        "kubelet boots": (12.0,),
        "node ready after boot": (9.5,),
        "terminating object goes after boot": (10.5,),
        "node ready after freeze": (1.0,),
        # Kubernetes' default: a pod that does not tolerate the unreachable taint
        "eviction": (300.0,),
        # pod garbage collection of a deleted node: 40 s quarantine, then the next 20 s round
        "orphan collected": (50.0, 40.0, 60.0),
    }
)
"""Seconds that things take: measured values, the first of each row being the usual one.

A row's values are drawn by a named choice, so that a schedule decides them; they come from a kind cluster of Kubernetes
1.20.2 with two cores, unless a row names another release (docs/facts.md)."""


def draw(choices: Choices, name: str) -> float:
    """A value of the row called ``name``; rows with one value take no choice."""
    row = DELAYS[name]
    return row[0] if len(row) == 1 else row[choices.choose(f"kube: {name}", len(row))]
