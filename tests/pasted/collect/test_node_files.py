"""Tests for node-files.sh, run in a real shell on files from the real ovsdb-tool."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest

from harness.cluster import NodeFiles
from harness.cluster.file_states import FileSource, FileState
from harness.errors import BadInput
from harness.pasted.collect import node_script
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures.recover import recover
from tests.support.pasted.node_output import add_checksum
from tests.support.raft_records import LEFT_NOTE

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]
PODS = """$ kubectl -n kube-system get pod -o wide
NAME                     READY   STATUS             RESTARTS   AGE   IP          NODE
ovn-central-5d4b8-k2x7p  0/1     CrashLoopBackOff   7          9d    192.0.2.11  alpha
ovn-central-5d4b8-m9q4z  0/1     CrashLoopBackOff   7          9d    192.0.2.12  beta
"""
SCHEMA = {"name": "OVN_Northbound", "version": "1.0.0", "tables": {"T": {"columns": {"c": {"type": "string"}}}}}
BETA = {"hostname": "echo localhost", "ip": "echo '    inet 192.0.2.12/24 scope global eth0'"}


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    """Return a directory with an intact nb file, an sb file with a damaged end, and a backup without any record."""
    directory = tmp_path / "ovn"
    directory.mkdir()
    (tmp_path / "schema").write_text(json.dumps(SCHEMA))
    for name in ("ovnnb_db.db", "ovnsb_db.db"):
        command = ["ovsdb-tool", "create-cluster", directory / name, tmp_path / "schema", "tcp:192.0.2.12:6643"]
        subprocess.run(command, check=True)
    with (directory / "ovnsb_db.db").open("ab") as file:
        file.write(bytes(9))
    (directory / "ovnsb_db.db.backup-1").write_bytes(bytes(512))
    return directory


def run_script(directory: Path, programs: dict[str, str]) -> str:
    """Run the script with only basic tools and the shell commands in ``programs`` in PATH."""
    bins = directory.parent / "bin"
    bins.mkdir()
    for name in ("sh", "grep", "tail", "sed", "ls", "cat", "awk", "sha256sum", "tr", "wc"):
        (bins / name).symlink_to(str(shutil.which(name)))
    for name, text in programs.items():
        (bins / name).write_text(f"#!/bin/sh\n{text}\n")
        (bins / name).chmod(0o755)
    command, env = [bins / "sh", "-s", directory], {"PATH": str(bins)}
    return subprocess.run(command, input=node_script(), env=env, capture_output=True, text=True, check=True).stdout


def read_files(output: str) -> NodeFiles:
    cluster = read_cluster([Text("input", f"{PODS}$ ssh beta sudo sh -s <node-files.sh\n{output}")])
    assert not cluster.view.remarks
    return (cluster.files or {})["beta"]


@pytest.mark.parametrize("on_host", [True, False], ids=["tool on the node", "tool in a container"])
def test_script_describes_intact_and_damaged_files(on_host: bool, directory: Path) -> None:
    tool = shutil.which("ovsdb-tool")
    in_container = {"pgrep": "echo 42", "nsenter": f'shift 4; exec {tool} "$@"'}
    before = {path: path.read_bytes() for path in directory.iterdir()}
    files = read_files(run_script(directory, BETA | ({"ovsdb-tool": f'exec {tool} "$@"'} if on_host else in_container)))
    assert [(copy.name, copy.index, copy.members[0][1]) for copy in files.copies] == [
        ("ovnnb_db.db", 1, "192.0.2.12"),
        ("ovnsb_db.db", 1, "192.0.2.12"),
    ]
    assert files.source is FileSource.VERIFIED
    problems = {problem.name: problem.state for problem in files.problems}
    assert problems == dict.fromkeys(("ovnsb_db.db", "ovnsb_db.db.backup-1"), FileState.DAMAGED)
    assert {path: path.read_bytes() for path in directory.iterdir()} == before


@pytest.mark.parametrize(("suffix", "is_zero_tail"), [(b"", True), (b"x", False), (b"\n", False)])
def test_script_reports_zero_tail_only_if_nothing_follows_zeros(
    suffix: bytes, is_zero_tail: bool, directory: Path
) -> None:
    with (directory / "ovnsb_db.db").open("ab") as file:
        file.write(bytes(4096) + suffix)
    files = read_files(run_script(directory, BETA | {"ovsdb-tool": f'exec {shutil.which("ovsdb-tool")} "$@"'}))
    problems = {problem.name: problem.is_zero_tail for problem in files.problems}
    assert problems == {"ovnsb_db.db": is_zero_tail, "ovnsb_db.db.backup-1": False}


def test_script_shows_which_server_has_left(directory: Path) -> None:
    with (directory / "ovnnb_db.db").open("ab") as file:
        file.write(LEFT_NOTE)
    files = read_files(run_script(directory, BETA | {"ovsdb-tool": f'exec {shutil.which("ovsdb-tool")} "$@"'}))
    assert files.source is FileSource.VERIFIED
    assert {copy.name: copy.has_left for copy in files.copies} == {"ovnnb_db.db": True, "ovnsb_db.db": False}


def test_files_are_unread_without_ovsdb_tool(directory: Path) -> None:
    files = read_files(run_script(directory, BETA | {"pgrep": "exit 1"}))
    assert [problem.state for problem in files.problems] == [FileState.UNREAD] * 3


def test_missing_directory_is_unread_instead_of_empty(tmp_path: Path) -> None:
    files = read_files(run_script(tmp_path / "absent", BETA))
    assert (files.names, [problem.state for problem in files.problems]) == (None, [FileState.UNREAD])


def test_truncated_output_and_output_from_unknown_machine_are_rejected(directory: Path) -> None:
    output = run_script(directory, BETA | {"pgrep": "exit 1"})
    for text in (output[: output.index("== ovnsb")], add_checksum(output.replace("192.0.2.12", "192.0.2.99"))):
        with pytest.raises(BadInput):
            read_files(text)


@pytest.mark.parametrize("is_standalone", [True, False])
def test_recovery_without_clustered_file_names_only_standalone_backup(directory: Path, is_standalone: bool) -> None:
    backup = directory / "ovnnb_db.db.backup-1790000000-ab12cd"
    (directory / "ovnnb_db.db").unlink()
    if is_standalone:
        subprocess.run(["ovsdb-tool", "create", backup, directory.parent / "schema"], check=True)
    else:
        backup.write_bytes(bytes(512))
    output = run_script(directory, {**BETA, "ovsdb-tool": f'exec {shutil.which("ovsdb-tool")} "$@"'})
    pods = "".join(line for line in PODS.splitlines(keepends=True) if "alpha" not in line)
    cluster = read_cluster([Text("input", f"{pods}$ ssh beta sudo sh -s <node-files.sh\n{output}")])
    with pytest.raises(BadInput) as raised:
        recover(cluster.view, (), "", (cluster.files or {}).get)
    assert "ovnswap plan restore FILE" in raised.value.todo
    assert (backup.name in raised.value.todo) is is_standalone
