"""Tests for reading and writing clustered database files without a running server."""

import hashlib
import json
import re
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from fake_raft import OVS_3_1, OVS_NEWEST, Disk, Process, StartRefused
from fake_raft.disk import CommitRecord, EntryRecord, Header, LeaderRecord, NoteRecord, Record, TermRecord
from fake_raft.file import FileError, Json, Schema, read, write
from fake_raft.file_contents import NotReplayable, replay
from fake_raft.messages import Entry
from tests.support.fake_raft.cluster import Cluster, SeededChoices, address, sid

CID = "c1c1c1c1-0000-4000-8000-000000000000"
SCHEMA = Schema(
    '{"name": "OVN_Northbound", "version": "1.0.0", "tables": {"T": {"columns": {"name": {"type": "string"}}}}}',
    "T",
)
REAL_SNAPSHOT = (
    '[{"name":"N","version":"1.0.0","tables":{"T":{"columns":{"name":{"type":"string"},'
    '"ids":{"type":{"key":"string","value":"string","min":0,"max":"unlimited"}},'
    '"ports":{"type":{"key":"integer","min":0,"max":"unlimited"}},'
    '"ratio":{"type":{"key":"real","min":0,"max":1}}}}}},'
    '{"T":{"00000000-0000-4000-8000-000000000001":{"name":"r\\u00e9al","ports":["set",[1,2]],'
    '"ids":["map",[["a","1"],["b","2"]]],"ratio":1.50}},"_date":1795475875426,"_is_diff":true}]'
)
ROW = "00000000-0000-4000-8000-000000000001"


def has_same_contents(disk: Disk, other: Disk) -> bool:
    return (disk.header, disk.records) == (other.header, other.records)


def parse_bodies(content: bytes) -> list[dict[str, Any]]:
    return [json.loads(line) for line in content.splitlines() if not line.startswith(b"OVSDB ")]


def frame_record(body: bytes, magic: bytes = b"CLUSTER") -> bytes:
    return b"OVSDB %s %d %s\n" % (magic, len(body), hashlib.sha1(body).hexdigest().encode()) + body


def build_file(*objects: dict[str, Any]) -> bytes:
    return b"".join(frame_record(json.dumps(body).encode() + b"\n") for body in objects)


HEADER: dict[str, Any] = {
    "name": "N",
    "server_id": sid(1),
    "cluster_id": CID,
    "local_address": address(1),
    "prev_servers": {sid(1): address(1)},
    "prev_index": 1,
    "prev_term": 1,
    "prev_data": [{"name": "N", "version": "1.0.0", "tables": {}}, {}],
    "prev_eid": sid(9),
}


# -- round trips -----------------------------------------------------------------------------------------------------

STRINGS = st.text(st.characters(exclude_characters="\0", exclude_categories=["Cs"]))
SIDS = st.uuids().map(str).filter(lambda value: value.strip("0-"))
ADDRESSES = st.one_of(
    st.builds("tcp:{}:{}".format, st.ip_addresses(v=4), st.integers(1, 65535)),
    st.builds("ssl:[{}]:{}".format, st.ip_addresses(v=6), st.integers(1, 65535)),
    st.just("unix:s1.raft"),
)
SERVERS = st.dictionaries(SIDS, ADDRESSES, min_size=1, max_size=5)
NUMBERS = st.integers(1, 1 << 62)
ATOMS = st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False, allow_infinity=False) | st.text()
VALUES = st.recursive(ATOMS, lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner), max_leaves=6)
LAYOUTS = st.sampled_from([None, 1, "\t"])
REAL_TRANSACTIONS = st.builds(lambda value, indent: Json(json.dumps([None, value], indent=indent)), VALUES, LAYOUTS)
ENTRIES = st.one_of(
    NUMBERS.map(Entry),
    st.tuples(NUMBERS, STRINGS | REAL_TRANSACTIONS, SIDS).map(lambda e: Entry(e[0], data=e[1], eid=e[2])),
    st.tuples(NUMBERS, SERVERS).map(lambda e: Entry(e[0], servers=e[1])),
    st.tuples(NUMBERS, NUMBERS).map(lambda e: Entry(e[0], timer=e[1])),
)
RECORDS: st.SearchStrategy[Record] = st.one_of(
    st.builds(TermRecord, NUMBERS, st.none() | SIDS),
    st.builds(EntryRecord, NUMBERS, ENTRIES),
    st.builds(CommitRecord, NUMBERS),
    st.builds(LeaderRecord, NUMBERS, SIDS),
    st.builds(NoteRecord, st.just("left") | STRINGS, st.none() | STRINGS),
)
SNAPSHOTS = st.lists(STRINGS, unique=True).map(tuple) | st.tuples(REAL_TRANSACTIONS)
MEMBER_HEADERS = st.builds(
    lambda servers, **rest: Header(servers=tuple(servers.items()), **rest),
    SERVERS,
    name=STRINGS,
    address=ADDRESSES,
    sid=SIDS,
    cid=SIDS,
    prev_index=NUMBERS,
    prev_term=st.integers(0, 1 << 62),
    data=SNAPSHOTS,
    timer=st.none() | NUMBERS,
    eid=st.none() | SIDS,
)
JOIN_HEADERS = st.builds(
    Header,
    STRINGS,
    st.just("tcp:10.0.0.99:6643"),
    SIDS,
    st.none() | SIDS,
    joining=st.just(True),
    remotes=st.lists(ADDRESSES, min_size=1).map(tuple),
)


