"""Tests for the verdicts on the runs of scripts, and for the order of their faults."""

from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster.client_history import History
from harness.cluster.runs.recording import Recording
from harness.cluster.spec import ClusterSpec
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.nodes.backends import prepare
from harness.emulator.practice import PracticeResult, PracticeSession
from harness.emulator.sandbox.clock import SandboxClock
from harness.gate import scripts
from harness.rehearsal.case import PlannedFault, Position
from harness.runbooks.execution.result import ScriptRun
from harness.runbooks.execution.supervisor import end_faults, schedule_fault
from harness.runner.end_check import EndCheckResult
from tests.support.messages import mentions

CHANGE = RecordedRequest(1.0, "DELETE a pod", "kubectl delete", 1)
FIRST_RUNS = 12
EMPTY_RECORDING = Recording("sim", "done", (), 0.0, 0.0, (), (), {})


def make_run(*, has_fault: bool = False) -> ScriptRun:
    judged = PracticeResult(EndCheckResult({}, {}, (), (), ()), History(0.0, 0.0, ()), EMPTY_RECORDING, {})
    return ScriptRun(0, "", (CHANGE,), judged, has_fault, False, None)


def test_nonzero_exit_code_counts_as_failure_only_if_no_fault_was_injected() -> None:
    """After an injected fault, stopping with an error can be the correct behavior."""
    (fault,) = replace(make_run(), code=3).failures
    assert mentions(fault, "code 3")
    assert replace(make_run(has_fault=True), code=3).failures == make_run().failures == ()


@pytest.mark.sampled("faults of scripts", 4)
@pytest.mark.parametrize("name", scripts.FAULTS)
def test_cluster_survives_each_fault_if_no_script_changes_it(name: str) -> None:
    """Otherwise a script would be blamed for damage that the fault alone causes."""
    cluster = executors.create("sim", ClusterSpec(versions=V1_17_6))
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
def test_first_runs_skip_changes_only_in_long_script(
    monkeypatch: pytest.MonkeyPatch, fault_count: int, changes: int
) -> None:
    monkeypatch.setattr(scripts, "FAULTS", scripts.FAULTS[:fault_count])
    faults = scripts.enumerate_script_faults(ClusterSpec(versions=V1_17_6), changes)
    covered = {fault.step for fault in faults[:FIRST_RUNS]}
    assert covered >= {0, 1}
    assert len(covered - {0}) == min(changes, 10)


def test_first_runs_cover_every_change_and_many_fault_types() -> None:
    faults = scripts.enumerate_script_faults(ClusterSpec(versions=V1_17_6), 6)
    assert len(set(faults)) == len(faults) == (1 + 6 * 3) * len(scripts.FAULTS) * 3 + (1 + 6 * 2)
    first = faults[:FIRST_RUNS]
    assert {fault.step for fault in first} == set(range(7))
    assert len({fault.fault_name for fault in first}) > 8
