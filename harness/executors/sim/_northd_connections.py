"""A model of how each ovn-northd reconnects to the leaders of nb and sb.

The rules come from OVS: ``reconnect_disconnected`` in lib/reconnect.c, ``jsonrpc_session_reset_backoff`` in
lib/jsonrpc.c, and ``ovsdb_cs_force_reconnect`` in lib/ovsdb-cs.c.

The model is updated twice per second, so a leadership transfer is normally complete when ovn-northd notices it. A real
ovn-northd can use up its immediate attempts during that election, which costs another 1 to 3 s.

If the lab has a size, each new ovn-northd downloads both databases from their leaders, even while it is on standby.
After a reconnection, it only fetches the recent changes, but the active instance computes sb again.
"""

from __future__ import annotations

import hashlib
from itertools import chain
from math import inf

from fake_raft import Process
from harness.cluster import Database
from harness.cluster.addresses import split_list
from harness.executors.sim._northd_lock import LockQueue
from harness.executors.sim.container_runtime import SimulatedRuntime
from harness.executors.sim.machine import SimulatedMachine
from harness.executors.sim.ovn_central import SimulatedContainer

MIN_BACKOFF = 1.0
MAX_BACKOFF = 8.0

SILENCE_TIMEOUT = 10.0
"""The seconds after which ovn-northd disconnects from an unresponsive server. This is twice its probe interval."""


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

    def update(self, now: float) -> None:
        """Notice a lost leader, and make the connection attempts that are due."""
        if self.server is not None:
            self._check_connection(self.server, now)
        while self.server is None and self._addresses and self._next_attempt_at <= now:
            self._connect(now)
        if self._replied_at == inf and self.is_usable and self.server is not None and self._size_model is not None:
            self._replied_at = now + self._size_model.download(self.server, self._database)
            self.synced_at = self._replied_at + self._size_model.parse_seconds(self._database)

    def disconnect(self, now: float) -> None:
        """End the connection, and schedule the next attempt."""
        self.server, self.is_usable = None, False
        self._next_attempt_at = now + self._backoff.next_delay(was_established=True)

    def _check_connection(self, server: Process, now: float) -> None:
        responds = not server.paused and self._machines.is_reachable(self._source, self.target)
        self.is_usable = responds and server.alive and server.is_leader
        if self.is_usable:
            self.heard_at = now
        elif responds or now - self.heard_at >= SILENCE_TIMEOUT:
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


class NorthdConnections:
    """The sessions of all running ovn-northd instances, and their requests for the lock in sb."""

    def __init__(self, machines: SimulatedRuntime, lock_timeout: float) -> None:
        """``lock_timeout`` is the number of seconds for which an unresponsive instance keeps its request."""
        self._machines = machines
        self._lock_timeout = lock_timeout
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
        leader = self._machines.find_leader(Database.SB)
        if leader is None or container not in self._sessions or self.find_holder() is not container:
            return False
        _, sb = self._sessions[container]
        return sb.server is leader[1]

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
        containers = [item for item in self._machines.containers.values() if item.northd and not item.has_exited]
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
            nb.update(now)
            sb.update(now)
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
