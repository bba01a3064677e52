"""Oversized files are refused with exit code 2, before they are read."""

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.cli.change_output import read_receipt
from harness.errors import BadInput, ExitCode, build_nesting_error
from harness.executors.sim import database_files
from harness.gate.baselines.approvals import read_approvals
from harness.gate.controllers.controller import load_manifests
from harness.operations.replan import read_receipt_file
from harness.project.procedure_modules import parse_module
from harness.rehearsal import corpus
from harness.runner import journal
from harness.util import limits
from harness.util.files import read_bounded
from harness.util.limits import SizeLimit
from tests.support.cli import error_of, ovnswap
from tests.support.messages import mentions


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
    assert read_bounded(path, SizeLimit("a file", 4, "shorten it")) == b"1234"
    with pytest.raises(BadInput):
        read_bounded(path, SizeLimit("a file", 3, "shorten it"))


def test_read_bounded_refuses_endless_device() -> None:
    with pytest.raises(BadInput):
        read_bounded(Path("/dev/zero"), SizeLimit("a file", 4, "shorten it"))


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


@pytest.mark.parametrize(
    ("command", "limit"),
    [
        (("status",), limits.CLUSTER_FILE),
        (("check",), limits.PLAN),
        (("history",), limits.JOURNAL),
    ],
    ids=lambda value: value[0],
)
def test_refusal_has_limit_and_advice_of_input(command: tuple[str, ...], limit: SizeLimit, oversized: Path) -> None:
    error = error_of(ovnswap(*command, str(oversized.rename(oversized.with_suffix(".json")))), BadInput)

    assert mentions(error, limit.kind, limits.format_size(limit.size))
    assert error.todo == limit.advice


@pytest.mark.parametrize("read", [read_receipt, read_receipt_file])
def test_oversized_receipt_gets_advice_about_receipts(read: Callable[[Path], str], oversized: Path) -> None:
    with pytest.raises(BadInput) as raised:
        read(oversized)

    assert raised.value.todo == limits.RECEIPT.advice


def test_oversized_approvals_are_refused_instead_of_truncated(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("gate-approvals.txt").write_text(f"{'#' * limits.APPROVALS.size}\n0123456789abcdef planned outage\n")

    with pytest.raises(BadInput, match=limits.APPROVALS.kind):
        read_approvals()


@pytest.mark.parametrize(
    ("arguments", "start"),
    [(("check", "deep.json"), '{"steps": '), (("gate", "absent:remove", "--config", "deep.toml"), "members = ")],
)
def test_refusal_names_deep_nesting(arguments: tuple[str, ...], start: str, tmp_path: Path) -> None:
    (path := tmp_path / arguments[-1]).write_text(start + "[" * 1_000_000)

    assert error_of(ovnswap(*arguments[:-1], str(path))).why == build_nesting_error(path.name).why
