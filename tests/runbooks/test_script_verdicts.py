"""Tests for the verdicts on scripts run with ``--as-is``, mostly using stubbed run results."""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness import executors
from harness.cluster.client_history import History
from harness.cluster.problems import HealthProblem, Symptom
from harness.cluster.runs.recording import Recording
from harness.cluster.spec import ClusterSpec
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.nodes.backends import prepare
from harness.emulator.practice import PracticeResult, PracticeSession
from harness.emulator.sandbox import bubblewrap
from harness.emulator.sandbox.clock import SandboxClock
from harness.gate import script_campaign
from harness.rehearsal.case import PlannedFault, Position
from harness.runbooks.execution.result import ScriptRun
from harness.runbooks.execution.supervisor import end_faults, schedule_fault
from harness.runner.end_check import EndCheckResult
from tests.support.cli import ovnswap
from tests.support.messages import mentions

CHANGE = RecordedRequest(1.0, "DELETE a pod", "kubectl delete", 1)
EMPTY_RECORDING = Recording("sim", "done", (), 0.0, 0.0, (), (), {})


def make_run(problem: str = "", *, has_fault: bool = False, stopped: bool = False) -> ScriptRun:
    end = EndCheckResult({}, {}, (HealthProblem(problem, Symptom(problem)),) if problem else (), (), ())
    return ScriptRun(
        None if stopped else 0,
        "",
        (CHANGE,),
        PracticeResult(end, History(0.0, 0.0, ()), EMPTY_RECORDING, {}),
        has_fault,
        stopped,
        None,
    )


@pytest.fixture
def scripts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Yield a directory of scripts and stub their execution. Each script's name determines its result."""

    def run(
        path: Path,
        _spec: object,
        planned_faults: object = (),
        _seed: object = None,
        stopped: object = None,
        **_: object,
    ) -> ScriptRun:
        if "interrupted" in path.name and bool(planned_faults) == ("late" in path.name):
            os.kill(os.getpid(), signal.SIGINT)
            return make_run(has_fault=bool(planned_faults), stopped=True)
        return make_run(
            "a server is missing" if "bad" in path.name and bool(planned_faults) == ("late" in path.name) else "",
            has_fault=bool(planned_faults),
        )

    before = signal.signal(
        signal.SIGINT, signal.default_int_handler
    )  # The parent shell may have set SIGINT to be ignored.
    monkeypatch.setattr(bubblewrap, "require_sandbox", lambda: None)
    monkeypatch.setattr(script_campaign, "run_script", run)
    monkeypatch.setattr(
        os, "cpu_count", lambda: 1
    )  # With more CPUs, worker processes would run the scripts without the stub.
    for name in ("good", "bad", "late-bad", "interrupted", "late-interrupted"):
        (tmp_path / f"{name}.sh").write_text("kubectl delete pod a\n")
    yield tmp_path
    signal.signal(signal.SIGINT, before)


@pytest.mark.parametrize(
    ("name", "more", "verdict", "code"),
    [
        ("good", ("--runs", "2"), "incomplete", 0),
        ("good", (), "incomplete", 7),
        ("good", ("--runs", "100000"), "passed", 0),
        ("good", ("--time-budget", "0.000001s"), "inconclusive", 7),
        ("bad", ("--runs", "2"), "failed", 1),
        ("late-bad", ("--runs", "2"), "failed", 1),
        ("interrupted", ("--runs", "2"), "interrupted", 130),
        ("late-interrupted", ("--runs", "2"), "interrupted", 130),
    ],
)
def test_verdict_and_exit_code_agree(scripts: Path, name: str, more: tuple[str, ...], verdict: str, code: int) -> None:
    command = ("rehearse", str(scripts / f"{name}.sh"), "--as-is", *more)
    result = ovnswap(*command)
    assert (result.exit_code, result.stdout.split(":")[0]) == (code, verdict)
    result = ovnswap(*command, "-o", "json")
    assert (result.exit_code, json.loads(result.stdout)["verdict"]) == (code, verdict)


