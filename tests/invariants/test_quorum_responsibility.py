"""Test the rule that decides who caused a quorum loss, for every fault and in both directions."""

from contextlib import closing, suppress
from dataclasses import dataclass, replace

import pytest

from harness import Fault, FaultKind, Plan, create_cluster, procedures, scenario
from harness.cluster import CENTRAL
from harness.cluster.faults import CLEARING_FAULTS, FAULT_PROPERTIES, FaultPlan, TimedFault
from harness.cluster.runs.events import EventKind
from harness.cluster.spec import ClusterSpec
from harness.cluster.view import Versions
from harness.errors import StepFailed
from harness.procedures import steps
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults.catalogue import FAULTS
from tests.support.views import names_of

pytestmark = pytest.mark.slow

A, B, C, D = names_of(4)
SPEC = ClusterSpec(versions=Versions((1, 34), "v1.14.41", "3.5.4"))
STOPS_SERVER = {FaultKind.CRASH, FaultKind.STOP, FaultKind.NODE_DOWN, FaultKind.PAUSE, FaultKind.STALE_DISK}
DISCONNECTS_SERVER = {FaultKind.PARTITION, FaultKind.ONE_WAY, FaultKind.NB_CUT, FaultKind.SB_CUT}

each_kind = pytest.mark.parametrize(
    "kind", [kind for kind in FaultKind if kind not in CLEARING_FAULTS], ids=lambda kind: kind.value
)


@dataclass(frozen=True)
class DeletePodsOn(steps.Step):
    """A step without a precondition, like a script's command."""

    nodes: tuple[str, ...]
    heading = "delete pods"

    def commands(self, view):
        return ()

    def act(self, executor, view):
        delete_pods(executor, *self.nodes)


@pytest.fixture
def cluster():
    with closing(create_cluster("sim", SPEC)) as lab:
        lab.inject(Fault(FaultKind.KEEP_COPY, (C,)))  # STALE_DISK needs a copy to restore.
        yield lab


def delete_pods(cluster, *nodes):
    for name in [cluster.view().central_pod(node).name for node in nodes]:
        cluster.delete_pod(name)


def build_fault(kind):
    return Fault(kind, (C, B) if kind is FaultKind.BRIDGE else (C,))


def inject_briefly(cluster, kind):
    assert cluster.inject(build_fault(kind))
    cluster.sleep(4)
    if (ending := FAULT_PROPERTIES[kind].ended_by) is not None:
        cluster.inject(Fault(ending, () if ending is FaultKind.HEAL else (C,)))


def list_violated(run):
    return {violation.invariant for violation in run.outcome.monitor.violations} & {"P1", "P2"}


def delete_after_fault(cluster, kind, seconds):
    with scenario.observe(cluster, settle=False) as run:
        cluster.arm(FaultPlan((TimedFault(5, build_fault(kind)),)))
        run.run(Plan("", "drill", None, None, (steps.Sleep(5 + seconds), DeletePodsOn((B,)))))
        cluster.sleep(20)
    assert (build_fault(kind), True) in [fired[1:] for fired in cluster.fired()]
    return run


# -- The procedure is responsible --


@each_kind
def test_stopping_two_members_fails_after_fault_on_one_of_them(cluster, kind):
    with scenario.observe(cluster, settle=False) as run:
        inject_briefly(cluster, kind)
        cluster.sleep(40)
        delete_pods(cluster, C, B)
        cluster.sleep(10)
    assert "P2" in list_violated(run)


@each_kind
def test_stopping_two_members_fails_during_fault_on_third(cluster, kind):
    with scenario.observe(cluster, settle=False) as run:
        assert cluster.inject(build_fault(kind))
        delete_pods(cluster, A, B)
        cluster.sleep(10)
    assert "P2" in list_violated(run)


@each_kind
@pytest.mark.parametrize("release", ["v1.14.41", "v1.16.1"])
def test_documented_removal_fails_after_fault_on_remaining_member(kind, release):
    with closing(create_cluster("sim", ClusterSpec(versions=replace(SPEC.versions, kube_ovn=release)))) as cluster:
        cluster.inject(Fault(FaultKind.KEEP_COPY, (C,)))
        with scenario.observe(cluster, settle=False) as run:
            plan = procedures.documented.remove(cluster.view(), B)
            inject_briefly(cluster, kind)
            cluster.sleep(30)
            with suppress(StepFailed):  # The rollout cannot finish if the member has lost its files.
                run.run(plan, pace=scenario.CAREFUL_PACE)
    assert "P2" in list_violated(run)


@each_kind
def test_stop_long_after_fault_fails_only_if_member_is_still_unavailable(cluster, kind):
    run = delete_after_fault(cluster, kind, 35)
    assert ("P1" in list_violated(run)) is (kind in {FaultKind.NODE_DOWN, FaultKind.PAUSE, *DISCONNECTS_SERVER})


def test_scale_down_fails_if_it_ignores_frozen_member(cluster):
    """P1 does not predict which pod a scale-down deletes, so P2 must apply the rule."""
    with scenario.observe(cluster, settle=False) as run:
        for kind in (FaultKind.SAYS_READY, FaultKind.PAUSE):
            assert cluster.inject(Fault(kind, (B,)))
        cluster.sleep(20)
        cluster.scale(CENTRAL, 2)
        cluster.sleep(10)
    assert list_violated(run) == {"P2"}


def test_stopping_two_members_fails_soon_after_exempt_loss(cluster):
    with scenario.observe(cluster, settle=False) as run:
        assert cluster.inject(Fault(FaultKind.CRASH, (B, C)))
        cluster.sleep(60)
        deleted_at = cluster.now()
        delete_pods(cluster, B, C)
        cluster.sleep(10)
    assert run.outcome.quorum_losses[0].at < deleted_at
    assert min(found.at for found in run.outcome.monitor.violations if found.invariant == "P2") >= deleted_at


