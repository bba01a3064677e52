"""An explanation has a fix only if the run shows the mistake that the fix corrects."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_16_2
from harness import ClusterSpec, Fault, FaultKind, OvnswapError, Plan, create_cluster, resumable, scenario
from harness.cluster import CENTRAL, DATABASES
from harness.invariants.actions import OPERATOR
from harness.procedures import guarded, steps
from harness.procedures.custom.python_procedure import PythonProcedure
from harness.procedures.planning import lookup
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.runner.explain import remedies
from harness.runner.explain.causes import CauseFinder
from harness.runner.explain.failure import FailureExplainer
from harness.runner.explain.trace import RunTrace
from harness.scenario.session import ScenarioExecutor
from tests.support.views import B, C, D

SPEC = ClusterSpec(members=3, spares=1, versions=V1_16_2)
NEVER_FINISHES = steps.AwaitPodOn(D)


@pytest.fixture
def lab():
    with closing(create_cluster("sim", SPEC)) as cluster:
        yield cluster


def build_removal(view, *plan_steps: steps.Step) -> Plan:
    return Plan("", "remove", lookup.to_target(view.node(C)), None, plan_steps)


def list_fixes(text: str) -> list[str]:
    """Return the fixes in an explanation, without their references."""
    lines = [line.removeprefix("fix: ") for line in text.splitlines() if line.startswith("fix: ")]
    return [line.partition(" (see ")[0] for line in lines]


def run_until_stop(lab, *plan_steps: steps.Step) -> list[str]:
    """Run steps that do not finish, and return the suggested fixes."""
    with pytest.raises(OvnswapError) as raised:
        scenario.swap(lab, build_removal(lab.view(), *plan_steps))
    (note,) = raised.value.__notes__
    return list_fixes(note)


def test_stop_with_unknown_cause_has_no_fix(lab):
    assert run_until_stop(lab, NEVER_FINISHES) == []


def test_member_on_dead_node_is_not_blamed_on_label_or_replicas(lab):
    scenario.power_off(lab, B)
    assert run_until_stop(lab, steps.AwaitInOrder()) == []


def test_member_without_replica_has_fix(lab):
    scale_down = steps.KeepPodForLast(C), steps.Scale(CENTRAL, 2), steps.Sleep(30)
    assert run_until_stop(lab, *scale_down, steps.AwaitInOrder()) == [remedies.KEEP_MEMBER_STARTABLE.text]


def test_pending_pod_has_fix_if_labeled_node_is_missing(lab):
    assert run_until_stop(lab, steps.Scale(CENTRAL, 4), NEVER_FINISHES) == [remedies.MATCH_REPLICAS.text]


def test_pending_pod_has_no_fix_if_labels_match_replicas(lab):
    view = lab.view()
    pending = replace(view.central_pod(B), name="pending", node=None)
    view = replace(view, pods=(*view.pods, pending))
    assert CauseFinder(lab, RunTrace(0), (), view).explain_pending_pod(view).remedy is None


@pytest.mark.parametrize(("is_dead", "fix"), [(False, remedies.RESTART_BEFORE_KICK), (True, remedies.ADD_VOTER_FIRST)])
def test_restart_before_kick_is_suggested_only_if_three_voters_ran(lab, is_dead, fix):
    if is_dead:
        scenario.power_off(lab, C)
    kicks = [steps.Remove(database, SPEC.address(C)) for database in DATABASES]
    scale_in = steps.Unlabel(C, SPEC.label[0]), steps.AwaitNotReady(C), steps.Scale(CENTRAL, 2)
    restart = steps.RestartRollout("Deployment", CENTRAL)
    assert run_until_stop(lab, *kicks, *scale_in, restart, NEVER_FINISHES) == [fix.text]


def test_stall_with_unknown_cause_advises_only_limit(lab):
    outcome = scenario.swap(lab, guarded.remove(lab.view(), C))
    history = replace(outcome.history, writes=outcome.history.writes[:4])
    with pytest.raises(AssertionError, match="acknowledged no writes") as raised:
        scenario.assert_end(replace(outcome, history=history))
    assert list_fixes(str(raised.value)) == [remedies.RAISE_STALL_LIMIT.text]


def test_confirm_end_is_not_suggested_if_procedure_has_it(lab):
    outcome = scenario.swap(lab, guarded.add(lab.view(), D))
    lab.inject(Fault(FaultKind.NODE_DOWN, (B,)))
    with pytest.raises(AssertionError, match=r"left a problem: P8") as raised:
        scenario.assert_end(replace(outcome, end=replace(outcome.end, view=lab.view())))
    assert list_fixes(str(raised.value)) == []


@pytest.mark.parametrize(("actor", "fix"), [(OPERATOR, remedies.SCALE_IN.text), ("another tool", "")])
def test_only_own_change_has_fix(lab, actor, fix):
    plan = build_removal(lab.view(), steps.Scale(CENTRAL, 1), steps.Sleep(30))
    session = ScenarioExecutor(lab, plan, ())
    session.attempt(plan)
    changes = session.observer.trace.changes
    changes[:] = [replace(change, action=replace(change.action, actor=actor)) for change in changes]
    assert FailureExplainer(session.observer, names_step_classes=False).explain_first_quorum_loss().fix == fix


@pytest.mark.parametrize(("node", "fix"), [(C, remedies.RESUME_AFTER_FAULT.text), (B, "")])
def test_resumable_is_suggested_only_if_lost_node_is_departing(lab, node, fix):
    plan = build_removal(lab.view(), steps.AwaitInOrder())
    session = ScenarioExecutor(lab, plan, ())
    scenario.power_off(session, node)
    session.attempt(plan)
    assert FailureExplainer(session.observer, names_step_classes=False).explain((), ()).fix == fix


def remove_after_health_check(view, node):
    plan = guarded.remove(view, node)
    return replace(plan, steps=(steps.AwaitInOrder(), *plan.steps))


def remove_and_wait_forever(view, node):
    return build_removal(view, steps.Sleep(30), steps.AwaitPodOn(D))


remove_after_health_check_resumably = resumable(remove_after_health_check)
remove_and_wait_forever_resumably = resumable(remove_and_wait_forever)


def rehearse(function: str, fault: str) -> single_run.RunSummary:
    name = f"{__name__}:{function}"
    request = PlanRequest(name, "remove", C, function=PythonProcedure.from_argument(name))
    return single_run.run(Case(request, SPEC, (PlannedFault.parse(fault),)), tell=True)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("function", "fault", "helps"),
    [
        ("remove_after_health_check", "13:before:operator-dies", True),
        ("remove_and_wait_forever", "2:before:operator-dies", False),
        ("remove_and_wait_forever", f"1:before:crash@{B}", False),
    ],
)
def test_resumable_is_suggested_only_if_it_makes_run_pass(function, fault, helps):
    plain, decorated = rehearse(function, fault), rehearse(f"{function}_resumably", fault)

    assert (decorated.verdict is single_run.Verdict.DONE) is helps
    assert plain.explanation.fix == (remedies.RESUME_AFTER_FAULT.format_for_python() if helps else "")
    if not helps:
        assert decorated.explanation.fix == ""
