"""Parse a real clustered OVSDB file into fake_raft records (see ovsdb(5) and fake_raft/README.md)."""

import hashlib
import json
import re
from pathlib import Path
from typing import Any

from fake_raft.disk import CommitRecord, EntryRecord, Header, LeaderRecord, NoteRecord, Record, TermRecord
from fake_raft.messages import Entry

MAGIC = re.compile(rb"OVSDB CLUSTER (\d+) ([0-9a-f]{40})\n")


def read(path: Path) -> tuple[Header, list[Record]]:
    """Return the header and the records before the first incomplete one. Raise ValueError if there is no header."""
    objects = parse_bodies(path.read_bytes())
    if not objects:
        raise ValueError(f"{path} is not a clustered database")
    return parse_header(objects[0]), [parse_record(body) for body in objects[1:] if is_modelled(body)]


def parse_bodies(content: bytes) -> list[dict[str, Any]]:
    objects = []
    offset = 0
    while (head := MAGIC.match(content, offset)) is not None:
        offset = head.end() + int(head[1])
        body = content[head.end() : offset]
        if hashlib.sha1(body).hexdigest() != head[2].decode():
            break
        objects.append(json.loads(body))
    return objects


def parse_header(body: dict[str, Any]) -> Header:
    return Header(
        body["name"],
        body["local_address"],
        body["server_id"],
        body.get("cluster_id"),
        joining="remote_addresses" in body,
        remotes=tuple(body.get("remote_addresses", ())),
        prev_index=body.get("prev_index", 0),
        prev_term=body.get("prev_term", 0),
        servers=tuple(parse_servers(body.get("prev_servers", {})).items()),
        timer=body.get("prev_election_timer"),
        eid=body.get("prev_eid"),
    )


def parse_servers(body: dict[str, Any]) -> dict[str, str]:
    return {sid: server if isinstance(server, str) else server["address"] for sid, server in body.items()}


def is_modelled(body: dict[str, Any]) -> bool:
    """Return whether fake_raft models this kind of record. It does not model comment-only records."""
    return any(key in body for key in ("index", "commit_index", "leader", "note", "term"))


def parse_record(body: dict[str, Any]) -> Record:
    if "index" in body:
        entry = Entry(
            body["term"],
            data=json.dumps(body["data"]) if "data" in body else None,
            servers=parse_servers(body["servers"]) if "servers" in body else None,
            timer=body.get("election_timer"),
            eid=body.get("eid"),
        )
        return EntryRecord(body["index"], entry)
    if "commit_index" in body:
        return CommitRecord(body["commit_index"])
    if "leader" in body:
        return LeaderRecord(body["term"], body["leader"])
    if "note" in body:
        return NoteRecord(body["note"])
    return TermRecord(body["term"], body.get("vote"))
