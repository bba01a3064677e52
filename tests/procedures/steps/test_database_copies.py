"""Tests for the commands that copy a database out of its container through a temporary directory in /etc/ovn."""

import base64
import gzip
import os
import re
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path

import pytest

from harness.cluster import Database, names
from harness.executors.kube import ovsdb_commands
from tests.support.kept_rows import routes
from tests.support.kept_rows.servers import create_cluster, wait_until

NB = Database.NB
pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]


def manual_command(_file: Path) -> list[str]:
    return routes.printed_backup_command()


def plan_script_command(_file: Path) -> list[str]:
    return routes.plan_script_backup_command()


def kube_backend_command(file: Path) -> list[str]:
    arguments = f"/etc/ovn/{names.COPY_DIRECTORY}", str(file), NB.value, NB.schema
    return ["sh", "-c", ovsdb_commands._BACKUP_SCRIPT, "backup", *arguments]


@pytest.fixture
def file() -> Iterator[Path]:
    """The database file of a running server."""
    with tempfile.TemporaryDirectory() as directory:
        (server,) = create_cluster(Path(directory), members=1)
        with closing(server):
            wait_until(server.start().is_connected, "the server")
            yield server.file


def run(args: list[str], file: Path, **environment: str) -> subprocess.CompletedProcess[bytes]:
    local_args = [re.sub("/etc/ovn|/var/run/ovn", str(file.parent), arg) for arg in args]
    return subprocess.run(local_args, env={**os.environ, **environment}, capture_output=True, check=False, timeout=60)


@pytest.mark.parametrize("build_command", [manual_command, plan_script_command, kube_backend_command])
def test_copy_outputs_database_and_removes_temporary_files(
    build_command: Callable[[Path], list[str]], file: Path
) -> None:
    before = {path.name for path in file.parent.iterdir()}
    (file.parent / names.COPY_DIRECTORY).mkdir()  # Simulate the leftovers of a dropped connection.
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
    leftover = file.parent / names.COPY_DIRECTORY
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
    assert not (file.parent / names.COPY_DIRECTORY).exists()


@pytest.mark.parametrize(("multiple", "is_copied"), [(2.9, False), (3, True)])
def test_kube_backend_requires_three_times_file_size(file: Path, multiple: float, is_copied: bool) -> None:
    programs, free_kib = file.parent / "programs", int(multiple * file.stat().st_blocks / 2)
    programs.mkdir()
    (programs / "df").write_text(f'#!/bin/sh\n[ "$1" = -B ] || shift\necho $(({free_kib} / ${{2%K}}))\n')
    (programs / "df").chmod(0o755)
    result = run(kube_backend_command(file), file, PATH=f"{programs}:{os.environ['PATH']}")
    assert (result.returncode == 0) == is_copied
