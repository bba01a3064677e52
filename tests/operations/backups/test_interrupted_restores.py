"""Tests of ``resume`` and ``abort`` after an interrupted restore, and of the checks of its result."""

import json
import re
from pathlib import Path

import pytest

from harness.cluster import CENTRAL, Database
from harness.cluster.backups.backup_file import as_standalone
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.executor import Reply
from harness.executors.kube.executor import KubernetesExecutor
from harness.executors.kube.lease import LeaseLock
from harness.procedures import restore, steps
from tests.support.operations.backend_adapter import RECENT
from tests.support.operations.operators import LEASE, Killed
from tests.support.restores.clusters import needs_ovsdb_tool, open_simulated_cluster
from tests.support.restores.workload import Workload

pytestmark = [pytest.mark.slow, needs_ovsdb_tool, pytest.mark.essential]
SPEC = ClusterSpec(members=3, versions=RECENT)
A, B, C = SPEC.node_names()
NEW_FIELDS = ("backup_digest", "method", "old_cluster_id", "has_changed_files", "unconfirmed", "installed")


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    """A cluster whose pods have changed since ``cluster.backup`` was taken."""
    with open_simulated_cluster(SPEC, 3, tmp_path, monkeypatch) as opened:
        opened.workload = Workload(opened)
        opened.workload.start()
        opened.backup = opened.back_up()
        opened.workload.diverge()
        yield opened


def run(cluster, *arguments, code=ExitCode.OK):
    result = cluster.run(*arguments)
    assert result.exit_code == code, result.output
    return " ".join(result.output.split())


def kill(*_):
    raise Killed


def restore_with_hook(cluster, step_type, hook, *options):
    """Run a restore that calls ``hook`` before each step of ``step_type`` acts."""
    act = step_type.act
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(step_type, "act", lambda *arguments: hook() or act(*arguments))
        return cluster.run("apply", "restore", cluster.backup, *options)


def kill_restore(cluster, step_type, *options):
    assert "Killed" in restore_with_hook(cluster, step_type, kill, *options).stderr


def read_records(cluster):
    return json.loads(cluster.lab.kube.store.get(*LEASE)["metadata"]["annotations"]["ovnswap/runs"])


def assert_finished(cluster):
    assert cluster.workload.is_restored()
    cluster.workload.assert_one_cluster()
    cluster.workload.assert_ports_match_pods()
    assert read_records(cluster)[-1]["state"] == "done"


@pytest.mark.parametrize("options", [(), ("--offline",)])
@pytest.mark.parametrize("route", ["resume", "abort", "apply", "journal"])
def test_write_after_restore_survives_every_way_to_continue(cluster, options, route):
    kill_restore(cluster, steps.RemoveOutdatedPorts, *options)
    cluster.workload.change_pod("later")
    assert cluster.workload.written_after_restore
    with pytest.raises(AssertionError, match=r"used twice|pods lack"):
        cluster.workload.assert_ports_match_pods()
    journal = read_records(cluster)[-1]["journal"]
    commands = {"apply": ("apply", "restore", cluster.backup, *options), "journal": ("resume", journal)}
    run(cluster, *commands.get(route, (route,)))
    run(cluster, "resume", journal, code=ExitCode.USAGE)
    assert_finished(cluster)


def test_guide_continues_restore_and_keeps_its_progress(cluster):
    kill_restore(cluster, steps.RemoveOutdatedPorts)
    cluster.workload.change_pod("later")
    assert "delete outdated ports" in run(cluster, "guide", "restore", cluster.backup)  # The operator quits here.
    assert read_records(cluster)[-1]["installed"]
    run(cluster, "resume")
    assert_finished(cluster)


def test_workload_detects_second_restore(cluster, monkeypatch):
    kill_restore(cluster, steps.RestartWriter)
    cluster.workload.change_pod("later")
    monkeypatch.setattr(restore, "has_changed_cluster", lambda *_: False)
    run(cluster, "resume")
    with pytest.raises(AssertionError, match="were lost"):
        cluster.workload.assert_ports_match_pods()


def test_workload_detects_split_database(cluster):
    cluster.scale(0)
    cluster.sleep(60)
    cluster.lab.found_cluster(Database.NB, A)
    cluster.scale(3)
    cluster.wait(lambda: len(cluster.find_leaders()) > 1, "two leaders")  # The leader checker soon restarts them.
    with pytest.raises(AssertionError, match="split"):
        cluster.workload.assert_one_cluster()


def test_resume_from_journal_keeps_progress_if_lease_was_deleted(cluster):
    kill_restore(cluster, steps.RestartWriter)
    cluster.workload.change_pod("later")
    journal = read_records(cluster)[-1]["journal"]
    cluster.lab.kube.store.delete(*LEASE)
    run(cluster, "resume", journal)
    assert_finished(cluster)


