"""Tests for the parts of the ovsdb backend that work without OVS: files, JSON-RPC, workers and run directories."""

import hashlib
import json
import os
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.executors.ovsdb import database_files, jsonrpc, processes, run_directories
from harness.executors.ovsdb.clock import Workers
from harness.executors.ovsdb.database_files import Format
from harness.runbooks.execution.sandbox_lab import open_sandbox_lab

A, B, C = (f"{digit * 8}-0000-4000-8000-000000000000" for digit in "abc")
AT = {sid: f"tcp:[10.0.0.{i}]:6643" for i, sid in enumerate((A, B, C), 1)}


def records(*bodies: dict[str, Any]) -> bytes:
    out = b""
    for body in bodies:
        text = json.dumps(body).encode() + b"\n"
        out += b"OVSDB CLUSTER %d %s\n" % (len(text), hashlib.sha1(text).hexdigest().encode()) + text
    return out


HEADER = {
    "name": "OVN_Northbound",
    "server_id": A,
    "cluster_id": B,
    "local_address": AT[A],
    "prev_index": 5,
    "prev_term": 1,
    "prev_data": [{}, {}],
    "prev_eid": A,
    "prev_servers": {A: AT[A]},
}


def write_and_read(path: Path, *bodies: dict[str, Any], tail: bytes = b"") -> database_files.DatabaseLog:
    (path / "file.db").write_bytes(records(*bodies) + tail)
    log = database_files.read(path / "file.db")
    assert log is not None
    return log


def test_read_uses_latest_configuration_even_if_uncommitted(tmp_path: Path) -> None:
    log = write_and_read(
        tmp_path,
        HEADER,
        {"term": 1, "index": 6, "servers": {A: AT[A], B: AT[B]}},
        {"term": 1, "index": 7, "data": [{}, {}], "eid": A},
        {"term": 1, "index": 8, "servers": AT},
    )
    assert (log.format, log.name, log.sid, log.joined, log.left) == (Format.CLUSTERED, "OVN_Northbound", A, True, False)
    assert log.servers == AT


def test_read_ignores_configuration_overwritten_by_later_term(tmp_path: Path) -> None:
    log = write_and_read(
        tmp_path,
        HEADER,
        {"term": 1, "index": 6, "servers": {A: AT[A], B: AT[B]}},
        {"term": 1, "index": 7, "servers": AT},
        {"term": 2, "index": 7, "data": [{}, {}], "eid": A},
    )
    assert log.servers == {A: AT[A], B: AT[B]}


def test_read_uses_snapshot_configuration_if_log_is_empty(tmp_path: Path) -> None:
    assert write_and_read(tmp_path, HEADER).servers == {A: AT[A]}


def test_read_ignores_damaged_last_record(tmp_path: Path) -> None:
    good = {"term": 1, "index": 6, "servers": {A: AT[A], B: AT[B]}}
    bad = bytearray(records({"term": 1, "index": 7, "servers": AT}))
    bad[-10] ^= 1
    assert write_and_read(tmp_path, HEADER, good, tail=bytes(bad)).servers == good["servers"]
    assert write_and_read(tmp_path, HEADER, good, tail=bytes(bad)[:-20]).servers == good["servers"]


def test_read_detects_that_server_has_left(tmp_path: Path) -> None:
    assert write_and_read(tmp_path, HEADER, {"note": "left", "comment": "x"}).left


def test_read_classifies_missing_invalid_and_standalone_files(tmp_path: Path) -> None:
    assert database_files.read(tmp_path / "none") is None
    path = tmp_path / "file.db"
    for content in (b"", b"garbage\n", b"OVSDB CLUSTER 99 abc\n{}"):
        path.write_bytes(content)
        assert database_files.read(path) == database_files.DatabaseLog(Format.OTHER)
    path.write_bytes(records({"name": "OVN_Northbound"}).replace(b"CLUSTER", b"JSON"))
    log = database_files.read(path)
    assert log is not None
    assert (log.format, log.name) == (Format.STANDALONE, "OVN_Northbound")


def test_server_id_can_be_set_only_in_file_of_joining_server(tmp_path: Path) -> None:
    path = tmp_path / "file.db"
    path.write_bytes(records({"name": "X", "remote_addresses": [AT[B]], "server_id": A, "local_address": AT[A]}))
    database_files.set_server_id(path, C)
    log = database_files.read(path)
    assert log is not None
    assert (log.sid, log.joined) == (C, False)
    path.write_bytes(records(HEADER))
    with pytest.raises(ValueError, match="joining"):
        database_files.set_server_id(path, C)


# -- JSON-RPC ---------------------------------------------------------------------------------------------------------


class Peer:
    """The server end of a JSON-RPC connection."""

    def __init__(self) -> None:
        client_socket, self.server_socket = socket.socketpair()
        self.connection = jsonrpc.JsonRpcConnection(client_socket)

    def send(self, *messages: dict[str, Any]) -> None:
        self.server_socket.sendall(b"".join(json.dumps(message).encode() for message in messages))


@pytest.fixture
def peer() -> Iterator[Peer]:
    peer = Peer()
    yield peer
    peer.connection.close()
    peer.server_socket.close()


def test_request_answers_echo_and_skips_notifications_before_response(peer: Peer) -> None:
    peer.send(
        {"method": "echo", "params": ["are you there"], "id": "echo"},
        {"method": "update", "params": [1], "id": None},
        {"id": 1, "result": {"text": '}{ é"'}, "error": None},
    )
    assert peer.connection.request("get", [], 120) == {"text": '}{ é"'}
    peer.server_socket.settimeout(5)
    sent = peer.server_socket.recv(65536).decode()
    assert '"result": ["are you there"]' in sent


