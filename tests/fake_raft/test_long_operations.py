"""Tests of a server that is busy with a long operation, with an election timer of one second."""

import pytest

from fake_raft.profile import OVS_3_1
from tests.support.fake_raft.cluster import Cluster

SECOND = 1_000_000


def occupy_for_four_seconds(cluster: Cluster, slices: int) -> None:
    for _ in range(slices):
        cluster.processes[1].occupy(4 * SECOND // slices)


@pytest.mark.parametrize(("slices", "is_deposed"), [(1, True), (10, False)])
def test_busy_leader_is_deposed_only_if_it_misses_heartbeats(slices: int, is_deposed: bool) -> None:
    cluster = Cluster(OVS_3_1).form(3)
    term = cluster.status(1).term
    occupy_for_four_seconds(cluster, slices)
    cluster.run(8)
    assert (cluster.status(1).term > term) == is_deposed
    assert cluster.write_and_wait(1, "afterwards")


def test_busy_leader_delays_its_own_clients_but_not_those_of_followers() -> None:
    cluster = Cluster(OVS_3_1).form(3)
    occupy_for_four_seconds(cluster, 10)
    local, forwarded = cluster.write(1, "local"), cluster.write(2, "forwarded")
    cluster.run(3.9)
    assert (local, forwarded) == ([], [True])
    cluster.run(0.2)
    assert local == [True]


def test_operations_run_one_after_another() -> None:
    process = Cluster(OVS_3_1).form(1).processes[1]
    assert [process.occupy(SECOND), process.occupy(2 * SECOND)] == [SECOND, 3 * SECOND]


def test_server_stays_blocked_until_both_pause_and_operation_have_ended() -> None:
    cluster = Cluster(OVS_3_1).form(3)
    follower = cluster.processes[3]
    follower.occupy(SECOND // 2)
    cluster.run(0.1)
    follower.pause()
    follower.unpause()
    assert cluster.write_and_wait(1, "row")
    assert "row" not in cluster.rows(3)
    follower.pause()
    cluster.run(0.6)
    assert "row" not in cluster.rows(3)
    follower.unpause()
    cluster.run(0.1)
    assert "row" in cluster.rows(3)