@pytest.mark.parametrize("node", [A, B, C])
@pytest.mark.parametrize("step_type", [steps.SetOldAside, steps.Scale])
def test_resume_finishes_without_backup_file_while_node_is_down(cluster, node, step_type):
    kill_restore(cluster, step_type, "--offline")
    cluster.backup.unlink()
    cluster.inject("node-down", node)
    cluster.sleep(90)
    assert "--replicas" not in run(cluster, "status")
    run(cluster, "resume")
    assert_finished(cluster)
    cluster.inject("node-up", node)
    cluster.sleep(90)
    if step_type is steps.SetOldAside:  # The node still has the old data, which only the operator may discard.
        refusal = run(cluster, "apply", "add", node, "--accept-stall", code=ExitCode.REFUSED)
        run(cluster, "apply", *re.search(r"aside: ovnswap plan (recover --copy \S+ --gone \S+)", refusal)[1].split())
    run(cluster, "apply", "add", node, "--accept-stall")
    assert_finished(cluster)


def test_restore_fails_if_servers_start_with_other_data(cluster):
    result = restore_with_hook(
        cluster, steps.Scale, lambda: cluster.lab.set_aside(A, ("ovnnb_db.db",)) and None, "--offline"
    )
    assert result.exit_code == ExitCode.NEEDS_ATTENTION
    assert "but the run installed" in result.stderr
    assert "ovnswap resume --reconcile" in run(cluster, "resume", code=ExitCode.REFUSED)
    run(cluster, "resume", "--reconcile")
    assert_finished(cluster)


@pytest.mark.parametrize("step_type", [steps.SetOldAside, steps.FoundCluster])
def test_restore_stops_if_another_tool_scales_up(cluster, step_type):
    result = restore_with_hook(cluster, step_type, lambda: cluster.scale(3) and cluster.sleep(40), "--offline")
    assert result.exit_code == ExitCode.NEEDS_ATTENTION
    assert "another client scaled" in result.stderr
    cluster.lab.delete_pods(CENTRAL)
    cluster.sleep(90)
    cluster.workload.assert_one_cluster()
    run(cluster, "resume")
    assert_finished(cluster)


def test_resume_backs_up_writes_of_old_cluster_that_another_tool_started(cluster):
    restore_with_hook(cluster, steps.SetOldAside, lambda: cluster.scale(3) and cluster.sleep(40), "--offline")
    cluster.workload.change_pod("meanwhile")
    assert "will be lost" in run(cluster, "resume")
    (backup,) = read_records(cluster)[-1]["backups"]
    assert "meanwhile" in Path(backup).read_text()


def test_other_changes_are_refused_during_outage_of_restore(cluster):
    other = cluster.back_up("other")
    kill_restore(cluster, steps.FoundCluster, "--offline")
    for command in (("apply", "restore", other), ("plan", "restore", other), ("plan", "remove", C)):
        output = run(cluster, *command, code=ExitCode.REFUSED)
        assert "ovnswap resume" in output
        assert "--replicas" not in output


def test_recover_returns_to_old_data_and_closes_restore(cluster):
    kill_restore(cluster, steps.FoundCluster, "--offline")
    run(cluster, "apply", "recover")
    assert "newer" in cluster.read_ports()
    assert run(cluster, "status").startswith("safe to work")


def test_resume_refuses_other_backup_and_abort_closes_unstarted_restore(cluster):
    kill_restore(cluster, steps.StopCentral, "--offline")
    cluster.backup.write_bytes(cluster.back_up("other").read_bytes())
    assert "ovnswap abort" in run(cluster, "resume", code=ExitCode.REFUSED)
    run(cluster, "abort")
    assert read_records(cluster)[-1]["state"] == "aborted"
    assert not cluster.workload.is_restored()
    verdict = " ".join(run(cluster, "verify", code=ExitCode.FAILED).split())
    assert "1 problem found NO PORTS" in verdict, "only the port that the backup would have restored is missing"
    run(cluster, "check", "stop", B, "--quick")


def test_restore_that_was_killed_before_its_first_change_is_closed(cluster):
    kill_restore(cluster, steps.Backup, "--offline")
    assert run(cluster, "status").startswith("safe to work")
    advice = run(cluster, "resume", code=ExitCode.USAGE).partition("ovnswap apply restore")[2]
    assert "--offline" in advice
    run(cluster, "abort", "--rollback", code=ExitCode.USAGE)
    run(cluster, "abort")
    assert read_records(cluster)[-1]["state"] == "aborted"
    assert not cluster.workload.is_restored()


