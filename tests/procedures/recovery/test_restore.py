"""Tests for validating a backup file and planning its restore."""

import json
import re
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from harness.cluster import CENTRAL, Database
from harness.cluster.backups.scripts import NOT_SENT
from harness.errors import BadInput, Inconclusive, Refused, StepFailed
from harness.executor import Capability, Reply
from harness.operations.backups.restore_checks import with_comparison
from harness.procedures.notes import describe_outage
from harness.procedures.plan import load
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.restore import NETWORK_POLICY_NOTE, restore
from harness.procedures.steps import CompareBackup, RestoreBackup, StageBackup
from harness.procedures.steps.projection import with_workload
from harness.report import json_data
from harness.report.wording import subject
from harness.runner.executor_wrapper import ExecutorWrapper
from tests.support.backups import create_backup, delete, insert, write_backup
from tests.support.cli import error_message, ovnswap
from tests.support.views import healthy

pytestmark = [pytest.mark.usefixtures("real_ovsdb"), pytest.mark.usefixtures("faults_of_0_6")]


class FileBackedExecutor:
    """An executor whose backup of the running database is the file ``now``."""

    name = "ovsdb"
    capabilities = frozenset({Capability.REAL_ROWS})

    def __init__(self, now):
        self.now = now

    def backup(self, _database, _node):
        return Reply(0, str(self.now))


def test_restore_plan_describes_backup_and_backs_up_current_data(tmp_path):
    view = healthy(3).view()
    plan = restore(view, str(create_backup(tmp_path / "nb.backup", names=("web", "db"))), "nb")
    assert not plan.refusals
    assert "2 Address_Set" in plan.notes[0]
    assert any("Neutron" in note for note in plan.notes), "other writers must be resynchronized too"
    assert re.search(r"\b\d+ m?s\b", plan.notes[0]), "it was written just now, so its age is in seconds"
    assert [type(step).__name__ for step in plan.steps[:3]] == ["CompareBackup", "Backup", "RestoreBackup"]
    assert load(json_data.dump(plan.as_dict()), "plan.json") == plan


def test_restore_rejects_unusable_file(tmp_path):
    valid = create_backup(tmp_path / "nb.backup")
    truncated = tmp_path / "half.backup"
    truncated.write_bytes(valid.read_bytes()[:-40])
    packed = tmp_path / "night's.zst"
    packed.write_bytes(b"\x28\xb5\x2f\xfd")
    cases = {truncated: "is truncated", tmp_path / "none": "No such file", tmp_path: "not a regular"}
    cases[packed] = r"is compressed -> unzstd '.*'\"'\"'s.zst', then"
    for path, pattern in cases.items():
        with pytest.raises(BadInput, match=pattern):
            restore(healthy(3).view(), str(path))
    with pytest.raises(BadInput, match=r"nb\.backup .*\bnb\b.*\bsb\b"):
        restore(healthy(3).view(), str(valid), "sb")


def test_restore_refuses_backup_of_other_cluster(tmp_path):
    view = healthy(3).view()
    plan = restore(view, str(create_backup(tmp_path / "nb.backup")))
    compare = next(step for step in plan.steps if isinstance(step, CompareBackup))
    same = compare.act(FileBackedExecutor(create_backup(tmp_path / "now", names=())), view)
    assert "Address_Set: 1 added" in same.text
    with pytest.raises(Refused, match=r"mac_prefix .*0a:ff:ff") as refused:
        compare.act(FileBackedExecutor(create_backup(tmp_path / "other", prefix="0a:ff:ff")), view)
    assert " ovn-nbctl set NB_Global . options:mac_prefix=" in refused.value.todo, (
        "the advice must cover databases that were re-created"
    )


def test_restore_refuses_other_schema_version_and_gives_working_convert_command(tmp_path):
    view = healthy(3).view()
    plan = restore(view, str(create_backup(tmp_path / "nb.backup", release="5.30.0")))
    compare = next(step for step in plan.steps if isinstance(step, CompareBackup))
    with pytest.raises(Refused, match=r"schema version 5\.30\.0\b.*\bnb\b") as refused:
        compare.act(FileBackedExecutor(create_backup(tmp_path / "now")), view)
    command = refused.value.todo.partition(" && ")[2].partition(", then")[0]
    (tmp_path / "ovn-nb.ovsschema").write_text(Path("/usr/share/ovn/ovn-nb.ovsschema").read_text())
    subprocess.run(command, shell=True, check=True, cwd=tmp_path)
    assert restore(view, str(tmp_path / "nb.backup.converted")).steps


