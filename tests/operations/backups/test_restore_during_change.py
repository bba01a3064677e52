"""Tests of a restore while an addition, removal or replacement is unfinished, and of finishing that change."""

import json
from dataclasses import replace

import pytest

from harness.cluster import CENTRAL, DATABASES, Database, health
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.executors.kube.lease import LeaseLock
from harness.operations import execution
from harness.runner import end_check, session
from tests.support.operations.backend_adapter import RECENT
from tests.support.operations.operators import LEASE, Killed
from tests.support.restores.clusters import needs_ovsdb_tool, open_simulated_cluster
from tests.support.restores.workload import Workload

pytestmark = [pytest.mark.slow, needs_ovsdb_tool]
SPEC = ClusterSpec(members=3, spares=1, versions=RECENT)
A, B, C, D = SPEC.node_names()
ADD, REMOVE, REPLACE = ("add", D), ("remove", B), ("replace", B, "--with", D)
FINAL_MEMBERS = {ADD: {A, B, C, D}, REMOVE: {A, C}, REPLACE: {A, C, D}}
ONLINE, OFFLINE = (), ("--offline",)
# The default order lists a node long before it joins, and an offline restore is refused in that state.
ORDER = {ONLINE: (), OFFLINE: ("--fewest-restarts",)}
CHECK = "UNFINISHED-CHANGE"
CLEAR_OLD_NODE = f"clear the files on {B}"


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


def restore(cluster, *options, code=ExitCode.OK):
    return run(cluster, "apply", "restore", cluster.backup, *options, code=code)


def kill_before(cluster, title, *arguments):
    """Run ``apply``, and kill it before the first step whose title contains ``title``."""
    current_step = LeaseLock.current_step

    def start_step(lock, text):
        current_step.fset(lock, text)
        if title in text:
            raise Killed

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(LeaseLock, "current_step", property(current_step.fget, start_step))
        assert "Killed" in cluster.run("apply", *arguments).stderr
    cluster.sleep(70)


def assert_finished(cluster, members):
    view = cluster.lab.view()
    for database in DATABASES:
        assert set(map(view.name_at, health.member_hosts(view, database))) == members
    assert (view.workload(CENTRAL).paused, view.workload(CENTRAL).min_ready_seconds) == (False, 0)
    assert cluster.workload.is_restored()
    cluster.workload.assert_ports_match_pods()
    run(cluster, "resume", code=ExitCode.USAGE)


@pytest.mark.parametrize(
    ("change", "title", "method"),
    [
        (ADD, "label", OFFLINE),
        (ADD, "roll pod 2", ONLINE),
        (REMOVE, "roll pod 2", ONLINE),
        (REMOVE, CLEAR_OLD_NODE, OFFLINE),
        (REPLACE, "from nb", ONLINE),
        (REPLACE, "roll pod 2 of 3", OFFLINE),
    ],
)
def test_restore_warns_and_succeeds_and_resume_finishes_change(cluster, change, title, method):
    kill_before(cluster, title, *change, *ORDER[method])
    output = restore(cluster, *method)
    before_steps, summary = output.split("done: restore")
    assert f"warn {CHECK}" in before_steps
    assert "to resume: ovnswap resume" in summary
    assert "addresses and labels match" not in summary
    assert cluster.workload.is_restored()
    cluster.workload.change_pod("later")
    assert "LAST-COPY" not in cluster.run("status").output
    run(cluster, "resume")
    assert_finished(cluster, FINAL_MEMBERS[change])
    assert (Database.NB.file in cluster.lab.files(B).names) is (change == ADD)


@pytest.mark.parametrize(
    ("change", "title", "method"), [(ADD, "roll pod 2", ONLINE), (REPLACE, "roll pod 3 of 3", OFFLINE)]
)
def test_abort_and_rollback_succeed_after_restore(cluster, change, title, method):
    kill_before(cluster, title, *change, *ORDER[method])
    assert "to roll back: ovnswap abort --rollback" in restore(cluster, *method)
    run(cluster, "abort")
    run(cluster, "abort", "--rollback")
    assert_finished(cluster, {A, B, C})


def test_restore_does_not_wait_for_pod_that_change_has_yet_to_list(cluster):
    kill_before(cluster, "set NODE_IPS", *ADD, "--fewest-restarts")
    assert not cluster.lab.view().central_pod(D).ready
    started = cluster.lab.now()
    restore(cluster)
    assert cluster.lab.now() - started < end_check.SETTLE_TIMEOUT


