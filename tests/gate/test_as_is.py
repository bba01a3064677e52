"""Tests for ``--as-is``, with which ``gate`` and ``rehearse`` run a file as written."""

import json
import os
import shlex
import signal
from pathlib import Path

import pytest

from harness.errors import ExitCode
from harness.gate import scripts
from tests.support.cli import PAGE, ovnswap
from tests.support.gate_programs import in_a_sandbox

FEW_RUNS = ("--runs", "1", "--jobs", "1", "--kube-ovn", "v1.16.2", "--kubernetes", "1.36")
HARMLESS = "kubectl annotate node kube-ovn-control-plane rack=seven"
HARMFUL = "kubectl -n kube-system scale deployment ovn-central --replicas=0"


@pytest.fixture(autouse=True)
def _work_in_empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def write_script(name: str, *commands: str) -> str:
    Path(name).write_text("\n".join(["#!/bin/bash", *commands, ""]))
    return name


@pytest.mark.slow
def test_gate_reports_each_script_and_exits_with_worst_verdict() -> None:
    names = write_script("stop.sh", HARMFUL), write_script("rack.sh", HARMLESS)
    result = ovnswap("gate", *names, "--as-is", *FEW_RUNS, "-o", "json")
    subjects = json.loads(result.stdout)["subjects"]
    assert [(subject["verb"], subject["verdict"]) for subject in subjects] == [("run", "failed"), ("run", "passed")]
    assert result.exit_code == ExitCode.FAILED


def test_gate_rejects_name_of_built_in_procedure() -> None:
    assert ovnswap("gate", "guarded:remove", "--as-is").exit_code == ExitCode.USAGE


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "options", "verdict", "code"),
    [
        (HARMLESS, (), "passed", ExitCode.OK),
        (HARMFUL, (), "failed", ExitCode.FAILED),
        (HARMLESS, ("--time-budget", "0.000001s"), "nothing", ExitCode.INCONCLUSIVE),
    ],
    ids=["harmless", "harmful", "timeout"],
)
def test_rehearse_prints_gate_report(command: str, options: tuple[str, ...], verdict: str, code: ExitCode) -> None:
    result = ovnswap("rehearse", write_script("job.sh", command), "--as-is", *FEW_RUNS, *options, "-o", "json")
    report = json.loads(result.stdout)
    assert (report["kind"], report["verdict"], result.exit_code) == ("Gate", verdict, code)


@pytest.mark.slow
@pytest.mark.parametrize(
    "option",
    [
        pytest.param(("--seed", "41"), id="seed"),
        pytest.param(("--pace", "3"), id="pace"),
        pytest.param(("--initial-fault", "node-loss@kube-ovn-control-plane3"), id="initial fault"),
        pytest.param(("--use-sandbox",), id="sandbox", marks=in_a_sandbox),
    ],
)
def test_rehearse_keeps_option_in_replay_command(option: tuple[str, ...]) -> None:
    result = ovnswap("rehearse", write_script("job.sh", HARMFUL), "--as-is", *FEW_RUNS, *option, "-o", "json")
    replay = json.loads(result.stdout)["subjects"][0]["stories"][0]["replay"]
    assert " ".join(option) in replay
    assert ovnswap(*shlex.split(replay)[1:]).exit_code == ExitCode.FAILED


@pytest.mark.slow
def test_rehearse_applies_runbook_to_selected_node() -> None:
    options = ("--as-is", "--node", "kube-ovn-control-plane3", "--runs", "1", "--jobs", "1", "--kube-ovn", "v1.15.9")
    result = ovnswap("rehearse", str(PAGE / "remove.txt"), *options, "-o", "json")
    assert "--node kube-ovn-control-plane3" in json.loads(result.stdout)["subjects"][0]["stories"][0]["replay"]


@pytest.mark.slow
def test_rehearse_exits_with_130_if_interrupted(monkeypatch: pytest.MonkeyPatch) -> None:
    run_script = scripts.run_script

    def interrupt_at_first_fault(path, spec, faults, *arguments, **keywords):
        if faults:
            os.kill(os.getpid(), signal.SIGTERM)
        return run_script(path, spec, faults, *arguments, **keywords)

    monkeypatch.setattr(scripts, "run_script", interrupt_at_first_fault)
    result = ovnswap("rehearse", write_script("job.sh", HARMLESS), "--as-is", *FEW_RUNS)
    assert result.exit_code == ExitCode.INTERRUPTED, result.output
