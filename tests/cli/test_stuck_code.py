"""Tests that ``--time-budget`` ends a user's function or program that never returns."""

import signal
import sys
from collections.abc import Iterator
from math import inf
from pathlib import Path

import pytest

from harness.emulator.sandbox import bubblewrap
from harness.errors import ExitCode
from harness.gate.engine import PlanDriver
from harness.gate.result import GateResult
from harness.gate.settings import GateSettings
from harness.runbooks.execution import sandbox_lab
from harness.util import timeout
from tests.support.cli import ovnswap
from tests.support.messages import labeled, mentions

pytestmark = pytest.mark.slow

EXPIRED = ("--time-budget", "0.001s", "--jobs", "1")
REHEARSE = ("rehearse", "waiting:remove", "kube-ovn-control-plane2")
BLOCKED_FUNCTION = "import signal\n\n\ndef remove(view, name):\n    signal.pause()\n"
BLOCKED_IMPORT = "import signal\n\nsignal.pause()\n"
RETRY_LOOP = """\
import signal


def remove(view, name):
    while True:
        try:
            signal.pause()
        except:
            signal.pause()
"""
SPINNING_PROGRAM = """\
#!/usr/bin/env python3
import subprocess

subprocess.run(["kubectl", "label", "node", "kube-ovn-control-plane2", "kube-ovn/role-"])
while True:
    pass
"""


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    yield
    sys.modules.pop("waiting", None)


@pytest.mark.parametrize(
    ("command", "source", "line"),
    [
        pytest.param(REHEARSE, BLOCKED_FUNCTION, 5, id="rehearse"),
        pytest.param((*REHEARSE, "--no-faults"), RETRY_LOOP, 9, id="retry loop"),
        pytest.param(REHEARSE, BLOCKED_IMPORT, 3, id="import"),
    ],
)
def test_timeout_names_line_of_stuck_function(
    monkeypatch: pytest.MonkeyPatch, command: tuple[str, ...], source: str, line: int
) -> None:
    monkeypatch.setattr(timeout, "STUCK_SECONDS", 1.0)
    Path("waiting.py").write_text(source)
    handler = signal.getsignal(signal.SIGALRM)
    result = ovnswap(*command, *EXPIRED)
    assert result.exit_code == ExitCode.INCONCLUSIVE, result.output
    assert f"waiting:remove was still running at waiting.py:{line}" in result.stderr
    assert signal.getsignal(signal.SIGALRM) == handler


def test_function_that_returns_still_gets_partial_report_after_timeout() -> None:
    Path("waiting.py").write_text("from harness.procedures.guarded import remove\n")
    result = ovnswap(*REHEARSE, *EXPIRED)
    assert result.exit_code == ExitCode.INCONCLUSIVE, result.output
    assert labeled(result.stdout, "verdict")[0].startswith("incomplete")


@pytest.mark.parametrize("command", [("rehearse", "spin.py", "--as-is", "--no-faults")])
def test_timeout_ends_process_of_stuck_program(monkeypatch: pytest.MonkeyPatch, command: tuple[str, ...]) -> None:
    if reason := sandbox_lab.sandbox_unavailable_reason():
        pytest.skip(reason)
    monkeypatch.setattr(timeout, "STUCK_SECONDS", 0.5)
    sandboxes: list[bubblewrap.Sandbox] = []
    start = sandbox_lab.SandboxLab.start_sandbox

    def record(lab: sandbox_lab.SandboxLab, sandbox: bubblewrap.Sandbox) -> None:
        sandboxes.append(sandbox)
        start(lab, sandbox)

    monkeypatch.setattr(sandbox_lab.SandboxLab, "start_sandbox", record)
    Path("spin.py").write_text(SPINNING_PROGRAM)
    result = ovnswap(*command, *EXPIRED)
    assert result.exit_code == ExitCode.INCONCLUSIVE, result.output
    assert "spin.py was still running" in result.stderr
    assert sandboxes
    assert all(sandbox.process.poll() is not None for sandbox in sandboxes)


