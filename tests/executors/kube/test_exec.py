"""Tests for running commands in pods, and for distinguishing command, connection and container runtime failures."""

import base64
import gzip
import hashlib
import json
import os
import socket
import subprocess
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")

from harness.cluster import Database, raft_status
from harness.cluster.backups import backup_file
from harness.executors.kube import ovsdb_commands, pod_exec
from harness.executors.kube.api import ApiServerClient, connect
from harness.executors.kube.pod_exec import ContainerRef, ExecOutcome
from tests.support.api_server import ApiServer, Socket, api_server, kubeconfig, status
from tests.support.messages import mentions
from tests.support.views import healthy

CONTAINER = ContainerRef("kube-system", "ovn-central-1", "ovn-central")
PATH = "/api/v1/namespaces/kube-system/pods/ovn-central-1/exec"


@pytest.fixture
def server() -> Iterator[ApiServer]:
    with api_server() as running:
        yield running


@pytest.fixture
def api(server: ApiServer, tmp_path: Path) -> ApiServerClient:
    return ApiServerClient(connect(kubeconfig(tmp_path / "config", server.url), "lab"), patience=0.0)


def test_exec_separates_stdout_stderr_and_exit_code(server: ApiServer, api: ApiServerClient) -> None:
    def command(socket: Socket, arguments: list[str]) -> None:
        socket.send(1, json.dumps(arguments).encode())
        socket.send(2, b"warning\n")
        socket.end()

    server.exec = command
    result = pod_exec.run(api, CONTAINER, ["ls", "-l", "a b"], 120)
    assert result == pod_exec.ExecResult(ExecOutcome.DONE, 0, b'["ls", "-l", "a b"]', b"warning\n")


def test_exec_returns_nonzero_exit_code_as_known_outcome(server: ApiServer, api: ApiServerClient) -> None:
    def command(socket: Socket, _arguments: list[str]) -> None:
        socket.send(2, b"unknown cluster\n")
        socket.end(2)

    server.exec = command
    result = pod_exec.run(api, CONTAINER, ["x"], 120)
    assert (result.verdict, result.code, result.text) == (ExecOutcome.NONZERO, 2, "unknown cluster")
    assert not result.is_outcome_unknown


def test_exec_receives_large_output_completely(server: ApiServer, api: ApiServerClient) -> None:
    def command(socket: Socket, _arguments: list[str]) -> None:
        for number in range(300):
            socket.send(1, b"%5d" % number * 1000)
        socket.end()

    server.exec = command
    result = pod_exec.run(api, CONTAINER, ["x"], 120)
    assert result.stdout == b"".join(b"%5d" % number * 1000 for number in range(300))


def test_exec_is_not_started_if_container_is_not_running(server: ApiServer, api: ApiServerClient) -> None:
    server.exec = lambda socket, _arguments: socket.fail("error executing command: container not running (abc)")
    result = pod_exec.run(api, CONTAINER, ["x"], 120)
    assert (result.verdict, result.code, result.is_outcome_unknown) == (ExecOutcome.NOT_STARTED, None, False)


def test_exec_outcome_is_unknown_after_runtime_error(server: ApiServer, api: ApiServerClient) -> None:
    server.exec = lambda socket, _arguments: socket.fail("rpc error: code = Unavailable")
    result = pod_exec.run(api, CONTAINER, ["x"], 120)
    assert (result.verdict, result.is_outcome_unknown, result.error) == (
        ExecOutcome.BROKEN,
        True,
        "rpc error: code = Unavailable",
    )


def test_exec_keeps_partial_output_if_connection_drops(server: ApiServer, api: ApiServerClient) -> None:
    def command(socket: Socket, _arguments: list[str]) -> None:
        socket.send(1, b"started removal\n")
        socket.close()

    server.exec = command
    result = pod_exec.run(api, CONTAINER, ["x"], 120)
    assert (result.verdict, result.code, result.stdout) == (ExecOutcome.BROKEN, None, b"started removal\n")


def test_exec_times_out_if_command_hangs(server: ApiServer, api: ApiServerClient) -> None:
    server.exec = lambda _socket, _arguments: server.hang()
    result = pod_exec.run(api, CONTAINER, ["x"], 0.5)
    assert (result.verdict, result.is_outcome_unknown) == (ExecOutcome.TIMEOUT, True)


def test_exec_times_out_if_handshake_hangs(server: ApiServer, api: ApiServerClient) -> None:
    def silent() -> tuple[int, dict[str, object]]:
        server.hang()
        return status(500, "late")

    server.answers["GET", PATH] = silent
    assert pod_exec.run(api, CONTAINER, ["x"], 0.5).verdict is ExecOutcome.TIMEOUT


