"""Read, check and create database files for the emulated ``ovsdb-tool`` and ``ovsdb-client``.

``ovsdb-tool show-log`` is emulated without ``-m``, so it lists a file's records but not its rows.
"""

from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Any

from fake_raft import Disk, StartRefused
from fake_raft.disk import Header, NoteRecord, Tail
from fake_raft.file import scan_records
from fake_raft.file_records import NO_EID
from fake_raft.profile import Profile
from fake_raft.startup import replay
from fake_raft.state import State
from harness.cluster import Database
from harness.cluster.backups.scripts import END_MESSAGE, END_RECORD
from harness.shell.errors import Unknown
from harness.shell.filesystem import (
    TAIL_BYTES,
    FileContent,
    NoFile,
    as_bytes,
    as_disk,
    is_loaded_completely,
    parse_standalone,
    to_standalone,
)
from harness.shell.interpreter import ProgramCall


def build_backup(database: Database, rows: tuple[str, ...]) -> bytes:
    """Return a standalone file of ``database`` that contains ``rows``."""
    return to_standalone(Disk(Header(database.schema, "", "", None, data=rows)))


def find_restore_error(content: bytes, database: Database) -> str:
    """Return the error with which ``ovsdb-client restore`` rejects the file ``content``, or ""."""
    if not content:
        return "ovsdb error: /dev/stdin: cannot identify file type"
    if as_disk(content) is not None:
        return "ovsdb error: /dev/stdin: cannot apply this operation to clustered database file"
    backup = parse_standalone(content)
    if backup is None:
        return "ovsdb error: /dev/stdin: unexpected file format"
    if backup.header.name != database.schema:
        return f"the backup schema {backup.header.name} differs from the database schema {database.schema}"
    return ""


def read_content(call: ProgramCall, path: str) -> FileContent:
    try:
        return call.shell.files.read(path)
    except NoFile as problem:
        raise NoFile(f"I/O error: {path}: open failed ({problem})") from None


def find_invalid_record(disk: Disk, profile: Profile) -> str:
    """Return ovsdb-tool's error for the first record that contradicts the earlier ones, such as a gap, or "".

    ovsdb-tool applies the same rules as a starting server, except that it accepts the file of a server that has left.
    """
    header = disk.header
    if header.joining:
        return ""
    state = State(profile, header)
    state.log.reset(header.prev_index, header.prev_term, dict(header.servers), header.data, header.timer, header.eid)
    state.commit = header.prev_index
    for number, record in enumerate(disk.records, start=1):
        if isinstance(record, NoteRecord):
            continue
        try:
            replay(state, number, record)
        except StartRefused as error:
            return str(error)
    return ""


def find_tail_error(disk: Disk, path: str) -> str:
    """Return ovsdb-tool's error for the unreadable end of the file at ``path``, or "" if it has none."""
    if disk.tail is Tail.NONE:
        return ""
    offset = len(as_bytes(disk)) - len(TAIL_BYTES[disk.tail])
    if disk.tail is Tail.ZEROS:
        return f'syntax error: {path}: parse error at offset {offset} in header line ""'
    return f"I/O error: {path}: error reading 90 bytes starting at offset {offset} (End of file)"


def load_to_end_record(call: ProgramCall, path: str) -> int:
    """Load a standalone file that ends with :data:`END_RECORD`, which is reported only if the load reaches it."""
    content = as_bytes(read_content(call, path))
    if not content.endswith(END_RECORD):
        raise Unknown(f"ovsdb-tool query {path}: not supported by the lab")
    content = content.removesuffix(END_RECORD)
    if parse_standalone(content) is None:
        return call.fail(f"ovsdb error: {path}: not a valid standalone database")
    return call.fail(f"unknown table: {END_MESSAGE}") if is_loaded_completely(content) else 0


def create_file(call: ProgramCall, path: str, content: FileContent) -> None:
    """Create a file. Like ovsdb-tool, fail if the file already exists."""
    if call.shell.files.is_file(path):
        raise NoFile(f"I/O error: {path}: create failed (File exists)")
    call.shell.files.write(path, content)


def show_log(content: bytes) -> str:
    """Return the output of OVS 3.1.0 for a clustered database file."""
    output = ""
    for body in scan_records(content)[0]:
        record: dict[str, Any] = {name: value for name, (value, _) in body.members.items() if value != NO_EID}
        output += f"record {body.record}:\n"
        output += "".join(
            f" {label}: {formatter(record[name])}\n"
            for name, (label, formatter) in _FIELD_FORMATTERS.items()
            if name in record
        )
        schema, changes = record.get("data") or record.get("prev_data") or (None, dict[str, Any]())
        if schema is not None:
            summary = f'"{schema["name"]}", version="{schema["version"]}", cksum="{schema.get("cksum", "")}"'
            output += f" {'prev_' if 'prev_data' in record else ''}schema: {summary}\n"
        if "_date" in changes:
            output += f" {datetime.fromtimestamp(changes['_date'] / 1000, UTC):%Y-%m-%d %H:%M:%S.%f}"[:-3]
        output += f' "{changes["_comment"]}"\n' if "_comment" in changes else "\n"
    return output


def _format_servers(servers: Mapping[str, str]) -> str:
    return ", ".join(f'{sid[:4]}("{address}")' for sid, address in sorted(servers.items()))


def _abbreviate_uuid(uuid: str) -> str:
    return uuid[:4]


_FIELD_FORMATTERS: Mapping[str, tuple[str, Callable[[Any], str]]] = {
    "comment": ("comment", '"{}"'.format),
    "name": ("name", "\"{}'".format),
    "local_address": ("local address", '"{}"'.format),
    "server_id": ("server_id", _abbreviate_uuid),
    "cluster_id": ("cluster_id", _abbreviate_uuid),
    "remote_addresses": ("remote_addresses", " ".join),
    "prev_index": ("prev_index", str),
    "prev_term": ("prev_term", str),
    "prev_servers": ("prev_servers", _format_servers),
    "prev_eid": ("prev_eid", _abbreviate_uuid),
    "term": ("term", str),
    "index": ("index", str),
    "servers": ("servers", _format_servers),
    "eid": ("eid", _abbreviate_uuid),
    "vote": ("vote", _abbreviate_uuid),
    "note": ("note", '"{}"'.format),
    "commit_index": ("commit_index", str),
    "leader": ("leader", _abbreviate_uuid),
}
"""The label and formatter of each record field, in output order."""
