"""Tests that each Raft safety invariant detects a violating history and accepts a healthy one."""

import dataclasses
from collections.abc import Callable
from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster import DATABASES, ClusterView, Database, health
from harness.cluster.addresses import host_of
from harness.cluster.client_history import History, Regression, Write
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.raft_events import (
    EntriesCommitted,
    EntryAppended,
    EventSource,
    FileContents,
    FileOpened,
    FileRewritten,
    LeaderRecorded,
    ProcessExited,
    RaftEvent,
    TermRecorded,
)
from harness.cluster.spec import ClusterSpec
from harness.invariants import RAFT, EndState, Monitor, RunContext, violations
from harness.invariants.actions import OPERATOR, OperatorAction
from harness.runner.session import MonitoredExecutor
from harness.tape import Tape
from tests.support.messages import mentions
from tests.support.raft_histories import CID, A, B, C, D, E, Files, address, contents, servers
from tests.support.views import Cluster, healthy

OTHER_CID = "d2d2d2d2-0000-4000-8000-000000000000"


def build_healthy_history(*, ordered: bool = True) -> Files:
    """Return a healthy history with writes, an election, a join, a removal, a snapshot and a restart."""
    files = Files(ordered=ordered).commit(A, 3, 1, B, C, data="x").elect(B, 2, C).commit(B, 4, 2, C)
    files.write(A, TermRecorded(2, None), LeaderRecorded(2, B), EntryAppended(4, 2), EntriesCommitted(4))
    files.open(D, FileContents(None, 0, 0, {}, (), 0, None, 0), joining=True, remotes=(address(B),))
    files.write(
        D, TermRecorded(2, None), FileRewritten(contents(EntryAppended(4, 2), base=3, base_term=1, term=2, commit=4))
    )
    for sid in (B, A, C, D):
        files.write(sid, EntryAppended(5, 2, None, servers(A, B, C, D)))
    for sid in (B, A, C, D):
        files.write(sid, EntriesCommitted(5))
    for sid in (B, C, D):
        files.write(sid, EntryAppended(6, 2, None, servers(B, C, D)))
    for sid in (B, C, D):
        files.write(sid, EntriesCommitted(6))
    lost = (EntryAppended(7, 2, "never synced"), TermRecorded(3, C))
    files.write(C, *lost, ProcessExited(lost, 2, None))
    file_contents = contents(*(EntryAppended(i, 2) for i in (4, 5, 6)), base=3, base_term=1, term=2, commit=6)
    files.open(C, file_contents._replace(servers=servers(A, B, C)))
    return files.write(C, TermRecorded(3, D), EntryAppended(7, 3))


@pytest.mark.parametrize("ordered", [True, False])
def test_healthy_history_has_no_violations(ordered: bool) -> None:
    assert build_healthy_history(ordered=ordered).messages == []


def two_leaders_in_one_term() -> Files:
    return Files().elect(B, 2, C).write(A, TermRecorded(2, A), LeaderRecorded(2, A))


def two_votes_in_one_term() -> Files:
    return Files().write(C, TermRecorded(2, B), TermRecorded(2, A))


def two_votes_across_restart() -> Files:
    """Vote twice in one term because the server ignores its durable vote after a restart."""
    files = Files().write(C, TermRecorded(2, B), ProcessExited((), 2, B))
    return files.open(C, contents(EntryAppended(2, 1), commit=2, term=2)).write(C, TermRecorded(2, A))


def conflicting_entries_in_same_term() -> Files:
    return Files().write(B, EntryAppended(3, 1, "x")).write(C, EntryAppended(3, 1, "y"))


def same_entry_with_different_prefix() -> Files:
    return (
        Files()
        .write(A, TermRecorded(2, A), EntryAppended(3, 2))
        .write(B, TermRecorded(2, A), EntryAppended(3, 1), EntryAppended(4, 2))
        .write(A, EntryAppended(4, 2))
    )


def entry_with_decreasing_term() -> Files:
    return Files().write(B, TermRecorded(2, A), EntryAppended(3, 2), EntryAppended(4, 1))


def leader_truncates_own_log() -> Files:
    return Files().write(A, EntryAppended(3, 1, "x"), EntryAppended(4, 1, "y"), EntryAppended(3, 1, "z"))


def leader_lacks_committed_entry() -> Files:
    return Files().commit(A, 3, 1, B, data="x").elect(C, 2, B)


def old_leader_commits_after_election() -> Files:
    return (
        Files().elect(C, 2, B).write(A, EntryAppended(3, 1)).write(B, EntryAppended(3, 1)).write(A, EntriesCommitted(3))
    )


