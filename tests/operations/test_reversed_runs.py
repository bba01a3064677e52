"""``resume`` and ``status`` after printed commands have reversed a stopped run."""

from contextlib import closing
from pathlib import Path

import pytest

from harness.cluster import CENTRAL, run_record
from harness.cluster.run_record import ABORTED, DONE, RUNNING, STOPPED, RunRecord
from harness.errors import ExitCode
from harness.export.commands import find_closing_step, format_closing_command
from harness.export.markdown import render_runbook
from harness.procedures.request import PlanRequest, build_plan
from harness.runner import run
from tests.support.operations.operators import LEASE, Operators
from tests.support.safety_rules.routes import follow_runbook
from tests.support.truth.console import run_command
from tests.support.truth.rollbacks import STEP_TIMEOUT, Change, Trial

pytestmark = pytest.mark.slow

APPLY = ("--yes", "--no-write-probe")


@pytest.fixture
def trial(tmp_path: Path):
    with closing(Trial(Change("replace", 3, 36), 1, tmp_path)) as started:
        yield started


@pytest.fixture
def operators(trial, tmp_path: Path, monkeypatch):
    return Operators(trial.lab, tmp_path, monkeypatch)


def stop_after(trial, operators, number: int) -> None:
    result = operators.type("apply", *trial.request.arguments, *APPLY, "--until", str(number))
    assert result.exit_code == ExitCode.STOPPED_SAFE, result.output


def plan(trial, *words):
    return build_plan(PlanRequest("guarded", *words), trial.lab.view(), trial.lab.files)


def plan_reverse(trial):
    return plan(trial, "replace", trial.plan.new.node, trial.plan.old.node)


def follow_reverse_runbook(trial, operators, last: int = 0) -> None:
    reverse, view = plan_reverse(trial), trial.lab.view()
    # The simulated kubectl keeps the records in lab.notes, so copy them from and to the Lease.
    trial.lab.notes.append(trial.lab.kube.store.get(*LEASE)["metadata"]["annotations"][run_record.ANNOTATION])
    numbers = range(1, (last or len(reverse.steps)) + 1)
    assert follow_runbook(trial.lab, render_runbook(reverse, reverse.forecast(view), view), STEP_TIMEOUT, numbers)
    operators.edit_lock({"runs": trial.lab.notes[-1]})


def assert_not_resumed(trial, operators) -> None:
    members = trial.find_members()
    assert "ovnswap resume" not in operators.type("status").output
    assert operators.type("resume", *APPLY).exit_code == ExitCode.USAGE
    assert trial.find_members() == members


@pytest.mark.parametrize("number", [5, 13, 22, 24])
def test_reverse_runbook_closes_run(trial, operators, number: int) -> None:
    stop_after(trial, operators, number)
    follow_reverse_runbook(trial, operators)
    assert [record.state for record in run_record.load(trial.lab.notes[-1])] == [ABORTED]
    assert_not_resumed(trial, operators)


def test_second_reverse_runbook_restores_cluster_if_node_joins_after_first_was_planned(trial, operators) -> None:
    """The first plan has no kicks, because the new node has no pod yet. Its scale-down must not delete a member."""
    stop_after(trial, operators, 15)
    view = trial.lab.view()
    assert view.central_pod(trial.plan.new.node) is None
    outdated = plan_reverse(trial)
    assert not follow_runbook(trial.lab, render_runbook(outdated, outdated.forecast(view), view), STEP_TIMEOUT)
    follow_reverse_runbook(trial, operators)
    assert trial.find_damage() + trial.find_differences() == []


def test_status_does_not_advise_forward_run_during_reverse_runbook(trial, operators) -> None:
    stop_after(trial, operators, 13)
    assert "ovnswap resume" in operators.type("status").output
    follow_reverse_runbook(trial, operators, last=find_closing_step(plan_reverse(trial).steps, trial.lab.view()) + 1)
    assert trial.lab.view().workload(CENTRAL).paused
    assert_not_resumed(trial, operators)


@pytest.mark.parametrize("adds_node", [False, True])
def test_resume_does_not_redo_run_that_was_reversed_without_record(trial, operators, adds_node: bool) -> None:
    stop_after(trial, operators, 22)
    run(trial.lab, plan_reverse(trial))
    if adds_node:
        run(trial.lab, plan(trial, "add", trial.plan.new.node))
    assert_not_resumed(trial, operators)


@pytest.mark.parametrize("number", [5, 6])
def test_run_that_was_killed_at_its_first_changes_is_repeated_or_resumed(trial, operators, number: int) -> None:
    operators.killed_at(number, "apply", *trial.request.arguments, *APPLY)
    result = operators.type("resume", *APPLY)
    if number == 5:  # This step would have made the first change.
        assert result.exit_code == ExitCode.USAGE
        result = operators.type("apply", *trial.request.arguments, *APPLY)
    assert result.exit_code == ExitCode.OK, result.output
    assert all(trial.plan.new.node in members for members in trial.find_members())


def test_closing_command_changes_only_open_runs_that_plan_reverses(trial, operators) -> None:
    old, new = trial.plan.old.node, trial.plan.new.node
    assert find_closing_step(trial.plan.steps, trial.view) is None
    stop_after(trial, operators, 13)
    reversed_runs = [
        RunRecord("1", "replace", old, new, state=STOPPED, step="13/31 roll pod 1 of 4"),
        RunRecord("2", "remove", old, state=RUNNING, members=(old,)),
        RunRecord("3", "add", new, state=STOPPED),
    ]
    others = [
        RunRecord("4", "replace", old, new, state=DONE),
        RunRecord("5", "replace", new, old, state=STOPPED),
        RunRecord("6", "replace", old, new, procedure="team:replace", state=STOPPED),
        RunRecord("7", "repair", old, state=STOPPED),
        RunRecord("8", "remove", f"{old}0", state=STOPPED),
    ]
    trial.lab.notes.append(run_record.dump([*others[:2], *reversed_runs, *others[2:]]))
    assert run_command(trial.lab, str(format_closing_command(plan_reverse(trial).steps, trial.lab.view()))).code == 0
    records = run_record.load(trial.lab.notes[-1])
    assert [record.run_id for record in records if record.state == ABORTED] == ["1", "2", "3"]
    assert [record for record in records if record.state != ABORTED] == others
