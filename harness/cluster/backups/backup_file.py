"""Read, validate and summarize database backups in OVSDB's standalone format.

Each record consists of the line ``OVSDB JSON LENGTH SHA1`` and LENGTH bytes of data. The first record is the schema
(ovsdb(5), Database File Format).

A backup can be compressed with gzip or xz. The first bytes of a file determine its format.
"""

import hashlib
import json
import os
import re
import stat
import subprocess
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from io import BufferedIOBase
from itertools import islice
from pathlib import Path
from typing import Any
lazy import gzip
lazy import lzma
lazy import zlib

from harness.cluster import Database
from harness.cluster.backups.loading import diagnose_loading, read_records, require_ovsdb_tool
from harness.cluster.backups.scripts import CONVERT, CONVERTED_RECORD, LOAD
from harness.cluster.sizes import extend_timeout
from harness.errors import BadInput
from harness.util.quoting import quote_path

_RECORD_HEADER_PATTERN = re.compile(rb"OVSDB (?:JSON|CLUSTER) (\d{1,19}) ([0-9a-f]{40})\n")
_CLUSTERED_MAGIC = b"OVSDB CLUSTER"
_DATE_PATTERN = re.compile(rb'[{,] ?"_date": ?(\d{1,14})[,}]')
"""A transaction's timestamp. Row data cannot match, because quotes are escaped in JSON strings."""

CONVERT_TIMEOUT = 600.0
"""Seconds allowed for converting a clustered file."""

OVSDB_MAGIC = b"OVSDB "
FORMAT_SUFFIXES = {".gz": "gzip", ".xz": "xz"}
"""The usual file name suffix of each format. A format has the name of the program that reads it."""

_FORMAT_MAGICS = {b"\x1f\x8b": "gzip", b"\xfd7zXZ": "xz"}
_CHUNK_BYTES = 1 << 20


def find_damage(path: Path, database: Database) -> str:
    """Return the reason why ``path`` is not a valid backup of ``database``, or "" if every record is intact."""
    try:
        content = path.read_bytes()
    except OSError as error:
        return error.strerror or str(error)
    at, records = 0, 0
    while at < len(content):
        head = _RECORD_HEADER_PATTERN.match(content, at)
        data = content[head.end() : head.end() + int(head[1])] if head is not None else b""
        if head is None or hashlib.sha1(data).hexdigest().encode() != head[2]:
            return f"record {records + 1}, at byte {at}, is damaged"
        if (name := _read_record_name(data)) is None:
            return f"record {records + 1}, at byte {at}, is not a JSON object"
        if records == 0 and name.value != database.schema:
            return f"it is not a backup of {database.schema}"
        at, records = head.end() + len(data), records + 1
    return "" if records else "it is empty"


@dataclass(frozen=True, slots=True)
class _Name:
    """The ``name`` member of a JSON object, or None if it has none."""

    value: object


def _read_record_name(data: bytes) -> _Name | None:
    """Parse a record, and return None unless it is a JSON object.

    Each object is reduced to its name while it is parsed, because the rows of a snapshot would take a lot of memory.
    """
    try:
        record = json.loads(data, object_hook=lambda members: _Name(members.get("name")))
    except ValueError, RecursionError:
        return None
    return record if isinstance(record, _Name) else None


def is_clustered(path: Path) -> bool:
    """Check whether ``path`` is the file of a Raft member instead of a standalone database."""
    with path.open("rb") as file:
        return file.read(len(_CLUSTERED_MAGIC)) == _CLUSTERED_MAGIC


def without_partial_record(content: bytes) -> bytes:
    """Drop the last record if it is incomplete, as it is in a file that was copied during a write."""
    end = 0
    while (head := _RECORD_HEADER_PATTERN.match(content, end)) is not None and head.end() + int(head[1]) <= len(
        content
    ):
        end = head.end() + int(head[1])
    # A record consists of two lines, so a truncated record has at most one newline. A longer remainder means that the
    # file is damaged. Keep it, so that validation reports the damage.
    return content[:end] if content.count(b"\n", end) < 2 else content


