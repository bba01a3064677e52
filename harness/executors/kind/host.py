"""Check that this machine can run the kind cluster, and that the test client can reach its nodes.

The test client connects to the nodes' IP addresses, so Docker must run in this machine's network namespace.
"""

import ipaddress
import json
import os
import platform
import socket
import subprocess
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from harness.errors import BadInput

SKIP_VARIABLE = "LAB_SKIP_CHECKS"
"""If this variable is 1, the type of the Docker daemon, the inotify limits and the network route are not checked."""

INOTIFY_DIRECTORY = Path("/proc/sys/fs/inotify")

RAISE_LIMITS_COMMAND = "sudo sysctl fs.inotify.max_user_instances=512 fs.inotify.max_user_watches=524288"
"""The command that sets the limits that kind's list of known issues recommends."""

DEFAULT_INSTANCES, DEFAULT_WATCHES = 128, 8192
"""The kernel's default inotify limits. They allow one control plane and three workers, but not three control planes."""

MIN_INSTANCES_FOR_THREE_CONTROL_PLANES = 512

API_SERVER_PORT = 6443
CONNECT_TIMEOUT = 10.0

_USE_LOCAL_ENGINE = "use a Docker Engine that runs as root on this machine (docker context use default)"


@dataclass(frozen=True, slots=True)
class InotifyLimits:
    """The kernel's inotify limits for each user. All nodes of a kind cluster share them."""

    instances: int
    watches: int

    @property
    def allows_one_control_plane(self) -> bool:
        return self.instances >= DEFAULT_INSTANCES and self.watches >= DEFAULT_WATCHES

    @property
    def allows_three_control_planes(self) -> bool:
        return self.instances >= MIN_INSTANCES_FOR_THREE_CONTROL_PLANES and self.watches > DEFAULT_WATCHES

    def __str__(self) -> str:
        return f"max_user_instances={self.instances}, max_user_watches={self.watches}"


def read_inotify_limits() -> InotifyLimits | None:
    """Return the inotify limits, or None if they cannot be read."""
    try:
        instances = int((INOTIFY_DIRECTORY / "max_user_instances").read_text(encoding="ascii"))
        watches = int((INOTIFY_DIRECTORY / "max_user_watches").read_text(encoding="ascii"))
    except OSError, ValueError:
        return None
    return InotifyLimits(instances, watches)


def are_checks_skipped() -> bool:
    return os.environ.get(SKIP_VARIABLE) == "1"


def find_platform_problem() -> str | None:
    """Return why this operating system cannot run the backend, with the fix, or None."""
    if platform.system() == "Linux":
        return None
    return f"the kind backend requires Linux, not {platform.system()}: run ovnswap and Docker in a Linux VM"


def find_docker_problem(timeout: float) -> str | None:
    """Return why the Docker daemon cannot be used, with the fix, or None."""
    endpoint = _query_docker(timeout, "context", "inspect", "--format", "{{.Endpoints.docker.Host}}") or ""
    output = _query_docker(timeout, "info", "--format", "{{json .}}")
    if output is None:
        path = endpoint.removeprefix("unix://")
        if endpoint.startswith("unix://") and os.path.exists(path) and not os.access(path, os.W_OK):
            return f"permission denied for {path}: run sudo usermod -aG docker $USER, then log in again"
        return "the Docker daemon is not running: start it"
    daemon = "" if are_checks_skipped() else _describe_isolated_daemon(output, endpoint)
    if daemon:
        return f"the nodes' addresses are unreachable from this machine with {daemon}: {_USE_LOCAL_ENGINE}"
    return None


def _describe_isolated_daemon(info_json: str, endpoint: str) -> str:
    """Return the type of the daemon if its containers run in another network namespace, or else ""."""
    if _is_remote(endpoint):
        return f"the remote Docker daemon {endpoint}"
    try:
        info = json.loads(info_json)
    except ValueError:
        return ""  # check_node_is_reachable() detects the problem after the cluster has been created.
    if "Docker Desktop" in (info.get("OperatingSystem") or ""):
        return "Docker Desktop"
    if any("name=rootless" in option.split(",") for option in info.get("SecurityOptions") or ()):
        return "rootless Docker"
    return ""


def _is_remote(endpoint: str) -> bool:
    address = urlsplit(endpoint)
    return address.scheme in ("ssh", "tcp") and address.hostname not in (None, "localhost", "127.0.0.1", "::1")


def check_node_is_reachable(node: str, timeout: float) -> None:
    """Connect to the API server port of the control plane ``node``. Raise :class:`BadInput` if that fails."""
    template = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
    try:
        address = str(ipaddress.ip_address(_query_docker(timeout, "inspect", "-f", template, node) or ""))
    except ValueError:
        raise BadInput(f"failed to read the address of {node}", todo=f"check docker inspect {node}") from None
    try:
        socket.create_connection((address, API_SERVER_PORT), CONNECT_TIMEOUT).close()
    except OSError as error:
        raise BadInput(
            f"failed to connect to the node {node} at {address}",
            why=error.strerror or str(error),
            todo=f"check the firewall and VPN routes, and {_USE_LOCAL_ENGINE}",
        ) from None


def _query_docker(timeout: float, *arguments: str) -> str | None:
    """Return the output of a docker command, or None if it fails."""
    try:
        process = subprocess.run(["docker", *arguments], capture_output=True, text=True, timeout=timeout, check=False)
    except OSError, subprocess.TimeoutExpired:
        return None
    return process.stdout.strip() if process.returncode == 0 else None
