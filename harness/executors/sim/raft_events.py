"""Convert fake_raft's records of disk writes to the harness's Raft events."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from fake_raft import Process
from fake_raft.disk import CommitRecord, EntryRecord, Header, LeaderRecord, NoteRecord, Record, TermRecord
from fake_raft.process import Begun, Ended, Journal
from fake_raft.state import Rewrite
from harness.cluster.raft_events import (
    Appended,
    Committed,
    Contents,
    Fact,
    Led,
    Left,
    Opened,
    RaftEvent,
    Rewritten,
    Source,
    Stopped,
    Term,
    gathered,
)
from harness.executors.sim.machine import MICRO


class JournalReader:
    """A converter from journal entries to events. ``source`` returns the node and database of a process."""

    def __init__(self, source: Callable[[Process], Source]) -> None:
        self.journal: Journal = []
        self._source = source

    def events(self, origin: float) -> list[RaftEvent]:
        """Return the events since the last call. ``origin`` is the clock time, in seconds, of the executor's 0."""
        found = []
        for at, process, what in self.journal:
            fact = FACTS[type(what)](what)
            if fact is not None:
                found.append(RaftEvent(at / MICRO - origin, self._source(process), fact))
        self.journal.clear()
        return found


def _entry(record: EntryRecord) -> Appended:
    index, (term, data, servers, timer, eid) = record
    if eid is not None:
        data = eid
    elif timer is not None:
        data = f"timer {timer}"
    elif servers is not None:
        data = f"servers {','.join(sorted(servers))}"
    return Appended(index, term, data, servers)


def contents(header: Header, records: Iterable[Record]) -> Contents:
    """Return the contents of the file that consists of ``header`` and ``records``."""
    facts = (FACTS[type(record)](record) for record in records)
    told = (fact for fact in facts if fact is not None)
    return gathered(header.cid, header.prev_index, header.prev_term, dict(header.servers), told)


def begun(what: Begun) -> Opened:
    """Return the event for a process opening its file. For a joining server, only the header is read."""
    header = what.header
    records: Iterable[Record] = () if header.joining else what.records
    return Opened(header.address, header.joining, header.remotes, contents(header, records))


def _ended(what: Ended) -> Stopped:
    lost = (FACTS[type(record)](record) for record in what.lost)
    return Stopped(tuple(fact for fact in lost if fact is not None), what.term, what.vote)  # type: ignore[misc]


FACTS: dict[type, Callable[[Any], Fact | None]] = {
    EntryRecord: _entry,
    CommitRecord: lambda record: Committed(record.position),
    TermRecord: lambda record: Term(record.term, record.vote),
    LeaderRecord: lambda record: Led(record.term, record.sid),
    NoteRecord: lambda record: Left() if record.note == "left" else None,
    Rewrite: lambda effect: Rewritten(contents(effect.header, effect.records)),
    Begun: begun,
    Ended: _ended,
}
