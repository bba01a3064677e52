"""Tests that a lab which omits most workers gives the results of the whole cluster."""

import json
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from harness.cli.replay_records import find_record, save_records
from harness.cluster import ClusterView, Versions
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.executors.sim.executor import SimulatedExecutor
from harness.gate.subject import built_in_subjects
from harness.procedures import steps
from harness.procedures.custom.python_procedure import PythonProcedure
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal import single_run, workers
from harness.rehearsal.campaign import ReplayArguments
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.durations import estimate_durations
from harness.rehearsal.lab_setup import count_omitted_workers, open_lab, select_lab_spec
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import Verdict
from harness.runbooks.execution.exports.text import ExportedText
from tests.support.cli import ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.many_workers import SECOND, SPARE, THIRD, build_cluster, simulate_all_workers

CLUSTER = build_cluster(16)
ON_DELETE = build_cluster(16, versions=Versions((1, 26), "v1.11.22", "2.17"))
"""A cluster whose ovs-ovn does not roll out by itself, so that a plan deletes its pods in batches."""
REPLACE = PlanRequest("guarded", "replace", THIRD, SPARE)
REMOVE = PlanRequest("guarded", "remove", THIRD)
DOCUMENTED = PlanRequest("documented", "remove", THIRD)
SET_ADDRESSES = steps.SetEnv("DaemonSet", "ovs-ovn", "OVN_DB_IPS", ("10.7.0.1",))
WAIT = steps.RolloutStatus("DaemonSet", "ovs-ovn")


def run_both(case: Case) -> tuple[RunSummary, RunSummary]:
    """Run ``case`` in a lab that omits workers, and on the whole cluster."""
    assert count_omitted_workers(case) > 0
    sampled = single_run.run(case)
    with simulate_all_workers():
        assert count_omitted_workers(case) == 0
        return sampled, single_run.run(case)


def plan_in_lab(case: Case) -> tuple[Plan, ClusterView]:
    with closing(open_lab(case)) as lab:
        return build_plan(case.request, lab.view(), lab.files), lab.view()


def test_lab_size_does_not_depend_on_worker_count() -> None:
    sizes = {len(plan_in_lab(Case(REPLACE, build_cluster(count)))[1].nodes) for count in (16, 3000)}
    assert sizes == {7}


def test_lab_simulates_all_workers_of_small_cluster() -> None:
    case = Case(REPLACE, build_cluster(workers.MAX_COPIED_WORKERS - 1))
    assert select_lab_spec(case) is case.spec


@pytest.mark.parametrize(
    "case",
    [
        Case(replace(REPLACE, spare="worker-011"), CLUSTER),
        Case(REPLACE, CLUSTER, (PlannedFault.parse("3:before:crash@worker-011"),)),
        Case(REPLACE, replace(CLUSTER, begin=(("node-loss", "worker-011"),))),
        Case(REPLACE, replace(CLUSTER, deferred_lists=(("ovs-ovn", (SECOND, THIRD, "worker-011")),))),
    ],
    ids=["new node", "fault", "initial fault", "former member"],
)
def test_lab_keeps_named_worker(case: Case) -> None:
    names = select_lab_spec(case).node_names()
    assert "worker-011" in names
    assert "worker-012" not in names


@pytest.mark.slow
@pytest.mark.parametrize(
    "case",
    [
        Case(REPLACE, CLUSTER),
        Case(REMOVE, replace(CLUSTER, down=(THIRD,))),
        Case(replace(REPLACE, defer_ovs_restart=True), CLUSTER),
        Case(replace(REPLACE, at_once=2), ON_DELETE),
        Case(replace(REPLACE, at_once=12), ON_DELETE),
        Case(DOCUMENTED, CLUSTER, pace=15),
        Case(DOCUMENTED, CLUSTER, (PlannedFault.parse(f"2:before:node-loss@{SECOND}"),)),
        Case(REPLACE, CLUSTER, (PlannedFault.parse("9:during:crash@nb-leader"),)),
        Case(REPLACE, CLUSTER, (PlannedFault.parse("9:during:operator-dies"),)),
    ],
    ids=["surge", "down", "deferred", "small batch", "large batch", "delete all", "node loss", "crash", "rerun"],
)
def test_verdict_and_restarts_equal_those_of_whole_cluster(case: Case) -> None:
    sampled, whole = run_both(case)
    assert (sampled.verdict, sampled.ends, sampled.lowest) == (whole.verdict, whole.ends, whole.lowest)
    assert sampled.switch_restarts == whole.switch_restarts


