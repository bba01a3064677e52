"""Convert between fake_raft's commands and the data in a real file: JSON transactions, or a complete database.

fake_raft's own commands are plain strings called markers. A real server's commands are :class:`Json` strings, which
pass through logs, messages and snapshots unparsed and are written back unchanged.

A marker is written as the insertion of a row with that name. The row's UUID is derived from the name, so a retried
command that commits twice produces one row. This matches the unique index on names in OVN's tables. The retry of an
overwritten command is a different row, which matters only in :mod:`fake_raft.file_standalone`.
"""

import json
import uuid
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

COMMENT = "written by fake_raft"
ROW_UUID_NAMESPACE = uuid.UUID("6f766e73-7761-5000-8000-66616b657261")


class Json(str):
    """The source text of an entry's ``data`` or a snapshot's ``prev_data``, exactly as read from a file."""

    __slots__ = ()


@dataclass(frozen=True, slots=True)
class Schema:
    """A database schema, and the column that stores markers (the plain strings that simulated clients write).

    ``text`` is the JSON of an .ovsschema file (ovsdb(7), RFC 7047 3.2). Each marker becomes a row of ``table``, with
    the marker in ``column``, which must hold one string. The constructor raises ValueError if the schema has no such
    column.
    """

    text: str
    table: str = "Address_Set"
    column: str = "name"

    def __post_init__(self) -> None:
        try:
            schema = json.loads(self.text)
            columns = schema["tables"][self.table]["columns"]
            kind = columns[self.column]["type"]
        except (ValueError, KeyError, TypeError) as error:
            raise ValueError(f"the schema is invalid or has no column {self.table}.{self.column}: {error!r}") from None
        key = kind.get("key") if isinstance(kind, dict) and "value" not in kind else kind
        if key != "string" and not (isinstance(key, dict) and key.get("type") == "string"):
            raise ValueError(f"column {self.table}.{self.column} is not of type string")

    def clustered(self) -> Any:
        """Return the schema as ``ovsdb-tool create-cluster`` writes it. Clusters do not allow ephemeral columns."""
        schema = json.loads(self.text)
        for table in schema["tables"].values():
            for column in table["columns"].values():
                column.pop("ephemeral", None)
        return schema


def compact_json(value: Any) -> str:
    """Serialize ``value`` as JSON without spaces, preserving the order of members."""
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def row_uuid(marker: str) -> str:
    return str(uuid.uuid5(ROW_UUID_NAMESPACE, marker))


def marker_transaction(marker: str, table: str, column: str, retry: str = "") -> str:
    """Return the JSON transaction that inserts a row named ``marker``, for the ``data`` of a log entry.

    Each value of ``retry`` gives the row a different UUID.
    """
    row = row_uuid(f"{marker}\0{retry}" if retry else marker)
    return compact_json([None, {table: {row: {column: marker}}, "_comment": COMMENT}])


def parse_marker(text: str) -> str | None:
    """Return the row name that ``text`` inserts if :func:`marker_transaction` generated it, otherwise None."""
    if COMMENT not in text:
        return None
    try:
        _, changes = json.loads(text)
        table, row = next(iter(changes.items()))
        column, marker = next(iter(next(iter(row.values())).items()))
        return marker if marker_transaction(marker, table, column) == text else None
    except ValueError, TypeError, AttributeError, StopIteration:
        return None


def marker_snapshot(markers: Sequence[str], schema: Schema) -> str:
    """Return the snapshot data (``prev_data``) of a database that has only one row for each name in ``markers``."""
    return compact_json([schema.clustered(), marker_tables(markers, schema.table, schema.column)])


def marker_tables(markers: Iterable[str], table: str, column: str) -> dict[str, Any]:
    rows = {row_uuid(marker): {column: marker} for marker in markers}
    return ({table: rows} if rows else {}) | {"_comment": COMMENT}


def parse_snapshot_markers(text: str) -> tuple[str, ...] | None:
    """Return the row names in ``text``, in order, if :func:`marker_snapshot` generated it, otherwise None."""
    if COMMENT not in text:
        return None
    try:
        schema, tables = json.loads(text)
        tables.pop("_comment")
        table, rows = next(iter(tables.items()), ("", {}))
        cells = [next(iter(row.items())) for row in rows.values()]
        column = cells[0][0] if cells else ""
        markers = tuple(marker for _, marker in cells)
        return markers if compact_json([schema, marker_tables(markers, table, column)]) == text else None
    except ValueError, TypeError, AttributeError, KeyError, StopIteration:
        return None
