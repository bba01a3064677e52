"""Tests that ``ovsdb-tool check-cluster`` and our invariant monitor detect the same Raft violations in files."""

import re
import subprocess
import uuid
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from fake_raft import Disk
from fake_raft.disk import CommitRecord, EntryRecord, Header, LeaderRecord, NoteRecord, Record, TermRecord
from fake_raft.file import Schema, write
from fake_raft.messages import Entry
from fake_raft.process import ProcessStarted
from harness.cluster import Database
from harness.cluster.raft_events import EventSource, RaftEvent
from harness.executors.sim.raft_events import FACT_CONVERTERS, to_opened_event
from harness.invariants import RAFT, Monitor
from harness.invariants.validity import CHECK_CLUSTER_ERRORS, ModelValidity, property_id_for_error
from tests.support.conformance.backends.real import SCHEMA
from tests.support.conformance.ovs_installations import HOST, Installation, require_installation

pytestmark = pytest.mark.slow

A, B, C = (str(uuid.UUID(int=(n << 112) + 1)) for n in (0xA, 0xB, 0xC))
CID, OTHER = (str(uuid.UUID(int=(n << 112) + 1)) for n in (0xD, 0xE))
ADDRESS = {sid: f"tcp:10.0.0.{n}:6643" for n, sid in enumerate((A, B, C), 1)}


def file(sid: str, *records: Record, cid: str = CID) -> Disk:
    """Return the file of one member of a three-member cluster, with a snapshot at index 1 of term 1."""
    servers = tuple(ADDRESS.items())
    return Disk(
        Header("OVN_Northbound", ADDRESS[sid], sid, cid, prev_index=1, prev_term=1, servers=servers), [*records]
    )


def entry(index: int, term: int, row: str) -> EntryRecord:
    return EntryRecord(index, Entry(term, data=row, eid=str(uuid.uuid5(uuid.NAMESPACE_DNS, row))))


ELECTION_OF_A = (TermRecord(2, A), LeaderRecord(2, A))
X, Y = entry(2, 2, "x"), entry(3, 2, "y")

BROKEN: dict[str, tuple[list[Disk], str, str]] = {
    "two leaders": (
        [file(A, *ELECTION_OF_A), file(B, TermRecord(2, B), LeaderRecord(2, B))],
        r"term 2 has two different leaders: s1.db says that the leader is s1.db and s2.db says that the leader is s2",
        "S1",
    ),
    "two leaders in one file": (
        [file(C, TermRecord(2, None), LeaderRecord(2, A), LeaderRecord(2, B))],
        r"record 3 reports leader 000b for term 2 but record 2 previously reported the leader as 000a in that term",
        "S1",
    ),
    "two votes": (
        [file(A, TermRecord(2, B), TermRecord(2, C))],
        r"record 2 votes for 000b in term 2 but a previous record for the same term voted for 000c",
        "S2",
    ),
    "two entries": (
        [file(A, *ELECTION_OF_A, X), file(B, TermRecord(2, A), entry(2, 2, "z"))],
        r"log entries with index 2 differ:\ns1.db has .*\ns2.db has ",
        "S3",
    ),
    "leader truncates its log": (
        [file(A, *ELECTION_OF_A, X, Y, entry(2, 2, "z"))],
        r"record 5 truncates log from 4 to 2 entries while server is leader",
        "S4",
    ),
    "leader lacks committed entry": (
        [file(A, *ELECTION_OF_A, X, CommitRecord(2)), file(B, TermRecord(3, B), LeaderRecord(3, B))],
        r"leader s2.db for term 3 has log entries only up to index 1, but index 2 was committed in a previous term",
        "S5",
    ),
    "committed entry is truncated": (
        [file(B, TermRecord(2, A), X, Y, CommitRecord(3), entry(2, 3, "z"))],
        r"record 5 attempts to truncate log from 4 to 2 entries, but commit index is already 3",
        "S6",
    ),
    "a vote in an old term": (
        [file(A, TermRecord(3, None), TermRecord(2, C))],
        r"record 2 votes for term 2 but current term is 3",
        "S9",
    ),
    "an entry of an old term": (
        [file(A, TermRecord(3, None), entry(2, 3, "x"), entry(3, 2, "y"))],
        r"record 3 with index 3 term 2 precedes previous entry's term 3",
        "S3",
    ),
    "commit index regresses": (
        [file(B, TermRecord(2, A), X, Y, CommitRecord(3), CommitRecord(2))],
        r"record 5 regresses commit index from 3 to 2",
        "S9",
    ),
    "a commit index beyond the log": (
        [file(B, TermRecord(2, A), X, CommitRecord(3))],
        r"record 3 advances commit index to 3 but last log index is 2",
        "S9",
    ),
    "two clusters": (
        [file(A, *ELECTION_OF_A), file(B, TermRecord(2, A), cid=OTHER)],
        r"s1.db has cluster ID 000d but s2.db has cluster ID 000e",
        "S15",
    ),
    "duplicate server ID": (
        [file(A, *ELECTION_OF_A), file(A, TermRecord(2, A))],
        r"Duplicate server ID 000a in s2.db and s1.db",
        "S14",
    ),
    "gap in log": (
        [file(B, TermRecord(2, A), entry(3, 2, "y"))],
        r"record 2 with index 3 skips past expected index 2",
        "M1",
    ),
    "two databases": (
        [file(A, *ELECTION_OF_A), Disk(replace(file(B).header, name="OVN_Southbound"), [TermRecord(2, A)])],
        r's1.db is named "OVN_Northbound" but s2.db is named "OVN_Southbound"',
        "M1",
    ),
    "empty logs": ([file(A)], r"all logs are empty", "M1"),
}