@pytest.mark.parametrize(
    ("code", "verdict"),
    [
        (400, ExecOutcome.NOT_STARTED),
        (403, ExecOutcome.NOT_STARTED),
        (499, ExecOutcome.NOT_STARTED),
        (500, ExecOutcome.BROKEN),
    ],
)
def test_exec_counts_as_not_started_only_if_handshake_fails_with_client_error(
    server: ApiServer, api: ApiServerClient, code: int, verdict: ExecOutcome
) -> None:
    server.answers["GET", PATH] = status(code, "pods/exec is forbidden")
    result = pod_exec.run(api, CONTAINER, ["x"], 120)
    assert result.verdict is verdict
    assert "pods/exec is forbidden" in result.error


@pytest.mark.parametrize(
    ("code", "message", "has_exec_failed"),
    [
        (403, "admission webhook denied the request", True),
        (400, "Upgrade request required", True),
        (404, "404 page not found", True),
        (302, "moved", True),
        (500, "error dialing backend: No agent available", True),
        (500, 'container not found ("ovn-central")', False),
        (404, 'pods "ovn-central-1" not found', False),
        (500, "failed to exec in container: failed to load task: no running task found: task 7a32 not found", False),
        (500, "OCI runtime exec failed: exec failed: cannot exec a container that has stopped: unknown", False),
    ],
)
def test_rejected_exec_handshake_counts_as_query_failure_unless_container_has_stopped(
    server: ApiServer, api: ApiServerClient, code: int, message: str, has_exec_failed: bool
) -> None:
    server.answers["GET", PATH] = status(code, message)
    result = pod_exec.run(api, CONTAINER, ["x"], 120)
    assert result.has_exec_failed is has_exec_failed
    assert code == 302 or result.error == f"exec: {message} (HTTP {code})"


@pytest.mark.parametrize(("code", "has_exec_failed"), [(0, False), (1, False), (142, False), (127, True)])
def test_exit_code_counts_as_query_failure_only_if_program_is_missing(
    server: ApiServer, api: ApiServerClient, code: int, has_exec_failed: bool
) -> None:
    server.exec = lambda socket, _arguments: socket.end(code)
    assert pod_exec.run(api, CONTAINER, ["x"], 120).has_exec_failed is has_exec_failed


def test_exec_is_not_started_if_connection_is_refused(tmp_path: Path) -> None:
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))  # Nothing listens on this port, and no other process can take it.
        url = f"http://127.0.0.1:{reserved.getsockname()[1]}"
        result = pod_exec.run(
            ApiServerClient(connect(kubeconfig(tmp_path / "config", url), "lab")), CONTAINER, ["x"], 5
        )
    assert (result.verdict, result.has_exec_failed) == (ExecOutcome.NOT_STARTED, True)


def test_exec_is_not_sent_after_its_deadline(server: ApiServer, api: ApiServerClient) -> None:
    assert pod_exec.run(api, CONTAINER, ["x"], 0).verdict is ExecOutcome.TIMEOUT
    assert server.requests == []


@pytest.mark.slow
def test_api_requests_work_while_exec_is_running(server: ApiServer, api: ApiServerClient) -> None:
    """This would fail with the Kubernetes client's stream(), which redirects all requests of its ApiClient."""

    def command(socket: Socket, _arguments: list[str]) -> None:
        server.hang()
        socket.end()

    server.exec = command
    jobs = [pod_exec.ExecJob(api, CONTAINER, ["x"], 1.0) for _ in range(3)]
    for _ in range(20):
        assert api.read("version", "get_code")["major"] == "1"
    assert [job.result().verdict for job in jobs] == [ExecOutcome.TIMEOUT] * 3


def test_parse_servers_accepts_string_and_object_entries() -> None:
    first, second = "6ac7a7d2-1b3c-4b5e-8f00-0123456789ab", "0b1c2d3e-1b3c-4b5e-8f00-0123456789ab"
    text = f'"servers":{{"{first}":"ssl:[fd00::1]:6643","{second}":{{"address":"tcp:10.0.0.2:6643","nickname":"b"}}}}'
    assert ovsdb_commands.parse_servers(text) == {first: "ssl:[fd00::1]:6643", second: "tcp:10.0.0.2:6643"}


APPCTL = """#!/bin/sh
shift 4
case "$1" in
  cluster/status) cat "$(dirname "$0")/status" ;;
  ovsdb-server/get-db-storage-status) [ -s "$(dirname "$0")/storage" ] && cat "$(dirname "$0")/storage" || exit 2 ;;
esac
"""