@pytest.mark.slow
@settings(max_examples=150, deadline=None)
@given(MEMBER_HEADERS, st.lists(RECORDS, max_size=8))
def test_write_and_read_round_trip(header: Header, records: list[Record]) -> None:
    disk = Disk(header, records)
    assert has_same_contents(read(write(disk, SCHEMA)), disk)


@settings(max_examples=50, deadline=None)
@given(JOIN_HEADERS)
def test_join_file_round_trips(header: Header) -> None:
    assert has_same_contents(read(write(Disk(header))), Disk(header))


@pytest.mark.slow
@settings(max_examples=100, deadline=None)
@given(MEMBER_HEADERS, st.lists(RECORDS, min_size=1, max_size=5), st.data())
def test_read_keeps_complete_records_of_truncated_file(
    header: Header, records: list[Record], data: st.DataObject
) -> None:
    disk = Disk(header, records)
    content = write(disk, SCHEMA)
    first = len(write(Disk(header), SCHEMA))
    end = data.draw(st.integers(first, len(content)))
    parsed = read(content[:end])
    count = len(parsed.records)
    assert parsed.records == records[:count]
    assert len(write(Disk(header, records[:count]), SCHEMA)) <= end
    assert count == len(records) or end < len(write(Disk(header, records[: count + 1]), SCHEMA))


@pytest.mark.slow
@settings(max_examples=100, deadline=None)
@given(MEMBER_HEADERS, st.lists(RECORDS, max_size=4), st.data())
def test_read_never_returns_wrong_data_after_byte_corruption(
    header: Header, records: list[Record], data: st.DataObject
) -> None:
    disk = Disk(header, records)
    content = bytearray(write(disk, SCHEMA))
    offset = data.draw(st.integers(0, len(content) - 1))
    content[offset] ^= data.draw(st.integers(1, 255))
    try:
        parsed = read(bytes(content))
    except FileError:
        return
    assert parsed.header == header
    assert parsed.records == records[: len(parsed.records)]


@settings(max_examples=200, deadline=None)
@given(st.binary(max_size=300) | st.binary(max_size=80).map(lambda tail: b"OVSDB CLUSTER " + tail))
def test_read_rejects_garbage_at_first_record(content: bytes) -> None:
    with pytest.raises(FileError, match=r"^record 0 at offset 0: "):
        read(content)


def test_write_preserves_real_transaction_bytes() -> None:
    transaction = '[null,{"T" : {"%s":{"ratio":1.10e+2, "name":"\\u00e9\\/x"}},"_date":1795475875426}]' % ROW  # noqa: UP031
    content = build_file(HEADER)
    body = b'{"term":1,"index":2,"eid":"%s","data":%s}\n' % (sid(7).encode(), transaction.encode())
    parsed = read(content + frame_record(body))
    (entry,) = parsed.records
    assert isinstance(entry, EntryRecord)
    assert isinstance(entry.entry.data, Json)
    assert entry.entry.data == transaction
    assert transaction.encode() in write(parsed)
    assert json.dumps(HEADER["prev_data"]).encode() in write(parsed)


def test_write_maps_simulated_entry_id_to_stable_uuid() -> None:
    header = read(build_file(HEADER)).header
    first = read(write(Disk(header, [EntryRecord(2, Entry(1, "a", eid="s1/17.0"))])))
    other = read(write(Disk(header, [EntryRecord(2, Entry(1, "a", eid="s1/17.0"))])))
    third = read(write(Disk(header, [EntryRecord(2, Entry(1, "a", eid="s1/17.1"))])))
    assert first.records == other.records != third.records


# -- files written by simulations -------------------------------------------------------------------------------------


