"""Signal handling. The first signal stops a run cleanly, and a second does not interrupt the removal of a lab."""

from contextlib import AbstractContextManager
from itertools import count
from types import FrameType

from harness.util.signals import handle_signals
lazy from harness.cli.output import print_message

START_TIME_KEY = "harness.began"
"""The key in click's ``Context.meta`` for the command's start time on the monotonic clock."""
MAX_SIGNALS = 3
"""The number of stop signals, such as Ctrl-C, at which ovnswap gives up cleaning up and exits."""


def _handle_stop_signals(received: int) -> AbstractContextManager[None]:
    """Return a context manager that handles stop signals, counting as if ``received`` signals had already arrived."""
    numbers = count(received + 1)

    def handle(_number: int, _frame: FrameType | None) -> None:
        if not 1 < next(numbers) < MAX_SIGNALS:
            raise KeyboardInterrupt
        print_message("already stopping: removing temporary resources")

    return handle_signals(handle)


def interruptible() -> AbstractContextManager[None]:
    """Return a context manager in which the first of :data:`STOP_SIGNALS` raises KeyboardInterrupt.

    The second signal only prints that the run is already stopping. The third raises again.
    """
    return _handle_stop_signals(0)


def protect_cleanup() -> AbstractContextManager[None]:
    """Return a context manager for cleanup, in which the first signal prints a notice and the second aborts."""
    return _handle_stop_signals(1)
