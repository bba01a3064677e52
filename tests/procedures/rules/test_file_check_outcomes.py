"""Test what each route does with a leader's damaged file, and with a file check that does not finish.

``test_safety_rules.py`` shows that no route transfers leadership from a damaged leader. These tests add the harmless
counterparts, and follow the advice that a route prints when it stops.
"""

import json
import re
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from harness.cluster import DATABASES, Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.emulator.nodes.containers import Containers
from harness.errors import ExitCode, NothingToDo, Refused, StepFailed
from harness.executors.sim.elections import transfer_leadership_to
from harness.export.script import render_script
from harness.procedures.diagnosis.conditions import symptoms
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.rules.catalogue import Route
from harness.procedures.steps import Remove, RemoveStale, RollNextPod, Step
from harness.procedures.steps.nodes import add_file_damage
from harness.procedures.steps.transfer import postpone_slow_transfers, request_transfer
from harness.runner import Runner
from harness.runner.bootstrap_snapshots import compact_bootstrap_snapshots
from harness.tape import Tape
from tests.support.cli import error_of
from tests.support.messages import mentions
from tests.support.operations.operators import Operators
from tests.support.safety_rules import routes
from tests.support.safety_rules.disturbances import HarmCheck, damage_leader, watch_transfers_of_leader
from tests.support.safety_rules.routes import OPERATORS, Task
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab
from tests.support.truth.terminal import Terminal

pytestmark = pytest.mark.slow

NB, SB = DATABASES
AFFECTED = ClusterSpec(spares=1, versions=Versions((1, 34), "v1.16.2", "3.5.4"))
UNAFFECTED = replace(AFFECTED, versions=Versions((1, 34), "v1.16.3", "3.5.4"))
OLD, B, C, NEW = AFFECTED.node_names()
REPLACE = ("apply", "replace", OLD, "--with", NEW, "--yes", "--no-write-probe")
CAUSE = "virtual memory exhausted"


@pytest.fixture
def lab(request: pytest.FixtureRequest) -> Iterator[Lab]:
    with closing(Lab(getattr(request, "param", AFFECTED), Tape(seed=21))) as lab:
        lab.sleep(30.0)
        yield lab


def run_until(lab: Lab, step_type: type[Step], directory: Path) -> Task:
    """Run the replacement of the old node up to the first step of ``step_type``, and return that step as a task."""
    view = lab.view()
    plan = build_plan(PlanRequest("guarded", "replace", OLD, NEW, fewest_restarts=True), view, lab.files)
    number = next(number for number, step in enumerate(plan.steps, 1) if isinstance(step, step_type))
    Runner(lab, replace(plan, steps=plan.steps[: number - 1])).run()
    return Task(lab, plan, view, range(number, number + 1), 900.0, directory)


def run_script(task: Task, name: str, *, before: str = "true") -> tuple[int, str]:
    """Run the task's step of plan.sh after the command ``before``. Return the exit code and the output."""
    (directory := task.directory / name).mkdir()
    script = render_script(task.plan, task.plan.forecast(task.view), task.view)
    end = re.search(rf"(?m)^(?:phase {task.numbers.stop} |# {task.numbers.stop}\. )", script)
    (directory / "plan.sh").write_text(script[: end.start()])
    with Terminal(task.lab, directory) as terminal:
        code = terminal.run(["sh", "-c", f"{before}\nsh plan.sh {task.numbers.start}"])
    return code, terminal.screen


def exhaust_memory(monkeypatch: pytest.MonkeyPatch, *nodes: str) -> None:
    """Make each check of the sb file on ``nodes`` abort, in any pod."""
    open_shell = Containers.container_shell

    def open_limited_shell(self, pod, container):
        shell = open_shell(self, pod, container)
        tool = shell.programs["ovsdb-tool"]

        async def run(call):
            is_check = "check-cluster" in call.words and call.words[-1].endswith(SB.file)
            return call.fail(CAUSE, 134) if is_check else await tool(call)

        if pod["spec"]["nodeName"] in nodes:
            shell.programs = {**shell.programs, "ovsdb-tool": run}
        return shell

    monkeypatch.setattr(Containers, "container_shell", open_limited_shell)