def test_gate_keeps_failure_of_other_procedure_if_function_is_stuck(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(timeout, "STUCK_SECONDS", 1.0)
    monkeypatch.setattr(GateSettings, "is_expired", lambda _self: False)  # Let the first procedure finish its runs.
    monkeypatch.setattr("harness.cli.inputs.gate.WRAP_UP_SECONDS", 3600.0)
    Path("waiting.py").write_text(BLOCKED_FUNCTION)
    options = ("--members", "3", "--runs", "1", "--replays", "0", *EXPIRED)
    for others, code in (((), ExitCode.INCONCLUSIVE), (("documented:remove",), ExitCode.FAILED)):
        result = ovnswap("gate", *others, "waiting:remove", *options)
        assert result.exit_code == code, result.output
        assert mentions(result.stdout, "waiting.py:5")


def test_gate_reports_failure_of_program_whose_later_runs_outlast_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    def run_late(*_arguments: object) -> str:
        if timeout.find_stuck_time() < inf:
            raise timeout.Stuck("stop.sh was still running")
        return ""

    monkeypatch.setattr("harness.gate.engine.explain_ovs_bug", run_late)
    Path("stop.sh").write_text("#!/bin/bash\nkubectl -n kube-system scale deployment ovn-central --replicas=1\n")
    result = ovnswap("gate", "stop.sh", "--as-is", "--runs", "1", "--jobs", "1", "--time-budget", "1h")
    assert result.exit_code == ExitCode.FAILED, result.output


def test_directory_keeps_other_verdicts_if_import_is_stuck(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(timeout, "STUCK_SECONDS", 1.0)
    monkeypatch.setattr(GateSettings, "has_timed_out", lambda _self: False)  # Let the script finish its runs.
    monkeypatch.setattr("harness.cli.inputs.gate.WRAP_UP_SECONDS", 3600.0)
    Path("waiting.py").write_text(f"{BLOCKED_IMPORT}\n\ndef remove(view, name):\n    pass\n")
    arguments = ("gate", ".", "--runs", "1", "--replays", "0", *EXPIRED)
    result = ovnswap(*arguments)
    assert result.exit_code == ExitCode.INCONCLUSIVE, result.output
    assert mentions(result.stdout, "waiting.py:3")
    Path("stop.sh").write_text("#!/bin/bash\nkubectl -n kube-system scale deployment ovn-central --replicas=1\n")
    result = ovnswap(*arguments)
    assert result.exit_code == ExitCode.FAILED, result.output
    assert mentions(result.stdout, "waiting.py:3")


def test_gate_starts_no_procedure_long_after_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("harness.cli.inputs.gate.WRAP_UP_SECONDS", -1.0)  # The deadline has passed at the start.
    monkeypatch.setattr("harness.gate.engine.PlanDriver", None)
    result = ovnswap("gate", "guarded", "--against", "documented", *EXPIRED)
    assert result.exit_code == ExitCode.INCONCLUSIVE, result.output
    assert mentions(result.stdout, "time budget")


@pytest.mark.parametrize(("is_late", "code"), [(False, ExitCode.OK), (True, ExitCode.INCONCLUSIVE)])
def test_gate_cannot_pass_if_timeout_stops_checks_after_last_run(
    monkeypatch: pytest.MonkeyPatch, is_late: bool, code: ExitCode
) -> None:
    complete = PlanDriver.complete

    def complete_late(driver: PlanDriver, result: GateResult) -> GateResult:
        if is_late:
            monkeypatch.setattr(GateSettings, "has_timed_out", lambda _self: True)
            driver.settings.should_stop.set_deadline(0.0)
        return complete(driver, result)

    monkeypatch.setattr(PlanDriver, "complete", complete_late)
    result = ovnswap("gate", "guarded:remove", "--members", "3", "--runs", "1", "--jobs", "1", "--time-budget", "1h")
    assert result.exit_code == code, result.output
