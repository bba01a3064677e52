"""Tests of the order in which the gate runs single faults."""

import json
from itertools import islice

import pytest

from bench.first_failure.bugs import BUGS
from harness.gate.stages import generate_single_fault_cases, select_gate_faults
from harness.gate.subject import built_in_subjects
from harness.procedures import steps
from harness.rehearsal.search import single_faults
from tests.support.cli import ovnswap

pytestmark = pytest.mark.usefixtures("faults_of_0_6")

(SUBJECT,) = built_in_subjects("guarded:replace", (3,))
VARIANT = SUBJECT.select_clusters()[0]
BUGS_BY_NAME = {bug.name: bug for bug in BUGS}


@pytest.fixture(scope="module")
def faults():
    return [case.case.planned_faults[0] for case in generate_single_fault_cases(SUBJECT, [VARIANT])]


@pytest.fixture(scope="module")
def points():
    return single_faults.find_injection_points(SUBJECT.case(VARIANT))


@pytest.mark.slow
def test_order_has_every_single_fault_exactly_once(faults, points):
    assert sorted(map(str, faults)) == sorted(map(str, single_faults.list_single_faults(points, select_gate_faults())))


def test_order_starts_with_one_interruption_at_each_step(faults, points):
    numbers = {point.step for point in points}
    assert {(fault.step, fault.fault_name) for fault in faults[: len(numbers)]} == {
        (n, "operator-dies") for n in numbers
    }


def test_loss_of_remaining_member_before_each_restart_runs_early(faults):
    plan, _ = SUBJECT.plan(VARIANT)
    restarts = [number for number, step in enumerate(plan.steps, 1) if isinstance(step, steps.RollNextPod)]
    early = {fault.step for fault in faults[:150] if fault.fault_name == "node-loss"}
    assert set(restarts[1:]) <= early


def test_early_node_faults_hit_running_members(faults, points):
    running = {(point.step, point.position): point.running_members for point in points}
    assert all(fault.node in running[fault.step, fault.position] for fault in faults[:500] if fault.node)


def test_order_is_same_in_every_call(faults):
    assert [
        case.case.planned_faults[0] for case in islice(generate_single_fault_cases(SUBJECT, [VARIANT]), 300)
    ] == faults[:300]


def test_every_edit_of_benchmark_applies(tmp_path):
    assert len({bug.write(tmp_path) and bug.name for bug in BUGS}) >= 40


def gate_bug(name, directory, monkeypatch, *options):
    monkeypatch.chdir(directory)
    module = f"gated_{directory.name}"
    function = BUGS_BY_NAME[name].write(directory).partition(":")[2]
    (directory / "subject.py").rename(directory / f"{module}.py")
    result = ovnswap("gate", f"{module}:{function}", "--members", "3", "--jobs", "1", "--replays", "0", *options)
    return result.exit_code, json.loads(result.stdout)["subjects"][0]


@pytest.mark.slow
def test_short_gate_fails_procedure_that_cannot_resume(tmp_path, monkeypatch):
    code, data = gate_bug("plain replace_shrinking", tmp_path, monkeypatch, "--runs", "16", "-o", "json")
    assert code == 1
    assert "operator-dies" in json.dumps(data["stories"])


@pytest.mark.slow
def test_gate_gives_verdict_if_run_leaves_pending_template_change(tmp_path, monkeypatch):
    options = ("--faults", "template", "--kubernetes", "1.36", "--kube-ovn", "v1.16.2", "--runs", "60", "-o", "json")
    code, data = gate_bug("guarded remove: no delay between pods", tmp_path, monkeypatch, *options)
    assert (code, data["selectedFaults"]) == (1, ["template"])
