"""Check the measurement of a procedure's exposure, and how a rehearsal reports it."""

import json
import shlex
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness.cluster.forecast import Standing
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.exposure import FailureCost, measure_exposure, summarize_periods
from harness.rehearsal.faults.catalogue import MEMBER, OUT, FaultContext
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.tolerance import Period
from harness.report.rehearsal.exposure import exposure_data, exposure_facts
from tests.support.cli import ovnswap

pytestmark = pytest.mark.usefixtures("faults_of_0_6")


def build_case(verb: str, members: int) -> Case:
    spec = ClusterSpec(members=members, spares=1, versions=V1_17_6)
    *_, last, spare = spec.node_names()
    nodes = {"remove": (last,), "add": (spare,), "replace": (last, spare)}[verb]
    return Case(PlanRequest("guarded", verb, *nodes, fewest_restarts=True), spec)


def period(step: int, running: int, members: int, seconds: float = 1.0) -> Period:
    hosts = tuple("abcde"[:members])
    standing = Standing(hosts, frozenset(hosts[:running]))
    return Period(step, f"step {step}", 0.0, (standing, standing), seconds)


def summary(
    fault: str, without: float, verdict: Verdict = Verdict.DONE, tolerance: int = 0, role: str = MEMBER
) -> RunSummary:
    case = replace(build_case("remove", 3), planned_faults=(PlannedFault.parse(f"9:before:{fault}@node"),))
    run = RunSummary(case, verdict, (), (), (without + 3.0, 1.0), 0.0, without, 0, (), "", 0.0)
    return replace(run, moments=(FaultContext("node", role, tolerance=tolerance),))


@pytest.mark.slow
@pytest.mark.parametrize(("verb", "sufficient"), [("remove", 5), ("add", 4), ("replace", 5)])
def test_exposure_matches_run_and_disappears_with_sufficient_members(verb: str, sufficient: int) -> None:
    case = build_case(verb, 3)
    exposure = measure_exposure(case)
    assert (exposure.members, exposure.sufficient_members) == (3, sufficient)
    assert exposure.is_permanent == (verb == "remove")
    if not exposure.is_permanent:  # Otherwise, the run also counts the time after the last step.
        assert exposure.seconds == pytest.approx(single_run.run(case).at_zero, abs=0.5)
    assert not measure_exposure(build_case(verb, sufficient)).steps


def test_exposure_sums_time_at_zero_tolerance_by_step() -> None:
    periods = [period(1, 3, 3), period(2, 2, 3, 4.0), period(2, 3, 3), period(2, 2, 3, 5.0), period(3, 2, 2, 2.0)]
    exposure = summarize_periods([*periods, period(4, 3, 3), period(7, 2, 2)], has_finished=True, is_rebuilt=False)
    assert [(step.number, step.seconds) for step in exposure.steps] == [(2, 9.0), (3, 2.0), (7, 1.0)]
    assert "12 s in steps 2-3, 7" in dict(exposure_facts(exposure, FailureCost()))["exposure"]


@pytest.mark.parametrize(("running", "is_rebuilt"), [(0, False), (2, True)], ids=["all stopped", "rebuilt"])
def test_more_members_do_not_help_if_all_are_stopped_or_rebuilt(running: int, is_rebuilt: bool) -> None:
    periods = [period(1, 3, 3), period(1, 2, 3), period(1, running, 3)]
    assert summarize_periods(periods, has_finished=True, is_rebuilt=is_rebuilt).sufficient_members is None


def test_report_omits_exposure_if_failure_is_always_tolerated() -> None:
    exposure = summarize_periods([period(1, 5, 5), period(1, 4, 5)], has_finished=True, is_rebuilt=False)
    assert exposure_facts(exposure, FailureCost()) == []


