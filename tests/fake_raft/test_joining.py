"""Tests for joining a cluster, including failed joins (see fake_raft/README.md)."""

import pytest

from fake_raft import OVS_3_1, OVS_3_5, OVS_NEWEST, Disk, Profile, StartRefused
from fake_raft.messages import AddServerReply, AppendReply, AppendRequest, InstallSnapshotReply, Message
from tests.support.fake_raft.cluster import SECOND, Cluster, SeededChoices, address, host, sid

PROFILES = (OVS_3_1, OVS_3_5, OVS_NEWEST)
each_release = pytest.mark.parametrize("profile", PROFILES, ids=lambda p: p.name)


@each_release
def test_join_completes_within_milliseconds(profile: Profile) -> None:
    cluster = Cluster(profile).form(2)
    cluster.join(3)
    status = cluster.status(3)
    assert (status.status, status.cid, status.term, status.leader) == ("joining cluster", None, 0, "unknown")
    assert (status.log_start, status.log_end, status.remotes) == (1, 1, (address(1),))
    assert cluster.rows(3) is None
    started_at = cluster.clock.now
    assert cluster.until(lambda: cluster.is_member(3), 1)
    assert cluster.clock.now - started_at < 0.05 * SECOND
    cluster.run(1)
    assert cluster.members(2) == [1, 2, 3]
    assert cluster.rows(3) == ("base",)
    connections = cluster.status(3).connections
    assert (connections[0].nickname, connections[0].outgoing) == ("0000", True)
    assert sorted(c.nickname for c in connections[1:]) == ["1a1a", "2a2a", "2a2a"]
    assert not cluster.disks[3].joining
    assert (cluster.status(3).vote, cluster.status(3).election_started_ms) == ("unknown", None)


@each_release
def test_leader_drops_unresponsive_joining_server_after_two_probes(profile: Profile) -> None:
    cluster = Cluster(profile).form(3)
    cluster.network.drop = lambda source, target, message: source == address(4) and isinstance(message, AppendReply)
    cluster.join(4)
    cluster.run(0.2)
    assert len(cluster.status(1).adding) == 1
    cluster.network.cut(host(4), host(1))
    partitioned_at = cluster.clock.now
    assert cluster.until(lambda: not cluster.status(1).adding, 10)
    assert 2.9 * SECOND <= cluster.clock.now - partitioned_at <= 4.1 * SECOND


def test_joining_servers_back_off_while_remote_is_down() -> None:
    cluster = Cluster(OVS_3_1).form(1)
    cluster.processes[1].kill()
    for number in (2, 3):
        cluster.join(number)
    started_at = cluster.clock.now
    cluster.run(3.5)
    cluster.start(1)
    assert cluster.until(lambda: cluster.is_member(2) and cluster.is_member(3), 10)
    # The connection attempts at 0, 1 and 3 s are refused. The next attempt is at 7 s.
    assert 6.9 * SECOND < cluster.clock.now - started_at < 7.2 * SECOND


def drop_from(cluster: Cluster, number: int, kind: type[Message]) -> None:  # type: ignore[valid-type]
    cluster.network.drop = lambda source, target, message: source == address(number) and isinstance(message, kind)


@each_release
def test_joining_server_cannot_restart_after_crash_between_snapshot_and_configuration(profile: Profile) -> None:
    """The cluster, which was growing from one member to two, loses quorum until the join file is restored."""
    cluster = Cluster(profile).form(1)
    join_file = cluster.join_file(2).clone()
    drop_from(cluster, 1, AppendRequest)
    cluster.start(2)
    assert cluster.until(lambda: cluster.status(2).log_end == 1 and bool(cluster.status(1).adding), 3)
    cluster.network.drop = lambda source, target, message: (
        isinstance(message, AppendRequest) and any(entry.servers is not None for entry in message.entries)
    )
    cluster.processes[2].kill()
    cluster.start(2)
    assert cluster.until(lambda: cluster.members(1) == [1, 2], 10)
    cluster.processes[2].kill()
    assert not cluster.disks[2].joining
    cluster.network.drop = None
    with pytest.raises(StartRefused, match="server does not belong to cluster"):
        cluster.start(2)
    cluster.run(6)
    assert cluster.leaders() == []
    assert cluster.processes[1].kick(sid(2)).text == "failed to send removal request"
    cluster.processes[1].kill()
    cluster.start(1)
    cluster.run(6)
    assert cluster.leaders() == []
    cluster.disks[2] = join_file
    cluster.start(2)
    assert cluster.until(lambda: cluster.leaders() == [1] and cluster.is_member(2), 20)
    cluster.run(1)
    assert cluster.rows(2) == ("base",)


