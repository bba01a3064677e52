"""Events for the records that Raft servers write to their files. The simulator and real servers use the same types.

The events describe files because only a server's file survives a crash, and because ``ovsdb-tool check-cluster``
checks the same data. The events of one file are always in chronological order. Only the ``sim`` backend also orders
the events of different files.
"""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from harness.cluster import Database


class EventSource(NamedTuple):
    """The origin of an event: the file of the server ``sid`` of ``database`` on ``node``."""

    database: Database
    node: str
    sid: str


class EntryAppended(NamedTuple):
    """A log entry was written at ``position``. Existing entries at or after that position are truncated first.

    ``data`` identifies the entry's content by the ID or the text of its command, and may be None. For a configuration
    entry, ``servers`` maps the server IDs to their addresses. It is None for other entries.
    """

    position: int
    term: int
    data: str | None = None
    servers: Mapping[str, str] | None = None


class EntriesCommitted(NamedTuple):
    """The server learned that all entries up to ``position`` are committed."""

    position: int


class TermRecorded(NamedTuple):
    """A term and the server's vote in it. ``vote`` is None if the server has not voted or its vote is unchanged."""

    term: int
    vote: str | None


class LeaderRecorded(NamedTuple):
    """``sid`` is the leader of ``term``. The leader writes this when elected, and followers when they learn of it."""

    term: int
    sid: str


class LeftCluster(NamedTuple):
    """The server has left the cluster, and its file will not be opened again."""


class FileContents(NamedTuple):
    """The contents of a server's database file.

    ``cid`` is the cluster ID, or None if it is not known yet. ``base`` and ``base_term`` are the index and term of the
    last entry in the snapshot, and ``servers`` is the snapshot's configuration. ``entries`` is the log after the
    snapshot. ``led`` lists the file's leader records as (term, server ID) pairs.
    """

    cid: str | None
    base: int
    base_term: int
    servers: Mapping[str, str]
    entries: tuple[EntryAppended, ...]
    term: int
    vote: str | None
    commit: int
    led: tuple[tuple[int, str], ...] = ()


class FileOpened(NamedTuple):
    """A process started with this file. ``remotes`` lists the servers that it contacts to join, if it is joining."""

    address: str
    joining: bool
    remotes: tuple[str, ...]
    contents: FileContents


class FileRewritten(NamedTuple):
    """The file was replaced with a snapshot and the subsequent records."""

    contents: FileContents


class ProcessExited(NamedTuple):
    """The process has exited.

    ``lost`` lists the events that a power failure discarded, because they were not synced or the disk ignored the sync.
    ``term`` and ``vote`` are the values that the server considered durable.
    """

    lost: tuple[EntryAppended | EntriesCommitted | TermRecorded | LeaderRecorded | LeftCluster, ...]
    term: int
    vote: str | None


type RaftEventData = (
    EntryAppended
    | EntriesCommitted
    | TermRecorded
    | LeaderRecorded
    | LeftCluster
    | FileOpened
    | FileRewritten
    | ProcessExited
)


class RaftEvent(NamedTuple):
    """An event (``fact``) in the file ``source``, at the time ``at`` on the executor's clock.

    If the backend does not know the exact time, ``at`` is the time at which it read the file.
    """

    at: float
    source: EventSource
    fact: RaftEventData


def replay_events(
    cid: str | None, base: int, base_term: int, servers: Mapping[str, str], facts: Iterable[RaftEventData]
) -> FileContents:
    """Replay ``facts`` on top of a snapshot, and return the contents that a starting server would read."""
    entries: list[EntryAppended] = []
    led: list[tuple[int, str]] = []
    term, vote, commit = 0, None, base
    for fact in facts:
        if isinstance(fact, EntryAppended):
            while entries and entries[-1].position >= fact.position:
                entries.pop()
            entries.append(fact)
        if isinstance(fact, (EntryAppended, TermRecorded, LeaderRecorded)) and fact.term > term:
            term, vote = fact.term, None
        if isinstance(fact, TermRecorded) and fact.vote is not None:
            vote = fact.vote
        elif isinstance(fact, EntriesCommitted):
            commit = fact.position
        elif isinstance(fact, LeaderRecorded):
            led.append((fact.term, fact.sid))
    return FileContents(cid, base, base_term, servers, tuple(entries), term, vote, commit, tuple(led))
