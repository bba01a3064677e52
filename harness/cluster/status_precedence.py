"""Resolve conflicting reports about Raft servers.

Servers are never queried at exactly the same time, so every report has a source and a time. Pasted input may contain
output from different days, and the servers of a real cluster respond with different delays. The rules are:

- Of two reports from one server, the later one wins. Of two leaders of one cluster, the higher term wins.
- A leader's report about another server takes precedence over that server's own, older report.
- Terms order reports only within one cluster, and not if a server lost its file, because it then restarts at term 1.
- If the order is unknown, the less healthy report wins.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cmp_to_key
from typing import NamedTuple

from harness.cluster import DATABASES, MemberStatus, Node, Report, ServerEntry, health
from harness.cluster.addresses import host_of
from harness.cluster.health import majority
from harness.errors import BadInput

UNREACHABLE_FROM_LEADER = "the leader no longer receives messages from this server"
RESTARTED_EMPTY = "the server restarted with an empty database and considers itself the only member"
"""The error messages that replace an outdated or misleading status in a server's report."""


class Moment(NamedTuple):
    """The time of a report: a timestamp, a position in the input, or both.

    ``at`` is the timestamp in seconds, or None if it is unknown. ``text`` names the input that contains the report, or
    is "" if it is unknown, and ``line`` is the line number. The lines of one input are in chronological order.
    """

    at: float | None = None
    text: str = ""
    line: int = 0

    def order(self, other: Moment) -> int:
        """Return 1 if ``other`` is later, -1 if it is earlier, or 0 if the order is unknown."""
        if self.at is not None and other.at is not None and self.at != other.at:
            return 1 if other.at > self.at else -1
        if self.text and self.text == other.text and self.line != other.line:
            return 1 if other.line > self.line else -1
        return 0


@dataclass(frozen=True, slots=True)
class Statement:
    """A server's report about itself and its peers, with the time of the report."""

    report: Report
    moment: Moment

    @property
    def status(self) -> MemberStatus | None:
        return self.report.status


def resolve_reports(statements: Iterable[Statement], node_at: Callable[[str], str | None]) -> tuple[Report, ...]:
    """Return the authoritative report for each server. A report inferred from another server is marked ``derived``.

    ``statements`` must be in input order. ``node_at`` maps a host to its node name, and returns None if no report
    should be inferred for that host. Raise :class:`BadInput` if two reports of one server list different members and
    their order is unknown.
    """
    newest: dict[tuple[str, str], Statement] = {}
    for statement in statements:
        key = statement.report.database.value, statement.report.node
        newest[key] = _newer_report(newest[key], statement) if key in newest else statement
    own = {db: {node: statement for (name, node), statement in newest.items() if name == db.value} for db in DATABASES}
    resolved = {
        (db.value, node): statement.report
        for db in DATABASES
        for node, statement in _authoritative_statements(own[db], node_at).items()
    }
    return tuple(resolved[key] for key in dict.fromkeys([*newest, *resolved]) if key in resolved)


def resolve_poll(reports: Iterable[Report], nodes: Iterable[Node]) -> tuple[Report, ...]:
    """Return the authoritative report for each server, from one round of queries of a real cluster.

    Response times vary, so the order of the reports is treated as unknown.
    """
    statements = [Statement(report, Moment()) for report in reports]
    queried = {statement.report.node for statement in statements}
    return resolve_reports(statements, {node.address: node.name for node in nodes if node.name in queried}.get)


# -- one server ------------------------------------------------------------------------------------------------------


def _newer_report(before: Statement, after: Statement) -> Statement:
    """Return the later of two statements from one server, or the less healthy one if their order is unknown."""
    if before.report == after.report:
        return after
    if order := _compare_reports(before, after):
        return after if order > 0 else before
    if before.moment.text == after.moment.text:
        return after
    first, second = before.status, after.status
    if first is not None and second is not None and _member_ids(first) != _member_ids(second):
        # Every membership change adds a log entry, so the status with the longer log is the later one.
        if first.log_end != second.log_end and _has_comparable_terms(first, second):
            return after if second.log_end > first.log_end else before
        raise BadInput(
            f"{after.moment.text}, line {after.moment.line}: this status of the {after.report.database} server on "
            f"{after.report.node} conflicts with the one at {before.moment.text}, line {before.moment.line}",
            why="the input does not show which one is newer",
            todo="remove the older status",
        )
    return min(before, after, key=_health_rank)