def convert_to_standalone(path: Path, index: int = 0) -> str:
    """Replace the clustered file ``path`` with a standalone one that loads completely.

    The Raft log must reach ``index``. On failure, keep the file and return the error.
    """
    try:
        with tempfile.TemporaryDirectory(dir=path.parent) as directory:
            converted = Path(directory).absolute() / "backup"
            command = [
                "sh",
                "-c",
                f'{LOAD}{CONVERT} convert "$@"',
                "sh",
                str(path.absolute()),
                str(converted),
                str(index),
            ]
            timeout = extend_timeout(CONVERT_TIMEOUT, path.stat().st_size)
            done = subprocess.run(command, capture_output=True, timeout=timeout, check=False)
            if done.returncode != 0:
                return (
                    done.stderr.decode(errors="replace").strip()[-300:]
                    or f"ovsdb-tool exited with code {done.returncode}"
                )
            with converted.open("ab") as file:
                file.write(CONVERTED_RECORD)
            converted.chmod(0o600)
            converted.replace(path)
    except (OSError, subprocess.TimeoutExpired) as error:
        return str(error)
    return ""


def count_rows(path: Path) -> int | None:
    """Count the rows in all tables of the backup. Return None if the file is clustered or unreadable.

    This does not load the file. A restore has that many rows only if OVSDB loads the file completely.
    """
    row_exists: dict[tuple[str, str], bool] = {}
    try:
        if is_clustered(path):
            return None
        with path.open("rb") as file:
            for record in islice(
                (json.loads(line) for line in file if not _RECORD_HEADER_PATTERN.match(line)), 1, None
            ):
                tables = (pair for pair in record.items() if not pair[0].startswith("_"))
                row_exists |= {(name, key): row is not None for name, table in tables for key, row in table.items()}
    except OSError, ValueError, AttributeError, RecursionError:
        return None
    return sum(row_exists.values())


def as_standalone(records: Iterable[dict[str, Any]]) -> bytes:
    """Serialize ``records`` as a standalone database file. The first record must be the schema."""
    lines = [json.dumps(record).encode() + b"\n" for record in records]
    return b"".join(
        b"OVSDB JSON %d %s\n%s" % (len(line), hashlib.sha1(line).hexdigest().encode(), line) for line in lines
    )


# -- inspection with ovsdb-tool ----------------------------------------------------------------------------------------

SUMMARIZED_TABLES = {
    Database.NB: ("Logical_Switch", "Logical_Switch_Port", "Logical_Router", "ACL", "Address_Set", "Load_Balancer"),
    Database.SB: ("Chassis", "Datapath_Binding", "Port_Binding", "Address_Set", "MAC_Binding"),
}
"""The tables whose row counts appear in a backup's summary."""

INSTALLATION_ID_OPTION = "mac_prefix"
"""An option that ovn-northd generates randomly once per installation and stores in nb and sb (ovn-nb(5), NB_Global)."""

DECOMPRESS_COMMANDS = {b"\x1f\x8b": "gunzip -k", b"\xfd7zXZ": "unxz -k", b"\x28\xb5\x2f\xfd": "unzstd"}
"""The magic numbers of compressed files, and the commands that decompress them."""

MAX_BACKUP_BYTES = 4 << 30

TOOL_TIMEOUT = 60.0
"""The timeout for inspecting a backup with ovsdb-tool, in seconds."""


@dataclass(frozen=True, slots=True)
class BackupFile:
    """The summary of a backup.

    ``row_counts`` has the row count of each table in :data:`SUMMARIZED_TABLES`. ``installation_id`` is the value of
    :data:`INSTALLATION_ID_OPTION`, or "" if the backup has none. ``modified_at`` is the file's modification time, and
    ``digest`` and ``size`` are the SHA-256 checksum and the length of its decompressed content.
    ``schema_version`` changes between OVN releases. ``columns`` maps each
    ``TABLE.COLUMN`` to its definition in the schema. ``last_transaction_at`` is the time of the last transaction that
    has a timestamp, or None. Unlike the modification time, it does not change when the file is copied.
    """

    path: Path
    database: Database
    row_counts: dict[str, int]
    installation_id: str
    modified_at: datetime
    digest: str
    schema_version: str = ""
    columns: Mapping[str, str] = field(default_factory=dict)
    last_transaction_at: datetime | None = None
    size: int = 0

    def format_row_counts(self) -> str:
        """Format the row counts as one line."""
        return ", ".join(f"{count} {table}" for table, count in self.row_counts.items())


