"""A sandboxed script's background jobs share one clock."""

import asyncio
from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness import ClusterSpec, create_cluster
from harness.emulator.clock import REQUEST_DURATION
from harness.emulator.sandbox.clock import SandboxClock


@pytest.mark.parametrize(("requests", "has_ended"), [(1, False), (3, True)])
def test_sleep_ends_on_time_while_another_job_sends_requests(requests, has_ended):
    async def run_jobs(clock):
        sleeper = asyncio.create_task(clock.sleep(2 * REQUEST_DURATION))
        await asyncio.sleep(0)
        for _ in range(requests):
            clock.begin_request()
        await asyncio.sleep(0)
        return sleeper.done()

    with closing(create_cluster("sim", ClusterSpec(versions=V1_17_6))) as cluster:
        assert asyncio.run(run_jobs(SandboxClock(cluster))) is has_ended
