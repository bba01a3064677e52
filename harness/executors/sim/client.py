"""A simulated client that inserts marker rows into nb one at a time, and polls sb for northd's copies of them."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator

from fake_kube.runtime import Timer
from fake_raft import Process, at_rest
from harness.cluster import DATABASES, Database
from harness.cluster.client_history import History, Write
from harness.cluster.client_reads import MonotonicReads
from harness.executors.sim.container_runtime import ContainerRuntime
from harness.executors.sim.machine import SecondsClock

INTERVAL = 1.0
"""The delay between an acknowledgement and the next write, in seconds."""

RETRY = 0.5
"""The retry delay when no server is usable, and the interval between reads, in seconds."""

GIVES_UP_AFTER = 5.0
"""The timeout for a write, in seconds. A write that timed out may still be committed."""

RECENT = 20

AT_ONCE = 0.1
"""The maximum write latency of an idle, healthy cluster, in seconds."""

SHOWN_WITHIN = 1.5
"""The maximum time for a row to appear in sb in an idle cluster, in seconds. northd and the client each poll twice per
second.
"""

REST = 10.0
"""The maximum interval between real writes or reads of a client that skips them, in seconds."""


class SimulatedClient:
    """A simulated client with one write in flight at a time.

    ``addresses(database)`` returns the server addresses in the clients' OVN_DB_IPS. Its result is cached until the
    event count ``happened()`` changes. ``now`` returns the time in cluster seconds.

    If started with ``sparing``, the client skips writes and reads that are certain to succeed. That requires a
    reachable nb leader, idle servers with identical data, no network or disk fault, and no remaining random choices in
    the schedule. A skipped write counts as acknowledged (``History.rests``).
    """

    def __init__(
        self,
        machines: ContainerRuntime,
        clock: SecondsClock,
        now: Callable[[], float],
        addresses: Callable[[Database], tuple[str, ...]],
        happened: Callable[[], int],
    ) -> None:
        self._machines = machines
        self._clock = clock
        self._now = now
        self._addresses = addresses
        self._happened = happened
        self._listed: dict[Database, tuple[int, tuple[str, ...]]] = {}
        """The cached result of ``addresses`` for each database, with the event count at which it was read."""
        self._running = False
        self._started = 0.0
        self._stopped: float | None = None
        self._serial = 0
        self._nb: dict[str, tuple[float, float | None]] = {}
        self._sb: dict[str, tuple[float, float | None]] = {}
        self._unseen: dict[str, None] = {}
        self._unsought: list[str] = []
        """The rows in ``_unseen`` that have not yet been searched for in the latest read of sb."""
        self._rows: tuple[str, ...] = ()
        self._reads = {database: MonotonicReads(database) for database in DATABASES}
        self._timer: Timer | None = None
        self._current: str | None = None
        self._sparing = False
        self._rests: list[tuple[float, float]] = []
        self._asked = (-1, -1)
        """The server and Kubernetes event counts at the last check of whether the cluster is idle."""
        self._rested = False
        self._wrote = self._looked = 0.0
        self._took = self._shown = 0.0
        """The last write's latency in nb, and the further delay until its row appeared in sb, in seconds."""

    def start(self, *, sparing: bool = False) -> None:
        if self._running:
            return
        self._running, self._stopped = True, None
        self._sparing, self._asked = sparing, (-1, -1)
        self._rests.clear()
        self._nb.clear()
        self._sb.clear()
        self._unseen.clear()
        self._unsought.clear()
        self._reads = {database: MonotonicReads(database) for database in DATABASES}
        self._started = self._now()
        self._wrote = self._looked = self._started - REST
        self._write()
        self._read()

    def stop(self) -> History:
        if self._running:
            self._running = False
            self._stopped = self._now()
        return self.history()

    def history(self) -> History:
        stopped = self._stopped if self._stopped is not None else self._now()
        writes = [Write(Database.NB, row, at, ack) for row, (at, ack) in self._nb.items()]
        writes += [Write(Database.SB, row, at, ack) for row, (at, ack) in self._sb.items()]
        missed = tuple(regression for reads in self._reads.values() for regression in reads.regressions)
        in_order = tuple(sorted(writes, key=lambda w: (w.invoked, w.database.value)))
        return History(self._started, stopped, in_order, missed, tuple(self._rests))

    def _may_rest(self, since: float) -> bool:
        """Return whether the next write or read can be skipped. ``since`` is the time of the last real one.

        That time must be recent, and the cluster must be idle with no pending request, fault or random choice.
        """
        world = self._machines.world
        if not self._sparing or self._current is not None or not world.network.calm or world.hampered:
            return False
        return self._now() - since < REST and self._at_rest() and world.tape.is_happy

    def _as_usual(self) -> bool:
        """Return whether the last write had normal latency, and northd is copying rows on time."""
        # The first entry is the oldest.
        late = bool(self._unseen) and self._now() - self._sb[next(iter(self._unseen))][0] > SHOWN_WITHIN
        return self._took < AT_ONCE and self._shown <= SHOWN_WITHIN and not late

    def _at_rest(self) -> bool:
        changes, happened = self._machines.world.network.changes, self._happened()
        if changes != self._asked[0] or happened != self._asked[1]:
            self._asked = changes, happened
            # Only northd needs to reach the sb leader. Two leaders of one database could belong to different clusters.
            led = [[s for _, s in self._machines.servers(db) if s.is_leader] for db in DATABASES]
            self._rested = self._leader(Database.NB) is not None and all(
                len(leaders) == 1 and at_rest(leaders[0]) for leaders in led
            )
        return self._rested

    # -- nb -----------------------------------------------------------------------------------------------------

    def _write(self) -> None:
        if not self._running:
            return
        if self._may_rest(self._wrote) and self._as_usual():
            acknowledged = self._now() + self._took
            self._rests.append((acknowledged, acknowledged + self._shown))
            self._clock.post(self._took + INTERVAL, self._write)
            return
        server = self._leader(Database.NB)
        if server is None:
            self._clock.post(RETRY, self._write)
            return
        self._serial += 1
        row = f"m{self._serial}"
        self._wrote = now = self._now()
        self._current = row
        self._nb[row] = (now, None)
        self._timer = self._clock.call_later(GIVES_UP_AFTER, lambda: self._give_up(row))
        server.execute(row, lambda committed: self._answered(row, committed))

    def _answered(self, row: str, committed: bool | None) -> None:
        if not self._running or self._current != row:
            return
        if not committed:
            self._give_up(row)
            return
        now = self._now()
        self._nb[row] = (self._wrote, now)
        self._took = now - self._wrote
        self._sb[row] = (now, None)
        self._unseen[row] = None
        self._unsought.append(row)
        self._next(INTERVAL)

    def _give_up(self, row: str) -> None:
        if self._running and self._current == row:
            self._next(RETRY)

    def _next(self, delay: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._current = None
        self._clock.post(delay, self._write)

    # -- reading ------------------------------------------------------------------------------------------------

    def _read(self) -> None:
        if not self._running:
            return
        if self._unseen or not self._may_rest(self._looked):
            self._looked = self._now()
            self._look(Database.NB)
            rows = self._look(Database.SB)
            if rows and self._unseen:
                self._see(rows)
        self._clock.post(RETRY, self._read)

    def _see(self, rows: tuple[str, ...]) -> None:
        """Record which of the pending rows have appeared in sb.

        Search the newest rows first, because a match is almost always there. Never repeat a search in an unchanged
        result, because northd may be down for a long time.
        """
        sought = self._unsought if rows is self._rows else list(self._unseen)
        self._rows, self._unsought = rows, []
        if not sought:
            return
        now = self._now()
        last: Container[str] = rows[-RECENT:]
        if not all(row in last for row in sought):
            last = set(sought).intersection(rows)
        for row in [row for row in sought if row in last]:
            del self._unseen[row]
            at = self._sb[row][0]
            self._sb[row] = (at, now)
            self._shown = now - at

    def _look(self, database: Database) -> tuple[str, ...]:
        """Read all rows from any listed server that is reachable, connected, and not behind the previous read.

        This models ovn-controller, which reads from whichever server responds.
        """
        reads = self._reads[database]
        for server in self._reached(database):
            if server.connected and reads.fresh(server.index):
                if (rows := server.rows()) is not None:
                    reads.look(rows, server.index, self._now())
                return rows or ()
        return ()

    def _leader(self, database: Database) -> Process | None:
        """Return the reachable leader among the listed servers, or None. Write clients connect only to the leader."""
        return next((s for s in self._reached(database) if s.is_leader and s.connected), None)

    def _reached(self, database: Database) -> Iterator[Process]:
        happened = self._happened()
        if database not in self._listed or self._listed[database][0] != happened:
            self._listed[database] = happened, self._addresses(database)
        for address in self._listed[database][1]:
            machine = self._machines.at(address)
            if machine is None or not machine.powered or self._machines.isolated(machine):
                continue
            server = machine.server(database)
            if server is not None and not server.paused:
                yield server
