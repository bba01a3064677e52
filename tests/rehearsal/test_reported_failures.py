"""Tests for the checks of a failure before a rehearsal reports it: fresh runs, exemptions and known OVS bugs."""

import json
from collections.abc import Iterable, Iterator
from dataclasses import replace

import pytest

from ci.pinned import V1_16_2
from harness.cluster.runs.events import Event
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest
from harness.rehearsal import determinism, single_run, worker_pool
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.control_run import Controls
from harness.rehearsal.determinism import Confirmations
from harness.rehearsal.ovs_bugs import explain_ovs_bug
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import RehearsalTally
from tests.support.cli import ovnswap
from tests.support.idle_cases import exempt
from tests.support.messages import build_reasons, labeled, mentions, numbers_in

pytestmark = pytest.mark.usefixtures("faults_of_0_6")

FIRST, SECOND, THIRD = ("kube-ovn-control-plane" + digit for digit in ("", "2", "3"))
REMOVE = ("rehearse", "remove", THIRD, "--kube-ovn", "v1.16.2")
"""A removal on a release where a wiped disk fails the run, because no leader checker kicks the stale member."""
ONE_CRASH = (*REMOVE, "--faults", "crash", "--runs", "1", "--jobs", "1")
LOST_ENTRY = "S5: 9 s: nb server 08f5 is the leader of term 4 but lacks a committed entry"


def summary(verdict: Verdict, *reasons: str, ovs: str = "3.5", seconds: float = 0.0) -> RunSummary:
    spec = ClusterSpec(versions=replace(V1_16_2, ovs=ovs))
    case = Case(PlanRequest("guarded", "remove", THIRD), spec, (PlannedFault.parse(f"9:before:restart@{SECOND}"),))
    return RunSummary(case, verdict, build_reasons(*reasons), (), (seconds, seconds), seconds, seconds, 0, (), "", 0.0)


def passes(case: Case) -> RunSummary:
    return replace(summary(Verdict.DONE), case=case)


@pytest.mark.slow
def test_failure_that_fresh_run_does_not_confirm_is_not_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    def run(cases: Iterable[Case], *_: object) -> Iterator[RunSummary]:
        for case in cases:
            yield replace(single_run.run(case), verdict=Verdict.STUCK, problems=build_reasons("P5: a pod is left"))

    monkeypatch.setattr(worker_pool, "run", run)
    monkeypatch.setattr(determinism, "should_repeat", lambda _: False)
    result = ovnswap(*ONE_CRASH, "-o", "json")
    data = json.loads(result.stdout)
    assert (data["failing"], data["ends"]["done"]) == ([], 1)
    assert (data["again"]["deterministic"], result.exit_code) == (False, 1)


def test_confirmations_repeat_only_new_failures_and_shorter_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    repeated = []
    runs = [
        replace(summary(Verdict.STUCK, reason), story=(Event(0.0, "event"),) * events)
        for reason, events in (("a", 2), ("a", 3), ("b", 3), ("a", 1))
    ]
    confirmations = Confirmations()
    for index, run in enumerate(runs):
        monkeypatch.setattr(single_run, "run", lambda _, index=index, run=run: repeated.append(index) or run)
        assert confirmations.confirm(run) is run
    assert repeated == [0, 2, 3]


@pytest.mark.slow
def test_at_option_attributes_failure_to_fault_like_full_rehearsal() -> None:
    result = ovnswap(*REMOVE, "--at", f"20:before:wipe@{SECOND}", "-o", "json")
    assert (json.loads(result.stdout)["ends"], result.exit_code) == (Verdict.LAID.value, 0)


@pytest.mark.slow
def test_shrinking_does_not_turn_failure_into_exempt_run(monkeypatch: pytest.MonkeyPatch) -> None:
    """Only the fault at step 21 counts here, so the report must not move it to step 20, where it fails too."""
    case = Case(
        PlanRequest("guarded", "remove", THIRD),
        ClusterSpec(versions=V1_16_2),
        (PlannedFault.parse(f"21:before:wipe@{SECOND}"),),
    )
    monkeypatch.setattr(worker_pool, "run", lambda *_: iter([single_run.run(case)]))
    monkeypatch.setattr(determinism, "should_repeat", lambda _: False)
    monkeypatch.setattr(
        Controls,
        "judge",
        lambda _, run: run if run.case.planned_faults == case.planned_faults else exempt(run),
    )
    (failure,) = json.loads(ovnswap(*ONE_CRASH, "-o", "json").stdout)["failing"]
    assert failure["replay"].endswith(str(case.planned_faults[0]))


