"""Tests for a member that fails between the leadership transfer and the kick of the same step."""

from contextlib import closing

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import Remove
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import Verdict

LEADER, SPARE = "kube-ovn-control-plane", "kube-ovn-control-plane4"
REPLACEMENT = PlanRequest("guarded", "replace", LEADER, SPARE)
CLUSTER = ClusterSpec(members=3, spares=1, versions=V1_16_2)


@pytest.mark.slow
@pytest.mark.parametrize("node", [LEADER, SPARE])
def test_kick_waits_for_member_that_failed_during_transfer(node):
    with closing(open_lab(Case(REPLACEMENT, CLUSTER))) as lab:
        steps = build_plan(REPLACEMENT, lab.view(), lab.files).steps
    first_kick = next(number for number, step in enumerate(steps, 1) if isinstance(step, Remove))
    run = single_run.run(Case(REPLACEMENT, CLUSTER, (PlannedFault(first_kick, Position.DURING, "restart", node),)))
    assert (run.verdict, run.reasons) == (Verdict.DONE, ())
