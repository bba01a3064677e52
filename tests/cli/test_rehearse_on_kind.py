"""``ovnswap rehearse --backend kind``, with fake external programs and a simulated lab in place of the real pods."""

import json
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from click.testing import Result

from harness import executors
from harness.cluster import Database, health
from harness.cluster.faults import FaultKind
from harness.cluster.spec import TODAY
from harness.errors import BadInput, ExitCode, OvnswapError, StepFailed
from harness.executor import LabExecutor
from harness.executors.kind import host
from harness.procedures import steps
from harness.rehearsal.comparison import Aspect, find_disagreements, have_same_steps
from harness.rehearsal.verdict import Verdict
from harness.report.rehearsal.comparison import DISAGREEMENT_FLAG
from tests.support.cli import OLD_NODE, TEXT, error_of, ovnswap
from tests.support.kind.machine import FakeCluster, Machine, create_machine, replace_cluster
from tests.support.kind.substitute import substitute_kind

REMOVE = ("remove", OLD_NODE)
REPLACE = ("replace", OLD_NODE, "--with", "kube-ovn-control-plane4")
FIRST_NODE = "kube-ovn-control-plane"
RELEASES = [word for option in TODAY.options(ovs=False).items() for word in option]


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    return create_machine(tmp_path, monkeypatch)


@pytest.fixture(autouse=True)
def cluster(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> FakeCluster:
    return replace_cluster(monkeypatch)


def rehearse(*arguments: str) -> Result:
    return ovnswap("rehearse", *arguments, "--backend", "kind")


def read_cases(result: Result) -> list[dict[str, Any]]:
    return json.loads(result.stdout)["cases"]


def list_faults(lab: LabExecutor, kind: FaultKind) -> list[tuple[str, ...]]:
    return [fault.nodes for _, fault, changed in lab.fired() if fault.kind is kind and changed]


def find_kick(*arguments: str) -> int:
    """Return the number of the step that kicks the old node from nb, according to ``ovnswap plan``."""
    plan = json.loads(ovnswap("plan", *arguments, "--backend", "sim", "-o", "json").stdout)
    return next(number for number, step in enumerate(plan["steps"], 1) if step["step"] == "Remove")


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (REMOVE, "--runs N"),
        ((*REMOVE, "--runs", "2", "--report", "out"), "--report"),
        ((*REMOVE, "--runs", "2", "--no-faults"), "--runs"),
        ((*REMOVE, "--runs", "2", "--faults", "crash,disk-full"), "disk-full"),
        ((*REMOVE, "--at", "3:before:slow-disk@nb-leader"), "slow-disk"),
        ((*REMOVE, "--at", "3:elected:crash@nb-leader"), "3:elected"),
        ((*REMOVE, "--at", "3:before:crash@elsewhere"), "elsewhere"),
        ((*REMOVE, "--at", "99:before:crash@nb-leader"), "step 99"),
        ((*REMOVE, "--no-faults", "--members", "5"), "4 nodes"),
        ((*REMOVE, "--no-faults", "--initial-fault", f"node-deleted@{OLD_NODE}"), "node-deleted"),
        (("remove", "elsewhere", "--no-faults"), "elsewhere"),
    ],
)
def test_rehearse_rejects_unsupported_input_before_creating_cluster(cluster, arguments, expected: str) -> None:
    assert expected in str(error_of(rehearse(*arguments), BadInput))
    assert cluster.events == []


def test_keep_cluster_requires_kind() -> None:
    assert "--keep-cluster" in str(error_of(ovnswap("rehearse", *REMOVE, "--keep-cluster"), BadInput))


def test_rehearse_reports_missing_requirement_before_creating_cluster(cluster: FakeCluster, monkeypatch) -> None:
    monkeypatch.setattr(executors, "unavailable_reason", {"kind": "lacks Docker"}.get)
    assert "lacks Docker" in str(error_of(rehearse(*REMOVE, "--no-faults"), BadInput))
    assert cluster.events == []


@pytest.mark.slow
def test_rehearse_injects_fault_on_matching_lab_node_and_deletes_cluster(cluster: FakeCluster, monkeypatch) -> None:
    labs = substitute_kind(monkeypatch)
    fault = "4:before:pause@kube-ovn-control-plane3"
    result = rehearse(*REPLACE, "--at", fault, "-o", "json")
    assert result.exit_code == ExitCode.OK, result.output
    (case,), (lab,) = read_cases(result), labs
    assert list_faults(lab, FaultKind.PAUSE) == [("fake-worker2",)]
    assert [node.name for node in lab.view().labelled()] == ["fake-control-plane", "fake-worker2", "fake-worker3"]
    assert (case["predicted"]["ends"], case["actual"]["ends"], case["disagreements"]) == ("done", "done", [])
    assert case["replay"].endswith(f"--backend kind --at {fault}")
    assert result.stderr.index("expected time") < result.stderr.index("creating cluster")
    assert cluster.events == ["create", "delete"]


