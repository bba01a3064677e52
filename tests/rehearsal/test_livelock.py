"""Tests that a cluster which never converges is reported as stuck.

A cluster without a leader gets a second wait with randomized timers, because fixed timers can cause endless split
votes. See :meth:`harness.rehearsal.single_run.RehearsalRun._end_faults_and_settle`.
"""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from fake_raft import elections
from fake_raft.state import State
from harness.cluster import DATABASES
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RehearsalRun, Verdict
from harness.rehearsal.verdict import CONVERGENCE_TIMEOUT

FIRST, OLD_NODE = "kube-ovn-control-plane", "kube-ovn-control-plane3"
CASE = Case(
    PlanRequest("guarded", "remove", OLD_NODE),
    # With the timing of this Kubernetes release, every server has all rows when the leaders start to resign.
    ClusterSpec(members=3, versions=replace(V1_17_6, kubernetes=(1, 20))),
    (PlannedFault.parse(f"2:before:crash@{FIRST}"),),
)
TIMERS_RANDOMIZED = "no leader was elected, so timers and delays are now randomized"


@pytest.mark.slow
def test_endlessly_resigning_leaders_are_reported_as_stuck_even_with_randomized_timers(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The mutant makes every new leader step down immediately, regardless of the timers."""
    original = elections.become_leader

    def become_leader(s: State) -> None:
        original(s)
        if s.term > 3:
            elections.become_follower(s)

    monkeypatch.setattr(elections, "become_leader", become_leader)
    summary = single_run.run(CASE, tell=True)
    assert summary.verdict is Verdict.STUCK
    assert any("has no leader" in reason for reason in summary.reasons), summary.reasons
    randomized_at = next(event.at for event in summary.story if event.text == TIMERS_RANDOMIZED)
    timeouts = [event.at for event in summary.story if event.text.startswith("still unhealthy")]
    assert len(timeouts) == 2
    assert timeouts[0] <= randomized_at <= timeouts[1] - CONVERGENCE_TIMEOUT
    assert single_run.run(CASE).digest == summary.digest


class LeaderCrashingRun(RehearsalRun):
    """A run that keeps crashing the leaders after the procedure has ended."""

    EVERY = 3.0
    """Seconds between crashes. This is too short for the cluster to become healthy."""

    def _end_faults_and_settle(self) -> None:
        assert isinstance(self._lab, SimulatedExecutor)
        # Declare the targets, as the fault injector does.
        self._oracle.context.forgiven |= {node.address for node in self._lab.view().nodes}
        self._crash_leaders(self._lab)
        super()._end_faults_and_settle()

    def _crash_leaders(self, lab: SimulatedExecutor) -> None:
        for database in DATABASES:
            if pair := lab.view().leader(database):
                lab.inject(Fault(FaultKind.CRASH, (pair[0],)))
        lab._clock.call_later(self.EVERY, lambda: self._crash_leaders(lab))


def test_endless_leader_crashes_are_reported_as_stuck() -> None:
    tape = CASE.tape()
    with closing(open_lab(CASE, tape=tape)) as lab:
        rehearsal = LeaderCrashingRun(CASE, lab, tape)
        rehearsal.execute()
        summary = rehearsal.summary(0.0, tell=True)
    assert summary.verdict is Verdict.STUCK, summary.reasons
    assert any(event.text.startswith("still unhealthy") for event in summary.story)


def test_timers_are_not_randomized_if_cluster_becomes_healthy() -> None:
    summary = single_run.run(CASE, tell=True)
    assert summary.verdict is Verdict.DONE
    assert TIMERS_RANDOMIZED not in [event.text for event in summary.story]
