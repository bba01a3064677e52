"""The state of one server (ovsdb/raft.c), and the effects that it asks its host to perform.

This module uses no clock, randomness or I/O.
"""

from typing import NamedTuple

from fake_raft.disk import EntryRecord, Header, Record, TermRecord
from fake_raft.hash_order import bucket_order
from fake_raft.log import Log
from fake_raft.messages import (
    AppendReply,
    AppendRequest,
    Entry,
    Envelope,
    InstallSnapshot,
    InstallSnapshotReply,
    Message,
    Servers,
    VoteReply,
    VoteRequest,
)
from fake_raft.profile import Profile

FOLLOWER, CANDIDATE, LEADER = "follower", "candidate", "leader"
STABLE, CATCHUP, CAUGHT_UP, COMMITTING, REMOVE = "stable", "catchup", "caught up", "committing", "removing"
DEFAULT_ELECTION_TIMER_MS = 1000
JOINER_PROBE_MS = 601_000
NO_DEADLINE_MS = 1 << 60


class Sync(NamedTuple):
    """An effect that syncs all saved records, then reports ``ticket`` as durable. Requests may be merged."""

    ticket: int


class Rewrite(NamedTuple):
    """An effect that durably replaces the file with a snapshot and its subsequent records before any later effect."""

    header: Header
    records: list[Record]


type Send = tuple[int, Envelope, Message, bool]
"""An effect that sends a message: connection number, envelope, message, and whether the message is routine.

A routine message is a repeated heartbeat or its reply. This is a plain tuple for speed, because almost every event
produces one.
"""


class OpenConnection(NamedTuple):
    """An effect that connects to ``address``, and keeps reconnecting until a :class:`CloseConnection` effect."""

    connection: int
    address: str


class CloseConnection(NamedTuple):
    """An effect that closes a connection permanently, after all messages sent so far."""

    connection: int


class ReopenConnection(NamedTuple):
    """An effect that closes a connection immediately. An outgoing connection is retried as after any failure."""

    connection: int


class ScheduleWakeup(NamedTuple):
    """An effect that schedules a Tick for ``at`` (ms), replacing the previous one.

    It is ignored if ``State.wake`` has changed to another time since.
    """

    at: int


class RequestElectionJitter(NamedTuple):
    """An effect that requests the random part of the election timeout, once the fixed part has expired.

    The host responds with an ``ElectionTimerArmed`` event.
    """

    base: int


class EntryApplied(NamedTuple):
    position: int
    data: str


class CommandCompleted(NamedTuple):
    """An effect that reports a client command's result: ``success``, or the reason why it must be retried."""

    eid: str
    status: str


class DropDatabase(NamedTuple):
    """An effect that drops the database. The status is ``unknown cluster`` from then on."""


class ServerCrashed(NamedTuple):
    """An effect that aborts the process with the message ``text``."""

    text: str


type Effect = (
    Record
    | Sync
    | Rewrite
    | Send
    | OpenConnection
    | CloseConnection
    | ReopenConnection
    | ScheduleWakeup
    | RequestElectionJitter
    | EntryApplied
    | CommandCompleted
    | DropDatabase
    | ServerCrashed
)
"""An action that a server requests from its host.

A bare record is appended to the file. Nothing waits for it to be durable until a :class:`Sync`.
"""


class TermSyncWaiter(NamedTuple):
    """A term and vote that are durable once the sync with this ticket completes."""

    ticket: int
    term: int
    vote: str | None


class EntrySyncWaiter(NamedTuple):
    ticket: int
    position: int


class MessageSyncWaiter(NamedTuple):
    """A message that is held until its term, vote or index is durable and all earlier waiters have finished."""

    ticket: int
    sid: str
    message: Message


