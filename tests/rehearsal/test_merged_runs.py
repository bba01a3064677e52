"""Tests that a run which takes the result of another run gets the same summary as if it had run to its end."""

import warnings
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from threading import Event

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness.cluster import Database, Report
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import Backup, Label, PauseRollout, Remove, Scale, SetEnv, Step
from harness.rehearsal import forked_runs, merged_runs, single_run, worker_pool
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.faults.operator_log import compute_fingerprint
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.merged_runs import Ending, KnownEndings, can_merge
from harness.rehearsal.single_run import RehearsalRun, RunSummary, Trace

FIRST, SECOND, THIRD, SPARE = ("kube-ovn-control-plane" + digit for digit in ("", "2", "3", "4"))
REPLACE = Case(PlanRequest("guarded", "replace", THIRD, spare=SPARE), ClusterSpec(members=3, spares=1))
_MERGED = -1.0
"""The CPU time with which these tests mark the summary of a merged run."""


@pytest.fixture(autouse=True)
def mark_merged_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    summarize = Ending.summarize

    def summarize_and_mark(ending: Ending, case: Case, trace: Trace, _cpu: float) -> RunSummary:
        return summarize(ending, case, trace, _MERGED)

    monkeypatch.setattr(Ending, "summarize", summarize_and_mark)


def find_step(kind: type[Step]) -> int:
    lab = open_lab(REPLACE)
    steps = build_plan(REPLACE.request, lab.view(), lab.files).steps
    return next(number for number, step in enumerate(steps, start=1) if isinstance(step, kind))


def list_cases(points: Sequence[str], fault: str, base: Case = REPLACE) -> list[Case]:
    return [replace(base, planned_faults=(PlannedFault.parse(f"{point}:{fault}"),)) for point in points]


def check_and_list_merged(cases: Sequence[Case]) -> list[bool]:
    """Check each summary against that of a fresh run, and return which runs were merged."""
    summaries = list(worker_pool.run(cases))
    assert [replace(run, cpu=0.0) for run in summaries] == [replace(single_run.run(case), cpu=0.0) for case in cases]
    return [run.cpu == _MERGED for run in summaries]


