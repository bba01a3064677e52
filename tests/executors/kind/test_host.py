"""The checks of the machine that run before a kind cluster is created, with a fake Docker."""

import importlib.util
import json
import os
import platform
import socket
from pathlib import Path

import pytest

from harness import executors
from harness.errors import BadInput
from harness.executors.kind import host, lifecycle
from tests.support.kind.machine import Machine, create_machine

ENGINE = {"OperatingSystem": "Debian GNU/Linux 13", "SecurityOptions": ["name=seccomp,profile=builtin"]}
LOCAL_SOCKET = "unix:///no/such/docker.sock"


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    monkeypatch.setattr(importlib.util, "find_spec", lambda name: object())
    return create_machine(tmp_path, monkeypatch)


@pytest.mark.parametrize(
    ("info", "endpoint", "expected"),
    [
        (ENGINE, LOCAL_SOCKET, None),
        (ENGINE | {"SecurityOptions": None}, "tcp://localhost:2375", None),
        (ENGINE | {"OperatingSystem": "Docker Desktop"}, LOCAL_SOCKET, "Docker Desktop"),
        (ENGINE | {"SecurityOptions": ["name=seccomp,profile=builtin", "name=rootless"]}, LOCAL_SOCKET, "rootless"),
        (ENGINE, "ssh://me@builder.invalid", "builder.invalid"),
        (ENGINE, "tcp://builder.invalid:2376", "builder.invalid"),
    ],
)
def test_backend_is_unavailable_if_docker_hides_node_addresses(machine, monkeypatch, info, endpoint, expected) -> None:
    machine.write("docker-info", json.dumps(info))
    machine.write("docker-endpoint", endpoint)
    reason = executors.unavailable_reason("kind")
    assert reason is None if expected is None else expected in reason
    monkeypatch.setenv(host.SKIP_VARIABLE, "1")
    assert executors.unavailable_reason("kind") is None


def test_backend_is_unavailable_on_macos_without_running_docker(machine: Machine, monkeypatch) -> None:
    monkeypatch.setattr(platform, "system", lambda: "Darwin")
    assert "Linux" in executors.unavailable_reason("kind")
    assert not machine.calls("docker")


@pytest.mark.parametrize("has_access", [True, False])
def test_backend_distinguishes_stopped_daemon_from_missing_permission(machine, monkeypatch, has_access: bool) -> None:
    (machine.state / "docker-info").unlink()
    path = str(machine.write("docker.sock"))
    machine.write("docker-endpoint", f"unix://{path}")
    access = os.access
    monkeypatch.setattr(os, "access", lambda name, mode: has_access if name == path else access(name, mode))
    assert ("usermod" in executors.unavailable_reason("kind")) != has_access


@pytest.mark.parametrize(
    ("instances", "watches", "requested", "expected", "is_reported"),
    [
        (512, 524288, "", 3, False),
        (511, 524288, "", 1, True),
        (1024, 8192, "", 1, True),
        (128, 8192, "1", 1, False),
        (128, 8192, "3", 3, True),
    ],
)
def test_control_planes_follow_inotify_limits_unless_requested(
    machine: Machine, monkeypatch, instances: int, watches: int, requested: str, expected: int, is_reported: bool
) -> None:
    machine.set_inotify_limits(instances, watches)
    monkeypatch.setenv("LAB_CONTROL_PLANES", requested)
    messages: list[str] = []
    assert lifecycle.choose_control_planes(messages.append) == expected
    assert any(host.RAISE_LIMITS_COMMAND in message for message in messages) == is_reported


def test_control_planes_are_counted_if_cluster_exists(machine: Machine) -> None:
    machine.write("clusters", "fake\n")
    assert lifecycle.choose_control_planes(pytest.fail) == 1


def test_unreadable_inotify_limits_are_reported(machine: Machine) -> None:
    (machine.state / "inotify" / "max_user_watches").unlink()
    messages: list[str] = []
    assert lifecycle.choose_control_planes(messages.append) == 3
    assert host.RAISE_LIMITS_COMMAND in messages[0]


@pytest.mark.parametrize("value", ["0", "three"])
def test_invalid_control_plane_count_is_rejected(machine: Machine, monkeypatch, value: str) -> None:
    monkeypatch.setenv("LAB_CONTROL_PLANES", value)
    with pytest.raises(BadInput, match=value):
        lifecycle.choose_control_planes(print)


def test_node_check_fails_unless_api_server_port_accepts_connection(machine: Machine, monkeypatch) -> None:
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        monkeypatch.setattr(host, "API_SERVER_PORT", server.getsockname()[1])
        with pytest.raises(BadInput, match=r"127\.0\.0\.1"):
            host.check_node_is_reachable("fake-control-plane", 30)
        server.listen()
        host.check_node_is_reachable("fake-control-plane", 30)
