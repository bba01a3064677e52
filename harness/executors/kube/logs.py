"""Read the log of a container through the API server, and list ovn-central's log directory on a node.

The directory is listed through any running pod that mounts it.
"""

from collections.abc import Iterable
from http import HTTPStatus

from kubernetes.client.exceptions import ApiException

from harness.executor import Reply
from harness.executors.backend import Object
from harness.executors.kube import pod_exec
from harness.executors.kube.api import ApiServerClient
from harness.executors.kube.node_directory import find_mount, list_host_mounts
from harness.executors.kube.pod_exec import ContainerRef
from harness.executors.kube.routes import build_route

READ_TIMEOUT = 3.0
"""Seconds to wait for the log. This is short because the run may have to pause a rollout in the meantime."""

MAX_BYTES = 64 * 1024

LOG_DIRECTORY = "/var/log/ovn"
"""The path in ovn-central's container. The chart lets users choose the path on the node."""

LIST_TIMEOUT = 30.0


def read_previous(api: ApiServerClient, container: ContainerRef, lines: int) -> Reply:
    """Return the last ``lines`` lines of the previous container's log, or a failed reply with the cause."""
    return _read(api, container, lines, previous=True)


def read_current(api: ApiServerClient, container: ContainerRef, lines: int) -> Reply:
    """Return the last ``lines`` lines of the current container's log, or a failed reply with the cause."""
    return _read(api, container, lines, previous=False)


def _read(api: ApiServerClient, container: ContainerRef, lines: int, *, previous: bool) -> Reply:
    """Request a log once, and never raise, because the log only helps with diagnosis."""
    options = {"container": container.container, "previous": previous, "tail_lines": lines, "limit_bytes": MAX_BYTES}
    route = build_route("core", "read_namespaced_pod_log", (container.pod, container.namespace), options)
    try:
        response = api.send(route, (READ_TIMEOUT, READ_TIMEOUT))
        return Reply(0, response.data.decode(errors="replace").rstrip("\n"))
    except ApiException as error:
        if error.status == HTTPStatus.FORBIDDEN:
            return Reply(1, "permission to get pods/log is missing")
        return Reply(1, f"HTTP {error.status}" if error.status else "connection failed")
    except Exception as error:  # A missing log must not stop a run in the middle of a step.
        # The text of a client error may contain request headers, so only its type is shown.
        return Reply(1, f"request failed: {type(error).__name__}")


def list_logs(api: ApiServerClient, central: Object, pods: Iterable[Object]) -> tuple[str, ...] | None:
    """Return the file names, or None if they are unknown. ``pods`` are the pods of Kube-OVN's namespace on one node."""
    mounts = list_host_mounts(central["spec"]["template"]["spec"])
    host_path = next((host_path for _, path, host_path in mounts if path.rstrip("/") == LOG_DIRECTORY), None)
    if host_path is None or (mounted := find_mount(pods, host_path)) is None:
        return None
    container, path = mounted
    result = pod_exec.run(api, container, ["ls", "-1A", path], LIST_TIMEOUT)
    return tuple(result.stdout_text.splitlines()) if result.ok else None
