"""Check a replacement whose old node rebuilds its files with the saved IDs while it is being kicked."""

from dataclasses import replace

import pytest

from ci.pinned import V1_16_24
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.verdict import Verdict

SPEC = ClusterSpec(members=3, spares=1, versions=replace(V1_16_24, kube_ovn="v1.16.18"))
_, OLD, _, NEW = SPEC.node_names()
KICK_STEP = 19


@pytest.mark.slow
def test_replacement_removes_old_node_again_if_it_rejoins_during_kick():
    fault = PlannedFault.parse(f"{KICK_STEP}:during:zero-tail@{OLD}")
    summary = single_run.run(Case(PlanRequest("guarded", "replace", OLD, NEW), SPEC, (fault,)), tell=True)
    assert any(f"step {KICK_STEP}: remove" in event.text for event in summary.story)
    assert (summary.verdict, summary.reasons) == (Verdict.DONE, ())
