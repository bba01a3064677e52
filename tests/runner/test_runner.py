"""Tests for the runner: preconditions, retries, interruptions and the journal."""

import json
import os
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

import pytest

from harness.cluster import ClusterView, Database
from harness.cluster.preflight import Check
from harness.errors import ExitCode, Inconclusive, Interrupted, Refused, StepFailed
from harness.executor import Executor, Reply
from harness.procedures.advice.search import diagnose
from harness.procedures.plan import Plan
from harness.procedures.steps import AwaitInOrder, Backup, Kick, Label, Problem, Remove, Scale, ShowStatus, Step
from harness.runner import Pace, Progress, Runner, run
from harness.runner.journal import FileJournal
from harness.runner.runner import DEFAULT_RESUME_ADVICE, MAX_ATTEMPTS, PRECONDITION_TIMEOUT, StopControl
from tests.support.messages import numbers_in, unresponsive
from tests.support.stub_executor import MemoryJournal, StubExecutor
from tests.support.views import LABEL, Cluster, healthy, names_of

A, B, C, D = names_of(4)
NB, SB = Database.NB, Database.SB


def plan(*steps: Step, checks: tuple[Check, ...] = ()) -> Plan:
    return Plan("guarded", "remove", None, None, steps, checks=checks)


def events(journal: MemoryJournal) -> list[str]:
    return [str(event["event"]) for event in journal.events]


def static_executor(cluster: Cluster | None = None) -> StubExecutor:
    return StubExecutor(cluster or healthy(3, 1), still=True)


@dataclass(frozen=True)
class Mark(Step):
    """Labels a spare node. The step is blocked unless the node ``when`` is Ready."""

    when: str = A
    fatal: bool = False
    deadline: ClassVar[float] = 20.0

    @property
    def title(self) -> str:
        return "mark"

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        return ("mark",)

    def blocked(self, view: ClusterView) -> Problem | None:
        node = view.node(self.when)
        if node is not None and node.ready:
            return None
        return Problem(f"{self.when} is not Ready", "marking needs it", "fix it", fatal=self.fatal)

    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        executor.label_node(D, *LABEL)
        return Reply(0, "marked")


@dataclass(frozen=True)
class Never(Mark):
    """A step that runs but never completes."""

    def pending(self, view: ClusterView) -> str | None:
        return "the moon"


@dataclass(frozen=True)
class NeverAgain(Never):
    repeatable: ClassVar[bool] = True


@dataclass(frozen=True)
class NotSafePoint(Mark):
    safe_point: ClassVar[bool] = False


# -- refusals ----------------------------------------------------------------------------------------------------


def test_refused_plan_changes_nothing_and_error_counts_additional_refusals() -> None:
    executor, journal = static_executor(), MemoryJournal()
    checks = (Check("LEADER", "refused", "nb has no leader", "why", "wait"), Check("PODS", "refused", "pod x"))
    with pytest.raises(Refused) as caught:
        run(executor, plan(Mark(), checks=checks), journal=journal)
    assert executor.mutations == []
    assert executor.looks == 0
    assert caught.value.exit_code == ExitCode.REFUSED
    assert (caught.value.seen, caught.value.why, caught.value.todo) == (
        "LEADER: nb has no leader (and 1 more)",
        "why",
        "wait",
    )
    assert events(journal) == ["refused"]
    assert [check["id"] for check in journal.events[0]["checks"]] == ["LEADER", "PODS"]


@dataclass(frozen=True)
class WithoutCommands(Mark):
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        raise AssertionError("commands must not be rendered")


def test_commands_are_rendered_only_if_there_is_journal() -> None:
    executor = static_executor()
    run(executor, plan(WithoutCommands()))
    assert len(executor.mutations) == 1
    with pytest.raises(AssertionError):
        run(static_executor(), plan(WithoutCommands()), journal=MemoryJournal())


def test_warnings_do_not_stop_plan() -> None:
    executor = static_executor()
    run(executor, plan(Mark(), checks=(Check("DRIFT", "warn", "seen"),)))
    assert len(executor.mutations) == 1


def test_runner_waits_for_precondition() -> None:
    executor = static_executor(healthy(3, 1).put_node(C, ready=False))
    executor.at(30.0, lambda: executor.cluster.put_node(C, ready=True))
    result = run(executor, plan(Mark(when=C)))
    assert executor.mutations == [("label_node", D, *LABEL)]
    assert result.outcomes[0].ended == 30.0


@dataclass(frozen=True)
class Noting(Mark):
    """Reports whether C is Ready in the view that the step receives."""

    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        node = view.node(C)
        return Reply(0, f"C is ready: {node is not None and node.ready}")


