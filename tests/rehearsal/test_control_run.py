"""Tests for control runs, which decide whether a failure is attributed to the fault or to the procedure."""

from dataclasses import replace

import pytest

from ci.pinned import V1_16_2, V1_17_6
from harness.cluster.problems import LOST_ROWS, NO_WRITES_PERIOD
from harness.cluster.spec import ClusterSpec
from harness.invariants.base import Violation, ViolationKind
from harness.procedures.mutations import make_step_keys
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import ResumeRollout
from harness.rehearsal import receipt, single_run
from harness.rehearsal.campaign import Rehearsal, ReplayArguments
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.control_run import Controls, comparable_size, idle_cluster_case
from harness.rehearsal.faults.catalogue import LEADER, MEMBER, OUT, FaultContext
from harness.rehearsal.search import single_faults
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import RehearsalTally
from harness.report.rehearsal.json_data import rehearsal_data
from harness.report.rehearsal.text import describe_runs, detail_lines
from tests.support import step_lookup
from tests.support.messages import build_reasons, mentions, numbers_in
from tests.support.views import healthy

FIRST, SECOND, THIRD, SPARE = ("kube-ovn-control-plane" + digit for digit in ("", "2", "3", "4"))
REMOVE, ADD, REPLACE = (
    Case(PlanRequest("guarded", verb, *nodes), ClusterSpec(members=members, spares=1, versions=V1_17_6))
    for verb, nodes, members in (("remove", (THIRD,), 3), ("add", (THIRD,), 2), ("replace", (THIRD, SPARE), 3))
)
STALE_MEMBER = "nb has 2 servers configured at 172.18.0.4, and all but one are stale members"


def summary(
    fault: str,
    moment: FaultContext,
    verdict: Verdict = Verdict.STUCK,
    reasons: tuple[str, ...] = (STALE_MEMBER,),
    case: Case = REPLACE,
) -> RunSummary:
    case = replace(case, planned_faults=(PlannedFault.parse(fault),))
    return RunSummary(
        case, verdict, build_reasons(*reasons), ("done",), (0.0, 0.0), 0.0, 0.0, 0, (), "d", 0.0, moments=(moment,)
    )


class FakeControlRunner:
    """A fake runner that returns a fixed result for each control run and records the requested cases."""

    def __init__(self, role: str, verdict: Verdict = Verdict.STUCK, reasons: tuple[str, ...] = (STALE_MEMBER,)) -> None:
        self.requested: list[Case] = []
        self._end = role, verdict, reasons

    def __call__(self, case: Case) -> RunSummary:
        self.requested.append(case)
        role, verdict, reasons = self._end
        if not case.planned_faults:
            return RunSummary(case, Verdict.DONE, (), ("done",), (0.0, 0.0), 0.0, 0.0, 0, (), "d", 0.0)
        return summary(str(case.planned_faults[0]), FaultContext(case.spec.members, role), verdict, reasons, case)


@pytest.mark.slow
def test_stale_member_after_wipe_is_attributed_to_fault() -> None:
    """This uses real control runs. A wiped member also rejoins with a new ID in an idle cluster.

    The leader checker of this release does not kick the stale member.
    """
    case = replace(REPLACE, spec=replace(REPLACE.spec, versions=V1_16_2))
    run = single_run.run(step_lookup.with_fault(case, f"confirm addresses:after:wipe@{SECOND}"))
    assert run.verdict is Verdict.STUCK
    result = Controls().attribute_failure(run)
    assert result.verdict is Verdict.LAID
    assert mentions(result.reasons[0], "wipe", "3-member")
    assert result.reasons[1:] == run.reasons, "the original reasons must be kept"


@pytest.mark.slow
def test_procedure_is_blamed_if_idle_cluster_survives_same_fault() -> None:
    """The documented procedure kicks a member while another is down. An idle cluster recovers from that reboot."""
    documented = Case(
        PlanRequest("documented", "remove", THIRD), ClusterSpec(members=3, spares=1, versions=V1_17_6), pace=15.0
    )
    run = single_run.run(replace(documented, planned_faults=(PlannedFault.parse(f"2:before:restart@{SECOND}"),)))
    assert run.verdict is Verdict.UNSAFE
    controls = Controls()
    assert controls.attribution_reason(run) == ""
    assert controls.attribute_failure(run) is run