def check_readable(path: Path) -> None:
    """Raise :class:`BadInput` unless ``path`` is a regular, uncompressed file that is small enough to be loaded."""
    try:
        metadata = path.stat()
        if not stat.S_ISREG(metadata.st_mode):
            example = f", such as {quote_path(path / Database.NB.file)}" if path.is_dir() else ""
            raise BadInput(f"{path} is not a regular file", todo=f"pass the path of a backup file{example}")
        if metadata.st_size > MAX_BACKUP_BYTES:
            seen = f"{path} is too large for a backup: {metadata.st_size} bytes"
            why = f"the limit is {MAX_BACKUP_BYTES >> 30} GiB, because reading needs ten times the size in memory"
            raise BadInput(seen, why=why, todo="check that this is the right file")
        with path.open("rb") as file:
            beginning = file.read(100)
    except OSError as error:
        raise BadInput(f"{path}: {error.strerror or error}", todo="pass the path of a backup file") from None
    if unpack := next((tool for magic, tool in DECOMPRESS_COMMANDS.items() if beginning.startswith(magic)), ""):
        raise BadInput(f"{path} is compressed", todo=f"{unpack} {quote_path(path)}, then pass the decompressed file")


def read_backup(path: Path) -> BackupFile:
    """Load and summarize a backup, which may be compressed with gzip or xz.

    Raise :class:`BadInput` unless the whole database can be restored from it.
    """
    require_ovsdb_tool()
    with decompress(path, MAX_BACKUP_BYTES) as plain:
        check_readable(plain)
        written = datetime.fromtimestamp(path.stat().st_mtime).astimezone()
        return replace(_summarize(plain, written), path=path, size=plain.stat().st_size)


def _summarize(path: Path, written: datetime) -> BackupFile:
    if is_clustered(path):
        todo = f"ovnswap convert {quote_path(path)} NEW_FILE, then pass NEW_FILE"
        raise BadInput(f"{path} is a clustered database file, not a standalone backup", todo=todo)
    name = run_ovsdb_tool(path, "db-name", str(path)).strip()
    database = next((candidate for candidate in Database if candidate.schema == name), None)
    if database is None:
        raise BadInput(
            f"{path} contains the database {name}",
            why="expected OVN_Northbound or OVN_Southbound",
            todo="pass a backup of nb or sb",
        )
    run_ovsdb_tool(path, "show-log", str(path))  # This reads every record, so it fails on a truncated file.
    records = read_records(path)
    if (partial := diagnose_loading(records)) is not None:
        raise partial.to_error(path)
    with path.open("rb") as file:
        file.readline()
        tables = json.loads(file.readline())["tables"]  # The first record is the schema (ovsdb(5)).
        file.seek(0)
        digest = hashlib.file_digest(file, "sha256").hexdigest()
    # A backup from a simulated lab has only a few tables, so query only the tables that exist. Such a backup cannot be
    # restored to a real cluster, because the restore compares the schemas.
    table = "NB_Global" if database is Database.NB else "SB_Global"
    selected = {name: "_uuid" for name in SUMMARIZED_TABLES[database] if name in tables}
    selected |= {table: "options"} if table in tables else {}
    queries = [{"op": "select", "table": name, "where": [], "columns": [column]} for name, column in selected.items()]
    answers = json.loads(run_ovsdb_tool(path, "query", str(path), json.dumps([database.schema, *queries])))
    table_rows = {name: answer.get("rows", []) for name, answer in zip(selected, answers, strict=False)}
    if table in tables and not table_rows.get(table):
        raise BadInput(f"{path} has no data", why=f"its table {table} is empty", todo="use another backup")
    rows = {name: len(table_rows[name]) for name in SUMMARIZED_TABLES[database] if name in table_rows}
    version = run_ovsdb_tool(path, "db-version", str(path)).strip()
    identity = (
        str(dict(table_rows[table][0]["options"][1]).get(INSTALLATION_ID_OPTION, "")) if table in table_rows else ""
    )
    columns = {
        f"{table_name}.{column}": json.dumps(described, sort_keys=True)
        for table_name, known in tables.items()
        for column, described in known["columns"].items()
    }
    return BackupFile(path, database, rows, identity, written, digest, version, columns, _find_last_date(records))


def _find_last_date(records: Sequence[bytes]) -> datetime | None:
    """Return the last ``_date`` of the transactions, which is in milliseconds since the epoch (ovsdb(5))."""
    for record in reversed(records[1:]):
        if match := _DATE_PATTERN.search(record):
            return datetime.fromtimestamp(int(match[1]) / 1000, UTC)
    return None