def two_entries_committed_at_one_index() -> Files:
    files = Files().commit(A, 3, 1, B, data="x").elect(C, 2)
    return files.write(C, EntryAppended(3, 2, "y"), EntriesCommitted(3))


def committed_entry_is_truncated() -> Files:
    return Files().commit(A, 3, 1, B, C, data="x").write(B, TermRecorded(2, None), EntryAppended(3, 2, "y"))


def snapshot_conflicts_with_committed_entry() -> Files:
    file_contents = contents(base=3, base_term=7, term=7, commit=3)
    return Files().commit(A, 3, 1, B, data="x").write(C, FileRewritten(file_contents))


def commit_without_quorum() -> Files:
    return Files().write(A, EntryAppended(3, 1), EntriesCommitted(3))


def vote_for_outdated_candidate() -> Files:
    return Files().commit(A, 3, 1, B, data="x").write(C, TermRecorded(2, C)).write(B, TermRecorded(2, C))


def term_decreases() -> Files:
    return Files().write(C, TermRecorded(5, None), TermRecorded(4, None))


def commit_index_decreases() -> Files:
    return Files().commit(A, 3, 1, B, data="x").write(B, EntriesCommitted(2))


def term_decreases_after_restart() -> Files:
    files = Files().write(C, TermRecorded(5, None), ProcessExited((), 5, None))
    return files.open(C, contents(EntryAppended(2, 1), commit=2, term=1))


def commit_index_exceeds_log() -> Files:
    return Files().write(C, EntriesCommitted(9))


def overlapping_membership_changes() -> Files:
    files = Files().write(A, EntryAppended(3, 1, None, servers(A, B, C, D)))
    return files.write(A, EntryAppended(4, 1, None, servers(A, B, C, D, E)), EntryAppended(5, 1, "x"))


def leaders_with_disjoint_quorums() -> Files:
    """Let two leaders each remove a different server of four, which OVSDB permits (fake_raft/README.md)."""
    files = build_healthy_history()
    files.write(B, EntryAppended(7, 2, None, servers(B, C, D, E)))
    for sid in (C, D):
        files.write(sid, EntryAppended(7, 2, None, servers(B, C, D, E)))
    files.write(B, EntriesCommitted(7), EntryAppended(8, 2, None, servers(B, C, D)))
    files.elect(C, 4, D).write(C, EntryAppended(8, 4, None, servers(C, D, E))).write(
        D, EntryAppended(8, 4, None, servers(C, D, E))
    )
    files.write(C, EntriesCommitted(8))
    return files.elect(B, 5)


def entry_changes_two_servers() -> Files:
    return Files().write(A, EntryAppended(3, 1, None, servers(A)))


def removed_server_rejoins(context: RunContext | None = None) -> Files:
    files = Files(context)
    for index, members in ((3, servers(A, B)), (4, servers(A, B, C))):
        for sid in (A, B):
            files.write(sid, EntryAppended(index, 1, None, members))
        for sid in (A, B):
            files.write(sid, EntriesCommitted(index))
    return files


def second_cluster_is_bootstrapped() -> Files:
    return Files().open(D, contents(cid=OTHER_CID, members=servers(D)))


def server_changes_cluster_id() -> Files:
    files = Files().write(C, ProcessExited((), 1, None))
    return files.open(C, contents(cid=OTHER_CID, members=servers(C)))


CASES: list[tuple[str, Callable[[], Files], tuple[object, ...]]] = [
    ("S1", two_leaders_in_one_term, ("nb", "term 2", "bbbb", "aaaa")),
    ("S2", two_votes_in_one_term, ("cccc", "bbbb", "aaaa", "term 2")),
    ("S2", two_votes_across_restart, ("cccc", "bbbb", "aaaa", "term 2")),
    ("S3", conflicting_entries_in_same_term, ("cccc", "entry 3", "term 1")),
    ("S3", same_entry_with_different_prefix, ("aaaa", "entry 4", "term 2")),
    ("S3", entry_with_decreasing_term, ("entry 4", "term 1", "term 2")),
    ("S4", leader_truncates_own_log, ("aaaa", 3, 4)),
    ("S5", leader_lacks_committed_entry, ("term 2", "entry 3", "term 1")),
    ("S5", old_leader_commits_after_election, ("term 2", "entry 3")),
    ("S6", two_entries_committed_at_one_index, ("entry 3", "term 2", "term 1")),
    ("S6", committed_entry_is_truncated, ("bbbb", "truncated", "index 3")),
    ("S6", snapshot_conflicts_with_committed_entry, ("entry 3", "term 7")),
    ("S7", commit_without_quorum, ("entry 3", "1 of 3", 2)),
    ("S8", vote_for_outdated_candidate, ("bbbb", "cccc", "entry 3")),
    ("S9", term_decreases, ("term", "5 to 4")),
    ("S9", commit_index_decreases, ("commit index", "3 to 2")),
    ("S9", term_decreases_after_restart, ("restarted", "term 1", "term 5")),
    ("S9", commit_index_exceeds_log, ("commit index 9", 2)),
    ("S10", overlapping_membership_changes, ("entry 4", "entry 3")),
    ("S12", leaders_with_disjoint_quorums, ("bbbb,cccc,dddd", "cccc,dddd,eeee")),
    ("S13", entry_changes_two_servers, ("entry 3", "2 servers")),
    ("S14", removed_server_rejoins, ("cccc", address(C))),
    ("S15", second_cluster_is_bootstrapped, ("nb", 2, CID, OTHER_CID)),
    ("S15", server_changes_cluster_id, ("cccc", CID, OTHER_CID)),
    ("S16", second_cluster_is_bootstrapped, ("nb", "four")),
]