@pytest.mark.slow
def test_rehearse_moves_fault_to_same_step_if_lab_needs_other_plan(cluster: FakeCluster, monkeypatch) -> None:
    substitute_kind(monkeypatch, extra_workloads=True)  # Updating another client adds two steps before the kick.
    requested = find_kick(*REPLACE, *RELEASES)
    fault = f"{requested}:before:crash@nb-leader"
    (case,) = read_cases(rehearse(*REPLACE, "--at", fault, "--keep-cluster", "-o", "json"))
    for run in (case["predicted"], case["actual"]):
        events = [event["what"] for event in run["story"]]
        before_fault = events[next(index for index, event in enumerate(events) if "killed" in event) - 1]
        assert before_fault == f"step {requested + 2}: remove 172.19.0.4 from nb"
    assert cluster.events == ["create"]


@pytest.mark.slow
def test_rehearse_translates_saved_plan_and_cluster_file(tmp_path: Path, monkeypatch) -> None:
    labs = substitute_kind(monkeypatch)
    files = TEXT[1::2]
    plan = tmp_path / "plan.json"
    plan.write_text(ovnswap("plan", *REMOVE, *files, "-o", "json").stdout, encoding="utf-8")
    result = rehearse(str(plan), *files, "--no-faults", "-o", "json")
    assert result.exit_code == ExitCode.OK, result.output
    removed = json.loads(result.stdout)["nodes"][OLD_NODE]
    members = {node.name for node in labs[0].view().labelled()}
    assert members == {"fake-control-plane", "fake-worker", "fake-worker2"} - {removed}
    assert len(members) == 2


@pytest.mark.slow
def test_rehearse_gives_lab_same_leader_as_prediction(monkeypatch) -> None:
    def move_leader(lab: LabExecutor) -> None:
        lab.move_leadership(Database.NB, "fake-control-plane")
        lab.sleep(10)
        assert not health.all_problems(lab.view())
        assert lab.view().leader(Database.NB)[0] != "fake-control-plane"

    labs = substitute_kind(monkeypatch, prepare=move_leader)
    (case,) = read_cases(rehearse(*REMOVE, "--at", "1:before:crash@nb-leader", "-o", "json"))
    assert case["sameLeaders"]
    assert list_faults(labs[0], FaultKind.CRASH) == [("fake-control-plane",)]


@pytest.mark.slow
@pytest.mark.parametrize("newest", ["fake-worker", "fake-worker2"])
def test_rehearse_restarts_pods_of_lab_in_same_order_as_prediction(newest: str, monkeypatch) -> None:
    """Otherwise, a fault that is meant for a running member can hit the one that is restarting, and cost nothing."""

    def restart_pod(lab: LabExecutor) -> None:
        lab.sleep(600)
        lab.delete_pod(lab.view().central_pod(newest).name)
        lab.sleep(120)

    substitute_kind(monkeypatch, prepare=restart_pod)
    change = ("replace", FIRST_NODE, "--with", "kube-ovn-control-plane4")
    (case,) = read_cases(rehearse(*change, "--at", "10:tolerance=0:pause@kube-ovn-control-plane3", "-o", "json"))
    for run in (case["predicted"], case["actual"]):
        assert any("nb lost quorum" in event["what"] for event in run["story"])


@pytest.mark.slow
def test_rehearse_notes_different_target_role_if_leadership_cannot_be_moved(monkeypatch) -> None:
    def pin_other_leaders(lab: LabExecutor) -> None:
        for database in Database:
            lab.move_leadership(database, "fake-control-plane")
        lab.sleep(10)
        lab.move_leadership = lambda database, node: None
        lab.choose_leader = lambda node, databases: None

    substitute_kind(monkeypatch, prepare=pin_other_leaders)
    result = rehearse("add", "kube-ovn-control-plane4", "--at", f"1:before:crash@{FIRST_NODE}")
    leaders_note, role_note = [line for line in result.stdout.splitlines() if line.strip().startswith("note:")]
    assert "leaders" in leaders_note
    assert role_note.index("leader") < role_note.index("follower")


@pytest.mark.slow
def test_rehearse_flags_rerun_that_simulator_did_not_predict(monkeypatch) -> None:
    def reject_first_kick(lab: LabExecutor) -> None:
        kick = lab.kick

        def reject(*arguments: object, **options: object) -> None:
            lab.kick = kick
            raise StepFailed("the exec was rejected")

        lab.kick = reject

    substitute_kind(monkeypatch, prepare=reject_first_kick)
    result = rehearse(*REMOVE, "--no-faults")
    (flagged,) = [line for line in result.stdout.splitlines() if line.endswith(DISAGREEMENT_FLAG)]
    assert flagged.split()[1:-1] == ["done", "stopped,", "done"]
    assert result.exit_code == ExitCode.OK


def test_plans_agree_if_only_real_plan_moves_monitor() -> None:
    simulated = [steps.Remove(Database.NB, "10.0.0.1")]
    assert have_same_steps(simulated, [steps.Remove(Database.NB, "10.0.0.2"), steps.MoveMonitor("old")])
    assert not have_same_steps(simulated, [steps.Remove(Database.SB, "10.0.0.1")])


