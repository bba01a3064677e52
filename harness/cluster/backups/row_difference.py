"""Compare two standalone copies of a database by row UUID, and build the transaction that turns one into the other.

ovn-northd identifies a datapath by the UUID of its nb row. A restore that assigns new UUIDs, as ``ovsdb-client
restore`` does, therefore makes it re-create every port binding. An insert accepts a UUID since OVS 2.13, including the
UUID of a row that an earlier transaction deleted (``ovsdb_txn_may_create_row`` in ovsdb/transaction.c).

Other clients keep writing while a row is restored, and the operations are computed from a copy that may be minutes old.
Overwriting a switch's ports from that copy would drop the ports of new pods, and fail on the ports of deleted pods.
Sets and maps are therefore changed element by element.
"""

import json
import tempfile
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.cluster.backups.backup_file import INSTALLATION_ID_OPTION, MAX_BACKUP_BYTES, decompress, run_ovsdb_tool

type Row = dict[str, Any]
type Operation = dict[str, Any]

MAX_SWAP_COST = 2_000_000
"""The limit on the total size of the sets that a transaction's swaps change. A server copies the set for each swap."""

_DEFAULT_ATOMS = {
    "integer": 0,
    "real": 0.0,
    "boolean": False,
    "string": "",
    "uuid": ["uuid", "00000000-0000-0000-0000-000000000000"],
}

TRANSACTION_COMMENT = "ovnswap restore"

SECONDS_PER_MIB = 0.3
"""The time for which a transaction blocks a server, for each MiB of its rows. We measured 0.10 to 0.24 s."""

_SECONDS_PER_SELECTED_ROW = 15e-6
"""The time for which a select blocks a server, for each row. We measured 0.85 s for the names of 60,000 ports."""


class RowUpdater:
    """The builder of the updates in one transaction.

    ``predecessors`` maps the UUID of each re-created row to the UUID that the row with its name has in the backup.
    """

    def __init__(self, schema: Mapping[str, Any], predecessors: Mapping[str, str]) -> None:
        self._schema = schema
        self._predecessors = predecessors
        self._swap_budget = MAX_SWAP_COST

    def update(self, table: str, uuid: str, old: Row, new: Row) -> Iterator[Operation]:
        """Yield the operations that change a row from ``old`` to ``new``. They do nothing if it has been deleted."""
        target = address_row(table, uuid)
        values = {}
        for column in sorted(old.keys() | new.keys()):
            column_type = self._schema["tables"][table]["columns"][column]["type"]
            default = default_value(column_type)
            before, after = old.get(column, default), new.get(column, default)
            if before == after:
                continue
            if not self._can_merge(table, column_type):
                values[column] = after
            elif "value" in column_type:
                removed, added = _subtract(before, after), _subtract(after, before)
                yield _mutate(target, column, ["map", removed], ["map", added])
            else:
                yield from self._update_set(target, column, column_type["key"], before, after)
        if values:
            yield {"op": "update", **target, "row": values}

    def _can_merge(self, table: str, column_type: Any) -> bool:
        """Check whether the column is a collection whose elements are independent of each other.

        Plain sets in non-root rows do not qualify. For example, a port would get both its old and its new address.
        """
        if isinstance(column_type, str) or (column_type.get("min"), column_type.get("max")) != (0, "unlimited"):
            return False
        return "value" in column_type or _is_reference(column_type["key"]) or is_root(self._schema, table)

    def _update_set(self, target: Operation, column: str, key: Any, before: Any, after: Any) -> Iterator[Operation]:
        """Yield the mutations of a set.

        A re-created port is swapped for its predecessor only if the switch still has it. Otherwise, its name may be in
        use again. The predecessor then stays unreferenced, and OVSDB drops it before it checks for duplicate names.
        """
        removed, added = _subtract(before, after), _subtract(after, before)
        swapped = []
        if _is_reference(key) and key.get("refType") != "weak":
            added_uuids, cost = {uuid for _, uuid in added}, len(_elements(before))
            for reference in removed:
                predecessor = self._predecessors.get(reference[1])
                if predecessor in added_uuids and cost <= self._swap_budget:
                    self._swap_budget -= cost
                    swapped.append(["uuid", predecessor])
                    where = [*target["where"], [column, "includes", reference]]
                    yield _mutate({**target, "where": where}, column, reference, swapped[-1])
        yield _mutate(target, column, ["set", removed], ["set", _subtract(["set", added], ["set", swapped])])


def address_row(table: str, uuid: str) -> Operation:
    """Return the members of an operation that select one row."""
    return {"table": table, "where": [["_uuid", "==", ["uuid", uuid]]]}


