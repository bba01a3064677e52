"""Tests for the scenarios that the pytest plugin selects on kind, and for the step times that it prints there.

The simulator takes the place of kind, so these tests do not need Docker.
"""

import json
import re
import subprocess
import sys

import pytest

from harness import executors
from tests.support.paths import ROOT

pytest_plugins = ["pytester"]

MARKED_SUITE = """
import pytest

def test_default(ovn_backend): pass

@pytest.mark.further(unless_named=True)
@pytest.mark.parametrize("role", ["main", pytest.param("variant", marks=pytest.mark.further)])
def test_role(ovn_backend, role): pass
"""
REMOVAL = """
from harness import scenario
from harness.errors import StepFailed
from harness.lab import Lab
from harness.procedures import guarded, steps

def test_removal(ovn_backend, monkeypatch):
    with Lab("sim").closing() as executor:
        plan = guarded.remove(executor.view(), scenario.labelled_nodes(executor)[-1])
        if {fails}:
            def fail(*arguments):
                raise StepFailed("injected")
            monkeypatch.setattr(steps.Remove, "act", fail)
        outcome = scenario.swap(executor, plan)
    with open("expected.txt", "w") as file:
        print(*(round(step.ended - step.started, 1) for step in outcome.result.outcomes), file=file)
"""
STEP_LINE = re.compile(r"(?m)^kind \[\d+:\d\d\] guarded remove (\d+)/\d+ (done|skipped|failed) in ([\d.]+) s: (.+)$")


@pytest.fixture
def suite(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> pytest.Pytester:
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    monkeypatch.setattr(executors, "unavailable_reason", lambda name: None)
    pytester.makeini("[pytest]\naddopts = -p harness.pytest_plugin --strict-markers\n")
    pytester.makeconftest("from harness import executors\nexecutors.unavailable_reason = lambda name: None")
    return pytester


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ([], {"default"}),
        (["."], {"default"}),
        (["test_marked.py"], {"default", "main"}),
        (["test_marked.py::test_role[kind-main]"], {"main"}),
        ([".", "--ovn-all"], {"default", "main", "variant"}),
    ],
)
def test_further_unless_named_runs_on_kind_only_if_named_or_with_ovn_all(
    suite: pytest.Pytester, arguments: list[str], expected: set[str]
) -> None:
    suite.makepyfile(test_marked=MARKED_SUITE)
    passed, _, _ = suite.inline_run(*arguments, "--ovn-backend=kind").listoutcomes()
    assert {re.findall("default|main|variant", report.nodeid)[0] for report in passed} == expected


def test_further_unless_named_does_not_affect_simulator(suite: pytest.Pytester) -> None:
    suite.makepyfile(test_marked=MARKED_SUITE)
    suite.inline_run(".").assertoutcome(passed=3)


def run_removal(suite: pytest.Pytester, backend: str, *, fails: bool) -> tuple[list[tuple[str, ...]], dict]:
    """Return the fields of each printed step, and the metrics in the report."""
    suite.makepyfile(test_removal=REMOVAL.format(fails=fails))
    result = suite.runpytest_subprocess(f"--ovn-backend={backend}", "--ovn-report=out", "--show-capture=no")
    result.assert_outcomes(passed=int(not fails), failed=int(fails))
    (report,) = (suite.path / "out").glob("test*.json")
    return STEP_LINE.findall(result.stdout.str()), json.loads(report.read_text(encoding="utf-8"))["figures"]


@pytest.mark.slow
def test_step_times_on_kind_are_printed_despite_capture_and_reported(suite: pytest.Pytester) -> None:
    printed, metrics = run_removal(suite, "kind", fails=False)
    expected = (suite.path / "expected.txt").read_text(encoding="utf-8").split()
    assert max(map(float, expected)) > 10
    assert [(int(number), seconds) for number, _, seconds, _ in printed] == list(enumerate(expected, 1))
    fields = ("number", "outcome", "seconds", "title")
    assert [tuple(str(step[field]) for field in fields) for step in metrics["step_times"]] == printed


@pytest.mark.slow
def test_step_times_of_failed_run_end_with_failed_step(suite: pytest.Pytester) -> None:
    printed, metrics = run_removal(suite, "kind", fails=True)
    assert printed[-1][1] == metrics["step_times"][-1]["outcome"] == "failed"


@pytest.mark.slow
def test_step_times_are_neither_printed_nor_reported_in_simulator(suite: pytest.Pytester) -> None:
    assert run_removal(suite, "sim", fails=False) == ([], {})


def list_kind_scenarios(*arguments: str) -> set[str]:
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "--ovn-backend=kind", "-m", "needs_kind"]
    output = subprocess.check_output([*command, *arguments], cwd=ROOT, text=True)
    return {line.partition("::")[2] for line in output.splitlines() if line.startswith("scenarios/")}


@pytest.mark.slow
def test_default_kind_run_has_one_scenario() -> None:
    """Each further scenario would add several minutes. Give it the marker ``support.NOT_IN_DEFAULT_KIND_RUN``."""
    assert list_kind_scenarios("scenarios/") == {
        "test_guarded_replace_remove_and_add_keep_quorum_and_every_write[kind]"
    }


@pytest.mark.slow
def test_naming_every_file_selects_each_procedure_on_kind_without_variants() -> None:
    selected = list_kind_scenarios(*map(str, (ROOT / "scenarios").glob("test_*.py")))
    assert selected >= {
        "test_guarded_add_keeps_quorum_while_new_member_joins[kind-2]",
        "test_guarded_remove_keeps_quorum_and_every_write[kind-leads-both-3]",
        "test_guarded_replace_keeps_quorum_and_every_write[kind-leads-both-3]",
        "test_recover_keeps_every_row_of_last_surviving_copy[kind-disks]",
        "test_repair_restores_damaged_member_without_stalling_writes[kind-kicked]",
        "test_kubelet_restarts_crashed_servers[kind]",
    }
    assert "test_guarded_add_keeps_quorum_while_new_member_joins[kind-4]" not in selected
