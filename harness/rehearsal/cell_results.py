"""Keep the worst run of one combination of step and fault type, in memory that does not grow with the runs."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field

from harness.invariants.base import (
    Reason,
)
from harness.invariants.damage import rate_damage
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import Verdict

WORST_FIRST = (Verdict.UNSAFE, Verdict.STUCK, Verdict.LAID, Verdict.REFUSED, Verdict.DONE, Verdict.VOID)
"""The verdicts by severity. ``VOID`` is last, so that a run that tested nothing never hides a result."""


@dataclass(frozen=True, slots=True)
class RunResult:
    """The result of a run without its event log. ``stall`` is its longest write stall in nb or sb, in seconds."""

    case: Case
    verdict: Verdict
    stall: float
    reason: Reason | None

    @classmethod
    def from_summary(cls, summary: RunSummary) -> RunResult:
        # The first reason of an exempt run is the exemption, and the second is the damage.
        reasons = summary.problems[1:] if summary.verdict is Verdict.LAID else summary.problems
        return cls(summary.case, summary.verdict, max(summary.stalls), reasons[0] if reasons else None)

    @property
    def rank(self) -> tuple[int, int, float, str, str]:
        """The sort key that puts the worst run first: by verdict, then by damage, then by stall."""
        damage = rate_damage(self.reason) if self.verdict is Verdict.UNSAFE and self.reason else 0
        # Parallel runs finish in any order, so the case decides a tie.
        faults = " ".join(map(str, self.case.planned_faults))
        return WORST_FIRST.index(self.verdict), damage, -self.stall, faults, str(self.case.source)


@dataclass(slots=True)
class CellResults:
    """The results of one combination of step and fault type.

    ``longest_stall`` leaves out the runs without effect. It can come from another run than ``worst``.
    """

    worst: RunResult
    verdicts: Counter[Verdict] = field(default_factory=Counter)
    longest_stall: float = 0.0

    def add(self, run: RunResult) -> None:
        self.verdicts[run.verdict] += 1
        if run.verdict is not Verdict.VOID:
            self.longest_stall = max(self.longest_stall, run.stall)
        if run.rank < self.worst.rank:
            self.worst = run
