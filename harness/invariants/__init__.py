"""The properties that every run must satisfy, and the monitor that checks them on every backend.

Each property is a class with an ID, a statement and a source. The IDs start with S for Raft safety, P for procedure
rules, L for liveness and M for the validity of the run itself.

Start with ``base.py``, which lists the events that a property can observe, then read ``monitor.py``.
``docs/reference/rehearsals.md`` has the table of the properties.
"""

from collections.abc import Iterable

from harness.invariants.actions import OperatorAction
from harness.invariants.base import Damage, EndState, Grade, Invariant, Reason, Violation, find_violation
from harness.invariants.liveness import LIVENESS_PROPERTIES, Converged, MembershipChangesFinish
from harness.invariants.monitor import Monitor
from harness.invariants.procedure import PROCEDURE_PROPERTIES
from harness.invariants.procedure.deletions import FilesAfterRemoval
from harness.invariants.procedure.end_state import AddressAgreement, RolloutRestored, SameMembers
from harness.invariants.procedure.quorum import QuorumMargin
from harness.invariants.raft import RAFT, NoLostWrite
from harness.invariants.raft_membership import OneClusterId
from harness.invariants.run_context import RunContext
from harness.invariants.validity import VALIDITY_PROPERTIES

__all__ = [
    "CATALOGUE",
    "END_STATE",
    "RAFT",
    "SAFETY",
    "Damage",
    "EndState",
    "Grade",
    "Invariant",
    "Monitor",
    "OperatorAction",
    "RunContext",
    "Violation",
    "violations",
]

CATALOGUE = (*RAFT, *PROCEDURE_PROPERTIES, *LIVENESS_PROPERTIES, *VALIDITY_PROPERTIES)
"""All properties, ordered by ID within each group."""

END_STATE: tuple[type[Invariant], ...] = (
    *(OneClusterId, SameMembers, Converged, QuorumMargin, NoLostWrite, AddressAgreement, FilesAfterRemoval),
    *(RolloutRestored, MembershipChangesFinish),
)
"""The properties that a completed procedure must satisfy, and that can be checked from the end state alone."""

SAFETY: tuple[type[Invariant], ...] = (OneClusterId, NoLostWrite)
"""The properties that even an incomplete run must satisfy, and that can be checked from the end state alone."""

_DAMAGE_BY_ID = {invariant.id: invariant.damage for invariant in CATALOGUE}


def violations(end: EndState, properties: Iterable[type[Invariant]] = END_STATE) -> list[Violation]:
    """Return the violations that can be detected from ``end`` alone."""
    return Monitor(tuple(properties)).at_end(end)


def rate_damage(reason: Reason) -> Damage:
    """Return the damage of the violation that ``reason`` reports. It defaults to the damage of its property."""
    violation = find_violation(reason)
    if violation is None:
        return Damage.RISK
    if violation.damage is not None:
        return violation.damage
    return _DAMAGE_BY_ID.get(violation.invariant, Damage.RISK)
