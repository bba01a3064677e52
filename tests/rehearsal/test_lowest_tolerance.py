"""Check that faults are injected at the moment when a step's fault tolerance is lowest."""

from contextlib import closing
from dataclasses import dataclass, replace

import pytest

from ci.pinned import V1_13_15, V1_13_OVS_3_1, V1_16_2
from harness.cluster import ClusterView, Versions
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.executor import Executor
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import RollNextPod, Step
from harness.rehearsal import forked_runs, single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.exposure import measure_exposure
from harness.rehearsal.faults.catalogue import OUT, get_fault
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.search.fault_plans import covering_fault_pairs, order_in_rounds
from harness.rehearsal.search.single_faults import InjectionPoint, find_injection_points, single_faults
from harness.rehearsal.single_run import Verdict
from harness.rehearsal.statistics import fault_step_combinations

LAB = ClusterSpec(members=3, spares=1, versions=V1_13_OVS_3_1)
FIRST, SECOND, THIRD, SPARE = LAB.node_names()
REQUESTS = {
    "remove": PlanRequest("guarded", "remove", THIRD),
    "add": PlanRequest("guarded", "add", SPARE),
    "replace": PlanRequest("guarded", "replace", THIRD, SPARE),
}
NODES = ((FIRST, ()), (SECOND, ()))
POINTS = [
    InjectionPoint(1, "", Position.BEFORE, NODES),
    InjectionPoint(1, "", Position.DURING, NODES),
    InjectionPoint(1, "", Position.TOLERANCE, NODES, 1),
    InjectionPoint(2, "", Position.BEFORE, NODES),
]


@dataclass(frozen=True)
class DeletePodsAndSleep(Step):
    """Delete the pods of the last two of five members, a few seconds apart, and never poll the cluster."""

    heading = "delete two pods"

    def act(self, executor: Executor, view: ClusterView) -> None:
        for node, seconds in zip(view.labelled()[-2:], (3.0, 61.0), strict=True):
            pod = view.central_pod(node.name)
            assert pod is not None
            executor.delete_pod(pod.name)
            executor.sleep(seconds)


SLEEPING = Case(
    PlanRequest(
        "control", PlanVerb.LOOK, "", given=Plan("control", PlanVerb.LOOK, None, None, (DeletePodsAndSleep(),))
    ),
    ClusterSpec(members=5, versions=V1_13_OVS_3_1),
)


def first_round(cases: list[Case]) -> list[Case]:
    return order_in_rounds(cases)[: len(fault_step_combinations(cases))]


@pytest.mark.parametrize(
    "text", [f"9:tolerance=0:restart@{FIRST}", "3:tolerance=-1:operator-dies", "4:tolerance=2:helm"]
)
def test_planned_fault_with_tolerance_round_trips(text: str) -> None:
    planned = PlannedFault.parse(text)
    assert planned.position is Position.TOLERANCE
    assert str(planned) == text


@pytest.mark.parametrize("position", ["tolerance", "tolerance=", "tolerance=low", "during=0"])
def test_planned_fault_rejects_invalid_tolerance(position: str) -> None:
    with pytest.raises(BadInput):
        PlannedFault.parse(f"9:{position}:helm")


def test_first_round_injects_node_faults_at_lowest_tolerance_without_growing() -> None:
    faults = [get_fault(name) for name in ("crash", "restart", "partition", "pause", "disk-full")]
    cases = single_faults(Case(REQUESTS["remove"], LAB), POINTS, faults)
    planned_faults = [case.planned_faults[0] for case in first_round(cases)]
    assert len({(fault.step, fault.fault_name) for fault in planned_faults}) == len(planned_faults) == 10
    assert {(fault.position, fault.tolerance) for fault in planned_faults if fault.step == 1} == {
        (Position.TOLERANCE, 1)
    }
    assert set(order_in_rounds(cases)) == set(cases)


def test_fault_pairs_keep_tolerance_of_injection_point() -> None:
    pairs = covering_fault_pairs(Case(REQUESTS["remove"], LAB), POINTS, [get_fault("crash"), get_fault("pause")])
    assert {
        fault.tolerance for case in pairs for fault in case.planned_faults if fault.position is Position.TOLERANCE
    } == {1}


