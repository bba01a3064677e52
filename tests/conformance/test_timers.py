"""Tests that election timeouts fire on time, and are not delayed until a server's next periodic wake-up.

A leader wakes up to send heartbeats, and a server with a waiting client wakes up to retry. Both happen every third of
the election timer, which these tests call a tick. An election is due after the timer plus up to one second.

The scenarios place the next tick at least most of a second after the latest valid election time. A delayed election is
therefore distinguishable from a punctual one, even on a busy machine.
"""

from collections.abc import Callable
from typing import NamedTuple

import pytest

from tests.support.conformance.raft_backends import (
    FakeRaftBackend,
    RaftBackend,
    RealRaftBackend,
    SeededChoices,
    SyntheticNames,
)
from tests.support.conformance.raft_helpers import TIMEOUT, is_member, status

pytestmark = pytest.mark.slow

JITTER = 1000
"""The maximum random part of an election timeout, in ms."""

RUNS = 20
"""The number of simulator runs, each with a different seed."""


class Timing(NamedTuple):
    """A measured time and its allowed range, in ms."""

    measured: int
    earliest: int
    latest: int
    next_tick: int


def form_two_members(backend: RaftBackend, timer: int) -> None:
    """Form a cluster in which s1 leads s2 and both use this election timer."""
    backend.create(1, timer)
    backend.join(2, 1)
    assert backend.until(lambda: is_member(backend, 2) and status(backend, 2).election_timer == timer, TIMEOUT)
    assert backend.until(lambda: not status(backend, 1).uncommitted, TIMEOUT)


def waiting_client(backend: RaftBackend) -> Timing:
    """Pause the leader while a client writes to the follower, and time the election from the last heartbeat."""
    timer, tick = 6000, 2000
    form_two_members(backend, timer)
    backend.pause(1)
    late = tick - 100
    backend.run((late - ms_since_leader_message(backend)) / 1000)
    assert not backend.write(2, "x", 0.05), "the write must not commit while the leader is paused"
    assert backend.until(lambda: status(backend, 2).election_started_ms is not None, TIMEOUT)
    started = status(backend, 2).election_started_ms
    assert started is not None
    return Timing(ms_since_leader_message(backend) - started, timer, timer + JITTER, timer + late)


def ms_since_leader_message(backend: RaftBackend) -> int:
    """Return the milliseconds since s2 last heard from its leader."""
    return next(server.last_msg_ms for server in status(backend, 2).servers if server.last_msg_ms is not None)


def lonely_leader(backend: RaftBackend) -> Timing:
    """Kill the only follower of a new leader, and measure the time from its election until it steps down.

    This takes two quorum checks, because the follower still replied before the first check.
    """
    timer, tick = 4500, 1500
    form_two_members(backend, timer)
    backend.appctl(1, "cluster/failure-test", "transfer-leadership")
    assert backend.until(lambda: status(backend, 2).is_leader, TIMEOUT)
    won = backend.now() * 1000 - (status(backend, 2).election_won_ms or 0)
    late = tick - 150
    backend.run((won + late) / 1000 - backend.now())
    assert backend.write(2, "x", TIMEOUT)  # A commit restarts the heartbeat interval.
    backend.kill(1)
    assert backend.until(lambda: not status(backend, 2).is_leader, TIMEOUT)
    started = status(backend, 2).election_started_ms
    assert started is not None
    stepped_down = backend.now() * 1000 - started
    return Timing(round(stepped_down - won), 2 * timer, 2 * (timer + JITTER), 2 * timer + late + tick)


each_scenario = pytest.mark.parametrize("scenario", [waiting_client, lonely_leader], ids=lambda s: s.__name__)


@each_scenario
@pytest.mark.usefixtures("real_ovsdb")
def test_real_election_timeout_fires_before_next_tick(
    real: RealRaftBackend, scenario: Callable[[RaftBackend], Timing]
) -> None:
    timing = scenario(real)
    assert timing.earliest <= timing.measured < timing.next_tick


@each_scenario
@pytest.mark.parametrize("release", ["3.1.0", "3.5.0", "4.0.0"])
def test_simulated_election_timeout_fires_before_next_tick(
    release: str, scenario: Callable[[RaftBackend], Timing]
) -> None:
    timings = [
        scenario(FakeRaftBackend(SyntheticNames(), release, SeededChoices(seed, fixed_latency=True)))
        for seed in range(RUNS)
    ]
    assert all(timing.earliest <= timing.measured <= timing.latest for timing in timings), timings
    assert len({timing.measured for timing in timings}) > RUNS / 2, (
        "election times must be random, not aligned with ticks"
    )
