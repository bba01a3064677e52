"""Record what the operator has seen and done since simulated time last advanced.

:mod:`harness.rehearsal.merged_runs` compares these records to find the runs that have reached the same state.
"""

import hashlib
import json
from collections.abc import Callable, Mapping
from dataclasses import fields, is_dataclass
from functools import cache
from operator import attrgetter
from typing import Any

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

    A fault has the same effect before and after a query or the patch of an object, if no time passes in between. For
    every other call, the record includes whether the fault came first. Even a fault on another node can matter, because
    a kick can make the leader open a connection immediately.
    """

    def __init__(self, inner: LabExecutor) -> None:
        self.inner = inner
        self.now = inner.now
        self.has_fault = False
        self.entries: list[tuple[object, ...]] = []
        self.step_entries: list[tuple[object, ...]] = []
        """The observations of the current step. They can affect later steps only through that step's changes."""
        self._at = inner.now()

    def record(self, *entry: object, is_local_to_step: bool = False) -> None:
        if self._at != self.now():
            self._at = self.now()
            self.entries.clear()
            self.step_entries.clear()
        (self.step_entries if is_local_to_step else self.entries).append(entry)

    def start_step(self, number: int) -> None:
        """Record the first view of a step. Call this after injecting the faults that precede the step."""
        self.step_entries.clear()
        # The runner and the properties compare later views with the first one of the run.
        self.record(self.inner.view(), is_local_to_step=number > 1)

    def record_state_before(self, change: ExecutorCall[Any]) -> None:
        """Record the cluster's state if the property checks of ``change`` can remember it.

        The checks of a patch leave only violations and ignored outages, which a run's state includes anyway.
        """
        if change.method_name not in _OBJECT_PATCHES:
            self.record(self.inner.view())

    def __getattr__(self, name: str) -> Any:
        method = getattr(self.inner, name)
        if not callable(method):
            return method

        def call(*ordered: Any, **options: Any) -> Any:
            follows_fault = self.has_fault and name not in _OBJECT_PATCHES and name not in _QUERIES
            self.record(name, ordered, options, follows_fault, is_local_to_step=name in _QUERIES)
            result = method(*ordered, **options)
            self.record(result, is_local_to_step=name in _QUERIES)
            return result

        return call


def compute_fingerprint(value: object) -> str:
    """Return a hash of ``value`` that includes the fields which dataclasses omit from comparisons and ``repr``."""
    return hashlib.sha256(json.dumps(value, default=_to_json, check_circular=False).encode()).hexdigest()


def _to_json(value: object) -> object:
    kind: type = type(value)
    return _choose_converter(kind)(value)


@cache
def _choose_converter(kind: type) -> Callable[[Any], object]:
    if is_dataclass(kind) and (names := [field.name for field in fields(kind) if field.init]):  # Others are caches.
        return attrgetter(*names)
    if issubclass(kind, Mapping):
        return lambda mapping: list(mapping.items())
    return repr
