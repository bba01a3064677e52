"""Tests that a fault during a change is exempt only in the states that the change cannot avoid."""

from contextlib import closing
from dataclasses import dataclass, replace

import pytest

from ci.pinned import V1_16_2
from harness.cluster import CENTRAL, ClusterView, Database
from harness.cluster.spec import ClusterSpec
from harness.executor import Executor
from harness.invariants.outages import OutageLog
from harness.procedures import steps
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.control_run import Controls
from harness.rehearsal.faults.catalogue import MEMBER, FaultContext, add_departure
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RunSummary, Verdict
from tests.support import step_lookup
from tests.support.messages import mentions
from tests.support.views import Cluster, healthy, names_of

FIRST, OLD, THIRD, NEW = names_of(4)
SPEC = ClusterSpec(spares=1, versions=V1_16_2)
REMOVE = Case(PlanRequest("guarded", "remove", OLD), SPEC)
REPLACE = Case(PlanRequest("guarded", "replace", OLD, NEW), SPEC)
ADD = Case(PlanRequest("guarded", "add", NEW), SPEC)
CONTROLS = Controls()


def rehearse(case: Case, fault: str) -> RunSummary:
    return CONTROLS.attribute_failure(single_run.run(step_lookup.with_fault(case, fault)))


def describe_departure(cluster: Cluster) -> FaultContext:
    context = FaultContext(3, MEMBER)
    return add_departure(context, cluster.view(), FIRST, departing=cluster.address(OLD), outages=OutageLog())


def restart_with_final_list(cluster: Cluster, *updated: str) -> Cluster:
    return cluster.rollout_halfway((cluster.address(FIRST), cluster.address(THIRD)), updated)


@pytest.mark.parametrize(
    ("leader", "updated", "expected"), [(OLD, FIRST, True), (OLD, THIRD, False), (THIRD, FIRST, False)]
)
def test_context_reports_departing_leader_only_if_pod_omits_it(leader: str, updated: str, expected: bool) -> None:
    cluster = restart_with_final_list(healthy(3).lead(Database.NB, leader), updated)
    assert describe_departure(cluster).misses_departing_leader is expected


@pytest.mark.parametrize(("down", "expected"), [((OLD,), 0.0), ((), None), ((THIRD,), None), ((OLD, THIRD), None)])
def test_context_awaits_kick_only_if_old_member_alone_is_down(down: tuple[str, ...], expected: float | None) -> None:
    cluster = healthy(3)
    for node in down:
        cluster.crash(node)
    assert describe_departure(cluster).seconds_awaiting_kick == expected


@pytest.mark.parametrize(
    ("is_paused", "updated", "expected"),
    [(False, (FIRST, THIRD), 0.0), (True, (FIRST, THIRD), None), (False, (FIRST,), None)],
)
def test_context_awaits_kick_if_running_rollout_has_only_old_pod_left(
    is_paused: bool, updated: tuple[str, ...], expected: float | None
) -> None:
    cluster = restart_with_final_list(healthy(3), *updated).put_workload("ovn-central", paused=is_paused)
    assert describe_departure(cluster).seconds_awaiting_kick == expected


@pytest.mark.slow
@pytest.mark.parametrize(
    ("case", "fault", "control"),
    [
        (REMOVE, f"roll pod 2:before:wipe@{FIRST}", "3-member"),
        (REMOVE, f"roll pod 3:during:wipe@{THIRD}", "2-member"),
        (REMOVE, f"from nb:before:wipe@{THIRD}", "2-member"),
        (REMOVE, f"from sb:during:wipe@{THIRD}", "2-member"),
        (REPLACE, f"from sb:before:wipe@{FIRST}", "3-member"),
    ],
    ids=["old member leads", "old pod is about to stop", "before kick", "kick not committed", "between kicks"],
)
def test_wipe_is_exempt_only_in_state_that_change_cannot_avoid(case: Case, fault: str, control: str) -> None:
    run = rehearse(case, fault)
    assert run.verdict is Verdict.LAID
    assert mentions(run.reasons[0], "wipe", control)
    ordinary_follower = FaultContext(3, MEMBER, run.moments[0].is_first_in_node_ips)
    failure = replace(single_run.run(run.case), moments=(ordinary_follower,))
    assert CONTROLS.attribute_failure(failure).has_failed


