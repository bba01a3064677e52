"""End a user's function or program that is still running after the command has timed out.

ovnswap's own loops poll a stop flag, and then report the completed runs. A user's code does not poll anything.
"""

import signal
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from math import inf
from types import FrameType

STUCK_SECONDS = 5.0
"""The seconds that one call may take despite the timeout, so that a command can still write its partial report."""
WRAP_UP_SECONDS = 2 * STUCK_SECONDS
"""The seconds after the timeout in which the gate may still confirm and explain the failures that it has found."""
STUCK_ADVICE = "fix it if it is stuck, or else raise --time-budget"
_REPEAT_SECONDS = 0.25
"""The interval at which :class:`Stuck` is raised again, because a retry loop with a bare ``except`` can catch it."""

_deadline = inf


class Stuck(BaseException):
    """A user's function or program did not end. The message says where it was running.

    It derives from BaseException so that it ends the command, and is not counted as the failure of one run.
    """


def describe_timeout(budget: float | None) -> str:
    return f"the time budget of {budget:g} s ran out"


@contextmanager
def use_deadline(deadline: float) -> Iterator[None]:
    """Set the monotonic time at which the command times out, for the ``with`` block."""
    global _deadline
    previous, _deadline = _deadline, deadline
    try:
        yield
    finally:
        _deadline = previous


def find_stuck_time() -> float:
    """Return the monotonic time at which a call that starts now counts as stuck. It is infinite without a timeout."""
    return max(_deadline, time.monotonic()) + STUCK_SECONDS


@contextmanager
def interrupt_if_stuck() -> Iterator[None]:
    """Raise :class:`Stuck` inside the ``with`` block if it outlasts the timeout. This needs the main thread."""
    started = time.monotonic()
    seconds = find_stuck_time() - started
    if seconds == inf or threading.current_thread() is not threading.main_thread():
        yield
        return
    previous = signal.signal(signal.SIGALRM, _raise_stuck)
    remaining, interval = signal.setitimer(signal.ITIMER_REAL, seconds, _REPEAT_SECONDS)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0.0)
        signal.signal(signal.SIGALRM, previous)
        if remaining:  # Restore the stop flag's alarm with its original deadline.
            signal.setitimer(signal.ITIMER_REAL, max(remaining - (time.monotonic() - started), 0.001), interval)


def _raise_stuck(_number: int, _frame: FrameType | None) -> None:
    raise Stuck
