"""Tests for recovering from quorum loss: refusals, the choice of the copy, and the resulting commands."""

import json
import re
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness import executors
from harness.cluster import DATABASES, Database, DatabaseCopy, Fact, NodeFiles, Versions, health
from harness.cluster.database_copy import read_log
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, NeedsOutput, NothingToDo, Refused
from harness.procedures.recover import recover
from harness.procedures.recovery.missing_copies import CopyProblem
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import Backup, FoundCluster, SetOldAside
from harness.rehearsal.faults.initial import inject_initial_faults
from harness.runner.runner import run
from harness.tape import Tape
from tests.support import step_lookup
from tests.support.cli import SIM, apply_without_loss, error_of, ovnswap
from tests.support.messages import labeled, mentions, numbers_in
from tests.support.views import healthy

A, B, C = "kube-ovn-control-plane", "kube-ovn-control-plane2", "kube-ovn-control-plane3"
LOST = ("--initial-fault", f"node-loss@{B}", "--initial-fault", f"node-loss@{C}")
GONE = ("--gone", B, "--gone", C)

LOG = """record 0:
 name: "OVN_Northbound'
 local address: "tcp:[10.9.0.3]:6643"
 server_id: 2e8c
 cluster_id: c4ef
 prev_index: 1
 prev_term: 1
 prev_servers: 2e8c("tcp:[10.9.0.3]:6643")

record 1:
 term: 4
 vote: 2e8c

record 2:
 term: 4
 index: 7
 servers: 2e8c("tcp:[10.9.0.3]:6643"), b570("tcp:[10.9.0.5]:6643")

record 3:
 commit_index: 6

record 4:
 term: 5
 vote: 2e8c

record 5:
 term: 4
 index: 8
 eid: 6c7e
 2026-02-03 10:11:12.825 "ovn-northd"
"""


def test_read_log_extracts_last_entry_and_members():
    copy = read_log(Database.NB, "ovnnb_db.db", "c4ef", LOG)
    assert copy is not None
    assert (copy.server_id, copy.term, copy.index, copy.commit) == ("2e8c", 4, 8, 6)
    assert copy.members == (("2e8c", "10.9.0.3"), ("b570", "10.9.0.5"))
    assert copy.written == "2026-02-03 10:11:12"
    assert read_log(Database.NB, "ovnnb_db.db", "c4ef", "record 0:\n server_id: 2e8c\n") is None


def test_recover_has_nothing_to_do_while_databases_have_leaders():
    assert mentions(error_of(ovnswap("plan", "recover"), NothingToDo).seen, "nb", "sb")


def test_recover_is_refused_until_all_unreachable_members_are_declared_gone():
    result = ovnswap("plan", "recover", *LOST)
    assert result.exit_code == 3
    assert any(mentions(check, "REFUSED AWAY", B, C) for check in labeled(result.stdout, "check"))
    assert f"--gone {B} --gone {C}" in " ".join(result.stdout.split())
    partial = ovnswap("plan", "recover", *LOST, "--gone", B)
    assert partial.exit_code == 3


@pytest.mark.parametrize(("file", "text"), [("plan.sh", ", run: sh -c "), ("plan.md", ":\n```bash\nsh -c ")])
def test_exported_plan_names_node_and_container_for_bootstrap(file, text, tmp_path):
    result = ovnswap("plan", "recover", *LOST, *GONE, "-f", str(tmp_path / file))
    assert result.exit_code == 0, result.output
    assert re.search(rf"{A}\b.*\bcontainer\b.*{re.escape(text)}", (tmp_path / file).read_text())


def test_recover_is_refused_while_members_are_restarting():
    result = ovnswap("apply", "recover", "--initial-fault", f"restart@{B}", "--initial-fault", f"restart@{C}", *SIM)
    assert result.exit_code == 3
    assert mentions(error_of(result, Refused).seen, "AWAY")


def test_recover_is_refused_until_isolated_leader_steps_down():
    """A plan created now would skip that leader's database."""
    with closing(executors.create("sim", ClusterSpec(members=3, versions=V1_13_OVS_3_1), tape=Tape())) as lab:
        for kind in (FaultKind.WIPE, FaultKind.CRASH):
            for node in (B, C):
                lab.inject(Fault(kind, (node,)))
        assert all(lab.view().leader(database) is not None for database in DATABASES)
        (check,) = build_plan(PlanRequest("guarded", "recover", ""), lab.view(), lab.files).refusals
        assert (check.id, numbers_in(check.seen)) == ("MAJORITY", [1, 3])
        assert mentions(check.seen, "nb", A)
        lab.sleep(30.0)
        later = build_plan(PlanRequest("guarded", "recover", ""), lab.view(), lab.files)
        assert not later.refusals
        assert later.steps


