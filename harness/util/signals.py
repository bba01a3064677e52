"""Stop work when a signal arrives or a time budget expires."""

import signal
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from types import FrameType

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
"""The signals for Ctrl-C, a service manager's stop request and a closed terminal."""

GRACE_SECONDS = 0.5
"""Seconds that work is given to stop by itself before it is interrupted."""
CLEANUP_TIMEOUT = 10.0
"""Seconds that interrupted work is given to clean up before it is killed."""


@contextmanager
def block_signals() -> Iterator[None]:
    """Block signals until the end of the ``with`` block. Child processes inherit the mask until they unblock them."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    before = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


@contextmanager
def handle_signals(
    handler: Callable[[int, FrameType | None], None], numbers: Sequence[signal.Signals] = STOP_SIGNALS
) -> Iterator[None]:
    """Install ``handler`` for the signals ``numbers`` in this block.

    Signals that the process ignores stay ignored. Outside the main thread, no handler is installed.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    not_ignored = [number for number in numbers if signal.getsignal(number) != signal.SIG_IGN]
    previous = {number: signal.signal(number, handler) for number in not_ignored}
    try:
        yield
    finally:
        for number, earlier in previous.items():
            signal.signal(number, earlier)


class Halted(BaseException):
    """The work was interrupted because its result is no longer needed.

    It derives from BaseException so that a procedure's step does not treat it as its own failure.
    """


_is_interruptible = False
_interrupt_pending = False
"""Whether an interruption arrived outside an :func:`allow_interruption` block. The next such block then raises."""


@contextmanager
def allow_interruption() -> Iterator[None]:
    """Allow a stop signal to interrupt the ``with`` block at any point, by raising :class:`Halted`.

    The block must run in the main thread, share no locks with other threads, and leave no shared state incomplete.
    """
    global _is_interruptible
    if _interrupt_pending:
        raise Halted
    _is_interruptible = True
    try:
        yield
    finally:
        _is_interruptible = False


def raise_halted(_number: int = 0, _frame: FrameType | None = None) -> None:
    """Handle a signal by raising :class:`Halted`.

    Outside an :func:`allow_interruption` block, the exception is deferred until the next such block starts.
    """
    global _interrupt_pending
    if _is_interruptible:
        raise Halted
    _interrupt_pending = True


class StopFlag:
    """A callable that returns True once a stop signal has arrived or the deadline has passed.

    Long-running work should call it regularly and stop by itself. If the flag comes from :func:`stop_on_signals`, work
    that has not stopped after :data:`GRACE_SECONDS` is interrupted, provided that it runs in an
    :func:`allow_interruption` block. A second signal raises KeyboardInterrupt.
    """

    def __init__(self, *, alarms: bool = False) -> None:
        self.signal_received = False
        self._alarms = alarms
        self.deadline: float | None = None

    def __call__(self) -> bool:
        return self.signal_received or (self.deadline is not None and time.monotonic() >= self.deadline)

    def set_deadline(self, deadline: float | None) -> None:
        """Set the deadline to ``deadline`` on the monotonic clock, replacing the previous one. None removes it."""
        global _interrupt_pending
        self.deadline = deadline
        if not self.signal_received:
            _interrupt_pending = False
            self._set_alarm(0.0 if deadline is None else max(deadline - time.monotonic(), 0.0) + GRACE_SECONDS)

    def handle_signal(self, _number: int, _frame: FrameType | None) -> None:
        """Handle one of :data:`STOP_SIGNALS`."""
        if self.signal_received:
            raise KeyboardInterrupt
        self.signal_received = True
        self._set_alarm(GRACE_SECONDS)

    def _set_alarm(self, seconds: float) -> None:
        if self._alarms:
            signal.setitimer(signal.ITIMER_REAL, seconds, CLEANUP_TIMEOUT)


@contextmanager
def stop_on_signals() -> Iterator[StopFlag]:
    """Route signals to a :class:`StopFlag` within this block, for a loop that checks it between units of work."""
    global _interrupt_pending
    is_main_thread = threading.current_thread() is threading.main_thread()
    stop, _interrupt_pending = StopFlag(alarms=is_main_thread), False
    if not is_main_thread:
        yield stop
        return
    not_ignored = [number for number in STOP_SIGNALS if signal.getsignal(number) != signal.SIG_IGN]
    previous = {number: signal.signal(number, stop.handle_signal) for number in not_ignored}
    previous[signal.SIGALRM] = signal.signal(signal.SIGALRM, raise_halted)
    started, (remaining, interval) = time.monotonic(), signal.setitimer(signal.ITIMER_REAL, 0.0)
    try:
        yield stop
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0.0)
        _interrupt_pending = False
        for number, handler in previous.items():
            signal.signal(number, handler)
        if remaining:  # Restore a previously set alarm with its original deadline.
            signal.setitimer(signal.ITIMER_REAL, max(remaining - (time.monotonic() - started), 0.001), interval)
