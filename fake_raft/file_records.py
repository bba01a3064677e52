"""Convert between the JSON records of a database file and fake_raft's records (ovsdb(5); ovsdb/raft-private.c)."""

import json
import re
import uuid
from collections.abc import Iterable, Mapping
from typing import Any

from fake_raft.disk import CommitRecord, EntryRecord, Header, LeaderRecord, NoteRecord, Record, TermRecord
from fake_raft.file_contents import NotReplayable, replay
from fake_raft.file_data import (
    Json,
    Schema,
    compact_json,
    marker_snapshot,
    marker_transaction,
    parse_marker,
    parse_snapshot_markers,
)
from fake_raft.messages import Entry, Servers

NO_EID = "00000000-0000-0000-0000-000000000000"
COMMAND_UUID_NAMESPACE = uuid.UUID("6f766e73-7761-5000-8000-66616b656964")
UUID_PATTERN = re.compile(r"[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}")
ADDRESS_PATTERN = re.compile(r"unix:.|(tcp|ssl):(\[[^\]]+\]|[^:]+):\d+$")

type JsonMembers = dict[str, tuple[Any, str]]
"""The members of a JSON record: name -> (value, source text)."""


class Wrong(ValueError):
    """A record that a server would reject, or that cannot be serialized. The message describes the problem."""


# -- reading ---------------------------------------------------------------------------------------------------------


class RecordReader:
    """A parser for the JSON fields of one record. Like the server, ``finish`` rejects fields that were never read."""

    def __init__(self, members: JsonMembers) -> None:
        self._members = members
        self._consumed: list[str] = []

    def source_text(self, name: str) -> str:
        """Return the source text of the JSON field ``name``, which must exist."""
        self._consumed.append(name)
        return self._members[name][1]

    def has_field(self, name: str) -> bool:
        return name in self._members

    def read_field(self, name: str, kind: type | tuple[type, ...], what: str) -> Any:
        if name not in self._members:
            raise Wrong(f"missing required field {name!r}")
        self._consumed.append(name)
        value = self._members[name][0]
        if not isinstance(value, kind) or (kind is int and isinstance(value, bool)):
            raise Wrong(f"{name!r} is not {what}")
        return value

    def read_string(self, name: str) -> str:
        return str(self.read_field(name, str, "a string"))

    def read_number(self, name: str) -> int:
        value = int(self.read_field(name, int, "an integer"))
        if value < 0:
            raise Wrong(f"{name!r} is negative")
        return value

    def read_uuid(self, name: str) -> str:
        value = self.read_string(name)
        if not UUID_PATTERN.fullmatch(value):
            raise Wrong(f"{name!r} is not a UUID: {value!r}")
        return value.lower()

    def read_servers(self, name: str) -> Servers:
        addresses = self.read_field(name, dict, "an object")
        if not addresses:
            raise Wrong(f"{name!r} must list at least one server")
        for sid, address in addresses.items():
            if not UUID_PATTERN.fullmatch(sid):
                raise Wrong(f"{name!r}: {sid!r} is not a UUID")
            check_address(address)
        return {sid.lower(): address for sid, address in addresses.items()}

    def finish(self) -> None:
        unknown = [name for name in self._members if name not in self._consumed]
        if unknown:
            raise Wrong(f"unknown field {unknown[0]!r}")


def check_address(address: object) -> None:
    if not isinstance(address, str) or not ADDRESS_PATTERN.match(address):
        raise Wrong(f"{address!r} is not a valid server address (expected tcp:IP:PORT, ssl:IP:PORT or unix:FILE)")


def parse_header(members: JsonMembers) -> Header:
    """Parse a file's header. Raise :class:`Wrong` if it is invalid."""
    reader = RecordReader(members)
    name, address, sid = reader.read_string("name"), reader.read_string("local_address"), reader.read_uuid("server_id")
    cid = reader.read_uuid("cluster_id") if reader.has_field("cluster_id") else None
    if reader.has_field("remote_addresses"):
        remotes = tuple(reader.read_field("remote_addresses", list, "an array"))
        for remote in remotes:
            check_address(remote)
        if not [remote for remote in remotes if remote != address]:
            raise Wrong("'remote_addresses' must list at least one other server")
        reader.finish()
        return Header(name, address, sid, cid, joining=True, remotes=remotes)
    if cid is None:
        raise Wrong("missing required field 'cluster_id'")
    servers = tuple(reader.read_servers("prev_servers").items())
    snap = (0, 0, (), None, None) if not reader.has_field("prev_index") else parse_snapshot(reader)
    reader.finish()
    index, term, data, timer, eid = snap
    return Header(
        name, address, sid, cid, prev_index=index, prev_term=term, servers=servers, data=data, timer=timer, eid=eid
    )