def create_cluster_with_history(seed: int = 0) -> Cluster:
    """Return a three-member cluster whose files contain many kinds of record.

    s4 has joined and been kicked, the election timer has changed, s2 has a snapshot, and s5 has an unused join file.
    """
    cluster = Cluster(OVS_3_1, SeededChoices(seed, ("delay", "fsync")), timer=1500).form(3)
    for row in "abc":
        assert cluster.write_and_wait(1, row)
    cluster.join(4)
    assert cluster.until(lambda: cluster.is_member(4), 5)
    assert cluster.processes[cluster.leader()].change_election_timer(2000).ok
    cluster.run(1)
    assert cluster.processes[2].compact().ok
    assert cluster.processes[cluster.leader()].kick(sid(4)).ok
    cluster.run(1)
    assert cluster.write_and_wait(2, "d")
    cluster.join_file(5)
    return cluster


@pytest.mark.parametrize("seed", range(3))
def test_simulated_cluster_restarts_from_written_files(seed: int) -> None:
    before = create_cluster_with_history(seed)
    files = {number: write(disk, SCHEMA) for number, disk in before.disks.items()}
    restarted = Cluster(OVS_NEWEST)
    for number, content in files.items():
        restarted.disks[number] = read(content)
        assert write(restarted.disks[number], SCHEMA) == content
    assert restarted.disks[4].left
    with pytest.raises(StartRefused, match="indicates server has left the cluster"):
        restarted.start(4)
    for number in (1, 2, 3, 5):
        restarted.start(number)
    assert restarted.until(lambda: bool(restarted.leaders()) and restarted.is_member(5), 20)
    assert restarted.write_and_wait(5, "e")
    restarted.run(3)
    assert [restarted.rows(number) for number in (1, 2, 3, 5)] == [("base", "a", "b", "c", "d", "e")] * 4
    assert restarted.status(1).election_timer == 2000


def test_compaction_merges_later_writes_into_real_snapshot() -> None:
    cluster = Cluster(OVS_3_1)
    header = Header("N", address(1), sid(1), CID, prev_index=7, prev_term=3, servers=((sid(1), address(1)),))
    cluster.disks[1] = Disk(replace(header, data=(Json(REAL_SNAPSHOT),), eid=sid(8)))
    cluster.start(1)
    assert cluster.write_and_wait(1, "new")
    assert cluster.write_and_wait(1, Json('[null,{"T":{"%s":{"ports":["set",[2,3]]}},"_is_diff":true}]' % ROW))  # noqa: UP031
    assert cluster.processes[1].compact().ok
    with pytest.raises(FileError, match=r"^record 0 at offset 0: .*\bAddress_Set not found"):
        write(cluster.disks[1])
    (body, *_) = parse_bodies(write(cluster.disks[1], SCHEMA))
    schema, tables = body["prev_data"]
    assert schema == json.loads(REAL_SNAPSHOT)[0]
    row = {"name": "réal", "ports": ["set", [1, 3]], "ids": ["map", [["a", "1"], ["b", "2"]]], "ratio": 1.5}
    assert sorted(tables["T"].values(), key=str) == sorted([row, {"name": "new"}], key=str)


# -- replaying transactions ------------------------------------------------------------------------------------------


def row_after_diff(**changes: Any) -> dict[str, Any] | None:
    rows = (Json(REAL_SNAPSHOT), Json(json.dumps([None, {"T": {ROW: changes}, "_is_diff": True}])))
    return replay(rows).tables["T"].get(ROW)


def test_replay_applies_diffs_like_ovsdb_server() -> None:
    before = row_after_diff()
    assert before == {
        "name": "réal",
        "ports": ["set", [1, 2]],
        "ids": ["map", [["a", "1"], ["b", "2"]]],
        "ratio": 1.5,
    }
    assert row_after_diff(ports=["set", [2, 5]])["ports"] == ["set", [1, 5]]  # type: ignore[index]
    assert row_after_diff(ports=2)["ports"] == 1  # type: ignore[index]
    assert "ports" not in row_after_diff(ports=["set", [1, 2]])  # type: ignore[operator]
    assert row_after_diff(ids=["map", [["a", "1"], ["b", "9"], ["c", "3"]]])["ids"] == ["map", [["b", "9"], ["c", "3"]]]  # type: ignore[index]
    assert row_after_diff(ratio=2.0)["ratio"] == 2.0  # type: ignore[index]
    assert "ratio" not in row_after_diff(ratio=["set", []])  # type: ignore[operator]
    assert "name" not in row_after_diff(name="")  # type: ignore[operator]


