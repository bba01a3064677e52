"""Check whether fake_raft can produce a history, and report the first event that it cannot explain.

Each file event must be written, in order, by an action of the simulator. An action is the delivery of a message that
was already sent, a timeout, a recorded command or a client transaction. Each status and log line must match a state
that the simulator passes through.

Messages may be delayed, lost, reordered or split, so histories from an unreliable network pass too. No other deviation
is allowed.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from fake_raft import StartRefused, elections
from fake_raft.disk import CommitRecord, EntryRecord, LeaderRecord, NoteRecord, Record, TermRecord
from fake_raft.messages import (
    AddServer,
    AppendRequest,
    Entry,
    Envelope,
    InstallSnapshot,
    Message,
    RemoveServer,
    VoteReply,
    VoteRequest,
)
from fake_raft.profile import PreVote, Profile
from fake_raft.startup import replay
from fake_raft.state import CANDIDATE, FOLLOWER, LEADER, NO_DEADLINE_MS, Rewrite, State
from fake_raft.status import build_status
from harness.executors.sim.executor import member_status
from tests.support.conformance.histories.evidence import (
    CommandEvent,
    Event,
    History,
    LogEvent,
    Opened,
    Rewritten,
    ServerHistory,
    StatusEvent,
    Written,
)
from tests.support.conformance.histories.model import Effects, Node, QueuedMessage
from tests.support.conformance.histories.recorder import raft_state

MAX_DELIVERIES = 12
"""The limit on consecutive message deliveries that explain no event."""

MAX_IDLE_ROUNDS = 6
"""The number of rounds of periodic messages without progress after which validation stops."""


@dataclass(frozen=True, slots=True)
class Unexplained:
    """An event that the simulator cannot produce."""

    server: str
    event: Event
    reason: str

    def __str__(self) -> str:
        return f"{self.server}: {self.event}: {self.reason}"


@dataclass(frozen=True, slots=True)
class Verdict:
    """The result of a validation. ``unexplained`` is None if all ``total`` events were explained."""

    explained: int
    total: int
    unexplained: Unexplained | None

    @property
    def allowed(self) -> bool:
        return self.unexplained is None


def validate(history: History, profile: Profile) -> Verdict:
    """Validate a history against the behavior of ``profile``."""
    run = Validation(history, profile)
    run.saturate()
    blocked = run.blocked()
    if not blocked:
        return Verdict(run.explained, history.size, None)
    first = blocked[0] if len(blocked) == 1 else find_root_cause(history, profile, run, blocked)
    return Verdict(run.explained, history.size, first)


def find_root_cause(history: History, profile: Profile, run: Validation, blocked: list[Unexplained]) -> Unexplained:
    """Return the likely root cause among the blocked events: the one whose bypass lets validation get furthest."""
    best, unexplained = -1, blocked[0]
    for candidate in blocked:
        for bypass in (
            BYPASS_MODES if not isinstance(candidate.event, StatusEvent | CommandEvent | LogEvent) else BYPASS_MODES[:1]
        ):
            other = Validation(history, profile)
            other.forced, other.bypass = candidate.event, bypass
            other.saturate()
            if other.progress > best:
                best, unexplained = other.progress, candidate
    return unexplained


SKIP, APPLY, RETRY = BYPASS_MODES = ("skip", "believe", "excuse")
"""Ways to bypass an unexplained event: skip it, apply it as recorded, or let validation retry it normally."""


class ServerReplay:
    """The validation state of one server ID: its events, the position in them, and the simulated server."""

    def __init__(self, trail: ServerHistory) -> None:
        self.trail = trail
        self.node: Node | None = None
        self.file = list(trail.file)
        self.opened = 0
        self.at_file = self.at_seen = self.at_log = 0
        self.mail: list[QueuedMessage] = []
        self.facts: dict[str, int] = {}
        self.fact_of_line = 0
        self.armed = 0
        self.timers: dict[str, int] = {}
        self.extra = 0
        self.votes: list[tuple[int, str]] = []
        self.led = 0  # The latest term in which this server was the leader.
        self.taken_over = 0  # The latest term that it adopted from another server's message.
        self.inserted: list[int] = []

    @property
    def explained_file_events(self) -> int:
        """The number of explained file events."""
        return self.at_file - self.extra

    def head(self) -> Opened | Written | Rewritten | None:
        return self.file[self.at_file] if self.at_file < len(self.file) else None

    def record_fact(self, name: str) -> None:
        """Record the first occurrence of something that the log may report."""
        self.facts.setdefault(name, len(self.facts) + 1)


class Validation:
    def __init__(self, history: History, profile: Profile) -> None:
        self.profile = profile
        self.lives = {sid: ServerReplay(trail) for sid, trail in history.trails.items()}
        self.forced: Event | None = None
        self.bypass = SKIP
        self.idle = 0
        self.answered_late: list[QueuedMessage] = []

    @property
    def progress(self) -> int:
        return sum(
            replay_state.at_file + replay_state.at_seen + replay_state.at_log for replay_state in self.lives.values()
        )

    @property
    def explained(self) -> int:
        """The number of explained events. A snapshot and the records after it count as one event."""
        return sum(
            replay_state.explained_file_events + replay_state.at_seen + replay_state.at_log
            for replay_state in self.lives.values()
        )

    # -- main loop ----------------------------------------------------------------------------------------------------

    def saturate(self) -> None:
        while self.idle <= MAX_IDLE_ROUNDS:
            before = self.progress
            for _ in range(MAX_DELIVERIES):
                if not any([self.step(replay_state) for replay_state in self.lives.values()]):  # noqa: C419 - every server must step
                    break
            self.idle = 0 if self.progress > before else self.idle + 1
            self.send_periodic_messages()

    def send_periodic_messages(self) -> None:
        """Send the periodic messages: heartbeats, join requests, pre-votes and leave requests."""
        for replay_state in self.lives.values():
            node = replay_state.node
            if node is None or node.state.left:
                continue
            if node.state.role is LEADER:
                self.queue_messages(node.do(Node.heartbeat))
                self.queue_join_request(replay_state, node.state)
            self.start_pre_vote(replay_state, node)
            if self.idle > 1 and node.state.leaving and node.state.role is not LEADER:
                self.queue_messages(node.do(Node.send_leave_requests))

    def start_pre_vote(self, replay_state: ServerReplay, node: Node) -> None:
        """Start a pre-vote if the next file record implies one.

        A pre-vote writes no record. It is implied if the server wins it, or if a leader that stepped down for it then
        adopts another server's term.
        """
        s, head = node.state, replay_state.head()
        if self.profile.pre_vote is PreVote.NONE or not isinstance(head, Written):
            return
        if s.role is CANDIDATE and s.pre_voting and self.idle < 2:
            return
        if not isinstance(head.record, TermRecord):
            return
        won = (head.record.term, head.record.vote) == (s.term + 1, s.sid)
        stepped_down = self.idle > 0 and s.role is LEADER and head.record.term > s.term
        if won or stepped_down:
            candidate, effects = node.try_action(Node.timeout)
            if not effects.written:
                replay_state.node = candidate
                self.queue_messages(effects)

    def queue_join_request(self, replay_state: ServerReplay, leader: State) -> None:
        """Queue a join request from the server that this leader adds next.

        Real joining servers retry every second. Delivering the other requests now would add those servers too early.
        """
        for event in replay_state.file[replay_state.at_file :]:
            entry = entry_of(event)
            for sid in (entry.servers if entry is not None else None) or ():
                joiner = self.lives.get(sid)
                known = sid in leader.peers or sid in leader.adding
                if not known and joiner is not None and joiner.node is not None and joiner.node.state.joining:
                    replay_state.mail.append(
                        QueuedMessage(replay_state.trail.sid, sid, AddServer(joiner.node.state.address))
                    )
                    return

    def queue_messages(self, effects: Effects) -> None:
        for mail in effects.sent:
            if mail.target in self.lives and mail not in self.lives[mail.target].mail:
                self.lives[mail.target].mail.append(mail)

    def step(self, replay_state: ServerReplay) -> bool:
        """Explain events and deliver messages for one server, and return whether there was any progress."""
        progressed = False
        turns = 0
        while (
            self.consume_observations(replay_state)
            or self.sync(replay_state)
            or self.advance(replay_state)
            or (turns < MAX_DELIVERIES and self.deliver(replay_state))
        ):
            progressed = True
            turns += 1
        return progressed

    def blocked(self) -> list[Unexplained]:
        """Return each server's first unexplained file event, reply and log line, in that order."""
        unexplained = []
        for replay_state in self.lives.values():
            head = replay_state.head()
            if head is not None:
                unexplained.append(
                    Unexplained(replay_state.trail.name, head, self.describe_mismatch(replay_state, head))
                )
            if replay_state.at_seen < len(replay_state.trail.replies):
                reply = replay_state.trail.replies[replay_state.at_seen]
                unexplained.append(
                    Unexplained(replay_state.trail.name, reply, self.describe_mismatch(replay_state, reply))
                )
            if replay_state.at_log < len(replay_state.trail.log):
                line = replay_state.trail.log[replay_state.at_log]
                unexplained.append(Unexplained(replay_state.trail.name, line, "the simulator has no matching event"))
        return unexplained

    def describe_mismatch(self, replay_state: ServerReplay, event: Event) -> str:
        node = replay_state.node
        if node is None:
            return "the server has not started"
        if isinstance(event, Opened):
            return "the previous process has unexplained events, or the simulator opens the file differently"
        if isinstance(event, StatusEvent):
            model, observed = self.simulated_status(node.state), raft_state(event.status)
            return (
                "; ".join(f"{k}: {model[k]!r} in the model" for k in observed if observed[k] != model[k]) or "too early"
            )
        if isinstance(event, CommandEvent) and event.command != "cluster/status":
            _, effects = node.try_action(lambda n: n.command(event.command, event.words, 0))
            return f"the model answers {effects.answer!r} and writes {effects.written}"
        s = node.state
        where = f"term {s.term}, log end {s.log.end}, commit {s.commit}"
        return f"no action makes {s.role} {replay_state.trail.name} write this record ({where})"

    # -- statuses, replies and log lines ------------------------------------------------------------------------------

    def consume_observations(self, replay_state: ServerReplay) -> bool:
        """Consume the log lines and the next reply that match the current state. Return whether any matched."""
        progressed = False
        while replay_state.at_log < len(replay_state.trail.log) and self.matches_log_line(
            replay_state, replay_state.trail.log[replay_state.at_log]
        ):
            replay_state.at_log += 1
            progressed = True
        if replay_state.node is None or replay_state.at_seen >= len(replay_state.trail.replies):
            return progressed
        event = replay_state.trail.replies[replay_state.at_seen]
        if event is self.forced:
            taken = True
        elif event.life != replay_state.opened or event.after > replay_state.explained_file_events:
            taken = False
        elif isinstance(event, StatusEvent):
            taken = self.consume_status(replay_state, event)
        else:
            taken = self.consume_reply(replay_state, event)
        replay_state.at_seen += taken
        return progressed or taken

    def simulated_status(self, s: State) -> dict[str, object]:
        return raft_state(member_status(build_status(s, s.now)))

    def consume_status(self, replay_state: ServerReplay, event: StatusEvent) -> bool:
        assert replay_state.node is not None
        expected = raft_state(event.status)
        s = replay_state.node.state
        if s.left:
            return False
        if self.simulated_status(s) == expected:
            return True
        if event.status.role == "leader" or event.status.term != s.term or self.profile.pre_vote is PreVote.NONE:
            return False
        # Neither a pre-vote nor a leader that steps down for one writes a record.
        for rounds in (1, 2):
            node, effects = replay_state.node.try_action(lambda n, rounds=rounds: [n.timeout() for _ in range(rounds)])  # type: ignore[misc]
            if not effects.written and self.simulated_status(node.state) == expected:
                replay_state.node = node
                self.queue_messages(effects)
                return True
        # The file also does not show how many pre-votes the server lost before it adopted its current term.
        if s.role is FOLLOWER and s.leader is None and s.term == replay_state.taken_over and not s.candidate_retrying:
            node, _ = replay_state.node.try_action(Node.assume_failed_pre_votes)
            if self.simulated_status(node.state) == expected:
                replay_state.node = node
                return True
        return False

    def consume_reply(self, replay_state: ServerReplay, event: CommandEvent) -> bool:
        assert replay_state.node is not None
        if event.command == "cluster/status":
            return replay_state.node.state.left and event.text == "unknown cluster"
        if replay_state.node.state.left:
            return (event.code, event.text) in AFTER_LEAVING
        matching = []
        for choose in range(max(1, len(replay_state.node.state.others))):
            node, effects = replay_state.node.try_action(lambda n, c=choose: n.command(event.command, event.words, c))  # type: ignore[misc]
            if effects.answer == (event.code, event.text) and self.matches_file(replay_state, effects):
                matching.append((node, effects))
        if not matching:
            return False
        self.accept(replay_state, *matching[0])
        for _, effects in matching[1:]:
            # The target of the leadership transfer is not known yet, so send the messages for each candidate.
            self.queue_messages(effects)
        return True

    def matches_log_line(self, replay_state: ServerReplay, line: LogEvent) -> bool:
        """Return whether a log line reports an event that has happened, in the right order. Unknown lines pass."""
        if line is self.forced:
            return True
        for pattern, name in LOG_PATTERNS:
            match = re.fullmatch(pattern, line.text)
            if match:
                position = replay_state.facts.get(name.format(*match.groups()))
                if position is None or position < replay_state.fact_of_line:
                    return False
                if match.re.groups == 2 and "timeout" in pattern and int(match[2]) < replay_state.timers[match[1]]:
                    return False
                replay_state.fact_of_line = position
                return True
        return True

    # -- files --------------------------------------------------------------------------------------------------------

    def sync(self, replay_state: ServerReplay) -> bool:
        """Complete a pending fsync, which may let a leader commit."""
        if replay_state.node is None or not replay_state.node.state.waiters or replay_state.node.state.left:
            return False
        node, effects = replay_state.node.try_action(Node.sync)
        if self.matches_file(replay_state, effects):
            self.accept(replay_state, node, effects)
            return True
        return False

    def advance(self, replay_state: ServerReplay) -> bool:
        head = replay_state.head()
        if head is None:
            return False
        if head is self.forced and self.bypass is not RETRY:
            self.force(replay_state, head)
            return True
        if isinstance(head, Opened):
            return self.open(replay_state, head)
        return any(self.attempt(replay_state, action) for action in self.spontaneous_actions(replay_state, head))

    def open(self, replay_state: ServerReplay, event: Opened) -> bool:
        """Start a process, once all replies of the previous process are explained."""
        replies = replay_state.trail.replies
        if replay_state.at_seen < len(replies) and replies[replay_state.at_seen].life <= replay_state.opened:
            return False
        try:
            node = Node(event.header, event.records, self.profile)
        except StartRefused:
            node = None
        if (node is None) != bool(event.refusal):
            return False
        replay_state.at_file += 1
        replay_state.opened += 1
        replay_state.led = replay_state.taken_over = 0
        replay_state.node = node
        if node is not None:
            matching, effects = node.try_action(Node.start)
            if self.matches_file(replay_state, effects):
                self.accept(replay_state, matching, effects)
        return True

    def spontaneous_actions(self, replay_state: ServerReplay, head: Written | Rewritten) -> Iterator[object]:
        """Yield the actions that need no message and could write the next record."""
        node = replay_state.node
        if node is None or isinstance(head, Rewritten):
            return
        record = head.record
        if isinstance(record, TermRecord) and record.vote == node.state.sid:
            yield Node.timeout
        if isinstance(record, EntryRecord) and record.entry.data is not None and node.state.role is LEADER:
            entry = Entry(node.state.term, data=record.entry.data, eid=record.entry.eid)
            yield lambda n: elections.propose(n.state, entry)

    def attempt(self, replay_state: ServerReplay, action: object) -> bool:
        """Apply the action if it writes the next records of the real file."""
        assert replay_state.node is not None
        node, effects = replay_state.node.try_action(action)  # type: ignore[arg-type]
        if not effects.written or not self.matches_file(replay_state, effects):
            return False
        self.accept(replay_state, node, effects)
        return True

    def matches_file(self, replay_state: ServerReplay, effects: Effects) -> bool:
        """Return whether the file continues with the action's records, or the process ended while writing them."""
        index = replay_state.at_file
        for written in effects.written:
            event = replay_state.file[index] if index < len(replay_state.file) else None
            if isinstance(event, Opened) and index > replay_state.at_file:
                return True
            if (isinstance(event, Written) and is_same_record(written, event.record)) or (
                isinstance(event, Rewritten) and isinstance(written, Rewrite) and is_same_snapshot(written, event)
            ):
                index += 1
            elif not (
                isinstance(event, Rewritten) and may_precede_snapshot(written, event, self.idle > MAX_IDLE_ROUNDS // 2)
            ):
                return False
        return True

    def excused(self, event: Written, written: Record | Rewrite) -> bool:
        return event is self.forced and type(written) is type(event.record)

    def accept(self, replay_state: ServerReplay, node: Node, effects: Effects) -> None:
        """Accept an action: adopt its state, consume its file events and queue its messages."""
        if replay_state.node is not None:
            s = replay_state.node.state
            replay_state.armed = 0 if s.election_min == NO_DEADLINE_MS else s.election_min - s.election_base
            if node.state.term > s.term and node.state.role is FOLLOWER:
                replay_state.taken_over = node.state.term
        replay_state.node = node
        for written in effects.written:
            event = replay_state.head()
            if isinstance(event, Rewritten):
                if isinstance(written, Rewrite):
                    rest = [Written(record) for record in event.records[len(written.records) :]]
                    replay_state.at_file += 1
                    replay_state.file[replay_state.at_file : replay_state.at_file] = rest
                    replay_state.inserted += map(id, rest)
                else:
                    self.record_election(replay_state, written)
            elif isinstance(event, Written):
                self.record_election(replay_state, written)
                replay_state.extra += id(event) in replay_state.inserted
                replay_state.at_file += 1
        self.record_state(replay_state)
        self.queue_messages(effects)
        self.reply_to_old_leaders(replay_state)

    def reply_to_old_leaders(self, replay_state: ServerReplay) -> None:
        """Queue this server's reply to a heartbeat from each leader of an earlier term.

        The reply can arrive at any later time, even after that leader has stepped down.
        """
        assert replay_state.node is not None
        s = replay_state.node.state
        for other in self.lives.values():
            old = other.node.state if other.node is not None else None
            if old is None or other.led != old.term or old.term >= s.term or s.sid not in old.peers:
                continue
            request = AppendRequest(old.term, old.log.end - 1, old.log.last_term, old.commit, ())
            self.queue_messages(
                replay_state.node.do(lambda n, r=request, o=old: n.receive(Envelope(o.cid, o.sid, None), r))
            )  # type: ignore[misc]

    def record_election(self, replay_state: ServerReplay, record: Record | Rewrite) -> None:
        """Remember the elections and leaders that the log may report."""
        assert replay_state.node is not None
        s = replay_state.node.state
        if isinstance(record, TermRecord) and record.vote == s.sid:
            replay_state.timers[str(record.term)] = replay_state.armed
            replay_state.record_fact(f"campaign {record.term}")
        if isinstance(record, LeaderRecord):
            replay_state.record_fact(
                f"won {record.term}" if record.sid == s.sid else f"led {record.sid[:4]} {record.term}"
            )
            replay_state.led = record.term if record.sid == s.sid else replay_state.led

    def record_state(self, replay_state: ServerReplay) -> None:
        assert replay_state.node is not None
        s = replay_state.node.state
        if s.left:
            replay_state.record_fact("left")
        if s.vote is not None and (s.term, s.vote) not in replay_state.votes:
            replay_state.votes.append((s.term, s.vote))

    def force(self, replay_state: ServerReplay, head: Event) -> None:
        """Bypass an unexplained event, to find out how much of the remaining history can then be explained."""
        replay_state.extra += id(head) in replay_state.inserted
        replay_state.at_file += 1
        replay_state.opened += isinstance(head, Opened)
        if self.bypass is SKIP:
            return
        try:
            if isinstance(head, Opened | Rewritten):
                replay_state.node = Node(head.header, head.records, self.profile)
            elif isinstance(head, Written) and replay_state.node is not None:
                self.apply_record(replay_state, replay_state.node, head.record)
        except StartRefused:
            pass

    def apply_record(self, replay_state: ServerReplay, node: Node, record: Record) -> None:
        """Apply a record to the server's state, including its side effects."""
        s = node.state
        if isinstance(record, EntryRecord) and s.role is LEADER and record.position == s.log.end:
            if record.entry.servers is not None:
                s.apply_configuration(record.entry.servers)
            self.queue_messages(node.do(lambda n: elections.propose(n.state, record.entry)))
            return
        replay(s, 0, record)
        s.apply_configuration(s.log.servers())
        if isinstance(record, LeaderRecord) and record.sid != s.sid:
            elections.set_leader(s, record.sid)
        elif isinstance(record, LeaderRecord):
            effects = node.do(lambda n: elections.become_leader(n.state))
            replay_state.at_file += len(effects.written) - 1
            self.queue_messages(effects)
        elif isinstance(record, TermRecord) and record.vote is not None and record.vote in self.lives:
            reply = VoteReply(record.term, record.vote, False)
            self.lives[record.vote].mail.append(QueuedMessage(record.vote, replay_state.trail.sid, reply))

    # -- messages -----------------------------------------------------------------------------------------------------

    def deliver(self, replay_state: ServerReplay) -> bool:
        """Deliver one message that writes either the next file record or nothing."""
        if replay_state.node is None or replay_state.node.state.left:
            replay_state.mail.clear()
            return False
        mails = list(replay_state.mail)
        if isinstance(replay_state.head(), Rewritten):
            mails.sort(key=lambda mail: not isinstance(mail.message, InstallSnapshot))
        best: tuple[QueuedMessage, bool, Node, Effects] | None = None
        for mail in mails:
            if isinstance(mail.message, VoteRequest) and not self.profile.drops_disruptive:
                self.queue_late_vote_replies(replay_state, mail.source, mail.message)
            for message, leader_active, is_complete in self.message_variants(replay_state, mail.message):
                envelope = Envelope(self.cid(mail.source), mail.source, replay_state.trail.sid)
                node, effects = replay_state.node.try_action(
                    lambda n, m=message, e=envelope, c=leader_active: n.receive(e, m, leader_active=c)  # type: ignore[misc]
                )
                if not self.matches_file(replay_state, effects) or (
                    not effects.written and not (is_complete and self.can_consume(replay_state.node.state, message))
                ):
                    continue
                if best is None or len(effects.written) < len(best[3].written):
                    best = mail, is_complete, node, effects
            if best is not None and not best[3].written:
                break
        if best is None:
            return False
        mail, is_complete, node, effects = best
        if isinstance(mail.message, VoteRequest) and len(effects.written) > 1 and not self.idle:
            return False  # Another server's message may have introduced the term first.
        if effects.written:
            self.idle = 0
        if is_complete:
            replay_state.mail.remove(mail)
        self.accept(replay_state, node, effects)
        return True

    def can_consume(self, s: State, message: Message) -> bool:
        """Return whether a message that writes nothing now can be consumed, because it cannot matter later.

        Membership requests can still matter, because they wait in the leader's queue.
        """
        if isinstance(message, AddServer | RemoveServer):
            return self.idle > 1
        if isinstance(message, AppendRequest) and message.term == s.term and message.prev_index >= s.log.end:
            return self.idle > 1  # An earlier request may still fill the gap.
        if not isinstance(message, VoteRequest) or message.pre_vote:
            return True
        return message.term < s.term or (message.term == s.term and s.vote is not None)

    def queue_late_vote_replies(self, replay_state: ServerReplay, candidate: str, request: VoteRequest) -> None:
        """Queue replies to a suppressed vote request, one for each vote that this server cast in a later term."""
        for term, vote in replay_state.votes:
            reply = QueuedMessage(candidate, replay_state.trail.sid, VoteReply(term, vote, False))
            if term > request.term and reply not in self.answered_late:
                self.answered_late.append(reply)
                self.lives[candidate].mail.append(reply)

    def cid(self, sid: str) -> str | None:
        node = self.lives[sid].node
        return node.state.cid if node is not None else None

    def message_variants(self, replay_state: ServerReplay, message: Message) -> Iterator[tuple[Message, bool, bool]]:
        """Yield the forms in which a message may have arrived, as (message, leader is active, message is complete)."""
        if isinstance(message, AppendRequest):
            yield from self.partial_requests(replay_state, message)
        yield message, False, True
        if isinstance(message, VoteRequest) and not message.transfer:
            yield message, True, False

    def partial_requests(
        self, replay_state: ServerReplay, message: AppendRequest
    ) -> Iterator[tuple[Message, bool, bool]]:
        head = replay_state.head()
        if not isinstance(head, Written):
            return
        record, previous = head.record, message.prev_index
        last = previous + len(message.entries)
        if isinstance(record, EntryRecord) and previous < record.position <= last:
            skipped = record.position - 1 - previous
            before = message.entries[skipped - 1].term if skipped else message.prev_term
            entries = message.entries[skipped : skipped + 1]
            yield (
                message._replace(prev_index=previous + skipped, prev_term=before, entries=entries, commit=0),
                False,
                False,
            )
        elif isinstance(record, CommitRecord) and previous <= record.position <= min(last, message.commit):
            count = record.position - previous
            term = message.entries[count - 1].term if count else message.prev_term
            yield (
                message._replace(prev_index=record.position, prev_term=term, entries=(), commit=record.position),
                False,
                False,
            )
        elif isinstance(record, TermRecord | LeaderRecord):
            yield message._replace(entries=(), commit=0), False, False


def is_same_record(written: Record | Rewrite, record: Record) -> bool:
    """Compare the types too, because named tuples of different types can be equal."""
    return type(written) is type(record) and written == record


def entry_of(event: Event) -> Entry | None:
    return event.record.entry if isinstance(event, Written) and isinstance(event.record, EntryRecord) else None


def is_same_snapshot(written: Rewrite, event: Rewritten) -> bool:
    """Return whether a snapshot matches the one in the file, ignoring its data."""
    simulated, real = written.header, event.header
    if (simulated.prev_index, simulated.prev_term, dict(simulated.servers)) != (
        real.prev_index,
        real.prev_term,
        dict(real.servers),
    ):
        return False
    first = event.records[: len(written.records)]
    return sorted(map(repr, first)) == sorted(map(repr, written.records))


def may_precede_snapshot(record: Record | Rewrite, event: Rewritten, lenient: bool) -> bool:
    """Return whether a record could have been in the file before the snapshot replaced it.

    The record must not be newer than the new file. Entries and commits qualify only if ``lenient`` is set.
    """
    terms = [r.term for r in event.records if isinstance(r, TermRecord | LeaderRecord)]
    terms += [r.entry.term for r in event.records if isinstance(r, EntryRecord)]
    term = max([event.header.prev_term, *terms])
    last = max([event.header.prev_index, *(r.position for r in event.records if isinstance(r, EntryRecord))])
    if isinstance(record, TermRecord | LeaderRecord):
        return record.term <= term
    if isinstance(record, EntryRecord | CommitRecord):
        return lenient and record.position <= last
    return isinstance(record, NoteRecord) and record.note != "left"


AFTER_LEAVING = ((2, "unknown cluster"), (0, "test engaged"), (2, "no database by that name"))
"""The replies of a server that has dropped its database."""

LOG_PATTERNS = (
    (r"term (\d+): (\d+) ms timeout expired, starting election", "campaign {0}"),
    (r"term (\d+): starting election", "campaign {0}"),
    (r"term (\d+): elected leader by \d+\+ of \d+ servers", "won {0}"),
    (r"server (\w+) is leader for term (\d+)", "led {0} {1}"),
    (r"\w+: finished leaving cluster \w+", "left"),
)
"""Patterns of the log lines that are checked, and the event that each one reports."""
