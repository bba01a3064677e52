"""The output of ``cluster/status`` as structured data (ovsdb/raft.c)."""

from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple

from fake_raft.hash_order import bucket_order
from fake_raft.state import CANDIDATE, CATCHUP, CAUGHT_UP, COMMITTING, LEADER, REMOVE, Peer, State

PHASE_LABELS = {
    CATCHUP: "adding: catchup",
    CAUGHT_UP: "adding: caught up",
    COMMITTING: "adding: committing",
    REMOVE: "removing",
}


@dataclass(frozen=True, slots=True)
class CommandReply:
    """The exit code and output of ovs-appctl, without its own "server returned an error" line."""

    code: int
    text: str

    @property
    def ok(self) -> bool:
        return self.code == 0


class PendingLine(NamedTuple):
    """An ``Adding server`` or ``Removing server`` line."""

    nickname: str
    sid4: str
    address: str
    phase: str


class ConnectionItem(NamedTuple):
    nickname: str
    outgoing: bool
    connected: bool


class ServerLine(NamedTuple):
    """A line below ``Servers:``."""

    nickname: str
    sid4: str
    address: str
    is_self: bool
    phase: str | None
    voted_for: str | None
    next_index: int | None
    match_index: int | None
    last_msg_ms: int | None


class ServerStatus(NamedTuple):
    """The status of one server. Other programs access the fields by position, so their order must not change.

    Times are in milliseconds. ``leader`` and ``vote`` are ``self``, ``unknown`` or a nickname.
    """

    nickname: str
    name: str
    cid: str | None
    sid: str
    address: str
    status: str
    role: str
    term: int
    leader: str
    vote: str
    election_timer: int
    log_start: int
    log_end: int
    uncommitted: int
    unapplied: int
    remotes: tuple[str, ...]
    adding: tuple[PendingLine, ...]
    removing: tuple[PendingLine, ...]
    election_started_ms: int | None
    election_reason: str | None
    election_won_ms: int | None
    election_timer_new: int | None
    connections: tuple[ConnectionItem, ...]
    disconnections: int
    servers: tuple[ServerLine, ...]


class Ages(NamedTuple):
    """The status fields that change merely because time passes (ms)."""

    election_started: int | None
    election_won: int | None
    last_msg: tuple[int | None, ...]


def build_ages(s: State, now: int) -> Ages:
    """Return the elapsed times in ``cluster/status``: since the last election, and since each peer's last message."""
    return Ages(
        None if s.election_started is None else now - s.election_started,
        None if s.election_won is None else now - s.election_won,
        tuple([None if peer.last_msg is None else now - peer.last_msg for peer in s.peers.values()]),
    )


def status_line(s: State) -> str:
    """Return the ``Status:`` line. The first matching condition takes precedence."""
    if s.joining:
        return "joining cluster"
    if s.leaving:
        return "leaving cluster"
    if s.left:
        return "left cluster"
    if s.died:
        return "failed"
    if s.candidate_retrying:
        return "disconnected from the cluster (election timeout)"
    return "cluster member"


def build_status(s: State, now: int) -> ServerStatus:
    """Return the status of ``s`` at ``now`` (ms)."""
    is_leader, started, end = s.role == LEADER, s.election_started, s.log.end
    return ServerStatus(  # Use positional arguments, because keyword arguments would take twice as long.
        s.nickname(s.sid),
        s.name,
        s.cid,
        s.sid,
        s.address,
        status_line(s),
        s.role,
        s.term,
        _display_name(s, s.leader),
        _display_name(s, s.vote),
        s.timer,
        s.log.start,
        end,
        end - s.commit - 1,
        end - s.applied - 1,
        tuple(s.remotes) if s.joining else (),
        tuple([_pending_line(s.adding[sid]) for sid in bucket_order(s.adding)]) if is_leader and s.adding else (),
        (_pending_line(s.removing),) if is_leader and s.removing is not None else (),
        None if started is None else now - started,
        None if started is None else s.election_reason,
        None if s.election_won is None else now - s.election_won,
        s.timer_new if is_leader else None,
        tuple([_cached_connection_item(c.nickname, c.outgoing, c.up) for c in s.connections.values()]),
        s.disconnections,
        tuple([_server_line(s, peer, now) for peer in s.peers.values()]),
    )


_cached_connection_item = lru_cache(maxsize=1024)(ConnectionItem)


def _display_name(s: State, sid: str | None) -> str:
    if sid is None:
        return "unknown"
    return "self" if sid == s.sid else s.nickname(sid)


def _pending_line(peer: Peer) -> PendingLine:
    return PendingLine(peer.nickname, peer.sid[:4], peer.address, PHASE_LABELS.get(peer.phase, peer.phase))


def _server_line(s: State, peer: Peer, now: int) -> ServerLine:
    is_leader = s.role == LEADER
    voted = s.nickname(peer.vote) if s.role == CANDIDATE and peer.vote is not None else None
    return ServerLine(
        peer.nickname,
        peer.sid[:4],
        peer.address,
        peer.sid == s.sid,
        PHASE_LABELS.get(peer.phase),
        voted,
        peer.next_index if is_leader else None,
        peer.match_index if is_leader else None,
        None if peer.last_msg is None else now - peer.last_msg,
    )
