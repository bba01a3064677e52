"""Signals and time budgets: what they end, and how soon."""

from __future__ import annotations

import signal
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from types import FrameType

SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
"""Ctrl-C, a service manager's stop, and a terminal that was closed."""

GRACE = 0.5
"""Seconds that work may take to end by itself before it is broken off."""
CLEANS_UP = 10.0
"""Seconds that work which was broken off may take to clean up before it is killed."""


@contextmanager
def held() -> Iterator[None]:
    """Delay signals until the end of the block. A process that is started in it ignores them until it unblocks them.

    Modules are imported so, too: if a KeyboardInterrupt passes through code made from a string (as dataclasses are),
    CPython 3.11 ends the process by SIGINT in the end, even if the exception was handled.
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
    """This piece of work was broken off, as nobody waits for it. A BaseException, so that no step of a procedure takes
    it for its own failure."""


_breakable = False
_late = False
"""Whether the time was up while nothing could be broken off: the next breakable block ends at once."""


@contextmanager
def breakable() -> Iterator[None]:
    """The block may be broken off anywhere by :class:`Halted`. It must run in the main thread, share no locks with
    other threads, and leave nothing half done that others need."""
    global _breakable
    if _late:
        raise Halted
    _breakable = True
    try:
        yield
    finally:
        _breakable = False


def break_off(_number: int = 0, _frame: FrameType | None = None) -> None:
    """A signal handler: raises :class:`Halted` in a :func:`breakable` block, now or when the next one begins."""
    global _late
    if _breakable:
        raise Halted
    _late = True


class Stop:
    """Whether to stop: after the first signal (``heard``), or when the time of :meth:`limit` is up.

    Work that asks ends by itself. A :func:`breakable` block is broken off :data:`GRACE` seconds later if this object
    comes from :func:`stopping`, which handles the process's signals. The second signal raises KeyboardInterrupt.
    """

    def __init__(self, *, alarms: bool = False) -> None:
        self.heard = False
        self._alarms = alarms
        self._ends: float | None = None

    def __call__(self) -> bool:
        return self.heard or (self._ends is not None and time.monotonic() >= self._ends)

    def limit(self, ends: float | None) -> None:
        """Stop at ``ends`` on the monotonic clock, instead of at an earlier limit."""
        global _late
        self._ends = ends
        if not self.heard:
            _late = False
            self._set_alarm(0.0 if ends is None else max(ends - time.monotonic(), 0.0) + GRACE)

    def hear(self, _number: int, _frame: FrameType | None) -> None:
        """The handler of :data:`SIGNALS`."""
        if self.heard:
            raise KeyboardInterrupt
        self.heard = True
        self._set_alarm(GRACE)

    def _set_alarm(self, seconds: float) -> None:
        if self._alarms:
            signal.setitimer(signal.ITIMER_REAL, seconds, CLEANS_UP)


@contextmanager
def stopping() -> Iterator[Stop]:
    """Handle signals by a :class:`Stop` in this block, for a loop that checks it between two pieces of work."""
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
        if left:  # another alarm that was set before comes at its old time
            signal.setitimer(signal.ITIMER_REAL, max(left - (time.monotonic() - began), 0.001), again)
