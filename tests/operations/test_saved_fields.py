"""Runs restore the Deployment fields that they change temporarily."""

import pytest

from harness.cluster import CENTRAL, saved_fields
from harness.errors import ExitCode
from harness.procedures.steps import SetMinReadySeconds
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow

OLD, SPARE = "kube-ovn-control-plane2", "kube-ovn-control-plane4"
REPLACE = ("apply", "replace", OLD, "--with", SPARE, "--yes", "--no-write-probe")
ANNOTATION = saved_fields.ANNOTATIONS_BY_FIELD[saved_fields.MIN_READY_SECONDS]


def configure(operators: Operators, seconds: int, annotation: str | None = None) -> None:
    spec = {"minReadySeconds": seconds, "progressDeadlineSeconds": 1200}
    patch = {"metadata": {"annotations": {ANNOTATION: annotation}}, "spec": spec}
    operators.lab.kube.store.patch("Deployment", "kube-system", CENTRAL, patch)


def read_state(operators: Operators) -> tuple[int, str | None]:
    item = operators.lab.kube.store.get("Deployment", "kube-system", CENTRAL)
    return item["spec"].get("minReadySeconds", 0), (item["metadata"].get("annotations") or {}).get(ANNOTATION)


@pytest.mark.parametrize(
    ("before", "after"),
    [((120, None), (120, None)), ((5, None), (5, None)), ((0, "7"), (0, None)), ((30, "30"), (30, "30"))],
    ids=["longer", "shorter", "stale annotation", "declared as the original value"],
)
def test_steps_restore_min_ready_seconds(operators: Operators, before: tuple, after: tuple) -> None:
    lab = operators.lab
    configure(operators, *before)
    SetMinReadySeconds(CENTRAL, 30).act(lab, lab.view())
    SetMinReadySeconds(CENTRAL, 30).act(lab, lab.view())
    assert read_state(operators)[0] == 30
    SetMinReadySeconds(CENTRAL, 0).act(lab, lab.view())
    assert read_state(operators) == after


@pytest.mark.parametrize("original", [0, 5, 60])
@pytest.mark.parametrize("values", [(60,), (1,), (10, 45), (30, 60), (60, 30)])
def test_any_min_ready_seconds_is_restored(operators: Operators, original: int, values: tuple[int, ...]) -> None:
    lab = operators.lab
    configure(operators, original)
    for seconds in (*values, 0):
        SetMinReadySeconds(CENTRAL, seconds).act(lab, lab.view())
        assert read_state(operators)[0] == (seconds or original)
    assert not lab.view().workload(CENTRAL).saved


def test_printed_commands_save_and_restore_min_ready_seconds(operators: Operators) -> None:
    configure(operators, 120)
    override, restore = (SetMinReadySeconds(CENTRAL, n).commands(operators.lab.view())[0] for n in (30, 0))
    assert f'"{ANNOTATION}":"120"' in override
    assert f'"{ANNOTATION}":null}}}},"spec":{{"minReadySeconds":120}}' in restore


def test_apply_restores_min_ready_seconds_longer_than_step_timeout(operators: Operators) -> None:
    configure(operators, 700)
    assert operators.type("apply", "remove", OLD, "--yes", "--no-write-probe").exit_code == ExitCode.OK
    assert read_state(operators) == (700, None)


@pytest.mark.parametrize("command", [("resume",), ("abort", "--rollback")])
@pytest.mark.parametrize("step", ["pause ovn-central", "roll pod 2 of"])
def test_interrupted_run_restores_min_ready_seconds(operators: Operators, step: str, command: tuple) -> None:
    configure(operators, 45)
    operators.killed_at(step, *REPLACE)
    assert read_state(operators) == (30, "45")
    result = operators.type(*command, "--yes", "--no-write-probe")
    assert result.exit_code == ExitCode.OK, result.output
    assert read_state(operators) == (45, None)