def test_step_gets_fresh_view_after_confirmation() -> None:
    """The cluster changes while the operator is being prompted."""
    executor = static_executor()

    class Asks(StopControl):
        def before(self, number: int, view: ClusterView) -> str:
            executor.cluster.put_node(C, ready=False)
            return ""

    assert run(executor, plan(Noting()), control=Asks()).outcomes[0].reply == "C is ready: False"


def test_step_receives_cluster_view_in_which_its_precondition_became_true() -> None:
    executor = static_executor(healthy(3, 1).put_node(B, ready=False))
    executor.at(20.0, lambda: executor.cluster.put_node(C, ready=False))
    executor.at(30.0, lambda: executor.cluster.put_node(B, ready=True))
    assert run(executor, plan(Noting(when=B))).outcomes[0].reply == "C is ready: False"


@dataclass(frozen=True)
class Joins(Mark):
    """Simulates a joining server that has to load the whole database."""

    loads: ClassVar[bool] = True

    def pending(self, view: ClusterView) -> str | None:
        return None if view.node(C) in view.labelled() else "it is joining"


@pytest.mark.parametrize(("size", "end"), [(10**9, "done"), (10**6, "it is joining")])
def test_join_deadline_grows_with_database_size(tmp_path: Path, size: int, end: str) -> None:
    """The join takes 15 minutes."""
    backup = tmp_path / "nb.backup"
    backup.touch()
    os.truncate(backup, size)
    executor = static_executor(healthy(3, 1).label(C, None))
    executor.at(900.0, lambda: executor.cluster.label(C))
    executor.backup = lambda *_: Reply(0, str(backup))  # type: ignore[method-assign]
    try:
        ended = run(executor, plan(Backup(NB), Joins())).outcomes[-1].outcome
    except StepFailed as error:
        ended = error.seen
    assert end in ended


def test_failed_run_advice_starts_with_status_finding() -> None:
    """The step labels a non-member, which ``status`` reports as a finding."""
    executor = static_executor()
    with pytest.raises(StepFailed) as failed:
        run(executor, plan(Never()))
    (finding,) = diagnose(executor.view())
    assert failed.value.todo.startswith(f"{finding.one_line_fix}; ")
    assert failed.value.todo != DEFAULT_RESUME_ADVICE, "the finding replaces the general advice"


def test_unmet_precondition_refuses_run_before_first_change_and_fails_it_afterwards() -> None:
    executor = static_executor(healthy(3, 1).put_node(C, ready=False))
    with pytest.raises(Refused) as refused:
        run(executor, plan(ShowStatus(NB), Backup(NB), Mark(when=C)))
    assert str(refused.value) == f"{C} is not Ready (marking needs it) -> fix it"
    assert executor.now() == PRECONDITION_TIMEOUT
    assert [m[0] for m in executor.mutations] == ["backup"], "a backup does not count as a change"
    executor = static_executor(healthy(3, 1).put_node(C, ready=False))
    with pytest.raises(StepFailed) as failed:
        run(executor, plan(Mark(), Mark(when=C)))
    assert failed.value.exit_code == ExitCode.NEEDS_ATTENTION
    assert len(executor.mutations) == 1


def test_fatal_precondition_is_not_waited_for() -> None:
    executor = static_executor(healthy(3, 1).put_node(C, ready=False))
    with pytest.raises(Refused):
        run(executor, plan(Mark(when=C, fatal=True)))
    assert executor.now() == 0


def test_health_check_timeout_before_first_change_is_refusal() -> None:
    executor = static_executor(healthy(3).kill(C))
    with pytest.raises(Refused) as caught:
        run(executor, plan(AwaitInOrder(), Mark()))
    assert unresponsive(executor.view(), "172.18.0.5").text in caught.value.seen
    assert caught.value.exit_code == ExitCode.REFUSED
    assert executor.mutations == []


# -- steps -------------------------------------------------------------------------------------------------------


def test_satisfied_step_is_skipped() -> None:
    executor, journal = static_executor(), MemoryJournal()
    result = run(executor, plan(Label(C, *LABEL), Scale("ovn-central", 3)), journal=journal)
    assert [outcome.outcome for outcome in result.outcomes] == ["skipped", "skipped"]
    assert executor.mutations == []
    assert events(journal) == ["run", "step-skipped", "step-skipped", "finished"]


def test_step_completes_only_when_cluster_confirms_it() -> None:
    executor = static_executor(healthy(3).tell(SB, C, status="joining cluster"))
    executor.at(17.0, executor.cluster.overrides.clear)
    observed: list[Progress] = []
    result = run(executor, plan(AwaitInOrder()), watch=observed.append)
    assert result.outcomes[0].ended == 17.0
    assert [p.kind for p in observed] == ["started", "waiting", "done"]
    assert "joining cluster" in observed[1].text


