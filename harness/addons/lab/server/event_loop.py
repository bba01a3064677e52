"""An event loop that holds a cluster's guard whenever it does something, and lets go of it while it waits.

So the API looks at modelled objects in one piece, though other threads change them.
"""

from __future__ import annotations

import asyncio
import logging
import selectors
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext

Guard = Callable[[], AbstractContextManager[object]]


class _Selector(selectors.DefaultSelector):
    def __init__(self, guard: Guard) -> None:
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


def guarded_loop(guard: Guard) -> asyncio.AbstractEventLoop:
    """Everything that runs in it has to be on one thread."""
    # asyncio warns of each write to a client that has gone, as one does that is killed while it watches.
    logging.getLogger("asyncio").setLevel(logging.ERROR)
    return asyncio.SelectorEventLoop(_Selector(guard))
