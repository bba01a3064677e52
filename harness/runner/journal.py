"""The journal of a run. Each event is one JSON line, which is synced to disk before the run continues.

The journal is for operators and reports. A resumed run decides its steps from the cluster's state, not from the
journal.
"""

import io
import json
import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Protocol

from harness.migrations import upgrade_journal
from harness.util import files, limits
from harness.util.files import read_bounded
from harness.util.output_files import encode_output


class Journal(Protocol):
    def record(self, event: str, **values: Any) -> None:
        """Write one event with its values (JSON types)."""


class FileJournal:
    """Appends timestamped JSON lines to a file. :meth:`record` syncs each line, and raises OSError on failure.

    ``run_fields`` holds additional fields for the ``run`` event, such as the command, the nodes and the plan. Data that
    could not be written is buffered and written before the next line, so later lines never follow a partial one.

    If the callback ``complain`` is given, write errors are not raised once the first step has started, so that they
    cannot stop a change. Instead, ``complain`` receives the first error of each series of failed writes.
    """

    def __init__(self, path: Path, complain: Callable[[OSError], None] | None = None) -> None:
        self.path = path
        self._on_error = complain
        self._has_started = self._failing = False
        self.run_fields: dict[str, Any] = {}
        self._is_new = not os.path.lexists(path)
        self._file = files.open_private(path, os.O_RDWR | os.O_APPEND)
        self._unwritten = b""
        with suppress(OSError):  # The file may be empty, or not a regular file.
            if os.pread(self._file, 1, os.fstat(self._file).st_size - 1) != b"\n":
                self._unwritten = b"\n"  # End the partial line that a killed run or a full disk left.

    @property
    def unwritten_lines(self) -> tuple[str, ...]:
        """The buffered lines that could not be written to the file."""
        return tuple(self._unwritten.decode(errors="replace").splitlines())

    def record(self, event: str, **values: Any) -> None:
        now = datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        try:
            self._write({"event": event, "time": now, **(self.run_fields if event == "run" else {}), **values})
            os.fsync(self._file)
            self._failing = False
        except OSError as error:
            if self._on_error is None or not self._has_started:
                self._unwritten = b"" if self._on_error else self._unwritten
                self._failing = True
                raise
            if not self._failing:
                self._on_error(error)
            self._failing = True
        self._has_started = self._has_started or event == "step"

    def record_without_timestamp(self, event: str, **values: Any) -> None:
        """Write an event for reports, without a timestamp. Unlike :meth:`record`, do not sync or raise OSError."""
        with suppress(OSError):
            self._write({"event": event, **values})

    def _write(self, values: Mapping[str, Any]) -> None:
        self._unwritten += encode_output(json.dumps(values, ensure_ascii=False)) + b"\n"
        while self._unwritten:
            self._unwritten = self._unwritten[os.write(self._file, self._unwritten) :]

    def close(self) -> None:
        if self._file >= 0:
            # A full disk can refuse the first line. The empty file would look like a damaged journal.
            if self._is_new and self._failing and not os.fstat(self._file).st_size:
                with suppress(OSError):
                    self.path.unlink()
            os.close(self._file)
            self._file = -1

    def __enter__(self) -> FileJournal:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def read(path: Path) -> tuple[list[dict[str, Any]], int]:
    """Return the events in a journal, and the number of truncated or invalid lines.

    Raises OSError if the file cannot be read, and :class:`harness.errors.BadInput` if it is too large.
    """
    events, invalid_lines = [], 0
    for line in io.BytesIO(read_bounded(path, limits.JOURNAL)):
        try:
            event = json.loads(line)
        except ValueError, RecursionError:
            event = None
        if isinstance(event, dict) and isinstance(event.get("event"), str):
            events.append(event)
        elif line.strip():
            invalid_lines += 1
    return upgrade_journal(events), invalid_lines