def test_resume_keeps_offline_method(cluster):
    kill_restore(cluster, steps.StopCentral, "--offline")
    old_clusters = set(cluster.find_leaders())
    assert {read_records(cluster)[-1]["old_cluster_id"]} == old_clusters
    run(cluster, "resume")
    assert old_clusters.isdisjoint(cluster.find_leaders())


def test_rejected_transaction_leaves_no_open_run(cluster, monkeypatch):
    def reject(executor, *_):
        executor.api.has_sent_change = True
        return Reply(0, '[{"error":"constraint violation"}]')

    monkeypatch.setattr(KubernetesExecutor, "restore_rows", reject)
    run(cluster, "apply", "restore", cluster.backup, code=ExitCode.NEEDS_ATTENTION)
    assert read_records(cluster)[-1]["state"] == "aborted"
    run(cluster, "check", "stop", B, "--quick")


def test_transaction_with_unknown_outcome_is_neither_repeated_nor_called_done(cluster, monkeypatch):
    monkeypatch.setattr(KubernetesExecutor, "restore_rows", kill)
    cluster.run("apply", "restore", cluster.backup)
    assert "ovnswap plan restore" in run(cluster, "resume", code=ExitCode.INCONCLUSIVE)
    assert run(cluster, "status").startswith("safe to work")


def test_restore_changes_no_data_if_progress_cannot_be_recorded(cluster, monkeypatch):
    result = restore_with_hook(
        cluster, steps.RestoreBackup, lambda: monkeypatch.setattr(LeaseLock, "_renew", lambda _: None)
    )
    assert result.exit_code == ExitCode.NEEDS_ATTENTION
    assert not cluster.workload.is_restored()


def test_abort_resets_ovn_controllers_after_restore_of_sb(cluster):
    cluster.backup = cluster.back_up("sb", Database.SB)
    kill_restore(cluster, steps.ResetAgents, "--offline")
    assert "done reset the sb cluster state" in run(cluster, "abort")


def test_resumed_plan_and_summary_show_outage(cluster):
    kill_restore(cluster, steps.FoundCluster, "--offline")
    output = run(cluster, "resume")
    assert "NO QUORUM yes" not in output
    assert "during the run: nb NO QUORUM, sb NO QUORUM" in output


@pytest.mark.parametrize(
    ("step_type", "step"),
    [
        (steps.Backup, "2/15 back up nb"),
        (steps.SetOldAside, f"6/15 bootstrap nb from the copy on {A}"),
        (steps.SetOldAside, f"7/15 set aside the nb files on {B}"),
        (steps.Scale, "9/15 scale ovn-central to 3"),
        (steps.RemoveOutdatedPorts, "13/15 restart kube-ovn-controller"),
    ],
)
@pytest.mark.parametrize("is_scaled_up", [False, True])
def test_record_of_0_4_0_resumes(cluster, step_type, step, is_scaled_up):
    def bootstrap_and_kill(_step, executor, _view):
        (staged,) = (name for name in executor.files(A).names if name.startswith("ovnswap-restore"))
        assert executor.found_cluster(Database.NB, A, staged).ok
        raise Killed

    with pytest.MonkeyPatch.context() as patch:
        # That release bootstrapped before it set the other files aside.
        patch.setattr(step_type, "act", bootstrap_and_kill if step.startswith("7/") else kill)
        assert "Killed" in cluster.run("apply", "restore", cluster.backup, "--offline").stderr
    record = {
        key: value
        for key, value in read_records(cluster)[-1].items()
        if key not in (*NEW_FIELDS, "has_restarted", "effect")
    }
    runs = json.dumps([record | {"step": step}])
    cluster.lab.kube.store.patch(*LEASE, {"metadata": {"annotations": {"ovnswap/runs": runs}}})
    if is_scaled_up:
        cluster.scale(3)
        cluster.sleep(60)
    if len(cluster.find_leaders()) < 2:
        cluster.workload.change_pod("later")
    if is_scaled_up and step.startswith("6/"):  # The record does not show whether the bootstrap has happened.
        run(cluster, "resume", code=ExitCode.INCONCLUSIVE)
        run(cluster, "apply", "restore", cluster.backup, "--offline")
    else:
        run(cluster, "resume")
    assert_finished(cluster)


def test_check_and_exports_refuse_backup_with_other_schema(cluster):
    commands = (("check", "restore", cluster.backup), ("plan", "restore", cluster.backup, "--offline", "-o", "sh"))
    for command in commands:
        run(cluster, *command)
    schema, *records = map(json.loads, cluster.backup.read_text().splitlines()[1::2])
    cluster.backup.write_bytes(as_standalone([schema | {"version": "0.0.7"}, *records]))
    for command in commands:
        assert "0.0.7" in run(cluster, *command, code=ExitCode.REFUSED)
