"""A clustered database file: a header followed by the records that ovsdb-server appends.

Unsynced records are in the page cache, so they survive a killed process but not a power loss. Three disk faults can be
injected. A "forgetful" disk acknowledges writes without storing them, so a power loss discards everything since the
fault started. A full disk accepts no more records (:mod:`fake_raft.full_disk`). A slow disk adds ``slow_us`` to each
sync.
"""

from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple

from fake_raft.messages import Entry, Servers


class TermRecord(NamedTuple):
    term: int
    vote: str | None


class EntryRecord(NamedTuple):
    """A log entry at index ``position``. If the log already has that index, it is truncated there first."""

    position: int
    entry: Entry


class CommitRecord(NamedTuple):
    position: int


class LeaderRecord(NamedTuple):
    """The leader of a term. Only humans and checkers use this record. Servers ignore it."""

    term: int
    sid: str


TRANSFER_NOTE = "transfer leadership"
"""The note that a leader writes when it transfers leadership."""


class NoteRecord(NamedTuple):
    """A note in the file. The note ``left`` means that the server left the cluster and will refuse to open the file.

    All other notes are informational, as is the comment that a real server adds to each note.
    """

    note: str
    comment: str | None = None


type Record = TermRecord | EntryRecord | CommitRecord | LeaderRecord | NoteRecord
RECORD_TYPES = frozenset((TermRecord, EntryRecord, CommitRecord, LeaderRecord, NoteRecord))


@dataclass(frozen=True, slots=True)
class Header:
    """The first record of a file.

    A joining server's header has ``remotes`` and may lack a cluster ID. Any other header has a snapshot, which may be
    empty.
    """

    name: str
    address: str
    sid: str
    cid: str | None
    joining: bool = False
    remotes: tuple[str, ...] = ()
    prev_index: int = 0
    prev_term: int = 0
    servers: tuple[tuple[str, str], ...] = ()
    data: tuple[str, ...] = ()
    timer: int | None = None
    eid: str | None = None


class Tail(Enum):
    """The unreadable bytes after a file's last complete record. A server ignores them, but ``check-cluster`` fails."""

    NONE = "none"
    ZEROS = "zeros"
    PARTIAL_RECORD = "partial record"


class Disk:
    """One database file. The first ``synced`` records survive a power loss. ``birth_us`` is the creation time.

    Three counters show the effect of faults. ``unwritten`` counts the records that a full disk rejected. ``delayed``
    counts the syncs on a slow disk. ``forgotten`` counts the records that were acknowledged without being stored (see
    :meth:`set_forgetful`) and then lost in a power loss.
    """

    __slots__ = (
        *("birth_us", "header", "records", "synced"),
        *("full", "slow_us", "has_gap", "last_stored_copy", "unwritten", "delayed", "forgotten"),
        *("_tail", "_records_before_tail"),
    )

    def __init__(self, header: Header, records: list[Record] | None = None, birth_us: int = 0) -> None:
        self.header = header
        self.records: list[Record] = records if records is not None else []
        self.synced = len(self.records)
        self.birth_us = birth_us
        self.full = False
        self.slow_us = 0
        self.has_gap = False
        self.last_stored_copy: Disk | None = None
        self.unwritten = self.delayed = self.forgotten = 0
        self._tail = Tail.NONE
        self._records_before_tail = 0

    @classmethod
    def create_cluster(
        cls,
        name: str,
        address: str,
        sid: str,
        cid: str,
        *,
        election_timer_ms: int | None = None,
        data: tuple[str, ...] = (),
        birth_us: int = 0,
    ) -> Disk:
        """Simulate ``ovsdb-tool create-cluster``. An election timer becomes a log entry in term 1 (ovsdb/raft.c)."""
        header = Header(name, address, sid, cid, prev_index=1, servers=((sid, address),), data=data)
        records: list[Record] = []
        if election_timer_ms is not None:
            records = [EntryRecord(2, Entry(1, timer=election_timer_ms))]
        return cls(header, records, birth_us)

    @classmethod
    def join_cluster(
        cls, name: str, address: str, remotes: tuple[str, ...], sid: str, cid: str | None = None, *, birth_us: int = 0
    ) -> Disk:
        """Simulate ``ovsdb-tool join-cluster``. Raise ValueError with the tool's message if the remotes are invalid."""
        if not remotes:
            raise ValueError("join-cluster needs at least one remote address")
        if address in remotes:
            raise ValueError("remote addresses cannot be the same as the local address")
        return cls(Header(name, address, sid, cid, joining=True, remotes=tuple(remotes)), birth_us=birth_us)

    def clone(self) -> Disk:
        """Return a copy of the current contents. Restoring the copy later simulates a server with an outdated file."""
        copy = Disk(self.header, list(self.records), self.birth_us)
        copy.synced = self.synced
        copy.set_tail(self.tail)
        return copy

    def rewrite(self, header: Header, records: list[Record]) -> None:
        """Replace the file atomically, as a snapshot does. The new file is synced before it is renamed into place."""
        self.header = header
        self.records = records
        self.synced = len(records)
        self._tail = Tail.NONE

    def set_tail(self, tail: Tail) -> None:
        """Replace the bytes after the last complete record."""
        self._tail, self._records_before_tail = tail, len(self.records)

    @property
    def tail(self) -> Tail:
        """The unreadable end of the file. A server truncates it before it appends a record (ovsdb/log.c)."""
        return self._tail if len(self.records) == self._records_before_tail else Tail.NONE

    def sync(self, count: int) -> None:
        """Mark the first ``count`` records as durable."""
        self.synced = max(self.synced, min(count, len(self.records)))

    def set_forgetful(self, forgets: bool = True) -> None:
        """Start acknowledging writes without storing them, or stop doing so if ``forgets`` is false."""
        self.last_stored_copy = self.clone() if forgets else None

    def lose_power(self) -> None:
        """Discard the unsynced records, and everything that was written since :meth:`set_forgetful` was enabled."""
        old = self.last_stored_copy
        if old is not None:
            self.forgotten += max(0, len(self.records) - old.synced)
            self.header, self.records, self.synced = old.header, list(old.records), old.synced
        del self.records[self.synced :]

    # -- properties read by tools and start scripts ----------------------------------------------------------------

    @property
    def empty(self) -> bool:
        """Whether the file has no records after the header."""
        return not self.records

    @property
    def sid(self) -> str:
        return self.header.sid

    @property
    def cid(self) -> str | None:
        return self.header.cid

    @property
    def joining(self) -> bool:
        """Whether the server has yet to join a cluster, according to the header."""
        return self.header.joining

    @property
    def joined(self) -> bool:
        return not self.header.joining

    @property
    def left(self) -> bool:
        return any(record.note == "left" for record in self.records if type(record) is NoteRecord)

    def log(self) -> dict[int, Entry]:
        """Return the entries after the header's snapshot by index, as a server would load them."""
        log: dict[int, Entry] = {}
        end = self.header.prev_index + 1
        for record in self.records:
            if isinstance(record, EntryRecord):
                for index in range(record.position, end):
                    log.pop(index, None)  # The index is missing if the file has a gap.
                log[record.position] = record.entry
                end = record.position + 1
        return log

    def configuration(self) -> Servers:
        """Return the latest configuration, committed or not, as addresses by server ID. A joining file has none."""
        configurations = [entry.servers for entry in self.log().values() if entry.servers is not None]
        return dict(configurations[-1] if configurations else self.header.servers)
