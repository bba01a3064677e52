"""An event loop that holds the cluster's lock while it runs callbacks, and releases it while it waits for I/O.

This gives the API server a consistent view of the simulated objects, although other threads change them.
"""

import asyncio
import logging
import selectors
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext

type LockFactory = Callable[[], AbstractContextManager[object]]


class _Selector(selectors.DefaultSelector):
    def __init__(self, guard: LockFactory) -> None:
        super().__init__()
        self._guard = guard
        self._held: AbstractContextManager[object] = nullcontext()

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        self._held.__exit__(None, None, None)
        try:
            return super().select(timeout)
        finally:
            self._held = self._guard()
            self._held.__enter__()

    def close(self) -> None:
        self._held.__exit__(None, None, None)
        super().close()


def guarded_loop(guard: LockFactory) -> asyncio.AbstractEventLoop:
    """Create an event loop that holds the lock from ``guard`` except while it waits for I/O.

    The loop must run on a single thread.
    """
    # asyncio logs a warning for every write to a disconnected client, such as one that was killed during a watch.
    logging.getLogger("asyncio").setLevel(logging.ERROR)
    return asyncio.SelectorEventLoop(_Selector(guard))
