"""Reconstruct the state of each Raft cluster from the records that its servers have written.

This module notifies the properties of each change, and does not check anything itself. The cost of an event does not
grow with the length of the run. The model follows Raft (Ongaro 2014, figure 3.2), and the file contents follow
``ovsdb-tool check-cluster``.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from harness.cluster import Database
from harness.cluster.raft_events import (
    EntriesCommitted,
    EntryAppended,
    EventSource,
    FileContents,
    FileOpened,
    FileRewritten,
    LeaderRecorded,
    LeftCluster,
    ProcessExited,
    RaftEvent,
    TermRecorded,
)

type Servers = Mapping[str, str]
type Hooks = tuple[Callable[..., None], ...]

RAFT_EVENT_KINDS = (
    *("open", "found", "term", "vote", "lead", "leader", "append", "configure", "cut", "commit", "settle", "conflict"),
    *("replace", "stop", "strange"),
)
"""The kinds of Raft events. A property handles each with ``on_<kind>``."""


@dataclass(slots=True, eq=False)
class ClusterHistory:
    """The history of one Raft cluster of one database.

    Attributes:
        leaders: The first recorded leader of each term.
        led: The highest term that has had a leader.
        committed: The term of each committed index.
        entries: Maps (index, term) to (the previous entry's term, data).
        last: The highest committed index.
        settled: The last committed configuration. Its entry has index ``settled_at`` and term ``settled_term``.
        gone: The server IDs that committed configurations have removed, with the index of each removal.
    """

    cid: str | None
    leaders: dict[int, str] = field(default_factory=dict)
    led: int = 0
    committed: dict[int, int] = field(default_factory=dict)
    entries: dict[tuple[int, int], tuple[int, str | None]] = field(default_factory=dict)
    last: int = 0
    settled: Servers = field(default_factory=dict)
    settled_at: int = 0
    settled_term: int = 0
    gone: dict[str, int] = field(default_factory=dict)


@dataclass(slots=True, eq=False)
class ServerHistory:
    """The state of one server, as recorded in its file.

    ``raft`` is the server's cluster. ``base`` and ``base_term`` are the index and term of the last entry in its
    snapshot, and ``terms`` has the terms of the later entries. ``configs`` lists its configurations as (index,
    servers) pairs, starting with that of the snapshot. ``leads`` is the last term in which it was the leader, or 0.
    """

    source: EventSource
    raft: ClusterHistory
    address: str
    term: int = 0
    vote: str | None = None
    base: int = 0
    base_term: int = 0
    terms: list[int] = field(default_factory=list)
    configs: list[tuple[int, Servers]] = field(default_factory=list)
    commit: int = 0
    leads: int = 0
    running: bool = True
    joining: bool = False
    left: bool = False

    @property
    def database(self) -> Database:
        return self.source.database

    @property
    def sid(self) -> str:
        return self.source.sid

    @property
    def display_name(self) -> str:
        """The server's name in messages."""
        return f"{self.source.database} server {self.source.sid[:4]} on {self.source.node}"

    @property
    def end(self) -> int:
        """The index after the last entry of the log."""
        return self.base + 1 + len(self.terms)

    def term_at(self, index: int) -> int | None:
        """Return the term of the entry at ``index``, or None if it is past the log's end or before ``base``."""
        offset = index - self.base
        if 0 < offset <= len(self.terms):
            return self.terms[offset - 1]
        return self.base_term if offset == 0 else None

    def has_entry(self, index: int, term: int) -> bool:
        """Check whether the entry is in the log or covered by the snapshot."""
        offset = index - self.base
        return (
            offset < 0
            or (self.base_term if offset == 0 else offset <= len(self.terms) and self.terms[offset - 1]) == term
        )

    @property
    def servers(self) -> Servers:
        """The active configuration, which is the latest one even if it is uncommitted."""
        return self.configs[-1][1] if self.configs else {}

    @property
    def configuration_index(self) -> int:
        """The index of the active configuration."""
        return self.configs[-1][0] if self.configs else 0


class RaftHistory:
    """The Raft state of all databases in one run. ``hooks`` maps each kind of event to the properties' handlers."""

    def __init__(self) -> None:
        self.rafts: dict[Database, dict[str | None, ClusterHistory]] = {}
        self.replicas: dict[tuple[Database, str], ServerHistory] = {}
        self.hooks: dict[str, Hooks] = dict.fromkeys(RAFT_EVENT_KINDS, ())
        self._handlers: dict[type, Callable[[Any, Any], None]] = {
            EntryAppended: self._record_append,
            EntriesCommitted: self._record_commit,
            TermRecorded: self._record_term,
            LeaderRecorded: self._record_leader,
            LeftCluster: self._record_leave,
            FileRewritten: self._record_rewrite,
            ProcessExited: self._record_stop,
        }

    def apply(self, event: RaftEvent) -> None:
        """Apply one event and notify the properties."""
        _, source, fact = event
        server = self.replicas.get((source[0], source[2]))
        if type(fact) is FileOpened:
            self._record_open(source, server, fact)
        elif server is not None:
            self._handlers[type(fact)](server, fact)

    def members(self, database: Database, asked: tuple[str, ...]) -> Servers:
        """Return the last committed configuration of the Raft cluster that has servers at the addresses in ``asked``.

        A database can have had several clusters. Prefer the cluster of the servers that now run at these addresses,
        then that of the last server that ran there. If no server has ever run there, use the cluster with the highest
        commit index. The result is empty if the configuration is unknown.
        """
        candidates = [server for (db, _), server in self.replicas.items() if db is database and server.address in asked]
        joined = [server for server in candidates if not server.joining]
        rafts = [server.raft for server in [candidate for candidate in joined if candidate.running] or joined[-1:]]
        clusters = rafts or self.rafts.get(database, {}).values()
        return max(clusters, key=lambda raft: raft.last, default=ClusterHistory(None)).settled

    def _notify(self, kind: str, *arguments: object) -> None:
        for hook in self.hooks[kind]:
            hook(*arguments)

    # -- the log ------------------------------------------------------------------------------------------------

    def _record_append(self, server: ServerHistory, fact: EntryAppended) -> None:
        index, term, data, servers = fact
        terms = server.terms
        offset = index - server.base - 1
        if offset != len(terms):
            if offset > len(terms):
                self._notify("strange", server, f"gap before entry {index}: the log ends at {server.end - 1}")
                return
            self._notify("cut", server, index, server.end)
            _truncate_log(server, index)
        previous_term = terms[-1] if terms else server.base_term
        terms.append(term)
        if term > server.term:
            server.term, server.vote = term, None
        server.raft.entries.setdefault((index, term), (previous_term, data))
        for hook in self.hooks["append"]:
            hook(server, index, term, data, previous_term)
        if servers is not None:
            self._notify("configure", server, index, servers, server.servers)
            server.configs.append((index, servers))

    def _record_commit(self, server: ServerHistory, fact: EntriesCommitted) -> None:
        index = fact[0]
        before = server.commit
        for hook in self.hooks["commit"]:
            hook(server, before, index)
        server.commit = index
        self._record_committed(server, before + 1, min(index, server.end - 1))

    def _record_committed(self, server: ServerHistory, first: int, last: int) -> None:
        """Record that ``server`` has committed the entries from ``first`` to ``last``."""
        raft = server.raft
        committed = raft.committed
        for index in range(max(first, server.base), last + 1):
            term = server.term_at(index)
            if term is None:
                continue
            known = committed.setdefault(index, term)
            if known != term:
                self._notify("conflict", server, index, term, known)
        if last > raft.last:
            raft.last = last
            for index, servers in server.configs:
                if raft.settled_at < index <= last:
                    if raft.settled:
                        self._notify("settle", server, index, servers, raft.settled)
                    for sid in raft.settled:
                        if sid not in servers:
                            raft.gone[sid] = index
                    raft.settled, raft.settled_at, raft.settled_term = servers, index, server.term_at(index) or 0

    # -- terms --------------------------------------------------------------------------------------------------

    def _record_term(self, server: ServerHistory, fact: TermRecorded) -> None:
        term, vote = fact
        for hook in self.hooks["term"]:
            hook(server, term)
        if term != server.term:
            server.vote = None
        server.term = term
        if vote is not None:
            for hook in self.hooks["vote"]:
                hook(server, term, vote)
            server.vote = vote

    def _record_leader(self, server: ServerHistory, fact: LeaderRecorded) -> None:
        term, sid = fact
        raft = server.raft
        known = raft.leaders.setdefault(term, sid)
        self._notify("leader", server, term, sid, known)
        raft.led = max(raft.led, term)
        if sid == server.source[2]:
            server.leads = term
            self._notify("lead", server, term)

    # -- files --------------------------------------------------------------------------------------------------

    def _get_cluster(self, database: Database, cid: str | None) -> tuple[ClusterHistory, bool]:
        """Return the cluster and whether it is new. A server without a cluster ID gets a separate placeholder."""
        if cid is None:
            return ClusterHistory(None), False
        known = self.rafts.setdefault(database, {})
        if cid in known:
            return known[cid], False
        known[cid] = raft = ClusterHistory(cid)
        return raft, True

    def _record_open(self, source: EventSource, last: ServerHistory | None, fact: FileOpened) -> None:
        first = not self.rafts.get(source.database)
        raft, new = self._get_cluster(source.database, fact.contents.cid)
        server = ServerHistory(source, raft, fact.address)
        server.joining = fact.joining
        if last is not None:
            server.leads = last.leads
        self.replicas[source.database, source.sid] = server
        self._load_contents(server, fact.contents)
        if new and not fact.joining:
            self._notify("found", server, first)
        self._notify("open", server, last, fact.joining, fact.remotes)

    def _record_rewrite(self, server: ServerHistory, fact: FileRewritten) -> None:
        contents = fact.contents
        before = server.base, server.commit, server.end
        if contents.cid != server.raft.cid:
            server.raft, _ = self._get_cluster(server.database, contents.cid)
        server.joining = False
        self._load_contents(server, contents)
        self._notify("replace", server, *before)

    def _load_contents(self, server: ServerHistory, contents: FileContents) -> None:
        """Replace the server's state with the contents of a complete file."""
        server.term, server.vote, server.commit = contents.term, contents.vote, contents.commit
        server.base, server.base_term = contents.base, contents.base_term
        server.configs = [(contents.base, contents.servers)] if contents.servers else []
        server.terms = []
        before = contents.base_term
        for index, term, data, servers in contents.entries:
            server.raft.entries.setdefault((index, term), (before, data))
            for hook in self.hooks["append"]:
                hook(server, index, term, data, before)
            server.terms.append(term)
            before = term
            if servers is not None:
                server.configs.append((index, servers))
        for term, sid in contents.led:
            known = server.raft.leaders.setdefault(term, sid)
            self._notify("leader", server, term, sid, known)
            server.raft.led = max(server.raft.led, term)
            if sid == server.sid:
                server.leads = max(server.leads, term)
        self._record_committed(server, contents.base, contents.commit)

    def _record_leave(self, server: ServerHistory, _fact: LeftCluster) -> None:
        server.left = True

    def _record_stop(self, server: ServerHistory, fact: ProcessExited) -> None:
        """Mark the server as stopped, and discard the records that a power failure has lost.

        A lost vote is passed to the properties only if the server had not considered it durable. Peers may already
        know of any other vote.
        """
        server.running = False
        lost_votes = []
        for lost in fact.lost:
            if type(lost) is EntryAppended:
                _truncate_log(server, lost.position)
            elif type(lost) is TermRecorded and lost.vote is not None:
                if lost.term > fact.term or (lost.term == fact.term and fact.vote is None):
                    lost_votes.append((lost.term, lost.vote))
            elif type(lost) is EntriesCommitted:
                server.commit = server.base
        if fact.lost:
            server.term, server.vote = fact.term, fact.vote
        self._notify("stop", server, tuple(lost_votes))


def _truncate_log(server: ServerHistory, index: int) -> None:
    """Remove the entries at and after ``index`` from the server's log."""
    del server.terms[max(index - server.base - 1, 0) :]
    while server.configs and server.configs[-1][0] >= index:
        server.configs.pop()
