"""Check that a fault which targets a Raft role waits until a node has that role."""

import pytest

from ci.pinned import V1_17_6
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.spec import ClusterSpec
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest
from harness.procedures.steps import AwaitInOrder, Sleep, Step
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.faults.catalogue import get_fault
from harness.rehearsal.single_run import RunSummary, Verdict

LAB = ClusterSpec(members=5, versions=V1_17_6)
FIRST = LAB.node_names()[0]
KILL_LEADER = f"1:before:node-loss@{FIRST}"
WAITS = "crash waits until a node has the role"


def rehearse(step: Step, *faults: str) -> RunSummary:
    plan = Plan("control", PlanVerb.LOOK, None, None, (step,))
    request = PlanRequest("control", PlanVerb.LOOK, "", given=plan)
    return single_run.run(Case(request, LAB, planned_faults=tuple(map(PlannedFault.parse, faults))), tell=True)


def times_of(summary: RunSummary, text: str) -> list[float]:
    return [event.at for event in summary.story if text in event.text]


def crashes(summary: RunSummary) -> list[tuple[float, str]]:
    description = get_fault("crash").description
    return [(event.at, event.text.partition(":")[0]) for event in summary.story if event.text.endswith(description)]


@pytest.mark.parametrize("step", [AwaitInOrder(), Sleep(300)], ids=["polling", "sleeping"])
def test_fault_hits_next_leader_if_nb_has_none(step: Step) -> None:
    summary = rehearse(step, KILL_LEADER, "1:before:crash@nb-leader")
    (due,) = times_of(summary, WAITS)
    ((injected, node),) = crashes(summary)
    assert due < injected < due + 20
    assert node != FIRST
    assert len(summary.moments) == 2


def test_fault_is_injected_immediately_if_node_has_role() -> None:
    summary = rehearse(Sleep(30), "1:before:crash@nb-leader")
    assert crashes(summary) == [(times_of(summary, "step 1")[0], FIRST)]
    assert not times_of(summary, WAITS)


def test_fault_is_not_injected_if_plan_ends_without_leader() -> None:
    summary = rehearse(Sleep(0), KILL_LEADER, "1:before:crash@nb-leader")
    assert times_of(summary, "crash was not injected")
    assert not crashes(summary)


def test_fault_does_not_wait_for_role_that_plan_lacks() -> None:
    summary = rehearse(Sleep(30), "1:before:crash@newcomer")
    assert summary.verdict is Verdict.VOID
    assert not times_of(summary, WAITS)
