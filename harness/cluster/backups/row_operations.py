"""Build the OVSDB operations that restore a row while other clients keep writing to it.

The operations are computed from a copy that may be minutes old. Overwriting a switch's ports from that copy would drop
the ports of new pods, and fail on the ports of deleted pods. Sets and maps are therefore changed element by element.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Any

Row = dict[str, Any]
Operation = dict[str, Any]

MAX_SWAP_COST = 2_000_000
"""The limit on the total size of the sets that a transaction's swaps change. A server copies the set for each swap."""

_DEFAULT_ATOMS = {
    "integer": 0,
    "real": 0.0,
    "boolean": False,
    "string": "",
    "uuid": ["uuid", "00000000-0000-0000-0000-000000000000"],
}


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