def test_step_timeout_fails_run_with_pending_reason() -> None:
    executor, journal = static_executor(), MemoryJournal()
    with pytest.raises(StepFailed) as caught:
        run(executor, plan(Never(), Mark()), journal=journal)
    assert "mark: the moon" in caught.value.seen
    assert caught.value.todo
    assert executor.now() == Never.deadline
    assert len(executor.mutations) == 1, "the step must be neither retried nor skipped"
    assert events(journal) == ["run", "step", "step-failed", "stopped"]


def test_repeatable_step_is_inconclusive_after_max_attempts() -> None:
    executor, journal = static_executor(), MemoryJournal()
    with pytest.raises(Inconclusive) as caught:
        run(executor, plan(NeverAgain()), journal=journal)
    assert caught.value.exit_code == ExitCode.INCONCLUSIVE
    assert len(executor.mutations) == MAX_ATTEMPTS
    assert events(journal).count("again") == MAX_ATTEMPTS - 1


@pytest.mark.slow
def test_step_is_not_retried_if_precondition_no_longer_holds() -> None:
    executor = static_executor()
    executor.at(5.0, lambda: executor.cluster.put_node(A, ready=False))
    with pytest.raises(Inconclusive):
        run(executor, plan(NeverAgain()))
    assert len(executor.mutations) == 1


# -- kicks of unknown outcome ------------------------------------------------------------------------------------


def lose_kick_response(
    world: StubExecutor, *, takes_effect: bool, times: int = 1
) -> Callable[[tuple[object, ...]], None]:
    """Return a hook that breaks the connection after a kick was sent."""
    left = [times]

    def cut(mutation: tuple[object, ...]) -> None:
        if mutation[0] == "kick" and left[0]:
            left[0] -= 1
            if takes_effect:
                database = mutation[1]
                assert isinstance(database, Database)
                world.at(world.now() + 3.0, lambda: world.cluster.raft[database].remove("172.18.0.5"))
            world.mutations.append(mutation)
            raise Inconclusive("connection reset")

    return cut


def count_kicks(world: StubExecutor) -> int:
    return sum(1 for mutation in world.mutations if mutation[0] == "kick")


def test_kick_without_response_is_verified_instead_of_resent() -> None:
    executor = static_executor()
    executor.before = lose_kick_response(executor, takes_effect=True)
    result = run(executor, plan(Remove(NB, "172.18.0.5")))
    assert count_kicks(executor) == 1
    assert "connection reset" in result.outcomes[0].reply
    assert 3.0 <= executor.now() < Remove.deadline


def test_lost_kick_is_resent_after_deadline() -> None:
    executor = static_executor()
    executor.before = lose_kick_response(executor, takes_effect=False)
    run(executor, plan(Remove(NB, "172.18.0.5")))
    assert count_kicks(executor) == 2
    assert executor.now() >= Remove.deadline


def test_lost_kick_is_not_resent_while_change_is_pending() -> None:
    executor = static_executor()
    executor.before = lose_kick_response(executor, takes_effect=False)
    executor.at(1.0, lambda: executor.cluster.change_pending(NB, C))
    with pytest.raises(Inconclusive):
        run(executor, plan(Remove(NB, "172.18.0.5")))
    assert count_kicks(executor) == 1


def test_lost_kick_is_not_resent_if_it_would_lose_quorum() -> None:
    executor = static_executor()
    executor.before = lose_kick_response(executor, takes_effect=False)
    executor.at(1.0, lambda: executor.cluster.kill(B))
    with pytest.raises(Inconclusive):
        run(executor, plan(Remove(NB, "172.18.0.5")))
    assert count_kicks(executor) == 1


def test_documented_kick_is_never_resent() -> None:
    executor = static_executor()
    executor.before = lose_kick_response(executor, takes_effect=False)
    with pytest.raises(Inconclusive):
        run(executor, plan(Kick(NB, "172.18.0.5")))
    assert count_kicks(executor) == 1


# -- Ctrl-C ------------------------------------------------------------------------------------------------------


def run_until_interrupt(
    world: StubExecutor, steps: Plan, when: Callable[[Progress], bool]
) -> tuple[Interrupted, MemoryJournal]:
    journal = MemoryJournal()

    def watch(progress: Progress) -> None:
        if when(progress):
            raise KeyboardInterrupt

    with pytest.raises(Interrupted) as caught:
        run(world, steps, journal=journal, watch=watch)
    assert caught.value.exit_code == ExitCode.INTERRUPTED
    return caught.value, journal


def test_interrupt_between_steps_reports_step_number_and_is_safe() -> None:
    error, journal = run_until_interrupt(
        static_executor(), plan(Mark(), Mark(), Mark()), lambda p: p.kind == "started" and p.number == 3
    )
    assert numbers_in(error.seen) == [2, 3]
    assert error.why == ""
    assert journal.events[-1] == {"event": "interrupted", "after": 2, "safe": True}


