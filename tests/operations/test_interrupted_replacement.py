"""Tests for the plans that are built while a replacement is incomplete."""

import pytest

from harness.errors import BadInput
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal.durations import estimate_durations
from tests.support.messages import mentions
from tests.support.operations.operators import Operators

OLD, THIRD, SPARE = (f"kube-ovn-control-plane{number}" for number in (2, 3, 4))
REPLACE = ("apply", "replace", OLD, "--with", SPARE, "--yes", "--no-write-probe")

pytestmark = [pytest.mark.slow, pytest.mark.essential]


@pytest.mark.parametrize("step", ["from nb", "resume ovn-central"])
def test_other_replacement_with_same_new_node_is_rejected(operators: Operators, step: str) -> None:
    operators.killed_at(step, *REPLACE)
    view, files = operators.lab.view(), operators.lab.files
    with pytest.raises(BadInput) as error:
        build_plan(PlanRequest("guarded", "replace", THIRD, SPARE), view, files)
    assert mentions(error.value.why, "2")
    for old, new in ((OLD, SPARE), (SPARE, OLD)):
        assert build_plan(PlanRequest("guarded", "replace", old, new), view, files).steps


def test_duration_estimate_reports_no_simulated_failure_between_kicks(operators: Operators) -> None:
    operators.killed_at("from sb", *REPLACE)
    view = operators.lab.view()
    plan = build_plan(PlanRequest("guarded", "replace", OLD, SPARE), view, operators.lab.files)
    assert not plan.refusals
    assert not estimate_durations(plan, view).unavailable_reason
