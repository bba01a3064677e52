"""Check that the gate injects faults at the lowest fault tolerance, and reports the exposure."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_13_15, V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.gate import scripts
from harness.gate.cluster_matrix import VERSION_PROFILES
from harness.gate.engine import run_gate
from harness.gate.report.github import format_job_summary
from harness.gate.report.json_data import gate_data
from harness.gate.report.text import format_gate_report
from harness.gate.schedule import split_first_round
from harness.gate.script_evaluation import find_lowest_tolerance_faults, measure_script_exposure
from harness.gate.settings import GateSettings
from harness.gate.stages import StageCase, generate_single_fault_cases, select_applicable_clusters
from harness.gate.subject import built_in_subjects
from harness.rehearsal.case import PlannedFault, Position
from tests.support.cli import ovnswap

pytestmark = pytest.mark.usefixtures("faults_of_0_6")

ROLLING_RESTART = """#!/bin/bash
set -e
kubectl -n kube-system rollout pause deployment/ovn-central
kubectl -n kube-system rollout resume deployment/ovn-central
pod=$(kubectl -n kube-system get pod -l app=ovn-central -o name | tail -n 1)
kubectl -n kube-system delete "$pod" --wait=false
sleep 90
"""


@pytest.fixture
def script_path(tmp_path: Path) -> Path:
    path = tmp_path / "restart.sh"
    path.write_text(ROLLING_RESTART, encoding="utf-8")
    return path


@pytest.mark.slow
def test_first_round_includes_every_step_that_lowers_tolerance_on_any_cluster() -> None:
    (subject,) = built_in_subjects("guarded:remove")
    variants = [
        variant for variant in select_applicable_clusters(subject, (V1_16_2, V1_13_15))[0] if variant.members == 3
    ]
    cases = list(generate_single_fault_cases(subject, [variants[0], variants[-1]]))
    first_round, others = split_first_round(cases)

    def lowest(selected: list[StageCase]) -> set[tuple[int, str]]:
        planned_faults = (item.case.planned_faults[0] for item in selected)
        return {
            (fault.step, fault.fault_name)
            for fault in planned_faults
            if fault.position is Position.TOLERANCE and fault.node
        }

    assert lowest(first_round) == lowest(cases) != set()
    assert len(first_round) == len(
        {(item.case.planned_faults[0].step, item.case.planned_faults[0].fault_name) for item in cases}
    )
    assert len(first_round) + len(others) == len(cases)


@pytest.mark.slow
def test_gate_reports_exposure_of_plan_without_failing_it() -> None:
    (subject,) = built_in_subjects("guarded:replace")
    result = run_gate(subject, GateSettings(budget=None, runs=5, profiles=VERSION_PROFILES[:1], max_real_replays=0))
    (exposure,) = gate_data([result])["subjects"][0]["exposure"]
    assert (exposure["members"], exposure["sufficientMembers"]) == (3, 5)
    assert exposure["seconds"] > 0
    assert not result.failures
    assert any(line.startswith("exposure: ") for line in format_gate_report([result]))
    assert "- exposure: " in format_job_summary([result])


@pytest.mark.slow
def test_script_fault_at_lowest_tolerance_costs_quorum(script_path: Path) -> None:
    script = scripts.Script(script_path, (), script_path.read_bytes())
    case = scripts.build_script_case(script_path, ClusterSpec(versions=V1_16_2), None, ())
    baseline = script.run(case, lambda: False)
    exposure = measure_script_exposure(baseline)
    assert exposure is not None
    assert [step.number for step in exposure.steps] == [3]
    assert exposure.seconds == pytest.approx(baseline.summary(case).at_zero, abs=0.5)

    planned_faults = find_lowest_tolerance_faults(baseline, ["restart"])
    assert [(fault.step, fault.tolerance) for fault in planned_faults] == [(3, 0), (3, 0)]
    faulty = replace(case, planned_faults=(planned_faults[0],))
    assert script.run(faulty, lambda: False).summary(faulty).lowest < 0

    # The fault belongs to an earlier change, so it must not wait for the restart.
    early = replace(case, planned_faults=(PlannedFault.parse(f"2:tolerance=0:restart@{planned_faults[0].node}"),))
    assert script.run(early, lambda: False).summary(early).lowest == 0


@pytest.mark.slow
def test_gate_reports_exposure_and_cost_of_script(script_path: Path) -> None:
    result = ovnswap("gate", str(script_path), "--runs", "24", "--jobs", "1", "-o", "json")
    (exposure,) = json.loads(result.stdout)["subjects"][0]["exposure"]
    assert [step["step"] for step in exposure["steps"]] == [3]
    assert exposure["cost"]["runsWithoutQuorum"] > 0
