"""Tests for the script that bootstraps a new cluster from a member's file, using the real ovsdb-tool."""

import os
import shutil
import socket
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest

from harness.cluster import Database
from harness.cluster.backups.scripts import STAGE
from harness.cluster.database_copy import LAST_COPY
from harness.executors.kube.node_directory import BOOTSTRAP_SCRIPT
from harness.procedures.steps import FoundCluster
from tests.support.kept_rows.servers import wait_until
from tests.support.views import healthy

pytestmark = pytest.mark.slow

NB = Database.NB
SCHEMA = "/usr/share/ovn/ovn-nb.ovsschema"


def ovsdb_tool(*args: object) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["ovsdb-tool", *map(str, args)], capture_output=True, text=True, check=False)


def create_member_file(directory: Path) -> Path:
    """Create a member's database file and a saved Raft header in ``directory``."""
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        address = f"tcp:127.0.0.1:{free.getsockname()[1]}"
    file = directory / NB.file
    assert ovsdb_tool("create-cluster", file, SCHEMA, address).returncode == 0
    (directory / NB.header).write_text("old")
    return file


def run_bootstrap_script(directory: Path, source: str = NB.file) -> subprocess.CompletedProcess[str]:
    """Run the bootstrap script that the kube backend runs on a node."""
    arguments = (directory, NB.file, NB.header, LAST_COPY, "1", source, "127.0.0.1")
    return subprocess.run(
        ["sh", "-c", BOOTSTRAP_SCRIPT, "sh", *map(str, arguments)], capture_output=True, text=True, check=False
    )


def run_manual_command(directory: Path, source: str = "", **environment: str) -> subprocess.CompletedProcess[str]:
    """Run the command that a plan prints for the operator to run on the node."""
    (line,) = FoundCluster(NB, "master1", "127.0.0.1", str(directory), source).commands(healthy(3).view())
    command = line.partition("  # ")[0]
    return subprocess.run(
        ["/bin/sh", "-c", command], env={**os.environ, **environment}, capture_output=True, text=True, check=False
    )


@pytest.mark.usefixtures("real_ovsdb")
def test_bootstrapped_file_passes_check_cluster(tmp_path: Path) -> None:
    """Kube-OVN's start script replaces any file that fails check-cluster, and a newly created file fails it."""
    file = create_member_file(tmp_path)
    assert "all logs are empty" in ovsdb_tool("check-cluster", file).stderr
    old, id_before = file.read_bytes(), ovsdb_tool("db-cid", file).stdout
    result = run_bootstrap_script(tmp_path)
    assert result.returncode == 0, result.stderr
    cluster_id, kept_name = result.stdout.split()
    assert cluster_id == ovsdb_tool("db-cid", file).stdout.strip()
    assert (tmp_path / kept_name).read_bytes() == old
    assert ovsdb_tool("check-cluster", file).returncode == 0
    assert ovsdb_tool("db-cid", file).stdout not in ("", id_before)


@pytest.mark.usefixtures("real_ovsdb")
def test_bootstrap_drops_torn_last_record_and_preserves_unreadable_file(tmp_path: Path) -> None:
    file = create_member_file(tmp_path)
    assert run_bootstrap_script(tmp_path).returncode == 0, (
        "the first bootstrap must succeed, so that the file has log records"
    )
    content = file.read_bytes()
    file.write_bytes(content[:-5])
    result = run_bootstrap_script(tmp_path)
    assert result.returncode == 0, result.stderr
    assert ovsdb_tool("check-cluster", file).returncode == 0
    file.write_bytes(b"OVSDB CLUSTER no file")
    broken = run_bootstrap_script(tmp_path)
    assert broken.returncode != 0
    assert file.read_bytes() == b"OVSDB CLUSTER no file"
    assert not [name for name in tmp_path.iterdir() if name.suffix in (".standalone", ".new", ".whole")]


