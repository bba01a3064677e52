"""Reads the log of a container through the API server."""

from __future__ import annotations

from http import HTTPStatus

from kubernetes import client
from kubernetes.client.exceptions import ApiException

from harness.executor import Reply
from harness.executors.kube.api import ApiServerClient
from harness.executors.kube.pod_exec import ContainerRef

TIMEOUT = 3.0
"""Seconds to wait for the log. This is short because the run may have to pause a rollout in the meantime."""

MAX_BYTES = 64 * 1024


def read_previous(api: ApiServerClient, container: ContainerRef, lines: int) -> Reply:
    """Return the last ``lines`` lines of the previous container's log, or a failed reply with the cause."""
    return _read(api, container, lines, previous=True)


def read_current(api: ApiServerClient, container: ContainerRef, lines: int) -> Reply:
    """Return the last ``lines`` lines of the current container's log, or a failed reply with the cause."""
    return _read(api, container, lines, previous=False)


def _read(api: ApiServerClient, container: ContainerRef, lines: int, *, previous: bool) -> Reply:
    """Request a log once, and never raise, because the log only helps with diagnosis."""
    try:
        response = client.CoreV1Api(api.client()).read_namespaced_pod_log(
            container.pod,
            container.namespace,
            container=container.container,
            previous=previous,
            tail_lines=lines,
            limit_bytes=MAX_BYTES,
            _preload_content=False,
            _request_timeout=(TIMEOUT, TIMEOUT),
        )
        return Reply(0, response.data.decode(errors="replace").rstrip("\n"))
    except ApiException as error:
        if error.status == HTTPStatus.FORBIDDEN:
            return Reply(1, "permission to get pods/log is missing")
        return Reply(1, f"HTTP {error.status}" if error.status else "connection failed")
    except Exception as error:  # A missing log must not stop a run in the middle of a step.
        # The text of a client error may contain request headers, so only its type is shown.
        return Reply(1, f"request failed: {type(error).__name__}")
