"""Tests for the coverage that the verdict line reports, and for the depth that a receipt must cover."""

import itertools
import json
import os
import signal
from pathlib import Path
from typing import Any

import pytest

from harness.errors import ExitCode
from harness.rehearsal import receipt
from harness.rehearsal.faults.catalogue import FAULTS
from harness.rehearsal.statistics import RehearsalTally
from harness.report.rehearsal.progress import RehearsalLive
from harness.util.signals import StopFlag
from tests.support.cli import ovnswap
from tests.support.messages import labeled, mentions, numbers_in

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("faults_of_0_6")]

REMOVE = ("remove", "kube-ovn-control-plane3")
CELLS = 25
"""The number of steps in the removal plan. The first round injects the selected fault once at each step."""


def test_rehearse_reports_incomplete_coverage_if_budget_runs_out(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    calls = itertools.count()
    monkeypatch.setattr(StopFlag, "__call__", lambda _self: next(calls) > 3)
    budget = ("--jobs", "1", "--time-budget", "1h", "--report", str(tmp_path))
    result = ovnswap("rehearse", *REMOVE, *budget, "-v")
    assert result.exit_code == ExitCode.INCONCLUSIVE, result.output
    (verdict,) = labeled(result.stdout, "verdict")
    assert verdict.startswith("incomplete: ")
    assert verdict.endswith(" single faults tried, none failed")
    assert labeled(result.stdout, "sample")
    saved_receipt = receipt.load((tmp_path / "receipt.json").read_text(), "receipt.json")
    assert saved_receipt.coverage_level == receipt.LESS


@pytest.mark.parametrize(
    ("least", "tried", "partial", "code"),
    [
        (None, 800, None, 0),
        (None, 800, "--runs 800", 1),
        ("standard", 800, "--runs 800", 0),
        ("standard", 799, "the time budget of 60 s is used up", 1),
        ("full", 800, "--runs 800", 1),
    ],
)
def test_saved_rehearsal_result_must_reach_required_depth(
    tmp_path: Path, least: str | None, tried: int, partial: str | None, code: int
) -> None:
    plan, path = tmp_path / "plan.json", tmp_path / "receipt.json"
    assert ovnswap("plan", *REMOVE, "--backend", "sim", "-o", "json", "-f", str(plan)).exit_code == 0
    fields = {
        "kind": receipt.RECEIPT_KIND,
        "format": 2,
        "verdict": "passed",
        "faults": list(FAULTS),
    }
    fields |= {"planDigest": json.loads(plan.read_text())["digest"], "partial": partial, "runs": tried}
    path.write_text(json.dumps({**fields, "coverage": {"cellsTried": tried, "cells": 800}}))
    options = ("--depth", least) if least else ()
    result = ovnswap("rehearse", str(plan), "--check", str(path), *options)
    assert result.exit_code == code, result.output
    assert ("first round" in result.stdout) == (tried == 800 and partial is not None)
    assert result.stdout.startswith("passed") == (partial is None)
    assert "warning" not in result.stderr
    checked = ovnswap("check", str(plan), "--backend", "sim", "--require-rehearsal", str(path), *options)
    assert checked.exit_code == (ExitCode.REFUSED if code else ExitCode.OK), checked.output
    assert checked.stdout.startswith("NO-GO" if code else "GO")


@pytest.mark.parametrize("least", [None, "standard", "full"])
def test_rehearsal_of_only_some_fault_types_is_rejected(tmp_path: Path, least: str | None) -> None:
    plan, path = tmp_path / "plan.json", tmp_path / "receipt.json"
    assert ovnswap("plan", *REMOVE, "--backend", "sim", "-o", "json", "-f", str(plan)).exit_code == 0
    fields = {
        "kind": receipt.RECEIPT_KIND,
        "format": 2,
        "verdict": "passed",
        "faults": ["lost-answer"],
    }
    path.write_text(json.dumps({**fields, "planDigest": json.loads(plan.read_text())["digest"], "partial": None}))
    options = ("--depth", least) if least else ()
    result = ovnswap("rehearse", str(plan), "--check", str(path), *options)
    assert result.exit_code == ExitCode.FAILED
    assert f"1 of {len(FAULTS)}" in result.stdout
    command = ("check", str(plan), "--backend", "sim", "--require-rehearsal", str(path), "-o", "json")
    checked = ovnswap(*command, *options)
    assert checked.exit_code == ExitCode.REFUSED
    (check,) = (check for check in json.loads(checked.stdout)["checks"] if check["id"] == "REHEARSAL")
    assert check["verdict"] == "refused"
    assert "lost-answer" in check["seen"]


def test_rehearse_keeps_first_round_if_interrupted_after_it(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    signals_sent = itertools.count()
    show = RehearsalLive.show

    def interrupt(live: RehearsalLive, tally: RehearsalTally, *more: Any) -> None:
        show(live, tally, *more)
        if len(tally.tried) == CELLS and not next(signals_sent):
            os.kill(os.getpid(), signal.SIGTERM)

    monkeypatch.setattr(RehearsalLive, "show", interrupt)
    result = ovnswap("rehearse", *REMOVE, "--faults", "operator-dies", "--jobs", "1", "--report", str(tmp_path))
    assert result.exit_code == ExitCode.INTERRUPTED, result.output
    assert [numbers_in(text) for text in labeled(result.stderr, "first round")] == [[CELLS]]
    (verdict,) = labeled(result.stdout, "verdict")
    assert verdict.startswith("interrupted: ")
    assert mentions(verdict, "first round")
    saved_receipt = receipt.load((tmp_path / "receipt.json").read_text(), "receipt.json")
    assert (saved_receipt.verdict, saved_receipt.coverage_level) == ("incomplete", receipt.FIRST_ROUND)
    assert "first round" in receipt.summarize(saved_receipt)
