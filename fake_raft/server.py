"""The state machine of one Raft server, which maps events to effects without a clock, randomness or I/O.

Effects are ordered. A message that exposes a term, vote or index is sent only after that value is reported as durable.
Times are in milliseconds. Sources: ovsdb/raft.c and fake_raft/README.md.
"""

from collections.abc import Callable
from typing import Any, NamedTuple

from fake_raft import commands, elections, links, membership, replication
from fake_raft.disk import Disk
from fake_raft.messages import (
    AddServer,
    AddServerReply,
    AppendReply,
    AppendRequest,
    BecomeLeader,
    Envelope,
    Execute,
    ExecuteReply,
    Hello,
    InstallSnapshot,
    InstallSnapshotReply,
    Message,
    RemoveServer,
    RemoveServerReply,
    VoteReply,
    VoteRequest,
)
from fake_raft.profile import Profile
from fake_raft.replies import send_remove_server_reply
from fake_raft.startup import open_file
from fake_raft.state import (
    LEADER,
    NO_DEADLINE_MS,
    DropDatabase,
    Effect,
    EntrySyncWaiter,
    MessageSyncWaiter,
    RequestElectionJitter,
    State,
    TermSyncWaiter,
)


class Tick(NamedTuple):
    """An event that makes the server check all of its deadlines.

    A leader that is leaving uses ``choose`` to select the next leader, and adds ``jitter`` to its retry delay.
    ``jitter`` is less than a tenth of the election timer.
    """

    choose: int = 0
    jitter: int = 0


TICK = Tick()


class ElectionTimerArmed(NamedTuple):
    """An event that supplies the random part of the election timeout (ms)."""

    jitter: int


class ConnectionAccepted(NamedTuple):
    """An event for an incoming connection. Its number comes from :meth:`Server.allocate_connection_number`."""

    connection: int


class ConnectionUp(NamedTuple):
    """An event for an established outgoing connection."""

    connection: int


class ConnectionDown(NamedTuple):
    """An event for a connection that closed for any reason other than this server's own ``CloseConnection`` effect."""

    connection: int


type Event = Tick | ElectionTimerArmed | ConnectionAccepted | ConnectionUp | ConnectionDown
type Reply = tuple[int, str]

TERM_CHECKED_MESSAGES = frozenset((AppendReply, VoteReply, InstallSnapshot, InstallSnapshotReply, BecomeLeader))
"""Message types that are dropped if their term is stale, and that advance the server's term if theirs is later.

Append requests and vote requests have their own rules.
"""


def _handle_append_request(s: State, source: str, request: AppendRequest) -> None:
    if request.term == s.term:
        replication.handle_append_request(s, source, request)
    elif request.term > s.term:
        elections.adopt_term(s, request.term)
        replication.handle_append_request(s, source, request)
    else:
        # This is the only stale request that gets a reply. The reply's higher term makes the old leader step down.
        replication.send_append_reply(s, source, request, ok=False)


MESSAGE_HANDLERS: dict[type, Callable[[State, str, Any], None]] = {
    Hello: lambda _s, _source, _message: None,
    AppendRequest: _handle_append_request,
    AppendReply: replication.handle_append_reply,
    VoteRequest: elections.handle_vote_request,
    VoteReply: elections.handle_vote_reply,
    InstallSnapshot: replication.handle_install_snapshot,
    InstallSnapshotReply: replication.handle_install_snapshot_reply,
    BecomeLeader: lambda s, _source, _message: elections.handle_become_leader(s),
    AddServer: membership.add_server,
    AddServerReply: lambda s, _source, message: membership.handle_add_server_reply(s, message),
    RemoveServer: membership.handle_remove_server_request,
    RemoveServerReply: lambda s, _source, message: membership.handle_remove_server_reply(s, message),
    Execute: commands.handle_execute_request,
    ExecuteReply: lambda s, _source, message: commands.handle_execute_reply(s, message),
}


