"""Follow the fault tolerance of a running cluster, also between the operator's polls.

A server can restart in less time than the polling interval. The search for injection points and the fault injector both
use :class:`ToleranceWatch`, so they find the same moments.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from harness.cluster import DATABASES, health
from harness.cluster.forecast import Standing
from harness.cluster.runs.actual_state import with_lab_reports
from harness.errors import WaitTimeout
from harness.executor import Capability, LabExecutor

T = TypeVar("T")

CHECK_INTERVAL = 0.1
"""The simulated seconds between two checks in the simulator."""
CLOCK_RESOLUTION = 1e-6


class ToleranceWatch:
    """The current members of both databases in ``lab``. Real servers are polled, and the simulator reports changes."""

    def __init__(self, lab: LabExecutor) -> None:
        self._lab = lab
        self._read_changes = lab.watch_quorum() if Capability.ORDERED_EVENTS in lab.capabilities else None
        self._reported = dict.fromkeys(DATABASES, Standing((), frozenset()))
        self._interval = lab.timing.poll if self._read_changes is None else CHECK_INTERVAL

    def standings(self) -> tuple[Standing, ...]:
        """Return the configured and the running members of nb and of sb."""
        if self._read_changes is None:
            view = with_lab_reports(self._lab.view())
            return tuple(Standing(health.member_hosts(view, db), health.running_hosts(view, db)) for db in DATABASES)
        for sample in self._read_changes():
            self._reported[sample.database] = Standing(sample.members, sample.running)
        return tuple(self._reported.values())

    def tolerance(self) -> int:
        """Return how many more server failures the weaker database can tolerate. It is negative without quorum."""
        return min(standing.margin for standing in self.standings())

    def sleep(self, seconds: float, on_change: Callable[[], object]) -> None:
        """Sleep like the lab, and call ``on_change`` whenever the fault tolerance may have changed in the meantime."""
        previous = None
        while seconds > self._interval + CLOCK_RESOLUTION:
            self._lab.sleep(self._interval)
            seconds -= self._interval
            if (current := self.standings()) != previous:
                previous = current
                on_change()
        self._lab.sleep(seconds)

    def wait(
        self, condition: Callable[[], T | None], timeout: float, reason: str, on_change: Callable[[], object]
    ) -> T:
        """Wait like the lab, and call ``on_change`` before each poll and between polls, as :meth:`sleep` does.

        ``condition`` must be evaluated at the same times as in the lab's own ``wait``, or the run would differ.
        """

        def poll() -> T | None:
            on_change()
            return condition()

        if self._read_changes is None:
            return self._lab.wait(poll, timeout, reason)
        deadline = self._lab.now() + timeout
        while True:
            if result := poll():
                return result
            remaining = deadline - self._lab.now()
            if remaining < CLOCK_RESOLUTION:
                raise WaitTimeout(reason, timeout)
            self.sleep(min(self._lab.timing.poll, remaining), on_change)
