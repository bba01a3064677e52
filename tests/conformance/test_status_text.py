"""Tests that the status output of a real ovsdb-server can be parsed and rendered again byte for byte."""

import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness.cluster import MemberStatus
from harness.cluster.raft_status import ErrorKind, ServerError, classify_error, parse, render

SCHEMA = (
    """{"name": "OVN_Northbound", "version": "1.0.0", "tables": {"T": {"columns": {"name": {"type": "string"}}}}}"""
)
NAME = "OVN_Northbound"
TIMEOUT = 60.0
"""Timeout in real seconds for an expected state."""

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]


class Servers:
    """A group of ovsdb-server processes that use loopback addresses and share one directory."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.running: dict[str, subprocess.Popen[bytes]] = {}
        self.addresses: dict[str, str] = {}
        (directory / "schema").write_text(SCHEMA, encoding="utf-8")

    def create(self, name: str, host: str = "127.0.0.1", timer: int = 1000) -> str:
        self._tool(f"--election-timer={timer}", "create-cluster", f"{name}.db", "schema", self._address(name, host))
        return self._start(name)

    def join(self, name: str, *remotes: str, host: str = "127.0.0.1") -> str:
        self._tool("join-cluster", f"{name}.db", NAME, self._address(name, host), *remotes)
        return self._start(name)

    def kill(self, name: str) -> None:
        process = self.running.pop(name)
        process.kill()
        process.wait()

    def freeze(self, *names: str) -> None:
        for name in names:
            self.running[name].send_signal(signal.SIGSTOP)

    def appctl(self, name: str, *args: str) -> str:
        command = ["ovs-appctl", "-T", "10", "-t", f"{self.directory}/{name}.ctl", *args]
        return subprocess.run(command, capture_output=True, text=True, check=False, timeout=20).stdout

    def error(self, name: str, *args: str) -> str:
        command = ["ovs-appctl", "-T", "10", "-t", f"{self.directory}/{name}.ctl", *args]
        result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=20)
        assert result.returncode
        return result.stderr

    def until(self, name: str, condition: Callable[[MemberStatus], object]) -> MemberStatus:
        """Poll until the server's status satisfies the condition, and check that every status round-trips."""
        deadline = time.monotonic() + TIMEOUT
        text = ""
        while time.monotonic() < deadline:
            if text := self.appctl(name, "cluster/status", NAME):
                status = parse(text)
                assert render(status) == text
                if condition(status):
                    return status
            time.sleep(0.01)
        pytest.fail(f"timed out waiting for {name}; its last status was:\n{text}")

    def close(self) -> None:
        for name in list(self.running):
            self.kill(name)

    def _tool(self, *args: str) -> None:
        subprocess.run(["ovsdb-tool", *args], cwd=self.directory, check=True, timeout=20)

    def _address(self, name: str, host: str) -> str:
        if host == "unix":
            self.addresses[name] = f"unix:{self.directory}/{name}.raft"
        else:
            with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as free:
                free.bind((host.strip("[]"), 0))
                self.addresses[name] = f"tcp:{host}:{free.getsockname()[1]}"
        return self.addresses[name]

    def _start(self, name: str) -> str:
        options = [f"--unixctl={self.directory}/{name}.ctl", f"--remote=punix:{self.directory}/{name}.sock"]
        command = ["ovsdb-server", "--no-chdir", "-vconsole:off", *options, f"{name}.db"]
        self.running[name] = subprocess.Popen(command, cwd=self.directory, stderr=subprocess.DEVNULL)
        return self.addresses[name]


@pytest.fixture
def servers() -> Iterator[Servers]:
    # pytest's temporary directories are too long for the 108-byte limit on socket paths.
    directory = Path(tempfile.mkdtemp(prefix="ovsdb-"))
    group = Servers(directory)
    try:
        yield group
    finally:
        group.close()
        shutil.rmtree(directory)


def is_leader_of(members: int) -> Callable[[MemberStatus], bool]:
    return lambda status: status.is_leader and len(status.servers) == members