def elect_member_with_gap(lab: Lab, node: str) -> HarmCheck:
    """Fill the disk of ``node`` briefly while it follows, then make it the leader. Return a check for its transfers."""
    for database in DATABASES:
        lab.wait(partial(transfer_leadership_to, lab.machines, database, B), 60.0, "another leader")
        lab.sleep(40.0)
    client = lab.client()
    client.start()
    for kind in (FaultKind.DISK_FULL, FaultKind.MEND):
        assert lab.inject(Fault(kind, (node,)))
        lab.sleep(6.0)
    client.stop()
    has_transferred = watch_transfers_of_leader(lab, node)
    assert all(lab.file_damage(database, node) for database in DATABASES)
    return has_transferred


def is_member(lab: Lab, node: str) -> bool:
    return bool(lab.view().leader(NB)[1].entry_at(lab.spec.address(node)))


def read_warnings(operators: Operators) -> list[str]:
    lines = (line for path in operators.state.glob("**/journal.jsonl") for line in path.read_text().splitlines())
    return [event["seen"] for event in map(json.loads, lines) if event["event"] == "warning"]


def run_quoted_commands(lab: Lab, advice: str) -> None:
    commands = re.findall(r"`(kubectl [^`]*)`", advice)
    assert commands
    assert all(run_command(lab, command).code == 0 for command in commands)


# -- A leader's files --


@pytest.mark.parametrize("route", Route, ids=lambda route: route.name.lower())
@pytest.mark.parametrize(
    ("lab", "prepare"),
    [(AFFECTED, watch_transfers_of_leader), (UNAFFECTED, damage_leader)],
    ids=["intact", "no-restart-in-release"],
    indirect=["lab"],
)
def test_old_leader_transfers_if_no_damaged_file_can_be_loaded(lab: Lab, prepare, route: Route, tmp_path: Path) -> None:
    task = run_until(lab, RollNextPod, tmp_path)
    has_transferred = prepare(lab, OLD)
    assert OPERATORS[route](task)
    assert has_transferred()


