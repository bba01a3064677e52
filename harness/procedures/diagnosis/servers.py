"""The configured servers of one database, each with everything that is known of it."""

from __future__ import annotations

from dataclasses import dataclass

from harness.cluster import CENTRAL, ClusterView, Database, Fact, MemberStatus, Node, Pod, Report, ServerEntry, health
from harness.cluster.addresses import host_of
from harness.cluster.health import majority

GONE_MS = 60_000
"""Milliseconds without a message after which a server counts as down: longer than an election and a restart."""

LOST_MS = 86_400_000
"""Milliseconds (a day) after which a silent server is not expected to come back by itself."""


@dataclass(frozen=True, slots=True)
class Server:
    """One line of the configuration that counts, and what is known of the server behind it.

    ``status`` is its own word, ``report`` the answer of the server that was asked at its node (None: none was).
    ``heard_ms`` is how long ago another member heard from it, None if nobody says; ``connected`` whether one has a
    connection to it. ``replaced``: another server runs at its address, with files of its own, so its own are gone.
    """

    database: Database
    entry: ServerEntry
    host: str
    name: str
    node: Node | None
    pod: Pod | None
    report: Report | None
    status: MemberStatus | None
    heard_ms: int | None
    connected: bool
    replaced: bool

    @property
    def takes_part(self) -> bool:
        """Whether the server answers, with or without a leader."""
        return self.status is not None and (self.status.is_member or "disconnected" in self.status.status)

    @property
    def runs(self) -> bool:
        """Whether it answers, or another member has a connection to it."""
        return self.takes_part or self.connected

    def is_down(self, view: ClusterView) -> bool:
        """Whether there is evidence that the server does not run. Not having been asked is no evidence."""
        if self.runs:
            return False
        if self.is_lost(view) or (self.heard_ms or 0) >= GONE_MS:
            return True
        without_pod = pods_are_listed(view) if self.pod is None else not self.pod.ready and bool(self.pod.reason)
        return self.report is not None or without_pod or (self.node is not None and not self.node.ready)

    def is_lost(self, view: ClusterView) -> bool:
        """Whether it is unlikely to come back: its node was deleted, or it has been silent for a day."""
        if self.runs:
            return False
        deleted = self.node is None and view.knows(Fact.NODES)
        return self.replaced or deleted or (self.heard_ms or 0) >= LOST_MS


def pods_are_listed(view: ClusterView) -> bool:
    """Whether ovn-central's pods are known, so that a node without one has none. A text may have statuses alone."""
    return any(pod.node for pod in view.pods_of(CENTRAL))


def is_untold(view: ClusterView, database: Database) -> bool:
    """Whether the texts say nothing of ``database``, though they tell of the other one or of the pods."""
    told = bool(view.reports) or (bool(view.unknown) and pods_are_listed(view))
    return told and not any(report.database is database for report in view.reports)


def configured(view: ClusterView, database: Database) -> tuple[Server, ...]:
    """Every server of the configuration that counts (:func:`health.members`), in its order."""
    own = [status for _, status in view.statuses(database) if not health.is_foreign(view, database, status)]
    return tuple(_server(view, database, entry, own) for entry in health.members(view, database))


def _server(view: ClusterView, database: Database, entry: ServerEntry, own: list[MemberStatus]) -> Server:
    host = host_of(entry.address)
    node = view.node_at(host)
    name = view.name_at(host)
    heard = [
        other.last_msg_ms
        for status in own
        for other in status.servers
        if other.sid4 == entry.sid4 and other.last_msg_ms is not None
    ]
    there = [status for _, status in view.statuses(database) if host_of(status.address) == host]
    replaced = bool(there) and not any(status.server_id.startswith(entry.sid4) for status in there)
    linked = any(c.connected and c.nickname == entry.nickname for status in own for c in status.connections)
    return Server(
        database=database,
        entry=entry,
        host=host,
        name=name,
        node=node,
        pod=view.central_pod(name),
        report=view.report(database, name),
        status=next((s for s in own if s.server_id.startswith(entry.sid4) and host_of(s.address) == host), None),
        heard_ms=min(heard, default=None),
        connected=linked and not replaced,
        replaced=replaced,
    )


def host_told_by(view: ClusterView, report: Report) -> str:
    """The host of the server that ``report`` is about; the name of its node if nobody knows its address."""
    if report.status is not None:
        return host_of(report.status.address)
    node = view.node(report.node)
    return node.address if node is not None else report.node


def needed(servers: tuple[Server, ...]) -> int:
    """How many of ``servers`` are a majority."""
    return majority(len(servers)) if servers else 1


def ago(milliseconds: int) -> str:
    """A time span in the largest unit that fits: ``266 ms``, ``41 s``, ``3 h``, ``113 days``."""
    for unit, size in (("days", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1000)):
        if milliseconds >= 2 * size:
            return f"{milliseconds // size} {unit}"
    return f"{milliseconds} ms"


def unheard(server: Server) -> str:
    """How the others know that the server is silent, as part of a sentence."""
    if server.replaced:
        return f"{server.name}: another server runs there, with files of its own"
    if server.heard_ms is None:
        return f"{server.name}: no answer"
    return f"{server.name}: last heard from {ago(server.heard_ms)} ago"
