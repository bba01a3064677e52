"""A test client that inserts numbered rows into nb, polls sb for northd's copies, and periodically reads all rows.

The client's threads run outside the nodes, and connect to the servers currently listed in OVN_DB_IPS. The writer
inserts one row at a time and requires the leader. Readers accept any server that has a leader, as ovn-controller does
(``ovsdb_idl_set_leader_only(..., false)`` in OVN's controller/ovn-controller.c).
"""

import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import ClassVar

from harness.cluster import DATABASES, Database
from harness.cluster.client_history import History, Write
from harness.cluster.client_reads import MonotonicReads
from harness.executors.ovsdb import jsonrpc
from harness.executors.ovsdb.clock import RealClock
from harness.executors.ovsdb.jsonrpc import insert_marker, read_markers, server_state

WRITE_INTERVAL = 1.0
"""The delay between an acknowledgement and the next write, in seconds on the scaled clock."""

RETRY_DELAY = 0.25
"""The retry delay when no server is usable, and the poll interval for sb, in seconds on the scaled clock."""

WRITE_TIMEOUT = 5.0
"""The timeout for a write, in seconds on the scaled clock. A write that timed out may still be committed."""

CONNECT_TIMEOUT = 2.0
"""The timeout after which an unresponsive address is skipped, in seconds on the scaled clock."""

MIN_TIMEOUT = 0.1
"""The minimum timeout in real seconds, regardless of the time scale."""

MAX_ROWS_PER_POLL = 50
"""The maximum number of rows that one poll of sb requests. The oldest pending rows come first."""

FULL_READ_INTERVAL = 10.0
"""The interval between full reads of both databases, in seconds on the scaled clock."""