def run_ovsdb_tool(path: Path, *command: str) -> str:
    timeout = extend_timeout(TOOL_TIMEOUT, path.stat().st_size)
    try:
        done = subprocess.run(["ovsdb-tool", *command], capture_output=True, text=True, timeout=timeout, check=False)
    except subprocess.TimeoutExpired:
        seen = f"ovsdb-tool timed out after {timeout:.0f} s while reading {path}"
        raise BadInput(
            seen, todo="try again on a machine with more free memory and CPU, or use another backup"
        ) from None
    if done.returncode != 0:
        last_error = done.stderr.strip().splitlines()[-1:] or ["ovsdb-tool cannot read it"]
        if "memory exhausted" in last_error[0]:
            raise BadInput(f"ovsdb-tool ran out of memory while reading {path}", todo="use a machine with more memory")
        if last_error[0].endswith("(End of file)"):
            raise BadInput(f"{path} is truncated", why="its last record is incomplete", todo="use another backup")
        raise BadInput(
            f"{path} is not a valid database file: {last_error[0].removeprefix('ovsdb-tool: ')}",
            todo="use another backup",
        )
    return done.stdout


def detect_compression(path: Path) -> str:
    """Return "gzip" or "xz", or "" if ``path`` has neither format or is not a readable, regular file."""
    try:
        if not path.is_file():
            return ""
        with path.open("rb") as file:
            beginning = file.read(8)
    except OSError:
        return ""
    return next((name for magic, name in _FORMAT_MAGICS.items() if beginning.startswith(magic)), "")


def read_beginning(path: Path) -> bytes:
    """Return the first MiB of the decompressed content. Raise :class:`BadInput` if it cannot be read."""
    return next(_read_chunks(path), b"")


@contextmanager
def decompress(path: Path, max_bytes: int) -> Iterator[Path]:
    """Yield a temporary, decompressed copy of the backup ``path``, or ``path`` itself if it is not compressed.

    A :class:`BadInput` from the ``with`` block names ``path`` instead of the copy. A file that already exceeds
    ``max_bytes`` is yielded unopened, so that the caller's size check refuses it.
    """
    is_oversized = os.path.isfile(path) and os.path.getsize(path) > max_bytes
    if is_oversized or not detect_compression(path):
        yield path
        return
    with ExitStack() as cleanup:
        try:
            directory = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="ovnswap-backup-"))
            copy = Path(directory, "backup").absolute()
            _write_decompressed(path, copy, max_bytes)
        except OSError as error:
            seen = f"cannot decompress {path}: {error.strerror or error}"
            raise BadInput(seen, todo="set TMPDIR to a writable directory with enough free space") from None
        try:
            yield copy
        except BadInput as error:
            raise BadInput(
                error.seen.replace(str(copy), str(path)),
                why=error.why.replace(str(copy), str(path)),
                todo=error.todo.replace(quote_path(copy), quote_path(path)),
            ) from None


def _write_decompressed(path: Path, target: Path, max_bytes: int) -> None:
    with target.open("wb") as file:
        for chunk in _read_chunks(path):
            if file.tell() == 0 and not chunk.startswith(OVSDB_MAGIC):
                todo = "if it is an archive, extract it and pass the backup inside; otherwise use another backup"
                raise BadInput(f"{path} is not a compressed OVSDB database", todo=todo)
            if file.tell() + len(chunk) > max_bytes:
                why = f"its decompressed content exceeds the limit of {max_bytes >> 30} GiB"
                raise BadInput(f"{path} is too large for a backup", why=why, todo="check that this is the right file")
            file.write(chunk)


def _read_chunks(path: Path) -> Iterator[bytes]:
    compression = detect_compression(path)
    try:
        file, format_error = _open(path, compression)
    except ImportError:
        todo = f"{compression} -dc {quote_path(path)} >NEW_FILE, then pass NEW_FILE"
        raise BadInput(f"cannot read {path}", why=f"this Python does not support {compression}", todo=todo) from None
    except OSError as error:
        raise BadInput(f"{path}: {error.strerror or error}", todo="pass a readable file") from None
    try:
        with file:
            while chunk := file.read(_CHUNK_BYTES):
                yield chunk
    except EOFError:
        why = f"its {compression} data ends unexpectedly"
        raise BadInput(f"{path} is truncated", why=why, todo="use another backup") from None
    except (OSError, format_error) as error:
        raise BadInput(f"{path} is damaged", why=str(error), todo="use another backup") from None


def _open(path: Path, compression: str) -> tuple[BufferedIOBase, type[Exception]]:
    """Return the opened file, and the exception that its decoder raises for invalid data."""
    # These modules are imported lazily, because Python can be built without them.
    if compression == "xz":
        return lzma.LZMAFile(path), lzma.LZMAError
    if compression == "gzip":
        return gzip.GzipFile(path), zlib.error
    return path.open("rb"), OSError
