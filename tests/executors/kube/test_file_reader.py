"""Tests for the script that reads database files, using the real ovsdb-tool."""

import subprocess
import uuid
from pathlib import Path

import pytest

from harness.cluster import Database, DatabaseCopy
from harness.cluster.backups.backup_file import as_standalone
from harness.cluster.file_states import FileState
from harness.executors.kube.file_checks import READ_FILES_SCRIPT, parse_readings
from harness.executors.kube.pod_exec import ExecOutcome, ExecResult
from tests.support.raft_records import LEFT_NOTE

SB = Database.SB
SCHEMA = {
    "name": SB.schema,
    "version": "1.0.0",
    "tables": {"T": {"isRoot": True, "columns": {"a": {"type": "string"}}}},
}
pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]


def create(directory: Path, rows: int = 1) -> Path:
    table = {str(uuid.UUID(int=(number + 1) << 96)): {"a": "x" * 100} for number in range(rows)}
    (directory / "plain").write_bytes(as_standalone([SCHEMA, {"T": table}]))
    command = ["ovsdb-tool", "create-cluster", directory / SB.file, directory / "plain", "tcp:127.0.0.1:6644"]
    subprocess.run(command, check=True, capture_output=True)
    return directory / SB.file


def read_file(directory: Path, free_mib: int = 4096) -> list[object]:
    """Return the readings of sb's file in a container with that much free memory."""
    (directory / "memory.max").write_text(f"{(1024 + free_mib) << 20}\n")
    (directory / "memory.current").write_text(f"{1024 << 20}\n")
    script = READ_FILES_SCRIPT.replace("/sys/fs/cgroup", str(directory))
    process = subprocess.run(["sh", "-c", script, "sh", directory, SB.file], capture_output=True, check=True)
    result = ExecResult(ExecOutcome.DONE, 0, process.stdout, process.stderr)
    return list(parse_readings([SB.file], result, FileState.UNREAD)[SB.file])


def read(directory: Path, free_mib: int = 4096) -> list[object]:
    """Return the readings of sb's file, as states and ``"copy"``."""
    readings = read_file(directory, free_mib)
    return ["copy" if isinstance(reading, DatabaseCopy) else reading.state for reading in readings]


@pytest.mark.unsampled
@pytest.mark.parametrize("has_left", [True, False])
def test_reading_shows_whether_server_has_left(tmp_path, has_left):
    path = create(tmp_path)
    if has_left:
        path.write_bytes(path.read_bytes() + LEFT_NOTE)
    assert [copy.has_left for copy in read_file(tmp_path)] == [has_left]


def test_file_is_marked_unread_if_it_exceeds_free_memory(tmp_path):
    create(tmp_path, rows=40_000)
    assert read(tmp_path) == ["copy"]
    assert read(tmp_path, free_mib=40) == [FileState.UNREAD]


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (lambda content: b"", [FileState.DAMAGED]),
        (lambda content: b"not a database\n", [FileState.DAMAGED]),
        (lambda content: content[:200], [FileState.DAMAGED]),
        (lambda content: content.replace(b"xxx", b"yyy"), [FileState.DAMAGED]),
        (lambda content: content + content[:100], [FileState.DAMAGED, "copy"]),
        (lambda content: content + bytes(50), [FileState.DAMAGED, "copy"]),
    ],
    ids=["empty", "garbage", "truncated header", "wrong checksum", "torn last record", "trailing zeros"],
)
def test_damaged_file_keeps_records_before_damage(tmp_path, change, expected):
    file = create(tmp_path)
    file.write_bytes(change(file.read_bytes()))
    assert read(tmp_path) == expected


def test_file_is_marked_unread_after_io_error(tmp_path):
    (tmp_path / SB.file).mkdir()
    assert read(tmp_path) == [FileState.UNREAD]


def test_file_of_server_that_never_joined_has_no_data(tmp_path):
    command = ["ovsdb-tool", "join-cluster", tmp_path / SB.file, SB.schema, "tcp:127.0.0.1:1", "tcp:127.0.0.2:1"]
    subprocess.run(command, check=True, capture_output=True)
    assert read(tmp_path) == []
