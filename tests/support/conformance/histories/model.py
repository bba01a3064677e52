"""A fake_raft server that the validator steps manually, trying each action on a copy first.

The clock does not advance, and all servers are connected. A lost message is modelled by never delivering it.
"""

import copy
from collections.abc import Callable
from typing import Any, NamedTuple

from fake_raft import elections, membership, replication
from fake_raft.disk import RECORD_TYPES, Disk, Header, Record
from fake_raft.messages import Envelope, Message, VoteRequest
from fake_raft.profile import Profile
from fake_raft.server import MESSAGE_HANDLERS, TERM_CHECKED_MESSAGES, Server
from fake_raft.state import NO_DEADLINE_MS, Connection, Rewrite, State

Action = Callable[["Node"], object]


class QueuedMessage(NamedTuple):
    target: str
    source: str
    message: Message


class Effects(NamedTuple):
    """The records written and messages sent by an action, and its reply if it is a command."""

    written: list[Record | Rewrite]
    sent: list[QueuedMessage]
    answer: object


class Routes(dict[str, "Connection | None"]):
    """A routing table that has a connection to every server."""

    def __missing__(self, sid: str) -> Connection:
        connection = self[sid] = Connection(0, "", sid, outgoing=False, up=True)
        return connection

    def clear(self) -> None:
        pass


class Node:
    """A simulated server, starting from the moment it opens its file."""

    def __init__(self, header: Header, records: tuple[Record, ...], profile: Profile) -> None:
        """Open the file. Raise :class:`fake_raft.StartRefused` if the server rejects it."""
        self.server = Server(Disk(header, list(records)), profile)
        self.state.routes = Routes()

    @property
    def state(self) -> State:
        return self.server.state

    def start(self) -> None:
        """Start like :meth:`Server.start`. The only member of a cluster elects itself immediately."""
        s = self.state
        if not s.joining and len(s.peers) == 1:
            elections.start_election(s, pre_vote=False, transfer=False)
        s.reset_election()

    def try_action(self, action: Action) -> tuple[Node, Effects]:
        """Apply the action to a copy of this server, and return the copy and the effects."""
        other = copy.copy(self)
        other.server = copy.deepcopy(self.server)
        return other, other.do(action)

    def do(self, action: Action) -> Effects:
        if self.state.left or self.state.died:
            return Effects([], [], None)
        answer = action(self)
        written: list[Record | Rewrite] = []
        sent: list[QueuedMessage] = []
        self.state.needs_connection_update = False
        for effect in self.server.finish():
            if isinstance(effect, (*RECORD_TYPES, Rewrite)):
                written.append(effect)
            elif type(effect) is tuple:
                _, envelope, message, _ = effect  # type: ignore[misc]
                if envelope.target is not None:
                    sent.append(QueuedMessage(envelope.target, self.state.sid, message))
        return Effects(written, sent, answer)

    # -- actions ------------------------------------------------------------------------------------------------------

    def receive(self, envelope: Envelope, message: Message, *, leader_active: bool = False) -> None:
        """Deliver a message.

        With ``leader_active``, it arrives so soon after a heartbeat that vote requests are suppressed.
        """
        s = self.state
        s.now = s.election_base + (0 if leader_active else s.timer + 1)
        if s.cid is None:
            s.cid = envelope.cid
        kind = type(message)
        if kind not in TERM_CHECKED_MESSAGES or message.term == s.term or self.server._accept_term(message.term):  # type: ignore[union-attr]
            MESSAGE_HANDLERS[kind](s, envelope.source, message)

    def suppresses(self, request: VoteRequest) -> bool:
        s = self.state
        s.now = s.election_base + s.timer + 1
        return elections.should_suppress_vote(s, request)

    def sync(self) -> None:
        """Complete all pending fsync calls."""
        self.server.release_until(self.state.ticket)

    def timeout(self) -> None:
        """Fire the election timeout. A leader behaves as if no follower had replied."""
        s = self.state
        if not s.joining and s.election_min != NO_DEADLINE_MS:
            for peer in s.peers.values():
                peer.replied = False
            elections.handle_timeout(s)

    def assume_failed_pre_votes(self) -> None:
        """Set the state of a server that failed several pre-votes before this term and has had no leader since."""
        self.state.candidate_retrying, self.state.had_leader = True, False

    def heartbeat(self) -> None:
        replication.send_heartbeats(self.state)

    def send_leave_requests(self) -> None:
        membership.send_leave_requests(self.state, 0, 0)

    def command(self, command: str, args: tuple[str, ...], choose: int) -> object:
        """Run a control command and return its exit code and reply. ``choose`` selects the next leader."""
        s, server = self.state, self.server
        if s.left:
            return 2, "unknown cluster"
        actions: dict[str, Callable[[], Any]] = {
            "cluster/kick": lambda: server.kick(s.now, args[0], choose, 0),
            "cluster/leave": lambda: server.leave(s.now, choose, 0),
            "cluster/change-election-timer": lambda: server.change_election_timer(s.now, int(args[0])),
            "ovsdb-server/compact": lambda: server.compact(s.now),
            "cluster/failure-test": lambda: server.transfer_leadership(s.now, choose) or (0, "test engaged"),
        }
        return actions[command]()
