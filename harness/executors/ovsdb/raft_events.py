"""Follows the files of real servers while these write: what is new since the last look, as events.

A file is held open, so that what a server still writes to one that was removed or replaced is read too.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

from fake_raft.file import Body, records, scan
from fake_raft.file_records import header_from
from fake_raft.process import Begun
from harness.cluster import DATABASES, Database
from harness.cluster.raft_events import RaftEvent, Rewritten, Source
from harness.executors.ovsdb.container_runtime import ContainerRuntime
from harness.executors.sim.raft_events import FACTS, begun


class Files:
    """The files of all nodes. Events of one file are in order; between files the order is not known."""

    def __init__(self, machines: ContainerRuntime) -> None:
        self._machines = machines
        self._followed: dict[tuple[str, Database], Followed] = {}

    def news(self, at: float) -> Iterator[RaftEvent]:
        """What came since the last call; ``at`` is now, in cluster seconds."""
        for node, host in self._machines.hosts.items():
            for database in DATABASES:
                if (node, database) not in self._followed:
                    self._followed[node, database] = Followed(database, node, host.file(database))
                yield from self._followed[node, database].news(at)

    def close(self) -> None:
        for followed in self._followed.values():
            followed.close()


class Followed:
    """One database of one node, whatever file lies there."""

    def __init__(self, database: Database, node: str, path: Path) -> None:
        self._database = database
        self._node = node
        self._path = path
        self._open: BinaryIO | None = None
        self._rest = b""
        self._source: Source | None = None

    def news(self, at: float) -> Iterator[RaftEvent]:
        """What came since the last call; the first time the whole file."""
        if self._open is not None:
            if os.fstat(self._open.fileno()).st_size < self._open.tell():
                self.close()  # before it has joined, the whole file is written anew
            else:
                for record in records(self._read()):
                    if (fact := FACTS[type(record)](record)) is not None and self._source is not None:
                        yield RaftEvent(at, self._source, fact)
        if self._replaced():
            yield from self._begin(at)

    def close(self) -> None:
        if self._open is not None:
            self._open.close()
        self._open, self._rest = None, b""

    def _replaced(self) -> bool:
        try:
            found = os.stat(self._path)
        except OSError:
            return False
        return self._open is None or os.fstat(self._open.fileno()).st_ino != found.st_ino

    def _read(self) -> list[Body]:
        """Whole records that were appended. Nothing after a damaged one is read, as servers do it too."""
        assert self._open is not None, "somebody has opened it"
        self._rest += self._open.read()
        found, damage = scan(self._rest)
        self._rest = self._rest[damage.offset :] if damage is not None else b""
        return found

    def _begin(self, at: float) -> Iterator[RaftEvent]:
        """Another file is there now: a new server's, or the same server's after a snapshot."""
        self.close()
        try:
            self._open = self._path.open("rb")
        except OSError:
            return
        try:
            first, *others = self._read()
            header = header_from(first.members)
        except ValueError:  # not complete yet, or not a clustered database
            self.close()
            return
        source = Source(self._database, self._node, header.sid)
        opened = begun(Begun(header, tuple(records(others))))
        again = source == self._source and not opened.joining
        self._source = source
        yield RaftEvent(at, source, Rewritten(opened.contents) if again else opened)
