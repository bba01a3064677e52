"""Record what the operator has seen and done since simulated time last advanced.

:mod:`harness.rehearsal.merged_runs` compares these records to find the runs that have reached the same state.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from dataclasses import fields, is_dataclass
from typing import Any

from harness.cluster import CENTRAL
from harness.executor import LabExecutor
from harness.runner.executor_wrapper import ExecutorCall

_OBJECT_PATCHES = ("label_node", "annotate_pod", "scale", "set_env", "patch_rollout", "pause", "resume")
"""The methods that only change an object in the API server. The controllers react to the change later."""
_QUERIES = (
    *("status", "files", "file_damage", "configuration", "rollout_status", "probe_client_ports"),
    *("last_file_check_error", "backup"),
)
"""The methods that change nothing in a simulated lab."""


class OperatorLog:
    """A proxy for the lab ``inner`` that records each call with its result.

    A fault has the same effect before and after a query or the patch of an object, if no time passes in
    between. For every other call, the record includes whether the fault came first.
    """

    def __init__(self, inner: LabExecutor) -> None:
        self.inner = inner
        self.now = inner.now
        self.has_fault = False
        self.entries: list[tuple[object, ...]] = []
        self._at = inner.now()

    def record(self, *entry: object) -> None:
        if self._at != self.now():
            self._at = self.now()
            self.entries.clear()
        self.entries.append(entry)

    def record_state_before(self, change: ExecutorCall[Any]) -> None:
        """Record the cluster's state if ``change`` may affect a member, because the property checks then need it."""
        is_client_setting = change.method_name == "set_env" and CENTRAL not in change.arguments[:2]
        if not (is_client_setting or change.method_name in ("annotate_pod", "patch_rollout", "pause")):
            self.record(self.inner.view())

    def __getattr__(self, name: str) -> Any:
        method = getattr(self.inner, name)
        if not callable(method):
            return method

        def call(*ordered: Any, **options: Any) -> Any:
            depends_on_order = name not in _OBJECT_PATCHES and name not in _QUERIES
            self.record(name, ordered, options, depends_on_order and self.has_fault)
            result = method(*ordered, **options)
            self.record(result)
            return result

        return call


def compute_fingerprint(value: object) -> str:
    """Return a hash of ``value`` that includes the fields which dataclasses omit from comparisons and ``repr``."""
    return hashlib.sha256(json.dumps(value, default=_to_json, check_circular=False).encode()).hexdigest()


def _to_json(value: object) -> object:
    if is_dataclass(value):
        return [getattr(value, field.name) for field in fields(value) if field.init]  # The others are caches.
    if isinstance(value, Mapping):
        return list(value.items())
    return repr(value)
