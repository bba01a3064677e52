"""The parsers of backup files report damage instead of raising an exception."""

import hashlib
import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.cluster import Database
from harness.cluster.backups.backup_file import as_standalone, count_rows, find_damage, without_partial_record

NB = Database.NB
SCHEMA = as_standalone([{"name": NB.schema}])
VALID = SCHEMA + as_standalone([{"T": {"a": {"name": "x"}, "b": {}}}, {"T": {"a": None}, "_date": 1}])
NOT_OBJECTS = [b"[]", b"null", b"7", b'"name"', b"{", b"", b"\xff\xfe\xfd", b"[{}]", b"[" * 100_000]
JSON_VALUES = st.recursive(
    st.none() | st.integers() | st.sampled_from(["", NB.schema]),
    lambda values: st.lists(values, max_size=2) | st.dictionaries(st.sampled_from(["name", "T", "_date"]), values),
    max_leaves=6,
)


def frame(data: bytes) -> bytes:
    """Return a record with a correct length and checksum."""
    return b"OVSDB JSON %d %s\n%s" % (len(data), hashlib.sha1(data).hexdigest().encode(), data)


@pytest.fixture(scope="module")
def path(tmp_path_factory):
    return tmp_path_factory.mktemp("backup") / NB.file


def test_valid_backup_has_no_damage_and_excludes_deleted_rows(path):
    path.write_bytes(VALID)
    assert (find_damage(path, NB), count_rows(path)) == ("", 1)


@pytest.mark.parametrize("prefix", [b"", SCHEMA], ids=["schema", "transaction"])
@pytest.mark.parametrize("data", NOT_OBJECTS, ids=lambda data: repr(data[:8]))
def test_find_damage_reports_record_that_is_not_json_object(path, prefix, data):
    path.write_bytes(prefix + frame(data + b"\n"))
    assert find_damage(path, NB)
    assert not count_rows(path)


def test_parsers_accept_length_with_too_many_digits_for_int(path):
    content = b"OVSDB JSON %s %s\n{}\n" % (b"9" * 5000, b"0" * 40)
    path.write_bytes(content)
    assert find_damage(path, NB)
    assert without_partial_record(content) == content


@given(st.lists(JSON_VALUES, max_size=3))
def test_find_damage_accepts_exactly_objects_after_schema(path, records):
    path.write_bytes(SCHEMA + b"".join(frame(json.dumps(record).encode() + b"\n") for record in records))
    assert (find_damage(path, NB) == "") == all(isinstance(record, dict) for record in records)
    assert (count_rows(path) or 0) >= 0


@given(st.integers(0, len(VALID) - 1), st.integers(1, 255))
def test_find_damage_detects_any_changed_byte(path, offset, mask):
    content = VALID[:offset] + bytes([VALID[offset] ^ mask]) + VALID[offset + 1 :]
    path.write_bytes(content)
    assert find_damage(path, NB)
    assert count_rows(path) in (None, 0, 1, 2)
    assert content.startswith(without_partial_record(content))