def test_replay_rejects_unknown_column_row_and_table() -> None:
    with pytest.raises(NotReplayable, match=r"\bsize\b.*\bT\b"):
        row_after_diff(size=1)
    with pytest.raises(NotReplayable, match=r"\b7\b.*\bT\b"):
        replay((Json(REAL_SNAPSHOT), Json('[null,{"T":{"7":null}}]')))
    with pytest.raises(NotReplayable, match=r"\bU\b"):
        replay((Json(REAL_SNAPSHOT), Json('[null,{"U":{}}]')))


def test_replay_replaces_database_on_schema_change() -> None:
    schema = json.loads(SCHEMA.text)
    contents = replay((Json(REAL_SNAPSHOT), Json(json.dumps([schema, {"T": {ROW: {"name": "x"}}}]))))
    assert contents.schema == schema
    assert contents.tables == {"T": {ROW: {"name": "x"}}}


# -- invalid files ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("content", "problem"),
    [
        (b"", "the file is empty"),
        (b"\0" * 100, "not an OVSDB file (found"),
        (b"PK\3\4", "not an OVSDB file"),
        (frame_record(b'{"name":"N"}\n', b"JSON"), "a standalone database (OVSDB JSON)"),
        (frame_record(b"{}\n", b"RELAY"), "not a clustered database (OVSDB RELAY)"),
        (build_file(HEADER)[:-9], "truncated"),
        (build_file(HEADER).replace(b"prev_term", b"prev_TERM"), "checksum mismatch"),
        (frame_record(b"[1]\n"), "not a JSON object"),
        (frame_record(b'{"a":1,}\n'), "not a JSON object"),
        (frame_record(b'{"a":NaN}\n'), "NaN is not valid JSON"),
        (frame_record(b'{"a":1} x\n'), "unexpected data after the object"),
        (frame_record(b'{"a":"\xff"}\n'), "not a JSON object"),
        (build_file({**HEADER, "server_id": "x"}), "'server_id' is not a UUID: 'x'"),
        (build_file({**HEADER, "name": 1}), "'name' is not a string"),
        (build_file({**HEADER, "prev_term": -1}), "'prev_term' is negative"),
        (build_file({**HEADER, "prev_servers": {}}), "'prev_servers' must list at least one server"),
        (build_file({**HEADER, "prev_servers": {sid(1): "10.0.0.1"}}), "'10.0.0.1' is not a valid server address"),
        (build_file({**HEADER, "colour": 1}), "unknown field 'colour'"),
        (
            build_file({**HEADER, "remote_addresses": [address(1)]}),
            "'remote_addresses' must list at least one other server",
        ),
        (
            build_file({key: HEADER[key] for key in HEADER if key != "cluster_id"}),
            "missing required field 'cluster_id'",
        ),
        (build_file({key: HEADER[key] for key in HEADER if key != "prev_data"}), "missing required field 'prev_data'"),
    ],
)
def test_read_reports_cause_of_invalid_header(content: bytes, problem: str) -> None:
    with pytest.raises(FileError, match=re.escape(problem)) as caught:
        read(content)
    assert (caught.value.record, caught.value.offset) == (0, 0)


@pytest.mark.parametrize(
    ("fields", "problem"),
    [
        ({}, "missing required field 'term'"),
        ({"term": "1"}, "'term' is not an integer"),
        ({"term": True}, "'term' is not an integer"),
        ({"term": 1, "vote": "00000000-0000-0000-0000-000000000000"}, "'vote' is not a valid server ID (all zeros)"),
        ({"term": 1, "leader": 7}, "'leader' is not a string"),
        ({"term": 1, "index": 2, "data": [None, {}]}, "missing required field 'eid'"),
        ({"term": 1, "index": 2, "data": "x", "eid": sid(1)}, "'data' is not an array or an object"),
        ({"term": 1, "index": 2, "servers": {"x": address(1)}}, "'servers': 'x' is not a UUID"),
        ({"commit_index": 2, "term": 1}, "unknown field 'term'"),
        ({"note": 3}, "'note' is not a string"),
    ],
)
def test_read_reports_position_and_cause_of_invalid_record(fields: dict[str, Any], problem: str) -> None:
    before = build_file(HEADER, {"term": 1})
    for content in (before + build_file(fields), before + build_file(fields, {"term": 1})):
        with pytest.raises(FileError) as caught:
            read(content)
        assert (caught.value.record, caught.value.offset, caught.value.problem) == (2, len(before), problem)


