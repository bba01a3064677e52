"""Follow the fault tolerance of a running cluster, also between the operator's polls.

A server can restart in less time than the polling interval. The search for injection points and the fault injector both
use :class:`ToleranceWatch`, so they find the same moments.

:class:`ToleranceLog` records how the fault tolerance changes within each step of a fault-free run.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby

from harness.cluster import DATABASES, ClusterView, health
from harness.cluster.forecast import Standing
from harness.cluster.runs.lab_state import with_lab_reports
from harness.errors import WaitTimeout
from harness.executor import Capability, LabExecutor
from harness.runner.executor_wrapper import ExecutorCall, ExecutorWrapper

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

    def wait[T](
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


@dataclass(slots=True, eq=False)
class Period:
    """A part of one step in which the same members are configured and running."""

    step: int
    title: str
    started_at: float
    standings: tuple[Standing, ...]
    seconds: float = 0.0

    @property
    def tolerance(self) -> int:
        return min(standing.margin for standing in self.standings)

    @property
    def critical_hosts(self) -> frozenset[str]:
        """The running members of the weaker database. Only their failure lowers the tolerance further."""
        weaker = min(self.standings, key=lambda standing: standing.margin)
        return weaker.live.intersection(weaker.members)


def find_tolerance_drops(periods: Sequence[Period], min_seconds: float = 0.0) -> Iterator[Period]:
    """Yield the first period with the lowest tolerance in each step, if it is lower than at the start of the step.

    Periods that are shorter than ``min_seconds`` are ignored.
    """
    for _, group in groupby(periods, key=lambda period: period.step):
        first, *later = group
        candidates = [first, *(period for period in later if period.seconds >= min_seconds)]
        lowest = min(candidates, key=lambda period: period.tolerance)
        if lowest is not first:
            yield lowest


class ToleranceLog(ExecutorWrapper):
    """An executor wrapper that divides a run into ``periods``. The pause after a step belongs to that step.

    It checks the tolerance at the same times as :class:`harness.rehearsal.faults.injection.FaultInjector`.
    """

    def __init__(self, lab: LabExecutor) -> None:
        super().__init__(lab)
        self._lab = lab
        self._watch = ToleranceWatch(lab)
        self.periods: list[Period] = []
        self.views: dict[Period, ClusterView] = {}
        """The state of the cluster at the start of each period."""
        self.first_change_at: float | None = None
        """The time of the current step's first change."""

    def perform[T](self, action: ExecutorCall[T]) -> T:
        if self.first_change_at is None:
            self.first_change_at = self._lab.now()
        return super().perform(action)

    def start_step(self, number: int, title: str) -> None:
        self.first_change_at = None
        self._update()
        self._start_period(number, title)

    def view(self) -> ClusterView:
        self._update()
        return self._lab.view()

    def wait[T](self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        return self._watch.wait(condition, timeout, reason, self._update)

    def sleep(self, seconds: float) -> None:
        self._watch.sleep(seconds, self._update)

    def _update(self) -> None:
        if not self.periods:
            return
        current, standings = self.periods[-1], self._watch.standings()
        current.seconds = self._lab.now() - current.started_at
        if standings != current.standings:
            self._start_period(current.step, current.title)

    def _start_period(self, number: int, title: str) -> None:
        period = Period(number, title, self._lab.now(), self._watch.standings())
        self.periods.append(period)
        self.views[period] = self._lab.view()