@pytest.mark.slow
@pytest.mark.parametrize("versions", [V1_16_2, V1_13_15], ids=["current", "older"])
@pytest.mark.parametrize("verb", REQUESTS)
def test_first_round_hits_every_step_with_forecast_of_zero_at_tolerance_zero(verb: str, versions: Versions) -> None:
    case = Case(REQUESTS[verb], replace(LAB, versions=versions))
    with closing(open_lab(case)) as lab:
        forecast = build_plan(case.request, lab.view(), lab.files).forecast(lab.view())
    steps = {number: row.step for number, row in enumerate(forecast, 1) if min(row.during.values()) == 0}
    # The forecast counts a joining server as a member that is down. Raft adds it only after it has caught up.
    joins = {number for number, step in steps.items() if isinstance(step, RollNextPod) and step.newcomer}
    points = find_injection_points(case)
    cases = first_round(single_faults(case, points, [get_fault("restart")]))
    summaries: forked_runs.ResultsByCase = {}
    forked_runs.run([item for item in cases if item.planned_faults[0].step in steps], summaries, lambda: False)

    assert len(summaries) == len(steps) > len(joins)
    restarts = 0
    for tried, summary in summaries.items():
        assert isinstance(summary, single_run.RunSummary)
        fault, context = tried.planned_faults[0], summary.moments[0]
        assert context.tolerance == (1 if fault.step in joins else 0), fault
        assert not summary.has_failed, fault
        if fault.position is Position.TOLERANCE:
            restarts += 1
            assert context.role != OUT, fault
            assert summary.without > 0, fault
    assert restarts >= 2
    assert not joins & {step.number for step in measure_exposure(case).steps}


@pytest.mark.slow
def test_fault_lands_in_restart_that_ends_between_two_polls(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("harness.executors.sim.executor.POLL_INTERVAL", 20.0)
    case = Case(REQUESTS["replace"], replace(LAB, versions=V1_16_2))
    points = [point for point in find_injection_points(case) if point.position is Position.TOLERANCE]
    assert [point.title for point in points] == ["roll pod 1 of 3", "roll pod 2 of 3", "roll pod 3 of 3"] * 2
    assert single_run.run(single_faults(case, points, [get_fault("restart")])[0]).without > 0


@pytest.mark.slow
def test_quorum_loss_from_automation_kick_during_restart_is_not_blamed_on_procedure() -> None:
    case = Case(REQUESTS["replace"], LAB)
    point = [point for point in find_injection_points(case) if point.position is Position.TOLERANCE][-1]
    summary = single_run.run(single_faults(case, [point], [get_fault("auto-kick")])[0])
    assert summary.without > 0
    assert summary.verdict is Verdict.REFUSED


def test_fault_lands_at_lowest_tolerance_of_step_that_sleeps() -> None:
    (point,) = [point for point in find_injection_points(SLEEPING) if point.position is Position.TOLERANCE]
    assert point.tolerance == 0
    assert [node for node, _ in point.nodes] == list(SLEEPING.spec.node_names()[:3])
    summary = single_run.run(single_faults(SLEEPING, [point], [get_fault("restart")])[1])
    assert summary.moments[0].tolerance == 0
    assert summary.lowest < 0


def test_fault_has_no_effect_if_step_never_reaches_its_tolerance() -> None:
    summary = single_run.run(replace(SLEEPING, planned_faults=(PlannedFault.parse(f"1:tolerance=-1:restart@{FIRST}"),)))
    assert (summary.verdict, summary.moments) == (Verdict.VOID, ())


@pytest.mark.slow
@pytest.mark.parametrize(
    "case", [SLEEPING, Case(REQUESTS["remove"], LAB, seed=5, pace=15.0)], ids=["in a sleep", "in a wait, with pauses"]
)
def test_forked_runs_match_fresh_runs_at_lowest_tolerance(case: Case) -> None:
    points = find_injection_points(case)
    lowest = [point for point in points if point.position is Position.TOLERANCE][-1]
    faults = [get_fault(name) for name in ("restart", "operator-dies", "operator-pauses")]
    # The last point checks that polling during the earlier sleeps does not change the shared run.
    cases = single_faults(case, [replace(point, nodes=lowest.nodes[:1]) for point in (lowest, points[-1])], faults)
    forked: forked_runs.ResultsByCase = {}
    forked_runs.run(cases, forked, lambda: False)
    for tried in cases:
        summary = forked[tried]
        assert isinstance(summary, single_run.RunSummary)
        assert summary.moments
        assert replace(summary, cpu=0.0) == replace(single_run.run(tried), cpu=0.0)
