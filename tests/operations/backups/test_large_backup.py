"""Tests for backup and restore with the real ovsdb-tool, in a container that lacks memory or gzip."""

import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.cluster import Database
from harness.cluster.backups import backup_file
from harness.executors.kube import ovsdb_commands, pod_exec
from harness.executors.kube.pod_exec import ContainerRef, ExecOutcome, ExecResult

NB = Database.NB
CONTAINER_REF = ContainerRef("kube-system", "ovn-central-1", "ovn-central")
PROGRAMS = "sh awk base64 cat cut df du grep gzip gunzip head mkdir mv ovsdb-tool rm sed sha256sum tail truncate wc"
pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]


@dataclass
class Container:
    """Runs the commands of an exec on this machine, with ``root`` as /etc/ovn and as the cgroup."""

    root: Path

    def run(self, _api, _place, command, _timeout, stdin=b"") -> ExecResult:
        args = [arg.replace("/etc/ovn", str(self.root)).replace("/sys/fs/cgroup", str(self.root)) for arg in command]
        result = subprocess.run(args, input=stdin, capture_output=True, env={"PATH": f"{self.root}/bin"}, check=False)
        return ExecResult(
            ExecOutcome.NONZERO if result.returncode else ExecOutcome.DONE,
            result.returncode,
            result.stdout,
            result.stderr,
        )

    def remove(self, *programs: str) -> None:
        for program in programs:
            (self.root / "bin" / program).unlink(missing_ok=True)

    def install(self, program: str, script: str) -> None:
        self.remove(program)
        (self.root / "bin" / program).write_text(f"#!/bin/sh\n{script}\n")
        (self.root / "bin" / program).chmod(0o755)

    def exhaust_memory(self) -> None:
        (self.root / "memory.max").write_text(f"{1 << 30}\n")
        (self.root / "memory.current").write_text(f"{(1 << 30) - 8192}\n")


@pytest.fixture
def container(tmp_path, monkeypatch) -> Container:
    instance = Container(tmp_path / "container")
    (instance.root / "bin").mkdir(parents=True)
    for program in PROGRAMS.split():
        (instance.root / "bin" / program).symlink_to(shutil.which(program))
    (tmp_path / "plain").write_bytes(
        backup_file.as_standalone(
            [
                {
                    "name": NB.schema,
                    "version": "1.0.0",
                    "tables": {"T": {"isRoot": True, "columns": {"a": {"type": "string"}}}},
                },
                {"T": {"11111111-1111-4111-8111-111111111111": {}}},
            ]
        )
    )
    command = ["ovsdb-tool", "create-cluster", instance.root / NB.file, tmp_path / "plain", "tcp:127.0.0.1:6643"]
    subprocess.run(command, check=True, capture_output=True)
    monkeypatch.setattr(pod_exec, "run", instance.run)
    return instance


@pytest.mark.parametrize(
    "handicap",
    [
        Container.exhaust_memory,
        lambda container: container.install("ovsdb-tool", "exit 134"),
        lambda container: container.remove("gzip"),
    ],
    ids=["low memory", "conversion aborts", "no gzip"],
)
def test_backup_is_standalone_database_despite_container_resource_limits(container, tmp_path, handicap):
    handicap(container)
    reply = ovsdb_commands.backup(None, CONTAINER_REF, NB, tmp_path / "backup")
    assert reply.ok, reply.text
    assert backup_file.count_rows(tmp_path / "backup") == 1
    assert (tmp_path / "backup").stat().st_mode & 0o777 == 0o600


def test_backup_keeps_raft_file_without_torn_record_if_it_cannot_be_converted(container, tmp_path, monkeypatch):
    container.exhaust_memory()
    content, warnings = (container.root / NB.file).read_bytes(), list[str]()
    (container.root / NB.file).write_bytes(content + content[:100])
    monkeypatch.setenv("PATH", str(tmp_path / "empty"))
    assert ovsdb_commands.backup(SimpleNamespace(notify=warnings.append), CONTAINER_REF, NB, tmp_path / "backup").ok
    assert (tmp_path / "backup").read_bytes() == content
    assert len(warnings) == 1


def test_backup_fails_if_clustered_file_is_read_partially(container, tmp_path):
    container.exhaust_memory()
    container.install("head", f'exec {shutil.which("head")} -c 100 "$3"')
    assert not ovsdb_commands.backup(None, CONTAINER_REF, NB, tmp_path / "backup").ok
    assert not (tmp_path / "backup").exists()


@pytest.mark.parametrize("missing", [(), ("gzip", "gunzip")], ids=["gzip", "no gzip"])
def test_restore_delivers_backup_to_ovsdb_client(container, tmp_path, missing):
    container.remove(*missing)
    container.install("ovsdb-client", f"cat >>{tmp_path}/received")
    reply = ovsdb_commands.restore(None, CONTAINER_REF, NB, tmp_path / "plain")
    assert reply.ok, reply.text
    assert (tmp_path / "received").read_bytes() == (tmp_path / "plain").read_bytes()


@pytest.mark.parametrize(("code", "has_status"), [(2, True), (1, False), (142, False)])
def test_status_query_fails_if_storage_query_gets_no_response(container, code, has_status):
    """An old server rejects the storage query with exit code 2."""
    container.install("ovn-appctl", f'[ "$5" = cluster/status ] || exit {code}')
    command = ["sh", "-c", ovsdb_commands._STATUS_SCRIPT, "status", "1", NB.control, NB.schema, f"/etc/ovn/{NB.file}"]
    assert container.run(None, CONTAINER_REF, command, 0).ok == has_status