def test_restore_refuses_different_columns_despite_same_schema_version(tmp_path):
    view = healthy(3).view()
    plan = restore(view, str(create_backup(tmp_path / "nb.backup", column="owner")))
    compare = next(step for step in plan.steps if isinstance(step, CompareBackup))
    with pytest.raises(Refused, match=r"Address_Set\.owner") as refused:
        compare.act(FileBackedExecutor(create_backup(tmp_path / "now")), view)
    command = refused.value.todo
    assert "get-schema" in command
    assert "ovsdb-tool convert" in command


def test_restore_accepts_backup_converted_as_advised(tmp_path):
    """Clustered servers use a different schema from the one that OVN installs, and reject files with the latter."""
    member, now = tmp_path / "member", tmp_path / "now"
    subprocess.run(
        ["ovsdb-tool", "create-cluster", member, create_backup(tmp_path / "today"), "tcp:127.0.0.1:6643"], check=True
    )
    subprocess.run(["ovsdb-tool", "cluster-to-standalone", now, member], check=True)
    view, path = healthy(3).view(), create_backup(tmp_path / "nb.backup")
    with pytest.raises(Refused, match="same schema version") as refused:
        next(iter(restore(view, str(path)).steps)).act(FileBackedExecutor(now), view)
    command = refused.value.todo.partition(" && ")[2].partition(", then")[0]
    (tmp_path / "ovn-nb.ovsschema").write_bytes(now.read_bytes().split(b"\n", 2)[1])
    subprocess.run(command, shell=True, check=True, cwd=tmp_path)
    converted = restore(view, str(tmp_path / "nb.backup.converted"))
    assert next(iter(converted.steps)).act(FileBackedExecutor(now), view).ok


def test_restore_refuses_file_that_changed_after_planning(tmp_path):
    view, path = healthy(3).view(), create_backup(tmp_path / "nb.backup")
    step = next(candidate for candidate in restore(view, str(path)).steps if isinstance(candidate, RestoreBackup))
    path.unlink()
    create_backup(path, names=("another",))
    with pytest.raises(Refused, match=f"ovnswap plan restore {re.escape(str(path))}"):
        step.act(FileBackedExecutor(path), view)


def test_cli_reports_invalid_backup_file(tmp_path):
    path = tmp_path / "notes.txt"
    path.write_text("not a database")
    assert "not a valid database" in error_message(ovnswap("plan", "restore", str(path)))


def test_restore_can_be_rehearsed_with_faults(tmp_path):
    path = create_backup(tmp_path / "nb.backup")
    faults = "crash,operator-dies,lost-answer"
    result = ovnswap("rehearse", "restore", str(path), "--faults", faults, "--runs", "12", "-o", "json")
    assert result.exit_code == 0, result.output
    assert json.loads(result.stdout)["ends"]["done"] >= 8


def test_restore_rehearsal_terminates_if_cluster_stays_unhealthy(tmp_path):
    path = create_backup(tmp_path / "nb.backup")
    # Later releases kick the stale server IDs of the wiped member, so that the cluster becomes healthy.
    fault = "1:before:wipe@kube-ovn-control-plane2"
    result = ovnswap("rehearse", "restore", str(path), "--at", fault, "--kube-ovn", "v1.13.15")
    assert "still unhealthy" in result.stdout


def test_restore_takes_age_from_last_transaction_of_copied_file(tmp_path):
    dated = [{**insert(number, f"set{number}"), "_date": date} for number, date in enumerate((10**12, 16 * 10**11), 1)]
    path = write_backup(tmp_path / "nb.db", *dated, insert(3, '{"_date":1700000000000}'))
    note = restore(healthy(3).view(), str(path)).notes[0]
    assert "2020-09-13 12:26" in note
    assert not re.search(r"\b\d+ m?s\b", note)


def test_restore_reports_unknown_age_without_timestamp(tmp_path):
    assert "unknown age" in restore(healthy(3).view(), str(write_backup(tmp_path / "nb.db", insert(1, "a")))).notes[0]


def test_restore_plan_is_titled_with_database_and_file(tmp_path):
    path = create_backup(tmp_path / "copy.db", "sb")
    assert subject(restore(healthy(3).view(), str(path))) == f"restore sb from {path}"


# -- The difference and the choice of a method --

LARGE_NAMES = tuple(f"{number}{'x' * 100_000}" for number in range(4))


