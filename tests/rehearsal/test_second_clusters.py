"""Tests that a second cluster counts against a procedure, unless the fault alone bootstraps one in an idle cluster."""

from contextlib import closing
from dataclasses import dataclass, replace
from functools import cache

import pytest

from ci.pinned import V1_16_2
from harness.cluster import CENTRAL, DATABASES, ClusterView, Database
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executor import Executor
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.control_run import Controls, idle_cluster_case
from harness.rehearsal.faults.catalogue import fault_context
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import violated_invariants
from tests.support.messages import mentions
from tests.support.views import names_of

FIRST, SECOND, THIRD, NEW = names_of(4)
SPEC = ClusterSpec(spares=1, versions=V1_16_2)
run_control = cache(single_run.run)
CONTROLS = Controls(run_control)


@dataclass(frozen=True)
class _TransferNb(steps.Step):
    heading = "transfer the leadership of nb"

    def act(self, executor: Executor, view: ClusterView) -> None:
        executor.move_leadership(Database.NB, view.leader(Database.NB)[0])


@dataclass(frozen=True)
class _HideLeaderFromFirst(steps.Step):
    """Restart the first member with a NODE_IPS that omits the leader, although that member stays in the cluster."""

    heading = "drop the leader from NODE_IPS"

    def act(self, executor: Executor, view: ClusterView) -> None:
        leader = view.node(view.leader(Database.NB)[0]).address
        executor.annotate_pod(view.central_pod(FIRST).name, "controller.kubernetes.io/pod-deletion-cost", "-1000")
        executor.patch_rollout(CENTRAL, min_ready_seconds=3600)
        executor.set_env("Deployment", CENTRAL, "NODE_IPS", ",".join(ip for ip in view.node_ips if ip != leader))
        executor.sleep(30)


def plan_of(case: Case) -> Plan:
    with closing(open_lab(case)) as lab:
        return build_plan(case.request, lab.view(), lab.files)


def wipe_first_member(step: steps.Step, position: Position, *, leader: str) -> RunSummary:
    """Run a plan that has only ``step``, and wipe the first member in NODE_IPS at ``position`` in it."""
    plan = Plan("own", "look", None, None, (step, steps.ListPods()))
    spec = replace(SPEC, leaders=(leader, leader))
    return single_run.run(
        Case(PlanRequest("own", "look", "", given=plan), spec, (PlannedFault(1, position, "wipe", FIRST),))
    )


def test_context_reports_transfer_only_until_election() -> None:
    with closing(open_lab(Case(PlanRequest("guarded", "remove", THIRD), SPEC))) as lab:
        assert fault_context(lab.view(), SECOND).in_transfer == ()
        lab.move_leadership(Database.SB, FIRST)
        assert fault_context(lab.view(), SECOND).in_transfer == (Database.SB,)
        lab.sleep(1)
        assert fault_context(lab.view(), SECOND).in_transfer == ()


def test_context_reports_no_transfer_if_leader_is_down() -> None:
    with closing(open_lab(Case(PlanRequest("guarded", "remove", THIRD), SPEC))) as lab:
        lab.inject(Fault(FaultKind.NODE_DOWN, (FIRST,)))
        assert not any(lab.view().leaders(database) for database in DATABASES)
        assert fault_context(lab.view(), SECOND).in_transfer == ()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("leader", "ends_without_quorum"), [(SECOND, False), (FIRST, True)], ids=["follower", "leader"]
)
def test_wipe_during_transfer_is_exempt_because_idle_cluster_fails_too(leader: str, ends_without_quorum: bool) -> None:
    run = wipe_first_member(_TransferNb(), Position.DURING, leader=leader)
    assert "S15" in violated_invariants(run)
    assert run.ends_without_quorum is ends_without_quorum
    assert mentions(CONTROLS.attribution_reason(run), "wipe", "transfer", "idle")
    outside_transfer = replace(run, moments=(replace(run.moments[0], in_transfer=()),))
    assert CONTROLS.attribute_failure(outside_transfer).has_failed


@pytest.mark.slow
def test_wipe_during_transfer_fails_if_idle_cluster_survives_it() -> None:
    def run_without_transfer_failures(case: Case) -> RunSummary:
        control = run_control(case)
        return replace(control, verdict=Verdict.DONE, problems=()) if control.moments[0].in_transfer else control

    run = wipe_first_member(_TransferNb(), Position.DURING, leader=SECOND)
    assert Controls(run_without_transfer_failures).attribute_failure(run).has_failed


