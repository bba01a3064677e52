"""A simulated machine, with its database directory and the servers that run on it."""

import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from operator import call

from fake_kube.runtime import Timer
from fake_raft import Disk, Network, Process, Profile, StartRefused, VirtualClock, check_file
from fake_raft.disk import CommitRecord, EntryRecord, Tail
from fake_raft.file_loading import load
from fake_raft.file_standalone import copy_entries, find_gap
from fake_raft.process import Journal
from fake_raft.status import CommandReply
from harness.cluster import DATABASES, Database, DatabaseCopy
from harness.cluster.addresses import host_of, raft_address
from harness.cluster.database_copy import ID_DIGITS, LAST_COPY
from harness.cluster.faults import SYNCS_LATE, FaultKind
from harness.cluster.file_checks import STANDALONE_MESSAGE, ZERO_TAIL, FileReading
from harness.cluster.file_states import FileProblem, FileState
from harness.executor import Reply
from harness.executors.base_runtime import BaseMachine
from harness.executors.sim import database_files
from harness.executors.sim.size_model import SizeModel
from harness.tape import Tape

MICROSECONDS_PER_SECOND = 1_000_000


class SecondsClock:
    """An adapter that exposes the virtual clock to fake_kube in seconds."""

    def __init__(self, clock: VirtualClock) -> None:
        self._clock = clock

    def now(self) -> float:
        return self._clock.now / MICROSECONDS_PER_SECOND

    def call_later(self, delay: float, callback: Callable[[], object]) -> Timer:
        return self._clock.call_later(round(delay * MICROSECONDS_PER_SECOND), callback)

    def call_after(self, delay: float, callback: Callable[[], object]) -> None:
        """Schedule a callback that cannot be canceled, at half the cost of :meth:`call_later`."""
        self._clock.call_at(self._clock.now + round(delay * MICROSECONDS_PER_SECOND), call, callback)


@dataclass(slots=True)
class SharedSimState:
    """The state that all simulated machines share.

    If ``journal`` is set, it records the servers' disk writes. ``hampered`` holds the names of the machines that have
    an active disk fault. Without a ``size_model``, long operations take no time. ``on_transfer`` is called with the
    node and the database of each server that transfers leadership. ``next_nb_leader`` is the machine that timing
    favors in nb's elections, until it has won one.
    """

    clock: VirtualClock
    network: Network
    tape: Tape
    profile: Profile
    election_timer_ms: int
    journal: Journal | None = None
    hampered: dict[str, None] = field(default_factory=dict)
    size_model: SizeModel | None = None
    on_transfer: Callable[[str, Database], None] | None = None
    next_nb_leader: SimulatedMachine | None = None

    def get_nb_favorite(self) -> str:
        """Return the Raft address of :attr:`next_nb_leader` if its server has joined nb, or else ""."""
        server = self.next_nb_leader.server(Database.NB) if self.next_nb_leader is not None else None
        if server is None or server.disk.joining:
            return ""
        if server.is_leader:
            self.next_nb_leader = None
            return ""
        return server.address


DISK_FULL_ERROR = "No space left on device"


@dataclass(frozen=True, slots=True)
class DirectoryCopy:
    """A saved copy of a database directory."""

    disks: dict[Database, Disk]
    headers: dict[Database, tuple[str, str]]