@pytest.mark.slow
@pytest.mark.parametrize("spec", [CLUSTER, ON_DELETE], ids=["surge", "batches"])
def test_derived_time_without_fault_tolerance_matches_whole_cluster(spec: ClusterSpec) -> None:
    sampled, whole = run_both(Case(replace(REMOVE, at_once=2), spec))  # Two members remain during the rollout.
    assert sampled.at_zero == pytest.approx(whole.at_zero, rel=0.1)


@pytest.mark.slow
def test_plan_and_estimate_equal_those_of_whole_cluster() -> None:
    case = Case(REPLACE, build_cluster(100))
    plan, view = plan_in_lab(case)
    with simulate_all_workers():
        whole_plan, whole_view = plan_in_lab(case)
    assert steps.RestartOutdated("ovs-ovn", at_once=2) in plan.steps  # The batch size depends on the node count.
    assert plan.digest == whole_plan.digest
    estimate, whole_estimate = estimate_durations(plan, view), estimate_durations(whole_plan, whole_view)
    assert estimate.is_complete
    assert (estimate.seconds, estimate.switches) == (whole_estimate.seconds, whole_estimate.switches)


@dataclass(frozen=True)
class _UserStep(steps.Step):
    heading = "check every node"


@pytest.mark.parametrize(
    ("plan_steps", "is_needed"),
    [
        ((SET_ADDRESSES, steps.RestartOutdated("ovs-ovn")), False),
        ((SET_ADDRESSES, steps.DeletePods("ovs"), WAIT), False),
        ((steps.RolloutStatus("Deployment", "ovn-central"),), False),
        ((SET_ADDRESSES, WAIT, steps.RestartOutdated("ovs-ovn")), True),
        ((SET_ADDRESSES,), True),
        ((_UserStep(),), True),
    ],
    ids=["progress", "deletion", "other workload", "fixed timeout", "no wait", "user's step"],
)
def test_needs_all_workers_if_outcome_can_depend_on_them(plan_steps: tuple[steps.Step, ...], is_needed: bool) -> None:
    assert workers.needs_all_workers(plan_steps) is is_needed


@pytest.mark.slow
def test_timeout_that_only_whole_cluster_exceeds_fails_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(steps.RolloutStatus, "deadline", 60.0)
    plan, _ = plan_in_lab(Case(REPLACE, CLUSTER))
    timed = tuple(WAIT if isinstance(step, steps.RestartOutdated) else step for step in plan.steps)
    request = PlanRequest.from_fixed_plan(replace(plan, procedure="runbook", steps=timed))
    assert single_run.run(Case(request, build_cluster(3))).ends == ("done",)
    assert single_run.run(Case(request, build_cluster(40))).ends == ("stopped",)


PROCEDURES = """
from dataclasses import replace
from harness.procedures import membership, steps

def remove_after_counting(view, name, options):
    plan = membership.plan_removal(view, name, options)
    seconds = len(view.nodes) + len(view.pods_of("ovs"))
    return replace(plan, steps=(*plan.steps, steps.Sleep(seconds)))

def remove_and_cordon_workers(view, name, options):
    plan = membership.plan_removal(view, name, options)
    cordons = [steps.Cordon(node.name) for node in view.nodes if node.name.startswith("worker")]
    return replace(plan, steps=(*plan.steps, *cordons))
"""


@pytest.mark.parametrize(("function", "omitted"), [("remove_after_counting", 13), ("remove_and_cordon_workers", 0)])
def test_python_procedure_sees_all_workers(function: str, omitted: int, tmp_path: Path) -> None:
    (tmp_path / "worker_procedures.py").write_text(PROCEDURES)
    procedure = PythonProcedure("worker_procedures", function, str(tmp_path))
    case = Case(PlanRequest(str(procedure), "remove", THIRD, function=procedure), CLUSTER)
    plan, _ = plan_in_lab(case)
    assert count_omitted_workers(case) == omitted
    with simulate_all_workers():
        assert plan.digest == plan_in_lab(case)[0].digest


