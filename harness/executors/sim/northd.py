"""A model of ovn-northd's effect on clients: the single active instance copies rows from nb to sb.

The servers of sb manage ovn-northd's lock (see fake_raft/README.md). Locks are not replicated. Each server has its own
queue of requests, and keeps a request until that connection closes.

Each ovn-northd reconnects to the leaders of nb and sb. The rules come from OVS: ``reconnect_disconnected`` in
lib/reconnect.c, ``jsonrpc_session_reset_backoff`` in lib/jsonrpc.c, and ``ovsdb_cs_force_reconnect`` in lib/ovsdb-cs.c.

The model is updated twice per second, so a leadership transfer is normally complete when ovn-northd notices it. A real
ovn-northd can use up its immediate attempts during that election, which costs another 1 to 3 s.

If the lab has a size, each new ovn-northd downloads both databases from their leaders, even while it is on standby.
After a reconnection, it only fetches the recent changes, but the active instance computes sb again.
"""

import hashlib
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from itertools import chain
from math import inf

from fake_raft import Process
from harness.cluster import Database
from harness.cluster.addresses import split_list
from harness.cluster.northd import ACTIVE_STATUS, DEFAULT_PROBE_INTERVAL_MS, NOT_CONNECTED
from harness.executor import Reply
from harness.executors.sim.container_runtime import SimulatedRuntime
from harness.executors.sim.machine import SecondsClock, SimulatedMachine
from harness.executors.sim.ovn_central import SimulatedContainer

TIE_CHOICE = "ovn-northd lock"
"""The name of the schedule's choice among the instances that reach a server at the same time."""

MIN_BACKOFF = 1.0
MAX_BACKOFF = 8.0


POLL_INTERVAL = 0.5
"""The interval between polls of nb, in seconds."""

RESEND_TIMEOUT = 5.0
"""The time after which a row that sb has not confirmed is sent again, in seconds. This is northd's probe interval."""

type Leaders = tuple[tuple[SimulatedMachine, Process], tuple[SimulatedMachine, Process]]


@dataclass(slots=True)
class _Request:
    """One instance's request for the lock. ``unresponsive_since`` is None while the instance responds to the server."""

    container: SimulatedContainer
    unresponsive_since: float | None = None


class LockQueue:
    """The requests for the lock on one server of sb, in the order of their arrival. The first one holds the lock."""

    def __init__(self, machines: SimulatedRuntime, host: SimulatedMachine, timeout: float) -> None:
        """``timeout`` is the number of seconds after which the server drops an unresponsive client."""
        self._machines = machines
        self._host = host
        self._timeout = timeout
        self._requests: list[_Request] = []

    @property
    def containers(self) -> list[SimulatedContainer]:
        return [request.container for request in self._requests]

    @property
    def has_unresponsive_client(self) -> bool:
        return any(request.unresponsive_since is not None for request in self._requests)

    def add(self, containers: Sequence[SimulatedContainer], preferred: SimulatedContainer | None) -> None:
        """Add a request for each of ``containers`` that has none. By default, ``preferred`` wins a tie."""
        waiting = self.containers
        if not (arrivals := [item for item in containers if item not in waiting]):
            return
        arrivals.sort(key=lambda item: item is not preferred)
        if len(arrivals) > 1 and not self._requests:
            arrivals.insert(0, arrivals.pop(self._machines.world.tape.break_tie(TIE_CHOICE, len(arrivals))))
        self._requests.extend(map(_Request, arrivals))

    def withdraw(self, container: SimulatedContainer) -> None:
        """Remove the request of ``container``, unless its messages cannot reach the server."""
        if self._machines.is_reachable(container.machine, self._host):
            self._requests = [request for request in self._requests if request.container is not container]

    def drop_closed(self, now: float, connected: Collection[SimulatedContainer]) -> None:
        """Remove each request whose connection has closed or timed out.

        ``connected`` are the instances that still have their end of the connection, and still want the lock.
        """
        self._requests = [request for request in self._requests if self._check_connection(request, now, connected)]

    def _check_connection(self, request: _Request, now: float, connected: Collection[SimulatedContainer]) -> bool:
        """Update ``request``, and return whether the server keeps it."""
        container = request.container
        if self._machines.is_reachable(container.machine, self._host):
            # The kernel keeps the connections of a frozen process open, and resets those that it no longer knows.
            if container not in connected:
                return False
            if not container.is_paused:
                request.unresponsive_since = None
                return True
        if request.unresponsive_since is None:
            request.unresponsive_since = now
        return now - request.unresponsive_since < self._timeout


