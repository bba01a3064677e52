"""One fault-free run on each release that the team has not ruled out. A failure there is only a warning.

Each run repeats the procedure's first case with other releases. Nothing else differs, so the releases are the cause.
"""

from __future__ import annotations

from dataclasses import dataclass

from harness.cluster import Versions
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import Verdict


@dataclass(frozen=True, slots=True)
class OtherReleaseRun:
    """A fault-free run on releases that do not decide the verdict."""

    summary: RunSummary

    @property
    def versions(self) -> Versions:
        return self.summary.case.spec.versions

    @property
    def problem(self) -> str:
        """The reason why the run would fail the gate, or "" if it passed."""
        if self.summary.has_failed or self.summary.verdict is Verdict.REFUSED:
            return self.summary.reasons[0]
        return ""
