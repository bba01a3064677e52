"""The outcomes of the guarded procedures after particular faults."""

from dataclasses import replace

import pytest

from ci.pinned import V1_16_2, V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.control_run import Controls
from harness.rehearsal.damage import DamageLevel
from harness.rehearsal.search import single_faults
from harness.rehearsal.single_run import Verdict
from tests.support import step_lookup
from tests.support.idle_cases import idle_cluster_case
from tests.support.views import names_of

FIRST, SECOND, THIRD, SPARE = names_of(4)
REPLACE = Case(PlanRequest("guarded", "replace", SECOND, SPARE), ClusterSpec(spares=1, versions=V1_16_2))
ADD = replace(REPLACE, request=PlanRequest("guarded", "add", SPARE))


def test_recovery_finishes_despite_node_loss() -> None:
    lost = ClusterSpec(spares=0, begin=(("wipe", SECOND), ("wipe", THIRD)), versions=V1_17_6)
    for fault in (f"3:before:node-loss@{SECOND}", f"1:before:node-loss@{FIRST}"):
        run = single_run.run(Case(PlanRequest("guarded", "recover", ""), lost, (PlannedFault.parse(fault),)))
        assert (run.verdict, run.ends[-1]) == (Verdict.DONE, "done"), fault


def test_new_node_with_files_of_kicked_server_is_refused_with_repair_advice() -> None:
    spec = ClusterSpec(spares=0, begin=(("new-address", THIRD),), versions=V1_17_6)
    case = Case(PlanRequest("guarded", "readdress", THIRD), spec)
    run = single_run.run(step_lookup.with_fault(case, f"OVN_DB_IPS of kube-ovn-controller:before:stale-disk@{THIRD}"))
    assert run.verdict is Verdict.REFUSED
    assert f"ovnswap plan repair {THIRD}" in run.reasons[0]


def test_kick_by_other_operator_after_last_step_does_not_fail_addition() -> None:
    case = Case(
        PlanRequest("guarded", "add", "kube-ovn-control-plane4"),
        ClusterSpec(members=3, spares=1, versions=V1_17_6),
    )
    fault = PlannedFault.parse(f"{single_faults.find_injection_points(case)[-1].step}:after:other-operator")
    assert single_run.run(replace(case, planned_faults=(fault,))).verdict is Verdict.DONE


@pytest.mark.slow
@pytest.mark.parametrize(("members", "ends_without_quorum"), [(2, True), (3, False)])
def test_summary_reports_whether_run_ended_without_quorum(members: int, ends_without_quorum: bool) -> None:
    run = single_run.run(idle_cluster_case(ClusterSpec(members=members, versions=V1_17_6), "node-loss", SECOND))
    assert run.ends_without_quorum is ends_without_quorum


@pytest.mark.slow
@pytest.mark.parametrize(("case", "step"), [(REPLACE, "roll pod 3"), (ADD, "roll pod 3")], ids=["replace", "add"])
@pytest.mark.usefixtures("leaders_stay_on_first_member")
def test_change_stops_if_disk_fills_while_last_restarted_member_catches_up(case: Case, step: str) -> None:
    run = single_run.run(step_lookup.with_fault(case, f"{step}:during:disk-full@{THIRD}"))
    assert run.verdict is Verdict.REFUSED
    assert "done" not in run.ends


@pytest.mark.slow
@pytest.mark.parametrize("step", ["1", "22"], ids=["before the recovery", "with two members"])
def test_recovery_stops_instead_of_joining_members_to_wiped_first_node(step: str) -> None:
    lost = ClusterSpec(spares=0, begin=(("wipe", SECOND), ("wipe", THIRD)), versions=V1_17_6)
    case = Case(PlanRequest("guarded", "recover", ""), lost, (PlannedFault.parse(f"{step}:before:wipe@{FIRST}"),))
    run = Controls().judge(single_run.run(case))
    assert (run.ends[-1], run.damage, run.has_failed) == ("stopped", DamageLevel.LOST_ROWS, False)
