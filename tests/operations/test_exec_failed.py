"""Tests for commands on a healthy cluster in which exec fails."""

import json
import math
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from harness.cluster import DATABASES, Report
from harness.errors import ExitCode
from harness.executors.kube import ovsdb_commands, pod_exec
from harness.executors.kube.pod_exec import ExecOutcome, ExecResult
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.diagnosis.conditions import access
from harness.procedures.steps import Backup, StopCentral
from harness.procedures.steps.base import set_origin
from tests.support.operations.backend_adapter import finished_job, lab  # noqa: F401
from tests.support.operations.operators import Operators
from tests.support.status_errors import STOPPED, UNKNOWN
from tests.support.views import A, B, C, healthy

pytestmark = pytest.mark.slow

ERROR = "exec: admission webhook NO-EXEC denied the request"
DENIED = ExecResult(ExecOutcome.NOT_STARTED, None, b"", b"", ERROR)
Blocker = Callable[..., Operators]


@pytest.fixture
def block_exec(lab: SimulatedExecutor, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Blocker:  # noqa: F811
    """Return a function that makes every exec on the given nodes end with ``result`` for ``seconds``."""

    def block(*nodes: str, result: ExecResult = DENIED, seconds: float = math.inf) -> Operators:
        operators = Operators(lab, tmp_path, monkeypatch)
        run, end = pod_exec.ExecJob, lab.now() + seconds

        def job(api: Any, place: pod_exec.ContainerRef, command: Sequence[str], *rest: Any) -> Any:
            is_blocked = lab.now() < end and lab.kube.pods[place.pod].node in nodes
            return finished_job(result) if is_blocked else run(api, place, command, *rest)

        for module in (pod_exec, ovsdb_commands):
            monkeypatch.setattr(module, "ExecJob", job)
        return operators

    return block


def findings(operators: Operators) -> list[dict[str, Any]]:
    """Return the findings of ``ovnswap status`` that block changes."""
    report = json.loads(operators.type("status", "-o", "json").stdout)
    return [finding for finding in report["findings"] if finding["verdict"] == "refused"]


@pytest.mark.parametrize("verdict", [ExecOutcome.NOT_STARTED, ExecOutcome.BROKEN, ExecOutcome.TIMEOUT])
def test_status_reports_unknown_state_and_error_if_exec_fails_everywhere(
    block_exec: Blocker, verdict: ExecOutcome
) -> None:
    operators = block_exec(A, B, C, result=ExecResult(verdict, None, b"", b"", ERROR))
    (finding,) = findings(operators)
    assert (finding["id"], finding["why"]) == ("exec-failed", ERROR)
    result = operators.type("status", "--exit-code")
    assert result.exit_code == ExitCode.REFUSED
    assert "NO-EXEC" in result.stdout
    assert "recover" not in result.stdout


@pytest.mark.parametrize("command", [("apply", "recover", "-y"), ("apply", "remove", C, "-y"), ("plan", "recover")])
def test_plan_is_refused_with_error_if_exec_fails_everywhere(
    lab: SimulatedExecutor,  # noqa: F811
    block_exec: Blocker,
    command: tuple[str, ...],
) -> None:
    before = set(lab.kube.pods)
    result = block_exec(A, B, C).type(*command)
    assert result.exit_code == ExitCode.REFUSED
    assert "NO-EXEC" in result.output
    assert "ovnswap apply recover" not in result.output
    assert set(lab.kube.pods) == before


def test_refusal_ends_when_exec_is_allowed_again(lab: SimulatedExecutor, block_exec: Blocker) -> None:  # noqa: F811
    operators = block_exec(A, B, C, seconds=600)
    assert operators.type("check", "remove", C).exit_code == ExitCode.REFUSED
    lab.sleep(600)
    assert operators.type("check", "remove", C).exit_code == ExitCode.OK


def test_status_does_not_report_lost_quorum_if_only_follower_is_queried(
    lab: SimulatedExecutor,  # noqa: F811
    block_exec: Blocker,
) -> None:
    leaders = {lab.view().leader(database)[0] for database in DATABASES}
    follower = min({A, B, C} - leaders)
    assert [finding["id"] for finding in findings(block_exec(*{A, B, C} - {follower}))] == ["exec-failed"]


def test_status_names_only_affected_node_if_leaders_are_queried(
    lab: SimulatedExecutor,  # noqa: F811
    block_exec: Blocker,
) -> None:
    follower = min({A, B, C} - {lab.view().leader(database)[0] for database in DATABASES})
    (finding,) = findings(block_exec(follower))
    assert (finding["id"], finding["hosts"]) == ("exec-failed", [lab.view().node(follower).address])


def test_state_is_not_unknown_if_exec_fails_only_on_nodes_that_are_not_ready_or_gone() -> None:
    view = healthy(3).view()
    reports = tuple(Report(report.node, report.database, None, ERROR, query_failed=True) for report in view.reports)
    view = replace(view, reports=reports, nodes=tuple(replace(node, ready=node.name != A) for node in view.nodes))
    assert access.unknown_state(view, lost_nodes=[B]) is not None
    assert access.unknown_state(view, lost_nodes=[B, view.node(C).address]) is None


@pytest.mark.parametrize(
    "result",
    [
        ExecResult(ExecOutcome.NONZERO, 1, b"", STOPPED["killed"].encode(), "exit code 1"),
        ExecResult(ExecOutcome.NOT_STARTED, None, b"", b"", "container not found", container_stopped=True),
    ],
)
def test_status_reports_unresponsive_servers_if_exec_shows_they_are_down(
    block_exec: Blocker, result: ExecResult
) -> None:
    assert [finding["id"] for finding in findings(block_exec(A, B, C, result=result))] == ["no-answer"]


@pytest.mark.parametrize("everywhere", [True, False])
def test_resume_waits_until_exec_works_again(
    lab: SimulatedExecutor,  # noqa: F811
    block_exec: Blocker,
    everywhere: bool,
) -> None:
    (follower,) = {A, B} - {lab.view().leader(database)[0] for database in DATABASES}
    block_exec().killed_at("scale", "apply", "remove", C, "--yes", "--no-write-probe")
    result = block_exec(*((A, B, C) if everywhere else (follower,)), seconds=20).type(
        "resume", "--yes", "--no-write-probe"
    )
    assert result.exit_code == ExitCode.OK, result.output


SOCKET_DENIED = ExecResult(ExecOutcome.NONZERO, 1, b"", UNKNOWN["denied"].encode(), "exit code 1")


@pytest.mark.parametrize("nodes", [(A, B), (A, B, C), (C,)])
def test_denied_socket_is_unknown_state_that_blocks_changes(block_exec: Blocker, nodes: tuple[str, ...]) -> None:
    operators = block_exec(*nodes, result=SOCKET_DENIED)
    (finding,) = findings(operators)
    assert (finding["id"], finding["todo"]) == ("exec-failed", access.SOCKET_ADVICE)
    assert finding["why"] == UNKNOWN["denied"].splitlines()[-1]
    for command in (("repair", nodes[0]), ("remove", B)):
        assert operators.type("plan", *command).exit_code == ExitCode.REFUSED


@pytest.mark.parametrize(("name", "is_stopped"), [("killed", True), ("denied", False), ("timeout", False)])
def test_recovery_steps_proceed_only_if_servers_are_known_to_be_stopped(name: str, is_stopped: bool) -> None:
    view = healthy(3).view()
    result = ExecResult(ExecOutcome.NONZERO, 1, b"", (STOPPED | UNKNOWN)[name].encode(), "exit code 1")
    reports = (ovsdb_commands.to_report(report.node, report.database, result) for report in view.reports)
    view = replace(view, reports=tuple(reports))
    assert (StopCentral(("nb",), ()).blocked(view) is None) is is_stopped
    backup = Backup(DATABASES[0], A)
    set_origin(backup, None)  # Only the backups of ovnswap's own recovery are skipped.
    assert backup.satisfied(view) is is_stopped