def is_root(schema: Mapping[str, Any], table: str) -> bool:
    """Check whether the rows of ``table`` exist without a reference to them (RFC 7047, section 3.2)."""
    tables = schema["tables"]
    return bool(tables[table].get("isRoot")) or not any(other.get("isRoot") for other in tables.values())


def without_references(row: Row, uuids: Collection[str]) -> Row:
    """Return ``row`` without the elements of its sets that refer to one of ``uuids``."""
    result = {}
    for column, value in row.items():
        elements = _elements(value)
        kept = [
            item for item in elements if not (isinstance(item, list) and item[0] == "uuid" and str(item[1]) in uuids)
        ]
        if len(kept) == len(elements) or value[0] == "map":
            result[column] = value
        elif kept:
            result[column] = ["set", kept]
    return result


def _is_reference(key: Any) -> bool:
    return isinstance(key, dict) and "refTable" in key


def _mutate(target: Operation, column: str, removed: Any, added: Any) -> Operation:
    return {"op": "mutate", **target, "mutations": [[column, "delete", removed], [column, "insert", added]]}


def _elements(value: Any) -> list[Any]:
    """Return the atoms of a set, or the pairs of a map. OVSDB writes a set of one element as that element."""
    return value[1] if isinstance(value, list) and value[0] in ("set", "map") else [value]


def _subtract(value: Any, other: Any) -> list[Any]:
    excluded = set(map(repr, _elements(other)))
    return [element for element in _elements(value) if repr(element) not in excluded]


def default_value(column_type: Any) -> Any:
    """Return the value of a column that an insert omits (RFC 7047, section 5.2.1)."""
    if isinstance(column_type, str):
        return _DEFAULT_ATOMS[column_type]
    if column_type.get("min", 1) == 0:
        return ["map" if "value" in column_type else "set", []]
    bases = [column_type[part] for part in ("key", "value") if part in column_type]
    atoms = [_DEFAULT_ATOMS[base if isinstance(base, str) else base["type"]] for base in bases]
    return ["map", [atoms]] if "value" in column_type else atoms[0]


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
    replaced_bytes: int = 0
    """The size of the rows that the transaction changes or deletes. They cost time, but are not part of its text."""

    @property
    def blocking_seconds(self) -> float:
        """The expected time for which the transaction blocks each server."""
        return SECONDS_PER_MIB * (len(self.transaction) + self.replaced_bytes) / 2**20

    def __str__(self) -> str:
        return "; ".join(f"{table}: {counts}" for table, counts in self.tables.items()) or "no rows differ"


def read_rows(path: Path) -> DatabaseRows:
    """Read a standalone file that loads completely. Raise :class:`BadInput` if ovsdb-tool cannot read it.

    The file may be a log of transactions with column diffs. ovsdb-tool replays the log into a single record.
    """
    with tempfile.TemporaryDirectory(prefix="ovnswap-rows-") as directory:
        snapshot = Path(directory) / "snapshot"
        with decompress(path, MAX_BACKUP_BYTES) as plain:
            run_ovsdb_tool(plain, "compact", str(plain.absolute()), str(snapshot))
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