@pytest.mark.slow
@pytest.mark.parametrize(("delay", "verdict"), [(5, Verdict.LAID), (120, Verdict.STUCK)])
def test_wipe_fails_removal_that_delays_kick_of_stopped_member(delay: int, verdict: Verdict) -> None:
    with closing(open_lab(REMOVE)) as lab:
        plan = build_plan(REMOVE.request, lab.view(), lab.files)
    kick = next(index for index, step in enumerate(plan.steps) if isinstance(step, steps.Remove))
    delayed = replace(plan, steps=(*plan.steps[:kick], steps.Sleep(delay), *plan.steps[kick:]))
    fault = PlannedFault(kick + 1, Position.AFTER, "wipe", THIRD)
    run = single_run.run(Case(replace(REMOVE.request, given=delayed), SPEC, (fault,)))
    assert run.ends_without_quorum
    assert CONTROLS.attribute_failure(run).verdict is verdict


@pytest.mark.slow
def test_wipe_fails_replacement_that_stops_old_member_before_new_one_joins() -> None:
    """A replacement never needs fewer than three running members, so the risk of a removal is avoidable in it."""
    with closing(open_lab(REMOVE)) as lab:
        removal = build_plan(REMOVE.request, lab.view(), lab.files)
    kick = next(number for number, step in enumerate(removal.steps, 1) if isinstance(step, steps.Remove))
    # The run stops at the kick, so the plan needs no steps for the new member.
    request = replace(REPLACE.request, given=replace(removal, verb=REPLACE.request.verb))
    run = single_run.run(Case(request, SPEC, (PlannedFault(kick, Position.BEFORE, "wipe", THIRD),)))
    assert run.ends_without_quorum
    assert run.moments[0].seconds_awaiting_kick is not None
    assert CONTROLS.attribute_failure(run).has_failed


@pytest.mark.slow
@pytest.mark.parametrize(("case", "step"), [(REPLACE, "roll pod 3"), (ADD, "roll pod 3")], ids=["replace", "add"])
def test_change_stops_if_disk_fills_while_last_restarted_member_catches_up(case: Case, step: str) -> None:
    run = rehearse(case, f"{step}:during:disk-full@{THIRD}")
    assert run.verdict is Verdict.REFUSED
    assert "done" not in run.ends


@pytest.mark.slow
def test_late_interference_fails_procedure_that_makes_it_worse() -> None:
    """The extra step acts only if the rollout is paused, so the procedure passes without the fault."""
    with closing(open_lab(REMOVE)) as lab:
        plan = build_plan(REMOVE.request, lab.view(), lab.files)
    fault = PlannedFault(len(plan.steps), Position.AFTER, "foreign-pause")
    for last_step, verdict in ((steps.ListPods(), Verdict.LAID), (_RelabelIfPaused(), Verdict.STUCK)):
        request = replace(REMOVE.request, given=replace(plan, steps=(*plan.steps, last_step)))
        assert single_run.run(Case(request, SPEC)).verdict is Verdict.DONE
        assert CONTROLS.attribute_failure(single_run.run(Case(request, SPEC, (fault,)))).verdict is verdict


@dataclass(frozen=True)
class _RelabelIfPaused(steps.Step):
    heading = "label the old node if the rollout is paused"

    def satisfied(self, view: ClusterView, *_: object) -> bool:
        central = view.workload(CENTRAL)
        return central is None or not central.paused or view.node(OLD) in view.labelled()

    def act(self, executor: Executor, view: ClusterView) -> None:
        executor.label_node(OLD, *view.label)


@pytest.mark.slow
def test_lost_syncs_on_only_member_are_exempt_if_plain_joins_fail_too() -> None:
    lost = replace(SPEC, spares=0, begin=(("wipe", OLD), ("wipe", THIRD)))
    recovery = Case(PlanRequest("guarded", "recover", ""), lost)
    run = rehearse(recovery, f"scale ovn-central to 2:before:lost-fsync@{FIRST}")
    assert run.verdict is Verdict.LAID
    assert mentions(run.reasons[0], "lost-fsync", "join")
