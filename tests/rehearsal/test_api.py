"""Tests for ``harness.rehearse``: determinism across executors, invalid options and worker failures."""

import pickle
import re
from collections.abc import Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from typing import Any

import pytest

from ci.pinned import V1_17_6
from harness import ClusterSpec, Plan, Tape, create_cluster, procedures, rehearse
from harness.errors import BadInput, OvnswapError, PlanStale, WaitTimeout
from harness.rehearsal import campaign, control_run, determinism, forked_runs, single_run, worker_pool
from harness.rehearsal.campaign import Rehearsal
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.search import shrink
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.util import signals
from tests.support.idle_cases import exempt
from tests.support.messages import build_reasons, numbers_in

pytestmark = pytest.mark.usefixtures("faults_of_0_6")

OLD_NODE = "kube-ovn-control-plane3"
SMALL_REHEARSAL = {"faults": ("crash", "operator-dies"), "runs": 6}


def removal_plan(members: int = 3) -> Plan:
    with closing(create_cluster("sim", ClusterSpec(members=members, versions=V1_17_6), tape=Tape())) as cluster:
        return procedures.guarded.remove(cluster.view(), OLD_NODE)


def comparable_results(found: Rehearsal) -> tuple[Any, ...]:
    tally = found.tally
    return found.verdict, found.stopped, tally.runs, tally.by_fault, tally.tried, tally.worst


@pytest.mark.slow
def test_thread_pool_gives_same_results_as_single_process() -> None:
    run_counts: list[int] = []
    single_process = rehearse(
        removal_plan(), jobs=1, watch=lambda tally, _: run_counts.append(tally.runs), **SMALL_REHEARSAL
    )
    assert run_counts == [1, 2, 3, 4, 5, 6]
    assert (single_process.verdict, single_process.stopped) == ("incomplete", "--runs 6")
    assert single_process.digest == removal_plan().digest
    with ThreadPoolExecutor(2) as executor:
        assert comparable_results(rehearse(removal_plan(), executor=executor, **SMALL_REHEARSAL)) == comparable_results(
            single_process
        )


def test_rehearse_rejects_plan_for_other_cluster_and_unknown_fault() -> None:
    with pytest.raises(PlanStale, match=removal_plan(members=5).digest) as other:
        rehearse(removal_plan(members=5), jobs=1)
    with pytest.raises(PlanStale, match=re.escape(removal_plan().old.address)) as smaller:
        rehearse(removal_plan(), cluster=ClusterSpec(members=2, versions=V1_17_6), jobs=1)
    for stale in (other, smaller):
        assert "cluster=ClusterSpec(" in stale.value.todo
        assert "--" not in stale.value.todo, "advice from the Python API must not mention CLI options"
    with pytest.raises(BadInput, match="'crush'"):
        rehearse(removal_plan(), faults=["crush"])


@pytest.mark.parametrize("option", [{"runs": 0}, {"schedules": -2}, {"seconds": 0}, {"jobs": 0}, {"pairs": "some"}])
def test_rehearse_rejects_invalid_option(option: dict[str, Any]) -> None:
    with pytest.raises(BadInput, match=next(iter(option))):
        rehearse(removal_plan(), **option)


def test_create_cluster_rejects_zero_members() -> None:
    with pytest.raises(BadInput, match="members: 0"):
        create_cluster("sim", ClusterSpec(members=0, versions=V1_17_6))


class FailingExecutor(ThreadPoolExecutor):
    """An executor that fails its third task with its own exception type, as if the worker had died."""

    def __init__(self) -> None:
        super().__init__(1)
        self.count = 0

    def submit(self, fn: Any, /, *args: Any, **kwargs: Any) -> Future[Any]:
        self.count += 1
        if self.count != 3:
            return super().submit(fn, *args, **kwargs)
        lost: Future[Any] = Future()
        lost.set_exception(ConnectionError("worker tcp://node-a died"))
        return lost


@pytest.mark.slow
def test_dead_worker_loses_only_its_own_task(monkeypatch: pytest.MonkeyPatch) -> None:
    with FailingExecutor() as executor:
        assert [value for _, value in worker_pool.campaign(abs, range(6), 1, executor=executor)] == [
            0,
            1,
            None,
            3,
            4,
            5,
        ]
    monkeypatch.setattr(worker_pool, "GROUP_SIZE", 2)
    with FailingExecutor() as executor:
        assert rehearse(removal_plan(), executor=executor, **SMALL_REHEARSAL).stopped.startswith("2 of 6 runs")