@pytest.mark.parametrize(
    ("predicted", "actual", "agrees"), [(1.5, 9.0, True), (7.0, 16.1, False), (25.0, 6.0, False), (60.0, 85.0, True)]
)
def test_durations_disagree_only_beyond_timing_noise(predicted: float, actual: float, agrees: bool) -> None:
    def summarize(seconds: float) -> Any:
        return SimpleNamespace(
            verdict=Verdict.DONE, ends=("done",), stalls=(0.0, seconds), without=seconds, unobserved=0.0
        )

    expected = () if agrees else (Aspect.SB_STALL, Aspect.NO_QUORUM)
    assert find_disagreements(summarize(predicted), summarize(actual)) == expected


@pytest.mark.slow
def test_rehearse_fails_if_real_run_loses_acknowledged_write(monkeypatch) -> None:
    def lose_rows(lab: LabExecutor) -> None:
        lab.rows = lambda database, node: frozenset()

    substitute_kind(monkeypatch, prepare=lose_rows)
    result = rehearse(*REMOVE, "--no-faults", "-o", "json")
    (case,) = read_cases(result)
    assert (result.exit_code, case["predicted"]["ends"], case["actual"]["ends"]) == (ExitCode.FAILED, "done", "unsafe")
    assert "outcome" in case["disagreements"]


@pytest.mark.slow
def test_runs_chooses_different_faults_by_damage_and_continues_after_lab_error(machine, monkeypatch) -> None:
    def break_first_lab(lab: LabExecutor) -> None:
        def fail() -> None:
            raise OvnswapError("the API server is unreachable")

        if len(labs) == 1:
            lab.client = fail

    machine.set_inotify_limits(128, 8192)
    labs = substitute_kind(monkeypatch, prepare=break_first_lab)
    result = rehearse(*REMOVE, "--runs", "2", "--faults", "lost-answer,restart", "-o", "json")
    worst, mildest = read_cases(result)
    assert "restart" in worst["faults"][0]
    assert worst["predicted"]["secondsWithoutMajority"] > 0
    assert not worst["faults"][0].endswith(f"@{FIRST_NODE}"), "this is the only control plane"
    assert (worst["actual"], worst["error"]) == (None, "the API server is unreachable")
    assert "lost-answer" in mildest["faults"][0]
    assert mildest["actual"]["ends"] == "done"
    assert result.exit_code == ExitCode.INCONCLUSIVE


@pytest.mark.slow
def test_rehearse_refuses_to_stop_only_control_plane(machine: Machine, cluster: FakeCluster) -> None:
    machine.set_inotify_limits(128, 8192)
    error = error_of(rehearse(*REMOVE, "--at", "1:before:pause@nb-leader"), BadInput)
    assert FIRST_NODE in error.seen
    assert host.RAISE_LIMITS_COMMAND in error.todo
    assert cluster.events == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("error", "exit_code"),
    [(KeyboardInterrupt(), ExitCode.INTERRUPTED), (OvnswapError("no image"), ExitCode.INCONCLUSIVE)],
)
def test_rehearse_reports_and_deletes_cluster_if_installation_stops(cluster, monkeypatch, error, exit_code) -> None:
    def fail(lab: LabExecutor) -> None:
        lab.close()
        raise error

    labs = substitute_kind(monkeypatch, prepare=fail)
    result = rehearse(*REMOVE, "--runs", "2", "--faults", "lost-answer")
    assert result.exit_code == exit_code
    assert "verdict: inconclusive: 0 of 2" in result.stdout
    assert len(labs) == 1
    assert cluster.events == ["create", "delete"]


def test_rehearse_warns_if_lab_runs_unexamined_release(monkeypatch) -> None:
    substitute_kind(monkeypatch)
    result = rehearse(*REMOVE, "--no-faults", "--kube-ovn", "v1.16.40")
    assert result.stdout.splitlines()[-2] == "warning: ovnswap has not been checked against Kube-OVN v1.16.40"
    assert result.exit_code == ExitCode.OK


@pytest.mark.parametrize(("arguments", "variable"), [(["--kube-ovn", "v1.15.20"], ""), ([], "v1.15.20")])
def test_rehearse_stops_if_requested_release_is_unavailable(machine, cluster, monkeypatch, arguments, variable) -> None:
    machine.write("offline")
    monkeypatch.setenv("LAB_RELEASE", variable)
    assert "v1.15.20" in str(error_of(rehearse(*REMOVE, "--no-faults", *arguments), BadInput))
    assert cluster.events == []


@pytest.mark.slow
def test_offline_rehearsal_and_its_replay_report_emulated_release(machine: Machine, monkeypatch) -> None:
    machine.write("offline")
    substitute_kind(monkeypatch)
    (case,) = read_cases(rehearse(*REMOVE, "--no-faults", "-o", "json"))
    result = ovnswap(*case["replay"].split()[1:])
    assert result.exit_code == ExitCode.OK, result.output
    assert "emulated Kube-OVN v1." in result.stdout
