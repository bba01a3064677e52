"""Tests of the rules that make a run exempt, an added risk or a failure. The compared runs are given."""

from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.invariants.base import Violation, ViolationKind
from harness.procedures.request import PlanRequest
from harness.rehearsal import receipt
from harness.rehearsal.campaign import Rehearsal, ReplayArguments
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.control_run import Controls, create_control_case
from harness.rehearsal.damage import DamageLevel
from harness.rehearsal.faults.catalogue import FaultContext
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import RehearsalTally
from harness.report.rehearsal.json_data import rehearsal_data
from harness.report.rehearsal.text import describe_runs, detail_lines
from tests.support.messages import numbers_in
from tests.support.views import names_of

FIRST, SECOND, THIRD, SPARE = names_of(4)
GUARDED = Case(PlanRequest("guarded", "replace", THIRD, SPARE), ClusterSpec(spares=1, versions=V1_17_6))
TEAM = replace(GUARDED, request=replace(GUARDED.request, procedure="team:replace"))
STALE_MEMBER = Violation("P8", "nb has a stale member")

HEALTHY = {}
STALL = {"stalls": (1.0, 40.0)}
UNHEALTHY = {"verdict": Verdict.STUCK, "problems": (STALE_MEMBER,)}
NO_SERVICE = {
    "verdict": Verdict.STUCK,
    "problems": (Violation("L1", "sb has no writes"),),
    "ends_without_service": True,
}
REVIVED = {"ends_without_quorum": True}
"""A run that passes only because the lab has powered a lost node on again."""
NO_QUORUM = {"verdict": Verdict.STUCK, "problems": (Violation("L1", "nb has no leader"),), **REVIVED}
LOST_ROWS = {"verdict": Verdict.UNSAFE, "problems": (Violation("S17", "nb lacks 3 rows"),)}


def build_run(case, result, *faults):
    case = replace(case, planned_faults=tuple(map(PlannedFault.parse, faults)) or case.planned_faults)
    moments = tuple(FaultContext(fault.node) for fault in case.planned_faults)
    run = RunSummary(case, Verdict.DONE, (), ("done",), (1.0, 1.0), 0.0, 0.0, 0, (), "d", 0.0, moments=moments)
    return replace(run, **result)


class GivenReference:
    """A guarded procedure with one result for every fault. None means that it cannot make the change."""

    def __init__(self, result):
        self._result = result

    def is_available(self, _case):
        return self._result is not None

    def run_same_fault(self, case):
        return [build_run(case, HEALTHY), build_run(case, self._result)]


def judge(case, fault, result, *, control=HEALTHY, guarded=HEALTHY, initial=HEALTHY):
    controls = Controls(
        lambda idle: build_run(idle, control if idle.planned_faults else initial), GivenReference(guarded)
    )
    return controls.judge(build_run(case, result, f"9:before:{fault}"))


@pytest.mark.parametrize(
    ("result", "damage"),
    [
        (HEALTHY, DamageLevel.NONE),
        (UNHEALTHY, DamageLevel.NONE),
        (STALL, DamageLevel.STALL),
        (NO_SERVICE, DamageLevel.LASTING_STALL),
        ({"stalls_until_repair": True}, DamageLevel.LASTING_STALL),
        ({"stalls_until_rerun": True}, DamageLevel.LASTING_STALL),
        (REVIVED, DamageLevel.LASTING_QUORUM_LOSS),
        (LOST_ROWS | REVIVED, DamageLevel.LOST_ROWS),
    ],
)
def test_damage_is_worst_level_that_run_reached(result, damage):
    assert build_run(GUARDED, result).damage is damage


@pytest.mark.parametrize(
    ("result", "control", "verdict"),
    [
        (UNHEALTHY, UNHEALTHY, Verdict.LAID),
        (UNHEALTHY, HEALTHY, Verdict.RISK),
        (NO_SERVICE, STALL, Verdict.RISK),
        (NO_QUORUM, UNHEALTHY, Verdict.RISK),
        (NO_QUORUM, LOST_ROWS, Verdict.LAID),
        (LOST_ROWS, NO_QUORUM, Verdict.RISK),
        (LOST_ROWS, LOST_ROWS, Verdict.LAID),
        (REVIVED, HEALTHY, Verdict.RISK),
        (REVIVED, REVIVED, Verdict.DONE),
        (STALL, HEALTHY, Verdict.DONE),
    ],
)
def test_guarded_run_is_exempt_only_if_control_run_is_as_bad(result, control, verdict):
    assert judge(GUARDED, f"wipe@{SECOND}", result, control=control).verdict is verdict


@pytest.mark.parametrize(
    ("result", "guarded", "verdict"),
    [
        (REVIVED, STALL, Verdict.UNSAFE),
        (REVIVED, REVIVED, Verdict.RISK),
        ({"stalls_until_repair": True}, STALL, Verdict.STUCK),
        (LOST_ROWS, NO_QUORUM, Verdict.UNSAFE),
        (LOST_ROWS, LOST_ROWS, Verdict.RISK),
        (UNHEALTHY, HEALTHY, Verdict.STUCK),
        (UNHEALTHY, UNHEALTHY, Verdict.RISK),
        (UNHEALTHY | {"ends": ("stopped",)}, HEALTHY, Verdict.RISK),
        (NO_QUORUM | {"ends": ("stopped",)}, HEALTHY, Verdict.STUCK),
    ],
)
def test_team_procedure_fails_if_guarded_procedure_avoids_its_damage(result, guarded, verdict):
    assert judge(TEAM, f"wipe@{SECOND}", result, guarded=guarded).verdict is verdict


