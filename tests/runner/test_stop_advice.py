"""A run that stops at a precondition names the command that finishes the change."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness import ClusterSpec, StepFailed, create_cluster, procedures, run
from harness.cluster import CENTRAL
from harness.procedures.steps import RollNextPod

OLD, NEW = "kube-ovn-control-plane2", "kube-ovn-control-plane4"


def test_late_rollout_pause_stops_run_and_new_plan_finishes_it() -> None:
    with closing(create_cluster("sim", ClusterSpec(spares=1, versions=V1_17_6))) as lab:
        plan = procedures.guarded.replace(lab.view(), OLD, NEW, procedures.guarded.PlanOptions(fewest_restarts=True))
        joined = next(number for number, step in enumerate(plan.steps, 1) if isinstance(step, RollNextPod))
        run(lab, replace(plan, steps=plan.steps[:joined]))
        lab.resume(CENTRAL)
        lab.sleep(40)  # This exceeds minReadySeconds, so the rollout replaces a second pod.
        lab.pause(CENTRAL)
        with pytest.raises(StepFailed) as stop:
            run(lab, replace(plan, steps=plan.steps[joined:]))
        assert "ovnswap resume" in stop.value.todo

        run(lab, procedures.guarded.replace(lab.view(), OLD, NEW))
        assert lab.view().node_ips == ("172.18.0.3", "172.18.0.5", "172.18.0.6")
