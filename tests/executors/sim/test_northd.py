"""Tests for the simulated ovn-northd's reconnection back-off, and for the leadership rules that avoid it."""

import pytest

from ci.pinned import V1_16_2
from harness.cluster import Database, nb_leader
from harness.cluster.spec import ClusterSpec
from harness.executor import Reply
from harness.executors.sim.executor import SimulatedExecutor
from harness.executors.sim.northd import Backoff, NorthdConnections
from harness.lab import Lab
from harness.procedures import guarded
from harness.procedures.membership import PlanOptions
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.verdict import Verdict
from harness.runner import Runner, evaluation
from harness.scenario import leader
from harness.tape import Tape

SPEC = ClusterSpec(spares=1, versions=V1_16_2)
SPARE = SPEC.node_names()[-1]


def test_backoff_doubles_up_to_eight_seconds_after_one_free_attempt_for_each_address() -> None:
    backoff = Backoff(3)
    assert [backoff.next_delay() for _ in range(8)] == [0, 0, 1, 2, 4, 8, 8, 8]
    assert backoff.next_delay(was_established=True) == 1  # The server has exited.
    backoff.reset()  # The server is no longer the leader.
    assert [backoff.next_delay() for _ in range(5)] == [0, 0, 0, 1, 2]


def test_leadership_transfer_between_listed_members_does_not_stall_sb() -> None:
    with Lab("sim").closing(SPEC) as lab:
        lab.client().start()
        for database in (*Database, *Database):
            lab.sleep(5.1)
            assert lab.move_leadership(database, leader(lab, database)).ok
        lab.sleep(5)
        assert lab.client().stop().longest_stall(Database.SB) <= 2


def record_writes(verb, seed, *, fewest_restarts=False):
    """Remove or replace the leader of sb, and return the client's history."""
    with Lab("sim").closing(SPEC, Tape(seed=seed)) as lab:
        view = lab.view()
        old = leader(lab, Database.SB)
        options = PlanOptions(fewest_restarts=fewest_restarts)
        plan = guarded.remove(view, old, options) if verb == "remove" else guarded.replace(view, old, SPARE, options)
        lab.client().start()
        Runner(lab, plan).run()
        return lab.client().stop()


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(6))
@pytest.mark.parametrize("verb", ["replace", "remove"])
def test_change_of_sb_leader_stalls_briefly_in_each_schedule(verb, seed):
    history = record_writes(verb, seed)
    assert history.longest_stall(Database.SB) <= 4
    assert max(history.without_backoff().longest_stall(database) for database in Database) <= 3


@pytest.mark.slow
@pytest.mark.parametrize(
    ("verb", "seed", "can_move_lock"),
    [("replace", 0, True), ("replace", 4, True), ("replace", 2, False), ("remove", 1, False)],
)
def test_early_transfer_prevents_stall_in_sb(verb, seed, can_move_lock, monkeypatch):
    """In these schedules, OVSDB chooses a leader for which the only usable ovn-northd has backed off."""
    if not can_move_lock:
        monkeypatch.setattr(SimulatedExecutor, "control_northd", lambda *_: Reply(1, "cannot connect"))
    history = record_writes(verb, seed, fewest_restarts=True)
    assert max(map(history.longest_stall, Database)) <= 3
    monkeypatch.setattr(nb_leader, "_leader_that_causes_backoff", lambda *_: None)
    assert record_writes(verb, seed, fewest_restarts=True).longest_stall(Database.SB) > 6


@pytest.mark.slow
def test_rehearsal_reports_backoff_but_gate_does_not_count_it(monkeypatch: pytest.MonkeyPatch) -> None:
    update = NorthdConnections.update
    monkeypatch.setattr(NorthdConnections, "update", lambda self, now: update(self, now) and now % 100 < 60)
    summary = single_run.run(Case(PlanRequest("guarded", "add", SPARE), SPEC))
    assert summary.verdict is Verdict.DONE
    assert summary.stalls[1] >= 39
    assert summary.stall_without_backoff <= 3
    monkeypatch.setattr(evaluation, "MAX_STALL_SECONDS", summary.stall_without_backoff / 2)
    assert [violation.invariant for violation in single_run.run(summary.case).violations] == ["L2"]