@pytest.mark.slow
def test_details_count_exempt_runs_and_metrics_leave_them_out(monkeypatch: pytest.MonkeyPatch) -> None:
    exempt_run = summary(Verdict.LAID, "wipe does the same", "nb has no leader", seconds=900.0)
    monkeypatch.setattr(
        worker_pool, "run", lambda *_: iter([exempt_run] * 7 + [summary(Verdict.DONE, seconds=12.0)] * 5)
    )
    monkeypatch.setattr(determinism, "should_repeat", lambda _: False)
    data = json.loads(ovnswap(*ONE_CRASH, "-o", "json").stdout)
    assert (data["exemptRuns"], data["passedWithQuorumLoss"]) == (7, 5)
    assert {metric["seconds"] for metric in data["worst"].values()} == {12.0}
    details = ovnswap(*ONE_CRASH, "-v").stdout
    assert "7 exempt" in labeled(details, "outcomes")[0]
    assert numbers_in(labeled(details, "quorum")[0]) == [5]


def test_metrics_include_failed_runs() -> None:
    tally = RehearsalTally()
    tally.add(summary(Verdict.STUCK, "nb has no leader", seconds=900.0))
    assert (tally.worst["no quorum"].seconds, tally.exempt_runs, tally.passed_with_quorum_loss) == (900.0, 0, 0)


@pytest.mark.parametrize(("ovs", "fixed"), [("3.5", "3.5.3"), ("3.3.5", "3.3.8")])
def test_ovs_bug_is_named_if_run_passes_on_fixed_release(ovs: str, fixed: str) -> None:
    failed = summary(Verdict.UNSAFE, LOST_ENTRY, ovs=ovs)
    explanation = explain_ovs_bug(failed, lambda case: passes(case) if case.spec.versions.ovs == fixed else failed)
    assert mentions(explanation, "5f12cd410", fixed)
    assert explain_ovs_bug(failed, lambda _: failed) == ""


@pytest.mark.parametrize(
    ("ovs", "reason"),
    [("3.1", LOST_ENTRY), ("3.5.3", LOST_ENTRY), ("newest", LOST_ENTRY), ("3.5", "P2: 9 s: nb lost quorum")],
)
def test_ovs_bug_is_not_named_without_affected_release_and_symptom(ovs: str, reason: str) -> None:
    assert explain_ovs_bug(summary(Verdict.UNSAFE, reason, ovs=ovs), passes) == ""


@pytest.mark.slow
def test_reports_name_ovs_bug(monkeypatch: pytest.MonkeyPatch) -> None:
    """The patched simulator loses an entry on OVS 3.5.0, but not on later releases."""
    run = single_run.run

    def run_with_bug(case: Case, *arguments: str, **options: bool) -> RunSummary:
        result = run(case, *arguments, **options)
        has_bug = case.planned_faults and case.spec.versions.ovs == "3.5"
        return replace(result, verdict=Verdict.UNSAFE, problems=build_reasons(LOST_ENTRY)) if has_bug else result

    monkeypatch.setattr(single_run, "run", run_with_bug)
    monkeypatch.setattr("harness.cli.commands.rehearse.replay_case", lambda case, *_: run_with_bug(case))
    monkeypatch.setattr(worker_pool, "run", lambda cases, *_: map(run_with_bug, cases))
    monkeypatch.setattr(determinism, "should_repeat", lambda _: False)
    single = ovnswap(*REMOVE, "--ovs", "3.5", "--at", f"9:before:crash@{FIRST}")
    assert single.exit_code == 1
    assert "5f12cd410" in single.stderr
    assert "5f12cd410" in ovnswap(*ONE_CRASH, "--ovs", "3.5").stdout
