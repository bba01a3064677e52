"""The file systems of simulated nodes and containers, with user files and the simulated database files."""

import hashlib
import json
import posixpath
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from fake_raft import Disk, Process
from fake_raft.disk import EntryRecord, Header, Record, Tail
from fake_raft.file import FileError, read, write
from fake_raft.file_data import Json, Schema, compact_json, parse_marker, parse_snapshot_markers
from fake_raft.file_loading import LoadResult, load
from fake_raft.file_records import serialize_data, serialize_snapshot
from fake_raft.file_standalone import copy_entries
from fake_raft.messages import Entry
from harness.cluster import DATABASES, Database
from harness.cluster.backups.backup_file import as_standalone
from harness.executors.sim.machine import SimulatedMachine

type SavedHeader = tuple[str, str]
"""The copy of a database's Raft header that the start script saves, reduced to the cluster ID and the server ID."""


@dataclass(frozen=True, slots=True)
class ControlSocket:
    """The control socket of a manually started server. ``pid_file`` is the path of its PID file."""

    server: Process
    pid_file: str


type FileContent = bytes | Disk | SavedHeader | ControlSocket
MAX_FILE_TREE_BYTES = 256 << 20
"""The maximum total size of the files that scripts write on one machine or in one container."""
RUN_DIRECTORY = "/run/ovn"
DEFAULT_DIRECTORIES = (
    *("/bin", "/etc", "/home", "/root", "/run/ovn", "/tmp", "/usr/bin"),
    *("/var/backups", "/var/log/ovn", "/var/run", "/var/tmp"),
)


class NoFile(Exception):
    """A file operation failed. The message is the text that ``perror`` prints after the file name."""


class NotSimulated(NoFile):
    """The operation would succeed on a real node, but the lab cannot simulate it."""


class FileTreeFull(NotSimulated):
    """A write would exceed :data:`MAX_FILE_TREE_BYTES`."""


FILE_NOT_FOUND_MESSAGE = "No such file or directory"


def minimal_schema(database: str) -> Schema:
    """Return a minimal OVN schema that covers the rows that the simulation writes."""
    table = {"columns": {"name": {"type": "string"}}, "indexes": [["name"]], "isRoot": True}
    text = {"name": database, "version": "0.0.0", "tables": {"Address_Set": table}}
    return Schema(json.dumps(text))


TAIL_BYTES = frozendict(
    {Tail.NONE: b"", Tail.ZEROS: bytes(512), Tail.PARTIAL_RECORD: b"OVSDB CLUSTER 90 " + b"0" * 40 + b'\n{"term"'}
)
"""The bytes that represent each kind of unreadable end of a database file."""


def as_bytes(content: FileContent) -> bytes:
    """Return the bytes that a program would read from a file with this content."""
    if isinstance(content, bytes):
        return content
    if isinstance(content, Disk):
        return write(content, minimal_schema(content.header.name)) + TAIL_BYTES[content.tail]
    if isinstance(content, ControlSocket):
        return b""
    return "\n".join(content).encode() + b"\n"


def as_prefix(content: FileContent, count: int) -> bytes:
    """Return more than ``count`` bytes from the start of a file, or all of it.

    Every status query reads the start of a database file, so its cost must not grow with the Raft log.
    """
    records = 32
    while isinstance(content, Disk) and records < len(content.records):
        prefix = as_bytes(Disk(content.header, content.records[:records]))
        if len(prefix) > count:
            return prefix
        records *= 2
    return as_bytes(content)


