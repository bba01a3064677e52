"""Tests for the check of a running server's file, using the real ovsdb-tool."""

import hashlib
import os
import shutil
import subprocess
import uuid
from pathlib import Path

import pytest

from harness.cluster import Database
from harness.cluster.backups.backup_file import as_standalone
from harness.cluster.file_states import FileState
from harness.executors.kube.file_checks import CHECK_FILE_SCRIPT, check_file
from harness.executors.kube.pod_exec import ExecOutcome, ExecResult
from tests.support.raft_records import record

SB = Database.SB
TABLES = {"T": {"isRoot": True, "columns": {"a": {"type": "string"}}}}
pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]


def check(directory: Path, records: bytes, rows: int = 1, free_mib: int = 4096) -> FileState | None:
    """Create a file that ends with ``records``, and check it in a container with that much free memory."""
    table = {str(uuid.UUID(int=(number + 1) << 96)): {"a": "x" * 100} for number in range(rows)}
    schema, file = {"name": SB.schema, "version": "1.0.0", "tables": TABLES}, directory / SB.file
    (directory / "plain").write_bytes(as_standalone([schema, {"T": table}]))
    subprocess.run(["ovsdb-tool", "create-cluster", file, directory / "plain", "tcp:127.0.0.1:6644"], check=True)
    file.write_bytes(file.read_bytes() + records)
    (directory / "memory.max").write_text(f"{(1024 + free_mib) << 20}\n")
    (directory / "memory.current").write_text(f"{1024 << 20}\n")
    command = ["sh", "-c", CHECK_FILE_SCRIPT.replace("/sys/fs/cgroup", str(directory)), "sh", directory, SB.file]

    def run() -> ExecResult:
        process = subprocess.run(command, capture_output=True, check=False)
        outcome = ExecOutcome.NONZERO if process.returncode else ExecOutcome.DONE
        return ExecResult(outcome, process.returncode, process.stdout, process.stderr)

    problem = check_file(SB.file, run)
    return problem and problem.state


@pytest.mark.parametrize(
    ("records", "expected"),
    [
        (b"", None),
        (record(term=2, index=2), None),
        (record(term=2, index=2) + record(term=3, index=2), None),
        (record(term=2, index=5), FileState.DAMAGED),
        (record(term=2, index=2) + record(commit_index=9), FileState.DAMAGED),
        (record(term=2, index=2)[:-5], FileState.DAMAGED),
        (record(term=2, index=2).replace(b"term", b"trem"), FileState.DAMAGED),
    ],
    ids=["snapshot only", "entry", "overwritten entry", "gap", "commit index", "truncated", "wrong checksum"],
)
def test_check_file_classifies_records(tmp_path, records, expected):
    assert check(tmp_path, records) is expected


def test_file_is_unread_if_check_exceeds_free_memory(tmp_path):
    assert check(tmp_path, record(term=2, index=2), rows=40_000, free_mib=40) is FileState.UNREAD


def test_check_skips_loading_only_while_checksum_is_unchanged(tmp_path):
    assert check(tmp_path, record(term=2, index=2)) is None
    file, tool = tmp_path / SB.file, tmp_path / "bin" / "ovsdb-tool"
    tool.parent.mkdir()
    tool.write_text(f'#!/bin/sh\necho >>{tmp_path}/loads\nexec {shutil.which("ovsdb-tool")} "$@"\n')
    tool.chmod(0o755)
    environment = {"PATH": f"{tool.parent}:{os.environ['PATH']}"}

    def run(checksum):
        command = ["sh", "-c", CHECK_FILE_SCRIPT, "sh", tmp_path, SB.file, checksum]
        done = subprocess.run(command, capture_output=True, text=True, env=environment, check=False)
        return done.returncode, done.stdout.strip(), len((tmp_path / "loads").read_text())

    checksum = hashlib.sha256(file.read_bytes()).hexdigest()
    assert run("") == (0, checksum, 1)
    assert run(checksum) == (0, checksum, 1)
    file.write_bytes(file.read_bytes().replace(b'"index"', b'"indxe"'))
    assert run(checksum) == (1, "", 2)