def test_read_rejects_damage_before_intact_records_unless_told_to_drop_it() -> None:
    intact = build_file(HEADER, {"term": 1}), build_file({"term": 2}), build_file({"term": 3})
    damaged = intact[1].replace(b"2}", b"9}")
    with pytest.raises(
        FileError, match=r"record 2 at offset \d+: checksum mismatch .*, and intact records follow"
    ) as caught:
        read(intact[0] + damaged + intact[2])
    assert caught.value.offset == len(intact[0])
    assert read(intact[0] + damaged + intact[2], drop_damaged=True).records == [TermRecord(1, None)]
    assert read(intact[0] + damaged).records == [TermRecord(1, None)]
    assert read(intact[0] + b"\0" * 512).records == [TermRecord(1, None)]


def test_read_ignores_records_of_join_file() -> None:
    joiner = write(Disk.join_cluster("N", address(2), (address(1),), sid(2)))
    parsed = read(joiner + build_file({"colour": 1}) + b"rubbish" + build_file({"term": 1}))
    assert parsed.joining
    assert parsed.records == []


@pytest.mark.parametrize(
    ("disk", "record_number", "problem"),
    [
        (Disk(Header("N", address(1), "s1", CID)), 0, "sid 's1' is not a UUID"),
        (Disk.create_cluster("N", address(1), sid(1), CID), 0, "a schema is required"),
        (Disk.create_cluster("N", "here", sid(1), CID), 0, "'here' is not a valid server address"),
        (Disk(Header("N", address(1), sid(1), None, servers=((sid(1), address(1)),))), 0, "needs a cluster ID"),
        (Disk(Header("N", address(1), sid(1), CID)), 0, "a configuration needs at least one server"),
        (Disk(Header("N", address(1), sid(1), CID, servers=((sid(1), address(1)),), data=("a",))), 0, "needs an index"),
        (Disk(read(build_file(HEADER)).header, [EntryRecord(2, Entry(1, "a\0b", eid="e"))]), 1, "contains a NUL"),
        (
            Disk(read(build_file(HEADER)).header, [EntryRecord(2, Entry(1, "\ud800", eid="e"))]),
            1,
            "is not valid Unicode",
        ),
        (
            Disk(read(build_file(HEADER)).header, [TermRecord(1, None), LeaderRecord(1, "x")]),
            2,
            "leader 'x' is not a UUID",
        ),
    ],
)
def test_write_rejects_invalid_disk_contents(disk: Disk, record_number: int, problem: str) -> None:
    with pytest.raises(FileError, match=re.escape(problem)) as caught:
        write(disk)
    assert caught.value.record == record_number


@pytest.mark.parametrize(
    "schema", ["", "[]", "{}", '{"tables":{"Address_Set":{"columns":{"name":{"type":"integer"}}}}}']
)
def test_schema_must_have_string_column_for_test_rows(schema: str) -> None:
    with pytest.raises(ValueError, match="Address_Set"):
        Schema(schema)


def test_write_strips_ephemeral_flag_from_schema() -> None:
    text = SCHEMA.text.replace('"string"}', '"string"}, "up": {"type": "boolean", "ephemeral": true}')
    header = read(build_file(HEADER)).header
    (body,) = parse_bodies(write(Disk(replace(header, data=("a",))), Schema(text, "T")))
    assert body["prev_data"][0]["tables"]["T"]["columns"]["up"] == {"type": "boolean"}


# -- inconsistent records ---------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("raw_records", "text"),
    [
        ([{"term": 2}, {"term": 1, "vote": sid(1)}], "record 2 votes for term 1 but current term is 2"),
        (
            [{"term": 2, "vote": sid(1)}, {"term": 2, "vote": sid(2)}],
            "record 2 votes for 1a1a in term 2 but a previous record for the same term voted for 2a2a",
        ),
        (
            [{"term": 3, "index": 2}, {"term": 2, "index": 3}],
            "record 2 with index 3 term 2 precedes previous entry's term 3",
        ),
        ([{"term": 1, "index": 4}], "record 1 with index 4 skips past expected index 2"),
    ],
)
def test_start_refuses_file_with_contradictory_records(raw_records: list[dict[str, Any]], text: str) -> None:
    cluster = Cluster(OVS_3_1)
    cluster.disks[1] = read(build_file(HEADER, *raw_records))
    with pytest.raises(StartRefused) as caught:
        cluster.start(1)
    assert str(caught.value) == f"error reading record {len(raw_records)} from N log: {text}"


def test_term_record_without_vote_keeps_earlier_vote() -> None:
    cluster = Cluster(OVS_3_1)
    header = {**HEADER, "prev_servers": {sid(n): address(n) for n in (1, 2, 3)}}
    cluster.disks[1] = read(build_file(header, {"term": 4, "vote": sid(2)}, {"term": 4}))
    process: Process = cluster.start(1)
    status = process.status()
    assert status is not None
    assert (status.term, status.vote) == (4, "2a2a")