JOINING = Disk.join_cluster("OVN_Northbound", ADDRESS[B], (ADDRESS[A],), B)
VALID: dict[str, tuple[list[Disk], str]] = {
    "matching logs": ([file(A, *ELECTION_OF_A, X, CommitRecord(2)), file(B, TermRecord(2, A), X)], ""),
    "valid truncation": (
        [file(B, TermRecord(2, A), X, Y, TermRecord(3, C), entry(3, 3, "z"))],
        "record 5 truncates log from 4 to 3 entries",
    ),
    "server has left": (
        [file(A, *ELECTION_OF_A, NoteRecord("left"))],
        "record 3 shows that the server left the cluster",
    ),
    "server has not joined": ([file(A, *ELECTION_OF_A), JOINING], "s2.db has not joined the cluster, omitting"),
}


def run_check_cluster(directory: Path, installation: Installation, disks: Sequence[Disk]) -> tuple[int, str]:
    names = [f"s{number}.db" for number in range(1, len(disks) + 1)]
    for name, disk in zip(names, disks, strict=True):
        (directory / name).write_bytes(write(disk, Schema(SCHEMA, "T")))
    command = [*installation.prefix, "ovsdb-tool", "check-cluster", *names]
    result = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False, timeout=20)
    return result.returncode, result.stdout + result.stderr


@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.parametrize("broken", BROKEN)
def test_check_cluster_error_maps_to_violated_property(tmp_path: Path, installation: Installation, broken: str) -> None:
    disks, command, invariant_id = BROKEN[broken]
    code, text = run_check_cluster(tmp_path, installation, disks)
    assert code == 1
    assert re.search(command, text, re.DOTALL), text
    assert property_id_for_error(text) == invariant_id


@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.parametrize("name", VALID)
def test_check_cluster_accepts_valid_files(tmp_path: Path, installation: Installation, name: str) -> None:
    disks, command = VALID[name]
    code, text = run_check_cluster(tmp_path, installation, disks)
    assert code == 0, text
    assert command in text


def violated_invariants(disks: Sequence[Disk]) -> set[str]:
    """Return the IDs of the invariants that the monitor finds violated in these files."""
    monitor = Monitor([*RAFT, ModelValidity])
    for number, disk in enumerate(disks):
        source = EventSource(Database.NB, f"n{number}", disk.sid)
        monitor.record_raft_events([RaftEvent(0.0, source, to_opened_event(ProcessStarted(disk.header, ())))])
        facts = (FACT_CONVERTERS[type(record)](record) for record in disk.records)
        monitor.record_raft_events([RaftEvent(0.0, source, fact) for fact in facts if fact is not None])
    return {violation.invariant for violation in monitor.violations}


TOOL_ONLY = {"duplicate server ID", "two databases", "empty logs"}
"""Cases that only ovsdb-tool detects, because they concern the set of files and not the servers' behavior."""


@pytest.mark.parametrize("broken", [name for name in BROKEN if name not in TOOL_ONLY])
def test_monitor_reports_same_violation_as_check_cluster(broken: str) -> None:
    disks, _, invariant_id = BROKEN[broken]
    assert invariant_id in violated_invariants(disks)


@pytest.mark.parametrize("name", VALID)
def test_monitor_accepts_valid_files(name: str) -> None:
    assert violated_invariants(VALID[name][0]) == set()


@pytest.mark.usefixtures("real_ovsdb")
def test_every_known_check_cluster_error_is_covered(tmp_path: Path) -> None:
    texts = [run_check_cluster(tmp_path, require_installation(HOST), disks)[1] for disks, _, _ in BROKEN.values()]
    matched = {pattern for text in texts for pattern, _ in CHECK_CLUSTER_ERRORS if re.search(pattern, text, re.DOTALL)}
    assert matched == {pattern for pattern, _ in CHECK_CLUSTER_ERRORS}