@pytest.fixture
def one_batch(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(worker_pool, "count", lambda: iter([9, 9]))


@pytest.mark.slow
@pytest.mark.usefixtures("one_batch")
@pytest.mark.parametrize("seed", [None, 4])
@pytest.mark.parametrize("fault", [f"loss@{SECOND}", f"slow-start@{FIRST}", f"pause@{SPARE}", f"lost-fsync@{THIRD}"])
def test_merged_runs_match_fresh_runs_around_patch(fault: str, seed: int | None) -> None:
    pause = find_step(PauseRollout)
    points = [f"{pause}:before", f"{pause}:during", f"{pause + 1}:before"]
    merged = check_and_list_merged(list_cases(points, fault, replace(REPLACE, seed=seed)))
    is_effective = fault != f"pause@{SPARE}"  # The spare has no pod yet.
    assert merged == [False, is_effective, is_effective]


@pytest.mark.slow
@pytest.mark.usefixtures("one_batch")
def test_lost_answers_are_merged_only_if_same_response_is_lost() -> None:
    kick = find_step(Remove)
    points = [f"{kick - 1}:before", f"{kick}:before", f"{kick + 1}:before"]
    assert check_and_list_merged(list_cases(points, "lost-exec")) == [False, True, False]


@pytest.mark.slow
@pytest.mark.usefixtures("one_batch")
def test_faults_before_and_after_kick_are_not_merged() -> None:
    """The leader's view is the same in both runs, but it writes the kick to its disk."""
    kick = find_step(Remove) + 1  # The first kick also changes the number of members that a run records for its fault.
    cases = [
        case
        for node in (FIRST, SECOND)
        for case in list_cases([f"{kick}:before", f"{kick}:during"], f"slow-disk@{node}")
    ]
    assert not any(check_and_list_merged(cases))


@pytest.mark.slow
@pytest.mark.usefixtures("one_batch")
def test_partitions_before_and_after_kick_of_stale_member_keep_their_own_stalls() -> None:
    """The kick makes the leader connect to that address again, which succeeds only before the partition.

    The leader checker of this release leaves the stale member to the repair.
    """
    spec = ClusterSpec(spares=1, begin=(("wipe", THIRD),), versions=V1_13_OVS_3_1)
    repair = Case(PlanRequest("guarded", "repair", THIRD), spec)
    before, during = worker_pool.run(list_cases(["3:before", "3:during"], f"partition@{THIRD}", repair))
    assert max(during.stalls) > max(before.stalls) + 10


@pytest.mark.slow
@pytest.mark.usefixtures("one_batch")
@pytest.mark.parametrize("kind", [Label, SetEnv, Scale])
def test_crashes_before_and_after_patch_are_merged(kind: type[Step]) -> None:
    patch = find_step(kind)
    assert check_and_list_merged(list_cases([f"{patch}:before", f"{patch}:during"], f"crash@{SECOND}")) == [False, True]


@pytest.mark.slow
def test_result_with_quorum_loss_is_shared_only_if_same_outages_were_ignored() -> None:
    scale = find_step(Scale)
    cases, known = list_cases([f"{scale}:before", f"{scale}:during"], f"crash@{SECOND}"), KnownEndings()
    states = []
    for case in cases:
        with closing(open_lab(case, tape=(tape := case.tape()))) as lab:
            trial = RehearsalRun(case, lab, tape, reached=lambda _is_due: None)
            trial.send_state_to(states.append)
            trial.execute()
            summary = trial.summary(0.0)
    before, during = states
    assert before.fingerprint == during.fingerprint
    known.add(Ending.of(during, summary, trial.trace(), has_checked_quorum_loss=True))
    assert known.find(cases[1], during) is not None
    assert known.find(cases[0], before) is None


@pytest.mark.slow
@pytest.mark.usefixtures("one_batch")
def test_queries_of_finished_step_do_not_prevent_merge() -> None:
    """The crash changes the pod that takes the backup."""
    backup = find_step(Backup)
    cases = list_cases([f"{backup}:before", f"{backup + 1}:before"], f"crash@{SECOND}")
    assert check_and_list_merged(cases) == [False, True]


@pytest.mark.slow
@pytest.mark.usefixtures("one_batch")
def test_runs_are_not_merged_if_waiting_step_started_with_different_views() -> None:
    second_kick = find_step(Remove) + 1
    cases = list_cases([f"{second_kick}:before", f"{second_kick}:during"], f"crash@{SECOND}")
    assert not any(check_and_list_merged(cases))


@pytest.mark.slow
@pytest.mark.usefixtures("one_batch")
def test_runs_that_stop_without_waiting_are_merged_only_if_they_stop_in_same_step() -> None:
    pause = find_step(PauseRollout)
    points = [f"{pause}:during", f"{pause + 1}:before", f"{pause + 2}:before"]
    assert check_and_list_merged(list_cases(points, "lost-lock")) == [False, True, False]


@pytest.mark.slow
@pytest.mark.usefixtures("one_batch")
def test_automation_is_merged_only_before_it_has_kicked() -> None:
    kick = find_step(Remove)
    points = ["2:before", "3:before", f"{kick - 2}:during", f"{kick - 1}:before"]
    assert check_and_list_merged(list_cases(points, "auto-kick")) == [False, True, False, False]


@pytest.mark.slow
@pytest.mark.usefixtures("one_batch")
def test_runs_that_wait_in_different_steps_are_not_merged() -> None:
    assert not any(check_and_list_merged(list_cases(["1:before", "2:before"], f"crash@{SECOND}")))


@pytest.mark.slow
@pytest.mark.usefixtures("one_batch")
def test_failed_runs_keep_their_own_event_logs() -> None:
    pause = find_step(PauseRollout)
    cases = list_cases([f"{pause}:during", f"{pause + 1}:before"], f"wipe@{FIRST}")
    assert not any(check_and_list_merged(cases))
    assert single_run.run(cases[0]).has_failed


@pytest.mark.slow
def test_later_batch_reuses_result_of_earlier_batch(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(worker_pool, "count", lambda: iter([1, 1, 1]))
    delays, losses = (list_cases(["2:before", "3:before"], f"{fault}@{SECOND}") for fault in ("delay", "loss"))
    assert check_and_list_merged([delays[0], losses[0], delays[1], losses[1]]) == [False, False, True, True]


@pytest.mark.slow
@pytest.mark.usefixtures("one_batch")
def test_no_result_is_kept_beyond_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(merged_runs, "MAX_ENDINGS", 0)
    assert not any(check_and_list_merged(list_cases(["2:before", "3:before"], f"delay@{SECOND}")))


def test_can_merge_rejects_cases_with_unrecorded_state() -> None:
    (case,) = list_cases(["2:before"], f"delay@{SECOND}")
    assert can_merge(case)
    assert not can_merge(replace(case, request=replace(case.request, procedure="ops.nodes:swap")))
    assert not can_merge(replace(case, planned_faults=case.planned_faults * 2))
    assert not can_merge(list_cases(["2:before"], "helm")[0])
    assert not can_merge(list_cases(["2:elected"], f"delay@{SECOND}")[0])


def test_fingerprint_includes_fields_that_comparisons_ignore() -> None:
    report = Report(FIRST, Database.NB, None)
    on_full_disk = replace(report, free_bytes=0)
    assert report == on_full_disk
    assert compute_fingerprint(report) != compute_fingerprint(on_full_disk)
    assert compute_fingerprint(report) == compute_fingerprint(replace(report))


@pytest.mark.slow
@pytest.mark.parametrize("action", ["always", "error"])
def test_fork_does_not_warn_if_other_thread_runs(action: str) -> None:
    cases = list_cases(["2:before", "3:before"], f"pause@{SPARE}")
    results: forked_runs.ResultsByCase = {}
    is_finished = Event()
    with ThreadPoolExecutor(1) as other_thread, warnings.catch_warnings(record=True, action=action) as shown:
        other_thread.submit(is_finished.wait)
        try:
            forked_runs.run(cases, results, worker_pool.never, KnownEndings())
        finally:
            is_finished.set()
    assert (list(results), shown) == (cases, [])
