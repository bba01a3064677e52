"""Check how a repair's restart reacts if another member becomes unhealthy after the step's guard has passed."""

from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness import create_cluster
from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault
from harness.cluster.spec import ClusterSpec
from harness.errors import StepFailed
from harness.procedures.steps import RestartPod

SPEC = ClusterSpec(members=5, versions=V1_17_6)
OTHER, REPAIRED = SPEC.node_names()[3:5]
STEP = RestartPod(REPAIRED, SPEC.address(REPAIRED), ("nb",))


@pytest.fixture
def lab():
    with closing(create_cluster("sim", SPEC)) as lab:
        assert lab.inject(Fault(FaultKind.NB_DAMAGED, (REPAIRED,)))
        assert lab.inject(Fault(FaultKind.CRASH, (REPAIRED,)))
        assert lab.inject(Fault(FaultKind.PAUSE, (OTHER,)))
        yield lab


def is_deleted(lab, pod):
    return all(other.name != pod.name for other in lab.view().pods)


def test_restart_waits_for_other_member_that_recovers(lab):
    pod = lab.view().central_pod(REPAIRED)
    lab.arm(FaultPlan((TimedFault(3.0, Fault(FaultKind.RESUME, (OTHER,))),)))
    STEP.act(lab, lab.view())
    assert is_deleted(lab, pod)


def test_restart_fails_if_other_member_stays_unhealthy(lab):
    pod = lab.view().central_pod(REPAIRED)
    with pytest.raises(StepFailed):
        STEP.act(lab, lab.view())
    assert not is_deleted(lab, pod)
