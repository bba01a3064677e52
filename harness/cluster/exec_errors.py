"""Classify the errors of ``kubectl exec``. The API server, the kubelet and the runtimes report them only as text.

Each distribution has its own errors. Every failure therefore leaves a server's state unknown, unless it shows that the
container has stopped. Raft shows whether such a server is alive, and the other predicates must not decide that.
"""

from __future__ import annotations

import re

_CONTAINER_STOPPED = re.compile(
    r'container not found|container\b.*\bnot running|pod does not exist|pods? "[^"]*" not found'
    r"|cannot exec into a container in a completed pod"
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
_DIAL_FAILED = re.compile(r"\bdial tcp|\bdialing\b|no route to host|No agent available", re.IGNORECASE)
_KUBECTL_ERROR = re.compile(r"error: |error from server|unable to upgrade connection", re.IGNORECASE)
_COMMAND_EXITED = re.compile(r"\bexit code (?!12[67]\b)\d+")
"""Matches the exit code of a command that ran. The codes 126 and 127 mean that its program could not be started."""


def is_container_stopped(error: str) -> bool:
    """Return whether ``error`` means that the pod or its container no longer runs, and so neither do its servers."""
    return _CONTAINER_STOPPED.search(error) is not None


def is_kubelet_stopped(error: str) -> bool:
    """Return whether the node refused the connection to its kubelet. The machine is then up, and its pods may run."""
    return _KUBELET_REFUSED.search(error) is not None


def has_dial_failed(error: str) -> bool:
    """Return whether a connection on the way to the container could not be opened."""
    return _DIAL_FAILED.search(error) is not None


def is_failed_query(error: str) -> bool:
    """Return whether ``error`` is a failure of kubectl that says nothing about the processes in the container."""
    is_from_kubectl = is_access_failure(error) or _KUBECTL_ERROR.match(error) is not None
    return is_from_kubectl and not is_container_stopped(error) and _COMMAND_EXITED.search(error) is None


def is_forbidden(error: str) -> bool:
    """Return whether RBAC or an admission policy has rejected the request."""
    return _FORBIDDEN.search(error) is not None


def is_access_failure(error: str) -> bool:
    """Return whether kubectl was denied access or could not reach the API server, which reveals nothing about a pod."""
    return _ACCESS_FAILED.match(error) is not None