def parse_snapshot(reader: RecordReader) -> tuple[int, int, tuple[str, ...], int | None, str | None]:
    """Return the snapshot's index, term, data, election timer and last command ID."""
    index, term = reader.read_number("prev_index"), reader.read_number("prev_term")
    if not reader.has_field("prev_data"):
        raise Wrong("missing required field 'prev_data'")
    text = reader.source_text("prev_data")
    markers = parse_snapshot_markers(text)
    eid = reader.read_uuid("prev_eid")
    timer = reader.read_number("prev_election_timer") if reader.has_field("prev_election_timer") else None
    return index, term, (Json(text),) if markers is None else markers, timer, None if eid == NO_EID else eid


def parse_record(members: JsonMembers) -> Record:
    """Parse a record other than the header. Raise :class:`Wrong` if it is invalid."""
    reader = RecordReader(members)
    comment = reader.read_string("comment") if reader.has_field("comment") else None
    record = parse_record_body(reader, comment)
    reader.finish()
    return record


def parse_record_body(reader: RecordReader, comment: str | None) -> Record:
    if reader.has_field("note"):
        return NoteRecord(reader.read_string("note"), comment)
    if reader.has_field("commit_index"):
        return CommitRecord(reader.read_number("commit_index"))
    term = reader.read_number("term")
    if reader.has_field("leader"):
        return LeaderRecord(term, parse_server_id(reader, "leader"))
    if reader.has_field("vote"):
        return TermRecord(term, parse_server_id(reader, "vote"))
    if not reader.has_field("index"):
        return TermRecord(term, None)
    index = reader.read_number("index")
    servers = reader.read_servers("servers") if reader.has_field("servers") else None
    timer = reader.read_number("election_timer") if reader.has_field("election_timer") else None
    if not reader.has_field("data"):
        return EntryRecord(index, Entry(term, servers=servers, timer=timer))
    reader.read_field("data", (list, dict), "an array or an object")
    text = reader.source_text("data")
    marker = parse_marker(text)
    return EntryRecord(
        index, Entry(term, Json(text) if marker is None else marker, servers, timer, reader.read_uuid("eid"))
    )


def parse_server_id(reader: RecordReader, name: str) -> str:
    sid = reader.read_uuid(name)
    if sid == NO_EID:
        raise Wrong(f"{name!r} is not a valid server ID (all zeros)")
    return sid


# -- writing ---------------------------------------------------------------------------------------------------------


def serialize_header(header: Header, schema: Schema | None) -> str:
    """Serialize a header as JSON. Raise :class:`Wrong` if it is invalid."""
    members = {"server_id": quote_uuid("sid", header.sid)}
    if header.cid is not None:
        members["cluster_id"] = quote_uuid("cid", header.cid)
    members["name"] = quote_string(header.name)
    check_address(header.address)
    members["local_address"] = quote_string(header.address)
    if header.joining:
        if not [remote for remote in header.remotes if remote != header.address]:
            raise Wrong("a joining server needs the address of another server")
        members["remote_addresses"] = compact_json(list(header.remotes))
        return serialize_object(members)
    if header.cid is None:
        raise Wrong("a server that has joined a cluster needs a cluster ID")
    members["prev_servers"] = serialize_servers(header.servers)
    if header.prev_index:
        members["prev_index"], members["prev_term"] = str(header.prev_index), str(header.prev_term)
        members["prev_data"] = serialize_snapshot(header.data, schema)
        members["prev_eid"] = quote_string(NO_EID if header.eid is None else eid_as_uuid(header.eid))
        if header.timer is not None:
            members["prev_election_timer"] = str(header.timer)
    elif header.data:
        raise Wrong("a snapshot needs an index")
    return serialize_object(members)


