"""The summary of a pytest session: a table of the scenarios' procedure runs, and the number of tests per backend.

The counts make skipped tests visible. :mod:`harness.scenario` records the measurements of the runs, and the pytest
plugin collects them. This module imports neither, so loading the plugin stays cheap.
"""

import json
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING, Any

from harness.cluster import Versions
from harness.cluster.script_recognition import ClusterScripts

if TYPE_CHECKING:
    from harness.cluster.runs.recording import Recording

HEADINGS = ("procedure", "conditions", "examples", "lowest fault tolerance", "longest write stall")
TEXT_COLUMNS = 2
LEGEND = "fault tolerance: how many more servers could fail; below 0, a database had no quorum"
FAULT_LEGEND = (
    "faults injected: while a procedure restarts or removes one of three members, the fault tolerance is 0.",
    "  A fault on a second member then takes it to -1, even for a guarded procedure. No order of steps",
    "  can prevent that, so assert_end accepts a quorum loss that would not have happened without the fault.",
)

BACKENDS = ("sim", "ovsdb", "kind", "kube")
ALWAYS_LISTED = ("sim", "ovsdb", "kind")
"""Backends that are listed even if no test was selected for them."""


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
        self.versions.update(map(_load_versions, data.get("versions", ())))


def _load_versions(data: dict[str, Any]) -> Versions:
    scripts = None
    if fields := data.get("scripts"):
        scripts = ClusterScripts(fields["tag"], fields["fingerprint"], tuple(fields["releases"]), fields["is_accepted"])
    return Versions(tuple(data["kubernetes"]), data["kube_ovn"], data["ovs"], scripts=scripts)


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


def format_summary(log: RunLog) -> dict[str, list[str]]:
    """Return the lines of each section of the summary, by title. There is one table for each backend."""
    sections = {}
    for backend in sorted({run.backend for run in log.runs}):
        runs = [run for run in log.runs if run.backend == backend]
        lines = sections[f"procedures on {backend}"] = [*_format_table(runs), LEGEND]
        if any(run.conditions == RunConditions.FAULTS and run.worst_margin < 0 for run in runs):
            lines += FAULT_LEGEND
    return sections


def _format_table(runs: Sequence[RunMetrics]) -> list[str]:
    groups: dict[tuple[str, str], list[RunMetrics]] = defaultdict(list)
    for run in sorted(runs, key=lambda run: (list(RunConditions).index(RunConditions(run.conditions)), run.procedure)):
        groups[run.procedure, run.conditions].append(run)
    rows: list[Sequence[str]] = [HEADINGS]
    for key, group in groups.items():
        margin, stall = min(run.worst_margin for run in group), max(run.longest_stall for run in group)
        rows.append((*key, str(len(group)), str(margin), f"{stall:.1f} s"))
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return [
        "  ".join(
            cell.ljust(width) if index < TEXT_COLUMNS else cell.rjust(width)
            for index, (cell, width) in enumerate(zip(row, widths, strict=True))
        )
        for row in rows
    ]


@dataclass(slots=True)
class BackendCount:
    """The test counts for one backend.

    ``reason`` is why the backend was unavailable, or "" if it was available. ``asked`` is whether the user selected the
    backend, and ``required`` is whether ``--ovn-require-backend`` applies to it.
    """

    ran: int = 0
    skipped: int = 0
    reason: str = ""
    asked: bool = False
    required: bool = False

    def __str__(self) -> str:
        if self.reason and not self.ran:
            return f"0 (unavailable: {self.reason})"
        if self.skipped:
            return f"{self.ran} ({self.skipped} skipped)"
        return f"{self.ran}" if self.ran or self.asked else "0 (not selected)"


def merge_counts(runs: Iterable[Mapping[str, BackendCount]]) -> dict[str, BackendCount]:
    """Combine the counts of several test runs."""
    total = {name: BackendCount() for name in BACKENDS}
    for counts in runs:
        for name, count in counts.items():
            combined = total[name]
            combined.ran += count.ran
            combined.skipped += count.skipped
            combined.reason = combined.reason or count.reason
            combined.asked |= count.asked
            combined.required |= count.required
    return total


def summary_line(counts: Mapping[str, BackendCount]) -> str:
    """Format a line such as ``ran on: sim 214, ovsdb 38, kind 0 (skipped: docker not found)``."""
    listed = [name for name in BACKENDS if name in ALWAYS_LISTED or counts[name].asked or counts[name].ran]
    return "ran on: " + ", ".join(f"{name} {counts[name]}" for name in listed)