@pytest.mark.parametrize(("invariant", "history", "data"), CASES, ids=[f"{c[0]}-{c[1].__name__}" for c in CASES])
def test_invariant_detects_violation_in_raft_history(
    invariant: str, history: Callable[[], Files], data: tuple[object, ...]
) -> None:
    messages = history().messages
    assert any(message.startswith(invariant + ":") and mentions(message, *data) for message in messages), messages


def test_leader_may_append_next_change_in_record_that_commits_previous_one() -> None:
    files = Files().write(A, EntryAppended(3, 1, None, servers(A, B, C, D)))
    for sid in (B, C):
        files.write(sid, EntryAppended(3, 1, None, servers(A, B, C, D)))
    files.write(A, EntryAppended(4, 1, None, servers(A, B, C)), EntriesCommitted(3))
    assert files.messages == []


def test_bootstrap_is_allowed_after_all_servers_have_stopped() -> None:
    files = Files()
    for sid in (A, B, C):
        files.write(sid, ProcessExited((), 1, None))
    files.open(D, contents(cid=OTHER_CID, members=servers(D)))
    assert files.messages == []


def test_raft_state_lost_to_disk_fault_is_not_reported() -> None:
    files = Files(RunContext(forgetful={"three"})).write(C, TermRecorded(5, B), ProcessExited((), 5, B))
    files.open(C, contents(EntryAppended(2, 1), commit=2, term=1)).write(C, TermRecorded(5, A))
    assert files.messages == []


@pytest.mark.parametrize(("damaged", "is_reported"), [(C, False), (B, True)], ids=["same node", "other node"])
def test_reused_server_id_is_exempt_only_on_node_that_lost_its_file(damaged, is_reported) -> None:
    messages = removed_server_rejoins(RunContext(forgetful_hosts={host_of(address(damaged))})).messages
    assert any(message.startswith("S14:") for message in messages) == is_reported


def test_nb_and_sb_are_checked_independently() -> None:
    files = Files()
    sb = EventSource(Database.SB, "two", B)
    file_contents = contents(EntryAppended(2, 1), cid=OTHER_CID, commit=2, led=((1, B),))
    files.monitor.record_raft_events([RaftEvent(9.0, sb, FileOpened(address(B), False, (), file_contents))])
    assert files.messages == []


# -- detection from cluster/status alone, without access to the files --------------------------------------------------

THIRD = "kube-ovn-control-plane3"


def observe_clusters(*clusters: Cluster) -> list[str]:
    monitor = Monitor(RAFT)
    for cluster in clusters:
        monitor.observe(cluster.view())
    return [str(violation) for violation in monitor.violations]


def observe_removal_and_rejoin() -> list[str]:
    before, after = healthy(3), healthy(3)
    after.raft[Database.NB].servers = [s for s in after.raft[Database.NB].servers if s.node != THIRD]
    return observe_clusters(before, after, healthy(3))


BY_STATUS: list[tuple[str, Callable[[], list[str]], tuple[object, ...]]] = [
    ("S1", lambda: observe_clusters(healthy(3), healthy(3).lead(Database.NB, THIRD)), ("nb", "term 7", "1b9a", "d64b")),
    ("S2", lambda: observe_clusters(healthy(3), healthy(3).tell(Database.NB, THIRD, vote="9999")), ("9999", "term 7")),
    ("S9", lambda: observe_clusters(healthy(3), healthy(3).tell(Database.NB, THIRD, term=6)), ("term", "7 to 6")),
    ("S14", observe_removal_and_rejoin, ("d64b", "172.18.0.5")),
    ("S15", lambda: observe_clusters(healthy(3).tell(Database.NB, THIRD, cluster_id=CID)), ("nb", 2, CID)),
]


