"""Tests that the Hypothesis strategies generate valid cases and shrink to the simplest one."""

from __future__ import annotations

import pytest
from hypothesis import find, given, settings

from harness import strategies
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.faults.catalogue import FAULTS


@given(case=strategies.cases())
def test_generated_case_is_valid_and_its_faults_round_trip(case: Case) -> None:
    assert [PlannedFault.parse(str(hit)) for hit in case.hits] == list(case.hits)
    names = case.spec.node_names()
    assert case.wanted.node in names
    assert all(hit.node in names for hit in case.hits if FAULTS[hit.trouble].hands is None)
    assert len(case.hits) <= 2


@pytest.mark.slow
def test_cases_shrink_to_fault_free_guarded_removal_from_three_members() -> None:
    plain = find(strategies.cases(), lambda case: True, settings=settings(database=None))
    assert (plain.wanted.procedure, plain.wanted.verb, plain.spec.members) == ("guarded", "remove", 3)
    assert (plain.hits, plain.seed) == ((), None)
