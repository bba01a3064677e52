"""Observe real servers: convert the new records in their database files to Raft events, and record their quorum.

Each file is kept open, so that a server's writes to a deleted or replaced file are read too.

The quorum is recorded whenever a server stops, and whenever the statuses are read.
"""

import os
import subprocess
import threading
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import BinaryIO

from fake_raft.file import RecordBody, parse_records, scan_records
from fake_raft.file_records import parse_header
from fake_raft.process import ProcessStarted
from harness.cluster import DATABASES, Database, Report
from harness.cluster.raft_events import EventSource, FileRewritten, RaftEvent
from harness.cluster.runs.quorum import QuorumLog, QuorumReader
from harness.executors.ovsdb.container_runtime import ProcessRuntime
from harness.executors.sim.raft_events import FACT_CONVERTERS, to_opened_event


class ClusterFileReader:
    """A reader for all nodes' database files. Events are ordered within a file, but not across files."""

    def __init__(self, machines: ProcessRuntime) -> None:
        self._machines = machines
        self._readers: dict[tuple[str, Database], DatabaseFileReader] = {}

    def read_events(self, at: float) -> Iterator[RaftEvent]:
        """Yield the events since the last call. ``at`` is the current time on the executor's clock."""
        for node, host in self._machines.hosts.items():
            for database in DATABASES:
                if (node, database) not in self._readers:
                    self._readers[node, database] = DatabaseFileReader(database, node, host.database_path(database))
                yield from self._readers[node, database].read_events(at)

    def close(self) -> None:
        for reader in self._readers.values():
            reader.close()


class DatabaseFileReader:
    """A reader for one database on one node. It follows the path when the file is replaced."""

    def __init__(self, database: Database, node: str, path: Path) -> None:
        self._database = database
        self._node = node
        self._path = path
        self._file: BinaryIO | None = None
        self._unparsed = b""
        self._source: EventSource | None = None

    def read_events(self, at: float) -> Iterator[RaftEvent]:
        """Yield the events since the last call. The first call reads the whole file."""
        if self._file is not None:
            if os.fstat(self._file.fileno()).st_size < self._file.tell():
                # The file shrank, so read it from the start. A server that has not yet joined rewrites its whole file.
                self.close()
            else:
                for record in parse_records(self._read()):
                    if (fact := FACT_CONVERTERS[type(record)](record)) is not None and self._source is not None:
                        yield RaftEvent(at, self._source, fact)
        if self._is_replaced():
            yield from self._reopen(at)

    def close(self) -> None:
        if self._file is not None:
            self._file.close()
        self._file, self._unparsed = None, b""

    def _is_replaced(self) -> bool:
        try:
            stat = os.stat(self._path)
        except OSError:
            return False
        return self._file is None or os.fstat(self._file.fileno()).st_ino != stat.st_ino

    def _read(self) -> list[RecordBody]:
        """Return the complete records appended since the last read. Like a server, stop at a damaged record."""
        assert self._file is not None, "the file must be open"
        self._unparsed += self._file.read()
        bodies, damage = scan_records(self._unparsed)
        self._unparsed = self._unparsed[damage.offset :] if damage is not None else b""
        return bodies

    def _reopen(self, at: float) -> Iterator[RaftEvent]:
        """Open the file that is now at the path. It belongs to a new server, or to the same server after a snapshot."""
        self.close()
        try:
            self._file = self._path.open("rb")
        except OSError:
            return
        try:
            first, *others = self._read()
            header = parse_header(first.members)
        except ValueError:  # The file is still incomplete, or is not a clustered database.
            self.close()
            return
        source = EventSource(self._database, self._node, header.sid)
        opened = to_opened_event(ProcessStarted(header, tuple(parse_records(others))))
        is_same_server = source == self._source and not opened.joining
        self._source = source
        yield RaftEvent(at, source, FileRewritten(opened.contents) if is_same_server else opened)


class QuorumWatcher:
    """The last status of each server process, combined with whether that process is still running.

    A stop takes effect immediately, so no outage can start and end between two polls. A start or a configuration change
    takes effect with the next status. ``now`` returns the time on the executor's clock.
    """

    def __init__(self, machines: ProcessRuntime, now: Callable[[], float]) -> None:
        self._machines = machines
        self._now = now
        self._log = QuorumLog()
        self._lock = threading.Lock()
        self._reports: dict[tuple[str, Database], tuple[subprocess.Popen[bytes], Report]] = {}
        for machine in machines.hosts.values():
            machine.on_process_change = self.update

    def running_servers(self) -> list[tuple[Database, str]]:
        """Return the database and the node of each server process that is neither dead nor paused."""
        return [
            (database, node)
            for database in DATABASES
            for node in self._machines.hosts
            if self._find_running_process(node, database) is not None
        ]

    def update(self, reports: Iterable[Report] = ()) -> None:
        """Record the current quorum, given the new statuses in ``reports``. Any thread may call this."""
        with self._lock:
            for report in reports:
                if report.query_failed:
                    continue  # The previous status stays valid for as long as its process runs.
                if (process := self._find_running_process(report.node, report.database)) is not None:
                    self._reports[report.node, report.database] = process, report
            for database in DATABASES:
                current = [
                    report
                    for process, report in self._reports.values()
                    if report.database is database and process is self._find_running_process(report.node, database)
                ]
                self._log.record(self._now(), database, current)

    def open_reader(self) -> QuorumReader:
        with self._lock:
            return self._log.open_reader(self._now())

    def _find_running_process(self, node: str, database: Database) -> subprocess.Popen[bytes] | None:
        return self._machines.hosts[node].find_running_server(database)