def test_interrupt_between_nb_and_sb_kicks_is_not_safe() -> None:
    steps = plan(Remove(NB, "172.18.0.5"), Remove(SB, "172.18.0.5"))
    error, journal = run_until_interrupt(static_executor(), steps, lambda p: p.kind == "started" and p.number == 2)
    assert steps.steps[0].title in error.why
    assert journal.events[-1]["safe"] is False
    error, _ = run_until_interrupt(
        static_executor(), plan(*steps.steps, Mark()), lambda p: p.kind == "started" and p.number == 3
    )
    assert error.why == ""


def test_read_only_step_does_not_create_safe_point() -> None:
    error, _ = run_until_interrupt(
        static_executor(), plan(NotSafePoint(), ShowStatus(NB), Mark()), lambda p: p.kind == "started" and p.number == 3
    )
    assert error.why != ""


def test_interrupt_during_step_is_not_safe() -> None:
    executor = static_executor()
    executor.before = lose_kick_response(executor, takes_effect=False)
    error, journal = run_until_interrupt(executor, plan(Remove(SB, "172.18.0.5")), lambda p: p.kind == "waiting")
    assert numbers_in(error.seen) == [0, 1]
    assert Remove(SB, "172.18.0.5").title in error.why
    assert journal.events[-1]["safe"] is False


def test_interrupt_while_waiting_for_precondition_is_safe() -> None:
    executor = static_executor(healthy(3, 1).put_node(C, ready=False))
    error, _ = run_until_interrupt(executor, plan(Mark(when=C)), lambda p: p.kind == "waiting")
    assert error.why == ""
    assert executor.mutations == []


# -- the journal -------------------------------------------------------------------------------------------------


def test_journal_records_all_events_in_order() -> None:
    journal = MemoryJournal()
    steps = plan(Label(C, *LABEL), Mark())
    run(static_executor(), steps, journal=journal)
    assert events(journal) == ["run", "step-skipped", "step", "step-done", "finished"]
    head, _, started, done, _ = journal.events
    assert (head["digest"], head["steps"]) == (steps.digest, 2)
    assert (started["number"], started["step"], started["commands"]) == (2, Mark().as_dict(), ["mark"])
    assert (done["number"], done["reply"]) == (2, "marked")


def test_journal_is_written_before_each_mutation(tmp_path: Path) -> None:
    path = tmp_path / "runs" / "journal.jsonl"
    executor = static_executor()
    observed: list[list[str]] = []

    def on_disk(_mutation: tuple[object, ...]) -> None:
        lines = path.read_text(encoding="utf-8").splitlines()
        observed.append([str(json.loads(line)["event"]) for line in lines])

    executor.before = on_disk
    with FileJournal(path) as journal:
        run(executor, plan(Mark(), Mark()), journal=journal)
    assert observed == [["run", "step"], ["run", "step", "step-done", "step"]]


def test_second_run_appends_to_journal(tmp_path: Path) -> None:
    path = tmp_path / "journal.jsonl"
    for _ in range(2):
        with FileJournal(path) as journal:
            run(static_executor(), plan(Mark()), journal=journal)
    event_names = [json.loads(line)["event"] for line in path.read_text(encoding="utf-8").splitlines()]
    assert event_names == ["run", "step", "step-done", "finished"] * 2


def test_journal_write_error_stops_run_before_mutation() -> None:
    executor = static_executor()

    class Full:
        def record(self, event: str, **_values: object) -> None:
            if event == "step":
                raise OSError("no space left on device")

    with pytest.raises(OSError, match="no space"):
        run(executor, plan(Mark()), journal=Full())
    assert executor.mutations == []


def test_journal_records_problem_cause_and_fix_of_failure() -> None:
    journal = MemoryJournal()
    with pytest.raises(StepFailed):
        run(static_executor(), plan(Never()), journal=journal)
    assert journal.events[-1]["error"] == "StepFailed"
    assert all(journal.events[-1][key] for key in ("seen", "why", "todo"))


# -- results and pace --------------------------------------------------------------------------------------------


def test_skipped_kicks_are_not_counted() -> None:
    executor = static_executor()
    steps = plan(Remove(NB, "172.18.0.5"), Remove(SB, "172.18.0.5"))
    assert run(executor, steps).kicks == 2
    assert run(executor, steps).kicks == 0, "the second run skips both kicks"


def test_pace_adds_delay_between_steps_but_not_after_last() -> None:
    executor = static_executor()
    result = run(executor, plan(Mark(), Mark(), Mark()), pace=Pace(between=60.0))
    assert result.ended == 120.0


def test_unexpected_exception_propagates() -> None:
    executor = static_executor()

    def bug(_mutation: tuple[object, ...]) -> None:
        raise ZeroDivisionError

    executor.before = bug
    with pytest.raises(ZeroDivisionError):
        Runner(executor, plan(Mark())).run()
