"""Report and record the duration of each step while a scenario runs on a slow backend.

:mod:`harness.scenario` passes the runner's progress to the current timer, and the plugin provides that timer. This
module imports neither pytest nor ``harness``, so both sides can load it.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from harness.runner import Progress

_OUTCOMES = ("done", "skipped", "failed")


class StepTimer:
    """A progress listener that reports each finished step, and keeps its duration in ``steps``."""

    def __init__(self, report: Callable[[str], None]) -> None:
        self.steps: list[dict[str, object]] = []
        self._report = report
        self._started_at = 0.0
        self._has_reported_wait = False

    def record(self, procedure: str, progress: Progress) -> None:
        label = f"{procedure} {progress.number}/{progress.total}"
        title = str(progress.step.title)
        if progress.kind == "started":
            self._started_at = progress.at
            self._has_reported_wait = False
        elif progress.kind == "waiting" and not self._has_reported_wait:
            # If the step hangs and the run is killed, this line identifies the step.
            self._has_reported_wait = True
            self._report(f"{label} waiting: {title}")
        elif progress.kind in _OUTCOMES:
            seconds = round(progress.at - self._started_at, 1)
            self._report(f"{label} {progress.kind} in {seconds:.1f} s: {title}")
            self.steps.append(
                {
                    "procedure": procedure,
                    "number": progress.number,
                    "title": title,
                    "outcome": progress.kind,
                    "seconds": seconds,
                }
            )


_CURRENT_TIMER: ContextVar[StepTimer | None] = ContextVar("ovnswap_step_timer", default=None)


@contextmanager
def use_timer(timer: StepTimer) -> Iterator[None]:
    """Make ``timer`` the current timer inside the block."""
    token = _CURRENT_TIMER.set(timer)
    try:
        yield
    finally:
        _CURRENT_TIMER.reset(token)


def record_progress(procedure: str, progress: Progress) -> None:
    """Pass ``progress`` to the current timer, if there is one."""
    timer = _CURRENT_TIMER.get()
    if timer is not None:
        timer.record(procedure, progress)