class Backoff:
    """The delays between the connection attempts of a client that tries ``addresses`` servers in turn."""

    def __init__(self, addresses: int) -> None:
        self.delay = 0.0
        self._addresses = addresses
        self._free_tries = addresses

    def reset(self) -> None:
        """Allow one immediate attempt for each address, because the connected server is no longer the leader."""
        self._free_tries = self._addresses + 1

    def next_delay(self, *, was_established: bool = False) -> float:
        """Return the seconds until the next attempt, after a failed attempt or the end of a connection."""
        if self._free_tries > 1:
            self._free_tries -= 1
            self.delay = 0.0
        elif was_established:
            self.delay = MIN_BACKOFF
        else:
            self.delay = min(max(2 * self.delay, MIN_BACKOFF), MAX_BACKOFF)
        return self.delay


class Session:
    """One ovn-northd's connection to one database. It accepts only the leader."""

    def __init__(self, machines: SimulatedRuntime, container: SimulatedContainer, database: Database, now: float):
        self.server: Process | None = None
        """The server that the session is connected to."""
        self.connected_at = now
        self.is_usable = False
        """Whether the session is connected to a leader that responds."""
        self._machines = machines
        self._source = container.machine
        self.target = container.machine
        """The machine of the server that the session last connected to."""
        self._database = database
        # OVS shuffles the addresses. The order is derived from the pod's name, so that saved schedules stay valid.
        prefix = f"{container.pod.name} {database.value} "
        listed = split_list(container.pod.env.get("NODE_IPS", ""))
        self._addresses = sorted(listed, key=lambda address: hashlib.sha256((prefix + address).encode()).digest())
        self._backoff = Backoff(len(listed))
        self._attempts = 0
        self._next_attempt_at = now
        self.heard_at = now
        self.synced_at = now
        """The time at which ovn-northd has read its copy of the database."""
        self._size_model = machines.world.size_model
        self._replied_at = now if self._size_model is None else inf
        """The time at which the leader has sent that copy, or infinity if ovn-northd has yet to request it."""

    def update(self, now: float, silence_timeout: float) -> None:
        """Notice a lost leader, at the latest after ``silence_timeout``, and make the attempts that are due."""
        if self.server is not None:
            self._check_connection(self.server, now, silence_timeout)
        while self.server is None and self._addresses and self._next_attempt_at <= now:
            self._connect(now)
        if self._replied_at == inf and self.is_usable and self.server is not None and self._size_model is not None:
            self._replied_at = now + self._size_model.download(self.server, self._database)
            self.synced_at = self._replied_at + self._size_model.parse_seconds(self._database)

    def disconnect(self, now: float) -> None:
        """End the connection, and schedule the next attempt."""
        self.server, self.is_usable = None, False
        self._next_attempt_at = now + self._backoff.next_delay(was_established=True)

    def _check_connection(self, server: Process, now: float, silence_timeout: float) -> None:
        responds = not server.paused and self._machines.is_reachable(self._source, self.target)
        self.is_usable = responds and server.alive and server.is_leader
        if self.is_usable:
            self.heard_at = now
        elif responds or now - self.heard_at >= silence_timeout:
            if responds and server.alive:
                self._backoff.reset()
            elif now < self._replied_at:
                self._replied_at = inf  # The server failed during the download.
            self.disconnect(now)

    def _connect(self, now: float) -> None:
        target = self._machines.find_by_address(self._addresses[self._attempts % len(self._addresses)])
        self._attempts += 1
        if target is None or not self._machines.is_reachable(self._source, target):
            self._next_attempt_at += max(MIN_BACKOFF, self._backoff.delay)  # The attempt times out.
        elif (server := target.server(self._database)) is not None and (server.is_leader or server.paused):
            # The kernel accepts connections for a paused process, so the session waits for its response.
            self.server, self.target, self.is_usable = server, target, not server.paused
            self.connected_at = self.heard_at = now
            return
        self._next_attempt_at += self._backoff.next_delay()


def _to_silence_timeout(probe_interval_ms: int) -> float:
    """Return the seconds after which ovn-northd disconnects from an unresponsive server. 0 ms disables the probe."""
    return 2 * probe_interval_ms / 1000 if probe_interval_ms else inf


