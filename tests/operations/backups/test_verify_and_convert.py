"""Tests for ``ovnswap verify --backup`` and ``ovnswap convert``, with the real ovsdb-tool."""

import gzip
import json
import os
import subprocess

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.cluster.backups.backup_file import as_standalone
from harness.errors import BadInput, ExitCode
from tests.support.backups import create_backup, delete, insert, write_backup
from tests.support.cli import error_of, ovnswap
from tests.support.messages import numbers_in

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]
RETRIED = insert(1, "a"), insert(2, "retried"), insert(3, "retried"), insert(4, "b")


def verify(path):
    result = ovnswap("verify", "--backup", str(path), "-o", "json")
    return result.exit_code, [
        check["verdict"] for check in json.loads(result.stdout)["checks"] if check["id"] == "BACKUP"
    ]


def loaded_rows(path):
    query = '["OVN_Northbound",{"op":"select","table":"Address_Set","where":[],"columns":["_uuid","name"]}]'
    output = subprocess.run(["ovsdb-tool", "query", path, query], capture_output=True, check=True).stdout
    return {int(row["_uuid"][1][:8], 16): row["name"] for row in json.loads(output)[0]["rows"]}


def test_verify_checks_every_backup_below_directory_and_changes_nothing(tmp_path):
    write_backup(tmp_path / "backup-1" / "ovnnb_db.db", insert(1, "a"))
    write_backup(tmp_path / "backup-2" / "ovnnb_db.db", *RETRIED)
    create_backup(tmp_path / "node-ovnsb_db.db.20260101T000000Z.backup", "sb")
    write_backup(tmp_path / ".incomplete" / "ovnnb_db.db", *RETRIED)
    (tmp_path / "notes.txt").write_text("not a backup")
    before = {path: path.is_file() and path.read_bytes() for path in tmp_path.rglob("*")}
    exit_code, verdicts = verify(tmp_path)
    assert (exit_code, sorted(verdicts)) == (ExitCode.FAILED, ["ok", "refused", "warn"])
    assert {path: path.is_file() and path.read_bytes() for path in tmp_path.rglob("*")} == before


def test_verify_does_not_pass_without_backups_or_without_ovsdb_tool(tmp_path, monkeypatch):
    assert ovnswap("verify", "--backup", str(tmp_path)).exit_code == ExitCode.USAGE
    assert ovnswap("verify", "--backup", str(tmp_path / "missing")).exit_code == ExitCode.USAGE
    path = write_backup(tmp_path / "nb", insert(1, "a"))
    monkeypatch.setenv("PATH", str(tmp_path))
    assert ovnswap("verify", "--backup", str(path)).exit_code == ExitCode.USAGE


def test_killed_ovsdb_tool_is_not_mistaken_for_result(tmp_path, monkeypatch):
    path = write_backup(tmp_path / "nb", *RETRIED)
    (tmp_path / "ovsdb-tool").write_text("#!/bin/sh\nkill -9 $$\n")
    (tmp_path / "ovsdb-tool").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    assert ovnswap("convert", str(path), str(tmp_path / "new"), "--drop-overwritten").exit_code == ExitCode.USAGE
    assert not (tmp_path / "new").exists()


def test_convert_drops_first_attempt_and_keeps_retry(tmp_path):
    path = write_backup(tmp_path / "nb", *RETRIED, delete(1), delete(1), insert(5, "c"))
    assert ovnswap("convert", str(path), str(tmp_path / "new"), "--drop-overwritten").exit_code == ExitCode.OK
    assert loaded_rows(tmp_path / "new") == {3: "retried", 4: "b", 5: "c"}
    assert (tmp_path / "new").stat().st_mode & 0o777 == 0o600


def test_refusal_counts_lost_rows_and_offers_no_repair_that_would_not_work(tmp_path):
    """A gap has removed the insertion of row 7, so no dropped transaction makes its deletion valid."""
    path = write_backup(tmp_path / "nb", *RETRIED, delete(7))
    error = error_of(ovnswap("convert", str(path), str(tmp_path / "new"), "--drop-overwritten"), BadInput)
    assert numbers_in(error.seen)[-1] == 2
    assert error.todo == "use another backup"
    assert list(tmp_path.iterdir()) == [path]


def test_convert_never_overwrites_file(tmp_path):
    path, other = write_backup(tmp_path / "nb", *RETRIED), write_backup(tmp_path / "other", insert(1, "a"))
    before = path.read_bytes(), other.read_bytes()
    for target in (path, other, tmp_path, tmp_path / "missing" / "new"):
        assert ovnswap("convert", str(path), str(target), "--drop-overwritten").exit_code == ExitCode.USAGE
    assert (path.read_bytes(), other.read_bytes()) == before


def test_files_changed_in_transfer_are_refused(tmp_path):
    content = write_backup(tmp_path / "nb", insert(1, "a")).read_bytes()
    variants = b"", content[:-1], content + b"\n", content.replace(b"\n", b"\r\n"), gzip.compress(content)[:-1]
    for variant in (*variants, b"\xef\xbb\xbf" + content, content.decode().encode("utf-16")):
        (tmp_path / "nb").write_bytes(variant)
        assert verify(tmp_path / "nb") == (ExitCode.FAILED, ["refused"]), variant
        assert ovnswap("convert", str(tmp_path / "nb"), str(tmp_path / "new")).exit_code == ExitCode.USAGE


JSON_VALUES = st.recursive(
    st.none() | st.integers(0, 9) | st.text("a", max_size=1),
    lambda inner: (
        st.lists(inner, max_size=2) | st.dictionaries(st.sampled_from(["Address_Set", "name", "_date"]), inner)
    ),
    max_leaves=4,
)
NUMBERS = st.integers(1, 4)
TRANSACTIONS = st.builds(insert, NUMBERS, st.sampled_from("ab")) | st.builds(delete, NUMBERS) | JSON_VALUES


@given(st.lists(TRANSACTIONS, max_size=6), st.booleans())
def test_any_file_is_refused_or_converted_to_one_that_loads_completely(tmp_path_factory, transactions, has_schema):
    directory = tmp_path_factory.mktemp("any")
    path, new = write_backup(directory / "nb", *transactions), directory / "new"
    if not has_schema:
        path.write_bytes(as_standalone([{"name": "OVN_Northbound"}, *transactions]))
    assert verify(path)[0] in (ExitCode.OK, ExitCode.FAILED)
    result = ovnswap("convert", str(path), str(new), "--drop-overwritten")
    assert result.exit_code == (ExitCode.OK if new.exists() else ExitCode.USAGE), result.output
    if new.exists():
        with new.open("ab") as file:
            file.write(as_standalone([insert(99, "last")]))
        assert loaded_rows(new)[99] == "last"