def _health_rank(statement: Statement) -> tuple[bool, bool, int]:
    """Return a sort key that is higher for a healthier server.

    The caller selects the lowest key. Among reports of a server that is not a working member, a status therefore ranks
    below an error, because the status is more informative.
    """
    status = statement.status
    serves = status is not None and status.is_member and status.has_leader
    heard = sum(is_responsive(status, entry) for entry in status.servers) if status is not None else 0
    return serves, status is None, heard


def _compare_reports(first: Statement, second: Statement) -> int:
    """Order two statements like :meth:`Moment.order`, but prefer Raft state to timestamps.

    The statement with the higher term is the later one. Within one term, the later statement shows a longer time since
    the server's last election.
    """
    before, after = first.status, second.status
    if before is not None and after is not None and _has_comparable_terms(before, after):
        if before.term != after.term:
            return 1 if after.term > before.term else -1
        ages = before.election_started_ms, after.election_started_ms
        if before.server_id == after.server_id and ages[0] is not None and ages[1] is not None and ages[0] != ages[1]:
            return 1 if ages[1] > ages[0] else -1
    return first.moment.order(second.moment)


def _has_comparable_terms(first: MemberStatus, second: MemberStatus) -> bool:
    """Check whether the terms of two statuses are comparable: the cluster is the same and neither lost its file."""
    same = first.cluster_id is not None and first.cluster_id == second.cluster_id
    return same and not _has_restarted_empty(first, [second]) and not _has_restarted_empty(second, [first])


def _has_restarted_empty(status: MemberStatus, others: Sequence[MemberStatus]) -> bool:
    """Check whether the server that reported ``status`` has restarted without its database file.

    Such a server leads a single-member configuration until its peers contact it (kubeovn/kube-ovn#7138). The evidence
    is a status in ``others`` that has the same cluster ID, more members and a longer log.
    """
    return (
        status.is_leader
        and len(status.servers) == 1
        and any(
            other.cluster_id == status.cluster_id and len(other.servers) > 1 and other.log_end > status.log_end
            for other in others
        )
    )


# -- reports from other servers --------------------------------------------------------------------------------------

type PeerReport = tuple[ServerEntry, MemberStatus | None]
"""A peer's configuration entry and its inferred status. The status is None if the peer is unresponsive."""


def _authoritative_statements(
    own: Mapping[str, Statement], node_at: Callable[[str], str | None]
) -> Mapping[str, Statement]:
    """Decide which status report to trust for each node's server in one database, and return the reports by node.

    A :class:`Statement` is a server's ``cluster/status`` result together with its time. ``own`` maps each queried node
    to the latest result from its own server. A peer, normally the leader, also reports on that server. The rules in
    the module docstring decide whether the peer's report replaces the server's own.
    """
    statuses = [statement.status for statement in own.values() if statement.status is not None]
    resolved = {
        node: _without_status(statement, f"{RESTARTED_EMPTY} (term {statement.status.term})")
        if statement.status is not None and _has_restarted_empty(statement.status, statuses)
        else statement
        for node, statement in own.items()
    }
    clusters = dict.fromkeys(status.cluster_id for status in statuses)
    witnesses = [
        statement for cluster in clusters if (statement := _most_trusted_report(resolved.values(), cluster)) is not None
    ]
    # Process the most recent report first.
    for witness in sorted(witnesses, key=cmp_to_key(_compare_reports)):
        by_node: dict[str, list[PeerReport]] = {}
        for peer_report in _peer_reports(witness):
            if (node := node_at(host_of(peer_report[0].address))) is not None:
                by_node.setdefault(node, []).append(peer_report)
        chosen = {
            node: _choose_statement(node, resolved.get(node), witness, peer_reports)
            for node, peer_reports in by_node.items()
        }
        resolved = {
            node: statement
            for node, statement in (resolved | chosen).items()
            if statement is not None and not _is_superseded(statement, witness)
        }
    return resolved