class ScriptedExecutor(FileBackedExecutor):
    """An executor that records the nodes that it contacts, and applies a restore unless ``reply`` is set."""

    def __init__(self, now, view, reply=None):
        super().__init__(now)
        self.view, self.reply, self.copied, self.written = lambda: view, reply, [], []

    def backup(self, database, node):
        self.copied.append(node)
        return super().backup(database, node) if self.now else Reply(1, "no space left")

    def restore_rows(self, _database, node, transaction):
        self.written.append(node)
        if self.reply is not None:
            return self.reply
        return Reply(0, subprocess.check_output(["ovsdb-tool", "transact", self.now, transaction], text=True))

    def sleep(self, _seconds):
        return


def with_election_timer(view, milliseconds):
    reports = (replace(report, status=replace(report.status, election_timer=milliseconds)) for report in view.reports)
    return replace(view, reports=tuple(reports))


def plan_with_difference(view, backup, now, **options):
    request = PlanRequest("guarded", "restore", str(backup), **options)
    return build_plan(with_comparison(request, ScriptedExecutor(now, view)), view, lambda _node: None)


def find_step(plan, step_type):
    return next((step for step in plan.steps if isinstance(step, step_type)), None)


@pytest.fixture
def backup_and_now(tmp_path):
    """A backup with the address set "a", and a database that has lost it."""
    return write_backup(tmp_path / "backup", insert(1, "a")), write_backup(tmp_path / "now", insert(1, "a"), delete(1))


@pytest.mark.parametrize(("election_timer", "step_type"), [(5000, RestoreBackup), (200, StageBackup)])
def test_restore_selects_method_by_blocking_time(tmp_path, election_timer, step_type):
    backup = write_backup(tmp_path / "backup", *(insert(number, name) for number, name in enumerate(LARGE_NAMES, 1)))
    view = with_election_timer(healthy(3).view(), election_timer)
    plan = plan_with_difference(view, backup, write_backup(tmp_path / "now", insert(9, "newer")))
    assert find_step(plan, step_type)
    assert not plan.refusals
    assert "Address_Set: 4 added, 1 deleted" in plan.notes[1]
    assert PlanRequest.from_plan(plan).offline == (step_type is StageBackup)
    assert load(json_data.dump(plan.as_dict()), "plan.json") == plan


@pytest.mark.parametrize("offline", [False, True])
@pytest.mark.parametrize(
    ("change", "is_noted"), [("acl-add web to-lport 1000 ip drop", True), ("lsp-add web new", False)]
)
def test_restore_warns_only_if_it_reverts_network_policies(tmp_path, change, is_noted, offline):
    backup, now = create_backup(tmp_path / "backup"), tmp_path / "now"
    switch = {"op": "insert", "table": "Logical_Switch", "row": {"name": "web"}}
    subprocess.run(["ovsdb-tool", "transact", backup, json.dumps(["OVN_Northbound", switch])], check=True)
    shutil.copy(backup, now)
    socket = tmp_path / "socket"
    server = ["ovsdb-server", f"--remote=punix:{socket}", "--unixctl=none", now]
    subprocess.run([*server, f"--run=ovn-nbctl --db=unix:{socket} {change}"], check=True)
    plan = plan_with_difference(healthy(3).view(), backup, now, offline=offline)
    assert "1 deleted" in plan.notes[1]
    assert (NETWORK_POLICY_NOTE in plan.notes) is is_noted


@pytest.mark.parametrize("database", ["nb", "sb"])
def test_restore_of_nb_warns_about_network_policies_if_difference_is_unknown(tmp_path, database):
    plan = restore(healthy(3).view(), str(create_backup(tmp_path / "backup", database)))
    assert (NETWORK_POLICY_NOTE in plan.notes) is (database == "nb")


def test_online_step_refuses_difference_that_could_cause_election(tmp_path):
    backup = write_backup(tmp_path / "backup", *(insert(number, name) for number, name in enumerate(LARGE_NAMES, 1)))
    view = with_election_timer(healthy(3).view(), 200)
    executor = ScriptedExecutor(write_backup(tmp_path / "now"), view)
    with pytest.raises(Refused, match="--offline"):
        find_step(restore(view, str(backup)), RestoreBackup).act(executor, view)
    assert not executor.written


def test_restore_copies_from_follower_and_writes_to_leader(backup_and_now):
    (backup, now), view = backup_and_now, healthy(3).view()
    executor, leader = ScriptedExecutor(now, view), view.leader(Database.NB)[0]
    plan = restore(view, str(backup))
    for step_type in (CompareBackup, RestoreBackup):
        assert "Address_Set: 1 added" in find_step(plan, step_type).act(executor, view).text
    assert len(executor.copied) == 3
    assert leader not in executor.copied
    assert executor.written == [leader]