class NorthdConnections:
    """The sessions of all running ovn-northd instances, and their requests for the lock in sb."""

    def __init__(self, machines: SimulatedRuntime, lock_timeout: float) -> None:
        """``lock_timeout`` is the number of seconds for which an unresponsive instance keeps its request."""
        self._machines = machines
        self._lock_timeout = lock_timeout
        self.silence_timeout = _to_silence_timeout(DEFAULT_PROBE_INTERVAL_MS)
        self._queues: dict[Process, LockQueue] = {}
        self._sessions: dict[SimulatedContainer, tuple[Session, Session]] = {}
        self._active: tuple[Session, float, float] | None = None
        """The sb session of the last active instance, and the times at which it connected to nb and to sb."""
        self._recomputed_at = 0.0
        self._steady_state: tuple[int, list[SimulatedContainer]] | None = None
        """The value of ``network.changes`` and the running instances, if all sessions were usable last time."""
        self._updated_at = 0.0
        self.last_holder: SimulatedContainer | None = None
        """The instance that most recently held the lock. By default, it wins a tie."""

    def list_queue(self) -> list[SimulatedContainer]:
        """Return the instances that have requested the lock from the leader of sb, starting with its holder."""
        leader = self._machines.find_leader(Database.SB)
        queue = self._queues.get(leader[1]) if leader is not None else None
        return queue.containers if queue is not None else []

    def find_holder(self) -> SimulatedContainer | None:
        """Return the instance that holds the lock. It may be unresponsive, and may even have lost power."""
        return next(iter(self.list_queue()), None)

    def is_active(self, container: SimulatedContainer) -> bool:
        """Return whether the instance holds the lock, and has not given up its connection to the leader of sb."""
        if container not in self._sessions or self.find_holder() is not container:
            return False
        _, sb = self._sessions[container]
        leader = self._machines.find_leader(Database.SB)
        return leader is not None and sb.server is leader[1]

    def is_connected(self, container: SimulatedContainer, database: Database) -> bool:
        """Return whether the instance has a connection to ``database``. The server may be unresponsive."""
        if container not in self._sessions:
            return False
        nb, sb = self._sessions[container]
        return (nb if database is Database.NB else sb).server is not None

    def set_paused(self, container: SimulatedContainer, *, is_paused: bool) -> None:
        """Withdraw or repeat an instance's request for the lock. A paused instance keeps its connections."""
        container.is_northd_paused = is_paused
        if is_paused:
            self.withdraw(container)
        elif container in self._sessions:
            _, sb = self._sessions[container]
            if sb.is_usable and sb.server is not None:
                self._get_queue(sb.target, sb.server).add([container], None)
        self._end_steady_state()

    def withdraw(self, container: SimulatedContainer) -> None:
        """Withdraw an instance's request for the lock from every server that it can reach."""
        for queue in self._queues.values():
            queue.withdraw(container)
        self._end_steady_state()

    def drop_clients(self, server: Process, now: float) -> None:
        """Close all client connections of ``server``, which also discards its queue for the lock."""
        self._queues.pop(server, None)
        for session in chain.from_iterable(self._sessions.values()):
            if session.server is server:
                session.disconnect(now)
        self._end_steady_state()

    def _end_steady_state(self) -> None:
        if self._steady_state is not None:
            self._steady_state = -1, []  # This matches no state, so the next update is not skipped.

    def update(self, now: float) -> bool:
        """Update all sessions, and return whether the instance that holds the lock is connected to both leaders."""
        world = self._machines.world
        containers = [item for item in self._machines.containers.values() if _runs_clustered_northd(item)]
        state, previous, self._updated_at = (world.network.changes, containers), self._updated_at, now
        if self._steady_state is not None:
            if state == self._steady_state and world.network.fault_free:
                return True
            for session in chain.from_iterable(self._sessions.values()):
                session.heard_at = previous  # The skipped updates would have set this.
        running, is_steady = {}, world.size_model is None
        for container in containers:
            if container.is_paused:
                is_steady = False
                if container in self._sessions:
                    running[container] = self._sessions[container]
                continue
            nb, sb = running[container] = self._sessions.get(container) or self._open(container, now)
            nb.update(now, self.silence_timeout)
            sb.update(now, self.silence_timeout)
            is_steady = is_steady and nb.is_usable and sb.is_usable
        self._sessions = running
        self._update_queues(now)
        holder = self.find_holder()
        self.last_holder = holder or self.last_holder
        is_steady = is_steady and not any(queue.has_unresponsive_client for queue in self._queues.values())
        self._steady_state = state if is_steady and holder is not None else None
        return holder is not None and self._is_working(holder, now)

    def _is_working(self, holder: SimulatedContainer, now: float) -> bool:
        if holder not in self._sessions or holder.is_paused:
            return False
        nb, sb = self._sessions[holder]
        return nb.is_usable and sb.is_usable and self._has_recomputed(now, nb, sb)

    def _update_queues(self, now: float) -> None:
        requesting = {container: sb for container, (_, sb) in self._sessions.items() if not container.is_northd_paused}
        for sb in requesting.values():
            if sb.is_usable and sb.server is not None:
                self._get_queue(sb.target, sb.server)
        self._queues = {server: queue for server, queue in self._queues.items() if server.alive}
        for server, queue in self._queues.items():
            connected = [container for container, sb in requesting.items() if sb.server is server]
            queue.drop_closed(now, connected)
            responding = [item for item in connected if requesting[item].is_usable and not item.is_paused]
            queue.add(responding, self.last_holder)

    def _get_queue(self, host: SimulatedMachine, server: Process) -> LockQueue:
        """Return the queue of ``server``, which runs on ``host``. Create it for the first request."""
        if server not in self._queues:
            self._queues[server] = LockQueue(self._machines, host, self._lock_timeout)
        return self._queues[server]

    def _has_recomputed(self, now: float, nb: Session, sb: Session) -> bool:
        """Return whether the active instance has computed sb since it took over, reconnected or waited for sb."""
        model = self._machines.world.size_model
        active = sb, nb.connected_at, sb.connected_at
        if model is not None and active != self._active:
            self._recomputed_at = max(now, nb.synced_at, sb.synced_at) + model.recompute_seconds()
        if model is not None and sb.server is not None and sb.server.is_busy:
            self._recomputed_at = max(self._recomputed_at, now + model.catch_up_seconds())
        self._active = active
        return now >= self._recomputed_at

    def _open(self, container: SimulatedContainer, now: float) -> tuple[Session, Session]:
        return (
            Session(self._machines, container, Database.NB, now),
            Session(self._machines, container, Database.SB, now),
        )