def test_nonzero_exit_code_counts_as_failure_only_if_no_fault_was_injected() -> None:
    """After an injected fault, stopping with an error can be the correct behavior."""
    (fault,) = replace(make_run(), code=3).failures
    assert mentions(fault, "code 3")
    assert replace(make_run(has_fault=True), code=3).failures == make_run().failures == ()


def test_killed_run_is_reported_without_affecting_other_runs() -> None:
    lost, done = (PlannedFault(1, Position.BEFORE, name, "a") for name in ("crash", "pause"))
    results = script_campaign.ScriptResults(make_run(), ((done, make_run(has_fault=True)),), 9, 1.0, lost=(lost,))
    lines = script_campaign.format_script_results("x.sh", results)
    assert (results.is_cut_short, lines[0].split(":")[0]) == (True, "incomplete")
    assert [line for line in lines if line.startswith("LOST:    --at 1:before:crash@a: ")]
    assert script_campaign.script_results_data("x.sh", results)["lost"] == [str(lost)]
    only_lost = script_campaign.ScriptResults(make_run(), (), 9, 1.0, lost=(lost,))
    assert (only_lost.exit_code, "--time-budget" in str(script_campaign.format_script_results("x.sh", only_lost))) == (
        7,
        False,
    )


@pytest.mark.sampled("faults of scripts", 4)
@pytest.mark.parametrize("name", script_campaign.FAULTS)
def test_cluster_survives_each_fault_if_no_script_changes_it(name: str) -> None:
    """Otherwise a script would be blamed for damage that the fault alone causes."""
    cluster = executors.create("sim", ClusterSpec(versions=V1_13_OVS_3_1))
    prepare(cluster)
    clock = SandboxClock(cluster)
    practice = PracticeSession(cluster, clock)
    fault = PlannedFault(1, Position.DURING, name, cluster.spec.node_names()[0])
    schedule_fault(cluster, fault, 2.0)
    end_faults(cluster, clock, [fault])
    result = practice.end()
    assert [changed for _, _, changed in cluster.fired()][:1] == [True]
    assert (result.end.lost, result.end.violations, result.end.problems) == ((), (), ())
    cluster.close()


@pytest.mark.parametrize("fault_count", [4, 17, 18])
@pytest.mark.parametrize("changes", [6, 10, 15])
def test_default_runs_skip_changes_only_in_long_script(
    monkeypatch: pytest.MonkeyPatch, fault_count: int, changes: int
) -> None:
    monkeypatch.setattr(script_campaign, "FAULTS", script_campaign.FAULTS[:fault_count])
    faults = script_campaign.enumerate_script_faults(ClusterSpec(versions=V1_13_OVS_3_1), changes, seed=fault_count)
    covered = {fault.step for fault in faults[: script_campaign.DEFAULT_FAULT_RUNS]}
    assert covered >= {0, 1}
    assert len(covered - {0}) == min(changes, 10)


def test_default_runs_cover_every_change_and_many_fault_types() -> None:
    faults = script_campaign.enumerate_script_faults(ClusterSpec(versions=V1_13_OVS_3_1), 6, seed=None)
    assert len(set(faults)) == len(faults) == (1 + 6 * 3) * len(script_campaign.FAULTS) * 3 + (1 + 6 * 2)
    first = faults[: script_campaign.DEFAULT_FAULT_RUNS]
    assert {fault.step for fault in first} == set(range(7))
    assert len({fault.fault_name for fault in first}) > 8
    assert script_campaign.enumerate_script_faults(ClusterSpec(versions=V1_13_OVS_3_1), 6, seed=1) not in (
        faults,
        script_campaign.enumerate_script_faults(ClusterSpec(versions=V1_13_OVS_3_1), 6, seed=2),
    )
