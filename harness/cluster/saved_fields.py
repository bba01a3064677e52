"""Previous values of the Deployment fields that a run changes temporarily.

The patch that overrides a field also stores its previous value in an annotation of the same Deployment. Any later run
can therefore restore the value, whether it is ``resume`` on another machine, ``abort --rollback`` or plan.sh. Plans do
not contain the value, so their digests do not depend on it.
"""

import re
from collections.abc import Mapping
from typing import Any

from harness.cluster import DATABASES, Workload
from harness.cluster.rollout_order import BRAKE, HOLD_SECONDS

MIN_READY_SECONDS, REPLICAS = "minReadySeconds", "replicas"
PROGRESS_DEADLINE = "progressDeadlineSeconds"
HOLD_PROGRESS_DEADLINE = HOLD_SECONDS + 1
"""The progress deadline during a hold. Kubernetes rejects a minReadySeconds that is not below the deadline."""
ANNOTATIONS_BY_FIELD = {MIN_READY_SECONDS: "ovnswap/previous-min-ready-seconds", REPLICAS: "ovnswap/previous-replicas"}
ANNOTATIONS_BY_FIELD[PROGRESS_DEADLINE] = "ovnswap/previous-progress-deadline-seconds"
ELECTION_TIMERS = {database: f"election-timer-{database}" for database in DATABASES}
"""The names under which the election timers are saved. They are settings of the servers, not of the Deployment."""
ANNOTATIONS_BY_FIELD |= {name: f"ovnswap/previous-{name}" for name in ELECTION_TIMERS.values()}
NORTHD_PROBE = "northd-probe-interval"
"""The name under which ovn-northd's probe interval is saved. It is an option in nb."""
ANNOTATIONS_BY_FIELD[NORTHD_PROBE] = f"ovnswap/previous-{NORTHD_PROBE}"
TEMPORARY_MIN_READY_SECONDS = "temporary-min-ready-seconds"
"""The name under which a run records its own minReadySeconds, unless that is the usual :data:`BRAKE`."""
ANNOTATIONS_BY_FIELD[TEMPORARY_MIN_READY_SECONDS] = f"ovnswap/{TEMPORARY_MIN_READY_SECONDS}"


def read_trusted(item: Mapping[str, Any]) -> dict[str, int]:
    """Return the saved values of the workload ``item`` by field name. Annotations without a number are ignored.

    A progress deadline is also ignored unless a hold overrides it now. A ReplicaSet keeps the annotations that its
    Deployment had, and ``kubectl rollout undo`` copies them back.
    """
    annotations = item["metadata"].get("annotations") or {}
    texts = {field: str(annotations[key]) for field, key in ANNOTATIONS_BY_FIELD.items() if key in annotations}
    if item["spec"].get(PROGRESS_DEADLINE) != HOLD_PROGRESS_DEADLINE:
        texts.pop(PROGRESS_DEADLINE, None)
    return {field: int(text) for field, text in texts.items() if re.fullmatch("[0-9]{1,9}", text)}


def build_patch(field: str, value: int, current: int, saved: Mapping[str, int]) -> dict[str, Any]:
    """Return the patch that changes the Deployment's ``field`` from ``current`` to ``value``.

    If ``value`` is a temporary value, the patch also saves the original one in an annotation, unless that is 0.
    Otherwise, it removes the annotations. ``saved`` holds the values that the annotations contain now.
    A patch of minReadySeconds also restores the progress deadline that a hold of the rollout has raised.
    """
    spec = {field: value}
    if field == REPLICAS:
        annotations = {REPLICAS: 0 if value else current or saved.get(REPLICAS, 0)}
    else:
        original = saved.get(field, 0) if _is_temporary(current, saved) else current
        is_temporary = value == BRAKE or value not in (0, original)
        annotations = {
            field: original if is_temporary else 0,
            TEMPORARY_MIN_READY_SECONDS: value if is_temporary and value != BRAKE else 0,
            PROGRESS_DEADLINE: 0,
        }
        if PROGRESS_DEADLINE in saved:
            spec[PROGRESS_DEADLINE] = saved[PROGRESS_DEADLINE]
    changes = {
        ANNOTATIONS_BY_FIELD[name]: str(number) if number else None
        for name, number in annotations.items()
        if (number or None) != saved.get(name)
    }
    return {**({"metadata": {"annotations": changes}} if changes else {}), "spec": spec}


def _is_temporary(min_ready_seconds: int, saved: Mapping[str, int]) -> bool:
    return min_ready_seconds in (BRAKE, HOLD_SECONDS, saved.get(TEMPORARY_MIN_READY_SECONDS))


def has_temporary_min_ready(workload: Workload) -> bool:
    """Check whether minReadySeconds has the value that a run sets while it controls the rollout."""
    return _is_temporary(workload.min_ready_seconds, workload.saved)


def original_min_ready_seconds(workload: Workload) -> int:
    """Return the minReadySeconds that ``workload`` must have when no run controls its rollout."""
    if not has_temporary_min_ready(workload):
        return workload.min_ready_seconds
    return workload.saved.get(MIN_READY_SECONDS, 0)


def is_min_ready_overridden(workload: Workload) -> bool:
    """Check whether a run has changed minReadySeconds and has not restored it yet."""
    return workload.min_ready_seconds != original_min_ready_seconds(workload)
