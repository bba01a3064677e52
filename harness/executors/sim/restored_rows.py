"""Record an online restore on a simulated server, so that later reads and backups show its result.

A simulated database is a list of names to which clients can only append. A restore therefore appends one entry that
describes its changes.
"""

import json
from collections.abc import Iterable

from fake_raft.file_data import Json, row_uuid

_PREFIX = "restored rows "
_REPLACEMENT_PREFIX = "replaced all rows "


def describe_restore(transaction: str) -> str:
    """Return the entry that records the insertions and deletions of ``transaction``."""
    _, *operations = json.loads(transaction)
    inserted = [operation["row"].get("name", "") for operation in operations if operation["op"] == "insert"]
    deleted = [operation["where"][0][2][1] for operation in operations if operation["op"] == "delete"]
    return _PREFIX + json.dumps([inserted, deleted])


def describe_replacement(backup: Iterable[str], at: float) -> str:
    """Return the entry that replaces all rows with those among the entries ``backup``, at the time ``at``.

    The rows of a real database are omitted, because no simulated client has written them. The time distinguishes a
    second restore of the same backup from a retry.
    """
    rows = [row for row in apply_restores(backup) if not isinstance(row, Json)]
    return _REPLACEMENT_PREFIX + json.dumps([rows, at])


def apply_restores(entries: Iterable[str]) -> tuple[str, ...]:
    """Return the rows that remain after the restores among ``entries``."""
    rows: list[str] = []
    replacements = set()
    for entry in entries:
        if entry.startswith(_REPLACEMENT_PREFIX):
            if entry not in replacements:  # ovn-northd may copy an entry to sb twice.
                rows, _ = json.loads(entry.removeprefix(_REPLACEMENT_PREFIX))
            replacements.add(entry)
        elif entry.startswith(_PREFIX):
            inserted, deleted = json.loads(entry.removeprefix(_PREFIX))
            deleted_uuids = set(deleted)
            rows = [row for row in rows if row_uuid(row) not in deleted_uuids] + inserted
        else:
            rows.append(entry)
    return tuple(rows)
