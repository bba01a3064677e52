"""Tests for the verdict on a recovery after most members lost their disks and bootstrapped an empty cluster."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_16_2
from harness.cluster import CENTRAL
from harness.cluster.spec import ClusterSpec
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RunSummary, Verdict

pytestmark = pytest.mark.slow

HEALTHY = ClusterSpec(members=3, versions=V1_16_2)
FIRST, HOLDER, THIRD = HEALTHY.node_names()
DISPLACED = replace(HEALTHY, begin=(("wipe", FIRST), ("wipe", THIRD)))
RESTART_ALL = (steps.StopCentral((), ()), steps.Scale(CENTRAL, 3), steps.Sleep(60))


def recover_from(node: str) -> Case:
    return Case(PlanRequest("guarded", "recover", node), DISPLACED)


def plan_recovery() -> Plan:
    case = recover_from(HOLDER)
    with closing(open_lab(case)) as lab:
        return build_plan(case.request, lab.view(), lab.files)


def list_violated(summary: RunSummary) -> set[str]:
    return {reason.partition(":")[0] for reason in summary.reasons}


def test_recovery_from_only_copy_passes() -> None:
    summary = single_run.run(recover_from(HOLDER))
    assert (summary.verdict, summary.reasons) == (Verdict.DONE, ())


def test_recovery_from_empty_cluster_fails_for_lost_rows() -> None:
    summary = single_run.run(recover_from(FIRST))
    assert (summary.verdict, list_violated(summary)) == (Verdict.UNSAFE, {"P14"})


def test_second_stop_after_rebuild_violates_quorum() -> None:
    plan = plan_recovery()
    plan = replace(plan, steps=(*plan.steps, *RESTART_ALL))
    assert "P2" in list_violated(single_run.run(Case(PlanRequest.from_fixed_plan(plan), DISPLACED)))


@pytest.mark.parametrize("begin", [(), (("wipe", FIRST),)], ids=["healthy", "one member wiped"])
def test_recovery_violates_quorum_if_data_has_leader(begin: tuple[tuple[str, str], ...]) -> None:
    plan = replace(plan_recovery(), steps=RESTART_ALL)
    case = Case(PlanRequest.from_fixed_plan(plan), replace(HEALTHY, begin=begin))
    assert "P2" in list_violated(single_run.run(case))
