"""What a database's file says, without a server: :mod:`fake_raft.file` reads (and once writes) the format."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum
from hashlib import sha1
from pathlib import Path

from fake_raft import file

_HEAD = re.compile(rb"(OVSDB CLUSTER) (\d+) [0-9a-f]{40}\n")


class Format(Enum):
    """``OTHER`` is anything without a readable first record, an empty file too."""

    OTHER = "other"
    STANDALONE = "standalone"
    CLUSTERED = "clustered"


@dataclass(frozen=True, slots=True)
class DatabaseLog:
    """The content of a database file. All but ``format`` and ``name`` are for clustered databases.

    ``servers`` (full sid -> address) is the configuration that the server would use: the latest in the snapshot or in
    an entry that was not truncated, committed or not. ``joined`` is False for the file of a server that has not joined
    yet.
    """

    format: Format
    name: str = ""
    sid: str = ""
    cid: str = ""
    joined: bool = True
    left: bool = False
    servers: Mapping[str, str] = field(default_factory=dict)


def read(path: Path) -> DatabaseLog | None:
    """The file's content up to its first damaged record; None if there is no file."""
    try:
        content = path.read_bytes()
    except OSError:
        return None
    try:
        if content.startswith(b"OVSDB JSON"):
            schema = json.loads(content.split(b"\n")[1])
            return DatabaseLog(Format.STANDALONE, name=schema["name"])
        disk = file.read(content, drop_damaged=True)
    except (ValueError, LookupError):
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


def set_server_id(path: Path, sid: str) -> None:
    """Give a join file an old server id: what ``join-cluster --sid`` and ``rejoin-cluster`` of Kube-OVN's patched
    ovsdb-tool write, which stock ovsdb-tool can't. Raises ValueError if it is no join file."""
    disk = file.read(path.read_bytes())
    if not disk.joining:
        raise ValueError(f"{path} is not a file that joins a cluster")
    change_ids(path, {disk.sid: sid})


def change_ids(path: Path, ids: Mapping[str, str]) -> None:
    """Write other ids in the place of the ids that ovsdb-tool has drawn, and new checksums (ovsdb/log.c)."""
    content = path.read_bytes()
    for old, new in ids.items():
        content = content.replace(old.encode(), new.encode())
    records, at = [], 0
    while head := _HEAD.match(content, at):
        at = head.end() + int(head[2])
        record = content[head.end() : at]
        records.append(b"%s %s %s\n%s" % (head[1], head[2], sha1(record).hexdigest().encode(), record))
    path.write_bytes(b"".join(records))
