"""Tests that a procedure gets the same safety verdict as Python steps, as a script and as a runbook."""

from __future__ import annotations

import pytest

from harness.cluster.spec import TODAY, ClusterSpec
from tests.support.generated.forms import Operation, Procedure, find_unsafe_forms, generate

SPEC = ClusterSpec(members=3, versions=TODAY)
FIRST, SECOND, THIRD = SPEC.node_names()
pytestmark = pytest.mark.slow


@pytest.mark.sampled("forms of a procedure", 8)
@pytest.mark.parametrize("seed", range(32))
def test_generated_procedure_gets_same_safety_verdict_in_every_form(tmp_path, seed: int) -> None:
    procedure = generate(seed)
    unsafe = find_unsafe_forms(procedure, tmp_path)
    assert unsafe["script.sh"] == unsafe["runbook.md"]
    if procedure.acts_before_fault_is_visible:
        assert unsafe["python"] >= unsafe["script.sh"]
    else:
        assert unsafe["python"] == unsafe["script.sh"]


@pytest.mark.parametrize("is_checked", [False, True])
@pytest.mark.parametrize("action", ["delete", "drain", "kick"])
def test_every_form_is_unsafe_after_node_loss_unless_it_checks(tmp_path, action: str, is_checked: bool) -> None:
    procedure = Procedure(SPEC, (Operation(action, THIRD, 30, is_checked),), "node-loss", SECOND, 0)
    unsafe = find_unsafe_forms(procedure, tmp_path)
    assert set(unsafe.values()) == {not is_checked}