class SimulatedMachine(BaseMachine):
    """A simulated node.

    Attributes:
        disks: The database files. A database without an entry has no usable clustered file.
        headers: The (cluster ID, server ID) of each database, which Kube-OVN saves in a separate header file.
        damaged: The databases whose file contains garbage.
        renamed_files: The renamed files, by name. The value is None if a file contains no usable database.
        full: Whether the disk is full.
        loses_writes: Whether the disk loses synced writes on power failure.
        sync_delay: The additional latency of each sync, in seconds.
        created_disks: All database files that were ever created, for counting the effects of faults.
        failed_creations: The number of file creations that failed because the disk was full.
    """

    def __init__(self, world: SharedSimState, name: str, address: str) -> None:
        super().__init__(name, address)
        self.world = world
        self.disks: dict[Database, Disk] = {}
        self.headers: dict[Database, tuple[str, str]] = {}
        self.damaged: set[Database] = set()
        self.renamed_files: dict[str, Disk | None] = {}
        self.converted: dict[Database, Disk] = {}
        """The standalone files at the database paths."""
        self.servers: dict[Database, Process] = {}
        """The most recent clustered server of each database, even if it has exited."""
        self.standalone_servers: dict[Database, Process] = {}
        """The running standalone servers. Each is simulated as a cluster of one server that no peer can reach."""
        self.full = self.loses_writes = False
        self.sync_delay = 0.0
        self.saved_copy: DirectoryCopy | None = None
        self.created_disks: list[Disk] = []
        self.failed_creations = 0
        self._ids = 0

    def new_id(self, what: str) -> str:
        """Return a new UUID that appears random but is the same whenever the run is repeated.

        ``what`` names the kind of ID, for example ``nb server``.
        """
        self._ids += 1
        text = f"{self.name}/{what}/{self._ids}/{self.world.clock.now}"
        return self.apply_id_prefix(what, str(uuid.uuid5(uuid.NAMESPACE_OID, text)))

    def create(self, database: Database, data: tuple[str, ...] = (), election_timer_ms: int | None = None) -> str:
        """Simulate ``ovsdb-tool create-cluster``. Return the error message, or "" on success."""
        if self.full:
            return self._fail_disk_full(database)
        self._store_disk(
            database,
            Disk.create_cluster(
                database.schema,
                self.raft_address(database),
                self.new_id(f"{database} server"),
                self.new_id(f"{database} cluster"),
                election_timer_ms=election_timer_ms or self.world.election_timer_ms,
                data=data,
                birth_us=self.world.clock.now,
            ),
        )
        return ""

    def join(self, database: Database, remotes: tuple[str, ...], cid: str | None = None, sid: str | None = None) -> str:
        """Simulate ``ovsdb-tool join-cluster``. Return the error message, or "" on success.

        ``remotes`` are host addresses without a protocol or port.
        """
        if self.address in remotes:
            return "ovsdb-tool: remote addresses cannot be the same as the local address"
        if self.full:
            self.disks.pop(database, None)
            return self._fail_disk_full(database)
        server = sid or self.new_id(f"{database} server")
        addresses = tuple(raft_address(remote, database.raft_port) for remote in remotes)
        disk = Disk.join_cluster(
            database.schema, self.raft_address(database), addresses, server, cid=cid, birth_us=self.world.clock.now
        )
        self._store_disk(database, disk)
        return ""

    def _store_disk(self, database: Database, disk: Disk) -> None:
        self.disks[database] = disk
        self.damaged.discard(database)
        self.converted.pop(database, None)
        self.created_disks.append(disk)
        self._apply_disk_faults(disk)

    def _fail_disk_full(self, database: Database) -> str:
        self.failed_creations += 1
        return f"ovsdb-tool: I/O error: {database.file}: write failed ({DISK_FULL_ERROR})"

    def has_consistent_records(self, database: Database) -> bool:
        """Return whether the complete records of the database file pass ``ovsdb-tool check-cluster``."""
        disk, server = self.disks[database], self.server(database)
        # The probes ask this often. A server has checked its file at startup, and only a full disk can spoil it later.
        if server is not None and server.disk is disk and not disk.has_gap:
            return True
        return disk.joining or disk.left or check_file(disk, self.world.profile) == ""

    def fix_cluster(self, database: Database) -> bool:
        """Simulate Kube-OVN's ``ovsdb-tool fix-cluster`` on an unreadable end. Return whether the file is healthy."""
        disk = self.disks[database]
        if disk.tail is Tail.NONE or self.full:
            return False
        disk.set_tail(Tail.NONE)
        return self.has_consistent_records(database)

    def create_standalone(self, database: Database) -> str:
        """Create an empty standalone file if there is no file. Return the error message, or "" on success."""
        if database.file in self.file_names():
            return ""
        if self.full:
            return self._fail_disk_full(database)
        self.converted[database] = self._build_standalone_disk(database, ())
        return ""

    def _build_standalone_disk(self, database: Database, rows: tuple[str, ...]) -> Disk:
        address = raft_address(self.address, database.client_port)  # A standalone server has no Raft port.
        sid, cid = self.new_id("standalone server"), self.new_id("standalone database")
        return Disk.create_cluster(database.schema, address, sid, cid, data=rows, birth_us=self.world.clock.now)

    def _start_standalone(self, database: Database) -> str:
        file = self.converted[database]
        result = load((*file.header.data, *copy_entries(file)))
        if result.error:
            return f"ovsdb-server: {result.error}"
        world = self.world
        disk = self.converted[database] = self._build_standalone_disk(database, result.commands)
        name = f"{self.name}/{database}"
        process = Process(world.clock, world.network, world.tape, world.profile, disk, disk.header.address, name=name)
        process.start()
        self.standalone_servers[database] = process
        return ""

    def load_seconds(self, database: Database) -> float:
        """Return the time that a server needs to load its file. The file of a joining server has no rows."""
        model, disk = self.world.size_model, self.disks.get(database)
        return 0.0 if model is None or disk is None or disk.joining else model.load_seconds(database)

    def start(self, database: Database) -> str:
        """Start ovsdb-server. Return the error message if it rejects its file, or "" on success."""
        disk = self.disks.get(database)
        if database in self.damaged:
            return f"ovsdb-server: {database.file}: cannot identify file type"
        if database in self.converted:
            return self._start_standalone(database)
        if disk is None:
            return f"ovsdb-server: {database.file}: open failed (No such file or directory)"
        world = self.world
        address = self.raft_address(database)
        process = Process(
            world.clock, world.network, world.tape, world.profile, disk, address, name=f"{self.name}/{database}"
        )
        process.journal = world.journal
        if world.on_transfer is not None:
            process.on_transfer = partial(world.on_transfer, self.name, database)
        if database is Database.NB and world.next_nb_leader is not None:
            process.get_favorite = world.get_nb_favorite
        head_start_us = 0
        if world.size_model is not None:
            world.size_model.attach(process, database)
            head_start_us = 0 if disk.joining else world.size_model.timer_head_start_us(database)
        try:
            process.start(head_start_us)
        except StartRefused as refused:
            return str(refused)
        self.servers[database] = process
        if world.network.on_server_change is not None:
            world.network.on_server_change(address)  # The process reported its start before it was listed here.
        return ""

    def compact(self, database: Database) -> CommandReply:
        """Run ``ovsdb-server/compact``, which replaces whatever is at the database path with a new snapshot."""
        server = self.server(database)
        if server is None or server.is_busy:  # The leader checker waits for a busy server, so requests do not pile up.
            return CommandReply(1, "the server does not respond")
        is_detached = self.disks.get(database) is not server.disk
        old_file = server.disk.clone() if is_detached else None
        reply = server.compact()
        has_snapshot = reply.code == 0 and not self.full
        if has_snapshot and self.world.size_model is not None:
            self.world.size_model.compact(server, database)
        if has_snapshot and is_detached:
            for name, disk in self.renamed_files.items():
                if disk is server.disk:
                    self.renamed_files[name] = old_file
            self.drop(database)
            self.disks[database] = server.disk
        if not server.alive:
            self.start(database)  # ovn-ctl runs the server with --monitor, which restarts it after a crash.
        return reply

    def kill_all(self) -> None:
        """SIGKILL both servers."""
        for server in (*self.servers.values(), *self.standalone_servers.values()):
            server.kill()
        self.standalone_servers.clear()

    def lose_power(self) -> None:
        for database, server in self.servers.items():
            # Notify exited servers too, because a server that was killed earlier can have left unsynced writes.
            if server.disk is self.disks.get(database):
                server.lose_power()
        for disk in self.disks.values():
            disk.lose_power()

    def server(self, database: Database) -> Process | None:
        """Return the running clustered server of ``database``, or None."""
        process = self.servers.get(database)
        return process if process is not None and process.alive else None

    def listening_server(self, database: Database) -> Process | None:
        """Return the server on the client port of ``database``, whether it is clustered or standalone, or None."""
        return self.server(database) or self.standalone_servers.get(database)

    def wipe(self, names: tuple[str, ...] = ()) -> bool:
        had_files = bool(self.disks or self.headers or self.damaged or self.converted)
        for database in DATABASES:
            if not names or database.file in names:
                self.drop(database)
            if not names or database.header in names:
                self.headers.pop(database, None)
        return had_files

    def set_aside(self, names: tuple[str, ...]) -> list[str]:
        existing = [name for name in names if name in self.file_names()]
        renamed = [f"{name}.aside-{len(self.renamed_files) + number}" for number, name in enumerate(existing, 1)]
        disks = {database.file: disk for database, disk in self.disks.items()}
        self.renamed_files.update({new: disks.get(name) for new, name in zip(renamed, existing, strict=True)})
        if existing:
            self.wipe(tuple(existing))
        return renamed

    def _find_disk(self, database: Database, source: str) -> Disk | None:
        return self.disks.get(database) if source == database.file else self.renamed_files.get(source)

    def check_conversion(self, database: Database, source: str) -> Reply:
        """Check that :meth:`bootstrap_cluster` can convert the file ``source`` without losing rows. Change nothing."""
        disk = self._find_disk(database, source)
        if disk is None or disk.joining:
            return Reply(1, f"ovsdb-tool: {source}: not a database that has joined a cluster")
        if gap := find_gap(disk):
            return Reply(1, f"{source} has a gap in its log: {gap}")
        result = load(database_files.rows([disk]))
        if not result.is_complete:
            reason = result.error or "a transaction violates a constraint"
            return Reply(1, f"the standalone copy of {source} does not load completely: {reason}")
        return Reply(0, "")

    def bootstrap_cluster(self, database: Database, source: str) -> Reply:
        """Bootstrap a new cluster from the data in the file ``source``, and keep that file under another name.

        Overwritten entries are dropped, and uncommitted entries at the end of the log are kept. Nothing changes if
        :meth:`check_conversion` fails.
        """
        disk, check = self._find_disk(database, source), self.check_conversion(database, source)
        if disk is None or not check.ok:
            return check
        if self.full:
            return Reply(1, self._fail_disk_full(database))
        name = f"{database.file}{LAST_COPY}{(disk.header.cid or '')[:ID_DIGITS]}-{len(self.renamed_files) + 1}"
        if disk is not self.disks.get(database):
            self.set_aside((database.file,))
        self.renamed_files[name] = disk
        timers = [entry.timer for entry in disk.log().values() if entry.timer]
        self.create(database, database_files.rows([disk]), timers[-1] if timers else disk.header.timer)
        self.set_aside((database.header,))
        return Reply(0, name)

    def convert(self, database: Database) -> Reply:
        """Simulate ``cluster-to-standalone``. The standalone file is represented by the original disk object.

        The tool accepts overwritten entries and gaps. :meth:`create_from_converted` applies their effects.
        """
        disk = self.disks.get(database)
        if disk is None or disk.joining:
            return Reply(1, f"ovsdb-tool: {database.file}: not a database that has joined a cluster")
        self.renamed_files[database.standalone] = disk
        return Reply(0, "")

    def use_converted(self, database: Database) -> Reply:
        """Replace the database's clustered file with the standalone file that :meth:`convert` created."""
        disk = self.renamed_files.pop(database.standalone, None)
        if disk is None:
            return Reply(1, f"mv: cannot stat '{database.standalone}': No such file or directory")
        self.drop(database)
        self.converted[database] = disk
        return Reply(0, "")

    def create_from_converted(self, database: Database) -> str:
        """Create a new cluster from a standalone file, as the start script does. Return the error message, or "".

        The new cluster silently lacks every row after the first constraint violation in the file.

        If the disk is full, the file is left unchanged, because the backup that precedes the conversion fails (Open
        vSwitch, utilities/ovs-lib.in: create_cluster).
        """
        if self.full:
            return self._fail_disk_full(database)
        disk = self.converted[database]
        result = load((*disk.header.data, *copy_entries(disk)))
        if result.error:
            return f"ovsdb-tool: {result.error}"
        return self.create(database, result.commands)

    def read_files(self) -> Iterator[FileReading]:
        """Yield the Raft metadata and the damage of each database file on this machine, including renamed files.

        The file in use is omitted if its server currently has a leader.
        """
        for database in DATABASES:
            server = self.server(database)
            status = server.status() if server is not None else None
            has_leader = status is not None and status.leader != "unknown"
            files = {database.file: None if has_leader else self.disks.get(database), **self.renamed_files}
            for name, disk in files.items():
                if disk is not None and not disk.joining and disk.header.name == database.schema:
                    yield from _read_file(database, name, disk)
            if database in self.damaged and not has_leader:
                yield FileProblem(database.file, FileState.DAMAGED, "unexpected file format")
            if database in self.converted:
                yield FileProblem(database.file, FileState.DAMAGED, STANDALONE_MESSAGE)

    def drop(self, database: Database) -> None:
        """Remove the database's file from the directory."""
        self.disks.pop(database, None)
        self.converted.pop(database, None)
        self.damaged.discard(database)

    # -- faults -------------------------------------------------------------------------------------------------

    def damage(self, database: Database) -> bool:
        existed = self.disks.pop(database, None) is not None
        if existed:
            self.damaged.add(database)
        return existed

    def truncate(self, database: Database) -> bool:
        disk = self.disks.get(database)
        if disk is None or disk.empty:
            return False
        damaged = Disk(disk.header, disk.records[:-1], disk.birth_us)
        damaged.set_tail(Tail.PARTIAL_RECORD)
        self._store_disk(database, damaged)
        return True

    def append_zeros(self, database: Database) -> None:
        disk = self.disks.get(database)
        if disk is not None and disk.tail is Tail.NONE:
            disk.set_tail(Tail.ZEROS)

    def write_empty_header(self, database: Database) -> None:
        self.headers[database] = ("", "")

    def add_disk_fault(self, kind: FaultKind) -> bool:
        before = self.full, self.sync_delay, self.loses_writes
        self.full = self.full or kind is FaultKind.DISK_FULL
        self.sync_delay = SYNCS_LATE if kind is FaultKind.SLOW_DISK else self.sync_delay
        self.loses_writes = self.loses_writes or kind is FaultKind.FORGET
        if (self.full, self.sync_delay, self.loses_writes) == before:
            return False
        self.world.hampered[self.name] = None
        for disk in self.disks.values():
            self._apply_disk_faults(disk)
        return True

    def clear_faults(self) -> bool:
        had_faults = super().clear_faults() or self.full or self.sync_delay > 0 or self.loses_writes
        self.full = self.loses_writes = False
        self.sync_delay = 0.0
        self.world.hampered.pop(self.name, None)
        for disk in self.disks.values():
            self._apply_disk_faults(disk)
        return had_faults

    def count_fault_effects(self, kind: FaultKind) -> int:
        match kind:
            case FaultKind.DISK_FULL:
                return self.failed_creations + sum(disk.unwritten for disk in self.created_disks)
            case FaultKind.SLOW_DISK:
                return sum(disk.delayed for disk in self.created_disks)
            case FaultKind.FORGET:
                return sum(disk.forgotten for disk in self.created_disks)
        return super().count_fault_effects(kind)

    def _apply_disk_faults(self, disk: Disk) -> None:
        disk.full = self.full
        disk.slow_us = round(self.sync_delay * MICROSECONDS_PER_SECOND)
        if (disk.last_stored_copy is not None) != self.loses_writes:
            disk.set_forgetful(self.loses_writes)

    def save_copy(self) -> bool:
        self.saved_copy = DirectoryCopy({db: disk.clone() for db, disk in self.disks.items()}, dict(self.headers))
        return bool(self.disks)

    def differs_from_copy(self) -> bool:
        saved = self.saved_copy
        if saved is None:
            return False
        old, new = (
            {db: (disk.header, disk.records) for db, disk in disks.items()} for disks in (saved.disks, self.disks)
        )
        return old != new

    def restore_copy(self) -> None:
        assert self.saved_copy is not None, "a copy must have been saved"
        self.disks.clear()
        for database, old in self.saved_copy.disks.items():
            disk = old.clone()
            disk.birth_us = self.world.clock.now
            self._store_disk(database, disk)
        self.headers = dict(self.saved_copy.headers)

    def file_names(self) -> tuple[str, ...]:
        names = [db.file for db in DATABASES if db in self.disks or db in self.damaged or db in self.converted]
        names += [db.header for db in DATABASES if db in self.headers]
        return tuple(sorted([*names, *self.renamed_files]))


