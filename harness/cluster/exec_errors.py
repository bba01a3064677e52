"""Classify the errors of ``kubectl exec``. The API server, the kubelet and the runtimes report them only as text."""

from __future__ import annotations

import re

_CONTAINER_STOPPED = re.compile(
    r'container not found|container\b.*\bnot running|pod does not exist|pods? "[^"]*" not found'
    r"|container is in CONTAINER_EXITED|no running task found"  # containerd
    r"|cannot exec (?:in a (?:stopped|deleted)|a container that has (?:run and )?stopped)",  # containerd and runc
    re.IGNORECASE,
)
_ACCESS_FAILED = re.compile(
    r"(?:error: )?(?:error from server \((?:Forbidden|Unauthorized)\)|you must be logged in"
    r"|unable to connect to the server|the connection to the server)",
    re.IGNORECASE,
)
_FORBIDDEN = re.compile(r"\bforbidden\b|denied (?:the )?request", re.IGNORECASE)
_KUBELET_REFUSED = re.compile(r":10250: connect: connection refused")


def is_container_stopped(error: str) -> bool:
    """Return whether ``error`` means that the pod or its container no longer runs, and so neither do its servers."""
    return _CONTAINER_STOPPED.search(error) is not None


def is_kubelet_stopped(error: str) -> bool:
    """Return whether the node refused the connection to its kubelet. The machine is then up, and its pods may run."""
    return _KUBELET_REFUSED.search(error) is not None


def is_forbidden(error: str) -> bool:
    """Return whether RBAC or an admission policy has rejected the request."""
    return _FORBIDDEN.search(error) is not None


def is_access_failure(error: str) -> bool:
    """Return whether kubectl was denied access or could not reach the API server, which reveals nothing about a pod."""
    return _ACCESS_FAILED.match(error) is not None
