"""Load standalone database files with ovsdb-tool, to find out which of their records OVSDB accepts.

OVSDB stops loading a file at the first transaction that violates a constraint, and reports no error. Intact checksums
and a successful command therefore do not prove that a file can be restored.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import tempfile
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import islice
from pathlib import Path

from harness.cluster.backups.copy_scripts import END_MESSAGE, END_RECORD
from harness.cluster.timeouts import extend_timeout
from harness.errors import BadInput

RowId = tuple[str, str]
"""A table name and a row UUID."""

LOAD_TIMEOUT = 600.0
"""The time allowed for loading one file, in seconds."""

_CONTENT_ERRORS = ("syntax", "ovsdb error", "constraint violation")
"""The phrases with which ovsdb-tool rejects a transaction. Its exit code is also 1 for I/O errors."""


@dataclass(frozen=True, slots=True)
class Loading:
    """The result of a load. ``error`` is set if ovsdb-tool rejected the whole file instead of stopping silently."""

    is_complete: bool
    error: str = ""


def has_ovsdb_tool() -> bool:
    return shutil.which("ovsdb-tool") is not None


def require_ovsdb_tool() -> None:
    """Raise :class:`BadInput` if ovsdb-tool is not installed."""
    if not has_ovsdb_tool():
        todo = "apt-get install openvswitch-common"
        raise BadInput("ovsdb-tool not found", why="it is needed to read the backup", todo=todo)


def read_records(path: Path) -> list[bytes]:
    """Return the records of an intact file, each with its header line. The first record is the schema."""
    with path.open("rb") as file:
        return [header + file.read(int(header.split()[2])) for header in iter(file.readline, b"")]


def parse_record(record: bytes) -> dict[str, object]:
    content: dict[str, object] = json.loads(record.partition(b"\n")[2])
    return content


def read_changes(record: bytes) -> dict[RowId, dict[str, object] | None]:
    """Return the columns that a transaction writes in each row, or None for a row that it deletes."""
    changes: dict[RowId, dict[str, object] | None] = {}
    for table, rows in parse_record(record).items():
        if not table.startswith("_") and isinstance(rows, dict):
            changes.update(((table, uuid), row if isinstance(row, dict) else None) for uuid, row in rows.items())
    return changes


def list_stored_rows(records: Sequence[bytes]) -> set[RowId]:
    """Return the rows that exist after all ``records``, regardless of whether OVSDB accepts these records."""
    exists: dict[RowId, bool] = {}
    for record in islice(records, 1, None):
        exists.update((row, columns is not None) for row, columns in read_changes(record).items())
    return {row for row, is_present in exists.items() if is_present}


def load(records: Iterable[bytes]) -> Loading:
    """Load ``records`` with ovsdb-tool. Raise :class:`BadInput` if the tool could not give a result."""
    try:
        with tempfile.NamedTemporaryFile(prefix="ovnswap-load-") as file:
            file.writelines(records)
            file.write(END_RECORD)
            file.flush()
            command = ["ovsdb-tool", "-vconsole:off", "-vsyslog:off", "query", file.name, "[]"]
            timeout = extend_timeout(LOAD_TIMEOUT, file.tell())
            done = subprocess.run(command, capture_output=True, timeout=timeout, check=False)
    except (OSError, subprocess.TimeoutExpired) as error:
        todo = "check the free space in TMPDIR and the free memory, then rerun this command"
        raise BadInput("failed to load the backup with ovsdb-tool", why=str(error), todo=todo) from None
    message = done.stderr.decode(errors="replace").strip().removeprefix("ovsdb-tool: ")
    if done.returncode == 0:
        return Loading(is_complete=False)
    if done.returncode == 1 and message.endswith(END_MESSAGE):
        return Loading(is_complete=True)
    if done.returncode == 1 and any(phrase in message for phrase in _CONTENT_ERRORS):
        return Loading(is_complete=False, error=message[-200:])  # The message starts with the whole transaction.
    why = message[-200:] or f"it exited with code {done.returncode}"
    raise BadInput("failed to load the backup with ovsdb-tool", why=why, todo="use a machine with more free memory")


def find_first_rejected(records: Sequence[bytes], accepted: int = 1) -> int:
    """Return the index of the first record that OVSDB rejects, in ``records`` that do not load completely.

    The first ``accepted`` records are known to load. The search loads the file about log2(records) times.
    """
    rejected = len(records)
    while rejected - accepted > 1:
        middle = (accepted + rejected) // 2
        if load(records[:middle]).is_complete:
            accepted = middle
        else:
            rejected = middle
    return accepted
