"""Tests that a procedure gets the same safety verdict as Python steps, as a script and as a runbook."""

from __future__ import annotations

import pytest

from harness.cluster.spec import TODAY, ClusterSpec
from tests.support.generated.forms import (
    Operation,
    Procedure,
    find_disagreements,
    find_unsafe_forms,
    generate,
    load_procedure,
)
from tests.support.known_failures import KnownFailure, find_unlisted, stored_cases
from tests.support.truth.seeds import shift_number

SPEC = ClusterSpec(members=3, versions=TODAY)
FIRST, SECOND, THIRD = SPEC.node_names()
pytestmark = pytest.mark.slow


@pytest.mark.sampled("forms of a procedure", 8)
@pytest.mark.parametrize("seed", range(32))
def test_generated_procedure_gets_same_safety_verdict_in_every_form(tmp_path, seed: int, pytestconfig) -> None:
    procedure = generate(shift_number(seed, pytestconfig))
    assert find_unlisted("forms", find_disagreements(procedure, tmp_path)) == [], procedure


@pytest.mark.parametrize("failure", stored_cases("forms"))
def test_stored_procedure_gets_same_safety_verdict_in_every_form(tmp_path, failure: KnownFailure) -> None:
    failure.raise_if_reproduced(find_disagreements(load_procedure(failure.state), tmp_path))


@pytest.mark.parametrize("is_checked", [False, True])
@pytest.mark.parametrize("action", ["delete", "drain", "kick"])
def test_every_form_is_unsafe_after_node_loss_unless_it_checks(tmp_path, action: str, is_checked: bool) -> None:
    procedure = Procedure(SPEC, (Operation(action, THIRD, 30, is_checked),), "node-loss", SECOND, 0)
    unsafe = find_unsafe_forms(procedure, tmp_path)
    assert set(unsafe.values()) == {not is_checked}


@pytest.mark.parametrize("action", ["delete", "drain"])
def test_no_form_is_blamed_for_fault_at_instant_of_its_command(tmp_path, action: str) -> None:
    procedure = Procedure(SPEC, (Operation(action, FIRST, 30, True),), "crash", SECOND, 1)
    assert set(find_unsafe_forms(procedure, tmp_path).values()) == {False}


def test_every_form_is_blamed_for_member_that_it_has_just_stopped_itself(tmp_path) -> None:
    operations = (Operation("delete", THIRD, 30, True), Operation("delete", SECOND, 0, False))
    procedure = Procedure(SPEC, operations, "nb-only", THIRD, 1)
    assert set(find_unsafe_forms(procedure, tmp_path).values()) == {True}
