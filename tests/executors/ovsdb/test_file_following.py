"""Tests for reading Raft events from a database file while it grows, is replaced or is deleted."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from fake_raft import Disk, file
from fake_raft.disk import CommitRecord, EntryRecord, Header, LeaderRecord, NoteRecord, TermRecord
from fake_raft.file_data import Json
from fake_raft.messages import Entry
from harness.cluster import Database
from harness.cluster.raft_events import (
    EntriesCommitted,
    EntryAppended,
    FileContents,
    FileOpened,
    FileRewritten,
    LeaderRecorded,
    LeftCluster,
    RaftEventData,
    TermRecorded,
)
from harness.executors.ovsdb.raft_events import DatabaseFileReader

CID = "c1c1c1c1-0000-4000-8000-000000000000"
A, B = ("aaaaaaaa-0000-4000-8000-000000000000", "bbbbbbbb-0000-4000-8000-000000000000")
EID = "eeeeeeee-0000-4000-8000-000000000000"
SERVERS = {A: "tcp:10.0.0.1:6643", B: "tcp:10.0.0.2:6643"}
ENTRY = EntryRecord(2, Entry(1, servers=SERVERS))


def disk(*records: object, base: int = 1, base_term: int = 0) -> Disk:
    data = (Json("[{},{}]"),)
    header = Header(
        *("OVN_Northbound", SERVERS[A], A, CID),
        prev_index=base,
        prev_term=base_term,
        servers=tuple(SERVERS.items())[:1],
        data=data,
        eid=EID,
    )
    return Disk(header, list(records))  # type: ignore[arg-type]


def serialize(contents: Disk) -> bytes:
    return file.write(contents)


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "ovnnb_db.db"


@pytest.fixture
def reader(path: Path) -> Iterator[DatabaseFileReader]:
    file_reader = DatabaseFileReader(Database.NB, "one", path)
    yield file_reader
    file_reader.close()


def facts(reader: DatabaseFileReader) -> list[RaftEventData]:
    return [event.fact for event in reader.read_events(7.0)]


FIRST = FileContents(
    CID, 1, 0, {A: SERVERS[A]}, (EntryAppended(2, 1, f"servers {A},{B}", SERVERS),), 1, A, 1, ((1, A),)
)


def test_first_read_returns_whole_file_as_opened_event(path: Path, reader: DatabaseFileReader) -> None:
    assert facts(reader) == [], "a missing file should produce no events"
    path.write_bytes(serialize(disk(TermRecord(1, A), LeaderRecord(1, A), ENTRY)))
    (event,) = reader.read_events(7.0)
    assert (event.at, event.source) == (7.0, (Database.NB, "one", A))
    assert event.fact == FileOpened(SERVERS[A], False, (), FIRST)
    assert facts(reader) == []


def test_reader_returns_record_only_when_it_is_complete(path: Path, reader: DatabaseFileReader) -> None:
    before = disk(TermRecord(1, A), LeaderRecord(1, A), ENTRY)
    path.write_bytes(serialize(before))
    assert len(facts(reader)) == 1
    more = (CommitRecord(2), TermRecord(2, None), LeaderRecord(2, B), EntryRecord(3, Entry(2, timer=500)))
    grown = serialize(disk(*before.records, *more, NoteRecord("left")))
    path.write_bytes(grown[:-9])
    assert facts(reader) == [
        EntriesCommitted(2),
        TermRecorded(2, None),
        LeaderRecorded(2, B),
        EntryAppended(3, 2, "timer 500"),
    ]
    path.write_bytes(grown)
    assert facts(reader) == [LeftCluster()]


def test_reader_finishes_old_file_before_reporting_snapshot(path: Path, reader: DatabaseFileReader) -> None:
    before = disk(TermRecord(1, A), ENTRY)
    path.write_bytes(serialize(before))
    assert len(facts(reader)) == 1
    with path.open("ab") as still_open:
        fresh = path.with_suffix(".tmp")
        fresh.write_bytes(serialize(disk(TermRecord(1, A), CommitRecord(2), base=2, base_term=1)))
        fresh.rename(path)
        grown = serialize(disk(*before.records, CommitRecord(2)))
        still_open.write(grown[len(serialize(before)) :])
    last, replaced = facts(reader)
    assert last == EntriesCommitted(2), "the last record of the old file was skipped"
    assert isinstance(replaced, FileRewritten)
    assert (replaced.contents.base, replaced.contents.base_term, replaced.contents.commit) == (2, 1, 2)


def test_reader_follows_deleted_file_and_treats_new_file_as_new_server(path: Path, reader: DatabaseFileReader) -> None:
    before = disk(TermRecord(1, A), ENTRY)
    path.write_bytes(serialize(before))
    assert len(facts(reader)) == 1
    with path.open("ab") as still_open:
        path.unlink()
        still_open.write(serialize(disk(*before.records, CommitRecord(2)))[len(serialize(before)) :])
    assert facts(reader) == [EntriesCommitted(2)]
    joining = Disk.join_cluster("OVN_Northbound", SERVERS[B], (SERVERS[A],), B, CID)
    path.write_bytes(serialize(joining))
    (event,) = reader.read_events(8.0)
    assert event.source.sid == B
    assert isinstance(event.fact, FileOpened)
    assert (event.fact.joining, event.fact.remotes) == (True, (SERVERS[A],))


def test_reader_returns_no_events_for_standalone_or_incomplete_file(path: Path, reader: DatabaseFileReader) -> None:
    path.write_bytes(b"OVSDB JSON 2 " + b"0" * 40 + b"\n{}")
    assert facts(reader) == []
    path.write_bytes(serialize(disk(TermRecord(1, A)))[:40])
    assert facts(reader) == []
