"""Tests for ``--as-is``, with which ``gate`` and ``rehearse`` run a file as written."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from harness.errors import ExitCode
from tests.support.cli import ovnswap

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
    scripts = write_script("stop.sh", HARMFUL), write_script("rack.sh", HARMLESS)
    result = ovnswap("gate", *scripts, "--as-is", *FEW_RUNS, "-o", "json")
    subjects = json.loads(result.stdout)["subjects"]
    assert [(subject["verb"], subject["verdict"]) for subject in subjects] == [("run", "failed"), ("run", "passed")]
    assert result.exit_code == ExitCode.FAILED


def test_gate_rejects_name_of_built_in_procedure() -> None:
    assert ovnswap("gate", "guarded:remove", "--as-is").exit_code == ExitCode.USAGE
