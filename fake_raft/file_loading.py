"""Load a standalone database as OVSDB does (ovsdb/file.c).

OVSDB stops at the first transaction that violates a constraint, and reports no error. Unique indexes are the only
constraints in this model. A transaction that deletes a missing row is different: OVSDB rejects the whole file.
"""

import json
from collections.abc import Sequence
from typing import Any, NamedTuple

from fake_raft.file_contents import NON_TABLE_KEYS, NotReplayable, Row, set_column
from fake_raft.file_data import Json, compact_json, marker_transaction

_MARKER_TABLES = {"Address_Set": {"columns": {"name": {"type": "string"}}, "indexes": [["name"]]}}
"""The tables of a database whose commands include no schema. OVN's nb and sb have the same index."""


class LoadResult(NamedTuple):
    """The commands that OVSDB loads. ``error`` is the reason why it rejects the file, or ""."""

    commands: tuple[str, ...]
    is_complete: bool
    error: str = ""


def load(commands: Sequence[str]) -> LoadResult:
    """Load ``commands``, which start with those of the snapshot, up to the first constraint violation."""
    database = _IndexedRows()
    for number, command in enumerate(commands):
        text = command if isinstance(command, Json) else marker_transaction(command, "Address_Set", "name")
        try:
            if not database.apply(text):
                return LoadResult(tuple(commands[:number]), False)
        except (ValueError, TypeError, AttributeError, KeyError) as error:
            reason = str(error) if isinstance(error, NotReplayable) else f"invalid transaction: {error!r}"
            return LoadResult((), False, reason)
    return LoadResult(tuple(commands), True)


class _IndexedRows:
    """The rows of a database, reduced to their indexed columns."""

    def __init__(self) -> None:
        self._tables: dict[str, Any] = _MARKER_TABLES
        self._rows: dict[tuple[str, str], Row] = {}
        self._keys: set[str] = set()

    def apply(self, text: str) -> bool:
        """Apply one command, and return whether every index is still unique."""
        schema, changes = json.loads(text)
        if schema is not None:
            self._tables = schema["tables"]
            if changes is not None:  # A schema conversion without data keeps the rows.
                self._rows, self._keys = {}, set()
        added: list[str] = []
        for table, rows in (changes or {}).items():
            if table not in NON_TABLE_KEYS:
                for uuid, change in rows.items():
                    added += self._change_row(table, uuid, change, is_diff=changes.get("_is_diff") is True)
        # Check at the end, because one transaction may delete a row and insert another with the same name.
        expected = len(self._keys) + len(added)
        self._keys.update(added)
        return len(self._keys) == expected

    def _change_row(self, table: str, uuid: str, change: Row | None, *, is_diff: bool) -> list[str]:
        """Apply a change to one row. Remove the row's old index keys, and return its new ones."""
        definition = self._tables.get(table, {})
        indexes: list[list[str]] = definition.get("indexes", [])
        old = self._rows.pop((table, uuid), None)
        if old is not None:
            self._keys.difference_update(_index_keys(table, indexes, old))
        if change is None:
            if old is None:
                raise NotReplayable(f"transaction deletes row {uuid} that does not exist")
            return []
        row = self._rows[table, uuid] = old or {}
        for column, value in change.items():
            if any(column in index for index in indexes):
                set_column(row, column, definition["columns"][column]["type"], value, diff=is_diff)
        return _index_keys(table, indexes, row)


def _index_keys(table: str, indexes: list[list[str]], row: Row) -> list[str]:
    return [compact_json([table, index, [row.get(column) for column in index]]) for index in indexes]