class FileTree:
    """An in-memory file tree, keyed by absolute path."""

    def __init__(self) -> None:
        self._files: dict[str, FileContent] = {}
        self._folders: dict[str, None] = dict.fromkeys(DEFAULT_DIRECTORIES)

    def _paths(self) -> Iterator[str]:
        yield from self._files
        yield from self._folders

    def is_full(self) -> bool:
        return False

    def is_file(self, path: str) -> bool:
        return path in self._files

    def is_folder(self, path: str) -> bool:
        return path == "/" or path in self._folders or any(entry.startswith(path + "/") for entry in self._paths())

    def list_directory(self, path: str) -> list[str]:
        """Return the sorted entries of a directory."""
        start = path.rstrip("/") + "/"
        return sorted(
            {entry[len(start) :].partition("/")[0] for entry in self._paths() if entry.startswith(start)} - {""}
        )

    def read(self, path: str) -> FileContent:
        return self._files[path]

    def write(self, path: str, content: FileContent) -> None:
        others = (other for name, other in self._files.items() if name != path)
        if sum(len(data) for data in (content, *others) if isinstance(data, bytes)) > MAX_FILE_TREE_BYTES:
            raise FileTreeFull(f"the files of a simulated machine are larger than {MAX_FILE_TREE_BYTES >> 20} MiB")
        self._files[path] = content

    def remove(self, path: str) -> None:
        """Remove a file or an empty directory."""
        self._files.pop(path, None)
        self._folders.pop(path, None)

    def make_folder(self, path: str) -> None:
        self._folders[path] = None

    def rename(self, old: str, new: str) -> bool:
        """Rename a file in place, so that a server that has it open keeps using it.

        Return False if that is not possible and the caller must copy the file instead.
        """
        return False


class MachineTree(FileTree):
    """The file tree of a node, which exposes the simulated database files in ``directory``."""

    def __init__(self, machine: SimulatedMachine, directory: str) -> None:
        super().__init__()
        self._machine = machine
        self._directory = directory
        self.make_folder(directory)

    def is_full(self) -> bool:
        return self._machine.full

    def _databases_at(self, path: str) -> tuple[Database | None, Database | None]:
        """Identify ``path`` as a database file or as a saved Raft header.

        Return (database, None) for a database file, (None, database) for a header, and (None, None) for any other path.
        """
        folder, name = posixpath.split(path)
        databases = DATABASES if folder == self._directory else ()
        header = next((db for db in databases if name == db.header), None)
        return next((db for db in databases if name == db.file), None), header

    def _paths(self) -> Iterator[str]:
        yield from super()._paths()
        yield from (f"{self._directory}/{name}" for name in self._machine.file_names())
        running = (db for db in DATABASES if self._machine.server(db) is not None)
        yield from (f"{RUN_DIRECTORY}/ovn{db}_db.{end}" for db in running for end in ("ctl", "pid", "sock"))

    def is_file(self, path: str) -> bool:
        return path in self._paths() and path not in self._folders

    def read(self, path: str) -> FileContent:
        database, header = self._databases_at(path)
        if database in self._machine.converted:
            return to_standalone(self._machine.converted[database])
        if database is not None:
            return self._machine.disks.get(database, b"damaged")
        if header is not None:
            return self._machine.headers.get(header, b"")
        if super().is_file(path):
            return super().read(path)
        folder, name = posixpath.split(path)
        renamed = self._machine.renamed_files.get(name) if folder == self._directory else None
        return renamed if renamed is not None else b""

    def write(self, path: str, content: FileContent) -> None:
        """Write a file.

        Raise :class:`NotSimulated` if ``path`` is a database file or a saved Raft header and ``content`` is not valid
        for it.
        """
        database, header = self._databases_at(path)
        if database is None and header is None:
            super().write(path, content)
        elif database is not None:
            disk, converted = as_disk(content), _read_standalone(content)
            if disk is None and converted is None:
                raise NotSimulated("the lab can replace a database file only with another database")
            self._machine.drop(database)
            if converted is not None:
                self._machine.converted[database] = converted
            if disk is not None:
                self._machine.disks[database] = disk
                if all(disk is not existing for existing in self._machine.created_disks):
                    self._machine.created_disks.append(disk)
        elif header is not None:
            ids = content.decode(errors="replace").split() if isinstance(content, bytes) else content
            if not isinstance(ids, list | tuple) or len(ids) != 2:
                raise NotSimulated("in the lab, a saved header must contain a cluster ID and a server ID")
            self._machine.headers[header] = ids[0], ids[1]

    def remove(self, path: str) -> None:
        if any(self._databases_at(path)):
            self._machine.wipe((posixpath.basename(path),))
        super().remove(path)


