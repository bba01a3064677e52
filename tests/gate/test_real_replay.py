"""A replay on real servers confirms a simulated failure only if the same property fails."""

import signal
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness.cluster.runs.recording import RecordedAttempt, RecordedStep, Recording
from harness.cluster.spec import ClusterSpec
from harness.gate import real_replay
from harness.gate.cluster_matrix import cluster_variants
from harness.gate.result import FailureMode
from harness.procedures.request import PlanRequest
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.util.signals import stop_on_signals
from tests.support.html_page import recording
from tests.support.messages import build_reasons

CASE = Case(PlanRequest("guarded", "remove", "kube-ovn-control-plane3"), ClusterSpec(versions=V1_17_6))
Run = tuple[RunSummary, Recording]


def make_run(verdict: Verdict, *reasons: str, stops_at: int = 0) -> Run:
    summary = RunSummary(CASE, verdict, build_reasons(*reasons), (), (0.0, 0.0), 0.0, 0.0, 0, (), "", 0.0)
    steps = (RecordedStep(stops_at, "a step", (), 0.0, 1.0, "failed" if stops_at else "done"),)
    return summary, replace(recording(), attempts=(RecordedAttempt(steps, 26),))


def make_failure(simulated: Run) -> FailureMode:
    summary, timeline = simulated
    return FailureMode(
        summary.verdict, "", 1, ("calm",), 1, cluster_variants("remove")[0], summary, simulated_recording=timeline
    )


@pytest.fixture(autouse=True)
def _servers_are_available(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(real_replay.executors, "unavailable_reason", lambda _: "")


QUORUM = make_run(Verdict.UNSAFE, "P2: 80 s: nb: 1 of 2 servers run")
INCOMPLETE = make_run(Verdict.STUCK, "L2: incomplete", stops_at=13)
SCRIPT = replace(
    QUORUM[0], case=replace(CASE, request=PlanRequest("script", "run", "")), problems=build_reasons("lost"), lowest=-1
)


@pytest.mark.parametrize(
    ("simulated", "real", "is_confirmed"),
    [
        (QUORUM, make_run(Verdict.UNSAFE, "P4: 60 s: a kick", "P2: 95 s: sb: 1 of 2 servers run"), True),
        (QUORUM, make_run(Verdict.UNSAFE, "P1: 30 s: a pod was deleted"), False),
        (QUORUM, make_run(Verdict.STUCK, "L2: incomplete", stops_at=9), False),
        (QUORUM, make_run(Verdict.DONE), False),
        (INCOMPLETE, INCOMPLETE, True),
        (INCOMPLETE, make_run(Verdict.STUCK, "L2: incomplete", stops_at=9), False),
        (make_run(Verdict.STUCK, "sb has no leader"), make_run(Verdict.STUCK, "nb has no leader"), True),
        (make_run(Verdict.STUCK, "sb has no leader"), make_run(Verdict.STUCK, "nb is 3 entries behind"), False),
        (make_run(Verdict.REFUSED, "a", stops_at=18), make_run(Verdict.REFUSED, "b", stops_at=18), True),
        (make_run(Verdict.REFUSED, "a", stops_at=18), make_run(Verdict.REFUSED, "a", stops_at=9), False),
        ((SCRIPT, recording()), QUORUM, True),
        ((SCRIPT, recording()), INCOMPLETE, False),
    ],
)
def test_replay_on_real_servers_confirms_failure_only_if_it_fails_same_way(
    simulated: Run, real: Run, is_confirmed: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(real_replay.single_run, "run_recorded", lambda *_: real)
    replayed = real_replay.replay_failure(make_failure(simulated), CASE, 0.1, lambda: False)
    assert replayed.real_server_run is real[0]
    assert replayed.is_confirmed is is_confirmed


def test_replay_has_time_limit_that_does_not_stop_gate(monkeypatch: pytest.MonkeyPatch) -> None:
    def hang(*_: object) -> None:
        assert 0 < signal.getitimer(signal.ITIMER_REAL)[0] <= real_replay.MIN_REPLAY_SECONDS + 1
        signal.raise_signal(signal.SIGALRM)

    monkeypatch.setattr(real_replay.single_run, "run_recorded", hang)
    with stop_on_signals() as stop:
        replayed = real_replay.replay_failure(make_failure(QUORUM), CASE, 0.1, stop)
        assert not stop()
    assert (replayed.real_server_run, replayed.is_confirmed, bool(replayed.replay_skip_reason)) == (None, False, True)
