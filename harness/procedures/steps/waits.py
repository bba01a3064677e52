"""Wait together with a reason, which the runner displays for as long as the wait lasts.

The runner reports the reason of ``executor.wait`` itself. Steps and guards use this module for every other wait. As
with warnings, the runner's callback is stored in a context variable.
"""

import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from harness.executor import Executor

POLL_INTERVAL = 1.0
"""The seconds between two polls. This is shorter than the executor's interval, because sb may be stalled meanwhile."""

_RECEIVER: ContextVar[Callable[[str], None] | None] = ContextVar("wait_receiver", default=None)
_REASON = ContextVar("wait_reason", default="")


@contextmanager
def receive_wait_reasons(receiver: Callable[[str], None]) -> Iterator[None]:
    """Pass the reason of the innermost wait to ``receiver`` whenever it changes, or "" if no wait is left."""
    token = _RECEIVER.set(receiver)
    try:
        yield
    finally:
        _RECEIVER.reset(token)


@contextmanager
def waiting_for(reason: str) -> Iterator[None]:
    """Report that this block waits for ``reason``, such as "nb to have a leader". Use it for slow queries too."""
    if (receiver := _RECEIVER.get()) is None:
        yield
        return
    token = _REASON.set(reason)
    try:
        receiver(reason)
        yield
    finally:
        _REASON.reset(token)
        receiver(_REASON.get())


def sleep_for(executor: Executor, seconds: float, reason: str) -> None:
    """Sleep for ``seconds`` to give ``reason`` time to happen."""
    with waiting_for(reason):
        executor.sleep(seconds)


@contextmanager
def poll_for(executor: Executor, seconds: float, reason: str) -> Iterator[Iterator[None]]:
    """Provide an iterator that yields immediately, and then after each :data:`POLL_INTERVAL` for up to ``seconds``.

    This does not use ``executor.wait``, because the runner requests its own transfers during a wait.
    """
    with waiting_for(reason):
        yield _iterate_polls(executor, seconds)


def _iterate_polls(executor: Executor, seconds: float) -> Iterator[None]:
    deadline = executor.now() + seconds
    yield
    for _ in range(math.ceil(seconds / POLL_INTERVAL)):  # Count the polls too, because lint runs on a frozen clock.
        if executor.now() >= deadline:
            return
        executor.sleep(POLL_INTERVAL)
        yield
