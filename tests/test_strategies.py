"""Tests that the Hypothesis strategies generate valid cases and shrink to the simplest one."""

import pytest
from hypothesis import find, given, settings

from harness import strategies
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.faults.catalogue import FAULTS


@given(case=strategies.cases())
def test_generated_case_is_valid_and_its_faults_round_trip(case: Case) -> None:
    assert [PlannedFault.parse(str(fault)) for fault in case.planned_faults] == list(case.planned_faults)
    names = case.spec.node_names()
    assert case.request.node in names
    assert all(fault.node in names for fault in case.planned_faults if FAULTS[fault.fault_name].operator_fault is None)
    assert len(case.planned_faults) <= 2


@pytest.mark.slow
def test_cases_shrink_to_fault_free_guarded_removal_from_three_members() -> None:
    plain = find(strategies.cases(), lambda case: True, settings=settings(database=None))
    assert (plain.request.procedure, plain.request.verb, plain.spec.members) == ("guarded", "remove", 3)
    assert (plain.planned_faults, plain.seed) == ((), None)
