"""Tests that run the image and the manifests of ``examples/in-cluster`` in the kind cluster."""

import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.cluster import DATABASES, Database
from harness.cluster.backups.backup_file import read_backup
from harness.cluster.run_record import CONTINUED, DONE
from harness.errors import ExitCode
from harness.executors.kind.executor import KindExecutor
from harness.operations.connection import read_lock
from harness.operations.journals import read_run_record
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import RollNextPod
from scenarios import support
from tests.support import in_cluster
from tests.support.kind import jobs
from tests.support.kind.jobs import Workloads
from tests.support.kind.objects import objects
from tests.support.kind.operators import Operator
from tests.support.kind.outcomes import Client, assert_ended, summary

pytestmark = [pytest.mark.slow, pytest.mark.ovn(backends=["kind"]), pytest.mark.timeout(3600)]

JOB = "replace-test"


@pytest.fixture(scope="module")
def image(ovn_kind_cluster: object) -> Iterator[str]:
    with jobs.built_image() as name:
        yield name


@pytest.fixture
def workloads(fresh_lab: KindExecutor, image: str) -> Iterator[Workloads]:
    with Workloads(fresh_lab, image) as created:
        created.configure()
        yield created


@pytest.fixture
def plan(fresh_lab: KindExecutor) -> Plan:
    """Return the plan that replaces the second member with the spare."""
    _, old, _, spare = (node.name for node in fresh_lab.view().nodes)
    return build_plan(PlanRequest("guarded", "replace", old, spare), fresh_lab.view(), fresh_lab.files)


def load_job(workloads: Workloads, plan: Plan, name: str) -> list[in_cluster.Object]:
    return workloads.load("replace", JOB_NAME=name, OLD_NODE=plan.old.node, NEW_NODE=plan.new.node)


def assert_completes(workloads: Workloads, job: str) -> None:
    assert workloads.wait_for_end(job)["type"] == "Complete", workloads.logs(job)


def assert_attempts_are_on_volume(lab: KindExecutor, workloads: Workloads, directory: Path) -> None:
    """Delete the Job, then check that each recorded run has left its journal and a backup of each database."""
    workloads.kubectl("delete", "job", JOB, "--cascade=foreground")
    volume = workloads.copy_volume(JOB, directory)
    for record in read_lock(lab)[1]:
        run = volume / "ovnswap" / record.run_id
        assert read_run_record(run / "journal.jsonl").subject == record.subject
        assert {read_backup(path).database for path in (run / "backups").iterdir()} == set(DATABASES)


def test_cron_jobs_publish_metrics_and_make_backup_that_is_restored(
    fresh_lab: KindExecutor, workloads: Workloads, operator: Operator, client: Client, tmp_path: Path, ovn_record
) -> None:
    def rows(node: str) -> frozenset[str]:
        return fresh_lab.wait(lambda: fresh_lab.rows(Database.NB, node), 60.0, f"the rows on {node}")

    first, *_, spare = workloads.nodes
    before_backup = rows(first)
    textfile = in_cluster.pod_spec("status")["volumes"][0]["hostPath"]["path"]
    workloads.prepare_directory(spare, textfile)
    workloads.callback(workloads.kubectl, "label", "node", spare, "ovnswap/metrics-")
    workloads.kubectl("label", "node", spare, "ovnswap/metrics=true")
    for name in ("backup", "status"):
        manifests = workloads.load(name)
        manifests[-1]["spec"]["schedule"] = "* * * * *"
        workloads.create(*manifests)
    for job in [workloads.wait_for_scheduled_job(f"ovnswap-{name}") for name in ("backup", "status")]:
        assert_completes(workloads, job)
        ovn_record(**{job: workloads.logs(job)})

    metrics = jobs.run("docker", "exec", "--user=65534", spare, "cat", f"{textfile}/ovnswap.prom").splitlines()
    assert "ovnswap_collection_success 1.0" in metrics
    assert {f'ovnswap_raft_members{{database="{database}"}} 3.0' for database in DATABASES} <= set(metrics)

    volume = workloads.copy_volume("ovnswap-backup", tmp_path / "volume")
    backup = min(volume.glob("*/backup-*"))
    at_copy = rows(first)
    after_backup = fresh_lab.wait(lambda: rows(first) - at_copy, 60.0, "a write after the backup")
    client.stop()
    for database in (Database.SB, Database.NB):
        result = operator.type("apply", "restore", str(backup / database.file))
        assert result.code == ExitCode.OK, result.err
    support.wait_until_healthy(fresh_lab)
    for node in fresh_lab.view().labelled():
        restored = rows(node.name)
        assert before_backup <= restored
        assert not after_backup & restored
    ovn_record(metrics=metrics, restored_rows=len(restored))


