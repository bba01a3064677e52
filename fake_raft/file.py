"""Read and write a server's durable state in the format of ovsdb-server and ovsdb-tool (ovsdb(5), "File Formats").

    OVSDB CLUSTER <length of the next line in bytes> <its SHA-1>
    {"the header": ...}
    OVSDB CLUSTER ...

OVS treats any damaged record as a write that was interrupted by a crash (measured on 3.1.0; 3.5.0 and 4.0 do the same).
The server logs a warning and continues with the preceding records. Its next write truncates the rest, including any
intact records. It refuses a damaged header, or a record that is intact but invalid. The check-cluster and show-log
commands of ovsdb-tool refuse any damage.

Servers that took snapshots at different indexes represent the same database with different rows. Use
:func:`fake_raft.file_contents.replay` to compare them.
"""

import hashlib
import json
import re
from typing import NamedTuple

from fake_raft.disk import Disk, Header, Record
from fake_raft.file_data import Json, Schema
from fake_raft.file_records import JsonMembers, Wrong, parse_header, parse_record, serialize_header, serialize_record

__all__ = ["FileError", "Json", "Schema", "read", "write"]

RECORD_MAGIC = "CLUSTER"
RECORD_HEADER = re.compile(rb"OVSDB (\S+) ([1-9]\d*) ([0-9a-fA-F]{40})\n")
WHITESPACE = (" ", "\t", "\r", "\n")


class FileError(ValueError):
    """A problem with one record of a database file.

    ``record`` is numbered as in ovsdb-tool show-log and the server, so the header is 0. ``offset`` is the start of the
    record in bytes, and ``problem`` describes the error.
    """

    def __init__(self, record: int, offset: int, problem: str) -> None:
        super().__init__(f"record {record} at offset {offset}: {problem}")
        self.record = record
        self.offset = offset
        self.problem = problem


class RecordBody(NamedTuple):
    record: int
    offset: int
    members: JsonMembers


# -- writing ---------------------------------------------------------------------------------------------------------


def write(disk: Disk, schema: Schema | None = None) -> bytes:
    """Serialize ``disk``, including unsynced records, which another process would also see.

    Data from a real file is written back unchanged. Simulated client writes are plain strings, and ``schema`` defines
    the table rows in which they are stored. It is required unless the snapshot came from a real file. Raise
    :class:`FileError` if the file format cannot represent the contents.
    """
    content = bytearray()
    for number, record in enumerate([disk.header, *disk.records]):
        try:
            text = serialize_header(record, schema) if isinstance(record, Header) else serialize_record(record, schema)
        except Wrong as error:
            raise FileError(number, len(content), str(error)) from None
        content += frame_record(text)
    return bytes(content)


def frame_record(text: str) -> bytes:
    body = text.encode() + b"\n"
    return b"OVSDB %s %d %s\n" % (RECORD_MAGIC.encode(), len(body), hashlib.sha1(body).hexdigest().encode()) + body


# -- reading ---------------------------------------------------------------------------------------------------------


def read(content: bytes, *, drop_damaged: bool = False) -> Disk:
    """Parse a database file into a disk whose records are all synced.

    A crash can leave the last record truncated or corrupt, so such a record is dropped, as in the server. A crash
    cannot explain damage that is followed by intact records. That is an error unless ``drop_damaged`` is set, which
    drops those records as the server does. A joining server reads only its header, so later damage in its file is
    ignored.

    Raise :class:`FileError` for unexplained damage, an unreadable header, or an intact but invalid record. Consistency
    between records is not checked until a server opens the disk.
    """
    if not content:
        raise FileError(0, 0, "the file is empty")
    bodies, damage = scan_records(content)
    if not bodies:
        assert damage is not None, "a non-empty file without intact records must be damaged"
        raise damage
    try:
        header = parse_header(bodies[0].members)
    except Wrong as error:
        raise FileError(0, 0, str(error)) from None
    if (
        damage is not None
        and not drop_damaged
        and not header.joining
        and has_intact_record_after(content, damage.offset)
    ):
        raise FileError(damage.record, damage.offset, f"{damage.problem}, and intact records follow it")
    return Disk(header, [] if header.joining else parse_records(bodies[1:]))


