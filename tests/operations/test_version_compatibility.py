"""Tests for commands on a cluster whose pods only start if the leader of nb is in their NODE_IPS."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from ci.pinned import V1_16_2
from harness import executors
from harness.cluster import CENTRAL, Database, bootstrap_risk, health, nb_leader
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import CHART_V2_VERSION_COMPATIBILITY, ClusterSpec
from harness.errors import ExitCode
from harness.procedures.steps import RollNextPod
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(spares=1, versions=V1_16_2, version_compatibility=CHART_V2_VERSION_COMPATIBILITY)
LEADER, SECOND, THIRD, SPARE = SPEC.node_names()
REPLACE = ("replace", LEADER, "--with", SPARE, "--fewest-restarts")
"""The order in which a pod can lack the leader of nb."""
REMOVE = ("remove", LEADER)


@pytest.fixture
def operators(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Operators]:
    lab = executors.create("sim", SPEC)
    yield Operators(lab, tmp_path, monkeypatch)
    lab.close()


def members(operators: Operators) -> set[str]:
    view = operators.lab.view()
    assert health.all_problems(view) == []
    return set(map(view.name_at, health.member_hosts(view, Database.NB)))


def hang(operators: Operators, change: tuple[str, ...], seconds: float = 60.0) -> str:
    """Run ``change`` without moving the leader of nb until it times out on a crash-looping pod. Return its output."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(nb_leader, "is_required_at_start", lambda _view: False)
        patch.setattr(nb_leader, "_leader_that_causes_backoff", lambda _view, _database: None)
        patch.setattr(bootstrap_risk, "find_exposed_leaders", lambda *_: [])
        patch.setattr(RollNextPod, "deadline", seconds)
        result = operators.type("apply", *change, "--yes")
    assert result.exit_code == ExitCode.NEEDS_ATTENTION, result.output
    assert nb_leader.blocked_pods(operators.lab.view())
    return result.stderr


def test_apply_replaces_leader_from_saved_plan(operators: Operators, tmp_path: Path) -> None:
    path = tmp_path / "plan.json"
    path.write_text(operators.type("plan", *REPLACE, "-o", "json").stdout)
    result = operators.type("apply", str(path), "--yes")
    assert result.exit_code == ExitCode.OK, result.output
    assert members(operators) == {SECOND, THIRD, SPARE}
    assert not any(pod.restarts for pod in operators.lab.view().pods_of(CENTRAL))


def test_apply_shows_log_of_restarting_pod_and_status_names_cause(operators: Operators) -> None:
    assert "\n    ovn-nbctl: " in hang(operators, REPLACE)
    report = json.loads(operators.type("status", "-o", "json").stdout)
    assert report["findings"][0]["id"] == "nb-leader-not-listed"
    assert not any("plan repair" in finding["todo"] for finding in report["findings"])


@pytest.mark.parametrize(
    ("change", "command", "expected"),
    [
        (REPLACE, ("resume",), {SECOND, THIRD, SPARE}),
        (REMOVE, ("resume",), {SECOND, THIRD}),
        (REPLACE, ("abort", "--rollback"), {LEADER, SECOND, THIRD}),
        (REMOVE, ("abort", "--rollback"), {LEADER, SECOND, THIRD}),
    ],
)
def test_run_with_crash_looping_member_is_resumed_or_rolled_back(
    operators: Operators, change: tuple[str, ...], command: tuple[str, ...], expected: set[str]
) -> None:
    hang(operators, change)
    result = operators.type(*command, "--yes")
    assert result.exit_code == ExitCode.OK, result.output
    assert members(operators) == expected


def test_resume_finishes_if_joining_pod_is_in_backoff_after_manual_leadership_transfer(operators: Operators) -> None:
    hang(operators, REPLACE, seconds=400.0)
    operators.lab.move_leadership(Database.NB, LEADER)
    operators.lab.sleep(3)
    result = operators.type("resume", "--yes")
    assert result.exit_code == ExitCode.OK, result.output
    assert members(operators) == {SECOND, THIRD, SPARE}


def test_resume_accepts_joining_member_that_crashed(operators: Operators) -> None:
    operators.killed_at("confirm NODE_IPS", "apply", *REPLACE, "--yes")
    for _ in range(2):  # The kubelet only backs off from the second restart on.
        operators.lab.wait(lambda: operators.lab.inject(Fault(FaultKind.CRASH, (SPARE,))), 60, "the container")
        operators.lab.sleep(1)
    result = operators.type("resume", "--yes")
    assert result.exit_code == ExitCode.OK, result.output
    assert members(operators) == {SECOND, THIRD, SPARE}


def test_guide_replaces_leader_and_prints_transfer_command(operators: Operators) -> None:
    result = operators.type("guide", *REPLACE, stdin="r\n" * 40)
    assert result.exit_code == ExitCode.OK, result.output
    assert "  FIRST: " in result.stderr
    assert members(operators) == {SECOND, THIRD, SPARE}


@pytest.mark.parametrize("is_leader_unlisted", [True, False])
def test_guide_prints_transfer_command_when_operator_quits(
    operators: Operators, monkeypatch: pytest.MonkeyPatch, is_leader_unlisted: bool
) -> None:
    lab = operators.lab

    def has_new_node_taken_over() -> bool:
        if (leader := lab.view().leader(Database.NB)) is not None and leader[0] != SPARE:
            lab.move_leadership(Database.NB, leader[0])
            lab.sleep(30)
        return leader is not None and leader[0] == SPARE

    def quit_after_join(*_arguments: object, **_options: object) -> str:
        if SPARE not in members(operators):
            return "r"
        if is_leader_unlisted:
            lab.wait(has_new_node_taken_over, 600, "the new node to be the leader")
        return "q"

    monkeypatch.setattr("click.prompt", quit_after_join)
    result = operators.type("guide", *REPLACE)
    assert ("  FIRST: " in result.stderr.rpartition("stopped; ")[2]) == is_leader_unlisted, result.output
