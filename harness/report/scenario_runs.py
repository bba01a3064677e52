"""Measurements of the procedure runs in a scenario, collected for pytest's terminal summary.

:mod:`harness.scenario` records them and the pytest plugin collects them. This module imports neither, so loading the
plugin stays cheap.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING, Any

from harness.cluster import Versions

if TYPE_CHECKING:
    from harness.cluster.recording import Recording


class RunConditions(StrEnum):
    """The circumstances of a run. Only runs with the same conditions have comparable measurements."""

    NO_FAULTS = "no faults"
    FAULTS = "faults injected"
    STALL_ACCEPTED = "--accept-stall"
    NO_QUORUM = "no quorum at start"
    STOPPED = "stopped by an error"


@dataclass(frozen=True, slots=True)
class RunMetrics:
    """The worst measurements of one run, across both databases.

    ``worst_margin`` is the lowest number of further server failures that a database could survive. ``longest_stall`` is
    the longest time without an acknowledged write, in seconds.
    """

    backend: str
    procedure: str
    conditions: str
    worst_margin: int
    longest_stall: float


@dataclass(slots=True)
class RunLog:
    """The measurements of the procedure runs in one or more tests.

    If ``records_timelines`` is true, each run sets ``build_timeline`` to a function that returns its timeline.
    """

    runs: list[RunMetrics] = field(default_factory=list)
    records_timelines: bool = False
    build_timeline: Callable[[], Recording] | None = None
    versions: set[Versions] = field(default_factory=set)
    """The releases of the clusters that the tests used."""
    max_stall: float | None = None
    """The limit on write stalls that ovnswap.toml states for the test."""

    def to_data(self) -> dict[str, Any]:
        """Return plain values that pytest-xdist can send from a worker to the controller."""
        data = {
            "runs": list(map(asdict, self.runs)),
            "versions": list(map(asdict, self.versions)),
        }
        plain: dict[str, Any] = json.loads(json.dumps(data))  # xdist rejects subclasses of str.
        return plain

    def extend(self, data: dict[str, Any]) -> None:
        """Add the entries of a log that was serialized with :meth:`to_data`."""
        self.runs += [RunMetrics(**run) for run in data["runs"]]
        self.versions |= {
            Versions(tuple(entry["kubernetes"]), entry["kube_ovn"], entry["ovs"]) for entry in data.get("versions", ())
        }


_CURRENT_LOG: ContextVar[RunLog | None] = ContextVar("ovnswap_run_log", default=None)


@contextmanager
def collect(log: RunLog) -> Iterator[None]:
    """Make ``log`` the current log inside the block."""
    token = _CURRENT_LOG.set(log)
    try:
        yield
    finally:
        _CURRENT_LOG.reset(token)


def current_log() -> RunLog:
    """Return the log of the running test. Outside pytest, return a new log, so that nothing accumulates."""
    return _CURRENT_LOG.get() or RunLog()