def test_restore_sends_nothing_if_no_row_differs(backup_and_now):
    (backup, _), view = backup_and_now, healthy(3).view()
    executor = ScriptedExecutor(backup, view)
    assert find_step(restore(view, str(backup)), RestoreBackup).act(executor, view).ok
    assert not executor.written


@pytest.mark.parametrize("is_copy_damaged", [True, False], ids=["damaged-copy", "failed-copy"])
def test_restore_sends_nothing_if_current_rows_cannot_be_read(backup_and_now, monkeypatch, is_copy_damaged):
    (backup, now), view = backup_and_now, healthy(3).view()
    executor = ScriptedExecutor(now, view)
    if is_copy_damaged:
        now.write_bytes(now.read_bytes()[:40])
    else:
        monkeypatch.setattr(executor, "backup", lambda *_: Reply(1, "connection reset"))
    with pytest.raises(StepFailed, match="no row was changed"):
        find_step(restore(view, str(backup)), RestoreBackup).act(executor, view)
    assert not executor.written


@pytest.mark.parametrize(
    ("reply", "error_type", "pattern"),
    [
        (Reply(0, '[{},{},{"error":"constraint violation"}]'), StepFailed, "no row was changed"),
        (Reply(0, '[{},{},{"error":"I/O error"}]'), Inconclusive, "I/O error.*ovnswap resume"),
        (Reply(0, '[{},{"error":"duplicate uuid"}]'), Inconclusive, "ovnswap resume"),
        (Reply(0, "[{},{}]"), Inconclusive, "ovnswap resume"),  # The server acknowledges, but lacks the row.
        (Reply(0, ""), Inconclusive, "ovnswap resume"),
        (Reply(142, "Alarm clock"), Inconclusive, "ovnswap resume"),
        (Reply(NOT_SENT, "python3 not found"), Refused, "--offline"),
    ],
)
def test_failed_restore_reports_state_of_database(backup_and_now, reply, error_type, pattern):
    (backup, now), view = backup_and_now, healthy(3).view()
    executor = ScriptedExecutor(now, view, reply)
    with pytest.raises(error_type, match=pattern):
        find_step(restore(view, str(backup)), RestoreBackup).act(executor, view)
    assert (len(executor.written) > 1) == (error_type is StepFailed)


@pytest.mark.parametrize("attribute", ["now", "view"], ids=["copy fails", "cluster ID changes"])
def test_restore_is_inconclusive_if_result_cannot_be_verified(backup_and_now, attribute):
    (backup, now), view = backup_and_now, healthy(3).view()
    reports = tuple(replace(report, status=replace(report.status, cluster_id="other")) for report in view.reports)
    after_commit = {"now": None, "view": lambda: replace(view, reports=reports)}
    executor = ScriptedExecutor(now, view)
    executor.sleep = lambda _seconds: setattr(executor, attribute, after_commit[attribute])
    with pytest.raises(Inconclusive, match="ovnswap resume"):
        find_step(restore(view, str(backup)), RestoreBackup).act(executor, view)
    assert len(executor.written) == 1


@pytest.mark.parametrize(("seconds_per_row", "attempts_per_copy"), [(0.1, 2), (10, 1)])
def test_restore_scans_table_only_if_that_cannot_cause_election(
    tmp_path, monkeypatch, seconds_per_row, attempts_per_copy
):
    monkeypatch.setattr("harness.cluster.backups.row_difference._SECONDS_PER_SELECTED_ROW", seconds_per_row)
    backup, view = write_backup(tmp_path / "backup", insert(1, "a")), healthy(3).view()
    conflict = Reply(0, '[{"error":"constraint violation"}]')
    executor = ScriptedExecutor(write_backup(tmp_path / "now", insert(2, "b")), view, conflict)
    with pytest.raises(StepFailed):
        find_step(restore(view, str(backup)), RestoreBackup).act(executor, view)
    assert len(executor.written) == attempts_per_copy * len(executor.copied)


def test_failed_copy_appears_in_plan_and_stops_first_step(backup_and_now):
    (backup, _), view = backup_and_now, healthy(3).view()
    plan = plan_with_difference(view, backup, None)
    assert "no space left" in plan.notes[1]
    with pytest.raises(StepFailed, match="no space left"):
        plan.steps[0].act(ScriptedExecutor(None, view), view)


