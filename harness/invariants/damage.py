"""Rank violations by their damage, so that a report can start with the worst one."""

from __future__ import annotations

from harness.invariants import CATALOGUE
from harness.invariants.base import Damage as Damage  # noqa: PLC0414
from harness.invariants.base import Violation, find_invariant_id
from harness.util.tagged_text import find_tag

_DAMAGE_BY_ID = {invariant.id: invariant.damage for invariant in CATALOGUE}


def rate_damage(reason: str) -> Damage:
    """Return the damage that the property declares whose violation the message ``reason`` reports."""
    violation = find_tag(reason, Violation)
    if violation is not None and violation.damage is not None:
        return violation.damage
    # A message that was read from a file has only the ID.
    return _DAMAGE_BY_ID.get(find_invariant_id(reason) or "", Damage.RISK)