def parse_records(bodies: list[RecordBody]) -> list[Record]:
    parsed = []
    for body in bodies:
        try:
            parsed.append(parse_record(body.members))
        except Wrong as error:
            raise FileError(body.record, body.offset, str(error)) from None
    return parsed


def scan_records(content: bytes) -> tuple[list[RecordBody], FileError | None]:
    """Return the intact records at the start of the file, and the error for the first damaged record, if any."""
    bodies: list[RecordBody] = []
    offset = 0
    while offset < len(content):
        try:
            text, end = read_frame(content, offset)
            bodies.append(RecordBody(len(bodies), offset, parse_members(text)))
        except Wrong as error:
            return bodies, FileError(len(bodies), offset, str(error))
        offset = end
    return bodies, None


def read_frame(content: bytes, at: int) -> tuple[bytes, int]:
    """Return the body and end offset of the record at ``at``. Raise :class:`Wrong` if it is damaged."""
    head = RECORD_HEADER.match(content, at)
    if head is None:
        line = content[at : at + 80].partition(b"\n")[0]
        problem = "expected a record header" if at else "not an OVSDB file"
        raise Wrong(f"{problem} (found {line!r})")
    magic = head[1].decode("ascii", "replace")
    if magic != RECORD_MAGIC:
        problem = "the file is a standalone database" if magic == "JSON" else "the file is not a clustered database"
        raise Wrong(f"{'unexpected record type' if at else problem} (OVSDB {magic})")
    length = int(head[2])
    body = content[head.end() : head.end() + length]
    if len(body) < length:
        raise Wrong(f"the record is truncated ({len(body)} of {length} bytes)")
    digest = hashlib.sha1(body).hexdigest()
    if digest != head[3].decode().lower():
        raise Wrong(f"checksum mismatch (the record's SHA-1 hash is {digest}, expected {head[3].decode()})")
    return body, head.end() + length


def has_intact_record_after(content: bytes, offset: int) -> bool:
    for head in RECORD_HEADER.finditer(content, offset + 1):
        try:
            read_frame(content, head.start())
        except Wrong:
            continue
        return True
    return False


def parse_members(body: bytes) -> JsonMembers:
    """Parse a JSON object into each field's value and source text. Raise :class:`Wrong` if it is invalid."""
    try:
        text = body.decode()
        parsed: JsonMembers = {}
        at = skip_token(text, 0, "{")
        separator = "}" if text.startswith("}", at) else ","
        while separator == ",":
            name, end = DECODER.raw_decode(text, at)
            at = skip_token(text, end, ":")
            value, end = DECODER.raw_decode(text, at)
            parsed[name] = (value, text[at:end])
            at = skip_whitespace(text, end)
            separator = text[at : at + 1]
            at = skip_token(text, at, ",") if separator == "," else at
        if separator != "}":
            raise ValueError("missing closing brace")
        if text[at + 1 :].strip(" \t\r\n") or not all(isinstance(name, str) for name in parsed):
            raise ValueError("unexpected data after the object, or a key that is not a string")
    except (ValueError, TypeError, RecursionError) as error:
        raise Wrong(f"the record is not a JSON object: {error}") from None
    return parsed


def skip_token(text: str, at: int, sign: str) -> int:
    """Return the position after ``sign`` and its surrounding whitespace. Raise ValueError if it is missing."""
    at = skip_whitespace(text, at)
    if not text.startswith(sign, at):
        raise ValueError(f"expected {sign!r} at character {at}")
    return skip_whitespace(text, at + len(sign))


def skip_whitespace(text: str, at: int) -> int:
    while text[at : at + 1] in WHITESPACE:
        at += 1
    return at


def reject_constant(word: str) -> None:
    raise ValueError(f"{word} is not valid JSON")


DECODER = json.JSONDecoder(parse_constant=reject_constant)
