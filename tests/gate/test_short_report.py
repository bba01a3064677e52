"""The reports that ``gate`` and ``rehearse`` print without ``-v``."""

from dataclasses import replace
from itertools import combinations

import pytest

from harness.gate.report.page import gate_page
from harness.gate.report.text import format_gate_report
from harness.gate.result import GateMetrics, GateResult, StageResult
from harness.gate.settings import CaseSelection, Shard
from harness.gate.subject import built_in_subjects
from harness.procedures import guarded, steps
from harness.rehearsal.depth import Depth
from harness.rehearsal.statistics import SkippedHandovers
from harness.report.page import render
from harness.runbooks.lint import ERROR, WARNING, LintFinding
from harness.runbooks.lint.rules import NO_BACKUP
from tests.support.cli import OLD_NODE, ovnswap
from tests.support.messages import labeled

pytestmark = pytest.mark.usefixtures("faults_of_0_6")

SUBJECT = replace(built_in_subjects("guarded:remove")[0], accept_stall=True)
METRICS = GateMetrics({"a": 2.0}, {}, {}, 100.0, 0, {"a": 2.0})
STAGES = tuple(StageResult(name, "", 7, 0, 0, False, 0.0) for name in ("calm", "faults"))
PASS = GateResult(SUBJECT, "", (), (), (), STAGES, (), (), METRICS, 1.0, "--runs 14", coverage=(7, 1800))
FINDING = LintFinding(NO_BACKUP, WARNING, "", 3, "no backup", "", "", "take one")
QUALIFIERS = {
    "command steps not executed": {"command_step_count": 3},
    "--accept-stall": {"waived_steps": tuple(range(1, 40))},
    "approv": {"approval": "gate-approvals.txt:1: " + "a long reason " * 20},
    "skipped step": {"takeover_runs": 2, "skipped_steps": ("Cordon at runbooks/ours.py:12",) * 9},
    "309 s": {"metrics": replace(METRICS, stall_seconds={"a": 309.0}, skipped_handovers=SkippedHandovers(1))},
    "lint": {"findings": (FINDING,)},
    "shard 2/3": {"selection": CaseSelection(("crash", "operator-dies"), Shard.parse("2/3"))},
    "ours.md": {"subject": replace(SUBJECT, label="runbooks/" * 20 + "ours.md")},
}


def format_briefly(*results: GateResult) -> list[str]:
    return format_gate_report(results, details=False)


def assert_is_short_sample(lines: list[str]) -> None:
    assert len(lines) <= 7, lines
    assert max(map(len, lines)) <= 100, lines
    first, *remarks, last = (line.split(":")[0] for line in lines)
    assert (first, "sample" in remarks, last) == ("verdict", True, "next")


def remove_and_notify(view, name):
    plan = guarded.remove(view, name)
    return replace(plan, steps=(steps.RunCommand("notify", ("true",)), *plan.steps))


def test_pass_is_short_and_names_exactly_its_qualifiers() -> None:
    for count in range(len(QUALIFIERS) + 1):
        for phrases in combinations(QUALIFIERS, count):
            fields = {name: value for phrase in phrases for name, value in QUALIFIERS[phrase].items()}
            lines = format_briefly(replace(PASS, **fields))
            assert_is_short_sample(lines)
            assert tuple(phrase for phrase in QUALIFIERS if phrase in "\n".join(lines)) == phrases


def test_lint_failure_comes_last_and_does_not_count_runs() -> None:
    failed = replace(PASS, findings=(replace(FINDING, level=ERROR),))
    verdict, cause, command = format_briefly(failed, PASS)[-3:]
    assert verdict == "verdict: failed: guarded:remove: 1 lint error"
    assert cause == "cause: step 3: NO-BACKUP: no backup"
    assert ovnswap(*command.split()[2:]).exit_code == 0
    header, _, body = render(gate_page([failed])).partition("</header>")
    assert cause in header
    assert ["100.0 %" in text for text in (body, render(gate_page([PASS])))] == [False, True]


@pytest.mark.slow
@pytest.mark.parametrize(("command", "argument"), [("gate", "--members=3"), ("rehearse", OLD_NODE)])
def test_command_reports_unexecuted_step_in_short_pass(command: str, argument: str) -> None:
    result = ovnswap(command, f"{__name__}:remove_and_notify", argument, "--runs", "2", "--jobs", "1")
    assert result.exit_code == 0, result.output
    if command == "gate":
        assert_is_short_sample(result.stdout.splitlines())
    assert "limits: 1 command step not executed" in result.stdout
    assert not labeled(result.stderr, "first failure")


@pytest.mark.slow
@pytest.mark.parametrize(
    "arguments",
    [("gate", "documented:remove", "--replays=0"), ("rehearse", "remove", OLD_NODE, "--procedure=documented")],
    ids=["gate", "rehearse"],
)
def test_command_announces_first_failure_and_ends_with_its_replay(arguments: tuple[str, ...]) -> None:
    result = ovnswap(*arguments, "--runs", "2", "--jobs", "1")
    assert len(labeled(result.stderr, "first failure")) == 1
    ending = [line for line in result.stdout.splitlines() if not line.startswith(" ")][-3:]
    assert [line.split(":")[0] for line in ending] == ["verdict", "cause", "next"]
    assert ovnswap(*ending[-1].split()[2:]).exit_code == 1


@pytest.mark.parametrize("has_run_limit", [False, True])
def test_next_command_mentions_runs_only_if_it_was_given(has_run_limit: bool) -> None:
    advice = format_briefly(replace(PASS, depth=Depth.QUICK, has_run_limit=has_run_limit))[-1]
    assert ("--depth standard" in advice, "--runs" in advice) == (True, has_run_limit)


def test_limits_say_whose_steps_finished_interrupted_runs() -> None:
    lines = format_briefly(replace(PASS, takeover_runs=4))
    assert "limits: the guarded procedure took over in 4 runs" in lines


def test_short_help_lists_base_option() -> None:
    assert "\n  --base REF " in ovnswap("gate", "--help").stdout
