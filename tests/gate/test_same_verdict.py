"""Tests that a procedure gets the same safety verdict as Python steps, as a script and as a runbook."""

from dataclasses import replace

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.rehearsal.verdict import Verdict
from tests.support.generated.forms import (
    Operation,
    Procedure,
    dump_procedure,
    find_disagreements,
    find_unsafe_forms,
    generate,
    is_false_pass,
    load_procedure,
    run_forms,
)
from tests.support.known_failures import KnownFailure, stored_cases

SPEC = ClusterSpec(members=3, versions=V1_16_2)
FIRST, SECOND, THIRD = SPEC.node_names()
pytestmark = pytest.mark.slow


@pytest.mark.search("forms", sample=4, new=32)
def test_generated_procedure_gets_same_safety_verdict_in_every_form(tmp_path, search) -> None:
    procedure = load_procedure(search.keep("procedure", lambda: dump_procedure(generate(search.seed))))
    for disagreement in find_disagreements(procedure, tmp_path):
        assert not disagreement.is_false_pass, (disagreement.signature, procedure)
        search.expect(False, disagreement.signature)


@pytest.mark.parametrize("failure", stored_cases("forms"))
def test_stored_procedure_gets_same_safety_verdict_in_every_form(tmp_path, failure: KnownFailure) -> None:
    disagreements = find_disagreements(load_procedure(failure.state), tmp_path)
    assert not any(disagreement.is_false_pass for disagreement in disagreements), disagreements
    failure.raise_if_reproduced(disagreement.signature for disagreement in disagreements)


def test_pass_is_false_only_if_form_sent_unsafe_action(tmp_path) -> None:
    procedure = Procedure(SPEC, (Operation("delete", THIRD, 30, False),), "node-loss", SECOND, 0)
    runs = run_forms(procedure, tmp_path)
    passed = replace(runs["script.sh"], summary=replace(runs["script.sh"].summary, verdict=Verdict.DONE))
    assert is_false_pass(runs["python"], passed, 0)
    assert not is_false_pass(runs["python"], replace(passed, actions=[]), 0)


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
