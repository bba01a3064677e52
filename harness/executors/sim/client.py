"""A simulated client that inserts numbered rows into nb one at a time, and polls sb for northd's copies of them."""

from collections.abc import Callable, Container, Iterator
from dataclasses import replace
from functools import partial
from math import inf

from fake_kube.runtime import Timer
from fake_raft import Process, is_idle_leader
from fake_raft.clients import CommitCallback
from harness.cluster import DATABASES, Database
from harness.cluster.client_history import History, Write
from harness.cluster.client_reads import MonotonicReads
from harness.executors.sim.container_runtime import SimulatedRuntime
from harness.executors.sim.machine import SecondsClock
from harness.executors.sim.pod_network_watch import PodNetworkWatch

WRITE_INTERVAL = 1.0
"""The delay between an acknowledgement and the next write, in seconds."""

RETRY_DELAY = 0.5
"""The retry delay when no server is usable, and the interval between reads, in seconds."""

WRITE_TIMEOUT = 5.0
"""The timeout for a write, in seconds. A write that timed out may still be committed."""

RECENT_ROWS = 20

MAX_IDLE_LATENCY = 0.1
"""The maximum write latency of an idle, healthy cluster, in seconds."""

MAX_SB_DELAY = 1.5
"""The maximum time for a row to appear in sb in an idle cluster, in seconds. northd and the client each poll twice per
second.
"""

MAX_SKIP_INTERVAL = 10.0
"""The longest time for which the client may skip writes or reads in an idle cluster, in seconds."""


def _delay_sb(history: History, outages: list[tuple[float, float]]) -> History:
    """Return ``history`` with each arrival in sb during one of the ``outages`` postponed to the end of that outage."""

    def postpone(at: float) -> float:
        for start, end in outages:
            if start <= at < end:
                return end
        return at

    writes = []
    for write in history.writes:
        seen = write.acknowledged
        if write.database is Database.SB and seen is not None and (at := postpone(seen)) != seen:
            writes.append(Write(Database.SB, write.row, write.invoked, at if at < inf else None))
        else:
            writes.append(write)
    rests = tuple((in_nb, postpone(in_sb)) for in_nb, in_sb in history.rests)
    return replace(history, writes=tuple(writes), rests=rests, undelayed=history)