@pytest.mark.usefixtures("real_ovsdb")
def test_manual_bootstrap_command_keeps_old_file_and_removes_header(tmp_path: Path) -> None:
    file = create_member_file(tmp_path)
    (tmp_path / f"{NB.file}.standalone").write_text("left by a first try that failed")
    old = file.read_bytes()
    result = run_manual_command(tmp_path)
    assert result.returncode == 0, result.stderr
    (kept,) = tmp_path.glob(f"{NB.file}{LAST_COPY}*")
    assert kept.read_bytes() == old
    assert ovsdb_tool("check-cluster", file).returncode == 0
    assert not (tmp_path / NB.header).exists()


@pytest.mark.usefixtures("real_ovsdb")
def test_manual_bootstrap_command_changes_nothing_if_ovsdb_tool_is_missing(tmp_path: Path) -> None:
    file = create_member_file(tmp_path)
    old = file.read_bytes()
    (tmp_path / "bin").mkdir()
    for name in ("rm", "mv", "ln", "date", "cut", "sleep"):
        (tmp_path / "bin" / name).symlink_to(f"/bin/{name}")
    assert run_manual_command(tmp_path, PATH=str(tmp_path / "bin")).returncode != 0
    assert file.read_bytes() == old
    assert (tmp_path / NB.header).read_text() == "old"


@contextmanager
def serve(file: Path):
    """Run a server on ``file``, and yield a function that sends it a control command."""
    control = file.with_name("control")
    options = ("--detach", "--no-chdir", f"--pidfile={control}.pid", f"--unixctl={control}")
    subprocess.run(["ovsdb-server", *options, file], check=True)

    def appctl(*command: str) -> str:
        return subprocess.check_output(["ovs-appctl", "-t", control, *command], text=True)

    try:
        yield appctl
    finally:
        appctl("exit")


def wait_for_timer(appctl, timer: int) -> None:
    wait_until(lambda: f"Election timer: {timer}\n" in appctl("cluster/status", NB.schema), "the timer")


def stage(directory: Path) -> str:
    assert ovsdb_tool("create", directory / "backup", SCHEMA).returncode == 0
    content = (directory / "backup").read_bytes()
    subprocess.run(
        ["sh", "-c", STAGE, "sh", directory, NB.file, "staged", str(len(content))], input=content, check=True
    )
    return "staged"


def wrap_program(directory: Path, monkeypatch, name: str, before: str) -> None:
    """Make the scripts run the shell command ``before`` ahead of each call of the program ``name``."""
    (directory / name).write_text(f'#!/bin/sh\n{before}\nexec {shutil.which(name)} "$@"\n')
    (directory / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(directory), prepend=":")


@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.parametrize("bootstrap", [run_bootstrap_script, run_manual_command])
@pytest.mark.parametrize(
    ("case", "expected"), [("log", 1500), ("snapshot", 1500), ("recovery", 1500), ("default", 1000), ("old OVS", 1000)]
)
def test_bootstrap_keeps_election_timer(tmp_path, monkeypatch, bootstrap, case, expected):
    file, source = create_member_file(tmp_path), NB.file
    with serve(file) as appctl:
        for timer in () if case == "default" else (2000, 1500):
            appctl("cluster/change-election-timer", NB.schema, str(timer))
            wait_for_timer(appctl, timer)
        if case == "snapshot":
            appctl("ovsdb-server/compact", NB.schema)
    if case == "old OVS":
        wrap_program(tmp_path, monkeypatch, "ovsdb-tool", "case $1 in --help) exit 0 ;; --election*) exit 1 ;; esac")
    if case != "recovery":
        source = stage(tmp_path)
        file.unlink()
    result = bootstrap(tmp_path, source)
    assert result.returncode == 0, result.stderr
    assert ovsdb_tool("check-cluster", file).returncode == 0
    with serve(file) as appctl:
        wait_for_timer(appctl, expected)


@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.parametrize("bootstrap", [run_bootstrap_script, run_manual_command])
def test_bootstrap_never_leaves_node_without_file(tmp_path, monkeypatch, bootstrap):
    file = create_member_file(tmp_path)
    old, source = file.read_bytes(), stage(tmp_path)
    wrap_program(tmp_path, monkeypatch, "mv", f"[ -e {file} ] || exit 1")
    assert bootstrap(tmp_path, source).returncode == 0
    (kept,) = tmp_path.glob(f"{NB.file}.aside-*")
    assert kept.read_bytes() == old != file.read_bytes()
