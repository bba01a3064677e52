"""Tests for ``harness.scenario``, the API for scenarios in users' repositories."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_13_OVS_3_1, V1_16_2
from harness import OvnswapError, Tape, executors, resumable, scenario
from harness.cluster import ClusterView
from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.invariants import Invariant
from harness.procedures import documented, guarded, steps
from harness.report.pytest_summary import RunConditions, RunLog, collect
from harness.runner import Pace
from harness.runner.explain import remedies
from tests.support.cli import OLD_NODE

pytestmark = pytest.mark.slow


class KeepsLabel(Invariant):
    """A custom invariant that requires the departing member to keep its label."""

    id = "OURS-1"

    def on_look(self, view: ClusterView) -> None:
        if OLD_NODE not in [node.name for node in view.labelled()]:
            self.report_violation(f"{OLD_NODE} has lost its label")


def test_scenario_run_checks_custom_invariants() -> None:
    with closing(executors.create("sim", ClusterSpec(versions=V1_13_OVS_3_1))) as lab:
        outcome = scenario.swap(lab, guarded.remove(lab.view(), OLD_NODE), own=(KeepsLabel,))
    with pytest.raises(AssertionError, match=rf"^{OLD_NODE} has lost its label \(at \d+:\d\d, OURS-1\)\n"):
        scenario.assert_end(outcome)


def test_swap_accepts_pace_in_seconds() -> None:
    def measure_duration(pace: Pace | float) -> float:
        with closing(executors.create("sim", ClusterSpec(versions=V1_13_OVS_3_1))) as lab:
            plan = replace(guarded.remove(lab.view(), OLD_NODE), steps=(steps.Sleep(1), steps.Sleep(1)))
            scenario.swap(lab, plan, pace=pace, settle=False)
            return lab.now()

    assert measure_duration(15) == measure_duration(Pace(between=15)) == pytest.approx(measure_duration(0) + 15)


@pytest.mark.parametrize("pace", [-1, float("nan"), "15"])
def test_swap_rejects_invalid_pace(pace: float) -> None:
    with closing(executors.create("sim", ClusterSpec(versions=V1_13_OVS_3_1))) as lab, pytest.raises(BadInput):
        scenario.swap(lab, guarded.remove(lab.view(), OLD_NODE), pace=pace)


def test_summary_calls_built_in_plan_with_own_steps_custom() -> None:
    log = RunLog()
    with closing(executors.create("sim", ClusterSpec(versions=V1_13_OVS_3_1))) as lab, collect(log):
        plan = guarded.remove(lab.view(), OLD_NODE)
        scenario.swap(lab, replace(plan, steps=(*plan.steps, steps.Sleep(1))))
    assert [run.procedure for run in log.runs] == ["custom remove"]


def test_final_assertion_fails_quorum_loss_of_documented_procedure_unless_it_is_accepted() -> None:
    log = RunLog()
    with closing(executors.create("sim", ClusterSpec(versions=V1_13_OVS_3_1))) as lab, collect(log):
        outcome = scenario.swap(lab, documented.remove(lab.view(), OLD_NODE), pace=scenario.CAREFUL_PACE)
    with pytest.raises(AssertionError, match="P2: "):
        scenario.assert_end(outcome)
    scenario.assert_end(outcome, accept=["P2", "L2"])
    assert [(run.conditions, run.worst_margin) for run in log.runs] == [(RunConditions.NO_FAULTS, -1)]
    with pytest.raises(AssertionError):
        scenario.assert_quorum_never_lost(outcome)


def test_quorum_assertion_detects_loss_in_rollout_that_continues_after_plan_ends() -> None:
    with closing(executors.create("sim", ClusterSpec(versions=V1_13_OVS_3_1))) as lab:
        plan = documented.remove(lab.view(), OLD_NODE)
        set_env = next(number for number, step in enumerate(plan.steps, 1) if isinstance(step, steps.SetEnv))
        up_to_set_env = replace(plan, steps=plan.steps[:set_env])
        outcome = scenario.swap(lab, up_to_set_env, pace=scenario.CAREFUL_PACE)
    with pytest.raises(AssertionError):
        scenario.assert_quorum_never_lost(outcome)


def test_scenario_resumes_run_that_injected_fault_has_stopped() -> None:
    plans = []

    def create_plan(view):
        plans.append(guarded.remove(view, OLD_NODE))
        return plans[-1]

    node = ("kube-ovn-control-plane2",)
    outage = FaultPlan(
        (TimedFault(0, Fault(FaultKind.NODE_DOWN, node)), TimedFault(700, Fault(FaultKind.NODE_UP, node)))
    )
    log = RunLog()
    with closing(executors.create("sim", ClusterSpec(versions=V1_13_OVS_3_1))) as lab, collect(log):
        outcome = scenario.swap_with_faults(lab, create_plan, outage, from_step=6)
    assert len(plans) == 2
    scenario.assert_end(outcome)
    assert [run.conditions for run in log.runs] == [RunConditions.FAULTS]


@pytest.mark.parametrize(("kind", "after"), [(FaultKind.NODE_DOWN, 3), (FaultKind.PARTITION, 400)])
def test_scenario_ends_lasting_fault_of_member(kind, after) -> None:
    faults = FaultPlan((TimedFault(after, Fault(kind, ("kube-ovn-control-plane2",))),))
    with closing(executors.create("sim", ClusterSpec(versions=V1_13_OVS_3_1))) as lab:
        scenario.assert_end(scenario.swap_with_faults(lab, lambda view: guarded.remove(view, OLD_NODE), faults))


def test_scenario_leaves_removed_node_down() -> None:
    faults = FaultPlan((TimedFault(400, Fault(FaultKind.NODE_DOWN, (OLD_NODE,))),))
    with closing(executors.create("sim", ClusterSpec(versions=V1_13_OVS_3_1))) as lab:
        scenario.swap_with_faults(lab, lambda view: guarded.remove(view, OLD_NODE), faults)
        assert [fault.kind for _, fault, _ in lab.fired()] == [FaultKind.NODE_DOWN]


def remove_with_own_step(view, node):
    plan = guarded.remove(view, node)
    return replace(plan, steps=(steps.Sleep(1), *plan.steps))


@pytest.mark.parametrize("procedure", [guarded.remove, remove_with_own_step, resumable(remove_with_own_step)])
def test_failure_does_not_suggest_resumable_if_preflight_check_blocks_rerun(procedure, monkeypatch) -> None:
    monkeypatch.setattr("harness.scenario.faulty_run.FaultyRun._end_faults", lambda *_: None)
    faults = FaultPlan((TimedFault(3, Fault(FaultKind.NODE_DOWN, ("kube-ovn-control-plane2",))),))
    with (
        closing(executors.create("sim", ClusterSpec(versions=V1_13_OVS_3_1))) as lab,
        pytest.raises(OvnswapError) as failure,
    ):
        scenario.swap_with_faults(lab, lambda view: procedure(view, OLD_NODE), faults)
    assert remedies.RESUME_AFTER_FAULT.text not in "".join(failure.value.__notes__)


@pytest.mark.parametrize("step", [0, 99])
def test_scenario_rejects_fault_at_step_outside_plan(step: int) -> None:
    with (
        closing(executors.create("sim", ClusterSpec(versions=V1_13_OVS_3_1))) as lab,
        pytest.raises(ValueError, match="from_step"),
    ):
        scenario.swap_with_faults(lab, lambda view: guarded.remove(view, OLD_NODE), FaultPlan(), from_step=step)


def test_remove_finishes_if_pods_became_ready_within_same_second() -> None:
    """Kubernetes 1.20 has no deletion cost, so it can delete the old node's pod early if the Ready times are tied."""
    with closing(executors.create("sim", ClusterSpec(members=5, versions=V1_13_OVS_3_1), tape=Tape(seed=855))) as lab:
        old_node = scenario.target(lab, "leads-neither")
        scenario.assert_end(scenario.swap(lab, guarded.remove(lab.view(), old_node)))


def test_join_is_not_late_while_new_node_stays_partitioned() -> None:
    spec = ClusterSpec(members=3, spares=1, versions=V1_16_2)
    *_, old, new = spec.node_names()
    faults = FaultPlan((TimedFault(0.0, Fault(FaultKind.PARTITION, (new,))),))
    with closing(executors.create("sim", spec)) as lab:
        outcome = scenario.swap_with_faults(lab, lambda view: guarded.replace(view, old, new), faults)

    assert outcome.result.started > 600
    scenario.assert_end(outcome)
