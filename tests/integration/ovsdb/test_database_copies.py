"""Tests for the commands that copy a database out of its container through a temporary directory in /etc/ovn."""

from __future__ import annotations

import base64
import gzip
import os
import re
import shlex
import subprocess
from collections.abc import Callable
from importlib import resources
from pathlib import Path

import pytest

from harness.cluster import Database
from harness.executors.kube import ovsdb_commands
from harness.procedures.steps import command_lines as lines
from tests.support.views import healthy

NB = Database.NB
pytestmark = pytest.mark.usefixtures("real_ovsdb")


def manual_command(_file: Path) -> list[str]:
    """Return the part of a plan's manual backup command that runs in the container (after ``--``)."""
    line = lines.copy_database_out(healthy(3).view(), "pod", NB, "backup")
    return shlex.split(line.partition(" -- ")[2].rpartition(" >")[0])


def plan_script_command(file: Path) -> list[str]:
    text = resources.files("harness.report").joinpath("plan_functions.sh").read_text(encoding="utf-8")
    script = re.search(r"copy='(cd /etc/ovn.*?)'\n", text, re.DOTALL)
    assert script is not None
    return ["sh", "-c", script[1], str(file)]


def kube_backend_command(file: Path) -> list[str]:
    return ["sh", "-c", ovsdb_commands._BACKUP_SCRIPT, "backup", f"/etc/ovn/{lines.COPY_DIRECTORY}", str(file)]


@pytest.fixture
def file(tmp_path: Path) -> Path:
    path = tmp_path / NB.file
    command = ["ovsdb-tool", "create-cluster", path, "/usr/share/ovn/ovn-nb.ovsschema", "tcp:127.0.0.1:6643"]
    subprocess.run(command, check=True, capture_output=True)
    return path


def run(args: list[str], file: Path, **environment: str) -> subprocess.CompletedProcess[bytes]:
    local_args = [arg.replace("/etc/ovn", str(file.parent)) for arg in args]
    return subprocess.run(local_args, env={**os.environ, **environment}, capture_output=True, check=False, timeout=60)


@pytest.mark.parametrize("build_command", [manual_command, plan_script_command, kube_backend_command])
def test_copy_outputs_database_and_removes_temporary_files(
    build_command: Callable[[Path], list[str]], file: Path
) -> None:
    (file.parent / lines.COPY_DIRECTORY).mkdir()  # Simulate the leftovers of a dropped connection.
    before = {file.name, f".{file.name}.~lock~"}
    result = run(build_command(file), file)
    assert result.returncode == 0, result.stderr
    content = (
        gzip.decompress(base64.b64decode(result.stdout.partition(b"\n")[2]))
        if build_command is kube_backend_command
        else result.stdout
    )
    assert content.startswith(b"OVSDB JSON")
    assert {path.name for path in file.parent.iterdir()} == before


@pytest.mark.parametrize("build_command", [manual_command, plan_script_command, kube_backend_command])
def test_interrupted_copy_does_not_block_next_copy(build_command: Callable[[Path], list[str]], file: Path) -> None:
    """The start script removes the execute bit from the leftover directory.

    Without CAP_DAC_OVERRIDE, that also blocks root.
    """
    leftover = file.parent / lines.COPY_DIRECTORY
    leftover.mkdir()
    (leftover / "db").touch()
    leftover.chmod(0o600)
    unprivileged = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.getuid() == 0 else []
    output = run([*unprivileged, *build_command(file)], file).stdout
    if build_command is kube_backend_command:
        output = gzip.decompress(base64.b64decode(output.partition(b"\n")[2]))
    assert output.startswith(b"OVSDB JSON")


def test_concurrent_backups_write_to_different_files(file: Path) -> None:
    """With a shared name, one backup could send the partially written file of another."""
    programs = file.parent / "programs"
    programs.mkdir()
    (programs / "ovsdb-tool").write_text('#!/bin/sh\necho "$2"; exit 1\n', encoding="utf-8")
    (programs / "ovsdb-tool").chmod(0o755)
    targets = {run(kube_backend_command(file), file, PATH=f"{programs}:{os.environ['PATH']}").stdout for _ in range(2)}
    assert len(targets) == 2


@pytest.mark.parametrize("build_command", [manual_command, plan_script_command, kube_backend_command])
def test_copy_is_refused_if_disk_space_is_low(build_command: Callable[[Path], list[str]], file: Path) -> None:
    """A full disk would stop the server from participating in Raft."""
    programs = file.parent / "programs"
    programs.mkdir()
    (programs / "df").write_text("#!/bin/sh\necho Avail; echo 1\n", encoding="utf-8")
    (programs / "df").chmod(0o755)
    result = run(build_command(file), file, PATH=f"{programs}:{os.environ['PATH']}")
    assert result.returncode == 1
    assert re.search(rb"(no room|not enough disk space) for a copy", result.stderr)
    assert not result.stdout
    assert not (file.parent / lines.COPY_DIRECTORY).exists()