@each_release
def test_join_is_confirmed_before_commit_and_can_be_rolled_back(profile: Profile) -> None:
    """Case J8: the leader confirms the join, but loses leadership before it commits the new configuration."""
    cluster = Cluster(profile, SeededChoices(1, ("election jitter",)), timer=5000).form(3)
    cluster.partition([1, 4], [2, 3])
    cluster.join(4, 1)
    assert cluster.until(lambda: cluster.is_member(4), 3)
    status = cluster.status(1)
    assert status.uncommitted == 1
    assert [line.phase for line in status.servers if line.sid4 == sid(4)[:4]] == ["adding: committing"]
    assert cluster.processes[1].kick(sid(4)).text.endswith("failed (committing)")
    assert cluster.until(lambda: any(n in cluster.leaders() for n in (2, 3)), 20)
    assert cluster.until(lambda: 1 not in cluster.leaders(), 20)
    cluster.network.drop = lambda source, target, message: address(4) in (source, target)
    cluster.network.heal()
    cluster.run(20)
    assert cluster.members(1) == [1, 2, 3]
    assert cluster.status(4).status.startswith("disconnected")
    assert cluster.members(4) == [1, 2, 3, 4]


def test_join_stays_stuck_after_leadership_change_on_ovs_3_1() -> None:
    """Without the join fixes, a server keeps its pending additions when it loses leadership (see
    fake_raft/README.md).
    """
    outcomes = {}
    for profile in (OVS_3_1, OVS_3_5):
        cluster = Cluster(profile).form(2)
        cluster.network.drop = lambda source, target, message: (
            (source == address(4) and isinstance(message, AppendReply)) or {source, target} == {address(2), address(4)}
        )
        cluster.join(4)
        assert cluster.until(lambda c=cluster: bool(c.status(1).adding), 3)  # type: ignore[misc]
        for number in (1, 2):
            cluster.processes[number].transfer_leadership()
            cluster.run(0.2)
        assert (cluster.leader(), cluster.status(1).term) == (1, 3)
        cluster.network.drop = None
        cluster.run(5)
        outcomes[profile.name] = cluster.is_member(4)
    assert outcomes == {"3.1": False, "3.5": True}


@each_release
def test_concurrent_joins_both_complete(profile: Profile) -> None:
    cluster = Cluster(profile).form(1)
    replies: list[str] = []

    def listen(source: str, target: str, message: Message) -> bool:
        if isinstance(message, AddServerReply):
            replies.append(message.comment)
        return False

    cluster.network.drop = listen
    cluster.join(2)
    cluster.join(3)
    assert cluster.until(lambda: cluster.is_member(2) and cluster.is_member(3), 3)
    cluster.run(1)
    assert cluster.members(1) == [1, 2, 3]
    assert replies.count("completed") == 2


@each_release
def test_joining_server_votes(profile: Profile) -> None:
    cluster = Cluster(profile).form(3)
    cluster.run(1)
    cluster.processes[3].kill()
    cluster.disks[3] = Disk.join_cluster("OVN_Northbound", address(3), (address(1), address(2)), sid(3))
    cluster.processes[1].kill()
    cluster.processes[2].kill()
    cluster.start(3)
    cluster.start(2)
    assert cluster.until(lambda: cluster.role(2) == "leader", 15)
    assert cluster.until(lambda: cluster.is_member(3), 5)


def test_joining_server_loses_term_and_vote_on_restart() -> None:
    """A server reads only the header of a join file, and the header has no term or vote."""
    cluster = Cluster(OVS_3_1).form(3)
    cluster.processes[3].kill()
    cluster.disks[3] = Disk.join_cluster("OVN_Northbound", address(3), (address(1), address(2)), sid(3))
    cluster.processes[1].kill()
    cluster.processes[2].kill()
    cluster.network.drop = lambda source, target, message: isinstance(message, AppendRequest | InstallSnapshotReply)
    cluster.start(3)
    cluster.start(2)
    assert cluster.until(lambda: cluster.status(3).term > 1, 15)
    cluster.processes[3].kill()
    cluster.start(3)
    assert (cluster.status(3).term, cluster.status(3).vote) == (0, "unknown")


def test_second_create_cluster_forms_independent_cluster() -> None:
    """Case R3: the clusters do not affect each other's terms, and the original cluster can kick the stale member."""
    cluster = Cluster(OVS_3_1).form(3)
    cluster.processes[1].kill()
    assert cluster.until(lambda: bool(cluster.leaders()), 5)
    cluster.create(1, cid="deadbeef-0000-4000-8000-000000000000")
    cluster.run(10)
    assert len(cluster.leaders()) == 2
    other = next(n for n in cluster.leaders() if n != 1)
    assert (cluster.status(1).term, cluster.members(1), cluster.rows(1)) == (1, [1], ("base",))
    assert cluster.status(other).term == 2
    assert cluster.processes[other].kick(sid(1, 1)).text == "started removal"
    cluster.run(1)
    assert cluster.members(other) == [2, 3]
