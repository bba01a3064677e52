"""Tests for a running server whose file kube-ovn-monitor has replaced with a standalone copy."""

import socket
import subprocess
from pathlib import Path

import pytest

from harness.cluster import Database
from harness.executors.kube import ovsdb_commands

pytestmark = pytest.mark.slow

NB = Database.NB
SCHEMA = "/usr/share/ovn/ovn-nb.ovsschema"


def run(*args: object) -> subprocess.CompletedProcess[str]:
    return subprocess.run([*map(str, args)], capture_output=True, text=True, check=False, timeout=60)


@pytest.mark.usefixtures("real_ovsdb")
def test_storage_status_detects_file_replaced_by_standalone_copy_until_compaction(tmp_path: Path) -> None:
    file, control, pid = (tmp_path / name for name in (NB.file, "ctl", "pid"))
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        address = f"tcp:127.0.0.1:{free.getsockname()[1]}"
    assert run("ovsdb-tool", "create-cluster", file, SCHEMA, address).returncode == 0
    started = run("ovsdb-server", "--detach", "--no-chdir", f"--pidfile={pid}", f"--unixctl={control}", file)
    assert started.returncode == 0, started.stderr

    def storage_status() -> str:
        """Run the kube backend's status script and return its last line."""
        result = run("sh", "-c", ovsdb_commands._STATUS_SCRIPT, "status", 10, control, NB.schema, file)
        assert "Role: leader" in result.stdout
        return result.stdout.splitlines()[-2]  # The last line is the free disk space.

    try:
        assert storage_status() == "status: ok"
        copy = tmp_path / "copy"  # Replace the file as restore-ovn-nb-db.sh does.
        assert run("ovsdb-tool", "cluster-to-standalone", copy, file).returncode == 0
        copy.rename(file)
        assert storage_status() == f"status: {file} is standalone"
        assert run("ovs-appctl", "-t", control, "ovsdb-server/compact", NB.schema).returncode == 0
        assert storage_status() == "status: ok"
        assert run("ovsdb-tool", "db-is-clustered", file).returncode == 0
    finally:
        run("ovs-appctl", "-t", control, "exit")
