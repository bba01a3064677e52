"""Tests for replication, commits, configuration entries, snapshots and client writes (see fake_raft/README.md)."""

import pytest

from fake_raft import OVS_3_1, OVS_3_5, OVS_NEWEST, Profile
from tests.support.fake_raft.cluster import Cluster, host, sid

PROFILES = (OVS_3_1, OVS_3_5, OVS_NEWEST)
each_release = pytest.mark.parametrize("profile", PROFILES, ids=lambda p: p.name)


@each_release
def test_write_through_any_server_reaches_all_servers(profile: Profile) -> None:
    cluster = Cluster(profile).form(3)
    assert cluster.write_and_wait(1, "a")
    assert cluster.write_and_wait(2, "b")
    assert cluster.write_and_wait(3, "c")
    cluster.run(1)
    assert {cluster.rows(n) for n in (1, 2, 3)} == {("base", "a", "b", "c")}


@each_release
def test_concurrent_writes_are_applied_once_in_same_order(profile: Profile) -> None:
    cluster = Cluster(profile).form(3)
    results = [cluster.write(1 + n % 3, f"w{n}") for n in range(12)]
    cluster.run(3)
    assert results == [[True]] * 12
    assert len({cluster.rows(n) for n in (1, 2, 3)}) == 1
    assert sorted(cluster.rows(1) or ()) == sorted(["base", *(f"w{n}" for n in range(12))])


@each_release
def test_write_blocks_until_leader_is_elected(profile: Profile) -> None:
    cluster = Cluster(profile).form(3)
    cluster.processes[1].kill()
    cluster.processes[3].kill()
    cluster.run(4)
    results = cluster.write(2, "late")
    cluster.run(20)
    assert results == []
    cluster.start(3)
    assert cluster.until(lambda: bool(results), 30)
    assert results == [True]
    cluster.run(0.1)  # The leader's reply arrives before the follower applies the entry.
    assert (cluster.rows(2) or ()).count("late") == 1


@each_release
def test_new_leader_commits_entry_from_previous_term(profile: Profile) -> None:
    cluster = Cluster(profile).form(3)
    cluster.network.drop = lambda source, target, message: type(message).__name__ == "AppendReply"
    cluster.write(1, "x")
    cluster.run(0.1)
    assert cluster.status(1).uncommitted == 1
    assert cluster.status(2).log_end == cluster.status(1).log_end
    cluster.processes[1].kill()
    cluster.network.drop = None
    assert cluster.until(lambda: bool(cluster.leaders()), 10)
    cluster.run(1)
    status = cluster.status(cluster.leader())
    assert (status.uncommitted, cluster.rows(2)) == (0, ("base", "x"))


def test_leader_commits_entry_only_after_fsync() -> None:
    cluster = Cluster(OVS_3_1)
    cluster.create(1)
    cluster.run(1)
    results = cluster.write(1, "x")
    assert (results, cluster.status(1).uncommitted) == ([], 1)
    cluster.run(0.0009)
    assert (results, cluster.status(1).uncommitted) == ([], 1)
    cluster.run(0.0002)
    assert (results, cluster.status(1).uncommitted) == ([True], 0)


@each_release
def test_configuration_applies_on_append_and_reverts_on_truncation(profile: Profile) -> None:
    """A leader without quorum starts a removal, and is then replaced by a leader with the old configuration."""
    cluster = Cluster(profile).form(5)
    cluster.partition([1, 2], [3, 4, 5])
    assert cluster.processes[1].kick(sid(2)).text == "started removal"
    assert cluster.members(1) == [1, 3, 4, 5]
    assert cluster.members(2) == [1, 2, 3, 4, 5]
    status = cluster.status(1)
    assert ([line.sid4 for line in status.removing], status.uncommitted) == ([sid(2)[:4]], 1)
    assert cluster.until(lambda: any(n in cluster.leaders() for n in (3, 4, 5)) and 1 not in cluster.leaders(), 15)
    assert cluster.members(1) == [1, 3, 4, 5]
    cluster.network.heal()
    cluster.run(15)
    assert {tuple(cluster.members(n)) for n in range(1, 6)} == {(1, 2, 3, 4, 5)}
    assert cluster.disks[1].configuration() == cluster.disks[3].configuration()


@each_release
def test_restarted_follower_catches_up_from_log_or_snapshot(profile: Profile) -> None:
    cluster = Cluster(profile).form(3)
    cluster.processes[3].kill()
    for n in range(5):
        assert cluster.write_and_wait(1, f"w{n}")
    cluster.start(3)
    cluster.run(1)
    assert cluster.rows(3) == cluster.rows(1)
    assert cluster.status(3).log_start == 2
    cluster.processes[3].kill()
    assert cluster.write_and_wait(1, "last")
    cluster.processes[1].compact()
    cluster.start(3)
    cluster.run(1)
    assert cluster.rows(3) == cluster.rows(1)
    assert cluster.status(3).log_start > 2
    assert cluster.processes[1].compact().text == "ovsdb error: not storing a duplicate snapshot"


@each_release
def test_leadership_transfer_neither_loses_nor_duplicates_writes(profile: Profile) -> None:
    cluster = Cluster(profile).form(3)
    results = [cluster.write(1 + n % 3, f"w{n}") for n in range(6)]
    cluster.processes[1].transfer_leadership()
    cluster.run(10)
    assert results == [[True]] * 6
    assert sorted(cluster.rows(2) or ()) == sorted(["base", *(f"w{n}" for n in range(6))])


@each_release
def test_unreplicated_write_is_lost_when_leader_host_fails(profile: Profile) -> None:
    cluster = Cluster(profile).form(3)
    cluster.partition([1], [2, 3])
    results = cluster.write(1, "x")
    cluster.run(0.2)
    assert (results, cluster.rows(1)) == ([], ("base",))
    cluster.network.host_down(host(1))
    cluster.network.heal()
    cluster.run(10)
    assert cluster.rows(2) == ("base",)
    cluster.network.host_up(host(1))
    cluster.start(1)
    cluster.run(5)
    assert cluster.rows(1) == ("base",)
    assert cluster.status(1).log_end == cluster.status(2).log_end


def test_apply_callback_receives_each_row_with_its_log_index() -> None:
    cluster = Cluster(OVS_3_1).form(3)
    seen: list[tuple[str, int, str]] = []
    for number in (1, 2, 3):
        cluster.processes[number].on_applied.append(
            lambda process, index, data: seen.append((process.name, index, data))
        )
    assert cluster.write_and_wait(2, "x")
    cluster.run(1)
    assert sorted(seen) == [("s1", 5, "x"), ("s2", 5, "x"), ("s3", 5, "x")]
