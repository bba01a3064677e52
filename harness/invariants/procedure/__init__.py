"""Properties that a membership procedure must preserve, including the required order of its actions.

The modules have the properties P1 to P15, by subject. Start with ``quorum.py``.
"""

from harness.invariants.base import Invariant
from harness.invariants.procedure.attempts import NotVacuous, Resumable
from harness.invariants.procedure.deletions import FilesAfterRemoval, LastCopy, NodeAfterRemoval
from harness.invariants.procedure.end_state import AddressAgreement, RolloutRestored, SameMembers
from harness.invariants.procedure.joins import JoinSource, NewMemberVotes
from harness.invariants.procedure.kicks import KickConfirmed, KickPrecondition, SerialActors
from harness.invariants.procedure.quorum import QuorumMargin, WorstMargin

PROCEDURE_PROPERTIES: tuple[type[Invariant], ...] = (
    *(QuorumMargin, WorstMargin, KickPrecondition, KickConfirmed, FilesAfterRemoval, JoinSource, NewMemberVotes),
    *(SameMembers, AddressAgreement, Resumable, SerialActors, NotVacuous, RolloutRestored, LastCopy),
    NodeAfterRemoval,
)
"""The properties P1 to P15."""