@pytest.mark.parametrize("host", ["127.0.0.1", "[::1]", "unix"])
def test_status_round_trips_through_create_join_and_quorum_loss(servers: Servers, host: str) -> None:
    first = servers.create("s1", host)
    alone = servers.until("s1", is_leader_of(1))
    assert (alone.nickname == alone.server_id[:4]) is (host != "unix")
    second = servers.join("s2", first, host=host)
    servers.until("s2", lambda status: status.is_member and status.leader == alone.nickname)
    both = servers.until(
        "s1", lambda s: is_leader_of(2)(s) and all(e.is_self or e.last_msg_ms is not None for e in s.servers)
    )
    assert {entry.address for entry in both.servers} == {first, second}
    assert [entry.is_self for entry in both.servers].count(True) == 1
    servers.kill("s1")
    alone = servers.until("s2", lambda status: status.status.startswith("disconnected"))
    assert (alone.role, alone.leader, alone.vote) == ("candidate", "unknown", "self")
    assert [entry.voted_for for entry in alone.servers if entry.is_self] == [alone.nickname]
    kick = classify_error(servers.error("s2", "cluster/kick", NAME, first))
    assert kick is not None
    assert kick.kind is ErrorKind.NOT_SENT


def test_status_shows_uncommitted_changes(servers: Servers) -> None:
    # A leader without quorum steps down after one or two election timeouts. A long timer leaves time to query it.
    remote = servers.create("s1", timer=10000)
    servers.until("s1", is_leader_of(1))
    for name in ("s2", "s3"):
        servers.join(name, remote)
        servers.until(name, lambda status: status.is_member and status.has_leader)
    three = servers.until("s1", is_leader_of(3))
    victim = next(entry for entry in three.servers if entry.address == servers.addresses["s3"])
    servers.freeze("s2", "s3")
    servers.appctl("s1", "cluster/change-election-timer", NAME, "5000")
    assert servers.until("s1", lambda status: status.election_timer_new == 5000).uncommitted
    assert servers.appctl("s1", "cluster/kick", NAME, victim.sid4).strip() == "started removal"
    pending = servers.until("s1", lambda status: status.removing)
    assert [(s.sid4, s.phase) for s in pending.removing] == [(victim.sid4, "removing")]
    servers.join("s4", remote)
    pending = servers.until("s1", lambda status: status.adding)
    assert [s.address for s in pending.adding] == [servers.addresses["s4"]]
    assert pending.adding[0].phase in ("adding: catchup", "adding: caught up")
    joining = servers.until("s4", lambda status: status.status == "joining cluster" and status.cluster_id)
    assert joining.cluster_id == three.cluster_id
    assert remote in joining.remotes


def test_joining_server_status_has_no_cluster_id_if_remote_is_unreachable(servers: Servers) -> None:
    unreachable = "tcp:127.0.0.1:1"
    servers.join("s1", unreachable)
    status = servers.until("s1", lambda status: status.connections)
    assert (status.cluster_id, status.remotes, status.servers) == (None, (unreachable,), ())


def test_real_server_errors_are_classified(servers: Servers) -> None:
    servers.create("s1")
    servers.until("s1", is_leader_of(1))
    with pytest.raises(ServerError) as caught:
        parse(servers.error("s1", "cluster/status", "OVN_Southbound"))
    assert caught.value.kind is ErrorKind.UNKNOWN_CLUSTER
    servers.appctl("s1", "cluster/leave", NAME)
    assert servers.until("s1", lambda status: not status.is_member).status == "leaving cluster"
    error = classify_error(servers.error("s1", "cluster/leave", NAME))
    assert error is not None
    assert error.kind is ErrorKind.REFUSED
    servers.kill("s1")
    with pytest.raises(ServerError) as caught:
        parse(servers.error("s1", "cluster/status", NAME))
    assert caught.value.kind is ErrorKind.UNREACHABLE