def _runs_clustered_northd(container: SimulatedContainer) -> bool:
    """Return whether the container has a northd that connects to NODE_IPS, instead of to standalone local servers."""
    return container.northd and not container.has_exited and not container.machine.standalone_servers


def _is_listed(machine: SimulatedMachine, container: SimulatedContainer) -> bool:
    """Return whether the container's NODE_IPS has the machine's address. northd connects to no other address."""
    return machine.address in split_list(container.pod.env.get("NODE_IPS", ""))


class Northd:
    """All northd instances. The active one holds a lock in sb, and the others wait for that lock.

    An instance whose NODE_IPS lacks the nb leader can still hold the lock. It then copies nothing, and no other
    instance can take over.

    An instance that has lost a leader needs time to reconnect, and an unresponsive holder keeps the lock until its
    connection times out (:attr:`is_connected`). The simulated client counts no new rows in sb during that time. The
    rows are still sent without that delay, because the order of Raft messages determines how a saved schedule replays.
    """

    def __init__(self, machines: SimulatedRuntime, clock: SecondsClock, server_probe_interval: float) -> None:
        self._machines = machines
        self._clock = clock
        self._connections = NorthdConnections(machines, lock_timeout=2 * server_probe_interval)
        machines.on_northd_exit = self._connections.withdraw
        self.is_connected = False
        """Whether the active instance was connected to the leaders of nb and sb at the last poll."""
        self.probe_interval_ms: int | None = DEFAULT_PROBE_INTERVAL_MS
        """The option in NB_Global, or None if it is not set."""
        self._sent: dict[str, float] = {}
        self._done: set[str] = set()
        self._source: tuple[Process, int] | None = None
        self._idle = -1
        """The value of ``network.changes`` when nb last had no rows to copy. Polls are skipped until it changes."""
        self._cached_leaders: tuple[int, Leaders | None] = -1, None
        """The value of ``network.changes`` at the last search for the nb and sb leaders, and the result."""

    def run(self) -> None:
        """Poll nb now, and again every :data:`POLL_INTERVAL` seconds."""
        if self._idle != self._machines.world.network.changes:
            self._tick()
        self.is_connected = self._connections.update(self._clock.now())
        self._clock.call_after(POLL_INTERVAL, self.run)

    def is_active(self, container: SimulatedContainer) -> bool:
        """Return whether the northd of ``container`` reports that it holds the lock."""
        return self._connections.is_active(container)

    def set_probe_interval(self, milliseconds: int | None) -> None:
        """Change the probe interval of every instance. None selects the default."""
        self.probe_interval_ms = milliseconds
        interval = DEFAULT_PROBE_INTERVAL_MS if milliseconds is None else milliseconds
        self._connections.silence_timeout = _to_silence_timeout(interval)

    def drop_clients(self, server: Process) -> None:
        """Run ``ovsdb-server/reconnect`` on ``server``."""
        self._connections.drop_clients(server, self._clock.now())

    def control(self, machine: SimulatedMachine, command: str) -> Reply:
        """Run a control command, such as ``status`` or ``pause``, on the instance on ``machine``."""
        running = (item for item in self._machines.containers.values() if item.northd and not item.has_exited)
        container = next((item for item in running if item.machine is machine), None)
        if container is None or container.is_paused:
            return Reply(1, 'cannot connect to "ovn-northd"')
        match command:
            case "status" if container.is_northd_paused:
                return Reply(0, "Status: paused")
            case "status":
                return Reply(0, ACTIVE_STATUS if self.is_active(container) else "Status: standby")
            case "nb-connection-status" | "sb-connection-status":
                is_connected = self._connections.is_connected(container, Database(command[:2]))
                return Reply(0, "connected" if is_connected else NOT_CONNECTED)
            case "pause" | "resume":
                self._connections.set_paused(container, is_paused=command == "pause")
                return Reply(0, "")
        return Reply(2, f'"{command}" is not a valid command')

    def mark_copied(self, rows: Sequence[str]) -> None:
        """Mark these nb rows as already copied before the simulation started."""
        self._done.update(rows)

    def _can_use_lock(self, container: SimulatedContainer, sb: SimulatedMachine) -> bool:
        """Return whether the container's northd is running, and can reach the leader of sb on the machine ``sb``."""
        if container.has_exited or not container.northd or container.is_northd_paused:
            return False
        return _is_listed(sb, container) and self._machines.is_reachable(container.machine, sb)

    def _leaders(self) -> Leaders | None:
        """Return the leaders of nb and sb, or None if either database has no leader."""
        changes = self._machines.world.network.changes
        if self._cached_leaders[0] != changes:
            nb, sb = map(self._machines.find_leader, (Database.NB, Database.SB))
            self._cached_leaders = changes, (nb, sb) if nb is not None and sb is not None else None
        return self._cached_leaders[1]

    def _tick(self) -> None:
        source = self._machines.find_leader(Database.NB)
        if source is None or not (self._sent or self._source != (source[1], len(source[1].rows() or ()))):
            self._idle = self._machines.world.network.changes
            return
        leaders = self._leaders()
        if leaders is not None and self._can_copy_rows(leaders):
            (_, nb), (_, sb) = leaders
            for row in self._new_rows(nb):
                self._send(row, sb)

    def _can_copy_rows(self, leaders: Leaders) -> bool:
        """Return whether the instance that holds the lock can reach the nb leader.

        If the lock is free or its holder is unreachable, the result is that for the likely next holder.
        """
        (nb, _), (sb, _) = leaders
        connections = self._connections
        candidates = (*connections.list_queue(), connections.last_holder, *self._machines.containers.values())
        holder = next((item for item in candidates if item is not None and self._can_use_lock(item, sb)), None)
        return holder is not None and _is_listed(nb, holder) and self._machines.is_reachable(holder.machine, nb)

    def _new_rows(self, source: Process) -> list[str]:
        """Return the nb rows to send to sb: new rows, and rows whose confirmation has timed out."""
        rows = source.rows() or ()
        seen = self._source[1] if self._source is not None and self._source[0] is source else 0
        self._source = (source, len(rows))
        fresh = [row for row in rows[seen:] if row not in self._done]
        now = self._clock.now()
        overdue = [row for row, at in self._sent.items() if now - at > RESEND_TIMEOUT]
        return overdue + [row for row in fresh if row not in self._sent]

    def _send(self, row: str, sb: Process) -> None:
        self._sent[row] = self._clock.now()
        if row in (sb.rows() or ())[-50:]:
            self._confirm(row)
            return

        def done(committed: bool | None) -> None:
            if committed:
                self._confirm(row)

        sb.execute(row, done)

    def _confirm(self, row: str) -> None:
        self._sent.pop(row, None)
        self._done.add(row)
