"""Tests for the simulator's conversions of database files: ovnswap's own, and that of ``cluster-to-standalone``."""

import json
from collections.abc import Iterator
from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from fake_raft.disk import CommitRecord, EntryRecord
from fake_raft.file_data import Json
from fake_raft.messages import Entry
from harness.cluster import Database
from harness.cluster.spec import ClusterSpec
from harness.executor import Reply
from harness.executors.sim.executor import SimulatedExecutor
from harness.executors.sim.machine import SimulatedMachine
from harness.shell.filesystem import MachineTree, is_loaded_completely, parse_standalone, to_standalone
from tests.support.fake_raft.logs import CLUSTER_ID, GAP, OVERWRITTEN, RETRIED, build_disk

NB = Database.NB
NODE = ClusterSpec(versions=V1_17_6).node_names()[0]
MISSING_ROW_DELETION = Json(json.dumps([None, {"Address_Set": {"1": None}}]))


@pytest.fixture
def lab() -> Iterator[SimulatedExecutor]:
    with closing(SimulatedExecutor(ClusterSpec(members=1, versions=V1_17_6))) as executor:
        yield executor


@pytest.fixture
def machine(lab: SimulatedExecutor) -> SimulatedMachine:
    return lab.machines.require_machine(NODE)


@pytest.mark.parametrize(
    ("entries", "rows"), [(RETRIED, ("a", "x")), (OVERWRITTEN, ("a", "x", "b")), (GAP, ("a", "b"))]
)
def test_documented_conversion_behaves_like_ovsdb_tool(lab, machine, entries, rows) -> None:
    machine.disks[NB] = build_disk(entries)
    assert lab.convert_file(NB, NODE).ok
    assert lab.use_converted(NB, NODE).ok
    assert machine.create_from_converted(NB) == ""
    assert machine.disks[NB].header.data == rows


@pytest.mark.parametrize(("entries", "rows"), [(RETRIED, ("a", "x", "b")), (OVERWRITTEN, ("a", "b"))])
def test_found_cluster_drops_overwritten_entries_and_keeps_uncommitted_ones(lab, machine, entries, rows) -> None:
    disk = machine.disks[NB] = build_disk(entries)
    names = machine.file_names()
    assert lab.check_conversion(NB, NODE) == Reply(0, "")
    assert (machine.disks[NB], machine.file_names()) == (disk, names)
    assert lab.found_cluster(NB, NODE).ok
    assert machine.disks[NB].header.data == rows


@pytest.mark.parametrize("is_set_aside", [False, True])
@pytest.mark.parametrize(
    "record",
    [EntryRecord(7, Entry(2, "c")), CommitRecord(6), EntryRecord(6, Entry(2, Json("[null, 1]")))],
    ids=["entry-gap", "commit-gap", "unloadable"],
)
def test_found_cluster_changes_nothing_if_conversion_fails(lab, machine, record, is_set_aside) -> None:
    disk = build_disk(RETRIED)
    disk.records.append(record)
    source = "old" if is_set_aside else ""
    (machine.renamed_files if is_set_aside else machine.disks)[source or NB] = disk
    before = dict(machine.disks), machine.file_names()
    check = lab.check_conversion(NB, NODE, source)
    assert (check.code, bool(check.text)) == (1, True)
    assert lab.found_cluster(NB, NODE, source) == check
    assert (machine.disks, machine.file_names()) == before


def test_start_script_keeps_standalone_file_that_ovsdb_rejects(machine) -> None:
    machine.converted[NB] = build_disk([(2, 1, MISSING_ROW_DELETION)])
    assert machine.create_from_converted(NB)
    assert NB in machine.converted


def test_overwritten_entries_are_not_counted_as_rows(lab, machine) -> None:
    machine.disks[NB] = build_disk(OVERWRITTEN)
    machine.set_aside((NB.file,))
    assert [*lab.copies(NB)] == [*lab.rows_aside(NB, frozenset({CLUSTER_ID})).values()] == [{"a", "b"}]


@pytest.mark.parametrize(
    ("entries", "rows", "is_complete"), [(RETRIED, ("a", "x"), False), (OVERWRITTEN, ("a", "x", "b"), True)]
)
def test_lab_loads_standalone_file_until_first_violation(machine, entries, rows, is_complete) -> None:
    content = to_standalone(build_disk(entries))
    assert (parse_standalone(content).header.data, is_loaded_completely(content)) == (rows, is_complete)
    tree = MachineTree(machine, "/ovn")
    tree.write(f"/ovn/{NB.file}", content)
    assert tree.read(f"/ovn/{NB.file}") == content, "installing the file must not drop its unloadable records"
    assert machine.create_from_converted(NB) == ""
    assert machine.disks[NB].header.data == rows


def test_is_loaded_completely_is_false_for_damaged_and_other_files() -> None:
    content = to_standalone(build_disk(OVERWRITTEN))
    for other in (b"", b"text", build_disk(OVERWRITTEN), content[:-5], content + b"OVSDB JS"):
        assert not is_loaded_completely(other)
