"""Tests for the building blocks of the fault search: determinism checks, shrinking and faults at elections."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from bench import hunt
from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.procedures.request import PlanRequest
from harness.rehearsal import determinism, single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.search import shrink, single_faults
from harness.rehearsal.single_run import Verdict
from harness.tape import ScheduleSource

FIRST, THIRD = "kube-ovn-control-plane", "kube-ovn-control-plane3"
SPEC = ClusterSpec(members=3, versions=V1_17_6)
REMOVE = Case(PlanRequest("guarded", "remove", THIRD), SPEC, seed=1)
DOCUMENTED = Case(PlanRequest("documented", "remove", THIRD), SPEC, seed=1)


@pytest.mark.parametrize("work", [single_run.run, single_faults.find_injection_points], ids=["run", "survey"])
def test_ctrl_c_during_simulated_run_propagates_to_caller(
    work: Callable[[Case], object], monkeypatch: pytest.MonkeyPatch
) -> None:
    """A real Ctrl-C must not be treated as an interruption of the simulated operator, who would rerun the command."""

    def interrupted(self: object, *_: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr("harness.runner.Runner._run_step", interrupted)
    with pytest.raises(KeyboardInterrupt):
        work(REMOVE)


@pytest.mark.sampled("searches", 6)
def test_rerun_reports_only_runs_with_different_digest() -> None:
    summaries = [
        single_run.run(replace(REMOVE, planned_faults=(PlannedFault.parse(f"3:before:{name}"),)))
        for name in ("reset", "lost-answer")
    ]
    digests = [(summary.case, summary.digest) for summary in summaries]
    assert determinism.rerun(digests, jobs=2) == (2, ())
    run, differing = determinism.rerun([(digests[0][0], "0"), digests[1]])
    assert (run, differing) == (2, (digests[0][0],))


@pytest.mark.slow
def test_determinism_check_reruns_all_failures_and_some_passes_in_shuffled_order() -> None:
    passed = single_run.run(REMOVE)
    assert determinism.should_repeat(replace(passed, verdict=Verdict.STUCK))
    sample = determinism.RerunSample()
    for seed in range(2000):
        verdict = Verdict.STUCK if seed % 100 == 7 else Verdict.DONE
        sample.consider_run(replace(passed, case=replace(REMOVE, seed=seed), verdict=verdict))
    digests = sample.selected_cases()
    assert 25 <= len(digests) <= 60
    assert {seed for seed in range(2000) if seed % 100 == 7} <= {case.seed for case, _ in digests}
    first = [case.seed or 0 for case, _ in digests[: len(digests) // 2]]
    assert min(first) < 500
    assert max(first) > 1500
    assert any(seed % 100 == 7 for seed in first)
    assert any(seed % 100 != 7 for seed in first)


@pytest.mark.sampled("searches", 6)
def test_shrink_removes_everything_irrelevant_to_failure() -> None:
    """Wiping the first server causes a second cluster regardless of other faults, delays or a fourth member."""
    planned_faults = tuple(
        PlannedFault.parse(text)
        for text in (f"1:before:pause@{THIRD}", f"2:before:wipe@{FIRST}", "4:before:lost-answer")
    )
    failed = single_run.run(
        replace(
            REMOVE,
            spec=ClusterSpec(members=4, spares=1, versions=V1_17_6),
            planned_faults=planned_faults,
            seed=11,
        )
    )
    assert failed.reasons[0].startswith("S15")
    result = shrink.shrink(failed)
    assert [str(fault) for fault in result.case.planned_faults] == [f"1:before:wipe@{FIRST}"], (
        "the fault moves to the earliest step"
    )
    assert (result.case.source, result.is_complete) == (ScheduleSource(), True)
    assert (result.case.spec.members, result.case.spec.spares) == (3, 0)
    assert single_run.run(result.case).digest == result.summary.digest
    assert result.runs < 20


def test_shrink_stops_at_run_limit() -> None:
    failed = single_run.run(DOCUMENTED)
    result = shrink.shrink(failed, lambda summary: summary.case.seed is not None, runs=1)
    assert (result.is_complete, result.case) == (False, DOCUMENTED)


def test_minimize_keeps_only_required_items() -> None:
    tried = []

    def fails(items: object) -> bool:
        tried.append(items)
        return {3, 71} <= set(items)  # type: ignore[call-overload]

    assert shrink.minimize(range(100), fails) == [3, 71]
    assert len(tried) < 60
    assert shrink.minimize([1, 2], lambda items: True) == []


# -- faults at elections -----------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_fault_at_election_is_injected_when_new_leader_is_elected() -> None:
    """The leader is partitioned. A second node is partitioned before the new leader's first entry reaches it."""
    base = Case(PlanRequest("careless", "kick", THIRD), ClusterSpec(members=4, versions=V1_17_6))
    planned_faults = (
        PlannedFault.parse(f"2:before:partition@{FIRST}"),
        PlannedFault.parse("2:elected:partition@kube-ovn-control-plane2"),
    )
    summary = single_run.run(replace(base, planned_faults=planned_faults), tell=True)
    at = {event.text.partition(":")[0]: event.at for event in summary.story if "is partitioned" in event.text}
    assert set(at) == {FIRST, "kube-ovn-control-plane2"}
    assert 0 < at["kube-ovn-control-plane2"] < 12, "the second fault follows one election later"
    first_fault_only = hunt.run_and_record_states(replace(base, planned_faults=planned_faults[:1]))
    assert first_fault_only.elections, "the first fault causes the election"
    assert summary.digest != first_fault_only.digest


def test_run_does_not_count_if_fault_waits_for_election_that_never_happens() -> None:
    fault = PlannedFault.parse(f"1:elected:crash@{FIRST}")
    summary = single_run.run(
        Case(PlanRequest("careless", "kick", THIRD), ClusterSpec(members=4, versions=V1_17_6), (fault,))
    )
    assert summary.verdict is Verdict.VOID


def test_operator_fault_cannot_be_planned_at_election() -> None:
    assert str(PlannedFault.parse(f"3:elected:crash@{FIRST}")) == f"3:elected:crash@{FIRST}"
    assert PlannedFault.parse("3:before:operator-dies").fault_name == "operator-dies"
    with pytest.raises(BadInput, match="'3:elected:operator-dies'"):
        PlannedFault.parse("3:elected:operator-dies")
