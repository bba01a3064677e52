"""A running ovsdb-server for one database: a :class:`fake_raft.server.Server` on a clock, a network and a disk."""

import zlib
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple, cast

from fake_raft.backlog import Backlog
from fake_raft.clients import CommitCallback, Transactions
from fake_raft.clock import VirtualClock
from fake_raft.disk import RECORD_TYPES, TRANSFER_NOTE, Disk, Header, NoteRecord, Record
from fake_raft.fsync import Syncer
from fake_raft.full_disk import apply_failed_write
from fake_raft.messages import Envelope, InstallSnapshot, Message, Servers
from fake_raft.network import US_PER_MS, Choices, ConnectionEnd, Network, split_address
from fake_raft.profile import PreVote, Profile
from fake_raft.reconnect import ReconnectSession
from fake_raft.server import (
    TICK,
    ConnectionAccepted,
    ConnectionDown,
    ConnectionUp,
    ElectionTimerArmed,
    Event,
    Reply,
    Server,
    Tick,
)
from fake_raft.state import (
    LEADER,
    STABLE,
    CloseConnection,
    CommandCompleted,
    DropDatabase,
    Effect,
    EntryApplied,
    OpenConnection,
    ReopenConnection,
    RequestElectionJitter,
    Rewrite,
    ScheduleWakeup,
    ServerCrashed,
    State,
    Sync,
)
from fake_raft.status import Ages, CommandReply, ServerStatus, build_ages, build_status, status_line

UNKNOWN_CLUSTER = "unknown cluster"
ELECTION_RANGE_MS = 1000
"""The range of the random part of an election timeout. It does not depend on the election timer (ovsdb/raft.c)."""
MAX_FAILED_TERMS = 2
"""The number of terms without a leader after which a server's default election jitter changes with each term."""

LISTEN_RETRY_US = 1_000_000


class ProcessStarted(NamedTuple):
    """A journal event: a process has opened its file."""

    header: Header
    records: tuple[Record, ...]


class ProcessStopped(NamedTuple):
    """A journal event: a process has terminated.

    ``lost`` holds the records discarded by a power loss. ``term`` and ``vote`` are the values that the server knew to
    be durable.
    """

    lost: tuple[Record, ...]
    term: int
    vote: str | None


type Journal = "list[tuple[int, Process, Record | Rewrite | ProcessStarted | ProcessStopped]]"
"""The file writes, starts and stops of all processes, with their times in microseconds. The invariants check it."""


