"""Convert fake_raft's records of disk writes to the harness's Raft events."""

from collections.abc import Callable, Iterable
from typing import Any

from fake_raft import Process
from fake_raft.disk import CommitRecord, EntryRecord, Header, LeaderRecord, NoteRecord, Record, TermRecord
from fake_raft.process import Journal, ProcessStarted, ProcessStopped
from fake_raft.state import Rewrite
from harness.cluster.raft_events import (
    EntriesCommitted,
    EntryAppended,
    EventSource,
    FileContents,
    FileOpened,
    FileRewritten,
    LeaderRecorded,
    LeftCluster,
    ProcessExited,
    RaftEvent,
    RaftEventData,
    TermRecorded,
    replay_events,
)
from harness.executors.sim.machine import MICROSECONDS_PER_SECOND


class JournalReader:
    """A converter from the simulated servers' recorded disk writes (``journal``) to Raft events.

    ``source`` returns the node and database of a server process.
    """

    def __init__(self, source: Callable[[Process], EventSource]) -> None:
        self.journal: Journal = []
        self._source = source

    def events(self, origin: float) -> list[RaftEvent]:
        """Return the events since the last call. Their times are in seconds after ``origin`` on the virtual clock."""
        events = []
        for at, process, record in self.journal:
            fact = FACT_CONVERTERS[type(record)](record)
            if fact is not None:
                events.append(RaftEvent(at / MICROSECONDS_PER_SECOND - origin, self._source(process), fact))
        self.journal.clear()
        return events


def _to_append_event(record: EntryRecord) -> EntryAppended:
    index, (term, data, servers, timer, eid) = record
    if eid is not None:
        data = eid
    elif timer is not None:
        data = f"timer {timer}"
    elif servers is not None:
        data = f"servers {','.join(sorted(servers))}"
    return EntryAppended(index, term, data, servers)


def to_file_contents(header: Header, records: Iterable[Record]) -> FileContents:
    """Return the contents of the file that consists of ``header`` and ``records``."""
    facts = (FACT_CONVERTERS[type(record)](record) for record in records)
    present = (fact for fact in facts if fact is not None)
    return replay_events(header.cid, header.prev_index, header.prev_term, dict(header.servers), present)


def to_opened_event(what: ProcessStarted) -> FileOpened:
    """Return the event for a process opening its file. For a joining server, only the header is read."""
    header = what.header
    records: Iterable[Record] = () if header.joining else what.records
    return FileOpened(header.address, header.joining, header.remotes, to_file_contents(header, records))


def _to_stopped_event(ended: ProcessStopped) -> ProcessExited:
    lost = (FACT_CONVERTERS[type(record)](record) for record in ended.lost)
    return ProcessExited(tuple(fact for fact in lost if fact is not None), ended.term, ended.vote)  # type: ignore[misc]


FACT_CONVERTERS: dict[type, Callable[[Any], RaftEventData | None]] = {
    EntryRecord: _to_append_event,
    CommitRecord: lambda record: EntriesCommitted(record.position),
    TermRecord: lambda record: TermRecorded(record.term, record.vote),
    LeaderRecord: lambda record: LeaderRecorded(record.term, record.sid),
    NoteRecord: lambda record: LeftCluster() if record.note == "left" else None,
    Rewrite: lambda effect: FileRewritten(to_file_contents(effect.header, effect.records)),
    ProcessStarted: to_opened_event,
    ProcessStopped: _to_stopped_event,
}
