"""Tests for evaluating the health of a Raft cluster from the status that its servers report."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from harness.cluster import DATABASES, Database, ServerEntry, health
from harness.cluster.addresses import raft_address
from tests.support.messages import addresses_in, mentions, unresponsive
from tests.support.views import Cluster, Server, healthy, names_of, server_id

A, B, C, D = names_of(4)
ClusterModifier = Callable[[Cluster], Cluster]


@pytest.mark.parametrize("members", [1, 2, 3, 5])
def test_healthy_cluster_has_no_problems(members: int) -> None:
    view = healthy(members, 1).view()
    assert health.all_problems(view) == []
    assert all(len(health.members(view, db)) == members for db in DATABASES)


@pytest.mark.parametrize(
    ("modify", "data"),
    [
        (lambda c: c.leaderless(Database.NB), ("nb has no leader",)),
        (lambda c: c.two_leaders(Database.NB, B), (A, B, "term")),
        (lambda c: c.uncommitted(Database.NB, 1), (A, 1)),
        (lambda c: c.change_pending(Database.NB, C), (A, "membership change")),
        (lambda c: c.ghost(Database.NB, C), (2, "172.18.0.5")),
        (lambda c: c.kill(C), (unresponsive(healthy(3).view(), "172.18.0.5"),)),
        (lambda c: c.crash(C), (unresponsive(healthy(3).view(), "172.18.0.5"),)),
        (lambda c: c.put_pod(c.pod_on(C).name, terminating=True), ("172.18.0.5", "pod")),
        (lambda c: c.lagging(Database.NB, C, health.MAX_LAG + 1), ("172.18.0.5", 17)),
        (lambda c: c.tell(Database.NB, C, status="joining cluster"), ("172.18.0.5", "joining cluster")),
        (lambda c: c.tell(Database.NB, C, cluster_id="other"), ("172.18.0.5", "(other)")),
        (lambda c: c.tell(Database.NB, C, leader="unknown"), ("172.18.0.5", "1b9a")),
        (lambda c: c.tell(Database.NB, C, leader="4984"), ("172.18.0.5", "1b9a")),
        (lambda c: c.tell(Database.NB, C, servers=()), ("172.18.0.5", "configuration")),
    ],
)
def test_problems_identify_affected_server(modify: ClusterModifier, data: tuple[object, ...]) -> None:
    cluster = healthy(3)
    modify(cluster)
    problems = health.problems(cluster.view(), Database.NB)
    assert any(mentions(problem, *data) for problem in problems), problems


def test_nb_problems_do_not_affect_sb() -> None:
    cluster = healthy(3).leaderless(Database.NB).ghost(Database.NB, C).uncommitted(Database.NB, 3)
    assert health.problems(cluster.view(), Database.SB) == []
    assert len(health.problems(cluster.view(), Database.NB)) == 1, "a missing leader hides all other problems"


def test_uncommitted_writes_are_no_problem_once_leader_has_committed_in_its_term() -> None:
    assert health.all_problems(healthy(3).busy(Database.NB, 5).view()) == []
    assert health.all_problems(healthy(3).uncommitted(Database.NB, 5).view()) != []


def test_voter_is_healthy_at_maximum_allowed_lag() -> None:
    assert health.all_problems(healthy(3).lagging(Database.SB, C, health.MAX_LAG).view()) == []


def test_ignoring_dead_host_does_not_hide_stale_member_or_missing_leader() -> None:
    dead = healthy(3).kill(C)
    assert health.all_problems(dead.view(), ignore=("172.18.0.5",)) == []
    assert health.all_problems(dead.ghost(Database.NB, C).view(), ignore=("172.18.0.5",)) != []
    assert health.all_problems(healthy(3).leaderless(Database.SB).view(), ignore=("172.18.0.5",)) != []


def test_most_up_to_date_follower_provides_member_list_if_there_is_no_leader() -> None:
    cluster = healthy(3).leaderless(Database.NB)
    cluster.tell(Database.NB, A, servers=(), log_end=5)
    assert len(health.members(cluster.view(), Database.NB)) == 3


def test_leader_with_later_term_takes_precedence() -> None:
    cluster = healthy(3).two_leaders(Database.NB, B)
    leader = cluster.view().leader(Database.NB)
    assert leader is not None
    assert leader[0] == A


def test_member_without_known_leader_is_not_live() -> None:
    cluster = healthy(3).tell(Database.NB, C, leader="unknown", role="candidate")
    assert health.live_hosts(cluster.view(), Database.NB) == {"172.18.0.3", "172.18.0.4"}


def test_server_outside_configuration_is_not_live() -> None:
    cluster = healthy(3)
    non_member = Server(server_id(Database.NB, 9), raft_address("172.18.0.5", 6643), C)
    cluster.raft[Database.NB].servers[2].node = None
    status = cluster.raft[Database.NB].status_of(non_member)
    cluster.raft[Database.NB].servers[2].node = C
    cluster.overrides[(Database.NB, C)] = lambda _: replace(status, leader="1b9a")
    assert health.live_hosts(cluster.view(), Database.NB) == {"172.18.0.3", "172.18.0.4"}


# -- quorum after a removal --------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("members", "dead", "old_node", "expected"),
    [
        (3, (), C, (True, 2, 2, 2)),
        (3, (C,), C, (True, 2, 2, 2)),
        (3, (C,), B, (False, 2, 1, 2)),
        (5, (D,), C, (True, 4, 3, 3)),
        (2, (), B, (True, 1, 1, 1)),
        (1, (), A, (False, 0, 0, 1)),
    ],
)
def test_removal_keeps_quorum_only_if_majority_of_remaining_members_is_live(
    members: int, dead: tuple[str, ...], old_node: str, expected: tuple[bool, int, int, int]
) -> None:
    cluster = healthy(members)
    for name in dead:
        cluster.kill(name)
    result = health.removal_keeps_quorum(cluster.view(), Database.NB, cluster.address(old_node))
    assert result == expected


def test_five_members_with_two_dead_can_only_remove_dead_member() -> None:
    cluster = healthy(5).kill(D).kill(names_of(5)[4])
    assert health.removal_keeps_quorum(cluster.view(), Database.SB, cluster.address(D))[0]
    assert not health.removal_keeps_quorum(cluster.view(), Database.SB, cluster.address(C))[0]


def test_removal_does_not_count_stale_members_as_live() -> None:
    # Two stale members at .4 bring the total to five. Removing .5 leaves four, of which only two are live.
    cluster = healthy(3).ghost(Database.NB, B).ghost(Database.NB, B)
    result = health.removal_keeps_quorum(cluster.view(), Database.NB, cluster.address(C))
    assert result == (False, 4, 2, 3)


# -- commitment of a removal -------------------------------------------------------------------------------------------


def remove_third_member(cluster: Cluster) -> Cluster:
    for raft in cluster.raft.values():
        raft.remove(cluster.address(C))
        raft.elect()
    return cluster


def test_removal_is_complete_if_leader_and_followers_agree() -> None:
    assert health.removed_everywhere(remove_third_member(healthy(3)).view(), Database.NB, "172.18.0.5") is None


@pytest.mark.parametrize(
    ("modify", "expected"),
    [
        (lambda c: c.leaderless(Database.NB), "nb has no leader"),
        (lambda c: c.uncommitted(Database.NB, 1), "172.18.0.5"),
        (lambda c: c.kill(B), "nb has no leader"),
    ],
)
def test_removal_is_incomplete_without_leader_or_commit(modify: ClusterModifier, expected: str) -> None:
    cluster = remove_third_member(healthy(3))
    modify(cluster)
    reason = health.removed_everywhere(cluster.view(), Database.NB, "172.18.0.5")
    assert reason is not None
    assert expected in reason


def test_removal_is_incomplete_while_follower_lists_old_member() -> None:
    before = healthy(3)
    old = before.view().report(Database.NB, B)
    assert old is not None
    assert old.status is not None
    cluster = remove_third_member(healthy(3)).tell(Database.NB, B, servers=old.status.servers)
    reason = health.removed_everywhere(cluster.view(), Database.NB, "172.18.0.5")
    assert addresses_in(reason) == ["172.18.0.4", "172.18.0.5"]


def test_removal_is_incomplete_while_follower_is_unresponsive() -> None:
    cluster = healthy(5)
    for raft in cluster.raft.values():
        raft.remove("172.18.0.5")
    cluster.kill(D)
    reason = health.removed_everywhere(cluster.view(), Database.SB, "172.18.0.5")
    assert reason is not None
    assert addresses_in(reason) == ["172.18.0.6"]


def test_removal_check_ignores_status_of_old_member() -> None:
    # A member that is kicked during a partition still reports the old configuration.
    cluster = healthy(3)
    old = cluster.view().report(Database.NB, C)
    assert old is not None
    remove_third_member(cluster)
    view = cluster.view()
    reports = tuple(old if r.node == C and r.database is Database.NB else r for r in view.reports)
    assert health.removed_everywhere(replace(view, reports=reports), Database.NB, "172.18.0.5") is None


# -- voters ------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("modify", "voter"),
    [
        (lambda c: c, True),
        (lambda c: c.crash(C), False),
        (lambda c: c.lagging(Database.NB, C, 100), False),
        (lambda c: c.ghost(Database.NB, C), False),
        (lambda c: c.tell(Database.NB, C, status="joining cluster"), False),
        (lambda c: c.leaderless(Database.NB), False),
    ],
)
def test_is_voter_requires_healthy_status_from_member_and_leader(modify: ClusterModifier, voter: bool) -> None:
    cluster = healthy(3)
    modify(cluster)
    assert health.is_voter(cluster.view(), Database.NB, "172.18.0.5") is voter


def test_ipv6_members_are_compared_without_brackets() -> None:
    cluster = healthy(3, address=lambda i: f"fd00:10::{i + 3:x}")
    view = cluster.view()
    assert health.all_problems(view) == []
    assert health.member_hosts(view, Database.NB) == ("fd00:10::3", "fd00:10::4", "fd00:10::5")
    assert health.is_voter(view, Database.SB, "fd00:10::5")


def test_servers_with_same_short_id_are_distinguished_by_address() -> None:
    # Four-digit IDs collide once in 65536 pairs. The dead server must not be mistaken for the live one.
    cluster = healthy(3)
    b, c = cluster.raft[Database.NB].servers[1:]
    c.sid = b.sid4 + c.sid[4:]
    cluster.kill(C)
    problems = health.problems(cluster.view(), Database.NB)
    assert unresponsive(cluster.view(), "172.18.0.5") in problems


# -- a second cluster ------------------------------------------------------------------------------------------------


def with_foreign_clusters(*names: str) -> Cluster:
    """Return three members, of which ``names`` have bootstrapped their own nb clusters with a higher term."""
    cluster = healthy(3)
    for number, name in enumerate(names):
        own_id = server_id(Database.NB, 8 + number)
        entry = ServerEntry(own_id[:4], own_id[:4], raft_address(cluster.address(name), 6643), True, None, None, 2, 4)
        own = {"cluster_id": f"new{number}", "server_id": own_id, "nickname": own_id[:4], "servers": (entry,)}
        cluster.tell(Database.NB, name, **own, role="leader", leader="self", term=99, log_end=5)
    return cluster


def test_view_selects_cluster_with_most_members() -> None:
    view = with_foreign_clusters(C).view()
    leader = view.leader(Database.NB)
    assert leader is not None
    assert leader[0] == A, "the other cluster's higher term must not count"
    assert health.member_hosts(view, Database.NB) == ("172.18.0.3", "172.18.0.4", "172.18.0.5")
    assert health.live_hosts(view, Database.NB) == {"172.18.0.3", "172.18.0.4"}, (
        "both followers of the cluster are live"
    )
    assert health.running_hosts(view, Database.NB) == {"172.18.0.3", "172.18.0.4"}
    assert not health.leader_problems(view, Database.NB), "the other cluster's leader is not a second leader"


def test_server_of_other_cluster_is_not_reported_if_its_host_is_ignored() -> None:
    view = with_foreign_clusters(C).view()
    problems = health.problems(view, Database.NB)
    assert any(mentions(problem, C, "new0") for problem in problems)
    assert health.problems(view, Database.NB, ignore=("172.18.0.5",)) == []


def test_view_selects_original_cluster_even_with_single_survivor() -> None:
    cluster = with_foreign_clusters(C).kill(B)
    assert cluster.view().cluster_id(Database.NB) == "32ca07fb-739b-4257-b510-12fa18e7cce8"
    assert len(health.members(cluster.view(), Database.NB)) == 3


def test_foreign_server_with_short_id_of_member_is_not_live() -> None:
    cluster = healthy(3)
    leader = cluster.raft[Database.NB].servers[0]
    view = cluster.tell(
        Database.NB, C, cluster_id="other", server_id=leader.sid4 + server_id(Database.NB, 8)[4:]
    ).view()
    assert health.live_hosts(view, Database.NB) == {cluster.address(A), cluster.address(B)}
    assert health.foreign_problems(view, Database.NB)


def test_stale_member_with_short_id_of_live_member_is_stale() -> None:
    cluster = healthy(3).ghost(Database.NB, C)
    leader, *_, stale = cluster.raft[Database.NB].servers
    stale.sid = leader.sid4 + stale.sid[4:]
    _, found = health.stale_members_at(cluster.view(), Database.NB, cluster.address(C))
    assert [entry.sid4 for entry in found] == [stale.sid4]


def test_removal_is_unconfirmed_if_unresponsive_member_has_short_id_of_live_member() -> None:
    cluster = healthy(3, 1)
    b, c = cluster.raft[Database.NB].servers[1:]
    c.sid = b.sid4 + c.sid[4:]
    assert health.removed_everywhere(cluster.view(), Database.NB, cluster.address(D)) is None
    problem = health.removed_everywhere(cluster.kill(C).view(), Database.NB, cluster.address(D))
    assert problem == unresponsive(cluster.view(), cluster.address(C)).text


@pytest.mark.parametrize(
    ("behind", "unacknowledged", "is_healthy"),
    [(3, 1, False), (3, 3, False), (3, 0, True), (0, 2, True)],
    ids=["first entry received", "all entries received", "entries in transit", "follower queried after leader"],
)
def test_follower_with_small_lag_is_unhealthy_only_if_leader_awaits_its_acknowledgment(
    behind: int, unacknowledged: int, is_healthy: bool
) -> None:
    cluster = healthy(3).lagging(Database.NB, B, behind)
    cluster.tell(Database.NB, B, log_end=cluster.raft[Database.NB].log_end - behind + unacknowledged)
    problems = health.all_problems(cluster.view())
    assert [mentions(problem, cluster.address(B)) for problem in problems] == ([] if is_healthy else [True])
