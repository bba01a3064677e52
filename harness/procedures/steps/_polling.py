"""Poll during a leadership transfer or a handover of ovn-northd's lock."""

from __future__ import annotations

import math
from collections.abc import Iterator

from harness.executor import Executor

POLL_INTERVAL = 1.0
"""The seconds between two polls. This is shorter than the executor's interval, because sb may be stalled meanwhile."""


def poll_for(executor: Executor, seconds: float) -> Iterator[None]:
    """Yield immediately, and then after each :data:`POLL_INTERVAL` until ``seconds`` have passed.

    This does not use ``executor.wait``, because the runner requests its own transfers during a wait.
    """
    deadline = executor.now() + seconds
    yield
    for _ in range(math.ceil(seconds / POLL_INTERVAL)):  # Count the polls too, because lint runs on a frozen clock.
        if executor.now() >= deadline:
            return
        executor.sleep(POLL_INTERVAL)
        yield
