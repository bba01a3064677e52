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

    An instance that has lost a leader needs time to reconnect (:attr:`is_connected`). The simulated client counts
    no new rows in sb during that time. The rows are still sent without that delay, because the order of Raft messages
    determines how a saved schedule replays.
    """

    def __init__(self, machines: SimulatedRuntime, clock: SecondsClock) -> None:
        self._machines = machines
        self._clock = clock
        self._connections = NorthdConnections(machines)
        self.is_connected = False
        """Whether the active instance was connected to the leaders of nb and sb at the last poll."""
        self._holder: SimulatedContainer | None = None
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
        self.is_connected = self._connections.update(self._clock.now(), self._holder)
        self._clock.call_after(POLL_INTERVAL, self.run)

    def active(self) -> SimulatedContainer | None:
        """Return the container whose northd holds the lock, or None."""
        leaders = self._leaders()
        if leaders is None:
            return None
        if self._holder is None or not self._can_hold_lock(self._holder, leaders):
            containers = self._machines.containers.values()
            self._holder = next((c for c in containers if self._can_hold_lock(c, leaders)), None)
        return self._holder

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
                is_active = self._connections.find_holder(self._holder) is container
                return Reply(0, ACTIVE_STATUS if is_active else "Status: standby")
            case "nb-connection-status" | "sb-connection-status":
                is_connected = self._connections.is_connected(container, Database(command[:2]))
                return Reply(0, "connected" if is_connected else NOT_CONNECTED)
            case "pause" | "resume":
                self._connections.set_paused(container, self._clock.now(), is_paused=command == "pause")
                self._holder = self._connections.find_holder(self._holder)
                return Reply(0, "")
        return Reply(2, f'"{command}" is not a valid command')

    def mark_copied(self, rows: Sequence[str]) -> None:
        """Mark these nb rows as already copied before the simulation started."""
        self._done.update(rows)

    def _can_hold_lock(self, container: SimulatedContainer, leaders: Leaders) -> bool:
        """Return whether the container's northd is running, lists the sb leader, and is not partitioned."""
        if container.has_exited or not container.northd or container.is_northd_paused:
            return False
        (nb, _), (sb, _) = leaders
        machine, reachable = container.machine, self._machines.is_reachable
        return _is_listed(sb, container) and reachable(machine, nb) and reachable(machine, sb)

    def _leaders(self) -> Leaders | None:
        """Return the leaders of nb and sb, or None if either database has no leader."""
        changes = self._machines.world.network.changes
        if self._cached_leaders[0] != changes:
            nb, sb = self._leader(Database.NB), self._leader(Database.SB)
            self._cached_leaders = changes, (nb, sb) if nb is not None and sb is not None else None
        return self._cached_leaders[1]

    def _leader(self, database: Database) -> tuple[SimulatedMachine, Process] | None:
        leader = None
        for machine in self._machines:
            server = machine.servers.get(database)
            if server is not None and server.is_leader and not server.paused:
                leader = (machine, server) if leader is None or server.term > leader[1].term else leader
        return leader

    def _tick(self) -> None:
        source = self._leader(Database.NB)
        if source is None or not (self._sent or self._source != (source[1], len(source[1].rows() or ()))):
            self._idle = self._machines.world.network.changes
            return
        leaders = self._leaders()
        if leaders is not None and self._can_copy_rows(leaders):
            (_, nb), (_, sb) = leaders
            for row in self._new_rows(nb):
                self._send(row, sb)

    def _can_copy_rows(self, leaders: Leaders) -> bool:
        """Return whether the active instance lists the nb leader.

        :meth:`active` ignores the back-off, so it can select an instance that has not reconnected to sb. The instance
        that has connected first holds the lock in that case, and also reports that it is active.
        """
        (nb, _), _ = leaders
        holder = self.active()
        if holder is not None and _is_listed(nb, holder):
            return True
        connected = self._connections.find_holder(holder)
        return connected is not None and self._can_hold_lock(connected, leaders) and _is_listed(nb, connected)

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
