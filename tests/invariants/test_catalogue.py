"""Tests for the completeness of the invariant catalogue."""

import pytest

from harness.invariants import CATALOGUE, Invariant, Violation
from harness.invariants.base import RunNote, find_invariant_id
from harness.invariants.raft_history import RAFT_EVENT_KINDS


def overrides_any(prop: type[Invariant], *names: str) -> bool:
    return any(getattr(prop, name) is not getattr(Invariant, name) for name in names)


def has_event_hook(prop: type[Invariant]) -> bool:
    """Return whether the invariant overrides at least one event hook."""
    hooks = ("on_act", "on_answer", "on_ending", "on_look", "at_end", "on_status")
    return overrides_any(prop, *hooks, *(f"on_{kind}" for kind in RAFT_EVENT_KINDS))


def test_catalogue_lists_all_ids_in_order() -> None:
    expected = [f"S{n}" for n in range(1, 20)] + [f"P{n}" for n in range(1, 16)] + ["L1", "L2", "L3", "L4", "M1", "M2"]
    assert [prop.id for prop in CATALOGUE] == expected
    assert all(prop.statement.endswith(".") and prop.source for prop in CATALOGUE)


def test_every_invariant_overrides_event_hook() -> None:
    assert all(map(has_event_hook, CATALOGUE))


@pytest.mark.parametrize("at", [None, 12.0])
def test_find_invariant_id_recognizes_violation_of_every_invariant(at: float | None) -> None:
    for invariant in CATALOGUE:
        violation = Violation(invariant.id, "nb has no leader", at=at)
        assert find_invariant_id(violation) == invariant.id
        assert find_invariant_id(RunNote(f"a was left broken: {violation}", exempted=violation)) == invariant.id
    assert find_invariant_id(RunNote("nb has no leader")) is None
