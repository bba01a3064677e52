"""Record how the fault tolerance changes within each step of a fault-free run."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TypeVar

from harness.cluster import ClusterView
from harness.cluster.forecast import Standing
from harness.executor import LabExecutor
from harness.rehearsal.faults._tolerance import database_standings, sleep_and_poll
from harness.runner.executor_wrapper import ExecutorWrapper

T = TypeVar("T")


@dataclass(slots=True)
class Period:
    """A part of one step in which the same members are configured and running. ``view`` is its first poll."""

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

    It polls wherever :class:`harness.rehearsal.faults.injection.FaultInjector` can inject a fault at a given tolerance.
    """

    def __init__(self, lab: LabExecutor) -> None:
        super().__init__(lab)
        self._lab = lab
        self.periods: list[Period] = []

    def start_step(self, number: int, title: str) -> None:
        view = self.view()
        self.periods.append(Period(number, title, view, database_standings(view)))

    def view(self) -> ClusterView:
        view = self._lab.view()
        if self.periods:
            current, standings = self.periods[-1], database_standings(view)
            current.seconds = view.at - current.view.at
            if standings != current.standings:
                self.periods.append(Period(current.step, current.title, view, standings))
        return view

    def wait(self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        def poll() -> T | None:
            self.view()
            return condition()

        return self._lab.wait(poll, timeout, reason)

    def sleep(self, seconds: float) -> None:
        sleep_and_poll(self._lab, seconds, self.view)
