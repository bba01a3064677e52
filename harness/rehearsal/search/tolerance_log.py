"""Record how the fault tolerance changes within each step of a fault-free run."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import TypeVar

from harness.cluster import ClusterView
from harness.cluster.forecast import Standing
from harness.executor import LabExecutor
from harness.rehearsal.faults.tolerance import ToleranceWatch
from harness.runner.executor_wrapper import ExecutorWrapper

T = TypeVar("T")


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

    def start_step(self, number: int, title: str) -> None:
        self._update()
        self._start_period(number, title)

    def view(self) -> ClusterView:
        self._update()
        return self._lab.view()

    def wait(self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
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