def test_recover_keeps_original_files_under_last_copy_name():
    result = ovnswap("apply", "recover", *LOST, *GONE, *SIM)
    assert result.exit_code == 0, result.output
    assert "ovnnb_db.db.last-copy-" in result.stderr
    assert "ovnsb_db.db.last-copy-" in result.stderr


@pytest.mark.parametrize(
    "injection_point",
    ["stop ovn-central:during", "bootstrap nb:before", "bootstrap sb:during", "become a voter:before"],
)
def test_interrupted_recovery_finishes_on_rerun(injection_point):
    command = ("recover", *LOST, *GONE)
    result = ovnswap("rehearse", *command, *step_lookup.at(f"{injection_point}:operator-dies", *command))
    assert result.exit_code == 0, result.output
    assert "outcome: done" in result.stdout


EMPTY_LEADER = ("--initial-fault", f"node-loss@{B}", "--initial-fault", f"wipe@{A}")
"""The first node lost its disk and bootstrapped a new cluster. The third node has the last copy of the data."""


def test_recover_requires_copy_option_if_two_clusters_exist():
    error = error_of(ovnswap("plan", "recover", *EMPTY_LEADER, "--gone", B), BadInput)
    assert mentions(error.seen, C, A)
    assert mentions(error.todo, f"--copy {C}")
    repaired = ovnswap("plan", "repair", C, *EMPTY_LEADER)
    assert repaired.exit_code == 3
    assert "LAST-COPY" in repaired.stdout


def test_recover_from_old_data_backs_up_new_cluster():
    result = ovnswap("plan", "recover", *EMPTY_LEADER, "--gone", B, "--copy", C, "-o", "json")
    plan = json.loads(result.stdout)
    backups = [(step["database"], step.get("source")) for step in plan["steps"] if step["step"] == "Backup"]
    assert backups == [("nb", C), ("sb", C), ("nb", A), ("sb", A)]
    for database in DATABASES:
        assert any(mentions(note, database, A, "backup") for note in plan["notes"])


@pytest.mark.parametrize(("copy", "serves"), [(C, True), (A, False)])
def test_recover_keeps_cluster_selected_by_copy(copy, serves):
    spec = ClusterSpec(members=3, begin=(("node-loss", B), ("wipe", A)), versions=V1_13_OVS_3_1)
    with closing(executors.create("sim", spec)) as lab:
        inject_initial_faults(lab, spec)
        old = lab.rows(Database.NB, C)
        assert old
        run(lab, recover(lab.view(), (B,), copy, lab.files))
        assert not health.all_problems(lab.view())
        assert {node.name for node in lab.view().labelled()} == {A, C}
        assert [old <= lab.rows(Database.NB, node) for node in (A, C)] == [serves, serves]


def test_recover_keeps_new_cluster_although_two_nodes_belong_to_old_one():
    """The third node has the old data. The second was also wiped, and is trying to join the old nb cluster."""
    spec = ClusterSpec(members=3, begin=(("wipe", A), ("wipe", B)), versions=V1_13_OVS_3_1)
    with closing(executors.create("sim", spec)) as lab:
        inject_initial_faults(lab, spec)
        plan = recover(lab.view(), (), A, lab.files)
        backups = [(step.database, step.source) for step in plan.steps if isinstance(step, Backup)]
        assert backups == [(database, C) for database in DATABASES]
        assert mentions(plan.notes[0], C, "*.aside-TIME")
        run(lab, plan)
        assert not health.all_problems(lab.view())
        assert {node.name for node in lab.view().labelled()} == {A, B, C}


def test_recover_error_suggests_copies_left_by_earlier_recovery():
    """The start script may have replaced the recovered file with one that tries to join the lost members."""
    view = healthy(3).leaderless(Database.NB).leaderless(Database.SB).view()
    view = replace(view, reports=())
    kept = ("ovnnb_db.db", "ovnnb_db.db.last-copy-17", "ovnsb_db.db", "ovnsb_db.db.last-copy-18")
    files = {view.nodes[0].name: NodeFiles(view.nodes[0].name, kept)}
    with pytest.raises(BadInput, match=r"\bnb\b.*\bsb\b") as raised:
        recover(view, (), "", files.get)
    assert "cp /etc/origin/ovn/ovnnb_db.db.last-copy-17 /etc/origin/ovn/ovnnb_db.db" in raised.value.todo
    with_backup = ("ovnnb_db.db", "ovnnb_db.db.backup-1766390000-ab12cd")
    with pytest.raises(BadInput, match=r"\bnb\b.*\bsb\b") as raised:
        recover(view, (), "", lambda node: NodeFiles(node, with_backup))
    assert "cp /etc/origin/ovn/ovnnb_db.db.backup-1766390000-ab12cd /etc/origin/ovn/ovnnb_db.db" in raised.value.todo
    assert "plan restore" not in raised.value.todo, "do not start with empty databases while a copy exists"
    with pytest.raises(BadInput, match=r"\bnb\b.*\bsb\b") as raised:
        recover(view, (), "", lambda node: NodeFiles(node, ()))
    assert "plan restore" in raised.value.todo
    assert raised.value.kind is CopyProblem.NONE_LEFT
    with pytest.raises(BadInput) as raised:
        recover(replace(view, pods=()), (), "", lambda _node: None)
    assert mentions(raised.value.seen, A, B, C)
    assert raised.value.todo.startswith("ovnswap apply recover")


