"""Tests that basic operations give the same replies, statuses and member order on real and simulated servers.

Each scenario returns its observations and runs on real servers first. If the result is nondeterministic, one of the
simulator's runs must match the real one. Kicks and joins are covered by the catalogue.
"""

from collections.abc import Callable

import pytest

from tests.support.conformance.ovs_installations import Installation
from tests.support.conformance.raft_backends import FakeRaftBackend, RaftBackend, RealRaftBackend, SeededChoices
from tests.support.conformance.raft_helpers import TIMEOUT, Observations, entries, form_cluster, is_member, status

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]


SEEDED_RUNS = 20
"""The number of seeded runs to try if the simulator's default run does not match."""


def wait_until_removed(backend: RaftBackend, number: int) -> bool:
    return backend.until(lambda: backend.status(number) is None, TIMEOUT)


def forming(backend: RaftBackend) -> Observations:
    """Form a three-member cluster and record each server's member list, log, term and connections."""
    form_cluster(backend, 3)
    observations: Observations = {
        "order": entries(backend, 1),
        "sets": [sorted(entries(backend, n)) for n in (1, 2, 3)],
    }
    leader = status(backend, 1)
    assert leader.is_leader
    for number in (1, 2, 3):
        s = status(backend, number)
        observations[f"s{number}"] = (
            *(s.status, s.role, s.term, s.leader, s.vote, s.log_start, s.log_end, s.uncommitted, s.unapplied),
            *(s.election_timer, s.election_reason, s.disconnections, s.election_won_ms is None),
            sorted((c.nickname, c.outgoing, c.connected) for c in s.connections),
        )
    observations["indexes"] = [(e.next_index, e.match_index) for e in leader.servers]
    return observations


def leaving(backend: RaftBackend) -> Observations:
    """Let a follower and then the leader leave, and record the replies and the remaining server's status."""
    form_cluster(backend, 3)
    observations: Observations = {"prefix": backend.appctl(1, "cluster/kick", backend.sid(2).upper())}
    observations["leave"] = backend.appctl(2, "cluster/leave")
    observations["gone"] = wait_until_removed(backend, 2)
    observations["leader leaves"] = backend.appctl(1, "cluster/leave")
    s = status(backend, 1)
    observations["leader leaving"] = (s.status, s.role)
    observations["leader gone"] = wait_until_removed(backend, 1)
    s = status(backend, 3)
    observations["end"] = (s.role, s.term, s.election_reason, entries(backend, 3))
    return observations


def administration(backend: RaftBackend) -> Observations:
    """Compact the log, change the election timer and transfer leadership."""
    form_cluster(backend, 3)
    backend.write(2, "x", 5)
    backend.until(lambda: all(not status(backend, n).uncommitted for n in (1, 2, 3)), TIMEOUT)
    observations: Observations = {"compact": backend.appctl(1, "ovsdb-server/compact")}
    s = status(backend, 1)
    observations["compacted"] = (s.role, s.term, s.log_start, s.log_end)
    timer = "cluster/change-election-timer"
    observations["timer"] = [backend.appctl(1, timer, ms) for ms in ("50", "2001", "1000")] + [
        backend.appctl(2, timer, "1500")
    ]
    observations["change"] = backend.appctl(1, timer, "2000")
    observations["changed"] = backend.until(
        lambda: [status(backend, n).election_timer for n in (1, 2, 3)] == [2000] * 3, TIMEOUT
    )
    backend.kill(2)
    backend.start(2)
    observations["kept"] = status(backend, 2).election_timer
    backend.until(lambda: is_member(backend, 2), TIMEOUT)
    backend.run(0.5)
    observations["transfer"] = backend.appctl(1, "cluster/failure-test", "transfer-leadership")
    observations["moved"] = backend.until(lambda: any(status(backend, n).is_leader for n in (2, 3)), 1)
    leader = next(n for n in (2, 3) if status(backend, n).is_leader)
    s = status(backend, leader)
    observations["end"] = (leader, s.term, s.election_reason, s.log_end, backend.rows(leader))
    return observations


SCENARIOS = (forming, leaving, administration)


@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda scenario: scenario.__name__)
def test_simulator_matches_real_servers_in_basic_scenario(
    real: RealRaftBackend, installation: Installation, scenario: Callable[[RaftBackend], Observations]
) -> None:
    expected = scenario(real)
    default_result = scenario(FakeRaftBackend(real, installation.version))
    if default_result != expected:
        others = (
            scenario(FakeRaftBackend(real, installation.version, SeededChoices(seed))) for seed in range(SEEDED_RUNS)
        )
        assert expected in others, f"no match in {SEEDED_RUNS} seeded runs; the default run gave {default_result}"