def _most_trusted_report(statements: Iterable[Statement], cluster: str | None) -> Statement | None:
    """Return the statement to trust about the other servers of ``cluster``. This module calls it the witness.

    It is normally the leader's statement. A follower's statement is used if the leader was not queried, or if the
    membership has changed since the leader was queried.
    """
    in_cluster = [
        (statement.status, statement)
        for statement in statements
        if statement.status is not None and statement.status.cluster_id == cluster
    ]
    eligible = [(status, statement) for status, statement in in_cluster if status.has_leader and status.is_member]
    if not eligible:
        return None
    best, leader = max(eligible, key=lambda pair: (pair[0].term, pair[0].is_leader, pair[0].log_end))
    newer = (
        statement
        for status, statement in eligible
        if status.log_end > best.log_end
        and _member_ids(status) != _member_ids(best)
        and _compare_reports(leader, statement) > 0
    )
    return next(newer, leader)


def _member_ids(status: MemberStatus) -> set[str]:
    return {entry.sid4 for entry in status.servers}


def _peer_reports(trusted_report: Statement) -> Iterator[PeerReport]:
    """Yield the statuses of other servers that can be inferred from one server's report, ``trusted_report``.

    A leader knows whether each peer responds. A follower only knows the leader and the peers that it is connected to.
    """
    status = trusted_report.status
    assert status is not None
    up = {connection.nickname for connection in status.connections if connection.connected}
    for entry in status.servers:
        if entry.is_self:
            continue
        if status.is_leader:
            yield entry, _infer_status(status, entry, status.nickname) if is_responsive(status, entry) else None
        elif entry.nickname == status.leader or entry.nickname in up:
            yield entry, _infer_status(status, entry, status.leader)


def _choose_statement(
    node: str, own: Statement | None, trusted_report: Statement, peer_reports: Sequence[PeerReport]
) -> Statement | None:
    """Choose between a server's report about itself (``own``) and what another server reports about it.

    ``trusted_report`` is the other server's report, and ``peer_reports`` holds the statuses inferred from it for
    ``node``.
    """
    before = own.status if own is not None else None
    matching, heard = _match_peer_reports(before, peer_reports)
    order = _compare_reports(own, trusted_report) if own is not None else 1
    if own is not None and before is None and trusted_report.status is not None and not trusted_report.status.is_leader:
        return own  # A follower reports its leader until the next election, even if that leader is down.
    if heard is not None and order > 0 and not _are_consistent(before, heard):
        # Only a server itself reports its storage status, which does not apply to a new server on the same node.
        storage = before.storage if before is not None and before.server_id.startswith(heard.server_id) else None
        report = Report(node, trusted_report.report.database, replace(heard, storage=storage), derived=True)
        return Statement(report, trusted_report.moment)
    if own is None or before is None or heard is not None or not matching or order < 0:
        return own
    return _without_status(own, UNREACHABLE_FROM_LEADER) if _is_lost(before, trusted_report.status) else own


def _match_peer_reports(
    own_status: MemberStatus | None, peer_reports: Sequence[PeerReport]
) -> tuple[list[PeerReport], MemberStatus | None]:
    """Return the reports about the server that has ``own_status``, and the first status that was inferred."""
    matching = [peer for peer in peer_reports if own_status is None or own_status.server_id.startswith(peer[0].sid4)]
    return matching, next((status for _, status in matching or peer_reports if status is not None), None)


def _are_consistent(own_status: MemberStatus | None, inferred: MemberStatus) -> bool:
    """Check whether a server's own status is consistent with the status inferred from a peer."""
    if own_status is None:
        return False
    same = (own_status.term, own_status.leader, _member_ids(own_status)) == (
        inferred.term,
        inferred.leader,
        _member_ids(inferred),
    )
    return same or own_status.status.startswith("joining")


