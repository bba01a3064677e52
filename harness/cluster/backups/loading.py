"""Load standalone database files with ovsdb-tool, and explain why a backup loads only in part.

OVSDB stops loading a file at the first transaction that violates a constraint, and reports no error. Intact checksums
and a successful command therefore do not prove that a file can be restored.

``ovsdb-tool cluster-to-standalone`` also copies transactions that were never committed, because a later leader
overwrote them. If the client retried such a transaction, OVSDB rejects the retry, and with it the rest of the file. A
standalone file has no Raft indexes, so the overwritten transaction is inferred from that conflict.
"""

import json
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path
from typing import Any

from harness.cluster.backups.scripts import END_MESSAGE, END_RECORD
from harness.cluster.sizes import extend_timeout
from harness.errors import BadInput
from harness.util.phrases import count_noun
from harness.util.quoting import clean, quote_path

type RowId = tuple[str, str]
"""A table name and a row UUID."""

LOAD_TIMEOUT = 600.0
"""The time allowed for loading one file, in seconds."""

_CONTENT_ERRORS = ("syntax", "ovsdb error", "constraint violation")
"""The phrases with which ovsdb-tool rejects a transaction. Its exit code is also 1 for I/O errors."""

MAX_DROPPED = 20
"""The limit on overwritten transactions in one file. Each election since the last compaction can leave one."""

MAX_CANDIDATES = 3
"""The limit on the conflicting transactions that are tried for each rejected one."""

_UUID_PATTERN = re.compile(rb"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")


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


@dataclass(frozen=True, slots=True)
class PartialLoad:
    """The diagnosis of a file that OVSDB does not load completely.

    Attributes:
        rejected: The index of the first record that OVSDB rejects.
        error: The error of ovsdb-tool if it rejects the whole file, or "" if it silently ignores the rest.
        lost_rows: The number of rows in the file that a restore would lack.
        overwritten: The indexes of the records without which the whole file loads, or () if none were found.
    """

    records: Sequence[bytes]
    rejected: int
    error: str
    lost_rows: int
    overwritten: tuple[int, ...]

    def repair(self) -> list[bytes]:
        """Return the records without the overwritten ones."""
        return _omit(self.records, self.overwritten)

    def describe_overwritten(self) -> list[str]:
        """Describe each overwritten transaction by its record number, time and tables."""
        return [_describe_record(index, self.records[index]) for index in self.overwritten]

    def to_error(self, path: Path) -> BadInput:
        """Return the error that refuses the file, and offers the repair if there is one."""
        lost, where = count_noun(self.lost_rows, "row"), f"record {self.rejected + 1} of {len(self.records)}"
        if self.error:
            seen = f"OVSDB cannot load {path}, so its {lost} cannot be restored"
            why = f"{where} is rejected: {clean(self.error)}"
        else:
            seen = f"{path} loads only in part, so a restore would lose {lost}"
            why = f"{where} violates a constraint, and OVSDB ignores every change from there on"
        todo = "use another backup"
        if self.overwritten:
            conflicts = count_noun(len(self.overwritten), "transaction")
            todo += (
                f", or drop {conflicts} that a leader change apparently overwrote, after which the whole file loads: "
                f"ovnswap convert {quote_path(path)} NEW_FILE --drop-overwritten"
            )
        return BadInput(seen, why=why, todo=todo)


def diagnose_loading(records: Sequence[bytes]) -> PartialLoad | None:
    """Load the intact ``records`` with ovsdb-tool. Return None if all of them load."""
    loading = load(records)
    if loading.is_complete:
        return None
    rejected = find_first_rejected(records) if load(records[:1]).is_complete else 0
    overwritten = _find_overwritten(records, rejected) if rejected else ()
    loaded = set() if loading.error else list_stored_rows(records[:rejected])
    lost = list_stored_rows(_omit(records, overwritten)) - loaded
    return PartialLoad(records, rejected, loading.error, len(lost), overwritten)


def _omit(records: Sequence[bytes], indexes: Sequence[int]) -> list[bytes]:
    return [record for index, record in enumerate(records) if index not in indexes]


def _find_overwritten(records: Sequence[bytes], rejected: int) -> tuple[int, ...]:
    """Return the indexes of the records without which all others load, or () if the search finds none."""
    remaining, indexes, dropped = list(records), list(range(len(records))), list[int]()
    while len(dropped) < MAX_DROPPED:
        for candidate in islice(_find_conflicts(remaining, rejected), MAX_CANDIDATES):
            if load(_omit(remaining[: rejected + 1], (candidate,))).is_complete:
                break
        else:
            return ()
        del remaining[candidate]
        dropped.append(indexes.pop(candidate))
        if load(remaining).is_complete:
            return tuple(sorted(dropped))
        rejected = find_first_rejected(remaining, rejected)
    return ()


def _find_conflicts(records: Sequence[bytes], rejected: int) -> Iterator[int]:
    """Yield the earlier transactions that conflict with the rejected one, latest first.

    A transaction conflicts if it deletes a row that the rejected one uses, or gives another row the same unique key.
    Record 1 is skipped, because it is the snapshot.
    """
    tables: Any = parse_record(records[0]).get("tables", {})
    used = {uuid.decode() for uuid in _UUID_PATTERN.findall(records[rejected])}
    keys = dict(_list_unique_keys(tables, records[rejected]))
    for index in range(rejected - 1, 1, -1):
        deleted = {uuid for (_, uuid), row in read_changes(records[index]).items() if row is None}
        has_same_key = any(keys.get(key, uuid) != uuid for key, uuid in _list_unique_keys(tables, records[index]))
        if has_same_key or deleted & used:
            yield index


def _list_unique_keys(tables: Mapping[str, Any], record: bytes) -> Iterator[tuple[str, str]]:
    """Yield each unique key that a transaction writes, with the UUID of its row."""
    for (table, uuid), row in read_changes(record).items():
        if row is None or table not in tables:
            continue
        if tables[table].get("maxRows") == 1:  # The table's name acts as a key, because it can have only one row.
            yield table, uuid
        for columns in tables[table].get("indexes", ()):
            if any(column in row for column in columns):
                yield json.dumps([table, columns, [row.get(column) for column in columns]]), uuid


def _describe_record(index: int, record: bytes) -> str:
    content = parse_record(record)
    text = f"record {index + 1}, which changes {', '.join(sorted({table for table, _ in read_changes(record)}))}"
    if isinstance(milliseconds := content.get("_date"), int) and 0 < milliseconds < 10**14:
        text += f" at {datetime.fromtimestamp(milliseconds / 1000, UTC):%Y-%m-%dT%H:%M:%SZ}"
    if comment := content.get("_comment"):
        text += f": {str(comment)[:200]}"
    return clean(text)
