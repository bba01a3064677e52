"""Tests for converting a clustered file to a standalone database, and for loading the result."""

import json

import pytest

from fake_raft.disk import CommitRecord
from fake_raft.file_data import Json
from fake_raft.file_loading import load
from fake_raft.file_standalone import copy_entries, find_gap
from tests.support.fake_raft.logs import GAP, OVERWRITTEN, RETRIED, build_disk

TABLE = {"columns": {"name": {"type": "string"}, "note": {"type": "string"}}, "indexes": [["name"]]}
SCHEMA = {"name": "db", "tables": {"T": TABLE}}
SNAPSHOT = Json(json.dumps([SCHEMA, {"T": {"1": {"name": "a"}, "2": {"name": "b"}}}]))


def change(rows: dict[str, dict[str, str] | None]) -> Json:
    return Json(json.dumps([None, {"T": rows, "_is_diff": True}]))


@pytest.mark.parametrize(
    ("entries", "rows", "is_complete"),
    [
        pytest.param(RETRIED, ("a", "x"), False, id="retried"),
        pytest.param(OVERWRITTEN, ("a", "x", "b"), True, id="overwritten"),
        pytest.param(GAP, ("a", "b"), True, id="gap"),
        pytest.param([(2, 1, "x"), (3, 2, "x"), (4, 2, "b")], ("x", "b"), True, id="committed-twice"),
        pytest.param([(2, 1, "x"), (2, 2, None), (2, 1, "x"), (3, 3, "b")], ("x", "x", "b"), True, id="restored"),
    ],
)
def test_converted_file_loads_until_retry_of_overwritten_insert(entries, rows, is_complete) -> None:
    assert load(copy_entries(build_disk(entries))) == (rows, is_complete, "")


def test_find_gap_reports_entry_or_commit_beyond_end_of_log() -> None:
    disk = build_disk(RETRIED)
    disk.records.append(CommitRecord(5))
    assert not find_gap(disk)
    disk.records.append(CommitRecord(6))
    assert find_gap(disk)
    assert find_gap(build_disk(GAP))


def test_log_is_truncated_across_gap() -> None:
    disk = build_disk([*GAP, (2, 2, "c")])
    assert [entry.data for entry in disk.log().values()] == ["c"]


@pytest.mark.parametrize(
    ("rows", "is_complete"),
    [
        ({"3": {"name": "a"}}, False),
        ({"2": {"name": "a"}}, False),
        ({"3": {"name": "c"}, "4": {"name": "c"}}, False),
        ({"1": {"note": "b"}}, True),
        ({"3": {"name": "a"}, "1": None}, True),
        ({"1": {"name": "b"}, "2": {"name": "a"}}, True),
    ],
)
def test_load_checks_indexes_of_schema_after_each_transaction(rows, is_complete) -> None:
    commands = (SNAPSHOT, change(rows), change({"9": {"name": "z"}}))
    assert load(commands) == (commands if is_complete else commands[:1], is_complete, "")


def test_load_rejects_file_that_deletes_missing_row() -> None:
    delete = change({"1": None})
    assert load((SNAPSHOT, Json(json.dumps([SCHEMA, None])), delete)).is_complete
    assert load((SNAPSHOT, delete, delete)).error
