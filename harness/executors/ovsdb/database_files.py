"""Read a database file and rewrite its IDs without a server, using the parser in :mod:`fake_raft.file`."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum
from functools import lru_cache
from hashlib import sha1
from pathlib import Path

from fake_raft import file

_RECORD_HEADER_PATTERN = re.compile(rb"(OVSDB CLUSTER) (\d+) [0-9a-f]{40}\n")


class Format(Enum):
    """The format of a database file. ``OTHER`` means that the first record is unreadable or the file is empty."""

    OTHER = "other"
    STANDALONE = "standalone"
    CLUSTERED = "clustered"


@dataclass(frozen=True, slots=True)
class DatabaseLog:
    """The metadata of a database file. Fields other than ``format`` and ``name`` apply only to clustered databases.

    ``servers`` maps full server IDs to addresses. It is the latest Raft configuration in the file, whether committed or
    not, because a server would use that one. ``sid`` and ``cid`` are the server and cluster IDs. ``joined`` is False if
    the server has not yet joined a cluster, and ``left`` is True if it has left its cluster.
    """

    format: Format
    name: str = ""
    sid: str = ""
    cid: str = ""
    joined: bool = True
    left: bool = False
    servers: Mapping[str, str] = field(default_factory=dict)


def read(path: Path) -> DatabaseLog | None:
    """Parse the file up to its first damaged record. Return None if the file is missing or cannot be opened."""
    try:
        return _parse(path.read_bytes())
    except OSError:
        return None


def read_first_record(path: Path) -> DatabaseLog | None:
    """Like :func:`read`, but ignore the log. The fields ``left`` and ``servers`` then describe the last snapshot.

    The probes and the leader checker ask several times per second, so their cost must not grow with the log.
    """
    try:
        with path.open("rb") as stream:
            return _parse_cached(stream.readline() + stream.readline())
    except OSError:
        return None


@lru_cache(maxsize=16)
def _parse_cached(content: bytes) -> DatabaseLog:
    return _parse(content)


def _parse(content: bytes) -> DatabaseLog:
    try:
        if content.startswith(b"OVSDB JSON"):
            schema = json.loads(content.split(b"\n")[1])
            return DatabaseLog(Format.STANDALONE, name=schema["name"])
        disk = file.read(content, drop_damaged=True)
    except ValueError, LookupError:
        return DatabaseLog(Format.OTHER)
    return DatabaseLog(
        Format.CLUSTERED,
        name=disk.header.name,
        sid=disk.sid,
        cid=disk.cid or "",
        joined=not disk.joining,
        left=disk.left,
        servers=disk.configuration(),
    )


def split_tail(content: bytes) -> tuple[bytes, bytes]:
    """Return the complete records at the start of a clustered file, and the bytes that follow them."""
    offset = 0
    while (head := _RECORD_HEADER_PATTERN.match(content, offset)) and head.end() + int(head[2]) <= len(content):
        offset = head.end() + int(head[2])
    return content[:offset], content[offset:]


def set_server_id(path: Path, sid: str) -> None:
    """Set the server ID in the file of a joining server. Raises ValueError for any other file.

    This emulates ``join-cluster --sid`` and ``rejoin-cluster`` in Kube-OVN's patched ovsdb-tool, which the upstream
    tool lacks.
    """
    disk = file.read(path.read_bytes())
    if not disk.joining:
        raise ValueError(f"{path} is not the database file of a joining server")
    change_ids(path, {disk.sid: sid})


def change_ids(path: Path, ids: Mapping[str, str]) -> None:
    """Replace IDs in the file according to ``ids`` (old -> new), and recompute the checksums (ovsdb/log.c)."""
    content = path.read_bytes()
    for old, new in ids.items():
        content = content.replace(old.encode(), new.encode())
    records, offset = [], 0
    while head := _RECORD_HEADER_PATTERN.match(content, offset):
        offset = head.end() + int(head[2])
        record = content[head.end() : offset]
        records.append(b"%s %s %s\n%s" % (head[1], head[2], sha1(record).hexdigest().encode(), record))
    path.write_bytes(b"".join(records))