class Peer:
    """The state that a server tracks for a cluster member, including itself."""

    __slots__ = (
        "address",
        "last_msg",
        "match_index",
        "next_index",
        "nickname",
        "phase",
        "replied",
        "requester",
        "sid",
        "snapshotting",
        "vote",
    )

    def __init__(self, sid: str, address: str, next_index: int) -> None:
        self.sid = sid
        self.address = address
        self.nickname = nickname_of(address, sid)
        self.phase = STABLE
        self.next_index = next_index
        self.match_index = 0
        self.replied = False
        self.vote: str | None = None
        self.last_msg: int | None = None
        self.requester: str | None = None
        self.snapshotting = False


class Connection:
    """A server's view of one connection.

    ``sid`` is the peer's server ID, or None until it is known. ``nickname`` appears in the status output. ``address``
    is empty for an incoming connection. Two fields are caches: ``seen`` is the last incoming envelope that passed
    validation, and ``envelope`` is reused for outgoing messages.
    """

    __slots__ = ("address", "envelope", "id", "nickname", "outgoing", "seen", "sid", "up")

    def __init__(self, number: int, address: str, sid: str | None, *, outgoing: bool, up: bool) -> None:
        self.id = number
        self.address = address
        self.sid = sid
        self.nickname = nickname_of(address, sid)
        self.outgoing = outgoing
        self.up = up
        self.seen: Envelope | None = None
        self.envelope: Envelope | None = None


class PendingCommand:
    """A client command in flight.

    ``position`` is its log index, or 0 if it was forwarded to the leader. ``sid`` is the server that forwarded it here,
    or None for a local client.
    """

    __slots__ = ("eid", "position", "sid", "stamp")

    def __init__(self, eid: str, position: int, stamp: int, sid: str | None) -> None:
        self.eid = eid
        self.position = position
        self.stamp = stamp
        self.sid = sid


