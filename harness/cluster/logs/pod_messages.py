"""Extract the reasons that Kubernetes gives for a container's termination, or for a pod that does not start."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any

from harness.cluster.logs.lines import Message, shorten
from harness.cluster.logs.severity import Severity

_NORMAL_WAITING_REASONS = ("", "ContainerCreating", "PodInitializing", "CrashLoopBackOff")
"""The waiting reasons that do not indicate a cause. The last termination explains a CrashLoopBackOff."""
_GENERIC_TERMINATION_REASONS = ("", "Completed", "Error", "Unknown")
"""The termination reasons that say no more than the exit code."""
_RESTART_EXIT_CODES = ("", "0", "1", "137", "143", "255")
"""The exit codes of ordinary restarts: the start script tries again, the kubelet stops it, or the node reboots."""


def describe_termination(
    reason: str, exit_code: str, detail: str = "", at: float | None = None, *, is_init: bool = False
) -> Message:
    """Return the message for a container that has terminated. ``exit_code`` is "" if it is unknown."""
    if is_init and exit_code == "0":  # Unlike the main container, an init container is meant to finish.
        severity = Severity.NORMAL
    elif reason not in _GENERIC_TERMINATION_REASONS:
        severity = Severity.ERROR
    elif detail or exit_code not in _RESTART_EXIT_CODES:
        severity = Severity.WARNING
    else:
        severity = Severity.TRANSIENT
    parts = (reason, f"exit code {exit_code}" if exit_code else "", detail)
    return Message(shorten(f"container terminated: {', '.join(filter(None, parts))}"), severity, at)


def describe_waiting(reason: str, detail: str = "") -> Message:
    """Return the message for a container that has not started."""
    severity = Severity.NORMAL if reason in _NORMAL_WAITING_REASONS else Severity.ERROR
    return Message(shorten(f"container waiting: {', '.join(filter(None, (reason, detail)))}"), severity)


def find_pod_messages(status: Mapping[str, Any], origin: float) -> tuple[Message, ...]:
    """Return the abnormal messages in a pod's ``status``. Times are relative to the Unix time ``origin``."""
    return tuple(message for message in _read_status(status, origin) if message.severity > Severity.NORMAL)


def _read_status(status: Mapping[str, Any], origin: float) -> Iterator[Message]:
    if status.get("message"):
        yield Message(shorten(f"{status.get('reason') or 'pod status'}: {status['message']}"), Severity.ERROR)
    for condition in status.get("conditions") or ():
        if condition.get("type") == "PodScheduled" and condition.get("message"):
            yield Message(shorten(f"not scheduled: {condition['message']}"), Severity.ERROR)
    for container in status.get("initContainerStatuses") or ():
        yield from _read_container(container, origin, is_init=True)
    for container in status.get("containerStatuses") or ():
        yield from _read_container(container, origin, is_init=False)


def _read_container(container: Mapping[str, Any], origin: float, *, is_init: bool) -> Iterator[Message]:
    for state in (container.get("lastState") or {}, container.get("state") or {}):
        if waiting := state.get("waiting"):
            yield describe_waiting(str(waiting.get("reason") or ""), str(waiting.get("message") or ""))
        if ended := state.get("terminated"):
            reason, code = str(ended.get("reason") or ""), str(ended.get("exitCode", ""))
            finished = ended.get("finishedAt")
            at = datetime.fromisoformat(str(finished)).timestamp() - origin if finished else None
            yield describe_termination(reason, code, str(ended.get("message") or ""), at, is_init=is_init)