def test_recover_error_explains_why_no_copy_was_found():
    """Unreadable files, a live node passed to --gone and an unreachable node do not mean that the data is lost."""
    view = healthy(3).kill(B).kill(C).leaderless(Database.NB).leaderless(Database.SB).view()
    view = replace(view, reports=())
    nodes = tuple(replace(node, ready=node.name == A) for node in view.nodes)

    def recover_error(view, gone, names):
        with pytest.raises(BadInput) as raised:
            recover(view, gone, "", lambda node: NodeFiles(node, names if node == A else None))
        return raised.value

    damaged = recover_error(replace(view, nodes=nodes), (B, C), ("ovnnb_db.db",))
    assert mentions(damaged.seen, "nb", "sb", "ovnnb_db.db", A)
    assert "-c ovn-central -- ovsdb-tool db-cid /etc/ovn/ovnnb_db.db;" in damaged.todo
    living = recover_error(replace(view, nodes=nodes), (A, B, C), None)
    assert mentions(living.seen, f"--gone {A}", "nb", "sb")
    assert mentions(living.todo, f"--gone {A}")
    assert not mentions(living.todo, B)
    waits = recover_error(replace(view, nodes=nodes), (B,), ())
    command = f"ovnswap apply recover --gone {B} --gone {C}"
    assert mentions(waits.why, C)
    assert mentions(waits.todo, command)
    nothing = recover_error(replace(view, nodes=nodes), (B, C), ())
    assert mentions(nothing.seen, "nb", "sb")
    assert not mentions(nothing.seen, A), "no file is reported as unreadable"
    # Since v1.17.0, a single address would start standalone databases, into which no backup can be restored.
    assert re.findall(r'NODE_IPS="(.*?)"', nothing.todo) == ["172.18.0.3,172.18.0.3", "172.18.0.3"]
    assert re.search(r'NODE_IPS="[^"]*"; \(\d\) kubectl scale', nothing.todo)
    assert nothing.todo.endswith("ovnswap plan restore FILE")


def test_recover_error_suggests_command_for_status_missing_from_input():
    view = healthy(3).kill(B).kill(C).leaderless(Database.NB).leaderless(Database.SB).view()
    view = replace(view, reports=tuple(report for report in view.reports if report.database is Database.NB))
    with pytest.raises(BadInput, match=f"-> ovnswap apply recover --gone {B} --gone {C} "):
        recover(view, (B, C), "", lambda _node: None)
    with pytest.raises(BadInput) as raised:
        recover(replace(view, unknown=frozenset({Fact.STORAGE})), (B, C), "", lambda _node: None)
    assert mentions(raised.value.seen, "sb", A)
    command = f"kubectl exec -n kube-system {view.pods_of('ovn-central')[0].name} -c ovn-central -- ovn-appctl"
    assert f"until {command} -t /var/run/ovn/ovnsb_db.ctl cluster/status OVN_Southbound" in raised.value.todo
    inline = raised.value.needs
    assert isinstance(inline, NeedsOutput)
    assert inline.command.startswith(f"until {command}")


def test_file_left_by_earlier_recovery_does_not_decide_between_two_clusters():
    """A lost its disk and leads a new cluster. B has the data and a last-copy file from an earlier recovery."""
    spec = ClusterSpec(members=3, begin=(("node-loss", C), ("wipe", A)), versions=V1_13_OVS_3_1)
    lab = executors.create("sim", spec, tape=Tape(seed=1))
    inject_initial_faults(lab, spec)

    def read_files(node):
        files = lab.files(node)
        return replace(files, names=(*files.names, "ovnnb_db.db.last-copy-17")) if node == B else files

    with pytest.raises(BadInput) as raised:
        recover(lab.view(), (), "", read_files)
    assert mentions(raised.value.seen, B, A)
    assert mentions(raised.value.todo, f"--copy {B}")