class RowComparison:
    """The rows that differ between a copy of the running database and a backup with the same schema."""

    def __init__(self, current: DatabaseRows, backup: DatabaseRows) -> None:
        self._schema = backup.schema
        self._rows: dict[str, dict[str, tuple[bytes | None, bytes | None]]] = {}
        """The copied and the backed-up text of each differing row, by table and UUID. None is a missing row."""
        for table in sorted(self._schema["tables"]):
            old, new = current.tables.get(table, {}), backup.tables.get(table, {})
            uuids = sorted(uuid for uuid in old.keys() | new.keys() if old.get(uuid) != new.get(uuid))
            if uuids:
                self._rows[table] = {uuid: (old.get(uuid), new.get(uuid)) for uuid in uuids}
        self._added_by_key = {
            key: uuid
            for table, uuid, old_text, new_text in self._list_rows()
            if old_text is None and new_text is not None
            for key in self._index_keys(table, json.loads(new_text))
        }
        self._indexed_tables = sorted({table for table, _ in self._added_by_key})
        selected_rows = sum(len(current.tables.get(table, {})) for table in self._indexed_tables)
        self.select_seconds = _SECONDS_PER_SELECTED_ROW * selected_rows
        """The expected time that ``select_keys`` adds to a transaction."""

    def summarize(self) -> RowDifference:
        """Return the number of differing rows in each table, and the transaction that restores all of them."""
        tables = {}
        for table, rows in self._rows.items():
            added = sum(old is None for old, _ in rows.values())
            deleted = sum(new is None for _, new in rows.values())
            tables[table] = TableDifference(added, len(rows) - added - deleted, deleted)
        replaced_bytes = sum(len(old or b"") for _, _, old, _ in self._list_rows())
        return RowDifference(tables, self.build_transaction(), replaced_bytes)

    def build_transaction(self, superseded: Collection[str] = (), *, select_keys: bool = False) -> bytes:
        """Return the parameters of the ``transact`` request. It does not add the rows with the UUIDs ``superseded``.

        With ``select_keys``, the transaction first reads the input of :meth:`find_superseded`. A server returns those
        results even if it rejects the commit. The order of the other operations does not matter, because OVSDB collects
        garbage, and checks references and indexes, only at the end (RFC 7047, section 3.2).
        """
        parameters = [_to_json(self._schema["name"])]
        for table in self._indexed_tables if select_keys else ():
            columns = sorted({column for index in self._schema["tables"][table]["indexes"] for column in index})
            parameters.append(_to_json({"op": "select", "table": table, "where": [], "columns": ["_uuid", *columns]}))
        parameters.append(_to_json({"op": "comment", "comment": TRANSACTION_COMMENT}))
        parameters.extend(map(_to_json, self._build_operations(superseded)))
        return b"[%s]" % b",".join(parameters)

    def find_superseded(self, results: Sequence[Any]) -> set[str]:
        """Return the UUIDs of the rows to add whose name, or other unique key, a client has used since the copy."""
        superseded: set[str] = set()
        for table, result in zip(self._indexed_tables, results, strict=False):
            for row in (result or {}).get("rows", ()):
                if row["_uuid"][1] not in self._rows[table]:
                    superseded.update(self._find_added(table, row))
        return superseded

    def find_unrestored(self, served: DatabaseRows) -> list[str]:
        """Return ``TABLE UUID`` for each differing row that has the same state in ``served`` as before the restore."""
        return [
            f"{table} {uuid}"
            for table, uuid, old, _ in self._list_rows()
            if served.tables.get(table, {}).get(uuid) == old
        ]

    def is_applied(self, served: DatabaseRows, superseded: Collection[str] = ()) -> bool:
        """Check whether the later copy ``served`` shows the effect of the transaction.

        Clients may have changed any row since, but the transaction is atomic, so one row is enough. Added and deleted
        root rows are used if there are any, because pods constantly change the other rows of nb.
        """
        all_rows, root_rows = [], []
        for table, uuid, old, new in self._list_rows():
            if uuid not in superseded:
                all_rows.append(served.tables.get(table, {}).get(uuid) != old)
                if None in (old, new) and is_root(self._schema, table):
                    root_rows.append(all_rows[-1])
        return any(root_rows or all_rows)

    def _list_rows(self) -> Iterator[tuple[str, str, bytes | None, bytes | None]]:
        for table, rows in self._rows.items():
            for uuid, (old, new) in rows.items():
                yield table, uuid, old, new

    def _index_keys(self, table: str, row: Row) -> Iterator[tuple[str, bytes]]:
        """Yield a key for each index of ``table``. Two rows with the same key cannot exist together."""
        table_schema = self._schema["tables"][table]
        for index in table_schema.get("indexes", ()):
            values = {name: row.get(name, default_value(table_schema["columns"][name]["type"])) for name in index}
            yield table, _to_json(values)

    def _find_added(self, table: str, row: Row) -> list[str]:
        """Return the UUIDs of the rows to add that share a unique key with ``row``."""
        return [self._added_by_key[key] for key in self._index_keys(table, row) if key in self._added_by_key]

    def _find_predecessors(self) -> dict[str, str]:
        return {
            uuid: predecessor
            for table, uuid, old, new in self._list_rows()
            if new is None and old is not None and not is_root(self._schema, table)
            for predecessor in self._find_added(table, json.loads(old))
        }

    def _build_operations(self, superseded: Collection[str]) -> Iterator[Operation]:
        updater = RowUpdater(self._schema, self._find_predecessors())
        for table, uuid, old, new in self._list_rows():
            if new is None:
                yield {"op": "delete", **address_row(table, uuid)}
                continue
            row = without_references(json.loads(new), superseded) if superseded else json.loads(new)
            if old is not None:
                yield from updater.update(table, uuid, json.loads(old), row)
            elif uuid not in superseded:
                yield {"op": "insert", "table": table, "uuid": uuid, "row": row}
