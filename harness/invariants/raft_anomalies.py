"""Record the Raft events that identify a known bug of OVSDB. They explain violations, and are not violations."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto

from harness.cluster import Database
from harness.cluster.health import majority
from harness.invariants.ghost_state import ServerHistory
from harness.invariants.run_context import RunContext


class RaftAnomaly(Enum):
    MISSING_VOTES = auto()
    """A server became the leader although no majority had recorded a vote for it."""
    EARLY_CHANGE = auto()
    """A leader changed the membership before it had committed an entry of its own term."""
    LONE_LEADER = auto()
    """A server became the leader with an outdated configuration that lists only itself."""


class AnomalyLog:
    """The anomalies of each database. The handlers have the same meaning as those of a property."""

    def __init__(self, context: RunContext) -> None:
        self._context = context
        self._voters: dict[tuple[Database, int, str], set[str]] = {}
        self.found: set[tuple[Database, RaftAnomaly]] = set()
        hooks = context.chronicle.hooks
        hooks["open"] += (self._on_open,)
        hooks["vote"] += (self._on_vote,)
        hooks["lead"] += (self._on_lead,)
        hooks["configure"] += (self._on_configure,)

    def _on_open(self, server: ServerHistory, *_details: object) -> None:
        if server.vote is not None:  # The run may start in the middle of an election.
            self._on_vote(server, server.term, server.vote)

    def _on_vote(self, server: ServerHistory, term: int, vote: str) -> None:
        self._voters.setdefault((server.database, term, vote), set()).add(server.sid)

    def _on_lead(self, server: ServerHistory, term: int) -> None:
        if not self._context.ordered or not server.servers:
            return  # The files of the other servers may have been read up to an earlier or a later time.
        voters = self._voters.get((server.database, term, server.sid), set()) | {server.sid}
        if len(voters) < majority(len(server.servers)):
            self.found.add((server.database, RaftAnomaly.MISSING_VOTES))
        if len(server.servers) == 1 and server.configuration_index < server.raft.settled_at:
            self.found.add((server.database, RaftAnomaly.LONE_LEADER))

    def _on_configure(self, server: ServerHistory, _index: int, *_configurations: Mapping[str, str]) -> None:
        if server.leads == server.term and server.term_at(server.commit) != server.term:
            self.found.add((server.database, RaftAnomaly.EARLY_CHANGE))
