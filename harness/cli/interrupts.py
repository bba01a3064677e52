"""Signals: the first one stops a run in order; a second one does not disturb the removal of a lab."""

from __future__ import annotations

from contextlib import AbstractContextManager
from itertools import count
from types import FrameType

from harness.cli.output import say
from harness.util.signals import handled

BEGAN = "harness.began"
"""In the ``meta`` of click's context: when the command began, on the monotonic clock."""
FORCED = 3
"""Number of the signal that stops even the removal of a lab."""


def _stopping(heard: int) -> AbstractContextManager[None]:
    """Handles the signals, of which ``heard`` were received before."""
    numbers = count(heard + 1)

    def hear(_number: int, _frame: FrameType | None) -> None:
        if not 1 < next(numbers) < FORCED:
            raise KeyboardInterrupt
        say("stopping already: what was made is being removed")

    return handled(hear)


def stoppable() -> AbstractContextManager[None]:
    """While this is active, the first of :data:`SIGNALS` raises KeyboardInterrupt. The second only prints that the run
    is stopping already; the third raises again."""
    return _stopping(0)


def undisturbed() -> AbstractContextManager[None]:
    """For the removal of a lab: the first signal only prints that it is being removed, the second one breaks it off."""
    return _stopping(1)
