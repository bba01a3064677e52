"""Tests that reports and the files of printed backup commands are readable only by their owner."""

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.cluster import Database
from harness.procedures import steps
from harness.procedures.diagnosis import advice_commands
from tests.support.cli import ovnswap
from tests.support.views import healthy, names_of

NODE = names_of(3)[1]
KUBECTL = 'kubectl() { if [ "$1" = cp ]; then for last; do :; done; echo rows >"$last"; else echo rows; fi; }'


@pytest.fixture(autouse=True)
def permissive_umask(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.chdir(tmp_path)
    previous = os.umask(0o002)
    yield
    os.umask(previous)


def read_mode(path: Path) -> int:
    return path.stat().st_mode & 0o777


def print_backups() -> list[str]:
    view = healthy(3).view()
    backups = (steps.Backup(Database.SB), steps.Backup(Database.NB, NODE))
    return [*(step.commands(view)[0] for step in backups), advice_commands.save_file(view, Database.SB, NODE)]


@pytest.mark.parametrize("command", print_backups(), ids=["leader", "member", "raw file"])
def test_printed_backup_is_private_and_keeps_umask_of_shell(command: str) -> None:
    subprocess.run(["sh", "-ec", f"{KUBECTL}\n{command}\n: >later"], check=True)
    (backup,) = Path().glob("*_db.db*")
    assert (backup.read_text(), read_mode(backup), read_mode(Path("later"))) == ("rows\n", 0o600, 0o664)


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    [
        ("rehearse", "remove", "kube-ovn-control-plane2", "--faults", "lost-answer"),
        ("gate", "guarded:remove", "--members", "3", "--replays", "0"),
    ],
    ids=lambda command: command[0],
)
def test_report_directory_is_private(command: tuple[str, ...]) -> None:
    ovnswap(*command, "--runs", "1", "--jobs", "1", "--report", "out")
    assert (read_mode(Path("out")), {read_mode(path) for path in Path("out").iterdir()}) == (0o700, {0o600})


@pytest.mark.slow
def test_report_of_run_is_private_but_output_file_follows_umask() -> None:
    ovnswap("apply", "remove", "kube-ovn-control-plane2", "--backend", "sim", "--report", "run.html", "-f", "run.txt")
    assert (read_mode(Path("run.html")), read_mode(Path("run.txt"))) == (0o600, 0o664)
