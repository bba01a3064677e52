"""List ovn-central's log directory on a node, through any running pod that mounts it."""

from __future__ import annotations

from collections.abc import Iterable

from harness.executors.backend import Object
from harness.executors.kube import pod_exec
from harness.executors.kube._host_mounts import find_mount, list_host_mounts
from harness.executors.kube.api import ApiServerClient

LOG_DIRECTORY = "/var/log/ovn"
"""The path in ovn-central's container. The chart lets users choose the path on the node."""

TIMEOUT = 30.0


def list_logs(api: ApiServerClient, central: Object, pods: Iterable[Object]) -> tuple[str, ...] | None:
    """Return the file names, or None if they are unknown. ``pods`` are the pods of Kube-OVN's namespace on one node."""
    mounts = list_host_mounts(central["spec"]["template"]["spec"])
    host_path = next((host_path for _, path, host_path in mounts if path.rstrip("/") == LOG_DIRECTORY), None)
    if host_path is None or (mounted := find_mount(pods, host_path)) is None:
        return None
    container, path = mounted
    result = pod_exec.run(api, container, ["ls", "-1A", path], TIMEOUT)
    return tuple(result.stdout_text.splitlines()) if result.ok else None