@pytest.fixture(scope="module")
def cluster_file(tmp_path_factory: pytest.TempPathFactory) -> str:
    folder = tmp_path_factory.mktemp("workers")
    (folder / "kubectl").mkdir()
    with closing(SimulatedExecutor(build_cluster(100))) as lab:
        lab.sleep(120)
        (folder / "cluster.txt").write_text(create_fake_kubectl(lab, folder / "kubectl").collect().stdout)
    return str(folder / "cluster.txt")


CHANGE = ("replace", THIRD, "--with", SPARE)
ONE_RUN = ("--runs", "1", "--jobs", "1")


@pytest.mark.slow
def test_rehearsal_reports_omitted_workers_and_has_digest_of_real_plan(cluster_file: str, tmp_path: Path) -> None:
    digest = json.loads(ovnswap("plan", *CHANGE, cluster_file, "-o", "json").stdout)["digest"]
    result = ovnswap("rehearse", *CHANGE, cluster_file, *ONE_RUN, "--report", str(tmp_path), "-o", "json")
    assert result.exit_code == ExitCode.OK, result.output
    data, receipt = json.loads(result.stdout), json.loads((tmp_path / "receipt.json").read_text())
    assert (data["omittedWorkers"], data["switchRestarts"]["withHandover"]) == (97, 104)
    assert (receipt["planDigest"], len(receipt["lab"]["nodes"])) == (digest, 104)
    for name in ("report.txt", "report.html"):
        assert "97 workers not simulated" in (tmp_path / name).read_text()


@pytest.mark.slow
def test_gate_reports_omitted_workers(cluster_file: str, tmp_path: Path) -> None:
    result = ovnswap("gate", "guarded:add", cluster_file, *ONE_RUN, "--replays", "0", "--report", str(tmp_path))
    assert result.exit_code == ExitCode.OK, result.output
    assert "97 workers not simulated" in result.stdout
    assert json.loads((tmp_path / "gate.json").read_text())["subjects"][0]["omittedWorkers"] == 97


@pytest.mark.slow
@pytest.mark.parametrize("form", ["sh", "md"])
def test_unedited_export_runs_without_most_workers(cluster_file: str, form: str, tmp_path: Path) -> None:
    export = tmp_path / f"plan.{form}"
    export.write_text(ovnswap("plan", *CHANGE, cluster_file, "-o", form).stdout)
    result = ovnswap("rehearse", str(export), cluster_file, "--no-faults")
    assert result.exit_code == ExitCode.OK, result.output
    assert "104 restarts with flow handover, 0 without, at most 1 at a time, derived for 97 workers" in result.stdout


@pytest.mark.slow
def test_json_of_single_run_counts_omitted_workers(cluster_file: str) -> None:
    result = ovnswap("rehearse", *CHANGE, cluster_file, "--no-faults", "-o", "json")
    assert json.loads(result.stdout)["omittedWorkers"] == 97


def test_edited_export_runs_with_all_workers() -> None:
    plan, _ = plan_in_lab(Case(REPLACE, CLUSTER))
    for exported_steps, omitted in ((plan.steps, 13), (plan.steps[1:], 0)):
        export = ExportedText("plan.sh", "", replace(plan, exported_steps=exported_steps), (), plan, members=3)
        assert count_omitted_workers(Case(REPLACE, CLUSTER, export=export)) == omitted


def test_gate_lints_against_whole_cluster() -> None:
    (subject,) = built_in_subjects("guarded:remove", (), CLUSTER, ("cluster.txt",))
    _, view = subject.plan(subject.default_cluster)
    assert {node.name for node in view.nodes} == set(CLUSTER.node_names())


def test_failed_run_on_large_cluster_can_be_replayed(tmp_path: Path) -> None:
    run = single_run.run(Case(DOCUMENTED, build_cluster(300), (PlannedFault.parse(f"2:before:node-loss@{SECOND}"),)))
    assert run.verdict is not Verdict.DONE
    save_records([(run, ReplayArguments(DOCUMENTED.subject))], tmp_path)
    record = find_record("", tmp_path)
    assert record.case.spec == run.case.spec
    assert single_run.run(record.case).digest == run.digest
