"""Tail the database files of real servers, and convert new records to Raft events.

Each file is kept open, so that a server's writes to a deleted or replaced file are read too.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

from fake_raft.file import RecordBody, parse_records, scan_records
from fake_raft.file_records import parse_header
from fake_raft.process import ProcessStarted
from harness.cluster import DATABASES, Database
from harness.cluster.raft_events import EventSource, FileRewritten, RaftEvent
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