class ServerConnection:
    """A connection to any server that has a leader. It switches servers if the current server loses its leader.

    ``fresh`` receives a server's log index, and returns False if the server is too far behind to be used.
    """

    requires_leader: ClassVar[bool] = False

    def __init__(
        self,
        database: Database,
        new_socket: Callable[[], socket.socket],
        addresses: Callable[[], tuple[str, ...]],
        scale: float,
        fresh: Callable[[int], bool] = lambda _index: True,
    ) -> None:
        self._database = database
        self._is_fresh = fresh
        self._new_socket = new_socket
        self._addresses = addresses
        self._timeout = max(MIN_TIMEOUT, CONNECT_TIMEOUT * scale)
        self._connection: jsonrpc.JsonRpcConnection | None = None
        self._address = ""

    def get(self) -> jsonrpc.JsonRpcConnection | None:
        """Return a connection to a usable server, or None if no listed server is usable."""
        addresses = self._addresses()
        if self._connection is not None and self._address in addresses and self._is_usable(self._connection):
            return self._connection
        self.drop()
        for address in addresses:
            try:
                connection = jsonrpc.connect_tcp(self._new_socket(), address, self._database.client_port, self._timeout)
            except OSError:
                continue
            if self._is_usable(connection):
                self._connection, self._address = connection, address
                return connection
            connection.close()
        return None

    def drop(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def _is_usable(self, connection: jsonrpc.JsonRpcConnection) -> bool:
        try:
            state = server_state(connection, self._database, self._timeout)
        except OSError, jsonrpc.Refused:
            return False
        if state is None or not state.connected or not self._is_fresh(state.index):
            return False
        return state.leader or not self.requires_leader


class LeaderConnection(ServerConnection):
    """A connection that accepts only the leader."""

    requires_leader = True


class ProcessClient:
    """A test client for real servers.

    Args:
        new_socket: Creates a socket that can reach the servers.
        listed: Returns the addresses that a database's clients currently use.
        now: Returns the cluster time.
        written: The highest existing row number. Numbering continues after it, because nb rejects duplicate names.
    """

    def __init__(
        self,
        new_socket: Callable[[], socket.socket],
        listed: Callable[[Database], tuple[str, ...]],
        now: Callable[[], float],
        clock: RealClock,
        written: int = 0,
    ) -> None:
        self._new_socket = new_socket
        self._client_addresses = listed
        self._now = now
        self._scale = clock.scale
        self._timeout = max(MIN_TIMEOUT, WRITE_TIMEOUT * clock.scale)
        self._on_error = clock.record_error
        self._lock = threading.Lock()
        self._stop_event = threading.Event()
        self._threads: list[threading.Thread] = []
        self._serial = written
        self._started = 0.0
        self._stopped: float | None = 0.0
        self._nb: dict[str, Write] = {}
        self._sb: dict[str, Write] = {}
        self._unseen: dict[str, None] = {}
        self._reads = {database: MonotonicReads(database) for database in DATABASES}

    def start(self, *, skips_idle_writes: bool = False) -> None:
        """Discard the recorded writes and start the client's threads. Row numbers continue where they left off.

        ``skips_idle_writes`` would allow the client to skip writes that are certain to succeed. It has no effect here,
        because that is never certain with real servers.
        """
        if self._stopped is None:
            return
        with self._lock:
            self._nb.clear()
            self._sb.clear()
            self._unseen.clear()
            self._reads = {database: MonotonicReads(database) for database in DATABASES}
            self._started, self._stopped = self._now(), None
        self._stop_event = threading.Event()
        self._threads = [
            threading.Thread(target=self._run_guarded, args=(work,), name=f"client {work.__name__}", daemon=True)
            for work in (self._write, self._read, self._read_all)
        ]
        for thread in self._threads:
            thread.start()

    def stop(self) -> History:
        if self._stopped is None:
            self._stop_event.set()
            for thread in self._threads:
                if thread.ident is not None:  # An interrupt may have prevented the thread from starting.
                    thread.join()
            self._stopped = self._now()
        return self.history()

    def write_now(self) -> None:
        """Do nothing, because this client sends a real write every second."""

    def reset_cluster_state(self) -> None:
        with self._lock:
            self._reads[Database.SB].reset()

    def history(self) -> History:
        with self._lock:
            writes = [*self._nb.values(), *self._sb.values()]
            regressions = tuple(regression for reads in self._reads.values() for regression in reads.regressions)
            stopped = self._stopped if self._stopped is not None else self._now()
        sorted_writes = tuple(sorted(writes, key=lambda w: (w.invoked, w.database.value)))
        return History(self._started, stopped, sorted_writes, regressions)

    def _run_guarded(self, work: Callable[[threading.Event], None]) -> None:
        try:
            work(self._stop_event)
        except BaseException as error:
            self._on_error(error)

    @contextmanager
    def _connection(self, database: Database, *, writes: bool = False) -> Iterator[ServerConnection]:
        """Yield a connection for writing or reading ``database``.

        If ``writes`` is true, only the leader is used. Otherwise, any server is used whose log index is at least that
        of the previous read.
        """
        where = database, self._new_socket, lambda: self._client_addresses(database), self._scale
        server = LeaderConnection(*where) if writes else ServerConnection(*where, self._reads[database].is_fresh)
        try:
            yield server
        finally:
            server.drop()

    # -- nb -----------------------------------------------------------------------------------------------------

    def _write(self, stop_event: threading.Event) -> None:
        with self._connection(Database.NB, writes=True) as leader:
            while not stop_event.is_set():
                connection = leader.get()
                written = connection is not None and self._write_one(connection)
                if not written:
                    leader.drop()
                stop_event.wait((WRITE_INTERVAL if written else RETRY_DELAY) * self._scale)

    def _write_one(self, connection: jsonrpc.JsonRpcConnection) -> bool:
        """Insert a row with a new name, and return whether the write was acknowledged."""
        self._serial += 1
        row = f"m{self._serial}"
        invoked = self._now()
        with self._lock:
            self._nb[row] = Write(Database.NB, row, invoked, None)
        try:
            insert_marker(connection, row, self._timeout)
        except OSError, jsonrpc.Refused:
            return False
        acknowledged = self._now()
        with self._lock:
            self._nb[row] = Write(Database.NB, row, invoked, acknowledged)
            self._sb[row] = Write(Database.SB, row, acknowledged, None)
            self._unseen[row] = None
        return True

    # -- sb -----------------------------------------------------------------------------------------------------

    def _read(self, stop_event: threading.Event) -> None:
        with self._connection(Database.SB) as server:
            while not stop_event.wait(RETRY_DELAY * self._scale):
                with self._lock:
                    unseen = list(self._unseen)[:MAX_ROWS_PER_POLL]
                connection = server.get() if unseen else None
                if connection is None:
                    continue
                try:
                    seen = read_markers(connection, Database.SB, self._timeout, unseen)
                except OSError, jsonrpc.Refused:
                    server.drop()
                    continue
                now = self._now()
                with self._lock:
                    for row in seen:
                        del self._unseen[row]
                        self._sb[row] = Write(Database.SB, row, self._sb[row].invoked, now)

    # -- all rows -----------------------------------------------------------------------------------------------

    def _read_all(self, stop_event: threading.Event) -> None:
        """Read all rows periodically. Like OVN's clients, skip servers that are behind an earlier read."""
        with self._connection(Database.NB) as nb, self._connection(Database.SB) as sb:
            while not stop_event.wait(FULL_READ_INTERVAL * self._scale):
                self._read_rows(Database.NB, nb)
                self._read_rows(Database.SB, sb)

    def _read_rows(self, database: Database, server: ServerConnection) -> None:
        connection = server.get()
        if connection is None:
            return
        try:
            rows = sorted(read_markers(connection, database, self._timeout))
            # Read the index after the rows, so that it is at least as new as they are.
            state = server_state(connection, database, self._timeout)
        except OSError, jsonrpc.Refused:
            server.drop()
            return
        if state is not None:
            with self._lock:
                self._reads[database].record_read(rows, state.index, self._now())
