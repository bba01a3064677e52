"""Compute a database's contents by replaying commands as ovsdb-server does (ovsdb(5), "Transaction Records").

This is needed to merge commands into a snapshot, and to compare servers that took snapshots at different indexes.
"""

import json
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

from fake_raft.file_data import Json, Schema, compact_json, marker_transaction

type Row = dict[str, Any]
NON_TABLE_KEYS = ("_comment", "_date", "_is_diff")
NO_UUID = ["uuid", "00000000-0000-0000-0000-000000000000"]
DEFAULT_VALUES_BY_TYPE: dict[str, Any] = {"integer": 0, "real": 0.0, "boolean": False, "string": "", "uuid": NO_UUID}


class NotReplayable(ValueError):
    """A command cannot be applied to the database. The message gives the reason."""


@dataclass(slots=True)
class DatabaseContents:
    """The schema and rows of a database.

    ``tables`` maps table -> UUID -> column -> value in the JSON notation of RFC 7047 5.1, omitting default values.
    ``schema`` is None until one is supplied, usually by a command.
    """

    schema: Any = None
    tables: dict[str, dict[str, Row]] = field(default_factory=dict)

    def apply(self, text: str) -> None:
        """Apply one command in the real file format. Raise :class:`NotReplayable` if that is not possible."""
        try:
            schema, changes = json.loads(text)
            if schema is not None:
                self.schema, self.tables = schema, {}
            for table, rows in (changes or {}).items():
                if table not in NON_TABLE_KEYS:
                    self._apply_table_changes(table, rows, diff=changes.get("_is_diff") is True)
        except NotReplayable:
            raise
        except (ValueError, TypeError, AttributeError) as error:
            raise NotReplayable(f"invalid OVSDB transaction: {error}") from None

    def _apply_table_changes(self, table: str, changes: dict[str, Row | None], *, diff: bool) -> None:
        try:
            columns = self.schema["tables"][table]["columns"]
        except KeyError, TypeError:
            raise NotReplayable(f"table {table} not found in the schema") from None
        rows = self.tables.setdefault(table, {})
        for uuid, change in changes.items():
            if change is None:
                if rows.pop(uuid, None) is None:
                    raise NotReplayable(f"cannot delete row {uuid} from table {table}: row not found")
                continue
            row = rows.setdefault(uuid, {})
            for column, value in change.items():
                if column not in columns:
                    raise NotReplayable(f"column {column} not found in table {table}")
                set_column(row, column, columns[column]["type"], value, diff=diff)

    def serialize(self) -> str:
        """Serialize the database as a ``prev_data`` value."""
        return compact_json([self.schema, {table: rows for table, rows in self.tables.items() if rows}])


def replay(rows: Iterable[str], schema: Schema | None = None) -> DatabaseContents:
    """Return the database that results from applying the commands ``rows``, which start with those of the snapshot.

    Simulated client writes are plain strings, and ``schema`` defines the table rows in which they are stored. Raise
    :class:`NotReplayable` if a command cannot be applied.
    """
    contents = DatabaseContents(schema.clustered() if schema else None)
    table, column = (schema.table, schema.column) if schema else ("Address_Set", "name")
    for row in rows:
        contents.apply(row if isinstance(row, Json) else marker_transaction(row, table, column))
    return contents


def set_column(row: Row, column: str, kind: Any, value: Any, *, diff: bool) -> None:
    """Set a column, or apply a diff to a multi-element column. Default values are not stored."""
    if diff and column in row and is_composite(kind):
        value = apply_diff(row[column], value, kind)
    if value == default_value(kind):
        row.pop(column, None)
    else:
        row[column] = value


def is_composite(kind: Any) -> bool:
    return isinstance(kind, dict) and kind.get("max", 1) != 1


def default_value(kind: Any) -> Any:
    """Return the default value for a column of type ``kind``."""
    if not isinstance(kind, dict):
        return DEFAULT_VALUES_BY_TYPE[kind]
    if "value" in kind:
        return ["map", []]
    if kind.get("min", 1) == 0 or is_composite(kind):
        return ["set", []]
    key = kind["key"]
    return DEFAULT_VALUES_BY_TYPE[key["type"] if isinstance(key, dict) else key]


def apply_diff(old: Any, diff: Any, kind: dict[str, Any]) -> Any:
    """Apply a diff to a set or map: remove the elements already present, and add or overwrite the others."""
    elements: Callable[[Any], list[Any]] = map_pairs if "value" in kind else set_elements
    by_text = {compact_json(element): element for element in elements(old)}
    for element in elements(diff):
        text = compact_json(element)
        if text in by_text:
            del by_text[text]
            continue
        if "value" in kind:
            by_text = {name: pair for name, pair in by_text.items() if pair[0] != element[0]}
        by_text[text] = element
    remaining = list(by_text.values())
    if "value" in kind:
        return ["map", remaining]
    return remaining[0] if len(remaining) == 1 else ["set", remaining]


def set_elements(value: Any) -> list[Any]:
    """Return the elements of a set. A bare atom represents a set with one element."""
    return list(value[1]) if isinstance(value, list) and value[0] == "set" else [value]


def map_pairs(value: Any) -> list[Any]:
    if not isinstance(value, list) or value[0] != "map":
        raise NotReplayable(f"expected a map, got {compact_json(value)}")
    return list(value[1])
