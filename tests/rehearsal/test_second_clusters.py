"""Tests of the faults that can bootstrap a second cluster during a change."""

from dataclasses import dataclass, replace

import pytest

from ci.pinned import V1_16_2
from harness.cluster import CENTRAL, ClusterView, Database
from harness.cluster.spec import ClusterSpec
from harness.executor import Executor
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.control_run import Controls
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import violated_invariants
from tests.support.step_lookup import build_plan_of
from tests.support.views import names_of

FIRST, SECOND, THIRD, NEW = names_of(4)
SPEC = ClusterSpec(spares=1, versions=V1_16_2)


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


def wipe_first_member(step: steps.Step, position: Position, *, leader: str) -> RunSummary:
    """Run a plan that has only ``step``, and wipe the first member in NODE_IPS at ``position`` in it."""
    plan = Plan("own", "look", None, None, (step, steps.ListPods()))
    spec = replace(SPEC, leaders=(leader, leader))
    return single_run.run(
        Case(PlanRequest("own", "look", "", given=plan), spec, (PlannedFault(1, position, "wipe", FIRST),))
    )


@pytest.mark.slow
def test_wipe_fails_procedure_that_hides_leader_from_first_member() -> None:
    run = wipe_first_member(_HideLeaderFromFirst(), Position.AFTER, leader=SECOND)
    assert "S15" not in violated_invariants(single_run.run(replace(run.case, planned_faults=()))), (
        "the second cluster needs the fault"
    )
    assert "S15" in violated_invariants(run)
    assert Controls().judge(run).verdict is Verdict.UNSAFE


@pytest.mark.slow
@pytest.mark.parametrize("verb", ["remove", "replace"])
def test_change_keeps_files_of_first_node_if_installer_restores_it_before_cleanup(verb: str) -> None:
    case = Case(PlanRequest("guarded", verb, FIRST, NEW if verb == "replace" else ""), SPEC)
    numbered = enumerate(build_plan_of(case).steps, 1)
    clear = next(number for number, step in numbered if isinstance(step, steps.ClearFiles) and step.node == FIRST)
    run = single_run.run(replace(case, planned_faults=(PlannedFault(clear, Position.BEFORE, "reinstall"),)))
    assert run.ends[0] == "stopped"
    assert not run.has_failed, run.reasons


@pytest.mark.slow
def test_replacement_stops_and_finishes_on_rerun_if_wiped_old_node_rejoins_after_kick() -> None:
    """The old pod lists itself and the leader, so it joins again with new server IDs."""
    case = Case(PlanRequest("guarded", "replace", SECOND, NEW), SPEC)
    last_kick = max(
        number for number, step in enumerate(build_plan_of(case).steps, 1) if isinstance(step, steps.Remove)
    )
    run = single_run.run(replace(case, planned_faults=(PlannedFault(last_kick, Position.DURING, "wipe", SECOND),)))
    assert (run.verdict, run.ends) == (Verdict.DONE, ("stopped", "done"))
    assert run.lowest >= 0
