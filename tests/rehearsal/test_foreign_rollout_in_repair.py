"""Rehearsals do not blame a repair for a rollout that another operator pauses or starts."""

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.control_run import Controls
from harness.rehearsal.single_run import RunSummary, Verdict

NODE = "kube-ovn-control-plane2"


def rehearse_repair(fault: str) -> RunSummary:
    spec = ClusterSpec(spares=1, begin=(("nb-damaged", NODE),), versions=V1_17_6)
    return single_run.run(Case(PlanRequest("guarded", "repair", NODE), spec, (PlannedFault.parse(fault),)))


@pytest.fixture(scope="module")
def paused() -> RunSummary:
    return rehearse_repair("3:before:foreign-pause")


def test_external_rollout_pause_during_repair_is_attributed_to_fault(paused: RunSummary) -> None:
    assert (paused.has_failed, Controls().judge(paused).has_failed) == (True, False)


def test_repair_result_is_checked_after_external_rollout_has_finished() -> None:
    assert rehearse_repair("3:before:template").verdict is Verdict.DONE
