"""A model of ovn-northd's effect on clients: the single active instance copies rows from nb to sb."""

from __future__ import annotations

from collections.abc import Sequence

from fake_raft import Process
from harness.cluster import Database
from harness.cluster.addresses import split_list
from harness.cluster.northd_lock import ACTIVE_STATUS, NOT_CONNECTED
from harness.executor import Reply
from harness.executors.sim._northd_connections import NorthdConnections
from harness.executors.sim.container_runtime import SimulatedRuntime
from harness.executors.sim.machine import SecondsClock, SimulatedMachine
from harness.executors.sim.ovn_central import SimulatedContainer

POLL_INTERVAL = 0.5
"""The interval between polls of nb, in seconds."""

RESEND_TIMEOUT = 5.0
"""The time after which a row that sb has not confirmed is sent again, in seconds. This is northd's probe interval."""


Leaders = tuple[tuple[SimulatedMachine, Process], tuple[SimulatedMachine, Process]]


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
