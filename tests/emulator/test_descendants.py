"""Tests that a lab terminates the descendants of its command, and no other process."""

import os
import subprocess
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

from harness.emulator.workspace import create_marker, terminate_descendants
from tests.support.cli import start_process

CHILD = "sh -c 'echo $$; exec /bin/sleep 300'"


def is_running(pid: int) -> bool:
    with suppress(psutil.NoSuchProcess):
        return psutil.Process(pid).status() != psutil.STATUS_ZOMBIE
    return False


@pytest.mark.parametrize(
    "script",
    [
        pytest.param(f"env -i {CHILD}; true", id="clears-environment"),
        pytest.param(f"setsid {CHILD} &", id="daemon"),
        pytest.param(f"trap '' TERM HUP; {CHILD}; true", id="ignores-signals", marks=pytest.mark.slow),
    ],
)
def test_terminate_descendants_spares_other_lab(script: str) -> None:
    marker = create_marker()
    with (
        subprocess.Popen(["cat"], stdin=subprocess.PIPE, env={**os.environ, create_marker(): "1"}) as other,
        subprocess.Popen(["sh", "-c", script], stdout=subprocess.PIPE, env={**os.environ, marker: "1"}) as command,
    ):
        assert command.stdout is not None
        child = int(command.stdout.readline())
        assert is_running(child)
        assert terminate_descendants(command, marker, 2.0) == set()
        assert (is_running(child), is_running(other.pid)) == (False, True)


def test_terminate_descendants_finds_orphan_during_execve(tmp_path: Path) -> None:
    script = tmp_path / "again.sh"
    script.write_text('exec sh "$0"\n')  # This process spends much of its time in execve.
    with subprocess.Popen(["true"]) as finished_command:
        finished_command.wait()
    for _ in range(20):
        marker = create_marker()
        with subprocess.Popen(["sh", script], env={**os.environ, marker: "1"}) as orphan:
            terminate_descendants(finished_command, marker, 2.0)
            has_survived = is_running(orphan.pid)
            orphan.kill()
        assert not has_survived


@pytest.mark.slow
def test_lab_terminates_background_job_when_command_exits(tmp_path: Path) -> None:
    with start_process("lab", "--", "sh", "-c", "/bin/sleep 300 & echo $!; exit 9", state=tmp_path) as lab:
        assert lab.stdout is not None
        child = int(lab.stdout.readline())
        assert lab.wait(120) == 9
    assert not is_running(child)