def test_saved_plan_shows_current_difference(backup_and_now):
    (backup, now), view = backup_and_now, healthy(3).view()
    saved = plan_with_difference(view, backup, backup)
    assert "Address_Set: 1 added" in plan_with_difference(view, backup, now, saved=saved).notes[1]


def test_plan_warns_about_pods_only_if_ports_are_deleted(tmp_path):
    backup, view = create_backup(tmp_path / "backup"), healthy(3).view()
    for table, is_warned in (("Address_Set", False), ("Logical_Switch", True)):
        now = shutil.copy(backup, tmp_path / table)
        operation = {"op": "insert", "table": table, "row": {"name": "newer"}}
        subprocess.run(["ovsdb-tool", "transact", now, json.dumps(["OVN_Northbound", operation])], check=True)
        assert any("lose their network" in note for note in plan_with_difference(view, backup, now).notes) == is_warned


def test_offline_restore_is_refused_if_node_ips_omits_member(backup_and_now):
    view = healthy(3).view()
    central = view.workload(CENTRAL)
    view = with_workload(view, replace(central, env={**central.env, "NODE_IPS": ",".join(view.node_ips[:2])}))
    assert "DRIFT" in [check.id for check in restore(view, str(backup_and_now[0]), offline=True).refusals]


@pytest.mark.parametrize("form", ["sh", "md"])
def test_export_warns_about_new_uuids_unless_offline(backup_and_now, form):
    for options in ((), ("--offline",)):
        result = ovnswap("plan", "restore", str(backup_and_now[0]), "-o", form, *options)
        assert result.exit_code == 0, result.output
        assert (
            ("--offline avoids" in re.sub(r"[\s#]+", " ", result.stdout))
            == ("ovsdb-client restore" in result.stdout)
            == (not options)
        )


@pytest.mark.parametrize("database", ["nb", "sb"])
def test_offline_restore_can_be_rehearsed_with_faults(tmp_path, database):
    path, faults = create_backup(tmp_path / "backup", database), "operator-dies,lost-answer"
    result = ovnswap("rehearse", "restore", str(path), "--offline", "--faults", faults, "--runs", "8", "-o", "json")
    assert result.exit_code == 0, result.output
    ends = json.loads(result.stdout)["ends"]
    assert ends["done"] + ends.get("risk", 0) >= 6  # If a run dies, new pods wait until it is rerun.


def test_restore_replaces_all_rows_if_backend_has_no_real_rows(tmp_path):
    class ExecutorWithoutRows(FileBackedExecutor):
        capabilities = frozenset()

        def restore(self, _database, _node, path):
            self.now = path
            return Reply(0, "")

    view, backup = healthy(3).view(), create_backup(tmp_path / "nb.backup")
    executor = ExecutorWithoutRows(None)
    restore(view, str(backup), "nb").steps[2].act(ExecutorWrapper(executor), view)
    assert executor.now == backup


@pytest.mark.parametrize(("probe_ms", "value"), [(5000, None), (90000, "90000"), (None, "MILLISECONDS")])
def test_offline_plan_warns_if_restart_changes_probe_interval(backup_and_now, probe_ms, value):
    view = replace(healthy(3).view(), northd_probe_ms=probe_ms)
    notes = " ".join(restore(view, str(backup_and_now[0]), offline=True).notes)
    assert re.findall(r"northd_probe_interval=(\w+)", notes) == ([value] if value else [])
    assert "Argo CD" in notes
    assert "Argo CD" not in " ".join(restore(view, str(backup_and_now[0])).notes)


def test_outage_estimate_grows_with_backup():
    assert "about 2 minutes" in describe_outage(Database.NB, 1000)
    assert "about 7 minutes" in describe_outage(Database.NB, 300 << 20)


def test_saved_online_plan_of_0_4_0_keeps_its_digest_and_warns_about_ports(backup_and_now):
    (backup, now), view = backup_and_now, healthy(3).view()
    current = plan_with_difference(view, backup, now)
    saved = replace(current, steps=(*current.steps[:3], current.steps[-1]))
    plan = plan_with_difference(view, backup, now, saved=saved)
    assert plan.digest == saved.digest
    assert "duplicate addresses" in plan.notes[-1]


@pytest.mark.parametrize("offline", [True, False])
def test_only_offline_plan_gives_list_for_installer(backup_and_now, offline):
    request = PlanRequest("guarded", "restore", str(backup_and_now[0]), offline=offline)
    notes = build_plan(request, healthy(3).view(), lambda _node: None).notes
    assert sum("172.18.0.3,172.18.0.4,172.18.0.5" in note for note in notes) == offline