def test_replacing_only_member_is_refused_if_release_deletes_database_after_kick():
    view = replace(healthy(1, 1).view(), versions=Versions(kube_ovn="v1.16.0"))
    plan = build_plan(PlanRequest("guarded", "replace", A, B, accept_stall=True), view, lambda _node: None)
    assert "VERSION" in {check.id for check in plan.refusals}


def test_recover_rejects_copy_option_for_node_without_copy():
    error = error_of(ovnswap("plan", "recover", *LOST, *GONE, "--copy", B), BadInput)
    assert mentions(error.seen, B, "nb", "sb")
    assert mentions(error.todo, f"--copy {A}")


def test_recover_does_not_choose_between_leaderless_clusters_by_size():
    """A cluster was recovered with two members. Then one of them got back its disk from the old cluster of three."""
    view = healthy(3).leaderless(Database.NB).leaderless(Database.SB).view()
    view = replace(view, reports=())

    def read_files(node):
        members = {A: ("9f51", "d64b", "4984"), B: ("11aa", "22bb")}.get(node, ())
        servers = tuple((server, f"172.18.0.{number}") for number, server in enumerate(members, 3))
        cluster = {A: "26b37dad", B: "bd9cf5d3"}.get(node, "")
        copies = [DatabaseCopy(db, db.file, cluster, members[0], 2, 9, 9, servers) for db in DATABASES if members]
        return NodeFiles(node, tuple(copy.name for copy in copies), tuple(copies))

    with pytest.raises(BadInput, match="different clusters") as raised:
        recover(view, (C,), "", read_files)
    assert re.search(rf"{A}:.*26b3, 3 members.* 9; {B}:.*bd9c, 2 members.* 9", raised.value.why)
    assert f"--copy {B} for cluster" in raised.value.todo
    assert raised.value.kind is CopyProblem.CHOICE_NEEDED


def test_recover_rejects_unknown_node_in_gone_option():
    error = error_of(ovnswap("plan", "recover", *LOST, "--gone", "nosuch"), BadInput)
    assert mentions(error.seen, "--gone nosuch")
    assert mentions(error.todo, B)


def test_recover_uses_backups_left_by_start_script():
    """After a power failure corrupts all files, Kube-OVN renames them and the servers have no cluster to join."""
    view = healthy(3).leaderless(Database.NB).leaderless(Database.SB).view()
    view = replace(view, reports=())
    members = tuple((sid, node.address) for sid, node in zip(("9f51", "d64b", "4984"), view.nodes, strict=True))

    def read_files(node):
        number = (A, B, C).index(node)
        names = {db: f"{db.file}.backup-1766390000-ab12c{number}" for db in DATABASES}
        kept = tuple(
            DatabaseCopy(db, name, "26b37dad", members[number][0], 2, 900 + number, 900, members)
            for db, name in names.items()
        )
        return NodeFiles(node, (*names.values(), *(db.file for db in DATABASES)), kept)

    plan = recover(view, (), "", read_files)
    assert not plan.refusals
    assert plan.target.node == C
    bootstraps = [step for step in plan.steps if isinstance(step, FoundCluster)]
    assert [step.source for step in bootstraps] == [f"{db.file}.backup-1766390000-ab12c2" for db in DATABASES]
    assert f" sh /etc/origin/ovn {bootstraps[0].source} " in bootstraps[0].commands(view)[0]


@pytest.mark.parametrize("moved", [(B, C), (A, B, C)])
def test_recover_uses_copies_of_members_with_changed_addresses(moved):
    begin = [word for node in moved for word in ("--initial-fault", f"new-address@{node}")]
    apply_without_loss("recover", *begin)


@pytest.mark.parametrize(("commit", "is_set_aside"), [(8, True), (156, False)])
def test_recover_renames_files_of_kicked_server_unless_its_log_is_ahead(commit, is_set_aside):
    """B is down, and C's pod is crash-looping because its nb server was kicked."""
    view = replace(healthy(3).view(), reports=())
    hosts = [(f"000{number}", view.node(name).address) for number, name in enumerate((A, B, C))]

    def files(name, own, nb):
        sb = DatabaseCopy(Database.SB, Database.SB.file, "b" * 8, own, 3, 9, 9, tuple(hosts))
        copies = (DatabaseCopy(Database.NB, Database.NB.file, "a" * 8, own, *nb, has_left=name == C), sb)
        return NodeFiles(name, tuple(copy.name for copy in copies), copies=copies)

    files_by_node = {
        A: files(A, "0000", (5, 9, 9, tuple(hosts[:1]))),
        C: files(C, "0002", (3, commit, commit, tuple(hosts))),
    }
    plan = recover(view, (), "", files_by_node.get)
    aside = [(step.database, step.node) for step in plan.steps if isinstance(step, SetOldAside)]
    assert aside == [(Database.NB, C)] * is_set_aside
