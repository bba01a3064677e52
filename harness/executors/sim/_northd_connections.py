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
from itertools import chain, count
from math import inf

from fake_raft import Process
from harness.cluster import Database
from harness.cluster.addresses import split_list
from harness.executors.sim.container_runtime import SimulatedRuntime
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
        self.lock_request = now, 0
        """The time of the request for the lock in sb, and a number that orders the requests made at that time."""
        self.is_usable = False
        """Whether the session is connected to a leader that responds."""
        self._machines = machines
        self._source = container.machine
        self._target = container.machine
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

    def _check_connection(self, server: Process, now: float) -> None:
        responds = not server.paused and self._machines.is_reachable(self._source, self._target)
        self.is_usable = responds and server.alive and server.is_leader
        if self.is_usable:
            self.heard_at = now
        elif responds or now - self.heard_at >= SILENCE_TIMEOUT:
            if responds and server.alive:
                self._backoff.reset()
            elif now < self._replied_at:
                self._replied_at = inf  # The server failed during the download.
            self.server = None
            self._next_attempt_at = now + self._backoff.next_delay(was_established=True)

    def _connect(self, now: float) -> None:
        target = self._machines.find_by_address(self._addresses[self._attempts % len(self._addresses)])
        self._attempts += 1
        if target is None or not self._machines.is_reachable(self._source, target):
            self._next_attempt_at += max(MIN_BACKOFF, self._backoff.delay)  # The attempt times out.
        elif (server := target.server(self._database)) is not None and (server.is_leader or server.paused):
            # The kernel accepts connections for a paused process, so the session waits for its response.
            self.server, self._target, self.is_usable = server, target, not server.paused
            self.connected_at = self.heard_at = now
            self.lock_request = now, 0
            return
        self._next_attempt_at += self._backoff.next_delay()


class NorthdConnections:
    """The sessions of all running ovn-northd instances."""

    def __init__(self, machines: SimulatedRuntime) -> None:
        self._machines = machines
        self._sessions: dict[SimulatedContainer, tuple[Session, Session]] = {}
        self._active: tuple[Session, float, float] | None = None
        """The sb session of the last active instance, and the times at which it connected to nb and to sb."""
        self._recomputed_at = 0.0
        self._steady_state: tuple[int, list[SimulatedContainer]] | None = None
        """The value of ``network.changes`` and the running instances, if all sessions were usable last time."""
        self._updated_at = 0.0
        self._request_numbers = count(1)

    def find_holder(self, preferred: SimulatedContainer | None) -> SimulatedContainer | None:
        """Return the instance that first requested the lock from the leader of sb. ``preferred`` wins a tie."""
        ranks = {
            container: (sb.lock_request, container is not preferred)
            for container, (_, sb) in self._sessions.items()
            if sb.is_usable and not container.is_northd_paused
        }
        return min(ranks, key=ranks.__getitem__, default=None)

    def is_connected(self, container: SimulatedContainer, database: Database) -> bool:
        """Return whether the instance has a connection to ``database``. The server may be unresponsive."""
        if container not in self._sessions:
            return False
        nb, sb = self._sessions[container]
        return (nb if database is Database.NB else sb).server is not None

    def set_paused(self, container: SimulatedContainer, now: float, *, is_paused: bool) -> None:
        """Withdraw or repeat an instance's request for the lock. A paused instance keeps its connections."""
        if container.is_northd_paused and not is_paused and container in self._sessions:
            _, sb = self._sessions[container]
            sb.lock_request = now, next(self._request_numbers)
        container.is_northd_paused = is_paused
        if self._steady_state is not None:
            self._steady_state = -1, []  # This matches no state, so the next update is not skipped.

    def update(self, now: float, preferred: SimulatedContainer | None) -> bool:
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
                continue
            nb, sb = running[container] = self._sessions.get(container) or self._open(container, now)
            nb.update(now)
            sb.update(now)
            is_steady = is_steady and nb.is_usable and sb.is_usable
        self._sessions = running
        holder = self.find_holder(preferred)
        self._steady_state = state if is_steady and holder is not None else None
        if holder is None:
            return False
        nb, sb = running[holder]
        return nb.is_usable and self._has_recomputed(now, nb, sb)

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