def test_request_reassembles_fragmented_response(peer: Peer) -> None:
    message = json.dumps({"id": 1, "result": {"a": {"b": "é}"}}, "error": None}, ensure_ascii=False).encode()

    def trickle() -> None:
        for at in range(len(message)):
            peer.server_socket.sendall(message[at : at + 1])

    thread = threading.Thread(target=trickle)
    thread.start()
    assert peer.connection.request("get", [], 120) == {"a": {"b": "é}"}}
    thread.join()


def test_request_raises_refused_with_server_error_text(peer: Peer) -> None:
    peer.send({"id": 1, "result": None, "error": "unknown cluster\n"})
    with pytest.raises(jsonrpc.Refused, match="unknown cluster"):
        peer.connection.request("cluster/status", ["X"], 120)


def test_request_times_out_and_next_request_ignores_late_response(peer: Peer) -> None:
    with pytest.raises(TimeoutError):
        peer.connection.request("first", [], 0.01)
    peer.send({"id": 1, "result": "late", "error": None}, {"id": 2, "result": "right", "error": None})
    assert peer.connection.request("second", [], 120) == "right"


def test_request_fails_on_closed_connection(peer: Peer) -> None:
    peer.server_socket.shutdown(socket.SHUT_RDWR)
    with pytest.raises(OSError, match=r"closed|Broken"):
        peer.connection.request("get", [], 120)


# -- workers ----------------------------------------------------------------------------------------------------------


def test_run_all_returns_results_in_submission_order() -> None:
    failures: list[BaseException] = []
    workers = Workers(3, failures.append)
    first_may_end = threading.Event()

    def slow() -> str:
        assert first_may_end.wait(120)
        return "slow"

    def quick() -> str:
        first_may_end.set()
        return "quick"

    assert workers.run_all([slow, quick]) == ["slow", "quick"]
    assert workers.run_all([]) == []
    with pytest.raises(ZeroDivisionError):
        workers.run_all([lambda: 1, lambda: 1 // 0])
    assert not failures
    workers.stop()


def test_worker_reports_failed_job_and_continues() -> None:
    failures: list[BaseException] = []
    workers = Workers(1, failures.append)
    done = threading.Event()
    workers.run([].pop)
    workers.run(done.set)
    assert done.wait(120)
    workers.stop()
    assert [type(failure) for failure in failures] == [IndexError]


# -- run directories --------------------------------------------------------------------------------------------------


@pytest.fixture
def base(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(run_directories, "base_directory", lambda: tmp_path)
    return tmp_path


def test_sweep_keeps_directory_of_active_run(base: Path) -> None:
    directory = run_directories.make_run_directory()
    assert directory.parent == base
    assert run_directories.remove_abandoned_directories() == ()
    assert directory.is_dir()


def exited_run_name() -> str:
    process = subprocess.Popen([sys.executable, "-c", "input()"], stdin=subprocess.PIPE)
    start = processes.start_ticks(process.pid)
    process.communicate(b"\n")
    return f"ovnswap-{processes.pid_namespace()}-{process.pid}-{start}-abc"


def wait_for_run_process(directory: Path) -> None:
    """Wait until the child's environment appears in /proc, which can happen shortly after Popen returns."""
    deadline = time.monotonic() + 120
    while not run_directories.find_run_processes(directory):
        assert time.monotonic() < deadline, "a child's environment never appeared in /proc"


def test_sweep_removes_directory_and_processes_of_exited_run(base: Path) -> None:
    directory = base / exited_run_name()
    (directory / "n1" / "etc").mkdir(parents=True)
    orphan = subprocess.Popen(["sleep", "1000"], env={**os.environ, "OVNSWAP_RUN": str(directory)})
    wait_for_run_process(directory)
    assert run_directories.remove_abandoned_directories() == (directory,)
    assert not directory.exists()
    assert orphan.wait(120) == -9


def test_sandbox_lab_removes_directory_left_by_killed_script(base: Path) -> None:
    left = base / exited_run_name()
    left.mkdir()
    with open_sandbox_lab(ClusterSpec(versions=V1_17_6), None) as lab:
        assert not left.exists()
        assert lab.folder.parent == base
        assert run_directories.remove_abandoned_directories() == (), "the directory in use should be kept"
    assert list(base.iterdir()) == []


def test_sweep_skips_kept_foreign_and_symlinked_directories(base: Path) -> None:
    kept = base / exited_run_name()
    kept.mkdir()
    run_directories.mark_as_kept(kept)
    other_namespace = base / kept.name.replace(str(processes.pid_namespace()), "1")
    other_namespace.mkdir()
    (base / "ovnswap-notes").mkdir()
    (base / f"{kept.name}d").symlink_to(kept)
    assert run_directories.remove_abandoned_directories() == ()
    assert len(list(base.iterdir())) == 4


def test_sweep_removes_directory_if_owner_pid_was_reused(base: Path) -> None:
    ticks = processes.start_ticks(os.getpid())
    assert ticks is not None
    directory = base / f"ovnswap-{processes.pid_namespace()}-{os.getpid()}-{ticks - 1}-abc"
    directory.mkdir()
    assert run_directories.remove_abandoned_directories() == (directory,)


def test_read_first_record_ignores_log_and_notices_new_file(tmp_path: Path) -> None:
    path = tmp_path / "db"
    path.write_bytes(records(HEADER, {"note": "left"}))
    assert (database_files.read(path).left, database_files.read_first_record(path).left) == (True, False)
    path.write_bytes(records({**HEADER, "cluster_id": C}))
    assert database_files.read_first_record(path).cid == C
    path.write_bytes(bytes(4096))
    assert database_files.read_first_record(path).format is Format.OTHER
    assert database_files.read_first_record(tmp_path / "missing") is None
