"""Stop a change at each step, let a node die, and follow what the export prints for that case."""

from contextlib import closing
from pathlib import Path

import pytest

from harness.cluster.faults import Fault, FaultKind
from harness.export.markdown import render_runbook
from harness.export.script import render_script
from harness.procedures.steps import Remove, RollNextPod
from tests.support.operations.operators import Operators
from tests.support.safety_rules.routes import follow_runbook, run_runbook, run_script
from tests.support.truth import rollbacks
from tests.support.truth.rollbacks import STEP_TIMEOUT, Change, Instruction, Trial, render, roll_back, run_steps

pytestmark = pytest.mark.slow

ADD, REPLACE = Change("add", 3, 25), Change("replace", 3, 36)
REPLACE_DEAD = Change("replace", 3, 27, is_old_dead=True)
FIRST_KICK = 19
"""The step of ``REPLACE`` after which the operator must not stop."""
ROUTES = {"runbook": (run_runbook, render_runbook), "script": (run_script, render_script)}


def stop(change: Change, number: int, route: str = "runbook", *, in_ci: bool = False):
    return pytest.param(change, number, route, id=f"{change}-{number}-{route}", marks=[pytest.mark.unsampled] * in_ci)


def read_instruction(trial: Trial, route: str, number: int) -> Instruction:
    read = rollbacks.read_from_runbook if route == "runbook" else rollbacks.read_from_script
    return read(render(trial, ROUTES[route][1]), number)


@pytest.mark.parametrize(
    ("change", "number", "route"),
    [
        *(stop(REPLACE, number, in_ci=number in (16, 17, 23)) for number in range(7, 37) if number != FIRST_KICK),
        *(stop(ADD, number) for number in range(7, 26)),
        *(stop(REPLACE, number, "script") for number in (16, 20, 21, 23)),
    ],
)
def test_rollback_restores_members_if_new_node_has_died(change, number, route, tmp_path: Path) -> None:
    with closing(Trial(change, number, tmp_path)) as trial:
        run_steps(trial, ROUTES[route][0], 1, number)
        trial.kill(trial.plan.new.node)
        assert roll_back(trial, ROUTES[route][0], read_instruction(trial, route, number), number) == []


def test_reverse_plan_restores_members_if_dead_node_blocks_first_kick(tmp_path: Path) -> None:
    with closing(Trial(REPLACE, 1, tmp_path)) as trial:
        assert isinstance(trial.plan.steps[FIRST_KICK - 1], Remove)
        run_steps(trial, run_runbook, 1, FIRST_KICK - 1)
        trial.kill(trial.plan.new.node)
        runbook = render(trial, render_runbook)
        assert not follow_runbook(trial.lab, runbook, STEP_TIMEOUT, [FIRST_KICK])
        assert f"If step {FIRST_KICK} stops before its kick, run the reverse plan" in runbook
        instruction = Instruction(reverse=rollbacks.read_from_runbook(runbook, FIRST_KICK).reverse)
        assert roll_back(trial, run_runbook, instruction, FIRST_KICK) == []


@pytest.mark.parametrize("number", [pytest.param(20, marks=pytest.mark.unsampled), 11, 16, 21, 22, 23, 24, 27, 34])
def test_abort_restores_members_if_new_node_has_died(number: int, tmp_path: Path, monkeypatch) -> None:
    with closing(Trial(REPLACE, number + 1, tmp_path)) as trial:
        operators, options = Operators(trial.lab, tmp_path, monkeypatch), ("--yes", "--no-write-probe")
        operators.killed_at(number + 1, "apply", *trial.request.arguments, *options)
        trial.kill(trial.plan.new.node)
        result = operators.type("abort", "--rollback", *options)
        assert result.exit_code == 0, result.output
        assert trial.find_damage() + trial.find_differences() == []


def assert_spare_replaces_new_node(trial: Trial, route: str, number: int) -> None:
    (spare,) = trial.spares
    expected = sorted({node.name for node in trial.view.labelled()} - {trial.plan.old.node} | {spare})
    rollbacks.follow(trial, rollbacks.read_spare_commands(render(trial, ROUTES[route][1]), number, spare))
    assert trial.find_damage() == []
    assert trial.find_members() == [expected, expected]


@pytest.mark.parametrize("route", [pytest.param("runbook", marks=pytest.mark.unsampled), "script"])
def test_spare_restores_tolerance_if_old_node_is_dead_and_new_node_cannot_join(route: str, tmp_path: Path) -> None:
    with closing(Trial(REPLACE_DEAD, 1, tmp_path)) as trial:
        join = next(number for number, step in enumerate(trial.plan.steps, 1) if isinstance(step, RollNextPod))
        run_steps(trial, ROUTES[route][0], 1, join - 1)
        assert trial.lab.inject(Fault(FaultKind.DISK_FULL, (trial.plan.new.node,)))
        assert not follow_runbook(trial.lab, render(trial, render_runbook), STEP_TIMEOUT, [join])
        assert_spare_replaces_new_node(trial, route, join)


@pytest.mark.parametrize("number", range(12, 28))
def test_spare_restores_tolerance_if_old_and_new_node_are_dead(number: int, tmp_path: Path) -> None:
    with closing(Trial(REPLACE_DEAD, number, tmp_path)) as trial:
        assert len(trial.plan.steps) == REPLACE_DEAD.length
        run_steps(trial, run_runbook, 1, number)
        trial.kill(trial.plan.new.node)
        assert_spare_replaces_new_node(trial, "runbook", number)
