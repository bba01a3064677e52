"""A copy of a database, as ``ovsdb-tool cluster-to-standalone`` writes it: whether it can be read to its end.

Each record is a line ``OVSDB JSON LENGTH SHA1`` and so many bytes; the first one is the schema (ovsdb(5), Database
File Format).
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Iterable
from itertools import islice
from pathlib import Path
from typing import Any

from harness.cluster import Database
from harness.util.shell import word

_HEAD = re.compile(rb"OVSDB JSON (\d+) ([0-9a-f]{40})\n")


def damage(path: Path, database: Database) -> str:
    """What is wrong with the copy of ``database`` at ``path``; "" if every record of it can be read."""
    try:
        content = path.read_bytes()
    except OSError as error:
        return error.strerror or str(error)
    at, records = 0, 0
    while at < len(content):
        head = _HEAD.match(content, at)
        data = content[head.end() : head.end() + int(head[1])] if head is not None else b""
        if head is None or hashlib.sha1(data).hexdigest().encode() != head[2]:
            return f"record {records + 1}, at byte {at}, is damaged"
        if records == 0 and json.loads(data).get("name") != database.schema:
            return f"it is no copy of {database.schema}"
        at, records = head.end() + len(data), records + 1
    return "" if records else "it is empty"


def rows(path: Path) -> int | None:
    """How many rows the copy at ``path`` has in all its tables; None if it can't be read."""
    found: dict[tuple[str, str], bool] = {}
    try:
        with path.open("rb") as file:
            for record in islice((json.loads(line) for line in file if not _HEAD.match(line)), 1, None):
                tables = (pair for pair in record.items() if not pair[0].startswith("_"))
                found |= {(name, key): row is not None for name, table in tables for key, row in table.items()}
    except (OSError, ValueError, AttributeError):
        return None
    return sum(found.values())


def as_standalone(records: Iterable[dict[str, Any]]) -> bytes:
    """A file of these records, the schema first."""
    lines = [json.dumps(record).encode() + b"\n" for record in records]
    return b"".join(
        b"OVSDB JSON %d %s\n%s" % (len(line), hashlib.sha1(line).hexdigest().encode(), line) for line in lines
    )


def restore(path: str, database: Database, directory: str) -> str:
    """The command that brings a lost database back from the copy. It is typed on the first node of NODE_IPS, while no
    ovn-central pod runs: Kube-OVN's start script makes a cluster of a standalone file there, and discards it elsewhere
    (``start-db.sh``, ``create_cluster`` of ovs-lib)."""
    return f"cp {word(path)} {word(f'{directory}/{database.file}')}"