class Server:
    """The state machine of one server. ``state`` is exposed for status queries and tests."""

    __slots__ = ("state",)

    def __init__(self, disk: Disk, profile: Profile) -> None:
        """Load ``disk``. Raise :class:`fake_raft.startup.StartRefused` if the file cannot be opened."""
        self.state = open_file(disk, profile)

    def start(self, now: int) -> list[Effect]:
        """Start the server and return its first effects.

        The only member of a cluster starts an election immediately.
        """
        s = self.state
        s.now = now
        s.join_at = now + membership.JOIN_RETRY_MS
        if not s.joining and len(s.peers) == 1:
            elections.start_election(s, pre_vote=False, transfer=False)
        s.reset_election()
        s.schedule_wakeup_by(s.deadline())
        return self.finish()

    def allocate_connection_number(self) -> int:
        """Allocate a number for an incoming connection."""
        return links.next_connection_number(self.state)

    def handle(self, now: int, event: Event) -> list[Effect]:
        """Handle ``event`` at ``now`` (ms) and return the effects."""
        s = self.state
        s.now = now
        if s.left or s.died:
            return []
        if type(event) is Tick:
            self._tick(event)
        else:
            self._handle_event(event)
        return self.finish()

    def receive(self, now: int, number: int, envelope: Envelope, message: Message) -> list[Effect]:
        """Handle a message received on connection ``number`` and return the effects."""
        s = self.state
        s.now = now
        connection = s.connections.get(number)
        if connection is None or s.left or s.died:
            return []
        new = envelope is not connection.seen
        if not new or links.accept_message(s, connection, envelope, message):
            repeats = s.repeats
            source = connection.sid or envelope.source
            peer = s.peers.get(source)
            if peer is not None:
                peer.last_msg = now
            kind = type(message)
            if kind not in TERM_CHECKED_MESSAGES or message.term == s.term or self._accept_term(message.term):  # type: ignore[union-attr]
                MESSAGE_HANDLERS[kind](s, source, message)
            if new:
                # The first message on a connection can change the status, so it does not count as a repeat.
                s.repeats = repeats
        if s.needs_connection_update or s.left or s.applied != s.commit or s.commit >= s.log.end:
            return self.finish()
        out = s.out
        if out:
            s.out = []
        return out

    def handle_synced(self, now: int, ticket: int) -> list[Effect]:
        """Handle the completion of the disk sync numbered ``ticket``, and return the effects.

        Messages and log entries that waited for this sync or an earlier one can now proceed.
        """
        s = self.state
        s.now = now
        if s.left or s.died:
            return []
        self.release_until(ticket)
        return self.finish()

    def release_until(self, ticket: int) -> None:
        """Process, in order, everything that waited for the disk sync numbered ``ticket`` or for an earlier one."""
        s = self.state
        waiters = s.waiters
        while waiters and waiters[0][0] <= ticket:
            waiter = waiters.pop(0)
            kind = type(waiter)
            if kind is MessageSyncWaiter:
                self._send_deferred_message(waiter)  # type: ignore[arg-type]
            elif kind is EntrySyncWaiter:
                replication.handle_entry_synced(s, waiter[1])  # type: ignore[arg-type]
            else:
                assert type(waiter) is TermSyncWaiter, "unexpected waiter type"
                s.synced_term, s.synced_vote = waiter.term, waiter.vote

    def _accept_term(self, term: int) -> bool:
        """Adopt ``term`` if it is later, and return whether a message from that term should be handled."""
        s = self.state
        if term > s.term:
            elections.adopt_term(s, term)
        return term >= s.term

    def finish(self) -> list[Effect]:
        """Finish a main loop iteration and return its effects.

        This updates the connections, applies committed entries, and shuts down if the server has left.
        """
        s = self.state
        if s.needs_connection_update:
            links.reconcile_connections(s)
        if s.applied != s.commit or s.commit >= s.log.end:
            replication.apply_committed(s)
        if s.left:
            self._close()
        out = s.out
        if out:
            s.out = []
        return out

    def _close(self) -> None:
        s = self.state
        commands.shut_down(s)
        if s.removing is not None:
            send_remove_server_reply(s, s.removing.sid, s.removing.requester, success=False, comment="shutdown")
            s.removing = None
        s.out.append(DropDatabase())

    # -- time and disk --------------------------------------------------------------------------------------------

    def _handle_event(self, event: Event) -> None:
        s = self.state
        match event:
            case ElectionTimerArmed(jitter):
                if s.election_at == NO_DEADLINE_MS and s.election_min != NO_DEADLINE_MS:
                    s.election_at = s.election_min + jitter
                    s.schedule_wakeup_by(s.election_at)
            case ConnectionAccepted(connection):
                links.handle_accepted(s, connection)
            case ConnectionUp(connection):
                links.handle_connected(s, connection)
            case ConnectionDown(connection):
                links.handle_disconnected(s, connection)

    def _tick(self, tick: Tick) -> None:
        s = self.state
        now = s.now
        s.wake = NO_DEADLINE_MS
        if not s.joining:
            if s.election_at is None:
                if now >= s.election_min:
                    s.election_at = NO_DEADLINE_MS
                    s.out.append(RequestElectionJitter(s.timer))
            elif now >= s.election_at:
                elections.handle_timeout(s)
        if s.leaving and now >= s.leave_at:
            membership.send_leave_requests(s, tick.choose, tick.jitter)
        if s.joining and now >= s.join_at:
            membership.send_join_requests(s)
        if now >= s.ping_at:
            if s.role is LEADER:
                replication.send_heartbeats(s)
            if s.commands:
                commands.expire_commands(s)
            s.schedule_ping()
        due = s.deadline()
        if due < NO_DEADLINE_MS:
            s.schedule_wakeup_by(due)

    def _send_deferred_message(self, waiter: MessageSyncWaiter) -> None:
        """Send a deferred message, unless its term is stale or the peer is not connected."""
        s = self.state
        term = getattr(waiter.message, "term", 0)
        connection = s.route(waiter.sid)
        if connection is not None and (not term or term >= s.term):
            envelope = connection.envelope or s.create_envelope(connection)
            s.out.append((connection.id, envelope, waiter.message, False))

    # -- operator and client commands ---------------------------------------------------------------------------------

    def kick(self, now: int, text: str, choose: int, jitter: int) -> Reply:
        """Run ``cluster/kick`` and return its exit code and output. Call :meth:`finish` to get the effects."""
        self.state.now = now
        return membership.kick(self.state, text, choose, jitter)

    def leave(self, now: int, choose: int, jitter: int) -> Reply:
        """Run ``cluster/leave``."""
        self.state.now = now
        error = membership.leave(self.state, choose, jitter)
        return (2, error) if error else (0, "")

    def change_election_timer(self, now: int, value: int) -> Reply:
        """Run ``cluster/change-election-timer``."""
        self.state.now = now
        return membership.change_timer(self.state, value)

    def compact(self, now: int) -> Reply:
        """Run ``ovsdb-server/compact``, which writes a snapshot immediately in any role and keeps that role."""
        self.state.now = now
        error = replication.compact(self.state)
        return (2, error) if error else (0, "")

    def transfer_leadership(
        self, now: int, choose: int, *, step_down: bool = True, preferred: str | None = None
    ) -> None:
        """Transfer leadership, as ``cluster/failure-test transfer-leadership`` does.

        Pass ``step_down=False`` for ``ovs-appctl exit``, where the leader keeps its role until the process ends.
        """
        self.state.now = now
        if self.state.role is LEADER:
            elections.transfer_leadership(self.state, choose, preferred)
            if step_down:
                elections.become_follower(self.state)

    def execute(self, now: int, data: str, eid: str) -> str:
        """Submit a client command and return its status.

        If the status is ``incomplete``, a later ``CommandCompleted`` effect reports the result.
        """
        self.state.now = now
        return commands.execute(self.state, data, eid)
