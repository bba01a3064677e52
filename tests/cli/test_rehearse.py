"""Tests for the fault selection, output and exit codes of ``ovnswap rehearse``."""

import json
import os
import re
import shlex
import signal
import subprocess
import sys
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from harness.cli.rehearsal_output import LiveEvents
from harness.errors import ExitCode
from harness.rehearsal import determinism, receipt, worker_pool
from harness.rehearsal.case import PlannedFault
from harness.rehearsal.faults import catalogue
from harness.rehearsal.search import single_faults
from tests.support import step_lookup
from tests.support.cli import WITH_DEFAULT_SIGNALS, ovnswap
from tests.support.messages import labeled, mentions, numbers_in
from tests.support.paths import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("faults_of_0_6")]

OLD_NODE = "kube-ovn-control-plane3"
FIRST = "kube-ovn-control-plane"
REMOVE = ("rehearse", "remove", OLD_NODE)


def test_rehearse_passes_with_selected_faults_and_run_limit() -> None:
    result = ovnswap(*REMOVE, "--faults", "crash,operator-dies", "--runs", "12", "--jobs", "1", "-o", "json")
    assert result.exit_code == 0, result.stderr
    data = json.loads(result.stdout)
    assert (data["kind"], data["runs"], data["partial"]) == ("Rehearsal", 12, "--runs 12")
    assert set(data["faults"]) == {"crash", "operator-dies"}
    assert data["failing"] == []
    assert data["singleFaults"] > 100


REPLACE_ONLY_MEMBER = ("replace", FIRST, "--with", f"{FIRST}2", "--members", "1", "--spares", "1", "--accept-stall")
REPLACE_ONLY_MEMBER += ("--kubernetes", "1.20", "--kube-ovn", "v1.13.15", "--ovs", "3.1")
FAILING_REHEARSAL = ("rehearse", *REPLACE_ONLY_MEMBER, "--faults", "operator-dies", "--runs", "3", "--jobs", "1", "-v")


@pytest.fixture(scope="module")
def failing_report() -> str:
    """Return the report of a rehearsal whose run is killed between the two kicks of a database with two members."""
    _, fault = step_lookup.at("from sb:before:operator-dies", *REPLACE_ONLY_MEMBER)
    planned_faults = (PlannedFault.parse(fault),)
    with mock.patch.object(
        single_faults, "single_faults", lambda case, *_: [replace(case, planned_faults=planned_faults)]
    ):
        result = ovnswap(*FAILING_REHEARSAL)
    assert result.exit_code == 1
    return result.stdout


