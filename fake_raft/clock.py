"""A virtual clock that counts integer microseconds and runs callbacks in time order."""

from collections.abc import Callable
from heapq import heappop, heappush
from typing import Any

type ScheduledCallback = tuple[int, int, Callable[[Any], object], Any]
"""A tuple of time, sequence number, function and argument. There is exactly one argument, because that is fastest."""


class Timer:
    """A callback that can be cancelled."""

    __slots__ = ("args", "fn")

    def __init__(self, fn: Callable[..., object], args: tuple[Any, ...]) -> None:
        self.fn: Callable[..., object] | None = fn
        self.args = args

    def cancel(self) -> None:
        self.fn = None

    def fire(self) -> None:
        if self.fn is not None:
            self.fn(*self.args)


class VirtualClock:
    """A heap of callbacks. Callbacks with the same time run in the order in which they were scheduled.

    Callers must not modify ``now``. ``posted`` counts the callbacks scheduled so far.
    """

    __slots__ = ("_heap", "now", "posted")

    def __init__(self) -> None:
        self.now = 0
        self._heap: list[ScheduledCallback] = []
        self.posted = 0

    @property
    def event_count(self) -> int:
        """The number of callbacks that have run."""
        return self.posted - len(self._heap)

    def call_later(self, delay_us: int, fn: Callable[..., object], *args: Any) -> Timer:
        """Call ``fn(*args)`` after ``delay_us`` microseconds (at least 0)."""
        timer = Timer(fn, args)
        self.call_at(self.now + (delay_us if delay_us > 0 else 0), Timer.fire, timer)
        return timer

    def call_at(self, at_us: int, fn: Callable[[Any], object], what: Any) -> None:
        """Schedule ``fn(what)`` for ``at_us``, which must not be in the past. The call cannot be cancelled."""
        self.posted = number = self.posted + 1
        heappush(self._heap, (at_us, number, fn, what))

    def step(self) -> bool:
        """Run the next callback and return whether there was one.

        A cancelled timer does nothing but advance the clock.
        """
        if not self._heap:
            return False
        self.now, _, fn, argument = heappop(self._heap)
        fn(argument)
        return True

    def run_until(self, at_us: int) -> None:
        """Run all callbacks up to and including ``at_us``, then advance the clock to that time."""
        heap = self._heap
        while heap and heap[0][0] <= at_us:
            self.now, _, fn, argument = heappop(heap)
            fn(argument)
        self.now = max(self.now, at_us)

    def run_while(self, condition: Callable[[], bool], limit_us: int | None = None) -> bool:
        """Run callbacks while ``condition()`` is true, for at most ``limit_us``. Return whether it became false."""
        end = None if limit_us is None else self.now + limit_us
        while condition():
            if not self._heap or (end is not None and self._heap[0][0] > end):
                if end is not None:
                    self.now = max(self.now, end)
                return not condition()
            self.step()
        return True
