"""Resume a rollout so that Kubernetes replaces its first pod and then waits, even if ovnswap never pauses it again.

The patch that resumes the rollout also sets ``minReadySeconds`` to a year. No new pod then counts as available, so
``maxUnavailable`` keeps Kubernetes from deleting another one. The patch that pauses the rollout restores the value.

A rollout can be delayed only after its first pod. The new value also applies to the pods that were replaced earlier, so
Kubernetes would count them as unavailable and delete no pod. A higher ``maxUnavailable`` would make up for them, but
another client's change of the template could then stop several members together. The first pod matters most, because a
replacement kicks the old member only after it.

A delayed rollout must not be left unattended. Its new pod is unavailable, so a change of the template lets Kubernetes
delete that pod at once, in addition to the pod that a scale-down deletes. A paused rollout ignores the template.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from harness.cluster import Workload, saved_fields
from harness.cluster.rollout_order import BRAKE, HOLD_SECONDS

DEFAULT_PROGRESS_DEADLINE = 600

_is_requested: ContextVar[bool] = ContextVar("is_hold_requested", default=False)


@contextmanager
def request_hold() -> Iterator[None]:
    """Make ``Executor.resume`` hold the rollout in this block.

    This is not an argument of that method, because the executors and wrappers of users do not accept one.
    """
    token = _is_requested.set(True)
    try:
        yield
    finally:
        _is_requested.reset(token)


def is_hold_requested() -> bool:
    """Check whether the caller is in a block of :func:`request_hold`."""
    return _is_requested.get()


def is_delayed(spec: Mapping[str, Any]) -> bool:
    """Check whether a Deployment with ``spec`` is resumed, and only ``minReadySeconds`` delays its rollout."""
    return spec.get(saved_fields.MIN_READY_SECONDS) == HOLD_SECONDS and not spec.get("paused")


def needs_release(workload: Workload | None) -> bool:
    """Check whether ``workload`` still has the fields of a hold, even if an operator has paused it since."""
    return workload is not None and (workload.is_held or workload.min_ready_seconds == HOLD_SECONDS)


def read_progress_deadline(workload: Workload | None) -> int:
    """Return the progress deadline that ``workload`` has without a hold."""
    if workload is None:
        return DEFAULT_PROGRESS_DEADLINE
    current = workload.settings.progress_deadline if workload.settings is not None else None
    return workload.saved.get(saved_fields.PROGRESS_DEADLINE) or current or DEFAULT_PROGRESS_DEADLINE


def build_hold_patch(progress_deadline: int) -> dict[str, Any]:
    """Return the patch that resumes and holds the rollout of a Deployment that has ``progress_deadline``."""
    spec: dict[str, Any] = {"paused": False, saved_fields.MIN_READY_SECONDS: HOLD_SECONDS}
    if progress_deadline > HOLD_SECONDS:
        return {"spec": spec}
    spec[saved_fields.PROGRESS_DEADLINE] = saved_fields.HOLD_PROGRESS_DEADLINE
    annotation = saved_fields.ANNOTATIONS_BY_FIELD[saved_fields.PROGRESS_DEADLINE]
    return {"metadata": {"annotations": {annotation: str(progress_deadline)}}, "spec": spec}


def build_pause_patch(saved: Mapping[str, int]) -> dict[str, Any]:
    """Return the patch that pauses a delayed rollout. ``saved`` has the Deployment's saved values."""
    seconds = saved.get(saved_fields.TEMPORARY_MIN_READY_SECONDS, BRAKE)
    patch = saved_fields.build_patch(saved_fields.MIN_READY_SECONDS, seconds, HOLD_SECONDS, saved)
    return {**patch, "spec": {"paused": True, **patch["spec"]}}
