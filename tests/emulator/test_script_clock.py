"""Tests for the sandbox clock, which advances simulated time while a script waits."""

import asyncio
from contextlib import closing

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster.spec import ClusterSpec
from harness.emulator.sandbox.clock import SETTLE_TIME, SandboxClock

SCHEDULING_DELAY = 3 * SETTLE_TIME
"""How long a busy host keeps the client from running after its request, in seconds."""


def test_simulated_time_pauses_briefly_after_delayed_client_becomes_idle() -> None:
    """Otherwise minutes of simulated time would pass while kubectl waits for its cache to sync."""

    async def passes() -> float:
        """Return the real seconds between the client becoming idle and the next tick of simulated time."""
        loop, ticked = asyncio.get_running_loop(), asyncio.Event()
        clock.begin_request()
        requested_at, idle_times = loop.time(), list[float]()

        def idle_marker() -> int | None:
            if loop.time() - requested_at < SCHEDULING_DELAY:
                return None
            idle_times.append(loop.time())
            return 7

        clock.idle_marker, clock.connected, clock.watched = idle_marker, lambda: True, lambda: True
        clock.tick_callbacks.append(ticked.set)
        clock_task = asyncio.create_task(clock.run_forever())
        await ticked.wait()
        clock_task.cancel()
        return loop.time() - idle_times[0]

    with closing(executors.create("sim", ClusterSpec(members=1, versions=V1_17_6))) as cluster:
        clock = SandboxClock(cluster)
        assert asyncio.run(passes()) >= SETTLE_TIME
