"""Tests for elections, leader step-down and leadership transfer in each OVS release (see fake_raft/README.md)."""

import pytest

from fake_raft import OVS_3_1, OVS_3_5, OVS_NEWEST, Profile, by_version
from fake_raft.profile import PreVote
from tests.support.fake_raft.cluster import SECOND, Cluster, SeededChoices

PROFILES = (OVS_3_1, OVS_3_5, OVS_NEWEST)
each_release = pytest.mark.parametrize("profile", PROFILES, ids=lambda p: p.name)


@each_release
def test_single_server_becomes_leader_immediately(profile: Profile) -> None:
    cluster = Cluster(profile)
    cluster.create(1)
    cluster.run(0.015)
    status = cluster.status(1)
    assert (status.role, status.term, status.leader, status.vote) == ("leader", 1, "self", "self")
    assert (status.log_start, status.log_end, status.uncommitted) == (2, 3, 0)


def test_initial_election_timer_is_logged_in_term_1() -> None:
    cluster = Cluster(OVS_3_1, timer=5000)
    cluster.create(1)
    cluster.run(0.1)
    assert (cluster.status(1).term, cluster.status(1).election_timer, cluster.status(1).log_end) == (2, 5000, 4)


@each_release
def test_killed_leader_is_replaced_within_one_election_timeout(profile: Profile) -> None:
    cluster = Cluster(profile).form(3)
    cluster.processes[1].kill()
    killed_at = cluster.clock.now
    assert cluster.until(lambda: 1 not in cluster.leaders() and len(cluster.leaders()) == 1, 5)
    assert 0.6 * SECOND < cluster.clock.now - killed_at < 2.1 * SECOND
    assert cluster.status(cluster.leader()).term == 2


@each_release
def test_leader_transfers_leadership_on_graceful_exit(profile: Profile) -> None:
    cluster = Cluster(profile).form(3)
    cluster.processes[1].exit()
    cluster.run(0.05)
    assert cluster.leaders() in ([2], [3])
    assert cluster.status(cluster.leader()).election_reason == "leadership_transfer"


@each_release
@pytest.mark.parametrize("seed", range(5))
def test_isolated_leader_steps_down_within_two_election_timeouts(profile: Profile, seed: int) -> None:
    cluster = Cluster(profile, SeededChoices(seed)).form(3)
    cluster.run(seed / 7)
    cluster.isolate(1)
    isolated_at = cluster.clock.now
    assert cluster.until(lambda: cluster.role(1) != "leader", 10)
    assert 1.0 * SECOND <= cluster.clock.now - isolated_at <= 4.0 * SECOND


def test_partition_briefly_has_two_leaders_in_different_terms() -> None:
    cluster = Cluster(OVS_3_1, SeededChoices(3), timer=2000).form(3)
    cluster.isolate(1)
    assert cluster.until(lambda: len(cluster.leaders()) == 2, 10)
    assert len({cluster.status(n).term for n in cluster.leaders()}) == 2


def test_status_changes_from_member_to_disconnected_after_quorum_loss() -> None:
    cluster = Cluster(OVS_3_1).form(3)
    cluster.processes[2].kill()
    cluster.processes[3].kill()
    states: list[tuple[str, str]] = []
    for _ in range(1000):
        cluster.run(0.01)
        state = (cluster.status(1).status, cluster.role(1))
        if state not in states:
            states.append(state)
    assert states == [
        ("cluster member", "leader"),
        ("cluster member", "candidate"),
        ("disconnected from the cluster (election timeout)", "candidate"),
    ]
    assert not cluster.processes[1].connected


def test_restarted_server_reports_disconnected_in_first_election() -> None:
    cluster = Cluster(OVS_3_1).form(3)
    for number in (1, 2, 3):
        cluster.processes[number].kill()
    cluster.start(1)
    assert cluster.status(1).status == "cluster member"
    assert cluster.until(lambda: cluster.role(1) == "candidate", 3)
    assert cluster.status(1).status.startswith("disconnected")


@each_release
def test_reconnected_follower_deposes_leader_only_without_pre_vote(profile: Profile) -> None:
    """Case P1: an isolated follower keeps incrementing its term on OVS 3.1. Pre-vote prevents this."""
    cluster = Cluster(profile).form(3)
    cluster.isolate(3)
    cluster.run(8)
    assert (cluster.status(3).term > 4) is (profile.pre_vote is PreVote.NONE)
    cluster.network.heal()
    cluster.run(8)
    assert len({cluster.status(n).term for n in (1, 2, 3)}) == 1
    assert (cluster.status(1).term > 1) is (profile.pre_vote is PreVote.NONE)


