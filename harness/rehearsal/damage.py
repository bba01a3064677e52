"""The scale on which a run is compared with its control run, and with the guarded procedure."""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import IntEnum

from harness.invariants import rate_damage
from harness.invariants.base import Damage, Reason
from harness.rehearsal.verdict import is_safety_violation

MAX_UNNOTICED_STALL = 3.0
"""The longest stall, in seconds, that does not count as damage. A leadership transfer takes about this long."""


class DamageLevel(IntEnum):
    """The harm to clients, with the worst last. It is measured before the lab revives a lost node."""

    NONE = 0
    STALL = 1
    LASTING_STALL = 2
    LASTING_QUORUM_LOSS = 3
    LOST_ROWS = 4

    @property
    def is_lasting(self) -> bool:
        """Whether the damage remains until an operator acts."""
        return self >= DamageLevel.LASTING_STALL

    @property
    def id(self) -> str:
        """The value in JSON."""
        return self.name.lower().replace("_", "-")

    @property
    def description(self) -> str:
        return ("no damage", "a stall that heals", "a lasting stall", "a lasting quorum loss", "lost rows")[self]


@dataclass(frozen=True, slots=True)
class ControlResult:
    """The result of a run's faults on the cluster as it stands.

    ``stall`` is the longest write stall in seconds, and ``violated`` has the IDs of the violated properties.
    """

    damage: DamageLevel
    stall: float
    violated: frozenset[str]
    new_pod_wait: float = 0.0


def has_lost_rows(problems: Iterable[Reason]) -> bool:
    """Return whether rows are missing, or whether a second cluster or another breach of Raft can lose them."""
    return any(is_safety_violation(problem) and rate_damage(problem) is Damage.DATA for problem in problems)
