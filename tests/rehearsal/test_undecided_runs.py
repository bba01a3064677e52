"""A failed run whose control runs were stopped counts as neither a failure nor a pass."""

import signal
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest
from harness.rehearsal import campaign, single_run, worker_pool
from harness.rehearsal.campaign import ProgressListener, Rehearsal, RehearsalCases, RehearsalRequest, ReplayArguments
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.control_run import Controls
from harness.rehearsal.determinism import DeterminismCheck
from harness.rehearsal.receipt import FAILED, INCOMPLETE, LESS
from harness.rehearsal.single_run import RunSummary
from harness.util.signals import Halted, StopFlag, stop_on_signals
from tests.support.gate import succeed

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(members=3, versions=V1_16_2)
REMOVAL = Case(PlanRequest("guarded", "remove", SPEC.node_names()[2]), SPEC)
Workers = Callable[[StopFlag], Iterator[RunSummary]]


@pytest.fixture(scope="module")
def wipe() -> RunSummary:
    """Return a failed run that its control runs exempt."""
    run = single_run.run(
        replace(REMOVAL, planned_faults=(PlannedFault.parse(f"1:before:wipe@{SPEC.node_names()[0]}"),))
    )
    assert run.has_failed
    return run


def rehearse(monkeypatch: pytest.MonkeyPatch, workers: Workers, *, total: int) -> Rehearsal:
    monkeypatch.setattr(worker_pool, "run", lambda _cases, _jobs, _backend, stop, *_: workers(stop))
    monkeypatch.setattr(campaign, "_check_determinism", lambda *_: DeterminismCheck())
    request = RehearsalRequest(REMOVAL, ReplayArguments(""), "sim", "sim", (), has_explicit_faults=True, budget=3600)
    cases = RehearsalCases((), total, 1, 1, ("wipe",), {})
    with stop_on_signals() as stop:
        return campaign.run_rehearsal(request, "digest", cases, stop, ProgressListener())


def stop_with(number: signal.Signals, runs: Sequence[RunSummary]) -> Workers:
    def run(_stop: StopFlag) -> Iterator[RunSummary]:
        signal.raise_signal(number)
        yield from runs

    return run


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_signal_leaves_failure_undecided(
    monkeypatch: pytest.MonkeyPatch, wipe: RunSummary, number: signal.Signals
) -> None:
    result = rehearse(monkeypatch, stop_with(number, [wipe]), total=1)
    assert (result.verdict, result.tally.runs, result.is_cut_short) == (INCOMPLETE, 0, True)


def test_later_pass_does_not_cover_undecided_run(monkeypatch: pytest.MonkeyPatch, wipe: RunSummary) -> None:
    result = rehearse(monkeypatch, stop_with(signal.SIGTERM, [wipe, succeed(wipe.case)]), total=2)
    assert (result.verdict, result.coverage_level) == (INCOMPLETE, LESS)


def test_timeout_in_control_run_leaves_failure_undecided(monkeypatch: pytest.MonkeyPatch, wipe: RunSummary) -> None:
    def run(stop: StopFlag) -> Iterator[RunSummary]:
        def time_out(*_: object) -> str:
            stop.deadline = 0.0
            raise Halted

        monkeypatch.setattr(Controls, "judge", time_out)
        yield from (wipe, succeed(wipe.case))

    result = rehearse(monkeypatch, run, total=2)
    assert (result.verdict, result.coverage_level) == (INCOMPLETE, LESS)


def test_control_runs_still_decide_after_worker_is_killed(monkeypatch: pytest.MonkeyPatch, wipe: RunSummary) -> None:
    def run(_stop: StopFlag) -> Iterator[RunSummary]:
        yield wipe
        raise worker_pool.WorkerKilled("killed")

    result = rehearse(monkeypatch, run, total=2)
    assert (result.verdict, result.tally.exempt_runs) == (INCOMPLETE, 1)


def test_signal_keeps_failure_that_was_decided(monkeypatch: pytest.MonkeyPatch, wipe: RunSummary) -> None:
    def run(stop: StopFlag) -> Iterator[RunSummary]:
        yield wipe
        yield from stop_with(signal.SIGTERM, [wipe])(stop)

    monkeypatch.setattr(Controls, "judge", lambda _, run: run)
    result = rehearse(monkeypatch, run, total=2)
    assert (result.verdict, result.tally.failed_runs) == (FAILED, 1)
