"""Rank violations by their damage, so that a report can start with the worst one."""

from __future__ import annotations

from enum import IntEnum

from harness.invariants.base import find_invariant_id


class Damage(IntEnum):
    """What a violation means for the cluster, with the worst first."""

    DATA = 0
    """Rows were lost, or one of Raft's guarantees no longer holds."""
    QUORUM = 1
    RISK = 2
    """A rule was broken, but that alone did no harm."""


def rate_damage(reason: str) -> Damage:
    """Return the damage that the violation message ``reason`` reports."""
    invariant = find_invariant_id(reason) or ""
    if invariant == "P14" or (invariant.startswith("S") and invariant != "S11"):
        return Damage.DATA
    return Damage.QUORUM if invariant in ("P1", "P2") else Damage.RISK
