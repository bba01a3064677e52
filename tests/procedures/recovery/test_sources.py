"""Tests for the file from which a resumed restore or ``recover --copy`` rebuilds a database, and for their refusals."""

from dataclasses import replace

import pytest

from harness.cluster import CENTRAL, DATABASES, Database, DatabaseCopy, NodeFiles
from harness.cluster.database_copy import LAST_COPY, copies_ahead
from harness.cluster.file_states import FileProblem, FileState
from harness.cluster.run_record import RunRecord
from harness.errors import BadInput, NothingToDo, Refused
from harness.procedures import steps
from harness.procedures.recover import recover
from harness.procedures.recovery.leftover_files import plan_leftover_cleanup
from harness.procedures.recovery.resume_restore import plan_remaining_restore
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps.projection import with_workload
from tests.support.backups import insert, write_backup
from tests.support.views import CLUSTER_IDS, A, B, C, healthy

NB, SB = Database.NB, Database.SB
SERVERS = {node.name: (str(number) * 4, node.address) for number, node in enumerate(healthy(3).nodes)}
OLD, NEW = "01d01d01", "2e22e22e"
STAGED = "ovnswap-restore-nb-aaaaaaaaaaaa.db"
RENAMED = f"{NB.file}.backup-1"
PRESERVED = f"{NB.file}{LAST_COPY}{OLD}-1"
RECORD = RunRecord("run", "restore", "/nb.backup", "nb", method="offline", backup_digest="a" * 64, old_cluster_id=OLD)


def build_copy(node, database=NB, *, name="", cluster=OLD, members=(A, B, C)):
    servers = tuple(SERVERS[member] for member in members)
    return DatabaseCopy(database, name or database.file, cluster, SERVERS[node][0], 3, 9, 9, servers, node=node)


def build_files(*copies, names=None):
    """Return each member's files: those of the old cluster, overridden by ``copies``, and the unread ``names``."""
    files = {}
    for node in SERVERS:
        defaults = [build_copy(node, database) for database in DATABASES]
        by_name = {copy.name: copy for copy in (*defaults, *copies) if copy.node == node}
        files[node] = NodeFiles(node, (*by_name, *(names or {}).get(node, ())), tuple(by_name.values()))
    return files


def build_stopped_view(*down):
    cluster = healthy(3).put_workload(CENTRAL, replicas=0)
    for node in down:
        cluster.kill(node)
    return replace(cluster.view(), reports=(), pods=())


def resume(files, record=RECORD, down=(), *, accepts_loss=False):
    view = build_stopped_view(*down)
    return plan_remaining_restore(view, record, view.node(A), files.get, accepts_loss=accepts_loss)


def list_sources(plan):
    return [(step.database, step.node, step.source) for step in plan.steps if isinstance(step, steps.FoundCluster)]


# -- A resumed restore --


def test_resume_bootstraps_only_from_backup_with_recorded_digest():
    other = STAGED.replace("aaaa", "bbbb")
    assert list_sources(resume(build_files(names={A: [other], B: [STAGED]}))) == [(NB, B, STAGED)]
    with pytest.raises(Refused, match="aaaaaaaaaaaa"):
        resume(build_files(names={A: [other]}))


def test_resume_without_digest_refuses_to_choose_between_backups():
    record, other = replace(RECORD, backup_digest=""), STAGED.replace("aaaa", "bbbb")
    assert list_sources(resume(build_files(names={A: [other]}), record)) == [(NB, A, other)]
    with pytest.raises(Refused, match=f"{STAGED}, {other}"):
        resume(build_files(names={A: [STAGED, other]}), record)


def test_resume_requires_majority_of_nodes():
    files = build_files(names={A: [STAGED]})
    assert list_sources(resume(files, down=(C,))) == [(NB, A, STAGED)]
    with pytest.raises(Refused, match=f"{B} and {C}"):
        resume(files, down=(B, C))


def test_resume_refuses_unread_files_of_ready_node():
    files = build_files(names={A: [STAGED]})
    files[C] = NodeFiles(C, (NB.file,), problems=(FileProblem(NB.file, FileState.UNREAD, "out of memory"),))
    with pytest.raises(Refused, match=f"{C}.*out of memory"):
        resume(files)


def test_resume_needs_consent_to_restore_again_if_restored_node_is_down():
    files, record = build_files(names={B: [STAGED]}), replace(RECORD, installed=(f"nb={NEW}",), has_restarted=True)
    with pytest.raises(Refused, match=rf"{A}\b.*--reconcile"):
        resume(files, record, down=(A,))
    assert list_sources(resume(files, record, down=(A,), accepts_loss=True)) == [(NB, B, STAGED)]