def test_early_pre_vote_sometimes_lets_reconnected_follower_depose_leader() -> None:
    """Case P1: on real OVS 3.5.0, the leader was deposed in 2 of 12 runs."""
    terms = []
    for seed in range(30):
        cluster = Cluster(OVS_3_5, SeededChoices(seed)).form(3)
        cluster.run(seed * 0.05)
        cluster.isolate(2)
        cluster.run(8)
        assert cluster.status(2).term == 1
        cluster.network.heal()
        cluster.run(8)
        terms.append(cluster.status(1).term)
    assert terms.count(1) > len(terms) / 2
    assert max(terms) > 1


@each_release
@pytest.mark.parametrize("number", [1, 2])
@pytest.mark.parametrize("downtime", [12, 14, 16])
def test_two_member_cluster_elects_leader_after_restart(profile: Profile, number: int, downtime: int) -> None:
    """With pre-vote, the restarted server can lag by one term for several rounds, but it must catch up."""
    cluster = Cluster(profile, timer=5000).form(2)
    cluster.processes[number].kill()
    cluster.run(downtime)
    cluster.start(number)
    assert cluster.until(lambda: bool(cluster.leaders()), 90)


@each_release
def test_candidate_with_outdated_log_loses_election(profile: Profile) -> None:
    cluster = Cluster(profile).form(3)
    cluster.processes[3].kill()
    assert cluster.write_and_wait(1, "x")
    cluster.processes[1].kill()
    cluster.processes[2].kill()
    cluster.start(3)
    cluster.start(2)
    assert cluster.until(lambda: bool(cluster.leaders()), 30)
    assert cluster.leader() == 2


@each_release
def test_leadership_moves_on_transfer_but_not_on_compaction(profile: Profile) -> None:
    cluster = Cluster(profile).form(3)
    assert cluster.processes[1].compact().code == 0
    cluster.run(2)
    assert (cluster.leader(), cluster.status(1).term) == (1, 1)
    assert cluster.status(1).log_start == cluster.status(1).log_end == cluster.status(2).log_end
    cluster.processes[1].transfer_leadership()
    cluster.run(0.1)
    assert cluster.leader() in (2, 3)
    assert cluster.role(1) == "follower"


@each_release
def test_election_timer_change_is_validated_replicated_and_persisted(profile: Profile) -> None:
    cluster = Cluster(profile).form(3)
    leader, follower = cluster.processes[1], cluster.processes[2]
    assert follower.change_election_timer(2000).text == "election timer must be changed through leader."
    assert leader.change_election_timer(2001).text == "election timer increase should not exceed the current value x 2."
    assert leader.change_election_timer(99).text == "election timer must be between 100 and 600000, in msec."
    assert leader.change_election_timer(1000).text == "change election timer to current value."
    assert leader.change_election_timer(2000).text == "change of election timer initiated."
    assert leader.change_election_timer(1500).text == "election timer change pending."
    assert cluster.status(1).election_timer_new == 2000
    cluster.run(1)
    assert [cluster.status(n).election_timer for n in (1, 2, 3)] == [2000] * 3
    assert cluster.status(1).election_timer_new is None
    cluster.processes[2].kill()
    cluster.start(2)
    cluster.join(4)
    cluster.run(5)
    assert [cluster.status(n).election_timer for n in (2, 4)] == [2000] * 2


def test_ovs_version_selects_simulated_behavior_with_fixes_of_that_release() -> None:
    assert by_version("3.1") is by_version("3.1.4") is by_version("2.17.9") is OVS_3_1
    assert by_version("3.5") is by_version("3.5.0") is by_version("3.4.2") is OVS_3_5
    assert by_version("4.0") is by_version("3.6.3") is by_version("newest") is OVS_NEWEST
    assert by_version("3.1.5").join_by_commit
    assert not by_version("3.1.5").patient_leave
    patch_release = by_version("3.5.2")
    assert (patch_release.patient_leave, patch_release.pre_vote, patch_release.drops_disruptive) == (
        True,
        PreVote.EARLY,
        False,
    )
    with pytest.raises(ValueError, match="not an OVS release"):
        by_version("latest")
    with pytest.raises(ValueError, match=r"2\.17"):
        by_version("2.13.8")


def test_status_lists_servers_in_hash_bucket_order() -> None:
    cluster = Cluster(OVS_3_1).form(5)
    buckets = [int(line.sid4, 16) & 3 for line in cluster.status(1).servers]
    assert buckets == sorted(buckets)
    assert len(buckets) == 5
