"""Compare two standalone copies of a database by row UUID, and build the transaction that turns one into the other.

ovn-northd identifies a datapath by the UUID of its nb row. A restore that assigns new UUIDs, as ``ovsdb-client
restore`` does, therefore makes it re-create every port binding. An insert accepts a UUID since OVS 2.13, including the
UUID of a row that an earlier transaction deleted (``ovsdb_txn_may_create_row`` in ovsdb/transaction.c).
"""

from __future__ import annotations

import json
import tempfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.cluster.backup_file import INSTALLATION_ID_OPTION, run_ovsdb_tool

TRANSACTION_COMMENT = "ovnswap restore"

SECONDS_PER_MIB = 0.3
"""The time for which a transaction blocks a server, for each MiB of its text. We measured 0.10 to 0.24 s."""

_DEFAULT_ATOMS = {
    "integer": 0,
    "real": 0.0,
    "boolean": False,
    "string": "",
    "uuid": ["uuid", "00000000-0000-0000-0000-000000000000"],
}


@dataclass(frozen=True, slots=True)
class DatabaseRows:
    """The schema and the rows of a database.

    ``tables`` maps each table and UUID to the row as JSON text, which needs a tenth of the memory of a parsed row. The
    text omits default values and ephemeral columns, and is the same for equal rows.
    """

    schema: Mapping[str, Any]
    tables: Mapping[str, Mapping[str, bytes]]

    @property
    def installation_id(self) -> str:
        """The value of :data:`INSTALLATION_ID_OPTION`, or "" if the database has none."""
        for row in (self.tables.get("NB_Global") or self.tables.get("SB_Global") or {}).values():
            _, options = json.loads(row).get("options", ("map", ()))
            return str(dict(options).get(INSTALLATION_ID_OPTION, ""))
        return ""

    def describe_columns(self) -> set[tuple[str, str]]:
        """Return the name (``TABLE.COLUMN``) and the definition of every column."""
        return {
            (f"{table}.{column}", json.dumps(definition, sort_keys=True))
            for table, table_schema in self.schema["tables"].items()
            for column, definition in table_schema["columns"].items()
        }


@dataclass(frozen=True, slots=True)
class TableDifference:
    """The number of rows that a restore adds to, changes in and deletes from one table."""

    added: int = 0
    changed: int = 0
    deleted: int = 0

    def __str__(self) -> str:
        counts = {"added": self.added, "changed": self.changed, "deleted": self.deleted}
        return ", ".join(f"{count} {action}" for action, count in counts.items() if count)


@dataclass(frozen=True, slots=True)
class RowDifference:
    """The tables that differ, and the parameters of the OVSDB ``transact`` request that restores them."""

    tables: Mapping[str, TableDifference]
    transaction: bytes

    @property
    def blocking_seconds(self) -> float:
        """The expected time for which the transaction blocks each server."""
        return SECONDS_PER_MIB * len(self.transaction) / 2**20

    def __str__(self) -> str:
        return "; ".join(f"{table}: {counts}" for table, counts in self.tables.items()) or "no rows differ"


def read_rows(path: Path) -> DatabaseRows:
    """Read a standalone file that loads completely. Raise :class:`BadInput` if ovsdb-tool cannot read it.

    The file may be a log of transactions with column diffs. ovsdb-tool replays the log into a single record.
    """
    with tempfile.TemporaryDirectory(prefix="ovnswap-rows-") as directory:
        snapshot = Path(directory) / "snapshot"
        run_ovsdb_tool(path, "compact", str(path.absolute()), str(snapshot))
        with snapshot.open(encoding="utf-8", newline="\n") as file:
            _, schema, _, record = (file.readline() for _ in range(4))  # Each record follows a header line.
    content = json.loads(record or "{}", object_hook=_serialize_row)
    tables = content.items() if isinstance(content, dict) else ()
    return DatabaseRows(json.loads(schema), {name: rows for name, rows in tables if isinstance(rows, dict)})


def _serialize_row(members: dict[str, Any]) -> dict[str, Any] | bytes:
    """Return a JSON object as text if it is a row. Rows are the only objects in a record that contain no objects."""
    if any(isinstance(value, bytes | dict) for value in members.values()):
        return members
    return _to_json(members)


def _to_json(value: object) -> bytes:
    return json.dumps(value, sort_keys=True, separators=(",", ":")).encode()


def compare_rows(current: DatabaseRows, backup: DatabaseRows) -> RowDifference:
    """Return the difference between two databases with the same schema. Equal rows are not part of the transaction.

    The transaction fails if a row that it touches no longer matches ``current``. The order of its operations does not
    matter, because OVSDB checks references and indexes, and collects garbage, only at the end (RFC 7047, section 3.2).
    """
    tables = {}
    operations = [_to_json(backup.schema["name"]), _to_json({"op": "comment", "comment": TRANSACTION_COMMENT})]
    for table, table_schema in sorted(backup.schema["tables"].items()):
        old, new = current.tables.get(table, {}), backup.tables.get(table, {})
        added = [uuid for uuid in new if uuid not in old]
        changed = [uuid for uuid in new if uuid in old and old[uuid] != new[uuid]]
        deleted = [uuid for uuid in old if uuid not in new]
        if not (added or changed or deleted):
            continue
        tables[table] = TableDifference(len(added), len(changed), len(deleted))
        columns = {name: column for name, column in table_schema["columns"].items() if not column.get("ephemeral")}
        for uuid in (*added, *changed, *deleted):
            operations.extend(map(_to_json, _restore_row(table, columns, uuid, old.get(uuid), new.get(uuid))))
    return RowDifference(tables, b"[%s]" % b",".join(operations))


def _restore_row(
    table: str, columns: Mapping[str, Any], uuid: str, old_text: bytes | None, new_text: bytes | None
) -> Iterator[dict[str, Any]]:
    """Yield the operations that replace one row. A text is None if the row does not exist on that side."""
    new = json.loads(new_text or b"{}")
    if old_text is None:
        yield {"op": "insert", "table": table, "uuid": uuid, "row": new}  # This fails if the UUID is in use.
        return
    old = json.loads(old_text)
    target = {"table": table, "where": [["_uuid", "==", ["uuid", uuid]]]}
    yield {"op": "wait", **target, "timeout": 0, "columns": list(columns), "until": "==", "rows": [old]}
    if new_text is None:
        yield {"op": "delete", **target}
        return
    values = {name: value for name, value in new.items() if old.get(name) != value}
    defaults = {name: _default_value(columns[name]["type"]) for name in old if name not in new}
    yield {"op": "update", **target, "row": values | defaults}


def _default_value(column_type: Any) -> Any:
    """Return the value of a column that an insert omits (RFC 7047, section 5.2.1)."""
    if isinstance(column_type, str):
        return _DEFAULT_ATOMS[column_type]
    if column_type.get("min", 1) == 0:
        return ["map" if "value" in column_type else "set", []]
    bases = [column_type[part] for part in ("key", "value") if part in column_type]
    atoms = [_DEFAULT_ATOMS[base if isinstance(base, str) else base["type"]] for base in bases]
    return ["map", [atoms]] if "value" in column_type else atoms[0]
