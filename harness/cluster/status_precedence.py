"""Which statements about raft servers hold. Each has a speaker and a time, as no two servers are asked at one moment.

A text may have looks of different days; of a real cluster each server answers when it can. The rules:

- Of two statements of one server the later one counts, and of two leaders of one cluster the one of the higher term.
- A leader's word about another server counts for more than that server's own older one.
- Terms tell the order only within one cluster, and not where a server has lost its file: that one begins at term 1.
- Where the order is not known, the less favourable statement counts.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cmp_to_key
from typing import NamedTuple

from harness.cluster import DATABASES, MemberStatus, Node, Report, ServerEntry, health
from harness.cluster.addresses import host_of
from harness.cluster.health import majority
from harness.errors import BadInput

LOST = "its leader does not hear from it any more"
ANEW = "it has just started anew, and leads only itself"
"""What stands in the report of a server in place of a status that does not hold."""


class Moment(NamedTuple):
    """When something was said: ``at`` in seconds on a clock, or at which ``line`` of a ``text``, which goes on in time;
    None and "" if that is not known."""

    at: float | None = None
    text: str = ""
    line: int = 0

    def order(self, other: Moment) -> int:
        """1 if ``other`` is later, -1 if it is earlier, 0 if that is not known."""
        if self.at is not None and other.at is not None and self.at != other.at:
            return 1 if other.at > self.at else -1
        if self.text and self.text == other.text and self.line != other.line:
            return 1 if other.line > self.line else -1
        return 0


@dataclass(frozen=True, slots=True)
class Statement:
    """What a server said of itself and of the others, and when."""

    report: Report
    moment: Moment

    @property
    def status(self) -> MemberStatus | None:
        return self.report.status


def settled(statements: Iterable[Statement], node_at: Callable[[str], str | None]) -> tuple[Report, ...]:
    """One report for each server of which something holds; ``derived`` ones are what others say of it.

    ``statements`` are in the order of their texts. ``node_at`` finds the node of a server's host; None for servers of
    which only their own word counts. Raises :class:`BadInput` for two statements of one server that name different
    members, if nothing tells which is newer.
    """
    newest: dict[tuple[str, str], Statement] = {}
    for one in statements:
        key = one.report.database.value, one.report.node
        newest[key] = _newer(newest[key], one) if key in newest else one
    own = {db: {node: one for (name, node), one in newest.items() if name == db.value} for db in DATABASES}
    held = {(db.value, node): one.report for db in DATABASES for node, one in _held(own[db], node_at).items()}
    return tuple(held[key] for key in dict.fromkeys([*newest, *held]) if key in held)


def of_one_look(reports: Iterable[Report], nodes: Iterable[Node]) -> tuple[Report, ...]:
    """What holds of the servers of a real cluster that were asked together. Each answers when it can, so that nothing
    tells which answer is the older one."""
    told = [Statement(report, Moment()) for report in reports]
    asked = {one.report.node for one in told}
    return settled(told, {node.address: node.name for node in nodes if node.name in asked}.get)


# -- one server ------------------------------------------------------------------------------------------------------


def _newer(before: Statement, after: Statement) -> Statement:
    """The later one of two statements of one server; the less favourable one if nothing tells."""
    if before.report == after.report:
        return after
    if order := _order(before, after):
        return after if order > 0 else before
    if before.moment.text == after.moment.text:
        return after
    one, other = before.status, after.status
    if one is not None and other is not None and _members(one) != _members(other):
        if one.log_end != other.log_end and _in_one_life(one, other):  # each change of members is an entry of the log
            return after if other.log_end > one.log_end else before
        raise BadInput(
            f"{after.moment.text}, line {after.moment.line}: the {after.report.database} server at {after.report.node} "
            f"is there twice and differs from {before.moment.text}, line {before.moment.line}",
            why="one of them is older, and the text can't tell which",
            todo="keep the newer one",
        )
    return min(before, after, key=_favour)


def _favour(statement: Statement) -> tuple[bool, bool, int]:
    """Sort key: the higher, the healthier the server looks. Of two answers of a server that serves nobody, a status
    counts as worse than an error, as it says more."""
    status = statement.status
    serves = status is not None and status.is_member and status.has_leader
    heard = sum(answers_leader(status, entry) for entry in status.servers) if status is not None else 0
    return serves, status is None, heard


def _order(one: Statement, other: Statement) -> int:
    """As :meth:`Moment.order`, for what was said. A term tells more than a clock: it never falls, and within one term
    the time since a server's last election grows."""
    before, after = one.status, other.status
    if before is not None and after is not None and _in_one_life(before, after):
        if before.term != after.term:
            return 1 if after.term > before.term else -1
        ages = before.election_started_ms, after.election_started_ms
        if before.server_id == after.server_id and ages[0] is not None and ages[1] is not None and ages[0] != ages[1]:
            return 1 if ages[1] > ages[0] else -1
    return one.moment.order(other.moment)


