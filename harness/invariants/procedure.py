"""Properties that a membership procedure must preserve, including the required order of its actions."""

from __future__ import annotations

from harness.cluster import CENTRAL
from harness.cluster.raft_status import KICK_ACCEPTED_PREFIXES
from harness.invariants._procedure.attempts import NotVacuous, Resumable
from harness.invariants._procedure.deletions import (
    LAST_COPY_MESSAGE,
    NODE_REMOVAL_ACTIONS,
    FilesAfterRemoval,
    LastCopy,
    NodeAfterRemoval,
)
from harness.invariants._procedure.effects import kicked_host, kicked_server, kicks_stale_member
from harness.invariants._procedure.end_state import AddressAgreement, RolloutRestored, SameMembers
from harness.invariants._procedure.joins import LEADERSHIP_ACTIONS, RESTARTING_ACTIONS, JoinSource, NewMemberVotes
from harness.invariants._procedure.kicks import KickConfirmed, KickPrecondition, SerialActors, is_removal_committed
from harness.invariants._procedure.quorum import QuorumMargin, WorstMargin
from harness.invariants.base import Invariant

PROCEDURE_PROPERTIES: tuple[type[Invariant], ...] = (
    *(QuorumMargin, WorstMargin, KickPrecondition, KickConfirmed, FilesAfterRemoval, JoinSource, NewMemberVotes),
    *(SameMembers, AddressAgreement, Resumable, SerialActors, NotVacuous, RolloutRestored, LastCopy),
    NodeAfterRemoval,
)
"""The properties P1 to P15."""

__all__ = [
    "CENTRAL",
    "KICK_ACCEPTED_PREFIXES",
    "LAST_COPY_MESSAGE",
    "LEADERSHIP_ACTIONS",
    "NODE_REMOVAL_ACTIONS",
    "PROCEDURE_PROPERTIES",
    "RESTARTING_ACTIONS",
    "AddressAgreement",
    "FilesAfterRemoval",
    "JoinSource",
    "KickConfirmed",
    "KickPrecondition",
    "LastCopy",
    "NewMemberVotes",
    "NodeAfterRemoval",
    "NotVacuous",
    "QuorumMargin",
    "Resumable",
    "RolloutRestored",
    "SameMembers",
    "SerialActors",
    "WorstMargin",
    "is_removal_committed",
    "kicked_host",
    "kicked_server",
    "kicks_stale_member",
]
