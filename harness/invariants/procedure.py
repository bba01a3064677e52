"""Properties that a membership procedure must preserve, including the required order of its actions."""

from __future__ import annotations

from harness.invariants._procedure.attempts import NotVacuous, Resumable
from harness.invariants._procedure.deletions import FilesAfterRemoval, LastCopy, NodeAfterRemoval
from harness.invariants._procedure.end_state import AddressAgreement, RolloutRestored, SameMembers
from harness.invariants._procedure.joins import JoinSource, NewMemberVotes
from harness.invariants._procedure.kicks import KickConfirmed, KickPrecondition, SerialActors
from harness.invariants._procedure.quorum import QuorumMargin, WorstMargin
from harness.invariants.base import Invariant

PROCEDURE_PROPERTIES: tuple[type[Invariant], ...] = (
    *(QuorumMargin, WorstMargin, KickPrecondition, KickConfirmed, FilesAfterRemoval, JoinSource, NewMemberVotes),
    *(SameMembers, AddressAgreement, Resumable, SerialActors, NotVacuous, RolloutRestored, LastCopy),
    NodeAfterRemoval,
)
"""The properties P1 to P15."""