def test_fault_is_blamed_only_if_idle_cluster_fails_in_same_way() -> None:
    run = summary(f"9:during:wipe@{SECOND}", FaultContext(3, MEMBER), reasons=("nb has no leader",))
    assert Controls(FakeControlRunner(MEMBER)).attribution_reason(run) == ""
    assert Controls(FakeControlRunner(MEMBER, reasons=("nb has no leader",))).attribution_reason(run) != ""


def test_fault_is_not_blamed_for_unsafe_run_if_idle_cluster_only_gets_stuck() -> None:
    run = summary(f"9:during:wipe@{SECOND}", FaultContext(3, MEMBER), Verdict.UNSAFE, ("S17: nb on a lacks 3",))
    assert Controls(FakeControlRunner(MEMBER, reasons=("S17: nb on a lacks 3",))).attribution_reason(run) == ""


def test_fault_is_blamed_only_if_idle_cluster_violates_same_invariants() -> None:
    split = "S15: nb has 2 cluster ids: a, b"
    run = summary(f"9:during:wipe@{SECOND}", FaultContext(3, LEADER), Verdict.UNSAFE, (split, "P1: a kick too many"))
    assert Controls(FakeControlRunner(LEADER, Verdict.UNSAFE, (split,))).attribution_reason(run) == ""
    lacks = replace(run, problems=build_reasons(split, f"S17: nb on x {LOST_ROWS.format(count=3, row='m1')}"))
    assert Controls(FakeControlRunner(LEADER, Verdict.UNSAFE, (split,))).attribution_reason(lacks) != "", (
        "lost rows are a consequence of the second cluster"
    )


@pytest.mark.parametrize("role", [MEMBER, OUT])
def test_fault_is_blamed_only_if_control_run_hits_node_with_same_raft_role(role: str) -> None:
    run = summary(f"9:during:wipe@{SECOND}", FaultContext(3, role))
    assert Controls(FakeControlRunner(LEADER)).attribution_reason(run) == ""


def test_position_in_node_ips_affects_blame_only_for_second_cluster_failure() -> None:
    split = "S15: nb has 2 cluster ids: a, b"
    for verdict, reason, attributed in ((Verdict.UNSAFE, split, False), (Verdict.STUCK, "nb has no leader", True)):
        first = summary(
            f"9:during:wipe@{FIRST}", FaultContext(3, LEADER, is_first_in_node_ips=True), verdict, (reason,)
        )
        assert bool(Controls(FakeControlRunner(LEADER, verdict, (reason,))).attribution_reason(first)) == attributed


def test_failure_comparison_ignores_duration_in_message() -> None:
    longer, shorter = (
        f"L1: sb acknowledged no writes {NO_WRITES_PERIOD.format(seconds=s)} the last fault" for s in (96, 78)
    )
    run = summary(f"9:during:disk-full@{SECOND}", FaultContext(3, MEMBER), reasons=(shorter,))
    assert Controls(FakeControlRunner(MEMBER, reasons=(longer,))).attribution_reason(run) != ""


def test_failure_is_not_blamed_on_faults_if_run_has_two_of_them() -> None:
    run = summary(f"9:during:wipe@{SECOND}", FaultContext(3, MEMBER))
    two = replace(run, case=replace(run.case, planned_faults=run.case.planned_faults * 2), moments=run.moments * 2)
    assert Controls(FakeControlRunner(MEMBER)).attribution_reason(run) != ""
    assert Controls(FakeControlRunner(MEMBER)).attribution_reason(two) == ""


@pytest.mark.parametrize(
    ("case", "running", "size"),
    [(REMOVE, 3, 3), (REMOVE, 2, 2), (REMOVE, 1, 2), (ADD, 2, 2), (ADD, 3, 3), (REPLACE, 4, 3), (REPLACE, 2, 3)],
)
def test_control_run_cluster_size_lies_between_sizes_before_and_after_change(
    case: Case, running: int, size: int
) -> None:
    assert comparable_size(case, FaultContext(running, MEMBER)) == size
    runner = FakeControlRunner(MEMBER)
    Controls(runner).attribution_reason(summary(f"9:during:wipe@{SECOND}", FaultContext(running, MEMBER), case=case))
    assert {requested.spec.members for requested in runner.requested} == {size}


