"""Tests for the difference between two copies of a database. ovsdb-tool applies and checks each transaction."""

import json
import subprocess
from uuid import UUID

import pytest

from harness.cluster.backups.backup_file import as_standalone
from harness.cluster.backups.row_difference import RowComparison, TableDifference, read_rows

pytestmark = pytest.mark.usefixtures("real_ovsdb")

COLUMNS = {
    "name": {"type": "string"},
    "count": {"type": {"key": {"type": "integer"}}},
    "ratio": {"type": "real"},
    "flag": {"type": "boolean"},
    "peer": {"type": "uuid"},
    "optional": {"type": {"key": "string", "min": 0}},
    "items": {"type": {"key": "integer", "min": 1, "max": "unlimited"}},
    "options": {"type": {"key": "string", "value": "string", "min": 0, "max": "unlimited"}},
    "pair": {"type": {"key": "string", "value": "integer"}},
    "status": {"type": "string", "ephemeral": True},
}
SCHEMA = {"name": "db", "version": "1.0.0", "tables": {"T": {"columns": COLUMNS, "indexes": [["name"]]}}}
A, B, C = (str(UUID(int=number << 96)) for number in (1, 2, 3))
FULL_ROW = {
    "name": 'é"\n😀',
    "count": 2**62 + 1,
    "ratio": 0.1,
    "flag": True,
    "peer": ["uuid", C],
    "optional": "",
    "items": ["set", [1, 2]],
    "options": ["map", [["a", "b"]]],
    "pair": ["map", [["a", 1]]],
}


def compare_rows(current, backup):
    return RowComparison(current, backup).summarize()


def write(path, *records):
    path.write_bytes(as_standalone([SCHEMA, *records]))
    return path


def transact(path, transaction):
    done = subprocess.run(["ovsdb-tool", "transact", path, transaction], capture_output=True, check=True)
    return json.loads(done.stdout)


def select(path):
    columns = ["_uuid", *FULL_ROW]
    (result,) = transact(path, json.dumps(["db", {"op": "select", "table": "T", "where": [], "columns": columns}]))
    return {row["_uuid"][1]: row for row in result["rows"]}


@pytest.mark.parametrize(
    ("current", "backup", "expected"),
    [
        ({}, {A: FULL_ROW}, TableDifference(added=1)),
        ({A: FULL_ROW}, {}, TableDifference(deleted=1)),
        ({A: {"items": 5}}, {A: FULL_ROW}, TableDifference(changed=1)),
        ({A: FULL_ROW}, {A: {}}, TableDifference(changed=1)),
        ({A: {"name": "a"}, B: {"name": "b"}}, {A: {"name": "b"}, B: {"name": "a"}}, TableDifference(changed=2)),
        ({A: {"name": "a"}, C: {}}, {B: {"name": "a"}, C: {}}, TableDifference(added=1, deleted=1)),
    ],
)
def test_transaction_turns_current_rows_into_backup(tmp_path, current, backup, expected):
    now, saved = write(tmp_path / "now", {"T": current}), write(tmp_path / "saved", {"T": backup})
    difference = compare_rows(read_rows(now), read_rows(saved))
    assert difference.tables == {"T": expected}
    transact(now, difference.transaction)
    assert select(now) == select(saved)
    assert select(now).keys() == backup.keys()


def test_rows_are_equal_despite_log_of_diffs_defaults_and_ephemeral_columns(tmp_path):
    log = write(
        tmp_path / "log",
        {"T": {A: {"items": ["set", [3, 1]], "options": ["map", [["a", "1"], ["b", "1"]]]}, B: {"name": "b"}}},
        {
            "_is_diff": True,
            "T": {A: {"items": ["set", [3, 2]], "options": ["map", [["a", "1"], ["b", "2"]]]}, B: None},
        },
    )
    row = {"options": ["map", [["b", "2"]]], "items": ["set", [2, 1]], "name": "", "status": "connected"}
    assert not compare_rows(read_rows(log), read_rows(write(tmp_path / "dump", {"T": {A: row}}))).tables


@pytest.mark.parametrize(
    ("concurrent_change", "names"),
    [({A: {"flag": True}}, "ac"), ({A: None}, "c"), ({B: {"count": 1}}, "ac"), ({B: None}, "ac"), ({C: None}, "a")],
)
def test_transaction_succeeds_if_rows_have_changed_since_copy(tmp_path, concurrent_change, names):
    rows = {"T": {A: {"name": "changed"}, B: {"name": "deleted"}, C: {"name": "c"}}}
    saved = write(tmp_path / "saved", {"T": {A: {"name": "a"}, C: {"name": "c"}}})
    difference = compare_rows(read_rows(write(tmp_path / "copy", rows)), read_rows(saved))
    live = write(tmp_path / "live", rows, {"T": concurrent_change})
    transact(live, difference.transaction)
    assert {row["name"] for row in select(live).values()} == set(names)


def test_transaction_keeps_map_entries_written_since_copy(tmp_path):
    def write_options(name, **options):
        return write(tmp_path / name, {"T": {A: {"options": ["map", list(options.items())]}}})

    saved, copy = write_options("saved", a="1", b="1", c="1"), write_options("copy", a="2", b="2", d="2")
    live = write_options("live", a="2", b="3", d="2", e="3")
    transact(live, compare_rows(read_rows(copy), read_rows(saved)).transaction)
    assert dict(select(live)[A]["options"][1]) == {"a": "1", "b": "3", "c": "1", "e": "3"}