def _in_one_life(one: MemberStatus, other: MemberStatus) -> bool:
    """Whether the terms of two statuses can be compared: same cluster, and neither server has lost its file."""
    same = one.cluster_id is not None and one.cluster_id == other.cluster_id
    return same and not _began_anew(one, [other]) and not _began_anew(other, [one])


def _began_anew(status: MemberStatus, others: Sequence[MemberStatus]) -> bool:
    """Whether a server leads only itself, though the log of its cluster is longer and has more members: it has lost its
    file, and has not heard from the others yet (kubeovn/kube-ovn#7138)."""
    return (
        status.is_leader
        and len(status.servers) == 1
        and any(
            other.cluster_id == status.cluster_id and len(other.servers) > 1 and other.log_end > status.log_end
            for other in others
        )
    )


# -- what others say of it -------------------------------------------------------------------------------------------

Word = tuple[ServerEntry, MemberStatus | None]
"""What a server says of another one in its configuration: the status that this one would most likely print; None if it
does not answer."""


def _held(own: Mapping[str, Statement], node_at: Callable[[str], str | None]) -> Mapping[str, Statement]:
    """What holds of each server of one database, by node; ``own`` is what each one said itself."""
    statuses = [one.status for one in own.values() if one.status is not None]
    held = {
        node: _without_status(one, f"{ANEW} (term {one.status.term})")
        if one.status is not None and _began_anew(one.status, statuses)
        else one
        for node, one in own.items()
    }
    clusters = dict.fromkeys(status.cluster_id for status in statuses)
    witnesses = [one for cluster in clusters if (one := _witness(held.values(), cluster)) is not None]
    for witness in sorted(witnesses, key=cmp_to_key(_order)):  # the latest one first
        words: dict[str, list[Word]] = {}
        for word in _said_of_others(witness):
            if (node := node_at(host_of(word[0].address))) is not None:
                words.setdefault(node, []).append(word)
        judged = {node: _judged(node, held.get(node), witness, said) for node, said in words.items()}
        held = {node: one for node, one in (held | judged).items() if one is not None and not _is_over(one, witness)}
    return held


def _witness(held: Iterable[Statement], cluster: str | None) -> Statement | None:
    """The server whose word about the others counts: the leader; one that follows it, if the leader was not asked, or
    not since the members have changed."""
    told = [(one.status, one) for one in held if one.status is not None and one.status.cluster_id == cluster]
    able = [(status, one) for status, one in told if status.has_leader and status.is_member]
    if not able:
        return None
    best, leader = max(able, key=lambda pair: (pair[0].term, pair[0].is_leader, pair[0].log_end))
    newer = (
        one
        for status, one in able
        if status.log_end > best.log_end and _members(status) != _members(best) and _order(leader, one) > 0
    )
    return next(newer, leader)


def _members(status: MemberStatus) -> set[str]:
    return {entry.sid4 for entry in status.servers}


def _said_of_others(witness: Statement) -> Iterator[Word]:
    """A leader knows of every other server whether it answers; a follower knows the leader, and to which servers it has
    a connection."""
    status = witness.status
    assert status is not None
    up = {connection.nickname for connection in status.connections if connection.connected}
    for entry in status.servers:
        if entry.is_self:
            continue
        if status.is_leader:
            yield entry, _likely(status, entry, status.nickname) if answers_leader(status, entry) else None
        elif entry.nickname == status.leader or entry.nickname in up:
            yield entry, _likely(status, entry, status.leader)


