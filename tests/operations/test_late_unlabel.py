"""Check that a removal needs no manual commands if the old node reboots or loses its pod early."""

from contextlib import closing

import pytest

from harness.cluster import DATABASES, Versions, health
from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault
from harness.cluster.rollout_order import DELETION_COST
from harness.cluster.spec import ClusterSpec
from harness.errors import StepFailed
from harness.procedures import guarded, steps
from harness.runner import run
from harness.tape import Tape
from tests.support.truth.lab import Lab
from tests.support.truth.plan_executor import Watch

pytestmark = pytest.mark.slow

OLD = "kube-ovn-control-plane2"
REBOOT = FaultPlan(
    (TimedFault(0, Fault(FaultKind.NODE_DOWN, (OLD,))), TimedFault(60, Fault(FaultKind.NODE_UP, (OLD,))))
)
EARLY_ROLLS = [(3, 1), (3, 2), *(pytest.param(5, number, marks=pytest.mark.slow) for number in range(1, 5))]
FEWEST = guarded.PlanOptions(fewest_restarts=True)
"""The order that restarts the members before the kick, in every cluster size."""


def open_lab(members):
    lab = Lab(ClusterSpec(members, 0, Versions((1, 30), "v1.14.20", "3.5")), Tape(seed=4), since=0.0)
    lab.sleep(60.0)
    return closing(lab)


def assert_resume_finishes(lab, watch):
    lab.sleep(60.0)
    run(lab, guarded.remove(lab.view(), OLD, FEWEST))
    remaining = {*lab.spec.addresses()} - {lab.spec.address(OLD)}
    assert all({*health.member_hosts(lab.view(), database)} == remaining for database in DATABASES)
    assert not watch.lost


@pytest.mark.parametrize("step", [8, 11, *(pytest.param(n, marks=pytest.mark.slow) for n in (6, 7, 9, 10, 12, 13))])
def test_removal_finishes_if_old_node_reboots(step):
    with open_lab(3) as lab:

        def reboot(progress):
            if (progress.kind, progress.number) == ("started", step):
                lab.arm(REBOOT)
                lab.sleep(1.0)

        watch, plan = Watch(lab), guarded.remove(lab.view(), OLD, FEWEST)
        assert isinstance(plan.steps[9], steps.Unlabel)
        if step in (10, 11):  # The node returns without the label, so its kubelet rejects the pod.
            with pytest.raises(StepFailed):
                run(lab, plan, watch=reboot)
            assert_resume_finishes(lab, watch)
        else:
            run(lab, plan, watch=reboot)
            assert not watch.lost
        assert [had_effect for _, _, had_effect in lab.fired()] == [True, True]


@pytest.mark.parametrize(("members", "number"), EARLY_ROLLS)
def test_removal_stops_and_resumes_if_rollout_replaces_old_pod_early(members, number):
    """The replacement lacks its own address, so it crash-loops on the old node, which still has the label."""
    with open_lab(members) as lab:
        watch, resume, resumed_at = Watch(lab), lab.resume, []

        def resume_with_wrong_victim(name):
            resumed_at.append(lab.now())
            if len(resumed_at) == number:
                lab.annotate_pod(lab.view().central_pod(OLD).name, DELETION_COST, "-9999")
            resume(name)

        lab.resume = resume_with_wrong_victim
        with pytest.raises(StepFailed):
            run(lab, guarded.remove(lab.view(), OLD, FEWEST))
        assert lab.now() - resumed_at[-1] < 60, "the run should stop without waiting for a timeout"
        assert lab.spec.address(OLD) not in lab.view().central_pod(OLD).env["NODE_IPS"]
        assert_resume_finishes(lab, watch)


@pytest.mark.parametrize(("members", "number"), EARLY_ROLLS)
def test_removal_resumes_if_old_pod_is_deleted_while_rollout_is_paused(members, number):
    with open_lab(members) as lab:

        def delete_old_pod(progress):
            step = progress.step
            if progress.kind == "started" and isinstance(step, steps.RollNextPod) and step.number == number:
                lab.delete_pod(lab.view().central_pod(OLD).name)
                lab.sleep(5.0)

        watch = Watch(lab)
        with pytest.raises(StepFailed):
            run(lab, guarded.remove(lab.view(), OLD, FEWEST), watch=delete_old_pod)
        assert_resume_finishes(lab, watch)