def fails(number: int) -> int:
    raise OvnswapError(f"number {number}")


def test_exception_from_task_propagates() -> None:
    with ThreadPoolExecutor(1) as executor, pytest.raises(OvnswapError, match="number 7"):
        list(worker_pool.campaign(fails, [7], 1, executor=executor))


def test_campaign_stops_submitting_tasks_once_halted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(worker_pool, "EXTERNAL_QUEUE_DEPTH", 8)
    values: list[int] = []
    with ThreadPoolExecutor(1) as executor:
        for value, _ in worker_pool.campaign(abs, range(1000), 1, lambda: len(values) >= 2, executor=executor):
            values.append(value)
    assert 2 <= len(values) <= 2 + 8


@pytest.mark.slow
def test_lab_startup_timeout_counts_as_lost_run(monkeypatch: pytest.MonkeyPatch) -> None:
    real, count = single_run.run, iter(range(100))

    def run(case: Case, *backend: object) -> RunSummary:
        if backend and next(count) >= good:  # The preparation passes no backend, because it always uses the simulator.
            raise pickle.loads(pickle.dumps(WaitTimeout("a leader", 30.0)))
        return real(case)

    monkeypatch.setattr(single_run, "run", run)
    monkeypatch.setattr(forked_runs, "run", lambda *_: [])
    good = 2
    result = rehearse(removal_plan(), jobs=1, **SMALL_REHEARSAL)
    assert str(WaitTimeout("a leader", 30.0)) in result.stopped
    assert numbers_in(result.stopped) == [4, 6, 30]
    assert (result.verdict, result.tally.runs, result.is_cut_short) == ("incomplete", 2, True)
    good = 0
    assert rehearse(removal_plan(), jobs=1, **SMALL_REHEARSAL).verdict == "incomplete"


def test_runs_completed_before_worker_is_killed_are_counted(monkeypatch: pytest.MonkeyPatch) -> None:
    def run(cases: Iterable[Case], *_: object) -> Iterator[RunSummary]:
        yield single_run.run(next(iter(cases)))
        raise worker_pool.WorkerKilled("a worker process was killed")

    monkeypatch.setattr(worker_pool, "run", run)
    result = rehearse(removal_plan(), jobs=1, **SMALL_REHEARSAL)
    assert (result.tally.runs, result.stopped) == (1, "a worker process was killed")


@pytest.mark.slow
@pytest.mark.parametrize("is_interrupted", [False, True], ids=["time is up", "Ctrl-C"])
def test_runs_that_finish_after_stop_request_are_counted(monkeypatch: pytest.MonkeyPatch, is_interrupted: bool) -> None:
    """After the time limit, failures are still compared with control runs. After Ctrl-C, they stay undecided."""
    stop = signals.StopFlag()

    def run(cases: Iterable[Case], *_: object) -> Iterator[RunSummary]:
        good = single_run.run(next(iter(cases)))
        stop.signal_received = is_interrupted
        signals.raise_halted()
        yield from (
            good,
            replace(good, verdict=Verdict.STUCK, problems=build_reasons("L2: the procedure did not finish")),
        )

    monkeypatch.setattr(worker_pool, "run", run)
    monkeypatch.setattr(signals, "_interrupt_pending", False)
    monkeypatch.setattr(determinism, "should_repeat", lambda _: False)
    monkeypatch.setattr(campaign, "StopFlag", lambda: stop)
    monkeypatch.setattr(
        control_run.Controls,
        "judge",
        lambda _self, run: exempt(run) if run.has_failed else run,
    )
    result = rehearse(removal_plan(), jobs=1, seconds=600.0, **SMALL_REHEARSAL)
    assert (result.tally.runs, result.tally.failed_runs, len(result.tally.attributed_failures)) == (
        (1, 0, 0) if is_interrupted else (2, 0, 1)
    )
    assert ([1] in map(numbers_in, result.stopped.split("; "))) == is_interrupted, (
        "the message counts the failures that were not compared"
    )


def test_shrink_starts_no_run_once_halted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(single_run, "run_traced", lambda _: pytest.fail("shrinking must not start a run"))
    failed = replace(
        single_run.run(Case(campaign.request_for_plan(removal_plan()), ClusterSpec(versions=V1_17_6))),
        verdict=Verdict.STUCK,
    )
    fault = PlannedFault.parse("1:before:lost-answer")
    failed = replace(failed, case=replace(failed.case, planned_faults=(fault,)))
    assert shrink.shrink(failed, should_stop=lambda: True).runs == 0