def test_replacement_resumes_after_printed_compaction_of_damaged_leader(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    operators, checks = Operators(lab, tmp_path, monkeypatch), list[HarmCheck]()
    # The preflight checks would refuse earlier damage.
    operators.before("pause", lambda: checks or checks.append(elect_member_with_gap(lab, OLD)))
    error = error_of(operators.type(*REPLACE), StepFailed)
    assert not checks[0]()
    run_quoted_commands(lab, error.todo)
    result = operators.type("resume", *REPLACE[-2:])
    assert result.exit_code == ExitCode.OK, result.output
    assert (is_member(lab, OLD), is_member(lab, NEW)) == (False, True)


def test_printed_compaction_makes_repair_of_damaged_leader_unnecessary(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    operators, has_transferred = Operators(lab, tmp_path, monkeypatch), elect_member_with_gap(lab, OLD)
    command = ("apply", "repair", OLD, *REPLACE[-2:])
    error_of(operators.type(*command), Refused)
    checks = json.loads(operators.type("plan", "repair", OLD, "-o", "json").stdout)["checks"]
    commands = [line for check in checks if check["id"] == "file-check-failed" for line in check["commands"]]
    assert commands
    assert all(run_command(lab, line).code == 0 for line in commands if "compact" in line)
    error_of(operators.type(*command), NothingToDo)
    assert not has_transferred()
    assert not any(lab.file_damage(database, OLD) for database in DATABASES)
    assert operators.type("status").exit_code == ExitCode.OK


def test_script_continues_after_printed_compaction_of_damaged_leader(lab: Lab, tmp_path: Path) -> None:
    task = run_until(lab, RollNextPod, tmp_path)
    has_transferred, compaction = elect_member_with_gap(lab, OLD), "true"
    for database in DATABASES:  # The script reports one file at a time.
        code, screen = run_script(task, database.value, before=compaction)
        assert (code, has_transferred()) == (1, False)
        compaction = re.search(r"NOT DONE: .*?(if \[.*)", screen)[1].strip()
    code, screen = run_script(task, "last", before=compaction)
    assert code == 0, screen
    assert has_transferred()


@pytest.mark.parametrize("route", Route, ids=lambda route: route.name.lower())
def test_repair_does_not_make_damaged_leader_transfer(
    lab: Lab, route: Route, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    has_transferred = damage_leader(lab, OLD)
    # Only the view of a real cluster contains the result of a file check.
    read_view = lab.view
    monkeypatch.setattr(lab, "view", lambda: add_file_damage(lab, read_view()))
    view = lab.view()
    with monkeypatch.context() as patch:  # Get the plan that is allowed if the member is elected only afterwards.
        patch.setattr(symptoms, "can_repair_restart_leader", lambda *_: False)
        plan = build_plan(PlanRequest("guarded", "repair", OLD), view, lab.files)
    number = next(number for number, step in enumerate(plan.steps, 1) if isinstance(step, RemoveStale))
    assert not OPERATORS[route](Task(lab, plan, view, range(number, number + 1), 300.0, tmp_path))
    assert not has_transferred()


@pytest.mark.parametrize("lab", [replace(AFFECTED, members=5, spares=0)], indirect=True, ids=["five"])
def test_optional_transfer_between_kicks_is_skipped_instead_of_failing(lab: Lab) -> None:
    has_transferred = damage_leader(lab, B)
    Remove(NB, lab.spec.address(OLD)).act(lab, replace(lab.view(), pods=()))  # Without pods, no file is checked.
    lab.sleep(2.0)
    with pytest.warns(RuntimeWarning, match=B):
        assert not request_transfer(lab, lab.view(), NB)
    with pytest.raises(StepFailed):
        request_transfer(lab, lab.view(), NB, is_required=True)
    assert not has_transferred()


def test_only_required_transfer_runs_while_rollout_awaits_its_pause(lab: Lab) -> None:
    with postpone_slow_transfers():
        assert not request_transfer(lab, lab.view(), NB)
        assert request_transfer(lab, lab.view(), NB, is_required=True)
    lab.sleep(60.0)
    assert request_transfer(lab, lab.view(), NB)


# -- A check that does not finish --


@pytest.mark.parametrize("command", [REPLACE, ("resume", *REPLACE[-2:])], ids=["apply", "resume"])
def test_apply_keeps_old_member_until_unverified_files_are_accepted(
    lab: Lab, command: tuple[str, ...], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    operators = Operators(lab, tmp_path, monkeypatch)
    exhaust_memory(monkeypatch, B, C)
    error = error_of(operators.type(*REPLACE), StepFailed)
    assert mentions(error.seen, B, C, CAUSE)
    options = re.search(r"`(--.*)`", error.todo)[1].split()
    error_of(operators.type(*command, *options[:2]), StepFailed)  # This accepts only one of the two nodes.
    assert is_member(lab, OLD)
    result = operators.type(*command, *options)
    assert result.exit_code == ExitCode.OK, result.output
    assert not is_member(lab, OLD)


def test_rollback_of_replacement_accepts_unverified_file(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    operators = Operators(lab, tmp_path, monkeypatch)
    exhaust_memory(monkeypatch, B)
    options = re.search(r"`(--.*)`", error_of(operators.type(*REPLACE), StepFailed).todo)[1].split()
    result = operators.type("abort", "--rollback", *REPLACE[-2:], *options)
    assert result.exit_code == ExitCode.OK, result.output
    assert (is_member(lab, OLD), is_member(lab, NEW)) == (True, False)


@pytest.mark.parametrize("nodes", [(B, C, NEW), ()], ids=["unverified", "verified"])
def test_apply_replaces_dead_node_and_warns_about_unverified_files(
    lab: Lab, nodes: tuple[str, ...], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab.inject(Fault(FaultKind.NODE_DOWN, (OLD,)))
    lab.sleep(90.0)
    operators = Operators(lab, tmp_path, monkeypatch)
    exhaust_memory(monkeypatch, *nodes)
    result = operators.type(*REPLACE)
    assert result.exit_code == ExitCode.OK, result.output
    warnings = read_warnings(operators)
    assert {node for node in (B, C, NEW) for warning in warnings if mentions(warning, node)} == set(nodes)
    assert all(mentions(warning, SB.file, CAUSE) and warning in result.output for warning in warnings)


def test_apply_reports_file_that_was_damaged_after_old_member_stopped(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    operators = Operators(lab, tmp_path, monkeypatch)
    compact_bootstrap_snapshots(lab, lab.view())  # A later compaction would rewrite the file.
    operators.before("kick", lambda: lab.inject(Fault(FaultKind.SB_DAMAGED, (C,))))
    result = operators.type("apply", "remove", OLD, *REPLACE[-2:])
    assert result.exit_code == ExitCode.OK, result.output
    assert mentions(read_warnings(operators)[-1], C, "ovnswap verify")
    verified = operators.type("verify")
    assert verified.exit_code != ExitCode.OK
    assert "ovsdb-server/compact" in verified.output


def test_guide_prints_warning_of_step_that_it_runs(lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    operators = Operators(lab, tmp_path, monkeypatch)
    operators.before("pause", lambda: exhaust_memory(monkeypatch, B))  # The preflight checks have passed by then.
    # A file is checked again only if it has changed. In this order, the join changes it before the restarts.
    result = operators.type("guide", "add", NEW, "--fewest-restarts", stdin="r\n" * 40)
    assert result.exit_code == ExitCode.OK, result.output
    assert any(mentions(line, "warning", B, CAUSE) for line in result.output.splitlines())


def test_script_warns_about_unverified_leader_and_transfers(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    task = run_until(lab, RollNextPod, tmp_path)
    has_transferred = watch_transfers_of_leader(lab, OLD)
    exhaust_memory(monkeypatch, OLD)
    code, screen = run_script(task, "first")
    assert (code, has_transferred()) == (0, True)
    assert any(mentions(line, "warning", OLD, SB.file, CAUSE) for line in screen.splitlines())


def test_script_keeps_old_member_until_unverified_files_are_accepted(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    task, exports = run_until(lab, Remove, tmp_path), ["true"]
    exhaust_memory(monkeypatch, B, C)
    for name in ("first", "second"):
        code, screen = run_script(task, name, before="\n".join(exports))
        assert (code, is_member(lab, OLD)) == (1, True)
        assert mentions(screen, SB.file, CAUSE)
        exports.append(re.search(r"export OVNSWAP_ACCEPT_FINDING=.*", screen)[0].strip())
    code, screen = run_script(task, "third", before="\n".join(exports))
    assert (code, is_member(lab, OLD)) == (0, False), screen


@pytest.mark.parametrize("route", [Route.COMMANDS, Route.GUIDE], ids=lambda route: route.name.lower())
def test_printed_check_stops_and_names_unverified_file(
    lab: Lab, route: Route, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    task, outputs = run_until(lab, Remove, tmp_path), list[str]()
    exhaust_memory(monkeypatch, B)

    def record(*arguments):
        outputs.append((result := run_command(*arguments)).out)
        return result

    monkeypatch.setattr(routes, "run_command", record)
    assert not OPERATORS[route](task)
    assert mentions(outputs[-1], B, "sb", CAUSE)
    assert is_member(lab, OLD)