def test_control_runs_are_cached_per_fault_and_size() -> None:
    runner = FakeControlRunner(MEMBER)
    controls = Controls(runner)
    for step in (9, 10):
        controls.attribution_reason(summary(f"{step}:before:wipe@{SECOND}", FaultContext(3, MEMBER)))
    requested = len(runner.requested)
    assert len(set(runner.requested)) == requested
    controls.attribution_reason(summary(f"9:before:crash@{SECOND}", FaultContext(3, MEMBER)))
    assert len(runner.requested) == 2 * requested


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["auto-kick", "reset", "helm", "reinstall", "template", "foreign-resume"])
def test_external_automation_is_blamed_only_after_members_have_changed(fault: str) -> None:
    controls = Controls(FakeControlRunner(""))
    assert controls.attribution_reason(summary(f"20:before:{fault}", FaultContext(3))) == ""
    for injection_point in ("35:before", "36:after"):
        run = summary(f"{injection_point}:{fault}", FaultContext(3, is_after_last_step=injection_point == "36:after"))
        assert mentions(controls.attribution_reason(run), fault)


@pytest.mark.parametrize("fault", ["auto-kick", "helm", "foreign-pause"])
def test_late_interference_is_not_exempt_unless_control_run_has_every_problem(fault: str) -> None:
    run = summary(f"35:before:{fault}", FaultContext(3))
    assert not Controls(FakeControlRunner("", Verdict.DONE, ())).attribution_reason(run)
    worse = replace(run, problems=build_reasons(*run.problems, "nb has no leader"))
    assert not Controls(FakeControlRunner("")).attribution_reason(worse)
    assert Controls(FakeControlRunner("", reasons=worse.problems)).attribution_reason(worse)


@pytest.mark.parametrize("fault", ["operator-dies", "second-operator"])
def test_fault_that_needs_running_procedure_is_not_its_own_control_run(fault: str) -> None:
    run = summary(f"36:after:{fault}", FaultContext(3, is_after_last_step=True))
    assert not Controls(FakeControlRunner("")).attribution_reason(run)


def test_control_run_injects_fault_after_last_step_of_mutated_plan() -> None:
    mutant = replace(REPLACE, mutation=f"drop {make_step_keys(_build_replacement())[1]}")
    runner = FakeControlRunner("")
    Controls(runner).attribution_reason(summary("34:before:helm", FaultContext(3), case=mutant))
    assert runner.requested[0].planned_faults[0].step == len(_build_replacement().steps) - 1


def _build_replacement() -> Plan:
    return build_plan(REPLACE.request, healthy(3, spares=1).view(), lambda _: None)


def test_external_pause_is_blamed_only_after_run_has_resumed_rollout() -> None:
    steps = _build_replacement().steps
    released = next(number for number, step in enumerate(steps, 1) if isinstance(step, ResumeRollout))
    reasons = [
        Controls(FakeControlRunner("")).attribution_reason(summary(f"{at}:during:foreign-pause", FaultContext(3)))
        for at in (released - 1, released)
    ]
    assert [bool(reason) for reason in reasons] == [False, True]


def test_concurrent_kick_is_attributed_to_automation_only_if_it_came_second() -> None:
    run = single_run.run(step_lookup.with_fault(replace(REPLACE, pace=15.0), "from sb:during:auto-kick"))
    assert run.verdict is Verdict.UNSAFE
    assert mentions(Controls().attribution_reason(run), "auto-kick")
    assert Controls(FakeControlRunner("")).attribution_reason(run) == "", "the control run must show the overlap too"
    by_operator = tuple(replace(violation, kind=None) for violation in run.violations)
    assert Controls().attribution_reason(replace(run, problems=by_operator)) == ""
    assert (
        Controls().attribution_reason(
            replace(run, problems=(*run.problems, Violation("P2", "sb: 1 of 3 servers run", at=9.0)))
        )
        == ""
    )


def test_control_run_uses_wipe_in_place_of_stale_disk_on_new_node() -> None:
    runner = FakeControlRunner(LEADER)
    run = summary(f"35:before:stale-disk@{SPARE}", FaultContext(3, LEADER))
    assert mentions(Controls(runner).attribution_reason(run), "stale-disk", "wipe")
    assert {requested.planned_faults[0].fault_name for requested in runner.requested} == {"wipe"}
    assert "wipe" not in Controls(FakeControlRunner(LEADER)).attribution_reason(
        summary(f"9:before:stale-disk@{FIRST}", FaultContext(3, LEADER))
    )


def test_control_run_records_raft_role_of_node_hit_by_fault() -> None:
    control = single_run.run(idle_cluster_case(ClusterSpec(members=3, versions=V1_17_6), "crash", FIRST))
    assert (control.verdict, control.ends) == (Verdict.DONE, ("done",))
    assert control.moments == (FaultContext(3, LEADER, is_first_in_node_ips=True, tolerance=1),)


