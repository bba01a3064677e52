"""Run the fixes that plan.sh prints when it stops, and the commands that ``status`` offers after an export."""

import re
import shlex
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.cluster import run_record
from harness.errors import ExitCode
from harness.procedures.request import PlanRequest, build_plan
from harness.tape import Tape
from tests.support.operations.operators import Operators
from tests.support.safety_rules.disturbances import SPEC
from tests.support.safety_rules.routes import Task, run_runbook
from tests.support.truth.advice_follower import parse_command
from tests.support.truth.console import ShellResult, run_command
from tests.support.truth.environment import CliEnvironment
from tests.support.truth.lab import Lab
from tests.support.truth.printed_commands import (
    CENTRAL,
    YES,
    A,
    B,
    C,
    D,
    assert_no_harm,
    create_environment,
    label_other_node,
    leave_gap_in_file,
    patch_spec,
    read_checks,
    run_printed,
)
from tests.support.truth.terminal import Terminal
from tests.support.truth.two_clusters import create_other_lab, read_uid

pytestmark = pytest.mark.slow

GUARDED_COMMAND = re.compile(r"if \[ .*; else echo wrong cluster; fi")
PROMPTS_BEFORE_FIRST_ROLL = 2
NEEDS_RECORD = re.compile(r"ovnswap\s+(?:resume|abort)\b")


@pytest.fixture
def environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> CliEnvironment:
    """Return a cluster whose folder contains the script that replaces C with D."""
    environment = create_environment(tmp_path, monkeypatch)
    # The script compares the cluster's UID with the one that the CLI saw.
    monkeypatch.setattr("tests.support.truth.environment.UID", read_uid(environment.lab))
    assert environment.run_cli("plan", "replace", C, "--with", D, "-f", str(tmp_path / "plan.sh")).code == ExitCode.OK
    return environment


def continue_script(terminal: Terminal) -> int:
    """Run the last command that the script has printed to continue."""
    command = re.findall(r"To continue, run: (.*?)\r", terminal.screen)[-1]
    terminal.screen = ""
    return terminal.run(shlex.split(command))


def allow_two_unavailable_pods(lab: Lab) -> None:
    patch_spec(lab, CENTRAL, strategy={"rollingUpdate": {"maxUnavailable": 2}})


def use_recreate_strategy(lab: Lab) -> None:
    patch_spec(lab, CENTRAL, strategy={"type": "Recreate", "rollingUpdate": None})


def unlabel_members(lab: Lab) -> None:
    run_printed(lab, *(f"kubectl label node {node} kube-ovn/role-" for node in (A, B)))


@pytest.mark.parametrize(
    ("disturb", "is_during_change"),
    [
        (allow_two_unavailable_pods, False),
        (use_recreate_strategy, False),
        (leave_gap_in_file, False),
        (unlabel_members, True),
        (label_other_node, True),
    ],
)
def test_script_finishes_after_printed_fixes(
    environment: CliEnvironment, disturb: Callable[[Lab], None], is_during_change: bool
) -> None:
    lab, fixes = environment.lab, list[str]()
    with assert_no_harm(lab), Terminal(lab, environment.folder) as terminal:
        if is_during_change:
            assert terminal.run(["sh", "plan.sh"], go=PROMPTS_BEFORE_FIRST_ROLL) == ExitCode.INTERRUPTED
        disturb(lab)
        code = continue_script(terminal) if is_during_change else terminal.run(["sh", "plan.sh"])
        while code:
            match = GUARDED_COMMAND.search(terminal.screen)
            assert match is not None, terminal.screen[-1000:]
            assert match[0] not in fixes, "the fix had no effect"
            fixes.append(match[0])
            run_printed(lab, match[0])
            code = continue_script(terminal)
    assert fixes
    assert run_command(create_other_lab(), fixes[0]) == ShellResult(0, "wrong cluster\n")
    assert terminal.unknown == []
    assert (sorted(environment.members()), environment.problems()) == ([A, B, D], [])


@pytest.mark.parametrize(("offer", "members"), [("resume", [A, B, D]), ("abort --rollback", [A, B, C])])
def test_commands_that_status_offers_work_with_record_of_stopped_script(
    environment: CliEnvironment, offer: str, members: list[str]
) -> None:
    lab = environment.lab
    with assert_no_harm(lab):
        with Terminal(lab, environment.folder) as terminal:
            assert terminal.run(["sh", "plan.sh"], go=PROMPTS_BEFORE_FIRST_ROLL) == ExitCode.INTERRUPTED
        environment.runs = run_record.load(lab.notes[-1])  # The shell and the CLI have separate fakes of the Lease.
        status = environment.run_cli("status").out
        assert NEEDS_RECORD.search(status)
        _, *arguments = parse_command(status[status.index(f"ovnswap {offer}") :])
        result = environment.run_cli(*arguments, *YES)
        assert result.code == ExitCode.OK, result.out + result.err
    assert (sorted(environment.members()), environment.problems()) == (members, [])


def test_printed_lock_release_lets_script_start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A node was reserved for a reboot, which never happened."""
    lab = Lab(SPEC, Tape(seed=1))
    lab.sleep(30.0)
    operators = Operators(lab, tmp_path, monkeypatch)
    assert operators.type("plan", "replace", C, "--with", D, "-f", str(tmp_path / "plan.sh")).exit_code == ExitCode.OK
    assert operators.type("apply", "stop", B).exit_code == ExitCode.OK
    with Terminal(lab, tmp_path) as terminal:
        assert terminal.run(["sh", "plan.sh"]) == ExitCode.FAILED
        (command,) = re.findall(r"ovnswap (lock release .*?)\r", terminal.screen)
        assert operators.type(*shlex.split(command)).exit_code == ExitCode.OK
        assert terminal.run(["sh", "plan.sh"], go=PROMPTS_BEFORE_FIRST_ROLL) == ExitCode.INTERRUPTED
    assert lab.spec.address(D) in lab.view().node_ips


@pytest.mark.parametrize("verb", ["remove", "replace"])
def test_status_offers_no_command_that_needs_record_during_printed_commands(
    environment: CliEnvironment, verb: str
) -> None:
    """Printed commands and runbooks write no run record, so ``resume`` and ``abort`` would find no run."""
    lab, view = environment.lab, environment.lab.view()
    plan = build_plan(PlanRequest("guarded", verb, C, D, accept_stall=True), view, lab.files)
    finding_ids = set[str]()
    for number in range(1, len(plan.steps) + 1):
        assert run_runbook(Task(lab, plan, view, range(number, number + 1), 600.0, environment.folder))
        assert not NEEDS_RECORD.search(environment.run_cli("status", "-v").out), number
        finding_ids.update(finding["id"] for finding in read_checks(environment, "status"))
    assert "ROLLOUT" in finding_ids
    assert (lab.notes, environment.runs) == ([], ())