def _is_lost(status: MemberStatus, leader: MemberStatus | None) -> bool:
    """Check whether a server failed after it reported ``status``, given that its ``leader`` no longer hears from it.

    The result is False if the leader may be the one that is partitioned. That is the case if the leader has no
    responses from a majority, and ``status`` shows that the server had not heard from the leader either.
    """
    if leader is None or not leader.is_leader or not (status.is_member and status.has_leader):
        return False
    last_message_ms = next((entry.last_msg_ms for entry in status.servers if entry.nickname == leader.nickname), None)
    answering = sum(entry.is_self or is_responsive(leader, entry) for entry in leader.servers)
    return (
        last_message_ms is None
        or last_message_ms < status.election_timer / 2
        or answering >= majority(len(leader.servers))
    )


def _is_superseded(statement: Statement, trusted_report: Statement) -> bool:
    """Check whether ``statement`` is older than ``trusted_report`` and describes a role that has since ended.

    This is the case if the server reported itself as the leader, or as a member that the leader no longer lists.
    """
    status, now = statement.status, trusted_report.status
    assert now is not None
    if status is None or status.cluster_id != now.cluster_id or _compare_reports(statement, trusted_report) <= 0:
        return False
    was_member = status.is_member and status.has_leader
    return was_member and (status.is_leader or (now.is_leader and not now.entry_at(status.address)))


def _without_status(own: Statement, reason: str) -> Statement:
    """Return the statement ``own`` with its status replaced by the error ``reason``.

    If the status shows a storage error, use that error instead, because it does not go away by itself.
    """
    storage = own.status.storage if own.status is not None else None
    error = reason if storage in (None, "ok") else f"status: {storage}"
    return replace(own, report=replace(own.report, status=None, error=error))


def is_responsive(leader: MemberStatus, entry: ServerEntry) -> bool:
    """Check whether the leader's status shows that the server of ``entry`` is responsive.

    A leader sends heartbeats to all servers simultaneously, three times per election timer, and each server replies
    (raft_run() and raft_send_heartbeats() in ovsdb/raft.c). A server is unresponsive if it has missed any three
    heartbeats, or two that other servers replied to. Before OVS 2.15 the status has no times, so this uses the
    connection state and the server's log position.
    """
    linked = {item.nickname for item in leader.connections if item.connected}
    # The status shows the name 0000 for a connection that was opened before the peer joined.
    if linked.isdisjoint((entry.nickname, "0000")):
        return False
    if leader.disconnections is None:
        return entry.nickname in linked and leader.log_end - 1 - (entry.match_index or 0) <= health.MAX_LAG
    heard = [other.last_msg_ms for other in leader.servers if other.last_msg_ms is not None]
    if entry.last_msg_ms is None:
        return False
    return entry.last_msg_ms < leader.election_timer and entry.last_msg_ms - min(heard) < leader.election_timer / 2


def _infer_status(trusted_status: MemberStatus, entry: ServerEntry, leader: str) -> MemberStatus:
    """Infer the status of the server ``entry`` from the status of one of its peers, ``trusted_status``.

    ``leader`` is the leader's nickname. The ``server_id`` of the result has only four digits.
    """
    # If the leader itself reported, no peer can be the leader, even one with the same four-digit ID.
    leads = entry.nickname == leader and not trusted_status.is_leader
    return MemberStatus(
        nickname=entry.nickname,
        database=trusted_status.database,
        cluster_id=trusted_status.cluster_id,
        server_id=entry.sid4,
        address=entry.address,
        status="cluster member",
        role="leader" if leads else "follower",
        term=trusted_status.term,
        leader="self" if leads else leader,
        vote="unknown",
        election_timer=trusted_status.election_timer,
        log_start=trusted_status.log_start,
        log_end=(entry.match_index or 0) + 1 if trusted_status.is_leader else trusted_status.log_end,
        servers=tuple(
            ServerEntry(other.nickname, other.sid4, other.address, other is entry, other.phase)
            for other in trusted_status.servers
        ),
    )