class Process:
    """One simulated ovsdb-server process. ``name`` gives each process a different default election timeout."""

    def __init__(
        self,
        clock: VirtualClock,
        network: Network,
        choices: Choices,
        profile: Profile,
        disk: Disk,
        address: str,
        *,
        name: str = "",
    ) -> None:
        self._clock = clock
        self._network = network
        self._choices = choices
        self._profile = profile
        self.alive = self.paused = False
        self.blocked = False
        """Whether the process handles no Raft messages or timers, because it is paused or in a long operation."""
        self._is_computing = False
        self._busy_until_us = 0
        self.on_snapshot: Callable[[Process], None] | None = None
        """An observer that is called with the sender of each snapshot that this server receives."""
        self.on_transfer: Callable[[], None] | None = None
        """An observer that is called whenever this server asks another server to take over its leadership."""
        self.get_favorite: Callable[[], str] | None = None
        """A function that returns the address of the server that timing favors in the next election, or ""."""
        self._transfer_count = 0
        self._started = False
        """Whether the process was ever started. If so, ``_server`` and ``_state`` are set."""
        self._server: Server
        self._state: State
        self._dropped = False
        self._running = False
        """Whether the process is alive and has not dropped the database."""
        self._transactions = Transactions()
        self.address = address
        self.port = split_address(address)[1]
        self.name = name or address
        self.death: str | None = None
        self.disk = disk
        self.ends: dict[int, ConnectionEnd] = {}
        self.on_applied: list[Callable[[Process, int, str], None]] = []
        self.journal: Journal | None = None  # Set this to a list to record all writes.
        self._wake = 0
        self._sessions: dict[int, ReconnectSession] = {}
        self._syncer = Syncer(clock, choices, disk, self._on_synced, self.name)
        self._jitter = f"election jitter: {self.name}"
        self._deferred_sync_ticket = 0
        self._paused_us = 0
        self._reported: tuple[object, ...] = ()
        self._stagger = zlib.crc32(self.name.encode()) % ELECTION_RANGE_MS

    def _record_event(self, event: Record | Rewrite | ProcessStarted | ProcessStopped) -> None:
        if self.journal is not None:
            self.journal.append((self._clock.now, self, event))

    def _record_stop(self, lost: Sequence[Record]) -> None:
        self._record_event(ProcessStopped(tuple(lost), self._state.synced_term, self._state.synced_vote))

    def _report_change(self) -> None:
        """Call :attr:`Network.on_server_change` if this server's part in the quorum may have changed."""
        observer = self._network.on_server_change
        if observer is not None:
            s = self._state
            current = (self._running, self.paused, s.servers, s.role is LEADER, s.leaving, s.left, s.died)
            if current != self._reported:
                self._reported = current
                observer(self.address)

    @property
    def idle_state(self) -> State | None:
        """The server's state, or None if it is not running, is paused or busy, or has pending transactions."""
        is_idle = self._running and not self.paused and not self._transactions.waiting and not self.is_busy
        return self._state if is_idle else None

    @property
    def is_busy(self) -> bool:
        """Whether a long operation keeps the server from serving its clients. See :meth:`occupy`."""
        return self._clock.now < self._busy_until_us

    # -- status -------------------------------------------------------------------------------------------------------

    def ages(self) -> Ages:
        """Return the elapsed times in :meth:`status`, such as ``last msg``.

        Call this only if the server has a status.
        """
        return build_ages(self._state, self._clock.now // US_PER_MS)

    @property
    def health(self) -> tuple[str, str] | None:
        """The ``Status`` and ``Role`` lines of :meth:`status`, or None if the server is not running."""
        return (status_line(self._state), self._state.role) if self._running else None

    @property
    def state(self) -> State | None:
        """The raw state from which :meth:`status` is built, or None. Reading a few fields from it is faster."""
        return self._state if self._running else None

    @property
    def error(self) -> str:
        """The error that ovs-appctl reports when no status is available."""
        return UNKNOWN_CLUSTER if self._dropped else "" if self.alive else "no server"

    def status(self) -> ServerStatus | None:
        """Run ``cluster/status``. Return None if the process is dead or has dropped the database (see ``error``)."""
        return build_status(self._state, self._clock.now // US_PER_MS) if self._running else None

    @property
    def is_leader(self) -> bool:
        """The ``leader`` column of ``_Server``."""
        return self._running and self._state.role is LEADER

    @property
    def connected(self) -> bool:
        """The ``connected`` column of ``_Server``."""
        return self._running and self._state.is_connected

    @property
    def term(self) -> int:
        return self._state.term if self._started else 0

    def rows(self) -> tuple[str, ...] | None:
        """Return the served rows in the order applied, or None if the server is down, joining or has no database."""
        if not self._running or self._state.joining or self._state.lacks_database:
            return None
        return self._state.served_rows

    @property
    def index(self) -> int:
        """The ``index`` column of ``_Server``: how many entries the database has applied (ovsdb-server(5))."""
        return self._state.applied if self._running else 0

    @property
    def can_serve_reads(self) -> bool:
        """Whether the server currently responds to reads.

        Reads block while the log has an unapplied command. This was measured on OVS 3.1.0 after a leader lost quorum
        with a write pending.
        """
        if not self._running or self._state.joining or self._state.lacks_database:
            return False
        return self._state.applied_eid == self._state.log.eid()

    def configuration(self) -> Servers:
        """Return the server's latest configuration, committed or not, as addresses by server ID."""
        return dict(self._state.servers) if self._running else {}

    @property
    def probe_ms(self) -> int:
        """The inactivity probe interval of this server's connections (ovsdb/raft.c).

        It remains available after the process dies, because a paused peer may still read its probes later.
        """
        return self._state.probe_ms if self._started else 1000

    # -- commands of ovs-appctl ---------------------------------------------------------------------------------------

    def kick(self, text: str) -> CommandReply:
        """Run ``cluster/kick``."""
        return self._run_command(lambda server, now: server.kick(now, text, self._pick_target(), self._leave_jitter()))

    def leave(self) -> CommandReply:
        """Run ``cluster/leave``."""
        return self._run_command(lambda server, now: server.leave(now, self._pick_target(), self._leave_jitter()))

    def change_election_timer(self, milliseconds: int) -> CommandReply:
        """Run ``cluster/change-election-timer``."""
        return self._run_command(lambda server, now: server.change_election_timer(now, milliseconds))

    def compact(self) -> CommandReply:
        """Run ``ovsdb-server/compact`` to write a snapshot. A leader keeps its role (measured on OVS 3.1.0)."""
        if not self._running:
            return CommandReply(2, "no database by that name")
        return self._run_command(lambda server, now: server.compact(now))

    def transfer_leadership(self, preferred: str | None = None) -> CommandReply:
        """Run ``cluster/failure-test transfer-leadership``. A leader transfers leadership and steps down.

        ``preferred`` is the server ID of the successor, for setting up a scenario. The real command has no such option.
        """

        def transfer(server: Server, now: int) -> Reply:
            server.transfer_leadership(now, self._pick_target(), preferred=preferred)
            return 0, "test engaged"

        return self._run_command(transfer) if self._running else CommandReply(0, "test engaged")

    def _run_command(self, command: Callable[[Server, int], Reply]) -> CommandReply:
        if not self._running:
            return CommandReply(2, UNKNOWN_CLUSTER)
        server = self._server
        code, text = command(server, self._clock.now // US_PER_MS)
        self._network.changes += 1
        self._apply_effects(server.finish())
        return CommandReply(code, text)

    def _pick_target(self) -> int:
        """Return the position at which the search for a successor starts.

        A real server picks a new random position for each transfer (ovsdb/raft.c). The count of earlier transfers is
        added, because a schedule that repeats one choice would otherwise pass the leadership between two servers
        forever.
        """
        s = self._state
        has_choice = len(s.others) > 1 and s.role is LEADER and self._profile.join_by_commit
        if not has_choice:
            return 0
        position = self._choices.choose("transfer target", len(s.others)) + self._transfer_count
        favorite, voters = self._find_favorite(), [peer.address for peer in s.others if peer.phase == STABLE]
        return voters.index(favorite) if favorite in voters else position

    def _find_favorite(self) -> str:
        return self.get_favorite() if self.get_favorite is not None else ""

    def _leave_jitter(self) -> int:
        span = self._state.timer // 10
        return self._choices.choose("leave delay", span) if self._profile.patient_leave and span > 1 else 0

    # -- lifecycle ----------------------------------------------------------------------------------------------

    def start(self, timer_head_start_us: int = 0) -> None:
        """Open the file and start the server. Raise :class:`fake_raft.StartRefused` if the file is rejected.

        ``timer_head_start_us`` is the time for which the election timer has already run while the server was loading.
        """
        self._server = Server(self.disk, self._profile)
        self._started = True
        self._record_event(ProcessStarted(self.disk.header, tuple(self.disk.records)))
        self._state = self._server.state
        self.alive = self._running = True
        self._listen()
        self._network.changes += 1
        self._apply_effects(self._server.start((self._clock.now - timer_head_start_us) // US_PER_MS))

    def _listen(self) -> None:
        if self._running and not self._network.listen(self):
            self._clock.call_later(LISTEN_RETRY_US, self._listen)

    def kill(self) -> None:
        """Simulate SIGKILL. Written records are preserved, and the kernel closes the connections."""
        if self.alive:
            self._record_stop(())
            self._terminate()
            self._network.on_process_exit(self)

    def lose_power(self) -> None:
        """Discard unsynced records and stop without notifying peers. :meth:`Network.host_down` calls this."""
        if self.alive:
            self._record_stop(self.disk.records[self.disk.synced :])
            self._terminate()
            self._network.unlisten(self)
            self.disk.lose_power()
        # The process was killed earlier, and its unsynced records were still in the page cache.
        elif self._started and self.disk.synced < len(self.disk.records):
            self._record_stop(self.disk.records[self.disk.synced :])
            self.disk.lose_power()

    def exit(self) -> None:
        """Run ``ovs-appctl exit``. A leader transfers leadership before the process exits.

        SIGTERM causes no transfer, so use :meth:`kill` to simulate it (measured on OVS 3.1.0, 3.5.0 and 4.0).
        """
        if self._running and not self.paused:
            server = self._server
            server.transfer_leadership(self._clock.now // US_PER_MS, self._pick_target(), step_down=False)
            self._apply_effects(server.finish())
        self.kill()

    def _terminate(self) -> None:
        self.alive = self._running = False
        self._network.changes += 1
        self._syncer.stop()
        self._wake += 1
        self._transactions.clear()
        for session in self._sessions.values():
            session.stop()
        self._sessions.clear()
        self._report_change()

    def pause(self) -> None:
        """Simulate SIGSTOP."""
        if self.alive and not self.paused:
            self.paused = True
            self._update_blocked()

    def unpause(self) -> None:
        """Simulate SIGCONT: process the messages that arrived and the timers that expired during the pause."""
        if self.paused:
            self.paused = False
            self._update_blocked()

    def occupy(self, duration_us: int) -> int:
        """Queue work that blocks the main loop, and return the microseconds until it ends.

        The server runs Raft once between two queued pieces of work. Client transactions wait until all work is done.
        Control commands are not delayed.
        """
        clock = self._clock
        start = max(clock.now, self._busy_until_us)
        self._busy_until_us = start + duration_us
        clock.call_at(start, self._set_computing, True)
        clock.call_at(self._busy_until_us, self._set_computing, False)
        return self._busy_until_us - clock.now

    def _set_computing(self, is_computing: bool) -> None:
        if self.alive:
            self._is_computing = is_computing
            self._update_blocked()

    def _update_blocked(self) -> None:
        was_blocked, self.blocked = self.blocked, self.paused or self._is_computing
        self._network.changes += 1
        if not self.alive:
            return
        if self.blocked and not was_blocked:
            self._paused_us = self._clock.now
            self._network.on_process_paused()
        self._report_change()
        if was_blocked and not self.blocked:
            self._process_backlog()

    def _process_backlog(self) -> None:
        backlog = Backlog(self._network, self, self._paused_us)
        ticket, self._deferred_sync_ticket = self._deferred_sync_ticket, 0
        if ticket:  # A sync completed while the process was stopped.
            self._on_synced(ticket)
        has_more = True
        while has_more:
            backlog.read()
            if self._running:
                self._handle_event(self._tick())
            has_more = backlog.close()
        self._network.on_process_resumed()

    # -- clients ----------------------------------------------------------------------------------------------------

    def execute(self, data: str, done: CommitCallback) -> None:
        """Submit a client transaction. Call ``done(True)`` on commit, or ``done(False)`` if the database is dropped.

        The transaction stays pending while there is no leader. Like the real server, the process retries an attempt
        that gets no reply (at-least-once delivery).
        """
        if not self._running:
            done(False)
            return
        self._network.changes += 1
        self._transactions.add(data, done)
        self._submit_transactions()
        self._apply_effects(self._server.finish())

    def disconnect_client(self, done: CommitCallback) -> None:
        """Disconnect a client of :meth:`execute`. ``done`` is not called, but the transaction may still commit."""
        self._transactions.drop(done)

    def _submit_transactions(self) -> None:
        if self.is_busy:
            return
        self._transactions.submit(self._server, self._clock.now)
        if (
            self.disk.full
            and self._state.role is LEADER
            and any(type(effect) in RECORD_TYPES for effect in self._state.out)
        ):
            self._fail()

    def _fail(self) -> None:
        """Halt a leader that could not write a local client's command. It keeps its role but does nothing more."""
        self.disk.unwritten += 1
        self.disk.has_gap = True
        self._state.died = True
        self._state.out.clear()
        self._wake += 1
        self._syncer.stop()
        self._transactions.fail_all()

    # -- effects ------------------------------------------------------------------------------------------------

    def _handle_event(self, event: Event) -> None:
        self._network.changes += 1
        self._apply_effects(self._server.handle(self._clock.now // US_PER_MS, event))

    def _apply_effects(self, effects: list[Effect]) -> None:
        for effect in effects:
            kind = type(effect)
            if kind is tuple:
                number, envelope, message, routine = effect  # type: ignore[misc]
                end = self.ends.get(number)
                if end is not None:
                    self._network.send(end, envelope, message, routine)
            elif kind in RECORD_TYPES:
                if not self.disk.full:
                    self.disk.records.append(effect)  # type: ignore[arg-type]
                elif apply_failed_write(self.disk, effect, self._state):  # type: ignore[arg-type]
                    self._drop_database(DropDatabase())
                    return
                self._record_event(effect)  # type: ignore[arg-type]
                if kind is NoteRecord and effect == NoteRecord(TRANSFER_NOTE):
                    self._report_transfer()
            else:
                EFFECT_HANDLERS[kind](self, effect)
        if self._transactions.waiting and self._running:
            self._submit_transactions()
            if self._state.out:
                self._network.changes += 1
                self._apply_effects(self._server.finish())
        self._report_change()

    def _report_transfer(self) -> None:
        self._transfer_count += 1
        if self.on_transfer is not None:
            self.on_transfer()

    def _schedule_wake(self, effect: ScheduleWakeup) -> None:
        """Schedule the requested wake-up, unless the server has since requested an earlier one."""
        if effect[0] == self._state.wake:
            self._wake = wake = self._wake + 1
            clock, at = self._clock, effect[0] * US_PER_MS
            clock.call_at(at if at > clock.now else clock.now, self._on_wake, wake)

    def _choose_election_jitter(self) -> int:
        """Return the random part of an election timeout in milliseconds.

        Without randomization, each server gets a fixed value. With pre-vote, two servers that always time out in the
        same order could then stay one term apart forever. Real servers avoid this by picking a new random value each
        time. So after several failed elections, the fixed value changes with each term.
        """
        s, chosen, stagger = self._state, self._choices.choose(self._jitter, ELECTION_RANGE_MS), self._stagger
        if not chosen and self._profile.pre_vote is not PreVote.NONE and s.term - s.log.last_term > MAX_FAILED_TERMS:
            stagger = zlib.crc32(f"{s.term} {self.name}".encode())
        jitter, favorite = (chosen + stagger) % ELECTION_RANGE_MS, self._find_favorite()
        if not favorite:
            return jitter
        # The favorite times out first. The others keep their order, in case the favorite cannot win.
        return 0 if favorite == self.address else (ELECTION_RANGE_MS + jitter) // 2

    def _on_applied(self, effect: EntryApplied) -> None:
        for callback in self.on_applied:
            callback(self, effect.position, effect.data)

    def _rewrite_file(self, effect: Rewrite) -> None:
        self._record_event(
            Rewrite(effect.header, list(effect.records))
        )  # Copy the list, because the disk will append to the original.
        if self.disk.full:  # A snapshot is first written to a separate file, which needs space.
            self.disk.unwritten += 1
            self.disk.has_gap = True
            return
        self.disk.rewrite(effect.header, effect.records)

    def _abort(self, effect: ServerCrashed) -> None:
        self.death = effect.text
        self.kill()

    def _open_connection(self, effect: OpenConnection) -> None:
        number = effect.connection
        self._sessions[number] = ReconnectSession(self._clock, self._network, self, number, effect.address)

    def _reopen_connection(self, effect: ReopenConnection) -> None:
        end = self.ends.get(effect.connection)
        if end is not None:
            self._network.close(end)
            self.on_closed(end)

    def _drop_database(self, effect: DropDatabase) -> None:
        self._dropped, self._running = True, False
        self._wake += 1
        for number in list(self.ends) + list(self._sessions):
            self._close_connection(number)
        self._network.unlisten(self)
        self._transactions.fail_all()
        self._report_change()

    def _close_connection(self, number: int) -> None:
        session = self._sessions.pop(number, None)
        end = self.ends.pop(number, None)
        if session is not None:
            session.stop()
        elif end is not None:
            self._network.close(end)

    # -- time and disk ----------------------------------------------------------------------------------------------

    def _on_wake(self, wake: int) -> None:
        """Send a tick to the server, unless this wake-up has been superseded."""
        if wake != self._wake or not self._running or self.blocked:
            return
        s, network = self._state, self._network
        changes, role = network.changes, s.role
        is_waiting = (
            s.election_at is None and self._clock.now < s.election_min * US_PER_MS and not (s.joining or s.commands)
        )
        is_routine = (role is LEADER or is_waiting) and not s.leaving and not self._transactions.waiting
        self._handle_event(self._tick())
        # Heartbeats, quorum checks and waiting do not change the status, so do not count them as changes.
        if is_routine and s.role is role:
            network.changes = changes

    def _tick(self) -> Tick:
        s = self._state
        is_leaving_leader = s.leaving and s.role is LEADER
        return Tick(self._pick_target(), self._leave_jitter()) if is_leaving_leader else TICK

    def _on_synced(self, ticket: int) -> None:
        if self.blocked:
            self._deferred_sync_ticket = ticket
        elif self._running:
            self._network.changes += 1
            self._apply_effects(self._server.handle_synced(self._clock.now // US_PER_MS, ticket))

    # -- connections (fake_raft.network.NetworkProcess) ---------------------------------------------------------------

    def on_accepted(self, end: ConnectionEnd) -> None:
        """Handle an incoming connection."""
        if not self._running:
            self._network.close(end)
            return
        end.number = self._server.allocate_connection_number()
        self.ends[end.number] = end
        self._handle_event(ConnectionAccepted(end.number))

    def on_established(self, number: int, end: ConnectionEnd) -> None:
        """Handle the establishment of an outgoing connection."""
        session = self._sessions.get(number)
        if session is None or not session.adopt_connection(end):
            self._network.close(end)
            return
        self.ends[number] = end
        self._handle_event(ConnectionUp(number))

    def on_refused(self, number: int) -> None:
        """Handle a connection attempt that was refused because no process listens at the address."""
        session = self._sessions.get(number)
        if session is not None:
            session.on_connect_failed()

    def on_closed(self, end: ConnectionEnd) -> None:
        """Handle a connection that was closed by the peer, by an inactivity probe, or in order to reconnect."""
        number = end.number
        if self.ends.get(number) is not end:
            return
        del self.ends[number]
        session = self._sessions.get(number)
        if session is not None:
            session.on_connection_lost()
        if self._running:
            self._handle_event(ConnectionDown(number))

    def on_received(self, end: ConnectionEnd, envelope: Envelope, message: Message) -> None:
        """Pass an incoming message to the server and perform the resulting effects."""
        if self._running:
            if self.on_snapshot is not None and type(message) is InstallSnapshot:
                self.on_snapshot(cast("Process", end.peer.owner))
            s = self._state
            repeats = s.repeats
            effects = self._server.receive(self._clock.now // US_PER_MS, end.number, envelope, message)
            if s.repeats == repeats:
                self._network.changes += 1
            if effects or self._transactions.waiting:
                self._apply_effects(effects)


EFFECT_HANDLERS: dict[type, Callable[[Process, Any], None]] = {
    Sync: lambda process, effect: process._syncer.request(effect[0]),
    ScheduleWakeup: Process._schedule_wake,
    RequestElectionJitter: lambda process, _: process._handle_event(
        ElectionTimerArmed(process._choose_election_jitter())
    ),
    EntryApplied: Process._on_applied,
    CommandCompleted: lambda process, effect: process._transactions.handle_result(effect.eid, effect.status),
    Rewrite: Process._rewrite_file,
    ServerCrashed: Process._abort,
    OpenConnection: Process._open_connection,
    CloseConnection: lambda process, effect: process._close_connection(effect.connection),
    ReopenConnection: Process._reopen_connection,
    DropDatabase: Process._drop_database,
}
"""The handler for each type of effect, except for sending messages and saving records."""