def test_job_replaces_node_once_and_never_from_that_node(
    fresh_lab: KindExecutor, workloads: Workloads, plan: Plan, client: Client, tmp_path: Path, ovn_record
) -> None:
    before = objects(fresh_lab)
    misplaced = load_job(workloads, plan, "misplaced")
    pod = misplaced[-1]["spec"]["template"]["spec"]
    del pod["affinity"]
    pod["nodeName"] = plan.old.node
    workloads.create(*misplaced)
    assert workloads.wait_for_end("misplaced").get("reason") == "PodFailurePolicy", workloads.logs("misplaced")
    assert workloads.exit_codes("misplaced") == [ExitCode.REFUSED]
    assert objects(fresh_lab) == before

    started = fresh_lab.now()
    workloads.create(*load_job(workloads, plan, JOB))
    assert_completes(workloads, JOB)
    ovn_record(seconds=fresh_lab.now() - started, log=workloads.logs(JOB), refusal=workloads.logs("misplaced"))
    (pod,) = workloads.pods(JOB)
    assert pod["spec"]["nodeName"] != plan.old.node
    assert pod["status"]["podIP"] == pod["status"]["hostIP"]
    assert f"https://{workloads.api_server}:{jobs.API_SERVER_PORT}" in workloads.logs(JOB)
    assert_ended(fresh_lab, plan, client.history())
    assert_attempts_are_on_volume(fresh_lab, workloads, tmp_path / "volume")

    after = objects(fresh_lab), read_lock(fresh_lab)
    workloads.create(*load_job(workloads, plan, "rerun"))
    assert_completes(workloads, "rerun")
    assert (objects(fresh_lab), read_lock(fresh_lab)) == after
    history = client.stop()
    ovn_record(end=summary(fresh_lab.view()), stalls={db.value: history.longest_stall(db) for db in DATABASES})


def test_job_replaces_node_although_its_pods_are_killed_and_deleted(
    fresh_lab: KindExecutor, workloads: Workloads, plan: Plan, client: Client, tmp_path: Path, ovn_record
) -> None:
    """The first pod gets SIGKILL while it restarts a member. The second is deleted, so it gets SIGTERM."""
    rolls = tuple(step.title for step in plan.steps if isinstance(step, RollNextPod))

    def wait_for_roll(attempt: int) -> in_cluster.Object:
        """Wait until that attempt restarts a member, which takes at least 15 seconds, and return its pod."""

        def is_rolling() -> bool:
            assert workloads.end_condition(JOB) is None, workloads.logs(JOB)
            runs = read_lock(fresh_lab)[1]
            return len(runs) == attempt and runs[-1].step.endswith(rolls)

        fresh_lab.wait(is_rolling, jobs.JOB_TIMEOUT, f"attempt {attempt} to restart a member")
        return workloads.pods(JOB)[-1]

    started = fresh_lab.now()
    workloads.create(*load_job(workloads, plan, JOB))
    workloads.kill(wait_for_roll(1))
    second = wait_for_roll(2)["metadata"]["name"]
    workloads.kubectl("delete", "pod", second, "--wait=false")
    second_log = workloads.kubectl("logs", "--follow", second)
    assert_completes(workloads, JOB)

    holder, runs = read_lock(fresh_lab)
    ovn_record(seconds=fresh_lab.now() - started, runs=runs, log=workloads.logs(JOB), second_log=second_log)
    codes = workloads.exit_codes(JOB)
    assert (codes[0], codes[-1]) == (128 + signal.SIGKILL, ExitCode.OK)
    assert holder is None
    assert [(run.state, run.safe) for run in runs] == [(CONTINUED, False), (CONTINUED, True), (DONE, True)]
    assert plan.old.node not in {run.host for run in runs}
    assert_ended(fresh_lab, plan, client.history())
    assert_attempts_are_on_volume(fresh_lab, workloads, tmp_path / "volume")
    history = client.stop()
    ovn_record(end=summary(fresh_lab.view()), stalls={db.value: history.longest_stall(db) for db in DATABASES})
