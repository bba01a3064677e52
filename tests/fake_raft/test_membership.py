"""Tests for ``cluster/kick`` and ``cluster/leave`` in each OVS release (see fake_raft/README.md)."""

import pytest

from fake_raft import OVS_3_1, OVS_3_5, OVS_NEWEST, Profile, StartRefused
from fake_raft.profile import PreVote
from tests.support.fake_raft.cluster import SECOND, Cluster, SeededChoices, address, sid

PROFILES = (OVS_3_1, OVS_3_5, OVS_NEWEST)
each_release = pytest.mark.parametrize("profile", PROFILES, ids=lambda p: p.name)
OLDER_RELEASES = (OVS_3_1, OVS_3_5)
LEFT_TEXT = (
    'indicates server has left the cluster; it cannot be added back (use "ovsdb-tool join-cluster" to add a new server)'
)


@each_release
def test_kicked_follower_drops_database_and_cannot_restart(profile: Profile) -> None:
    cluster = Cluster(profile).form(3)
    reply = cluster.processes[1].kick(sid(3))
    assert (reply.code, reply.text) == (0, "started removal")
    kicked_at = cluster.clock.now
    assert cluster.until(lambda: cluster.processes[3].status() is None, 1)
    assert cluster.clock.now - kicked_at < 0.02 * SECOND
    assert (cluster.processes[3].alive, cluster.processes[3].error, cluster.processes[3].rows()) == (
        True,
        "unknown cluster",
        None,
    )
    cluster.run(1)
    assert (cluster.members(1), cluster.members(2), cluster.leader()) == ([1, 2], [1, 2], 1)
    assert cluster.processes[1].kick(sid(3)).text == "unknown server"
    assert cluster.processes[3].kick(sid(1)).text == "unknown cluster"
    assert cluster.processes[3].leave().text == "unknown cluster"
    assert cluster.disks[3].left
    cluster.processes[3].kill()
    with pytest.raises(StartRefused) as refused:
        cluster.start(3)
    assert LEFT_TEXT in str(refused.value)
    cluster.join(3, 1, 2)
    assert cluster.until(lambda: cluster.members(1) == [1, 2, 3] and cluster.is_member(3), 1)


@each_release
def test_kicking_leader_through_follower_causes_election_timeout(profile: Profile) -> None:
    cluster = Cluster(profile).form(2)
    reply = cluster.processes[2].kick(address(1))
    assert (reply.code, reply.text) == (0, "sent removal request to leader")
    cluster.run(0.05)
    assert cluster.processes[1].error == "unknown cluster"
    assert cluster.role(2) == "follower"
    kicked_at = cluster.clock.now
    assert cluster.until(lambda: cluster.role(2) == "leader", 3)
    assert cluster.clock.now - kicked_at > 0.6 * SECOND
    assert (cluster.status(2).term, cluster.members(2)) == (2, [2])


@each_release
@pytest.mark.parametrize(
    ("text", "answer"),
    [
        (sid(3), "started removal"),
        (sid(3)[:1], "started removal"),
        (address(3), "started removal"),
        (sid(3).upper(), "unknown server"),
        (sid(3) + "0", "unknown server"),
        (address(3) + "0", "unknown server"),
        ("zzzz", "unknown server"),
        ("", "unknown server"),
    ],
)
def test_kick_matches_full_address_or_id_prefix(profile: Profile, text: str, answer: str) -> None:
    cluster = Cluster(profile).form(3)
    assert cluster.processes[1].kick(text).text == answer


@each_release
def test_single_server_starts_leaving_whichever_server_is_kicked(profile: Profile) -> None:
    cluster = Cluster(profile).form(1)
    reply = cluster.processes[1].kick("zzzz")
    assert (reply.code, reply.text) == (0, "")
    assert cluster.status(1).status == "leaving cluster"


@each_release
def test_server_removed_while_down_keeps_campaigning(profile: Profile) -> None:
    """Its term grows at each timeout on 3.1, once on 3.5.0 and never on the newest release. A leave stops it."""
    cluster = Cluster(profile).form(3)
    cluster.processes[3].kill()
    assert cluster.processes[1].kick(sid(3)).text == "started removal"
    cluster.run(3)
    cluster.start(3)
    cluster.run(9)
    status = cluster.status(3)
    assert (status.status, status.role) == ("disconnected from the cluster (election timeout)", "candidate")
    assert [line.sid4 for line in sorted(status.servers)] == [sid(n)[:4] for n in (1, 2, 3)]
    expected = {PreVote.NONE: range(5, 11), PreVote.EARLY: range(2, 3), PreVote.FULL: range(1, 2)}
    assert status.term in expected[profile.pre_vote]
    assert (cluster.leader(), cluster.status(1).term) == (1, 1)
    assert cluster.rows(3) == ("base",)
    assert cluster.processes[3].kick(sid(1)).text == "failed to send removal request"
    assert cluster.processes[3].leave().text == ""
    cluster.run(0.05)
    assert cluster.processes[3].error == "unknown cluster"


