"""Check that a plan verifies the node labels before it restarts any pod, if the input does not show them."""

import pytest

from harness.cluster import Fact
from tests.support.truth.answers import evaluate_situation

pytestmark = pytest.mark.slow

ALLOWED_SITUATIONS = {
    "member without the label": (3000, 3001, 3002, 3004, 3010, 3011),
    "label on another node": (3002, 3006, 3007, 3011),
}
"""The situations whose input does not show the labels and whose plan is allowed, by kind."""


@pytest.mark.parametrize(
    ("kind", "number"), [(kind, number) for kind, them in ALLOWED_SITUATIONS.items() for number in them]
)
def test_plan_stops_without_damage_if_labels_do_not_match_members(kind: str, number: int) -> None:
    evaluation = evaluate_situation(number, kind)
    assert evaluation.plan_result is not None, "this situation no longer has an allowed plan; choose another number"
    assert evaluation.known is not None
    assert not evaluation.known.view.knows(Fact.LABELLED)
    assert evaluation.plan_result.broken == ()
    assert "have the label" in evaluation.plan_result.stopped
