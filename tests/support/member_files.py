"""Database files of one member, intact or damaged, for tests of the file check."""

import uuid

from fake_raft import Disk
from fake_raft.disk import CommitRecord, EntryRecord, Header, LeaderRecord, NoteRecord, Record, TermRecord
from fake_raft.messages import Entry
from harness.shell.filesystem import as_bytes

_SERVER, _CLUSTER = (str(uuid.UUID(int=(number << 112) + 1)) for number in (0xA, 0xD))
_ADDRESS = "tcp:10.0.0.1:6643"


def _entry(index: int, term: int = 2) -> EntryRecord:
    return EntryRecord(index, Entry(term, data=f"row{index}", eid=str(uuid.UUID(int=index * 100 + term))))


def _serialize(*records: Record) -> bytes:
    header = Header(
        "OVN_Northbound", _ADDRESS, _SERVER, _CLUSTER, prev_index=1, prev_term=1, servers=((_SERVER, _ADDRESS),)
    )
    return as_bytes(Disk(header, [TermRecord(2, _SERVER), *records]))


INTACT_FILES = {
    "consecutive entries": _serialize(LeaderRecord(2, _SERVER), _entry(2), _entry(3), CommitRecord(3)),
    "overwritten entry": _serialize(_entry(2), _entry(3), TermRecord(3, None), _entry(3, term=3)),
    "server has left": _serialize(_entry(2), NoteRecord("left")),
}
DAMAGED_FILES = {
    "gap": _serialize(_entry(2), _entry(7)),
    "commit beyond log": _serialize(_entry(2), CommitRecord(9)),
    "committed entry overwritten": _serialize(_entry(2), _entry(3), _entry(4), CommitRecord(4), _entry(2)),
    "not a database": b"some text\n",
}