def test_replay_command_reproduces_failure_trace(failing_report: str) -> None:
    """The trace must be identical in another process with a different hash seed."""
    trace, line = failure_traces(failing_report)[0]
    replayed = subprocess.run(
        [sys.executable, "-m", "harness.cli", *shlex.split(line)[1:]],
        cwd=ROOT,
        env={**os.environ, "PYTHONHASHSEED": "9"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert replayed.returncode == 1, replayed.stderr
    event_log, _, explanation = replayed.stdout.partition("\n\n")
    *events, switch_restarts, stalls, outcome = event_log.splitlines()
    # Only a single run also logs the stalls and the pod restarts.
    added = [event for event in events if re.search(r" s  (Kubernetes|[ns]b: (writes|last write)) ", event)]
    assert added
    shared = (event.removesuffix(" (elected since the previous poll)") for event in events if event not in added)
    assert [*shared, outcome] == trace
    assert stalls.split()[0] == "stalls:"
    assert switch_restarts.split()[0] == "ovs-ovn:"
    assert explanation
    assert all(f"  {line}" in failing_report.splitlines() for line in explanation.splitlines())
    assert any(catalogue.get_fault("operator-dies").description in event for event in trace)


def failure_traces(text: str) -> list[tuple[list[str], str]]:
    """Return each failure trace in a report, together with the command that replays it."""
    traces, trace = [], []
    for line in text.splitlines():
        if line == "  event log:":
            trace = []  # The indented lines so far belong to the explanation.
        elif line.startswith("    "):
            trace.append(line[4:])
        elif line.startswith("  replay: "):
            traces.append((trace, line.removeprefix("  replay: ")))
            trace = []
    return traces


def test_rehearse_repeats_failed_runs_and_counts_identical_results(failing_report: str) -> None:
    line = next(line for line in failing_report.splitlines() if line.startswith("repeated: "))
    numbers = [int(word) for word in line.split() if word.isdigit()]
    assert numbers[0] == numbers[-1] >= 1


def test_rehearse_fails_if_repeated_run_differs(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """The patched worker pool returns a different digest for every repeated run."""
    monkeypatch.setattr(determinism, "should_repeat", lambda summary: True)
    ordered_map = worker_pool.ordered_map

    def another(act: Any, items: Any, jobs: int, halt: Any, *, use_processes: bool = False, **_: int) -> Any:
        summaries = ordered_map(act, items, 1, halt)
        return (replace(summary, digest="0") for summary in summaries) if use_processes else summaries

    monkeypatch.setattr(worker_pool, "ordered_map", another)
    result = ovnswap(*REMOVE, "--faults", "crash", "--runs", "2", "--jobs", "1", "-v", "--report", str(tmp_path))
    assert result.exit_code == 1
    assert "verdict: NOT DETERMINISTIC: 2 of 2 " in result.stdout
    assert "different result: " in result.stdout
    saved_receipt = receipt.load((tmp_path / "receipt.json").read_text(), "receipt.json")
    assert saved_receipt.verdict == "failed"
    assert "NOT DETERMINISTIC" in receipt.summarize(saved_receipt)


@pytest.mark.parametrize(
    ("options", "kind", "faults"),
    [((), "single faults", 1), (("--pairs", "covering"), "covering pairs", 2), (("--pairs", "all"), "all pairs", 2)],
)
def test_schedules_option_multiplies_number_of_runs(
    options: tuple[str, ...], kind: str, faults: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    # A pair of faults may cause a failure, and shrinking it would take 40 long runs.
    monkeypatch.setattr("harness.rehearsal.campaign.MAX_TRACED_FAILURES", 0)
    selection = ("--faults", "crash,lost-answer", "--runs", "2", "--jobs", "1", "-o", "json")
    results = [ovnswap(*REMOVE, *selection, *options, "--schedules", count) for count in ("1", "3")]
    single, three = (json.loads(result.stdout) for result in results)
    assert three["runsThereAre"] == 3 * single["runsThereAre"]
    assert (three["schedules"], three["faultPlans"], three["runs"]) == (3, kind, 2)
    assert all(len(name.split(", ")) == faults for name in three["faults"])
    assert numbers_in(labeled(results[0].stderr, "expected")[0])[0] == 2


def test_at_option_prints_event_log_of_passing_run() -> None:
    result = ovnswap(*REMOVE, "--at", f"9:during:crash@{FIRST}")
    assert result.exit_code == 0, result.stderr
    assert catalogue.get_fault("crash").description in result.stdout
    assert result.stdout.rstrip().endswith("outcome: done")


@pytest.mark.parametrize("stays", [True, False])
def test_event_log_is_not_repeated_if_live_output_stays_on_screen(stays: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    events: list[str] = []
    monkeypatch.setattr(
        "harness.cli.commands.rehearse.live_events",
        lambda _backend: nullcontext(LiveEvents(events.append, stays=stays)),
    )
    result = ovnswap(*REMOVE, "--no-faults")
    assert events
    assert ("step 1" in result.stdout) is not stays
    assert result.stdout.rstrip().endswith("outcome: done")


def test_rehearse_is_inconclusive_if_time_budget_allows_no_run() -> None:
    result = ovnswap(*REMOVE, "--time-budget", "0.001s", "--jobs", "1", "-o", "json")
    data = json.loads(result.stdout)
    assert data["runs"] == 0
    assert "time budget" in data["partial"]
    assert result.exit_code == ExitCode.INCONCLUSIVE


def test_ctrl_c_saves_partial_receipt(tmp_path: Path) -> None:
    """Select all faults, so that the rehearsal is still running when the signal arrives."""
    command = [
        *WITH_DEFAULT_SIGNALS,
        sys.executable,
        "-m",
        "harness.cli",
        *REMOVE,
        "-v",
        "--jobs",
        "2",
        "--report",
        str(tmp_path),
    ]
    child = subprocess.Popen(
        command, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, start_new_session=True
    )
    assert child.stderr is not None
    for line in child.stderr:
        if re.match(r"[1-9]\S*/\S+ runs, ", line):  # The lines before the first run also count runs.
            break
    os.killpg(child.pid, signal.SIGINT)  # Signal the whole process group, as a terminal does.
    out, err = child.communicate(timeout=120)
    assert child.returncode == 130, err
    assert "incomplete: interrupted" in out
    saved_receipt = json.loads((tmp_path / "receipt.json").read_text())
    assert saved_receipt["partial"].startswith("interrupted")
    assert re.findall(r"(?m)^verdict: (\w+)", out) == ["interrupted"]
    assert saved_receipt["verdict"] == "incomplete"
    assert 0 < saved_receipt["runs"] < saved_receipt["runsThereAre"]
    assert "Traceback" not in out + err


@pytest.mark.parametrize(
    ("arguments", "complaint"),
    [
        (("--faults", "flood"), ("'flood'", "crash")),
        (("--time-budget", "0"), ("'0'", "budget")),
        (("--time-budget", "soon"), ("'soon'", "budget")),
        (("--at", "9:during:crash"), ("9:during:crash@NODE",)),
        (("--at", "1:before:reset"), ("the fault had no effect",)),
        (("--backend", "ovsdb"), ("--runs",)),
        (("--backend", "kind"), ("kind", "--runs")),
        (("--pods", "x"), ("needs a cluster or a lab",)),
        (("--replay-schedule", "tape/0; happy"), ("version 0",)),
        (("--replay-schedule", "tape"), ("'tape'", "tape/2")),
        (("--node-ips", "172.18.0.3"), ("--node-ips", "--from")),
        (("--schedules", "0"), ("--schedules", "0 is not in the range")),
        (("--schedules", "2", "--backend", "ovsdb", "--runs", "1"), ("--schedules",)),
        (("--pairs", "all", "--jobs", "2"), ("pairs", "--runs")),
        (("--pairs", "covering", "--depth", "standard"), ("--pairs", "--depth")),
        (("--no-faults", "--depth", "quick"), ("--depth", "single run")),
        (("--pairs", "some"), ("'covering', 'all'",)),
        (("--pairs", "all", "--at", "9:during:operator-dies"), ("--pairs", "--at")),
        (("--no-faults", "--at", "9:during:operator-dies"), ("--no-faults", "--at")),
        (("--at", "99:during:operator-dies"), ("99", "25")),
        (("--at", "9:during:crash@nope"), ("nope", "kube-ovn-control-plane")),
    ],
)
def test_rehearse_reports_invalid_option_in_one_line(arguments: tuple[str, ...], complaint: tuple[str, ...]) -> None:
    result = ovnswap(*REMOVE, *arguments)
    assert result.exit_code == 2
    assert mentions(result.stderr.splitlines()[-1], *complaint)
    assert "Traceback" not in result.stderr


def test_rehearse_rejects_refused_plan() -> None:
    result = ovnswap("rehearse", "remove", "kube-ovn-control-plane2", "--members", "2")
    assert result.exit_code == 2
    assert "Q-ROLL" in result.stderr


def test_rehearse_notes_unused_schedule_entry() -> None:
    result = ovnswap(*REMOVE, "--replay-schedule", "tape/1; happy; no such choice#1=1")
    assert result.exit_code == 0
    assert any(mentions(note, "schedule", "no such choice#1") for note in labeled(result.stderr, "note"))


def test_json_of_single_run_has_api_version_and_kind() -> None:
    result = ovnswap("rehearse", "remove", "kube-ovn-control-plane3", "--no-faults", "-o", "json")
    report = json.loads(result.stdout)
    assert (report["apiVersion"], report["kind"]) == ("ovnswap/v1", "RehearsalRun")


def test_json_of_single_run_of_script_has_api_version_and_kind(tmp_path: Path) -> None:
    script = tmp_path / "mark.sh"
    script.write_text("kubectl annotate deployment ovn-central -n kube-system reviewed=yes\n")
    report = json.loads(ovnswap("rehearse", str(script), "--as-is", "--no-faults", "-o", "json").stdout)
    assert (report["apiVersion"], report["kind"], report["ends"]) == ("ovnswap/v1", "RehearsalRun", "done")
