"""The properties that every run must satisfy, and the monitor that checks them on every backend.

Each property is a class with an ID, a statement and a source. The IDs start with S for Raft safety, P for procedure
rules, L for liveness and M for the validity of the run itself.

Start with ``base.py``, which lists the events that a property can observe, then read ``monitor.py``. ``README.md`` has
the table of all properties.
"""

from collections.abc import Iterable

from harness.invariants.actions import Act, Ending
from harness.invariants.base import EndState, Grade, Property, Violation
from harness.invariants.liveness import LIVENESS, Converged, PhasesEnd
from harness.invariants.monitor import Monitor
from harness.invariants.procedure import (
    PROCEDURE,
    AddressAgreement,
    FilesAfterRemoval,
    QuorumMargin,
    RolloutRestored,
    SameMembers,
)
from harness.invariants.raft import RAFT, ElectionSafety, NoLostWrite, OneClusterId
from harness.invariants.run_context import RunContext
from harness.invariants.validity import META

World = RunContext
"""Its first name, which released programs use."""

CATALOGUE = (*RAFT, *PROCEDURE, *LIVENESS, *META)
"""Every property, in the order of the ids."""

END_STATE: tuple[type[Property], ...] = (
    *(OneClusterId, SameMembers, Converged, QuorumMargin, NoLostWrite, AddressAgreement, FilesAfterRemoval),
    *(RolloutRestored, PhasesEnd),
)
"""The oracle of a finished procedure, by its end alone."""

SAFETY: tuple[type[Property], ...] = (OneClusterId, NoLostWrite)
"""What must hold however a run ended, by its end alone."""


def violations(end: EndState, properties: Iterable[type[Property]] = END_STATE) -> list[Violation]:
    """What ``end`` alone shows to be broken."""
    return Monitor(tuple(properties)).at_end(end)


__all__ = [
    "CATALOGUE",
    "END_STATE",
    "LIVENESS",
    "META",
    "PROCEDURE",
    "RAFT",
    "SAFETY",
    "Act",
    "ElectionSafety",
    "EndState",
    "Ending",
    "Grade",
    "Monitor",
    "NoLostWrite",
    "OneClusterId",
    "Property",
    "RunContext",
    "Violation",
    "World",
    "violations",
]