class State:
    """The complete state of one server."""

    __slots__ = (
        *("profile", "sid", "cid", "name", "address", "term", "vote", "log", "commit"),
        *("role", "leader", "joining", "leaving", "left", "died", "candidate_retrying", "had_leader"),
        *("ever_had_leader", "pre_voting", "applied", "applied_eid", "rows", "timer", "timer_new", "remotes"),
        *("servers", "peers", "others", "adding", "removing", "connections", "routes", "disconnections"),
        *(
            "connections_made",
            "needs_connection_update",
            "now",
            "election_base",
            "election_min",
            "election_at",
            "ping_at",
        ),
        *("join_at", "leave_at", "wake", "election_started", "election_reason", "election_won", "out"),
        *("ticket", "waiters", "synced_term", "synced_vote", "log_synced", "commands", "beat", "beat_reply", "beats"),
        *("beats_key", "repeats", "_served"),
    )

    def __init__(self, profile: Profile, header: Header) -> None:
        self.profile = profile
        self.sid = header.sid
        self.cid = header.cid
        self.name = header.name
        self.address = header.address
        # Persistent state.
        self.term = 0
        self.vote: str | None = None
        self.log = Log()
        self.commit = 0
        # Sync progress.
        self.ticket = 0
        self.waiters: list[TermSyncWaiter | EntrySyncWaiter | MessageSyncWaiter] = []
        self.synced_term = 0
        self.synced_vote: str | None = None
        self.log_synced = 0
        # Volatile state.
        self.role = FOLLOWER
        self.leader: str | None = None
        self.joining = header.joining
        self.leaving = self.left = self.died = False
        self.candidate_retrying = self.had_leader = self.ever_had_leader = False
        self.pre_voting = False
        self.applied = 0
        self.applied_eid: str | None = None
        self.rows: list[str] = []
        self._served: tuple[list[str], tuple[str, ...]] = ([], ())
        self.timer = DEFAULT_ELECTION_TIMER_MS
        self.timer_new: int | None = None
        self.remotes = list(header.remotes)
        self.servers: Servers = {}
        self.peers: dict[str, Peer] = {}
        self.others: tuple[Peer, ...] = ()
        self.adding: dict[str, Peer] = {}
        self.removing: Peer | None = None
        self.commands: dict[str, PendingCommand] = {}
        self.connections: dict[int, Connection] = {}
        self.routes: dict[str, Connection | None] = {}
        self.connections_made = 0
        self.disconnections = 0
        self.needs_connection_update = True
        self._init_times()
        # Cache the latest heartbeats and reply, because they repeat constantly.
        self.beat: AppendRequest | None = None
        self.beat_reply: AppendReply | None = None
        self.beats: dict[int, AppendRequest] = {}
        self.beats_key = (0, 0, 0)
        self.repeats = 0  # The number of received messages that changed nothing but timestamps.
        self.out: list[Effect] = []

    def _init_times(self) -> None:
        """Initialize the timestamps and deadlines, all in milliseconds."""
        self.now = 0
        self.election_base = 0
        self.election_min = NO_DEADLINE_MS
        self.election_at: int | None = None
        self.ping_at = 0
        self.join_at = 0
        self.leave_at = 0
        self.wake = NO_DEADLINE_MS
        self.election_started: int | None = None
        self.election_reason = "timeout"
        self.election_won: int | None = None

    # -- durability ---------------------------------------------------------------------------------------------

    def save(self, record: Record) -> None:
        self.out.append(record)

    def sync(self) -> int:
        """Request a disk sync of all saved records, and return the number (ticket) that identifies this sync."""
        self.ticket = ticket = self.ticket + 1
        self.out.append(Sync(ticket))
        return ticket

    def set_term(self, term: int, vote: str | None) -> None:
        self.term, self.vote = term, vote
        self.save(TermRecord(term, vote))
        self.waiters.append(TermSyncWaiter(self.sync(), term, vote))

    def write(self, entry: Entry) -> int:
        """Append an entry to the local log and file, and return its index."""
        index = self.log.append(entry)
        self.out.append(EntryRecord(index, entry))
        return index

    def is_synced(self, message: Message) -> bool:
        """Return whether the term, vote and log index that ``message`` reveals are durable, so that it may be sent."""
        kind = type(message)
        if kind is AppendReply:
            return message.term <= self.synced_term and message.log_end - 1 <= self.log_synced  # type: ignore[union-attr]
        if kind is AppendRequest:
            return message.term <= self.synced_term  # type: ignore[union-attr]
        if kind is VoteReply:
            return message.term <= self.synced_term and (  # type: ignore[union-attr]
                message.pre_vote or message.vote == self.synced_vote  # type: ignore[union-attr]
            )
        if isinstance(message, VoteRequest | InstallSnapshot | InstallSnapshotReply):
            return message.term <= self.synced_term and message.last_index <= self.log_synced
        return getattr(message, "term", 0) <= self.synced_term

    # -- sending ------------------------------------------------------------------------------------------------

    def route(self, sid: str) -> Connection | None:
        """Return the first established connection to ``sid``, or None if there is none or ``sid`` is this server."""
        try:
            return self.routes[sid]
        except KeyError:
            match = None
            for connection in self.connections.values():
                if connection.sid == sid and connection.up and sid != self.sid:
                    match = connection
                    break
            self.routes[sid] = match
            return match

    def send(self, sid: str, message: Message, routine: bool = False) -> bool:
        """Send a message once the term, vote and index in it are durable. Return False if ``sid`` is not connected."""
        connection = self.route(sid)
        if connection is None:
            return False
        if self.waiters and not self.is_synced(message):
            self.waiters.append(MessageSyncWaiter(0, sid, message))
            return True
        envelope = connection.envelope or self.create_envelope(connection)
        self.out.append((connection.id, envelope, message, routine))
        return True

    def create_envelope(self, connection: Connection) -> Envelope:
        """Create, cache and return the envelope for messages on ``connection``."""
        envelope = connection.envelope = Envelope(self.cid, self.sid, connection.sid)
        return envelope

    def send_on(self, connection: Connection, message: Message) -> None:
        """Send a message on a specific connection, if it is up, regardless of which server is at the other end."""
        if connection.up:
            envelope = Envelope(self.cid, self.sid, connection.sid)
            self.out.append((connection.id, envelope, message, False))

    # -- time ---------------------------------------------------------------------------------------------------

    def reset_election(self) -> None:
        """Restart the election timeout. Its random part is chosen after the fixed part has elapsed."""
        self.election_base = self.now
        self.election_min = self.now + self.timer
        self.election_at = None
        self.schedule_wakeup_by(self.election_min)

    def schedule_wakeup_by(self, at: int) -> None:
        """Request a wake-up no later than ``at`` (ms)."""
        if at < self.wake:
            self.wake = at
            self.out.append(ScheduleWakeup(at))

    def schedule_ping(self) -> None:
        self.ping_at = self.now + self.timer // 3
        if self.role is LEADER or self.commands:
            self.schedule_wakeup_by(self.ping_at)

    def deadline(self) -> int:
        """Return the time of the next scheduled action (ms)."""
        if self.left or self.died:
            return NO_DEADLINE_MS
        if self.joining:
            due = self.join_at
        else:
            election_at = self.election_at
            due = self.election_min if election_at is None else election_at
        if (self.role is LEADER or self.commands) and self.ping_at < due:
            due = self.ping_at
        return min(due, self.leave_at) if self.leaving else due

    # -- configuration ------------------------------------------------------------------------------------------

    def apply_configuration(self, servers: Servers) -> None:
        """Apply a configuration, preserving the tracked state of the servers that remain."""
        current = self.peers
        end = self.log.end
        self.set_peers({sid: current.get(sid) or Peer(sid, address, end) for sid, address in servers.items()})

    def set_peers(self, peers: dict[str, Peer]) -> None:
        """Make ``peers`` the current configuration."""
        self.servers = {sid: peer.address for sid, peer in peers.items()}
        self.peers = {sid: peers[sid] for sid in bucket_order(peers)}
        self.others = tuple(peer for sid, peer in self.peers.items() if sid != self.sid)
        self.needs_connection_update = True

    @property
    def majority(self) -> int:
        return len(self.peers) // 2 + 1

    @property
    def is_connected(self) -> bool:
        """The ``connected`` column of ``_Server`` (ovsdb/raft.c)."""
        is_disconnected = self.candidate_retrying or self.joining or self.leaving or self.left or self.died
        return not is_disconnected and self.ever_had_leader

    @property
    def lacks_database(self) -> bool:
        """Whether the server has no data yet, not even a schema.

        This includes a server that restarted with its joining file and received the reply that it is already a member.
        Such a server refuses clients and crashes on compaction (measured on OVS 3.1.0 and 4.0).
        """
        return self.log.end == 1

    @property
    def served_rows(self) -> tuple[str, ...]:
        """The applied commands. The same tuple is returned until they change."""
        rows, copy = self._served
        if rows is not self.rows or len(copy) != len(rows):
            rows, copy = self._served = (self.rows, tuple(self.rows))
        return copy

    @property
    def probe_ms(self) -> int:
        """The inactivity probe interval of this server's connections (ovsdb/raft.c)."""
        return JOINER_PROBE_MS if self.joining and self.profile.join_by_commit else self.timer + 1000

    def nickname(self, sid: str) -> str:
        """Return a server's short name, as defined by :func:`nickname_of` (ovsdb/raft.c)."""
        if sid == self.sid:
            return nickname_of(self.address, sid)
        peer = self.peers.get(sid) or self.adding.get(sid)
        return peer.nickname if peer else sid[:4]


def nickname_of(address: str, sid: str | None) -> str:
    """Return the name used in logs and status: the first four digits of the ID, or the Unix socket's base name."""
    if address.startswith("unix:"):
        return address.removeprefix("unix:").rpartition("/")[2].partition(".")[0]
    return "0000" if sid is None else sid[:4]
