"""Explain why a backup loads only in part, and find the overwritten transactions that cause it.

``ovsdb-tool cluster-to-standalone`` also copies transactions that were never committed, because a later leader
overwrote them. If the client retried such a transaction, OVSDB rejects the retry, and with it the rest of the file. A
standalone file has no Raft indexes, so the overwritten transaction is inferred from that conflict.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path
from typing import Any

from harness.cluster.backups.loading import find_first_rejected, list_stored_rows, load, parse_record, read_changes
from harness.errors import BadInput
from harness.util.phrases import count_noun
from harness.util.quoting import clean, quote_path

MAX_DROPPED = 20
"""The limit on overwritten transactions in one file. Each election since the last compaction can leave one."""

MAX_CANDIDATES = 3
"""The limit on the conflicting transactions that are tried for each rejected one."""

_UUID_PATTERN = re.compile(rb"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")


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
