"""Name the damage of an exempt run, so that a report can list the worst damage first."""

from __future__ import annotations

from enum import Enum

from harness.invariants.base import Damage, find_invariant_id
from harness.invariants.damage import rate_damage
from harness.rehearsal.single_run import RunSummary

_SINGLE_CLUSTER_PROPERTY = "S15"


class ExemptDamage(Enum):
    """The kinds of damage, with the worst first. The values are their descriptions."""

    SPLIT_BRAIN = "split brain"
    DATA = "possible data loss"
    QUORUM = "quorum loss"
    OTHER = "an unhealthy cluster"


def classify_damage(summary: RunSummary) -> ExemptDamage:
    """Return the worst damage of the exempt run ``summary``."""
    reasons = summary.problems[1:]  # The first reason is the exemption.
    if _SINGLE_CLUSTER_PROPERTY in map(find_invariant_id, reasons):
        return ExemptDamage.SPLIT_BRAIN
    ratings = set(map(rate_damage, reasons))
    if Damage.DATA in ratings:
        return ExemptDamage.DATA
    if Damage.QUORUM in ratings or summary.ends_without_quorum:
        return ExemptDamage.QUORUM
    return ExemptDamage.OTHER