@pytest.mark.parametrize(("members", "sources"), [((B,), []), ((A, B), [(NB, B, "")])], ids=["quorum", "no quorum"])
def test_resume_prefers_restored_copy_to_backup(members, sources):
    files = build_files(build_copy(B, cluster=NEW, members=members), names={B: [STAGED]})
    plan = resume(files, replace(RECORD, installed=(f"nb={NEW}",)), down=(A,))
    assert list_sources(plan) == sources
    assert [step.node for step in plan.steps if isinstance(step, steps.SetAside)] == [C]


@pytest.mark.real_ovsdb
def test_restore_without_record_continues_only_if_backup_is_staged(tmp_path):
    request = PlanRequest("guarded", "restore", str(write_backup(tmp_path / "nb.db", insert(1, "a"))), offline=True)
    first = build_plan(request, healthy(3).view(), build_files().get)
    staged = next(step.staged_name for step in first.steps if isinstance(step, steps.StageBackup))
    assert build_plan(request, build_stopped_view(), build_files().get).refusals
    continued = build_plan(request, build_stopped_view(), build_files(names={A: [staged]}).get)
    assert not continued.refusals
    assert list_sources(continued) == [(NB, A, staged)]


# -- recover --copy --


def test_recover_rebuilds_only_database_of_renamed_file():
    plan = recover(healthy(3).view(), (), f"{B}/{RENAMED}", build_files(build_copy(B, name=RENAMED)).get)
    assert list_sources(plan) == [(NB, B, RENAMED)]
    assert {(step.database, step.node) for step in plan.steps if isinstance(step, steps.SetAside)} == {(NB, A), (NB, C)}


def test_recover_rejects_renamed_file_if_other_database_has_no_leader():
    with pytest.raises(BadInput, match=RENAMED):
        recover(healthy(3).leaderless(SB).view(), (), f"{B}/{RENAMED}", build_files(build_copy(B, name=RENAMED)).get)


@pytest.mark.parametrize("holder", [A, B])
def test_recover_rejects_unknown_file_and_offers_copies_on_that_node(holder):
    with pytest.raises(BadInput, match="missing") as raised:
        recover(healthy(3).view(), (), f"{B}/missing", build_files(build_copy(holder, name=RENAMED)).get)
    assert (RENAMED in raised.value.todo) == (holder == B)


def test_interrupted_recovery_continues_from_rebuilt_copy():
    rebuilt = build_copy(B, cluster=NEW, members=(B,))
    files = build_files(build_copy(B, name=RENAMED), build_copy(B, name=PRESERVED), rebuilt)
    plan = recover(build_stopped_view(), (), f"{B}/{RENAMED}", files.get)
    assert (NB, B, RENAMED) not in list_sources(plan)
    assert {step.node for step in plan.steps if isinstance(step, steps.SetAside)} == {A, C}
    files[C] = NodeFiles(C, (RENAMED,), (build_copy(C, name=RENAMED),))
    with pytest.raises(BadInput, match=f"{C}/{RENAMED}"):
        recover(build_stopped_view(), (), f"{C}/{RENAMED}", files.get)


@pytest.mark.parametrize("file", [RENAMED, NB.file])
def test_finished_recovery_is_not_repeated(file):
    current = [build_copy(node, db, cluster=CLUSTER_IDS[db]) for node in SERVERS for db in DATABASES]
    files = build_files(*current, build_copy(B, name=RENAMED), build_copy(B, name=PRESERVED))
    with pytest.raises(NothingToDo):
        recover(healthy(3).compact().view(), (), f"{B}/{file}", files.get)
    uncompacted = recover(healthy(3).view(), (), f"{B}/{file}", files.get)
    assert uncompacted.steps == tuple(map(steps.CompactLog, DATABASES))


def test_recover_rejects_single_file_if_both_databases_are_lost():
    view, files = build_stopped_view(B, C), {A: build_files()[A]}
    assert list_sources(recover(view, (B, C), A, files.get)) == [(NB, A, ""), (SB, A, "")]
    with pytest.raises(BadInput, match=NB.file):
        recover(view, (B, C), f"{A}/{NB.file}", files.get)


def test_recover_discards_nothing_until_files_of_stopped_member_are_read():
    view = healthy(3).crash(C).view()
    files = build_files(*(build_copy(node, db, cluster=CLUSTER_IDS[db]) for node in SERVERS for db in DATABASES))
    with pytest.raises(NothingToDo):
        recover(view, (), A, files.get)
    files[C] = NodeFiles(C, (NB.file,), problems=(FileProblem(NB.file, FileState.UNREAD, "out of memory"),))
    assert C in recover(view, (), A, files.get).refusals[0].seen
    del files[C]
    with pytest.raises(BadInput, match=C):
        recover(view, (), A, files.get)


