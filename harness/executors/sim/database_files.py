"""Load a real cluster's database files, summarize them, and build the initial disks of a simulation from them.

A member whose file is not provided gets a copy of another member's log, with its own server ID and no vote. This
resembles a follower that has acknowledged every entry. SSL addresses are converted to TCP, which the lab's servers use.
"""

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from pathlib import Path

from fake_raft import Disk, by_version
from fake_raft.disk import EntryRecord, LeaderRecord, Record, TermRecord
from fake_raft.file import FileError, read
from fake_raft.startup import StartRefused, open_file
from harness.cluster import Database
from harness.cluster.addresses import host_of, raft_address
from harness.cluster.backups.backup_file import OVSDB_MAGIC
from harness.cluster.spec import ClusterSpec, DatabaseFile
from harness.errors import BadInput
from harness.util import limits
from harness.util.files import read_bounded

COPY_ADVICE = "copy the file from a running member: /etc/origin/ovn/ovnnb_db.db or ovnsb_db.db"


@dataclass(frozen=True, slots=True)
class FileSummary:
    """The summary of one database file: its server's host, the cluster ID, the term and the members' hosts."""

    file: DatabaseFile
    host: str
    cluster: str
    term: int
    members: tuple[str, ...]
    timer_ms: int


def is_database(content: bytes) -> bool:
    """Return whether ``content`` looks like a database file rather than pasted text."""
    return content.startswith(OVSDB_MAGIC)


def summarize_file(path: Path, ovs: str) -> FileSummary:
    """Read and summarize a member's file. Raises :class:`BadInput` if a cluster member could not start from it.

    ``ovs`` is the OVS release whose rules for opening the file apply.
    """
    content = _read_content(path)
    disk = _load_disk(path, hashlib.sha256(content).hexdigest())
    database = next((db for db in Database if db.schema == disk.header.name), None)
    if database is None:
        raise BadInput(
            f"{path} contains the database {disk.header.name}",
            why="expected OVN_Northbound or OVN_Southbound",
            todo=COPY_ADVICE,
        )
    if disk.joining:
        raise BadInput(
            f"{path} is from a server that has not joined a cluster",
            why="it has no Raft configuration",
            todo=COPY_ADVICE,
        )
    try:
        state = open_file(disk.clone(), by_version(ovs))
    except StartRefused as refused:
        raise BadInput(f"{path}: {refused}", why="ovsdb-server cannot start from this file", todo=COPY_ADVICE) from None
    assert disk.cid is not None, "the file of a member must have a cluster ID"
    return FileSummary(
        file=DatabaseFile(database, path, hashlib.sha256(content).hexdigest()),
        host=host_of(disk.header.address),
        cluster=disk.cid,
        term=state.term,
        members=tuple(host_of(address) for address in disk.configuration().values()),
        timer_ms=state.timer,
    )


def build_disks(spec: ClusterSpec) -> dict[tuple[str, Database], Disk]:
    """Return the initial disks of a simulation, by (host, database).

    Raises :class:`BadInput` if a file no longer matches the digest in ``spec``.
    """
    by_host: dict[tuple[str, Database], Disk] = {}
    for file in spec.files:
        disk = _load_disk(file.path, file.digest)
        by_host[host_of(disk.header.address), file.database] = disk.clone()
    for database in {file.database: None for file in spec.files}:
        provided = [disk for (_, db), disk in by_host.items() if db is database]
        best = max(provided, key=lambda disk: (disk.header.prev_index, len(disk.records)))
        for sid, address in best.configuration().items():
            copied = (record for record in best.records if not isinstance(record, LeaderRecord))
            records: list[Record] = [
                record._replace(vote=None) if isinstance(record, TermRecord) else record for record in copied
            ]
            copy = Disk(replace(best.header, sid=sid, address=address), records)
            by_host.setdefault((host_of(address), database), copy)
    return by_host


def rows(found: Sequence[Disk]) -> tuple[str, ...]:
    """Return the rows in the snapshots and logs of the given disks, without the entries that a leader overwrote."""
    entries = (entry for disk in found for entry in disk.log().values())
    snapshots = (row for disk in found for row in disk.header.data)
    return (*snapshots, *(entry.data for entry in entries if entry.data is not None))


def _read_content(path: Path) -> bytes:
    try:
        return read_bounded(path, limits.SIMULATED_DATABASE)
    except OSError as error:
        raise BadInput(f"--from {path}: {error.strerror or error}", todo="specify a readable file") from None


@lru_cache(maxsize=16)
def _load_disk(path: Path, digest: str) -> Disk:
    content = _read_content(path)
    if hashlib.sha256(content).hexdigest() != digest:
        raise BadInput(
            f"{path} has changed since the rehearsal started", todo="rerun with a copy that no server writes to"
        )
    try:
        return _with_lab_addresses(read(content))
    except FileError as error:
        raise BadInput(f"{path} is not a valid clustered database: {error}", todo=COPY_ADVICE) from None


def _with_lab_addresses(disk: Disk) -> Disk:
    """Return a copy of ``disk`` with all Raft addresses converted to the lab's protocol and port."""
    port = next((db.raft_port for db in Database if db.schema == disk.header.name), 0)

    def to_lab_address(address: str) -> str:
        return raft_address(host_of(address), port)

    def convert_record(original: Record) -> Record:
        if not isinstance(original, EntryRecord) or original.entry.servers is None:
            return original
        servers = {sid: to_lab_address(address) for sid, address in original.entry.servers.items()}
        return original._replace(entry=original.entry._replace(servers=servers))

    servers = tuple((sid, to_lab_address(address)) for sid, address in disk.header.servers)
    header = replace(disk.header, address=to_lab_address(disk.header.address), servers=servers)
    return Disk(header, [convert_record(original) for original in disk.records])