def _read_file(database: Database, name: str, disk: Disk) -> Iterator[FileReading]:
    """Yield the metadata of the readable records of ``disk``, and the damage that follows them."""
    count = _count_records_before_gap(disk)
    yield _describe_copy(database, name, Disk(disk.header, disk.records[:count]))
    if count < len(disk.records):
        yield FileProblem(name, FileState.DAMAGED, "gap in the Raft log")
    elif disk.tail is Tail.ZEROS:
        yield FileProblem(name, FileState.DAMAGED, ZERO_TAIL, is_zero_tail=True)
    elif disk.tail is Tail.PARTIAL_RECORD:
        yield FileProblem(name, FileState.DAMAGED, "error reading the last record (End of file)")


def _count_records_before_gap(disk: Disk) -> int:
    last = disk.header.prev_index
    for count, record in enumerate(disk.records):
        if isinstance(record, EntryRecord):
            if record.position > last + 1:
                return count
            last = record.position
        elif isinstance(record, CommitRecord) and record.position > last:
            return count
    return len(disk.records)


def _describe_copy(database: Database, name: str, disk: Disk) -> DatabaseCopy:
    log = disk.log()
    index = max(log, default=disk.header.prev_index)
    term = log[index].term if index in log else disk.header.prev_term
    commit = max([record.position for record in disk.records if isinstance(record, CommitRecord)], default=0)
    commit = max(commit, disk.header.prev_index)
    members = tuple((sid[:4], host_of(address)) for sid, address in disk.configuration().items())
    return DatabaseCopy(database, name, disk.cid or "", disk.sid[:4], term, index, commit, members, has_left=disk.left)
