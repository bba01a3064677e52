"""Stop work when a signal arrives or a time budget expires."""

from __future__ import annotations

import signal
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from types import FrameType

SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
"""The signals for Ctrl-C, a service manager's stop request and a closed terminal."""

GRACE = 0.5
"""Seconds that work is given to stop by itself before it is interrupted."""
CLEANS_UP = 10.0
"""Seconds that interrupted work is given to clean up before it is killed."""


@contextmanager
def held() -> Iterator[None]:
    """Block signals until the end of the ``with`` block. Child processes inherit the mask until they unblock them.

    Use this for imports too. If a KeyboardInterrupt passes through code that was compiled from a string, as in
    dataclasses, CPython 3.11 eventually exits with SIGINT even if the exception was handled.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    before = signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


@contextmanager
def handled(
    handler: Callable[[int, FrameType | None], None], numbers: Sequence[signal.Signals] = SIGNALS
) -> Iterator[None]:
    """Install ``handler`` for the signals ``numbers`` in this block.

    Signals that the process ignores stay ignored. Outside the main thread, no handler is installed.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    heeded = [number for number in numbers if signal.getsignal(number) != signal.SIG_IGN]
    before = {number: signal.signal(number, handler) for number in heeded}
    try:
        yield
    finally:
        for number, earlier in before.items():
            signal.signal(number, earlier)


class Halted(BaseException):
    """The work was interrupted because its result is no longer needed.

    It derives from BaseException so that a procedure's step does not treat it as its own failure.
    """


_breakable = False
_late = False
"""Whether an interruption arrived outside a breakable block. The next breakable block then raises immediately."""


@contextmanager
def breakable() -> Iterator[None]:
    """Allow :class:`Halted` to interrupt the block at any point.

    The block must run in the main thread, share no locks with other threads, and leave no shared state incomplete.
    """
    global _breakable
    if _late:
        raise Halted
    _breakable = True
    try:
        yield
    finally:
        _breakable = False


def break_off(_number: int = 0, _frame: FrameType | None = None) -> None:
    """Handle a signal by raising :class:`Halted` in the current :func:`breakable` block, or else in the next one."""
    global _late
    if _breakable:
        raise Halted
    _late = True


class Stop:
    """A callable that returns True after the first signal (``heard``) or after the deadline set with :meth:`limit`.

    Work should poll it and stop by itself. If the object comes from :func:`stopping`, which installs the signal
    handlers, a :func:`breakable` block is interrupted :data:`GRACE` seconds later. A second signal raises
    KeyboardInterrupt.
    """

    def __init__(self, *, alarms: bool = False) -> None:
        self.heard = False
        self._alarms = alarms
        self._ends: float | None = None

    def __call__(self) -> bool:
        return self.heard or (self._ends is not None and time.monotonic() >= self._ends)

    def limit(self, ends: float | None) -> None:
        """Set the deadline to ``ends`` on the monotonic clock, replacing the previous one. None removes it."""
        global _late
        self._ends = ends
        if not self.heard:
            _late = False
            self._set_alarm(0.0 if ends is None else max(ends - time.monotonic(), 0.0) + GRACE)

    def hear(self, _number: int, _frame: FrameType | None) -> None:
        """Handle one of :data:`SIGNALS`."""
        if self.heard:
            raise KeyboardInterrupt
        self.heard = True
        self._set_alarm(GRACE)

    def _set_alarm(self, seconds: float) -> None:
        if self._alarms:
            signal.setitimer(signal.ITIMER_REAL, seconds, CLEANS_UP)


@contextmanager
def stopping() -> Iterator[Stop]:
    """Route signals to a :class:`Stop` within this block, for a loop that checks it between units of work."""
    global _late
    alone = threading.current_thread() is threading.main_thread()
    stop, _late = Stop(alarms=alone), False
    if not alone:
        yield stop
        return
    heeded = [number for number in SIGNALS if signal.getsignal(number) != signal.SIG_IGN]
    before = {number: signal.signal(number, stop.hear) for number in heeded}
    before[signal.SIGALRM] = signal.signal(signal.SIGALRM, break_off)
    began, (left, again) = time.monotonic(), signal.setitimer(signal.ITIMER_REAL, 0.0)
    try:
        yield stop
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0.0)
        _late = False
        for number, handler in before.items():
            signal.signal(number, handler)
        if left:  # Restore a previously set alarm with its original deadline.
            signal.setitimer(signal.ITIMER_REAL, max(left - (time.monotonic() - began), 0.001), again)