@pytest.mark.slow
def test_wipe_fails_procedure_that_hides_leader_from_first_member() -> None:
    run = wipe_first_member(_HideLeaderFromFirst(), Position.AFTER, leader=SECOND)
    assert "S15" not in violated_invariants(single_run.run(replace(run.case, planned_faults=()))), (
        "the second cluster needs the fault"
    )
    assert "S15" in violated_invariants(run)
    assert CONTROLS.attribute_failure(run).verdict is Verdict.UNSAFE


@pytest.mark.slow
def test_removal_passes_if_first_member_is_wiped_during_transfer_before_second_restart() -> None:
    case = Case(PlanRequest("guarded", "remove", THIRD), replace(SPEC, versions=replace(V1_16_2, kubernetes=(1, 34))))
    restarts = [number for number, step in enumerate(plan_of(case).steps, 1) if isinstance(step, steps.RollNextPod)]
    run = single_run.run(replace(case, planned_faults=(PlannedFault(restarts[1], Position.DURING, "wipe", FIRST),)))
    assert "S15" in violated_invariants(run)
    assert mentions(CONTROLS.attribution_reason(run), "wipe", "transfer", "idle")


@pytest.mark.slow
@pytest.mark.parametrize("verb", ["remove", "replace"])
def test_change_keeps_files_of_first_node_if_installer_restores_it_before_cleanup(verb: str) -> None:
    case = Case(PlanRequest("guarded", verb, FIRST, NEW if verb == "replace" else ""), SPEC)
    numbered = enumerate(plan_of(case).steps, 1)
    clear = next(number for number, step in numbered if isinstance(step, steps.ClearFiles) and step.node == FIRST)
    run = single_run.run(replace(case, planned_faults=(PlannedFault(clear, Position.BEFORE, "reinstall"),)))
    assert run.ends[0] == "stopped"
    assert not run.has_failed, run.reasons


@pytest.mark.slow
def test_final_quorum_loss_with_second_cluster_is_exempt_only_if_idle_cluster_loses_quorum() -> None:
    def run_without_quorum_loss(case: Case) -> RunSummary:
        return replace(run_control(case), lowest=0, ends_without_quorum=False)

    run = replace(wipe_first_member(_TransferNb(), Position.DURING, leader=SECOND), ends_without_quorum=True)
    assert mentions(CONTROLS.attribution_reason(run), "wipe", "transfer", "idle")
    assert not CONTROLS.has_unexplained_quorum_loss(run)
    assert Controls(run_without_quorum_loss).attribute_failure(run).has_failed
    assert Controls(run_without_quorum_loss).has_unexplained_quorum_loss(run)


@pytest.mark.slow
def test_final_quorum_loss_without_second_cluster_is_not_explained_by_temporary_loss() -> None:
    def run_with_temporary_loss(case: Case) -> RunSummary:
        return replace(run_control(case), lowest=-1, ends_without_quorum=False)

    run = run_control(idle_cluster_case(replace(SPEC, spares=0), "wipe", THIRD))
    assert Controls(run_with_temporary_loss).attribution_reason(run)
    assert not Controls(run_with_temporary_loss).attribution_reason(replace(run, ends_without_quorum=True))


@pytest.mark.slow
def test_replacement_passes_if_first_member_is_wiped_during_transfer_before_kick() -> None:
    case = Case(PlanRequest("guarded", "replace", FIRST, NEW), SPEC)
    kick = next(number for number, step in enumerate(plan_of(case).steps, 1) if isinstance(step, steps.Remove))
    run = single_run.run(replace(case, planned_faults=(PlannedFault(kick, Position.DURING, "wipe", SECOND),)))
    assert "S15" in violated_invariants(run)
    assert mentions(CONTROLS.attribution_reason(run), "wipe", "transfer", "idle")


@pytest.mark.slow
def test_replacement_stops_and_finishes_on_rerun_if_wiped_old_node_rejoins_after_kick() -> None:
    """The old pod lists itself and the leader, so it joins again with new server IDs."""
    case = Case(PlanRequest("guarded", "replace", SECOND, NEW), SPEC)
    last_kick = max(number for number, step in enumerate(plan_of(case).steps, 1) if isinstance(step, steps.Remove))
    run = single_run.run(replace(case, planned_faults=(PlannedFault(last_kick, Position.DURING, "wipe", SECOND),)))
    assert (run.verdict, run.ends) == (Verdict.DONE, ("stopped", "done"))
    assert run.lowest >= 0