class SimulatedClient:
    """A simulated client with one write in flight at a time.

    ``addresses(database)`` returns the server addresses in the clients' OVN_DB_IPS. Its result is cached until
    ``happened()``, which returns the number of Kubernetes events, changes. ``now`` returns the simulated time.
    A row that reaches sb while ``is_northd_connected()`` is false counts as seen when that becomes true again.

    If started with ``skips_idle_writes``, the client saves CPU time by skipping writes and reads that are certain to
    succeed. That requires a reachable nb leader, idle servers with identical data, no network or disk fault, and no
    remaining random delays in the schedule. A skipped write counts as acknowledged (``History.rests``).
    """

    def __init__(
        self,
        machines: SimulatedRuntime,
        clock: SecondsClock,
        now: Callable[[], float],
        addresses: Callable[[Database], tuple[str, ...]],
        happened: Callable[[], int],
        is_northd_connected: Callable[[], bool],
        watch: PodNetworkWatch,
    ) -> None:
        self._watch = watch
        self._is_northd_connected = is_northd_connected
        self._northd_outages: list[tuple[float, float]] = []
        """The periods in which ovn-northd was not connected. The last one ends at infinity until it has reconnected."""
        self._machines = machines
        self._clock = clock
        self._now = now
        self._addresses = addresses
        self._event_count = happened
        self._address_cache: dict[Database, tuple[int, tuple[str, ...]]] = {}
        """The cached result of ``addresses`` for each database, with the event count at which it was read."""
        self._running = False
        self._started = 0.0
        self._stopped: float | None = None
        self._serial = 0
        self._nb: dict[str, tuple[float, float | None]] = {}
        self._sb: dict[str, tuple[float, float | None]] = {}
        self._unseen: dict[str, None] = {}
        self._unsearched: list[str] = []
        """The rows that were acknowledged in nb since sb was last searched for northd's copies."""
        self._rows: tuple[str, ...] = ()
        self._reads = {database: MonotonicReads(database) for database in DATABASES}
        self._timer: Timer | None = None
        self._current: str | None = None
        self._skips_when_idle = False
        self._retries_writes = False
        self._is_retrying = False
        self._pending: tuple[Process, CommitCallback] | None = None
        """The server and the callback of the last insert that was sent."""
        self._skipped_writes: list[tuple[float, float]] = []
        self._idle_checked_at = (-1, -1)
        """The server and Kubernetes event counts at the last check of whether the cluster is idle."""
        self._was_idle = False
        self._last_write_at = self._last_read_at = 0.0
        self._nb_latency = self._sb_delay = 0.0
        """The last write's latency in nb, and the further delay until its row appeared in sb, in seconds."""

    def start(self, *, skips_idle_writes: bool = False) -> None:
        if self._running:
            return
        self._running, self._stopped = True, None
        self._skips_when_idle, self._idle_checked_at = skips_idle_writes, (-1, -1)
        self._retries_writes = self._is_retrying = False
        self._skipped_writes.clear()
        self._northd_outages.clear()
        self._watch.start()
        self._nb.clear()
        self._sb.clear()
        self._unseen.clear()
        self._unsearched.clear()
        self._reads = {database: MonotonicReads(database) for database in DATABASES}
        self._started = self._now()
        self._last_write_at = self._last_read_at = self._started - MAX_SKIP_INTERVAL
        self._write()
        self._read()

    def enable_retries(self) -> None:
        """Retry each failed insert with the same row name, as kube-ovn-controller does, until the next start.

        By default, the client continues with a new name.
        """
        self._retries_writes = True

    def write_now(self) -> None:
        self._skips_when_idle = False

    def reset_cluster_state(self) -> None:
        self._reads[Database.SB].reset()

    def stop(self) -> History:
        if self._running:
            self._running = False
            self._stopped = self._now()
        return self.history()

    def history(self) -> History:
        stopped = self._stopped if self._stopped is not None else self._now()
        writes = [Write(Database.NB, row, at, ack) for row, (at, ack) in self._nb.items()]
        writes += [Write(Database.SB, row, at, ack) for row, (at, ack) in self._sb.items()]
        regressions = tuple(regression for reads in self._reads.values() for regression in reads.regressions)
        sorted_writes = tuple(sorted(writes, key=lambda w: (w.invoked, w.database.value)))
        rests, blockages = tuple(self._skipped_writes), self._watch.list_blockages()
        history = History(self._started, stopped, sorted_writes, regressions, rests, blockages=blockages)
        return _delay_sb(history, self._northd_outages) if self._northd_outages else history

    def _can_skip(self, since: float) -> bool:
        """Return whether the next write or read can be skipped. ``since`` is the time of the last real one.

        That time must be recent, and the cluster must be idle with no pending request, fault or random choice.
        """
        world = self._machines.world
        if not self._skips_when_idle or self._current is not None or not world.network.fault_free or world.hampered:
            return False
        return self._now() - since < MAX_SKIP_INTERVAL and self._is_cluster_idle() and world.tape.is_fault_free

    def _can_reach_sb(self) -> bool:
        """Return whether ovn-northd would copy a row to sb now, and the client could read it there."""
        return self._is_northd_connected() and any(server.connected for server in self._reachable_servers(Database.SB))

    def _has_normal_latency(self) -> bool:
        """Return whether the last write had normal latency, and northd is copying rows on time."""
        # _unseen is in insertion order, so its first row has waited the longest for northd to copy it.
        is_overdue = bool(self._unseen) and self._now() - self._sb[next(iter(self._unseen))][0] > MAX_SB_DELAY
        return self._nb_latency < MAX_IDLE_LATENCY and self._sb_delay <= MAX_SB_DELAY and not is_overdue

    def _is_cluster_idle(self) -> bool:
        changes, event_count = self._machines.world.network.changes, self._event_count()
        if changes != self._idle_checked_at[0] or event_count != self._idle_checked_at[1]:
            self._idle_checked_at = changes, event_count
            # The client must reach the nb leader, but not the sb leader, to which only northd writes. Each database
            # must have exactly one leader, because two leaders could belong to different clusters.
            leaders_by_db = [[s for _, s in self._machines.servers(db) if s.is_leader] for db in DATABASES]
            self._was_idle = self._leader(Database.NB) in leaders_by_db[0] and all(
                len(leaders) == 1 and is_idle_leader(leaders[0]) for leaders in leaders_by_db
            )
        return self._was_idle

    # -- nb -----------------------------------------------------------------------------------------------------

    def _write(self) -> None:
        if not self._running:
            return
        if self._can_skip(self._last_write_at) and self._has_normal_latency() and self._can_reach_sb():
            acknowledged = self._now() + self._nb_latency
            self._skipped_writes.append((acknowledged, acknowledged + self._sb_delay))
            self._clock.call_after(self._nb_latency + WRITE_INTERVAL, self._write)
            return
        server = self._leader(Database.NB)
        if server is None:
            self._clock.call_after(RETRY_DELAY, self._write)
            return
        if not self._is_retrying:
            self._serial += 1
            self._last_write_at = self._now()
        self._current = row = f"m{self._serial}"
        self._nb[row] = (self._last_write_at, None)
        self._timer = self._clock.call_later(WRITE_TIMEOUT, lambda: self._give_up(row))
        if self._is_retrying and row in (server.rows() or ()):
            self._on_write_result(row, True)  # The unique index rejects the retry, so the first attempt was committed.
            return
        done = partial(self._on_write_result, row)
        self._pending = server, done
        server.execute(row, done)

    def _on_write_result(self, row: str, committed: bool | None) -> None:
        if not self._running or self._current != row:
            return
        if not committed:
            self._give_up(row)
            return
        now = self._now()
        self._is_retrying = False
        self._nb[row] = (self._last_write_at, now)
        self._nb_latency = now - self._last_write_at
        self._sb[row] = (now, None)
        self._unseen[row] = None
        self._unsearched.append(row)
        self._schedule_write(WRITE_INTERVAL)

    def _give_up(self, row: str) -> None:
        if self._running and self._current == row:
            if self._retries_writes and self._pending is not None:
                server, done = self._pending
                server.disconnect_client(done)  # Otherwise, that server would also retry the insert.
                self._is_retrying = True
            self._schedule_write(RETRY_DELAY)

    def _schedule_write(self, delay: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._current = None
        self._clock.call_after(delay, self._write)

    # -- reading ------------------------------------------------------------------------------------------------

    def _read(self) -> None:
        if not self._running:
            return
        self._track_northd()
        self._watch.update(self._now())
        if self._unseen or not self._can_skip(self._last_read_at):
            self._last_read_at = self._now()
            self._read_rows(Database.NB)
            rows = self._read_rows(Database.SB)
            if rows and self._unseen:
                self._record_visible_rows(rows)
        self._clock.call_after(RETRY_DELAY, self._read)

    def _track_northd(self) -> None:
        outages = self._northd_outages
        was_connected = not outages or outages[-1][1] < inf
        if self._is_northd_connected() == was_connected:
            return
        if was_connected:
            outages.append((self._now(), inf))
        else:
            outages[-1] = outages[-1][0], self._now()

    def _record_visible_rows(self, rows: tuple[str, ...]) -> None:
        """Record the time at which each acknowledged nb row first appears in ``rows``, the current contents of sb.

        Search the newest rows first, because a match is almost always there. If sb has not changed, search only for
        newly written rows. Without that, a long northd outage would repeat the same search at every read.
        """
        pending = self._unsearched if rows is self._rows else list(self._unseen)
        self._rows, self._unsearched = rows, []
        if not pending:
            return
        now = self._now()
        last: Container[str] = rows[-RECENT_ROWS:]
        if not all(row in last for row in pending):
            last = set(pending).intersection(rows)
        for row in [row for row in pending if row in last]:
            del self._unseen[row]
            at = self._sb[row][0]
            self._sb[row] = (at, now)
            self._sb_delay = now - at

    def _read_rows(self, database: Database) -> tuple[str, ...]:
        """Read all rows from any listed server that is reachable, connected, and not behind the previous read.

        This models ovn-controller, which reads from whichever server responds.
        """
        reads = self._reads[database]
        for server in self._reachable_servers(database):
            if server.connected and reads.is_fresh(server.index):
                if (rows := server.rows()) is not None:
                    reads.record_read(rows, server.index, self._now())
                return rows or ()
        return ()

    def _leader(self, database: Database) -> Process | None:
        """Return the reachable leader among the listed servers, or None. Write clients connect only to the leader."""
        return next((s for s in self._reachable_servers(database) if s.is_leader and s.connected), None)

    def _reachable_servers(self, database: Database) -> Iterator[Process]:
        event_count = self._event_count()
        if database not in self._address_cache or self._address_cache[database][0] != event_count:
            self._address_cache[database] = event_count, self._addresses(database)
        for address in self._address_cache[database][1]:
            machine = self._machines.find_by_address(address)
            if machine is None or not machine.powered or self._machines.is_isolated(machine):
                continue
            server = machine.listening_server(database)
            if server is not None and not server.paused:
                yield server