@pytest.mark.parametrize(
    ("storage", "expected"),
    [
        ("status: ok\n", "ok"),
        ("status: ovsdb error: inconsistent data\n", "ovsdb error: inconsistent data"),
        ("", None),
        ("status: ok\nreplaced\n", "/etc/ovn/ovnnb_db.db is standalone"),
    ],
    ids=["healthy", "damaged", "query unsupported", "file replaced"],
)
def test_status_query_includes_storage_status_in_same_exec(
    server: ApiServer, api: ApiServerClient, tmp_path: Path, storage: str, expected: str | None
) -> None:
    """The container's command runs locally, with stubs for ovn-appctl and ovsdb-tool."""
    status = healthy(3).view().reports[0].status
    (tmp_path / "ovn-appctl").write_text(APPCTL, encoding="utf-8")
    (tmp_path / "ovn-appctl").chmod(0o755)
    (tmp_path / "status").write_text(raft_status.render(status), encoding="utf-8")
    storage, replaced, _ = storage.partition("replaced")
    (tmp_path / "storage").write_text(storage, encoding="utf-8")
    tool = f'#!/bin/sh\n[ "$*" = "db-is-standalone /etc/ovn/ovnnb_db.db" ] && {"true" if replaced else "exit 2"}\n'
    (tmp_path / "ovsdb-tool").write_text(tool, encoding="utf-8")
    (tmp_path / "ovsdb-tool").chmod(0o755)
    execs = []

    def command(socket: Socket, arguments: list[str]) -> None:
        execs.append(arguments)
        env = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
        process = subprocess.run(arguments, env=env, capture_output=True, check=False)
        socket.send(1, process.stdout)
        socket.end(process.returncode)

    server.exec = command
    report = ovsdb_commands.to_report(
        "master1", Database.NB, ovsdb_commands.start_status_query(api, CONTAINER, Database.NB).result()
    )
    assert report.status == replace(status, storage=expected)
    assert len(execs) == 1


def test_status_query_stops_after_cluster_status_fails(server: ApiServer, api: ApiServerClient, tmp_path: Path) -> None:
    (tmp_path / "ovn-appctl").write_text("#!/bin/sh\necho unknown cluster >&2; exit 2\n", encoding="utf-8")
    (tmp_path / "ovn-appctl").chmod(0o755)

    def command(socket: Socket, arguments: list[str]) -> None:
        env = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
        process = subprocess.run(arguments, env=env, capture_output=True, check=False)
        socket.send(2, process.stderr)
        socket.end(process.returncode)

    server.exec = command
    report = ovsdb_commands.to_report(
        "master1", Database.NB, ovsdb_commands.start_status_query(api, CONTAINER, Database.NB).result()
    )
    assert (report.status, report.error) == (None, "unknown cluster")


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize(
    ("megabytes", "limit", "fits"), [(280, 4 << 30, False), (100, 4 << 30, True), (280, 0, True), (10**9, 0, False)]
)
def test_backup_memory_check_fails_if_conversion_would_exceed_free_memory(
    tmp_path: Path, version: int, megabytes: int, limit: int, fits: bool
) -> None:
    """The container uses 3 GiB, of which 0.5 GiB is reclaimable cache. ``version`` is the cgroup version."""
    folder = tmp_path / "memory" if version == 1 else tmp_path
    folder.mkdir(exist_ok=True)
    names = ("memory.limit_in_bytes", "memory.usage_in_bytes") if version == 1 else ("memory.max", "memory.current")
    unlimited = "max" if version == 2 else str(2**63 - 4096)
    for name, value in zip(names, (str(limit or unlimited), str(3 << 30)), strict=True):
        (folder / name).write_text(f"{value}\n")
    (folder / "memory.stat").write_text(f"anon 1\ninactive_file {1 << 29}\n")
    (tmp_path / "meminfo").write_text("MemTotal: 65536000 kB\nMemAvailable:   32768000 kB\n")
    script = ovsdb_commands.CHECK_MEMORY.replace("/sys/fs/cgroup", str(tmp_path)).replace("/proc/", f"{tmp_path}/")
    process = subprocess.run(
        ["sh", "-c", f"size={megabytes * 1024}\n{script}"], capture_output=True, text=True, check=False
    )
    assert (process.returncode == 0) == fits
    assert mentions(process.stderr, f"{10 * megabytes * 1024} KiB") != fits


def test_backup_file_is_readable_only_by_owner(server: ApiServer, api: ApiServerClient, tmp_path: Path) -> None:
    content = backup_file.as_standalone([{"name": "OVN_Northbound"}])

    def command(socket: Socket, _arguments: list[str]) -> None:
        checksum = hashlib.sha256(content).hexdigest().encode()
        socket.send(1, checksum + b"  -\n" + base64.b64encode(gzip.compress(content)))
        socket.end()

    server.exec = command
    path = tmp_path / "backups" / "nb.backup"
    assert ovsdb_commands.backup(api, CONTAINER, Database.NB, path).ok
    assert path.read_bytes() == content
    assert [item.stat().st_mode & 0o777 for item in (path, path.parent)] == [0o600, 0o700]


def test_restore_requires_disk_space_for_whole_backup(server: ApiServer, api: ApiServerClient, tmp_path: Path) -> None:
    """The script receives the size in KiB, plus one to cover rounding."""
    backup, received = tmp_path / "nb.backup", []
    backup.write_bytes(b"x" * 2**20)

    def command(socket: Socket, arguments: list[str]) -> None:
        received.extend(arguments)
        socket.end()

    server.exec = command
    assert ovsdb_commands.restore(api, CONTAINER, Database.NB, backup).ok
    assert received[5] == "1025"