def test_recover_does_not_rebuild_until_files_of_chosen_node_are_read():
    view, files = build_stopped_view(C), build_files()
    del files[A], files[C]
    with pytest.raises(BadInput, match=rf"{A}\b"):
        recover(view, (C,), A, files.get)
    files[A] = NodeFiles(A, (NB.file,), problems=(FileProblem(NB.file, FileState.UNREAD, "out of memory"),))
    assert "out of memory" in str(recover(view, (C,), A, files.get).refusals)


def test_recover_sets_aside_leftover_files_only_on_nodes_declared_gone():
    view, files = healthy(1, 1).view(), {A: NodeFiles(A, (NB.file, SB.file))}
    files[B] = NodeFiles(B, (NB.file,), (build_copy(B, cluster=CLUSTER_IDS[NB], members=(A, B)),))
    assert recover(view, (B,), A, files.get).steps == (steps.SetAside(NB, B, SERVERS[B][1], view.directory),)
    with pytest.raises(NothingToDo):
        recover(view, (), A, files.get)


@pytest.mark.parametrize(("preserved_index", "is_protected"), [(9, False), (8, True)])
def test_copy_of_old_cluster_is_protected_unless_recovery_included_its_rows(preserved_index, is_protected):
    preserved = replace(build_copy(A, name=PRESERVED), index=preserved_index, commit=preserved_index)
    copies = [build_copy(A, cluster=CLUSTER_IDS[NB]), preserved, build_copy(C)]
    assert (build_copy(C) in copies_ahead(healthy(2, 1).view(), NB, copies)) == is_protected


@pytest.mark.parametrize(
    ("has_left", "is_listed", "is_protected"), [(False, True, True), (True, True, False), (False, False, False)]
)
def test_shorter_log_is_protected_from_single_leader_unless_its_server_was_removed(has_left, is_listed, is_protected):
    view = healthy(1, 1).view()
    leader = view.leader(NB)[1]
    if is_listed:
        node_ips = {"NODE_IPS": f"{SERVERS[A][1]},{SERVERS[B][1]}"}
        view = with_workload(view, replace(view.workload(CENTRAL), env=node_ips))
    members = ((leader.server_id[:4], SERVERS[A][1]), SERVERS[B])
    copy = replace(build_copy(B, cluster=CLUSTER_IDS[NB]), members=members, index=2, commit=2, has_left=has_left)
    assert copy.index < leader.log_end
    assert (copy in copies_ahead(view, NB, [copy])) == is_protected


def test_recover_asks_for_copy_if_first_member_has_longer_log_without_other_members():
    lone = replace(build_copy(A, members=(A,)), term=4, index=50, commit=50)
    view, files = build_stopped_view(), build_files(lone)
    with pytest.raises(BadInput, match=f"--copy {B}"):
        recover(view, (), "", files.get)
    assert not recover(view, (), B, files.get).refusals


def build_leftover_files(**changes):
    """Return the files of the only member A, and the outdated files of the former member B with ``changes`` to sb."""
    nb, sb = (build_copy(B, db, cluster=CLUSTER_IDS[db], members=(A, B)) for db in DATABASES)
    names = (NB.file, SB.file)
    return {A: NodeFiles(A, names), B: NodeFiles(B, names, (nb, replace(sb, **changes)))}


def test_leftover_cleanup_keeps_all_files_of_node_if_one_is_unread():
    view, files = healthy(1, 1).view(), build_leftover_files()
    plan = plan_leftover_cleanup(view, (B,), A, files, "recover")
    assert plan.steps == tuple(steps.SetAside(db, B, SERVERS[B][1], view.directory) for db in DATABASES)
    problem = FileProblem(SB.file, FileState.UNREAD, "out of memory")
    files[B] = replace(files[B], copies=files[B].copies[:1], problems=(problem,))
    assert plan_leftover_cleanup(view, (B,), A, files, "recover") is None


def test_leftover_cleanup_keeps_all_files_of_node_if_one_is_ahead():
    view = healthy(1, 1).view()
    last = view.leader(SB)[1].log_end - 1
    equal, ahead = (build_leftover_files(index=index, commit=index) for index in (last, last + 1))
    plan = plan_leftover_cleanup(view, (B,), A, equal, "recover")
    assert plan.steps == tuple(steps.SetAside(db, B, SERVERS[B][1], view.directory) for db in DATABASES)
    assert plan_leftover_cleanup(view, (B,), A, ahead, "recover") is None
