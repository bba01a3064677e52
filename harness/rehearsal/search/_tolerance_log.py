"""Record how the fault tolerance changes within each step of a fault-free run."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TypeVar

from harness.cluster import ClusterView
from harness.cluster.forecast import Standing
from harness.executor import LabExecutor
from harness.rehearsal.faults._tolerance import ToleranceWatch
from harness.runner.executor_wrapper import ExecutorWrapper

T = TypeVar("T")


@dataclass(slots=True)
class Period:
    """A part of one step in which the same members are configured and running. ``view`` shows its start."""

    step: int
    title: str
    view: ClusterView
    standings: tuple[Standing, ...]
    seconds: float = 0.0

    @property
    def tolerance(self) -> int:
        return min(standing.margin for standing in self.standings)


class ToleranceLog(ExecutorWrapper):
    """An executor wrapper that divides a run into ``periods``. The pause after a step belongs to that step.

    It checks the tolerance at the same times as :class:`harness.rehearsal.faults.injection.FaultInjector`.
    """

    def __init__(self, lab: LabExecutor) -> None:
        super().__init__(lab)
        self._lab = lab
        self._watch = ToleranceWatch(lab)
        self.periods: list[Period] = []

    def start_step(self, number: int, title: str) -> None:
        self._update()
        self.periods.append(Period(number, title, self._lab.view(), self._watch.standings()))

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
        current.seconds = self._lab.now() - current.view.at
        if standings != current.standings:
            self.periods.append(Period(current.step, current.title, self._lab.view(), standings))