def _judged(node: str, own: Statement | None, witness: Statement, said: Sequence[Word]) -> Statement | None:
    """What holds of the server on ``node``: its ``own`` statement, or what the ``witness`` has ``said`` of the servers
    at its address."""
    before = own.status if own is not None else None
    mine = [word for word in said if before is None or before.server_id.startswith(word[0].sid4)]
    heard = next((status for _, status in mine or said if status is not None), None)
    order = _order(own, witness) if own is not None else 1
    if own is not None and before is None and witness.status is not None and not witness.status.is_leader:
        return own  # a follower names its leader until the next election, whether that runs or not
    if heard is not None and order > 0 and not _agree(before, heard):
        storage = before.storage if before is not None else None  # only the server itself can tell it
        report = Report(node, witness.report.database, replace(heard, storage=storage), derived=True)
        return Statement(report, witness.moment)
    if own is None or before is None or heard is not None or not mine or order < 0:
        return own
    return _without_status(own, LOST) if _is_lost(before, witness.status) else own


def _agree(own: MemberStatus | None, likely: MemberStatus) -> bool:
    """Whether a server says of itself what another one says of it."""
    if own is None:
        return False
    same = (own.term, own.leader, _members(own)) == (likely.term, likely.leader, _members(likely))
    return same or own.status.startswith("joining")


def _is_lost(status: MemberStatus, leader: MemberStatus | None) -> bool:
    """Whether a server that its ``leader`` does not hear from has fallen silent since it gave its ``status``. A leader
    that hears from no majority may be cut off itself, and does not count where that server says the same of it."""
    if leader is None or not leader.is_leader or not (status.is_member and status.has_leader):
        return False
    said = next((entry.last_msg_ms for entry in status.servers if entry.nickname == leader.nickname), None)
    answering = sum(entry.is_self or answers_leader(leader, entry) for entry in leader.servers)
    return said is None or said < status.election_timer / 2 or answering >= majority(len(leader.servers))


def _is_over(one: Statement, witness: Statement) -> bool:
    """Whether a statement is of a time before that of the ``witness``, in which the server led, or was a member."""
    status, now = one.status, witness.status
    assert now is not None
    if status is None or status.cluster_id != now.cluster_id or _order(one, witness) <= 0:
        return False
    was_member = status.is_member and status.has_leader
    return was_member and (status.is_leader or (now.is_leader and not now.entry_at(status.address)))


def _without_status(own: Statement, why: str) -> Statement:
    """A server's statement that does not hold; damaged storage does not mend itself."""
    storage = own.status.storage if own.status is not None else None
    error = why if storage in (None, "ok") else f"status: {storage}"
    return replace(own, report=replace(own.report, status=None, error=error))


def answers_leader(leader: MemberStatus, entry: ServerEntry) -> bool:
    """Whether the server of ``entry`` answers its leader, judged by the leader's status.

    A leader sends heartbeats to all servers at once, three in an election timer, and each is answered (raft_run() and
    raft_send_heartbeats() of ovsdb/raft.c). A server is silent if it has missed two that others have answered, or any
    three. Before OVS 2.15 the status has no times, so the connection and the position of the server's log are used.
    """
    linked = {item.nickname for item in leader.connections if item.connected}
    if linked.isdisjoint((entry.nickname, "0000")):  # a connection that was made before joining keeps no name
        return False
    if leader.disconnections is None:
        return entry.nickname in linked and leader.log_end - 1 - (entry.match_index or 0) <= health.LAG
    heard = [other.last_msg_ms for other in leader.servers if other.last_msg_ms is not None]
    if entry.last_msg_ms is None:
        return False
    return entry.last_msg_ms < leader.election_timer and entry.last_msg_ms - min(heard) < leader.election_timer / 2


def _likely(witness: MemberStatus, entry: ServerEntry, leader: str) -> MemberStatus:
    """The status that the server of ``entry`` would most likely print while ``leader`` leads. Its ``server_id`` has
    only the four known digits."""
    leads = entry.nickname == leader and not witness.is_leader  # two servers may have the same four digits
    return MemberStatus(
        nickname=entry.nickname,
        database=witness.database,
        cluster_id=witness.cluster_id,
        server_id=entry.sid4,
        address=entry.address,
        status="cluster member",
        role="leader" if leads else "follower",
        term=witness.term,
        leader="self" if leads else leader,
        vote="unknown",
        election_timer=witness.election_timer,
        log_start=witness.log_start,
        log_end=(entry.match_index or 0) + 1 if witness.is_leader else witness.log_end,
        servers=tuple(
            ServerEntry(other.nickname, other.sid4, other.address, other is entry, other.phase)
            for other in witness.servers
        ),
    )