def test_resume_finishes_interrupted_restore_and_then_change(cluster):
    kill_before(cluster, "roll pod 3 of 3", *REPLACE, *ORDER[OFFLINE])
    kill_before(cluster, "bootstrap", "restore", cluster.backup, *OFFLINE)
    assert "is still unfinished" in run(cluster, "resume")
    run(cluster, "resume")
    assert_finished(cluster, FINAL_MEMBERS[REPLACE])


def test_change_resumes_after_repeated_offline_restores(cluster):
    kill_before(cluster, "roll pod 3 of 3", *REPLACE, *ORDER[OFFLINE])
    restore(cluster, *OFFLINE)
    restore(cluster, *OFFLINE)
    result = json.loads(
        cluster.run("apply", "restore", cluster.back_up("sb", Database.SB), *OFFLINE, "-o", "json").stdout
    )
    assert result["exitCode"] == ExitCode.OK, result["error"]
    assert result["end"]["unfinishedChange"]["description"] == f"replace {B} with {D}"
    run(cluster, "resume")
    assert_finished(cluster, FINAL_MEMBERS[REPLACE])


@pytest.mark.parametrize(
    ("change", "title", "method"),
    [
        (ADD, "label", OFFLINE),
        (REPLACE, "roll pod 2 of 3", OFFLINE),
        (REPLACE, "from nb", OFFLINE),
        (REPLACE, "from sb", ONLINE),
        (REMOVE, "from nb", ONLINE),
    ],
)
def test_restore_is_refused_until_change_is_finished(cluster, change, title, method):
    kill_before(cluster, title, *change)
    output = restore(cluster, *method, code=ExitCode.REFUSED)
    assert "finish that run: ovnswap resume" in output
    assert not cluster.workload.is_restored()
    run(cluster, "resume")
    assert CHECK not in restore(cluster, *method)
    assert_finished(cluster, FINAL_MEMBERS[change])


def test_offline_restore_is_refused_if_paused_deployment_has_no_pod_with_current_list(cluster):
    kill_before(cluster, "set NODE_IPS", *ADD)
    cluster.lab.set_env("Deployment", CENTRAL, "NODE_IPS", ",".join(reversed(cluster.lab.view().node_ips)))
    assert "previous NODE_IPS" in restore(cluster, *OFFLINE, code=ExitCode.REFUSED)
    restore(cluster, *ONLINE)


def test_restore_during_change_fails_if_member_is_down_at_end(cluster, monkeypatch):
    kill_before(cluster, "label", *ADD)
    monkeypatch.setattr(execution, "wait_until_settled", lambda _: cluster.inject("node-down", C) or cluster.sleep(60))
    assert "problem:" in restore(cluster, code=ExitCode.FAILED)


def test_offline_restore_during_change_fails_if_members_differ_from_list(cluster, monkeypatch):
    kill_before(cluster, "set NODE_IPS", *ADD)
    read_state = session.end_state
    monkeypatch.setattr(
        end_check, "end_state", lambda *args: replace(read_state(*args), expected=frozenset({"10.0.0.9"}))
    )
    assert "BROKEN: P8" in restore(cluster, *OFFLINE, code=ExitCode.FAILED)


def test_restore_checks_all_settings_if_recorded_change_has_no_work_left(cluster):
    kill_before(cluster, "confirm addresses", *ADD)
    output = restore(cluster)
    assert CHECK not in output
    assert "addresses and labels match" in output
    run(cluster, "abort", "--rollback", code=ExitCode.USAGE)
    run(cluster, "resume")
    assert_finished(cluster, FINAL_MEMBERS[ADD])


@pytest.mark.parametrize(
    "fields",
    [{"old_log_index": 1}, {"old_cluster_id": "another"}, {"installed": ["nb=lost"]}],
    ids=["copy-was-ahead", "copy-of-other-cluster", "restored-cluster-was-lost"],
)
def test_resume_keeps_copy_that_restore_did_not_replace(cluster, fields):
    kill_before(cluster, CLEAR_OLD_NODE, *REPLACE)
    restore(cluster, *OFFLINE)
    store = cluster.lab.kube.store
    records = json.loads(store.get(*LEASE)["metadata"]["annotations"]["ovnswap/runs"])
    records[-1] |= fields
    store.patch(*LEASE, {"metadata": {"annotations": {"ovnswap/runs": json.dumps(records)}}})
    assert "LAST-COPY" in run(cluster, "resume", code=ExitCode.REFUSED)
    assert Database.NB.file in cluster.lab.files(B).names