def as_disk(content: FileContent) -> Disk | None:
    """Return the clustered database in a file, or None if the file does not contain one."""
    if isinstance(content, bytes):
        try:
            return read(content)
        except FileError, ValueError:
            return None
    return content if isinstance(content, Disk) else None


_STANDALONE_HEADER = re.compile(rb"OVSDB JSON (\d+) ([0-9a-f]{40})\n")


def to_standalone(disk: Disk) -> bytes:
    """Return the file that ``cluster-to-standalone`` would create, including uncommitted and overwritten entries."""
    db_schema = minimal_schema(disk.header.name)
    changes = (json.loads(serialize_data(data, db_schema))[1] for data in copy_entries(disk))
    return as_standalone([*json.loads(serialize_snapshot(disk.header.data, db_schema)), *changes])


def parse_standalone(content: FileContent) -> Disk | None:
    """Return a Disk with the name of a standalone database and the rows that OVSDB loads from it.

    The rows after the first constraint violation are missing. Return None for other content, and for a file that OVSDB
    rejects.
    """
    disk = _read_standalone(content)
    if disk is None or _split_records(content)[1] or (result := _load_standalone(disk)).error:
        return None
    return Disk(Header(disk.header.name, "", "", None, data=result.commands))


def is_loaded_completely(content: FileContent) -> bool:
    """Return whether ``content`` is a standalone database that OVSDB loads up to its last record."""
    disk = _read_standalone(content)
    return disk is not None and not _split_records(content)[1] and _load_standalone(disk).is_complete


def _split_records(content: FileContent) -> tuple[list[Any], bool]:
    """Return the intact records at the start of a standalone file, and whether anything else follows them."""
    if not isinstance(content, bytes):
        return [], False
    records, offset = [], 0
    while head := _STANDALONE_HEADER.match(content, offset):
        end = head.end() + int(head[1])
        if hashlib.sha1(content[head.end() : end]).hexdigest().encode() != head[2]:
            break
        records.append(json.loads(content[head.end() : end]))
        offset = end
    return records, offset < len(content)


def _load_standalone(disk: Disk) -> LoadResult:
    return load((*disk.header.data, *copy_entries(disk)))


def _read_standalone(content: FileContent) -> Disk | None:
    """Parse a standalone database into a Disk with one entry for each transaction, even if OVSDB would not load it."""
    records, _ = _split_records(content)
    if not records:
        return None
    first = compact_json([*records, {}][:2])
    rows = parse_snapshot_markers(first)
    transactions = (compact_json([None, changes]) for changes in records[2:])
    entries: list[Record] = [
        EntryRecord(index, Entry(0, parse_marker(text) or Json(text))) for index, text in enumerate(transactions, 1)
    ]
    return Disk(Header(records[0]["name"], "", "", None, data=(Json(first),) if rows is None else rows), entries)


class Mount(NamedTuple):
    """A mount of the directory ``outside`` in ``tree`` at the container path ``inside``."""

    inside: str
    tree: FileTree
    outside: str


