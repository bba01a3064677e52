"""``--until`` must name exactly one step."""

import re

import pytest

from harness.errors import BadInput, ExitCode
from harness.procedures import guarded, steps
from tests.support.cli import error_of
from tests.support.operations.operators import Operators
from tests.support.views import names_of

pytestmark = pytest.mark.slow

_, _, OLD, NEW = names_of(4)
REPLACE = ("apply", "replace", OLD, "--with", NEW, "--yes", "--no-write-probe")


def test_ambiguous_text_lists_steps_and_changes_nothing(operators: Operators) -> None:
    before = operators.lab.view()
    plan = guarded.replace(before, OLD, NEW)
    numbers = [number for number, step in enumerate(plan.steps, 1) if isinstance(step, steps.ClearFiles)]
    assert len(numbers) == 2

    result = operators.type(*REPLACE, "--until", "Clear the files")
    error = error_of(result, BadInput)
    assert result.exit_code == ExitCode.USAGE
    assert [int(number) for number in re.findall(r"step (\d+)", error.why)] == numbers
    assert operators.lab.view().workloads == before.workloads

    for until in (error.todo.split()[-1], f"clear the files on {NEW}"):
        result = operators.type(*REPLACE, "--until", until)
        assert result.exit_code == ExitCode.STOPPED_SAFE, result.output
        assert operators.lab.view().workloads == before.workloads