@pytest.mark.parametrize(("invariant", "observe", "data"), BY_STATUS, ids=[case[0] for case in BY_STATUS])
def test_invariant_detects_violation_from_statuses(
    invariant: str, observe: Callable[[], list[str]], data: tuple[object, ...]
) -> None:
    messages = observe()
    assert any(message.startswith(invariant + ":") and mentions(message, *data) for message in messages), messages


def test_repeated_view_of_healthy_cluster_has_no_violations() -> None:
    assert observe_clusters(healthy(3), healthy(3)) == []


# -- detection from the client's history -------------------------------------------------------------------------------


def build_end_state(history: History, rows: frozenset[str]) -> EndState:
    view: ClusterView = healthy(3).view()
    served = {(database, node.name): rows for database in DATABASES for node in view.nodes}
    return EndState(view, frozenset(node.address for node in view.labelled()), history=history, rows=served)


def test_lost_acknowledged_row_is_violation() -> None:
    history = History(0.0, 9.0, (Write(Database.NB, "m1", 1.0, 2.0),))
    assert {v.invariant for v in violations(build_end_state(history, frozenset()), RAFT)} == {"S17"}
    assert violations(build_end_state(history, frozenset({"m1"})), RAFT) == []


def test_row_that_disappears_after_client_read_it_is_violation() -> None:
    history = History(0.0, 9.0, ())
    missed = dataclasses.replace(history, regressions=(Regression(Database.SB, "m1", 3.0, 4.0),))
    assert [v.invariant for v in violations(build_end_state(missed, frozenset()), RAFT)] == ["S18"]
    assert violations(build_end_state(history, frozenset()), RAFT) == []


@pytest.mark.parametrize(
    ("given_up", "aside", "broken"), [(True, "m1", set()), (True, "m2", {"S17", "S18"}), (False, "m1", {"S17", "S18"})]
)
def test_rows_of_abandoned_cluster_may_survive_in_set_aside_file(given_up: bool, aside: str, broken: set[str]) -> None:
    """Rows of the surviving cluster must still be served, even if a file also contains them."""
    history = History(0.0, 9.0, (Write(Database.NB, "m1", 1.0, 2.0),), (Regression(Database.NB, "m1", 3.0, 4.0),))
    end = build_end_state(history, frozenset())
    kept = end.view.cluster_id(Database.NB)
    assert kept is not None

    def set_aside(database: Database, clusters: frozenset[str]) -> dict[str, frozenset[str]]:
        return {"one: ovnnb_db.db.aside-1": frozenset({aside})} if ("other" if given_up else kept) in clusters else {}

    context = RunContext(divided=frozenset({kept, "other"}), set_aside=set_aside)
    assert {violation.invariant for violation in Monitor(RAFT, context).at_end(end)} == broken


def test_only_rows_written_after_restore_must_survive() -> None:
    view = healthy(3).view()
    monitor = Monitor(RAFT)
    monitor.act(OperatorAction(10.0, OPERATOR, "restore", (Database.NB, "node", "nb.backup"), view))
    old, new = Write(Database.NB, "old", 1.0, 2.0), Write(Database.NB, "new", 100.0, 101.0)
    regression = Regression(Database.SB, "old", 3.0, 41.0)
    history = History(0.0, 200.0, (old, new), (regression,))
    assert monitor.at_end(build_end_state(history, frozenset({"new"}))) == []
    (lost,) = {violation.invariant for violation in monitor.at_end(build_end_state(history, frozenset()))}
    assert lost == "S17"


def test_every_raft_invariant_has_test_case() -> None:
    covered = {case[0] for case in CASES} | {"S17", "S18"}
    others = {"S11", "S19"}  # These are covered by test_procedure_properties.py.
    assert {prop.id for prop in RAFT} - covered == others


def test_losing_unsynced_commit_index_on_power_loss_is_not_violation() -> None:
    """After a crash the commit index exists only in the page cache, so a power loss may discard it."""
    with closing(executors.create("sim", ClusterSpec(members=3, spares=1, versions=V1_17_6), tape=Tape())) as lab:
        executor = MonitoredExecutor(lab)
        executor.view()
        lab.client().start()
        for kind in (FaultKind.CRASH, FaultKind.NODE_DOWN):
            assert lab.inject(Fault(kind, ("kube-ovn-control-plane",)))
            executor.view()
        lab.sleep(60.0)
        lab.inject(Fault(FaultKind.NODE_UP, ("kube-ovn-control-plane",)))
        lab.wait(lambda: not health.all_problems(executor.view()), 600.0, "the node to recover")
        assert executor.monitor.violations == []