def test_reports_count_failures_caused_by_faults_separately() -> None:
    tally, controls = RehearsalTally(), Controls(FakeControlRunner(MEMBER))
    tally.add(controls.attribute_failure(summary(f"9:during:wipe@{SECOND}", FaultContext(3, MEMBER))))
    tally.add(summary(f"9:during:crash@{SECOND}", FaultContext(3, MEMBER), Verdict.DONE, ()))
    assert (tally.failed_runs, tally.runs, tally.verdicts[Verdict.LAID], tally.by_invariant) == (0, 2, 1, {})
    assert [(attributed.count, dict(attributed.fault_counts)) for attributed in tally.attributed_failures] == [
        (1, {"wipe": 1})
    ]
    result = Rehearsal(REPLACE, "d", "here", ReplayArguments("x"), tally, 2, 1, 1.0, "", 2)
    report = "\n".join(detail_lines(result))
    assert Verdict.LAID.label in report
    assert f"9:during:wipe@{SECOND}" in report
    assert numbers_in(describe_runs(result)) == [2], "two runs, and no failure"
    assert rehearsal_data(result)["laidToTheFault"][0]["count"] == 1
    assert receipt.build_receipt(REPLACE, "d", tally, 2, 2, "", ["wipe"])["ends"]["laid"] == 1


def test_verdict_line_does_not_count_exempt_run_as_failed() -> None:
    tally, controls = RehearsalTally(), Controls(FakeControlRunner(MEMBER))
    for reasons in ((STALE_MEMBER,), ("nb has no leader",)):
        tally.add(
            controls.attribute_failure(summary(f"9:during:wipe@{SECOND}", FaultContext(3, MEMBER), reasons=reasons))
        )
    result = Rehearsal(REPLACE, "d", "here", ReplayArguments("x"), tally, 2, 1, 1.0, "", 2)
    assert numbers_in(describe_runs(result)) == [2, 1], "two runs, of which only one failed"


@pytest.mark.slow
def test_control_run_for_stale_disk_during_recovery_injects_it_after_recovery() -> None:
    lost = ClusterSpec(spares=0, begin=(("wipe", SECOND), ("wipe", THIRD)), versions=V1_17_6)
    case = Case(PlanRequest("guarded", "recover", ""), lost, (PlannedFault.parse(f"22:before:stale-disk@{SECOND}"),))
    run = single_run.run(case)
    assert run.verdict is Verdict.UNSAFE
    assert "after the recovery" in Controls().attribution_reason(run)
    runner = FakeControlRunner(MEMBER)
    assert Controls(runner).attribution_reason(run) == "", (
        "a stale member in the control run does not explain a second cluster"
    )
    last = single_faults.find_injection_points(replace(case, planned_faults=()))[-1].step
    assert str(runner.requested[-1].planned_faults[0]) == f"{last}:after:stale-disk@{SECOND}"


@pytest.mark.slow
def test_new_cluster_on_wiped_disk_during_recovery_is_attributed_to_fault() -> None:
    """The first node is wiped before the recovery, or when two members are running, and bootstraps a new cluster."""
    lost = ClusterSpec(spares=0, begin=(("wipe", SECOND), ("wipe", THIRD)), versions=V1_17_6)
    controls = Controls()
    for fault, where in ((f"22:before:wipe@{FIRST}", "2-member"), (f"1:before:wipe@{FIRST}", "without a recovery")):
        run = single_run.run(Case(PlanRequest("guarded", "recover", ""), lost, (PlannedFault.parse(fault),)))
        assert run.ends[-1] == "stopped", "the run must stop instead of joining members to the empty cluster"
        assert where in controls.attribution_reason(run)
        with_lost_copy = replace(
            run,
            problems=(*run.problems, Violation("P14", "any wording", at=9.0, kind=ViolationKind.LAST_COPY_DESTROYED)),
        )
        assert controls.attribution_reason(with_lost_copy) == ""


@pytest.mark.parametrize("step", ["scale ovn-central to 2:before", "scale ovn-central to 1:before"])
def test_wipe_of_only_member_in_recovery_is_exempt_only_with_control_run(step: str) -> None:
    lost = ClusterSpec(spares=0, begin=(("wipe", SECOND), ("wipe", THIRD)), versions=V1_17_6)
    run = single_run.run(
        step_lookup.with_fault(Case(PlanRequest("guarded", "recover", ""), lost), f"{step}:wipe@{FIRST}")
    )
    controls = Controls()
    assert mentions(controls.attribution_reason(run), "wipe", "1-member")
    assert not Controls(FakeControlRunner(LEADER, Verdict.DONE, ())).attribution_reason(run)
    assert not controls.attribution_reason(
        replace(run, problems=build_reasons(*run.problems, "P2: 90 s: sb: 0 of 1 servers run"))
    )


