"""Previous values of the Deployment fields that a run changes temporarily.

The patch that overrides a field also stores its previous value in an annotation of the same Deployment. Any later run
can therefore restore the value, whether it is ``resume`` on another machine, ``abort --rollback`` or plan.sh. Plans do
not contain the value, so their digests do not depend on it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from harness.cluster import DATABASES, Workload
from harness.cluster.rollout_order import BRAKE

MIN_READY_SECONDS, REPLICAS = "minReadySeconds", "replicas"
ANNOTATIONS_BY_FIELD = {MIN_READY_SECONDS: "ovnswap/previous-min-ready-seconds", REPLICAS: "ovnswap/previous-replicas"}
ELECTION_TIMERS = {database: f"election-timer-{database}" for database in DATABASES}
"""The names under which the election timers are saved. They are settings of the servers, not of the Deployment."""
ANNOTATIONS_BY_FIELD |= {name: f"ovnswap/previous-{name}" for name in ELECTION_TIMERS.values()}
_TEMPORARY_VALUES = {MIN_READY_SECONDS: BRAKE, REPLICAS: 0}


def read(metadata: Mapping[str, Any]) -> dict[str, int]:
    """Return the saved values by field name. Annotations that do not contain a number are ignored."""
    annotations = metadata.get("annotations") or {}
    texts = {field: str(annotations.get(key, "")) for field, key in ANNOTATIONS_BY_FIELD.items()}
    return {field: int(text) for field, text in texts.items() if re.fullmatch("[0-9]{1,9}", text)}


def build_patch(field: str, value: int, current: int, saved: Mapping[str, int]) -> dict[str, Any]:
    """Return the patch that changes the Deployment's ``field`` from ``current`` to ``value``.

    If ``value`` is the temporary value that a run uses, the patch also saves a nonzero ``current`` in an annotation.
    Otherwise, it removes an existing annotation. ``saved`` holds the values that the annotations contain now.
    """
    patch: dict[str, Any] = {"spec": {field: value}}
    is_temporary = value == _TEMPORARY_VALUES[field]
    if is_temporary and current == value:
        return patch
    if is_temporary and current:
        return {"metadata": {"annotations": {ANNOTATIONS_BY_FIELD[field]: str(current)}}, **patch}
    if field in saved:
        return {"metadata": {"annotations": {ANNOTATIONS_BY_FIELD[field]: None}}, **patch}
    return patch


def original_min_ready_seconds(workload: Workload) -> int:
    """Return the minReadySeconds that ``workload`` must have when no run controls its rollout."""
    if workload.min_ready_seconds != BRAKE:
        return workload.min_ready_seconds
    return workload.saved.get(MIN_READY_SECONDS, 0)


def is_min_ready_overridden(workload: Workload) -> bool:
    """Check whether a run has changed minReadySeconds and has not restored it yet."""
    return workload.min_ready_seconds != original_min_ready_seconds(workload)
