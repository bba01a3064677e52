"""Format the last line of a pytest session, which counts the tests per backend so that skips are visible."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

BACKENDS = ("sim", "ovsdb", "kind", "kube")
ALWAYS_LISTED = ("sim", "ovsdb", "kind")
"""Backends that are listed even if no test was selected for them."""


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