@pytest.mark.parametrize(("result", "verdict"), [(REVIVED, Verdict.RISK), (NO_QUORUM, Verdict.STUCK)])
def test_run_keeps_its_own_blame_without_guarded_counterpart(result, verdict):
    assert judge(TEAM, f"node-loss@{SECOND}", result, guarded=None).verdict is verdict


@pytest.mark.parametrize("result", [UNHEALTHY, NO_SERVICE, NO_QUORUM, LOST_ROWS])
@pytest.mark.parametrize("fault", [f"crash@{SECOND}", "operator-dies", "second-operator"])
def test_guarded_procedure_fails_if_it_does_not_survive_passing_fault(fault, result):
    assert judge(GUARDED, fault, result).has_failed


def test_false_success_after_node_loss_fails():
    assert judge(GUARDED, f"node-loss@{SECOND}", UNHEALTHY).has_failed
    assert not judge(GUARDED, f"node-loss@{SECOND}", UNHEALTHY | {"ends": ("stopped",)}).has_failed


@pytest.mark.parametrize(("initial", "verdict"), [(NO_QUORUM, Verdict.STUCK), (HEALTHY, Verdict.LAID)])
def test_outage_before_recovery_does_not_exempt_failure_after_temporary_fault(initial, verdict):
    assert judge(GUARDED, f"crash@{SECOND}", NO_QUORUM, control=NO_QUORUM, initial=initial).verdict is verdict


def test_control_run_does_not_exempt_other_violation():
    worse = UNHEALTHY | {"problems": (STALE_MEMBER, Violation("P9", "a label is left"))}
    assert judge(TEAM, "foreign-pause", worse, control=UNHEALTHY, guarded=UNHEALTHY).has_failed


@pytest.mark.parametrize(
    ("violation", "has_failed"),
    [
        (Violation("P2", "the procedure stopped a second member", at=9.0), True),
        (Violation("P14", "the last copy was deleted", at=9.0, kind=ViolationKind.LAST_COPY_DESTROYED), True),
        (Violation("P11", "the procedure kicked during another kick", at=9.0), True),
        (Violation("P11", "automation kicked during a kick", at=9.0, kind=ViolationKind.KICK_BY_AUTOMATION), False),
        (Violation("P5", "a file is left at the end"), False),
    ],
)
def test_rule_for_own_actions_is_never_exempt(violation, has_failed):
    result = LOST_ROWS | {"problems": (*LOST_ROWS["problems"], violation)}
    assert judge(GUARDED, f"wipe@{SECOND}", result, control=LOST_ROWS).has_failed is has_failed


def test_control_case_has_same_cluster_and_node_that_fault_hit():
    case = replace(GUARDED, spec=replace(GUARDED.spec, leaders=(SECOND, THIRD)), seed=7, pace=15.0)
    run = replace(build_run(case, LOST_ROWS, "9:during:wipe@nb-leader"), moments=(FaultContext(THIRD),))
    control = create_control_case(run)
    assert control.spec == case.spec
    assert [(fault.fault_name, fault.node) for fault in control.planned_faults] == [("wipe", THIRD)]


def test_control_runs_once_for_each_fault_and_node():
    requested = []
    controls = Controls(lambda idle: requested.append(idle) or build_run(idle, HEALTHY))
    for fault in (f"3:before:wipe@{FIRST}", f"9:during:wipe@{FIRST}", f"9:during:wipe@{SECOND}"):
        controls.judge(build_run(GUARDED, LOST_ROWS, fault))
    controls.judge(build_run(GUARDED, HEALTHY, f"9:during:wipe@{THIRD}"))
    assert [idle.planned_faults[0].node for idle in requested] == [FIRST, SECOND]


def test_reports_count_exempt_runs_and_added_risks_separately():
    tally = RehearsalTally()
    tally.add(judge(GUARDED, f"wipe@{SECOND}", UNHEALTHY, control=UNHEALTHY))
    tally.add(judge(GUARDED, f"stale-disk@{SECOND}", LOST_ROWS))
    tally.add(judge(GUARDED, f"crash@{SECOND}", UNHEALTHY))
    result = Rehearsal(GUARDED, "d", "here", ReplayArguments("x"), tally, 3, 1, 1.0, "", 3)
    assert numbers_in(describe_runs(result)) == [3, 1], "three runs, of which one failed"
    assert f"9:before:wipe@{SECOND}" in "\n".join(detail_lines(result))
    data = rehearsal_data(result)
    assert [group["faults"] for group in data["laidToTheFault"]] == [{"wipe": 1}]
    assert [(risk["faults"], risk["damage"]) for risk in data["addedRisks"]] == [(["stale-disk"], "lost-rows")]
    ends = receipt.build_receipt(GUARDED, "d", tally, 3, 3, "", ["wipe"])["ends"]
    assert (ends["laid"], ends["risk"], ends["stuck"]) == (1, 1, 1)
