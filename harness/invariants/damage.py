"""Rank violations by their damage, so that a report can start with the worst one."""

from __future__ import annotations

from harness.invariants import CATALOGUE
from harness.invariants.base import Damage, Reason, find_violation

_DAMAGE_BY_ID = {invariant.id: invariant.damage for invariant in CATALOGUE}


def rate_damage(reason: Reason) -> Damage:
    """Return the damage that the property declares whose violation ``reason`` reports."""
    violation = find_violation(reason)
    if violation is None:
        return Damage.RISK
    if violation.damage is not None:
        return violation.damage
    return _DAMAGE_BY_ID.get(violation.invariant, Damage.RISK)
