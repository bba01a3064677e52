"""The journal of a run: one JSON line for each event, synced before the run goes on.

It is for people and reports. A run that starts again decides from the cluster, never from the journal.
"""

from __future__ import annotations

import io
import json
import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Protocol

from harness.util import private_files
from harness.util.bounded_read import MIB, read_bounded

MAX_JOURNAL_BYTES = 256 * MIB


class Journal(Protocol):
    def record(self, event: str, **values: Any) -> None:
        """Write one event with its values (JSON types)."""


class MemoryJournal:
    """Keeps events in a list, for tests."""

    def __init__(self) -> None:
        self.events: list[dict[str, Any]] = []

    def record(self, event: str, **values: Any) -> None:
        self.events.append({"event": event, **values})


class FileJournal:
    """Appends JSON lines to a file, with the clock's time. Each is on disk when :meth:`record` returns, which raises
    OSError if it can't be.

    ``about`` is what the line of a run's beginning says besides: the command, the nodes, the plan. What could not be
    written is kept and written before the next line: a line is in the file whole, or not at all. With
    ``complain``, which hears of it once, a run that has begun its steps goes on while the file can't be written.
    """

    def __init__(self, path: Path, complain: Callable[[OSError], None] | None = None) -> None:
        self.path = path
        self._tell = complain
        self._begun = self._failing = False
        self.about: dict[str, Any] = {}
        self._file = private_files.opened(path, os.O_RDWR | os.O_APPEND)
        self._late = b""
        with suppress(OSError):  # it is empty, or no regular file
            if os.pread(self._file, 1, os.fstat(self._file).st_size - 1) != b"\n":
                self._late = b"\n"  # the run that wrote the last line was killed, or the disk was full

    @property
    def missing(self) -> tuple[str, ...]:
        """Lines that are not in the file."""
        return tuple(self._late.decode(errors="replace").splitlines())

    def record(self, event: str, **values: Any) -> None:
        now = datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        try:
            self._write({"event": event, "time": now, **(self.about if event == "run" else {}), **values})
            os.fsync(self._file)
            self._failing = False
        except OSError as error:
            if self._tell is None or not self._begun:
                self._late = b"" if self._tell else self._late
                raise
            if not self._failing:
                self._tell(error)
            self._failing = True
        self._begun = self._begun or event == "step"

    def note(self, event: str, **values: Any) -> None:
        """Like :meth:`record`, for what a report is drawn from: it may be lost with the machine, and never raises."""
        with suppress(OSError):
            self._write({"event": event, **values})

    def _write(self, values: Mapping[str, Any]) -> None:
        self._late += json.dumps(values, ensure_ascii=False).encode() + b"\n"
        while self._late:
            self._late = self._late[os.write(self._file, self._late) :]

    def close(self) -> None:
        if self._file >= 0:
            os.close(self._file)
            self._file = -1

    def __enter__(self) -> FileJournal:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def read(path: Path) -> tuple[list[dict[str, Any]], int]:
    """Return the events in a journal of any release, and the number of truncated or invalid lines.

    Raises OSError if the file cannot be read, and :class:`harness.errors.BadInput` if it is too large.
    """
    events, broken = [], 0
    for line in io.BytesIO(read_bounded(path, MAX_JOURNAL_BYTES, "a journal")):
        try:
            event = json.loads(line)
        except (ValueError, RecursionError):
            event = None
        if isinstance(event, dict) and isinstance(event.get("event"), str):
            events.append(event)
        elif line.strip():
            broken += 1
    return events, broken