@each_release
def test_stalled_kick_commits_or_rolls_back_when_down_member_returns(profile: Profile) -> None:
    outcomes: dict[str, int] = {}
    for seed in range(24):
        cluster = Cluster(profile, SeededChoices(seed)).form(3)
        cluster.processes[3].kill()
        cluster.processes[1].kick(sid(2))
        cluster.run(5)
        cluster.start(3)
        cluster.run(15)
        outcome = "committed" if cluster.members(3) == [1, 3] else "undone"
        outcomes[outcome] = outcomes.get(outcome, 0) + 1
        if outcome == "committed":
            assert cluster.members(1) == [1, 3]
            assert cluster.processes[2].leave().text == ""
            cluster.run(0.1)
            assert cluster.processes[2].error == "unknown cluster"
        else:
            assert cluster.members(1) == cluster.members(2) == [1, 2, 3]
    assert sorted(outcomes) == ["committed", "undone"], outcomes


@each_release
def test_last_server_never_finishes_leaving(profile: Profile) -> None:
    cluster = Cluster(profile).form(1)
    assert cluster.processes[1].leave().text == ""
    assert cluster.processes[1].leave().text == "already in progress leaving cluster"
    roles = {}
    for _ in range(100):
        cluster.run(0.1)
        roles[cluster.role(1)] = True
    assert cluster.status(1).status == "leaving cluster"
    assert cluster.rows(1) == ("base",)
    if profile.patient_leave:
        assert sorted(roles) == ["follower", "leader"]
        assert cluster.status(1).term > 3
    else:
        assert sorted(roles) == ["follower"]
        assert cluster.status(1).term == 1
    cluster.processes[1].kill()
    cluster.start(1)
    cluster.run(0.1)
    assert cluster.leader() == 1


@pytest.mark.parametrize("profile", OLDER_RELEASES, ids=lambda p: p.name)
def test_leave_is_confirmed_before_commit_on_older_releases(profile: Profile) -> None:
    cluster = Cluster(profile).form(3)
    cluster.processes[3].kill()
    cluster.processes[2].leave()
    requested_at = cluster.clock.now
    assert cluster.until(lambda: cluster.processes[2].status() is None, 5)
    assert cluster.clock.now - requested_at < 1.2 * SECOND
    assert cluster.status(1).uncommitted == 1
    assert cluster.disks[2].left
    cluster.run(5)
    assert cluster.leaders() == []
    cluster.start(3)
    assert cluster.until(lambda: bool(cluster.leaders()), 20)
    cluster.run(2)
    assert cluster.members(cluster.leader()) == [1, 3]


def test_leave_waits_for_commit_on_newest_release() -> None:
    cluster = Cluster(OVS_NEWEST).form(3)
    cluster.processes[3].kill()
    cluster.processes[2].leave()
    cluster.run(10)
    assert cluster.status(2).status == "leaving cluster"
    assert cluster.leaders() == []
    cluster.start(3)
    assert cluster.until(lambda: cluster.processes[2].error == "unknown cluster", 30)
    assert cluster.members(1) == [1, 3]


@each_release
def test_leave_is_immediate_for_follower_and_delayed_for_leader(profile: Profile) -> None:
    cluster = Cluster(profile).form(3)
    cluster.processes[2].leave()
    requested_at = cluster.clock.now
    assert cluster.until(lambda: cluster.processes[2].status() is None, 1)
    assert cluster.clock.now - requested_at < 0.02 * SECOND
    cluster.run(1)
    cluster.join(2)
    cluster.run(2)
    cluster.processes[1].leave()
    requested_at = cluster.clock.now
    assert cluster.until(lambda: cluster.processes[1].status() is None, 3)
    took = (cluster.clock.now - requested_at) / SECOND
    assert (0.1 < took < 0.25) if profile.patient_leave else (1.0 < took < 1.05)
    cluster.run(1)
    assert cluster.members(cluster.leader()) == [2, 3]


def test_leader_applies_queued_additions_before_removals() -> None:
    cluster = Cluster(OVS_3_1, timer=5000).form(5)
    for number in (2, 3, 4, 5):
        cluster.partition([1], [number])
    first = cluster.processes[1].kick(sid(2))  # This change cannot commit yet, so later changes are queued.
    assert first.text == "started removal"
    assert cluster.processes[1].kick(sid(3)).text == "started removal"
    cluster.join(6, 1)
    assert cluster.until(lambda: [line.phase for line in cluster.status(1).adding] == ["adding: caught up"], 2)
    cluster.network.heal()
    log = cluster.disks[1].log
    assert cluster.until(lambda: cluster.status(1).uncommitted == 0 and cluster.members(1) == [1, 4, 5, 6], 10)
    sizes = [len(entry.servers) for entry in log().values() if entry.servers is not None]
    assert sizes[-3:] == [4, 5, 4]


def test_queued_removals_are_lost_on_leadership_change() -> None:
    cluster = Cluster(OVS_3_1).form(5)
    cluster.partition([1], [2, 3, 4, 5])
    cluster.processes[1].kick(sid(2))
    cluster.processes[1].kick(sid(3))
    assert cluster.until(lambda: cluster.role(1) != "leader", 5)
    assert [line.phase for line in cluster.status(1).servers if line.sid4 == sid(3)[:4]] == ["removing"]
    cluster.network.heal()
    cluster.run(15)
    assert {tuple(cluster.members(n)) for n in range(1, 6)} == {(1, 2, 3, 4, 5)}


def test_leader_that_kicks_itself_leaves_cluster() -> None:
    cluster = Cluster(OVS_NEWEST).form(3)
    assert cluster.processes[1].kick(sid(1)).text == ""
    assert cluster.status(1).status == "leaving cluster"
    cluster.run(1)
    assert cluster.processes[1].error == "unknown cluster"
    assert cluster.leaders() in ([2], [3])