def serialize_snapshot(data: tuple[str, ...], schema: Schema | None) -> str:
    """Serialize a snapshot's ``data`` as the ``prev_data`` field of a header.

    ``data`` lists the commands that the snapshot covers. Each is either JSON text from a real database file, or a
    marker, which is the plain string that a simulated client writes. There are three cases:

    - A single JSON item is already a snapshot, and is returned unchanged.
    - If more commands follow a JSON item at the start, they are applied to it, and the result is serialized.
    - Otherwise, the snapshot is built from an empty database. This raises :class:`Wrong` if ``schema`` is None.
    """
    if len(data) == 1 and isinstance(data[0], Json):
        return str(data[0])
    if data and isinstance(data[0], Json):
        try:
            return replay(data, schema).serialize()
        except NotReplayable as error:
            raise Wrong(f"cannot build the snapshot: {error}") from None
    if schema is None:
        raise Wrong("a schema is required to write a snapshot that was not read from a real file")
    if any(isinstance(row, Json) for row in data):
        return replay(data, schema).serialize()
    for marker in data:
        quote_string(marker)
    return marker_snapshot(data, schema)


def serialize_record(record: Record, schema: Schema | None) -> str:
    """Serialize a record as JSON. Raise :class:`Wrong` if it is invalid."""
    if isinstance(record, EntryRecord):
        return serialize_entry(record.position, record.entry, schema)
    if isinstance(record, CommitRecord):
        return serialize_object({"commit_index": str(record.position)})
    if isinstance(record, LeaderRecord):
        return serialize_object({"term": str(record.term), "leader": quote_uuid("leader", record.sid)})
    if isinstance(record, NoteRecord):
        comment = {} if record.comment is None else {"comment": quote_string(record.comment)}
        return serialize_object(comment | {"note": quote_string(record.note)})
    vote = {} if record.vote is None else {"vote": quote_uuid("vote", record.vote)}
    return serialize_object({"term": str(record.term)} | vote)


def serialize_entry(index: int, entry: Entry, schema: Schema | None) -> str:
    members = {"term": str(entry.term), "index": str(index)}
    if entry.data is not None:
        members["data"] = serialize_data(entry.data, schema)
        members["eid"] = quote_string(eid_as_uuid(entry.eid or f"{entry.term}.{index}"))
    if entry.servers is not None:
        members["servers"] = serialize_servers(entry.servers.items())
    if entry.timer is not None:
        members["election_timer"] = str(entry.timer)
    return serialize_object(members)


def serialize_data(data: str, schema: Schema | None) -> str:
    if isinstance(data, Json):
        return str(data)
    quote_string(data)
    return (
        marker_transaction(data, schema.table, schema.column)
        if schema
        else marker_transaction(data, "Address_Set", "name")
    )


def eid_as_uuid(eid: str) -> str:
    """Return a command ID as a UUID. fake_raft's own IDs are not UUIDs, so they are hashed into one."""
    return eid.lower() if UUID_PATTERN.fullmatch(eid) else str(uuid.uuid5(COMMAND_UUID_NAMESPACE, eid))


def serialize_servers(servers: Iterable[tuple[str, str]]) -> str:
    addresses = dict(servers)
    if not addresses:
        raise Wrong("a configuration needs at least one server")
    for sid, address in addresses.items():
        quote_uuid("server", sid)
        check_address(address)
    return compact_json(addresses)


def quote_uuid(what: str, value: str) -> str:
    if not UUID_PATTERN.fullmatch(value) or value == NO_EID:
        raise Wrong(f"{what} {value!r} is not a UUID")
    return quote_string(value)


def quote_string(value: str) -> str:
    """Return ``value`` as a JSON string. Reject NUL characters and unpaired surrogates, as OVS does."""
    try:
        value.encode()
    except UnicodeEncodeError:
        raise Wrong(f"{value!r} is not valid Unicode") from None
    if "\0" in value:
        raise Wrong(f"{value!r} contains a NUL character")
    return compact_json(value)


def serialize_object(members: Mapping[str, str]) -> str:
    return "{" + ",".join(f"{json.dumps(name)}:{text}" for name, text in members.items()) + "}"