def test_failure_cost_counts_only_faults_on_members_at_zero_tolerance() -> None:
    cost = FailureCost()
    counted = [summary("restart", 12.0), summary("restart", 21.0), summary("delay", 0.0)]
    unrecovered = [summary("wipe", 900.0, Verdict.LAID), summary("restart", 900.0, Verdict.STUCK)]
    ignored = [
        summary("crash", 50.0, tolerance=1),
        summary("crash", 50.0, role=OUT),
        summary("crash", 0.0, Verdict.VOID),
    ]
    for run in (*counted, *unrecovered, *ignored):
        cost.add(run)
    assert (cost.runs, cost.quorum_losses, cost.unrecovered) == (5, 4, 2)
    exposure = summarize_periods([period(1, 2, 3)], has_finished=True, is_rebuilt=False)
    data = exposure_data(exposure, cost, lambda case: str(case.planned_faults[0]))
    assert data is not None
    durations = {name: row["longestSecondsWithoutQuorum"] for name, row in data["cost"]["faults"].items()}
    assert durations == {"restart": 21.0, "delay": 0.0}
    text = dict(exposure_facts(exposure, cost))["cost"]
    assert all(part in text for part in ("4 of 5 runs", "21 s (restart)", "24 s (restart)", "2 runs"))


@pytest.mark.slow
def test_rehearse_reports_quorum_loss_during_restart_as_cost_and_passes() -> None:
    request = build_case("replace", 3).request
    options = ("--fewest-restarts", "--faults", "restart", "--runs", "20", "--jobs", "1", "-o", "json")
    result = ovnswap("rehearse", "replace", request.node, "--with", request.spare, *options)
    assert result.exit_code == 0
    report = json.loads(result.stdout)
    exposure, restart = report["exposure"], report["exposure"]["cost"]["faults"]["restart"]
    assert [step["title"] for step in exposure["steps"]] == ["roll pod 2 of 3", "roll pod 3 of 3"]
    assert exposure["cost"]["runsWithoutQuorum"] == 2
    assert restart["longestSecondsWithoutQuorum"] == pytest.approx(report["worst"]["no quorum"]["seconds"], abs=0.1)

    replayed = ovnswap(*shlex.split(restart["replay"])[1:], "-o", "json")
    assert replayed.exit_code == 0
    seconds = json.loads(replayed.stdout)["secondsWithoutMajority"]
    assert seconds == pytest.approx(restart["longestSecondsWithoutQuorum"], abs=0.1)
    assert seconds > 0


@pytest.mark.parametrize(
    ("memberships", "is_advised"),
    [(("abc", "ab", "abd"), True), (("abc", "abcd", "abd"), False), (("abc", "ab"), False)],
    ids=["removes first", "adds first", "only removes"],
)
def test_exposure_advises_order_before_more_members_if_replacement_removes_first(memberships, is_advised) -> None:
    standings = [Standing(tuple(hosts), frozenset(hosts)) for hosts in memberships]
    standings.append(Standing(standings[-1].members, frozenset("ab")))
    periods = [Period(step, "", 0.0, (standing, standing), 1.0) for step, standing in enumerate(standings, start=1)]

    exposure = summarize_periods(periods, has_finished=True, is_rebuilt=False)

    labels = [label for label, _ in exposure_facts(exposure, FailureCost())]
    assert labels == ["exposure", "cost", *(["order"] if is_advised else []), "members"]


@pytest.mark.parametrize(
    ("states", "restarts"),
    [
        ([(3, 3), (2, 3), (2, 3), (3, 3), (2, 3), (3, 3)], 2),
        ([(5, 5), (4, 5), (5, 5)], 0),
        ([(3, 3), (2, 3), (2, 2)], 0),
        ([(3, 3), (3, 4), (4, 4)], 0),
    ],
    ids=["two restarts", "tolerates failure", "kicked while down", "first start"],
)
def test_exposure_counts_restarts_without_fault_tolerance(states: list[tuple[int, int]], restarts: int) -> None:
    periods = [period(step, running, members) for step, (running, members) in enumerate(states, start=1)]
    exposure = summarize_periods(periods, has_finished=True, is_rebuilt=False)
    assert exposure.pod_restarts == restarts
    text = dict(exposure_facts(exposure, FailureCost())).get("exposure", "")
    assert ("pod restarts" in text) == bool(restarts)
    assert ("lab time" in text) == bool(exposure.steps)