# -- The fault is responsible --


@each_kind
def test_stop_passes_if_fault_is_too_recent_to_notice(cluster, kind):
    run = delete_after_fault(cluster, kind, 0.1)
    assert not list_violated(run)
    assert bool(run.outcome.quorum_losses) is (kind in {*STOPS_SERVER, *DISCONNECTS_SERVER})


@each_kind
def test_lasting_fault_passes_while_procedure_keeps_one_member_down(cluster, kind):
    """Without a leader, the kubelet also restarts the member that neither the fault nor the procedure has touched."""
    with scenario.observe(cluster, settle=False) as run:
        cluster.label_node(B, cluster.view().label[0], None)
        delete_pods(cluster, B)
        cluster.sleep(20)
        assert cluster.inject(build_fault(kind))
        cluster.sleep(300)
    assert not list_violated(run)
    if kind in STOPS_SERVER | DISCONNECTS_SERVER:
        assert run.outcome.quorum_losses


def test_stale_member_that_wipe_leaves_during_rollout_is_attributed_to_fault():
    spec = ClusterSpec(members=2, spares=1, versions=replace(SPEC.versions, kube_ovn="v1.13.15"))
    fault = PlannedFault(19, Position.DURING, "wipe", A)
    summary = single_run.run(Case(PlanRequest("guarded", "replace", B, C), spec, (fault,), seed=50), tell=True)
    assert any("2 of 4" in event.text for event in summary.story)
    assert "P2" not in {violation.invariant for violation in summary.violations}


@pytest.mark.parametrize(
    ("verb", "node", "fault", "nodes"),
    [
        ("recover", "", "nb-damaged", (B, C)),
        ("recover", "", "sb-damaged", (A, B, C)),
        ("repair", A, "disk-full", (A, B)),
    ],
)
def test_guarded_procedure_is_not_blamed_for_faults_before_its_start(verb, node, fault, nodes):
    release = "v1.16.2" if fault == "sb-damaged" else "v1.13.15"
    spec = ClusterSpec(begin=tuple((fault, name) for name in nodes), versions=replace(SPEC.versions, kube_ovn=release))
    summary = single_run.run(Case(PlanRequest("guarded", verb, node), spec, pace=15), tell=True)
    assert any(event.kind is EventKind.NO_QUORUM for event in summary.story)
    assert summary.verdict is single_run.Verdict.DONE, summary.reasons


def test_stopping_two_members_fails_once_initial_outage_has_ended(cluster):
    assert cluster.inject(Fault(FaultKind.NODE_DOWN, (B, C)))
    cluster.sleep(30)
    with scenario.observe(cluster, settle=False) as run:
        cluster.inject(Fault(FaultKind.NODE_UP, (B, C)))
        cluster.sleep(90)
        deleted_at = cluster.now()
        delete_pods(cluster, B, C)
        cluster.sleep(10)
    assert min(found.at for found in run.outcome.monitor.violations if found.invariant == "P2") >= deleted_at


# -- Faults of the operator, and other actors --

each_operator_fault = pytest.mark.parametrize("name", [name for name, fault in FAULTS.items() if fault.operator_fault])


REPLACEMENT = Case(PlanRequest("guarded", "replace", C, D), replace(SPEC, spares=1))


@dataclass(frozen=True)
class DeleteAllPods(DeletePodsOn):
    def act(self, executor, view):
        executor.delete_pods(CENTRAL)


def plan_operator_fault(name):
    """Return the fault at a step at which it has an effect. At step 17, the new member has joined a paused rollout."""
    # A fixed plan can only be repeated or started twice before the new member has joined.
    is_early = name in ("foreign-pause", "operator-dies", "lost-lock", "second-operator")
    return PlannedFault(2 if is_early else 17, Position.BEFORE, name)


@each_operator_fault
def test_stopping_all_members_fails_after_operator_fault(name):
    with closing(create_cluster("sim", REPLACEMENT.spec)) as lab:
        plan = procedures.guarded.replace(lab.view(), C, D)
    plan = replace(plan, steps=(*plan.steps[:16], steps.Sleep(2), DeleteAllPods(()), steps.Sleep(10), *plan.steps[16:]))
    request = replace(REPLACEMENT.request, given=plan)
    summary = single_run.run(replace(REPLACEMENT, request=request, planned_faults=(plan_operator_fault(name),)))
    assert "P2" in {violation.invariant for violation in summary.violations}, summary.reasons


@each_operator_fault
def test_guarded_replacement_is_not_blamed_for_operator_fault(name):
    summary = single_run.run(replace(REPLACEMENT, planned_faults=(plan_operator_fault(name),)))
    assert summary.verdict is not single_run.Verdict.VOID
    assert not {violation.invariant for violation in summary.violations} & {"P1", "P2"}


def test_foreign_rollout_stays_exempt_if_lost_node_delays_it():
    with closing(create_cluster("sim", SPEC)) as lab:
        plan = procedures.guarded.remove(lab.view(), C)
    resume = max(number for number, step in enumerate(plan.steps, 1) if isinstance(step, steps.ResumeRollout))
    planned_faults = (
        PlannedFault(resume, Position.AFTER, "template"),
        PlannedFault(resume, Position.AFTER, "node-loss", A),
    )
    summary = single_run.run(Case(PlanRequest("guarded", "remove", C), SPEC, planned_faults))
    assert summary.without > 180
    assert "P2" not in {violation.invariant for violation in summary.violations}