def test_wipe_of_other_node_in_recovery_is_not_compared_with_only_member() -> None:
    """A recovery that loses rows although the chosen copy is intact has added that risk itself."""
    lost = ClusterSpec(spares=0, begin=(("wipe", SECOND), ("wipe", THIRD)), versions=V1_17_6)
    case, reasons = Case(PlanRequest("guarded", "recover", ""), lost), ("S18: nb: rows are missing",)
    controls = Controls(FakeControlRunner(LEADER, Verdict.UNSAFE, reasons))
    for node, is_exempt in ((FIRST, True), (SECOND, False)):
        run = summary(f"11:before:wipe@{node}", FaultContext(0, OUT), Verdict.UNSAFE, reasons, case)
        assert bool(controls.attribution_reason(run)) is is_exempt


def test_recovery_finishes_despite_node_loss() -> None:
    lost = ClusterSpec(spares=0, begin=(("wipe", SECOND), ("wipe", THIRD)), versions=V1_17_6)
    for fault in (f"3:before:node-loss@{SECOND}", f"1:before:node-loss@{FIRST}"):
        run = single_run.run(Case(PlanRequest("guarded", "recover", ""), lost, (PlannedFault.parse(fault),)))
        assert (run.verdict, run.ends[-1]) == (Verdict.DONE, "done"), fault


@pytest.mark.slow
def test_control_run_includes_initial_fault_of_cluster() -> None:
    """One of three members has a new address. If another is wiped, no procedure can restore quorum."""
    spec = ClusterSpec(spares=0, begin=(("new-address", THIRD),), versions=V1_17_6)
    case = Case(PlanRequest("guarded", "readdress", THIRD), spec, (PlannedFault.parse(f"1:before:wipe@{SECOND}"),))
    run = single_run.run(case)
    assert run.verdict is Verdict.STUCK
    assert "initial cluster" in Controls().attribution_reason(run)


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


def _without_quorum(case: Case) -> RunSummary:
    return replace(FakeControlRunner(MEMBER)(case), ends_without_quorum=True)


@pytest.mark.parametrize("fault", [f"9:during:wipe@{SECOND}", "35:after:helm"])
def test_run_without_quorum_is_attributed_only_if_control_run_has_no_quorum(fault: str) -> None:
    run = summary(fault, FaultContext(3, MEMBER, is_after_last_step=True))
    assert Controls(FakeControlRunner(MEMBER)).attribution_reason(run)
    run = replace(run, ends_without_quorum=True)
    assert Controls(FakeControlRunner(MEMBER)).has_unexplained_quorum_loss(run)
    assert not Controls(FakeControlRunner(MEMBER)).attribution_reason(run)
    assert not Controls(_without_quorum).has_unexplained_quorum_loss(run)
    assert Controls(_without_quorum).attribution_reason(run)


@pytest.mark.slow
@pytest.mark.parametrize(("members", "ends_without_quorum"), [(2, True), (3, False)])
def test_summary_reports_whether_run_ended_without_quorum(members: int, ends_without_quorum: bool) -> None:
    run = single_run.run(idle_cluster_case(ClusterSpec(members=members, versions=V1_17_6), "node-loss", SECOND))
    assert run.ends_without_quorum is ends_without_quorum


def test_late_fault_does_not_exempt_procedure_that_fails_without_it() -> None:
    run = summary("35:after:foreign-pause", FaultContext(3, is_after_last_step=True))
    assert Controls(FakeControlRunner(MEMBER)).attribution_reason(run)
    assert not Controls(lambda case: replace(run, case=case)).attribution_reason(run)


@pytest.mark.slow
@pytest.mark.parametrize(("case", "is_unexplained"), [(REMOVE, False), (REPLACE, True)], ids=["remove", "replace"])
def test_quorum_loss_after_node_loss_is_explained_only_by_two_member_cluster(case: Case, is_unexplained: bool) -> None:
    run = replace(
        summary(f"14:before:node-loss@{SECOND}", FaultContext(2, MEMBER), case=case), ends_without_quorum=True
    )
    assert Controls().has_unexplained_quorum_loss(run) is is_unexplained