class ProcessFiles:
    """The file system of a process: its own tree and its mounts.

    Paths may be relative to the working directory ``cwd``. Failed operations raise :class:`NoFile`.
    """

    def __init__(self, own: FileTree, mounts: Sequence[Mount] = ()) -> None:
        self.cwd = "/"
        self._root = own
        self._mounts = sorted(mounts, key=lambda mount: -len(mount.inside))

    def absolute(self, path: str) -> str:
        """Return the normalized absolute path. As on Linux, /var/run resolves to /run."""
        normalized = "/" + posixpath.normpath(posixpath.join(self.cwd, path)).lstrip("/")
        return normalized.removeprefix("/var") if f"{normalized}/".startswith("/var/run/") else normalized

    def resolve(self, path: str) -> tuple[FileTree, str]:
        """Resolve mounts, and return the tree that contains ``path`` and the path within that tree."""
        path = self.absolute(path)
        for mount in self._mounts:
            inside = self.absolute(mount.inside)
            if path == inside or path.startswith(inside.rstrip("/") + "/"):
                return mount.tree, posixpath.normpath(mount.outside + "/" + path[len(inside) :])
        return self._root, path

    def is_file(self, path: str) -> bool:
        tree, tree_path = self.resolve(path)
        return tree.is_file(tree_path)

    def is_folder(self, path: str) -> bool:
        tree, tree_path = self.resolve(path)
        return tree.is_folder(tree_path) or any(self.absolute(m.inside) == self.absolute(path) for m in self._mounts)

    def is_kernel_file(self, path: str) -> bool:
        """Return whether a write to ``path`` would control the kernel, which the lab does not simulate."""
        return self.resolve(path)[1].startswith("/proc/")  # A pod may mount the node's /proc at another path.

    def exists(self, path: str) -> bool:
        return self.is_file(path) or self.is_folder(path)

    def names(self, path: str) -> list[str]:
        if not self.is_folder(path):
            raise NoFile("Not a directory" if self.is_file(path) else FILE_NOT_FOUND_MESSAGE)
        tree, tree_path = self.resolve(path)
        start = self.absolute(path).rstrip("/") + "/"
        inside = (self.absolute(mount.inside) for mount in self._mounts)
        mounted = {
            mount_point[len(start) :].partition("/")[0] for mount_point in inside if mount_point.startswith(start)
        }
        return sorted({*tree.list_directory(tree_path), *mounted})

    def read(self, path: str) -> FileContent:
        tree, tree_path = self.resolve(path)
        if not tree.is_file(tree_path):
            raise NoFile("Is a directory" if self.is_folder(path) else FILE_NOT_FOUND_MESSAGE)
        return tree.read(tree_path)

    def write(self, path: str, content: FileContent) -> None:
        tree, tree_path = self.resolve(path)
        if tree.is_folder(tree_path):
            raise NoFile("Is a directory")
        if self.is_kernel_file(path):
            raise NotSimulated(FILE_NOT_FOUND_MESSAGE)
        if not tree.is_folder(posixpath.dirname(tree_path)):
            raise NoFile(FILE_NOT_FOUND_MESSAGE)
        tree.write(tree_path, content)

    def link(self, source: str, target: str) -> None:
        """Emulate ``ln`` by storing the same content under a second name."""
        target = self.find_destination(source, target)
        if self.is_file(target):
            raise NoFile("File exists")
        self.write(target, self.read(source))

    def make_folder(self, path: str) -> None:
        tree, tree_path = self.resolve(path)
        tree.make_folder(tree_path)

    def remove(self, path: str) -> None:
        """Remove a path recursively. A mount point is emptied but not removed."""
        if not self.exists(path):
            raise NoFile(FILE_NOT_FOUND_MESSAGE)
        if self.is_folder(path):
            for name in self.names(path):
                self.remove(posixpath.join(self.absolute(path), name))
        tree, tree_path = self.resolve(path)
        if all(self.absolute(mount.inside) != self.absolute(path) for mount in self._mounts):
            tree.remove(tree_path)

    def move(self, source: str, target: str) -> None:
        """Move a file or directory like ``mv``. A server that has the file open keeps using it."""
        (old, before), (new, after) = self.resolve(source), self.resolve(self.find_destination(source, target))
        if old is not new or not old.rename(before, after):
            self.copy(source, target, moves=True)
            self.remove(source)

    def find_destination(self, source: str, target: str) -> str:
        """Return the destination path for ``source``, which is inside ``target`` if that is a directory."""
        if not self.is_folder(target):
            return target
        return posixpath.join(self.absolute(target), posixpath.basename(self.absolute(source)))

    def copy(self, source: str, target: str, *, moves: bool = False) -> None:
        """Copy a file or directory recursively.

        Set ``moves`` if the copy is part of a move. A simulated database file is then not cloned, so a server that has
        it open keeps using it.
        """
        target = self.find_destination(source, target)
        if self.is_folder(source):
            names = self.names(source)
            self.make_folder(target)
            for name in names:
                self.copy(posixpath.join(self.absolute(source), name), posixpath.join(target, name), moves=moves)
            return
        content = self.read(source)
        self.write(target, content.clone() if isinstance(content, Disk) and not moves else content)
