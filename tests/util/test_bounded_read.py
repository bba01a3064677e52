"""Oversized files are refused with exit code 2, before they are read."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.errors import BadInput, ExitCode
from harness.executors.sim import database_files
from harness.gate.controllers.controller import load_manifests
from harness.project.procedure_modules import parse_module
from harness.rehearsal import corpus
from harness.runner import journal
from harness.util.files import read_bounded, read_tail
from tests.support.cli import ovnswap


@pytest.fixture
def oversized(tmp_path: Path) -> Path:
    """A sparse file of 1 TiB, which no test machine can read into memory."""
    path = tmp_path / "ovnswap" / "kube-run" / "journal.jsonl"
    path.parent.mkdir(parents=True)
    path.touch()
    os.truncate(path, 2**40)
    return path


def test_read_bounded_accepts_file_at_limit(tmp_path: Path) -> None:
    (path := tmp_path / "file").write_bytes(b"1234")
    assert read_bounded(path, 4, "a file") == b"1234"
    with pytest.raises(BadInput):
        read_bounded(path, 3, "a file")


def test_read_bounded_refuses_endless_device() -> None:
    with pytest.raises(BadInput):
        read_bounded(Path("/dev/zero"), 4, "a file")


def test_read_tail_reads_only_end_of_file(oversized: Path) -> None:
    assert read_tail(oversized, 2) == "\0\0"


@pytest.mark.parametrize(
    "read",
    [journal.read, corpus.read, load_manifests, parse_module, lambda path: database_files.summarize_file(path, "3.1")],
)
def test_reader_refuses_oversized_file(read: Callable[[Path], object], oversized: Path) -> None:
    with pytest.raises(BadInput):
        read(oversized)


@pytest.mark.parametrize("command", ["history", "resume"])
def test_command_refuses_oversized_journal(command: str, oversized: Path) -> None:
    assert ovnswap(command, str(oversized)).exit_code == ExitCode.USAGE


@pytest.mark.parametrize("command", [("rehearse", "--as-is"), ("lint",)])
def test_command_refuses_oversized_script(command: tuple[str, ...], oversized: Path) -> None:
    with oversized.open("r+") as file:
        file.write("#!/bin/sh\n")
    script = oversized.rename(oversized.with_name("script.sh"))
    assert ovnswap(command[0], str(script), *command[1:]).exit_code == ExitCode.USAGE


def test_history_list_skips_oversized_journal(oversized: Path, tmp_path: Path) -> None:
    assert ovnswap("history", env={"XDG_STATE_HOME": str(tmp_path)}).exit_code == ExitCode.OK


def test_journal_counts_deeply_nested_line_as_invalid(tmp_path: Path) -> None:
    (path := tmp_path / "journal.jsonl").write_text("[" * 200_000 + '\n{"event": "run"}\n')
    assert journal.read(path) == ([{"event": "run"}], 1)
