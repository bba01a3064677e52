"""Collect everything that is known about each configured server of a database."""

from dataclasses import dataclass

from harness.cluster import CENTRAL, ClusterView, Database, Fact, MemberStatus, Node, Pod, Report, ServerEntry, health
from harness.cluster.addresses import host_of
from harness.cluster.health import majority
from harness.cluster.status_precedence import RESTARTED_EMPTY
from harness.util.durations import format_milliseconds

DOWN_AFTER_MS = 60_000
"""The milliseconds without a message after which a server counts as down. An election or a restart takes less."""

LOST_AFTER_MS = 86_400_000
"""The milliseconds (one day) after which an unresponsive server is not expected to recover by itself."""


@dataclass(frozen=True, slots=True)
class ConfiguredServer:
    """An entry of the authoritative Raft configuration, with the known state of its server.

    Attributes:
        report: The result of querying the server's node, or None if it was not queried.
        status: The status that this server reported about itself, if any.
        last_contact_ms: The time since another member last heard from it, or None if no member reports that.
        connected: Whether another member has a connection to it.
        replaced: Whether a different server runs at its address, which means that its own files are lost.
        emptied: Whether the server restarted with an empty database while the cluster has no leader. It accepts
            connections but does not vote, and only a leader could send it the data.
    """

    database: Database
    entry: ServerEntry
    host: str
    name: str
    node: Node | None
    pod: Pod | None
    report: Report | None
    status: MemberStatus | None
    last_contact_ms: int | None
    connected: bool
    replaced: bool
    emptied: bool = False

    @property
    def is_participating(self) -> bool:
        """Whether the server responds as a member, with or without a leader."""
        return self.status is not None and (self.status.is_member or "disconnected" in self.status.status)

    @property
    def is_running(self) -> bool:
        """Whether the server responds or another member has a connection to it."""
        return self.is_participating or self.connected

    def is_down(self, view: ClusterView) -> bool:
        """Return whether there is evidence that the server is down. Not having been queried is not evidence."""
        if self.is_running:
            return False
        if self.is_lost(view) or (self.last_contact_ms or 0) >= DOWN_AFTER_MS:
            return True
        without_pod = pods_are_listed(view) if self.pod is None else not self.pod.ready and bool(self.pod.reason)
        return self.report is not None or without_pod or (self.node is not None and not self.node.ready)

    def is_lost(self, view: ClusterView) -> bool:
        """Return whether the server is unlikely to return.

        This is the case if another server now runs at its address, it is ``emptied``, its Node was deleted, or it has
        been down for a day.
        """
        if self.is_running:
            return False
        deleted = self.node is None and view.knows(Fact.NODES)
        return self.replaced or self.emptied or deleted or (self.last_contact_ms or 0) >= LOST_AFTER_MS


def pods_are_listed(view: ClusterView) -> bool:
    """Return whether the input lists the ovn-central pods. Pasted output may contain only server statuses."""
    return any(pod.node for pod in view.pods_of(CENTRAL))


def is_missing_from_input(view: ClusterView, database: Database) -> bool:
    """Return whether the input lacks ``database`` although it covers the other database or the pods."""
    has_other_input = bool(view.reports) or (bool(view.unknown) and pods_are_listed(view))
    return has_other_input and not any(report.database is database for report in view.reports)


def configured_servers(view: ClusterView, database: Database) -> tuple[ConfiguredServer, ...]:
    """Return the servers of the authoritative configuration (:func:`health.members`), in order."""
    own = [status for _, status in view.statuses(database) if not health.is_foreign(view, database, status)]
    return tuple(_build_configured_server(view, database, entry, own) for entry in health.members(view, database))


def _build_configured_server(
    view: ClusterView, database: Database, entry: ServerEntry, own: list[MemberStatus]
) -> ConfiguredServer:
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
    report = view.report(database, name)
    emptied = report is not None and report.error.startswith(RESTARTED_EMPTY) and view.leader(database) is None
    return ConfiguredServer(
        database=database,
        entry=entry,
        host=host,
        name=name,
        node=node,
        pod=view.central_pod(name),
        report=report,
        status=next((s for s in own if s.server_id.startswith(entry.sid4) and host_of(s.address) == host), None),
        last_contact_ms=min(heard, default=None),
        connected=linked and not (replaced or emptied),
        replaced=replaced,
        emptied=emptied,
    )


def report_host(view: ClusterView, report: Report) -> str:
    """Return the host of the server in ``report``, or the name of its node if the address is unknown."""
    if report.status is not None:
        return host_of(report.status.address)
    node = view.node(report.node)
    return node.address if node is not None else report.node


def quorum_size(servers: tuple[ConfiguredServer, ...]) -> int:
    """Return the quorum size for ``servers``."""
    return majority(len(servers)) if servers else 1


def describe_last_contact(server: ConfiguredServer) -> str:
    """Return a phrase that describes the evidence that the server is unresponsive."""
    if server.replaced:
        return f"{server.name}: a server with a different ID now runs at its address"
    if server.emptied:
        return f"{server.name}: {RESTARTED_EMPTY}"
    if server.last_contact_ms is None:
        return f"{server.name}: no response"
    return f"{server.name}: last heard from {format_milliseconds(server.last_contact_ms)} ago"
