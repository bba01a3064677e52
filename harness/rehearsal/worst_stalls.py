"""Keep the worst write stalls of a rehearsal, separately for failures and for the actions of another actor."""

from __future__ import annotations

from dataclasses import dataclass

from harness.rehearsal.case import Case
from harness.rehearsal.faults import catalogue
from harness.rehearsal.faults.catalogue import Interference
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import Verdict


@dataclass(frozen=True, slots=True)
class Stall:
    """The longest write stall of one run, in nb or sb.

    ``needs_repair`` is true if quorum or the writes did not return by themselves. The lab then ended the stall by
    undoing a permanent fault or by ending the run, so ``seconds`` is only a lower bound. ``needs_rerun`` is true if the
    stall ended only after the simulated operator had rerun the command.
    """

    seconds: float
    case: Case
    needs_repair: bool = False
    needs_rerun: bool = False

    @classmethod
    def from_summary(cls, summary: RunSummary) -> Stall:
        needs_repair = summary.ends_without_quorum or summary.stalls_until_repair
        return cls(max(summary.stalls), summary.case, needs_repair=needs_repair, needs_rerun=summary.stalls_until_rerun)

    @property
    def rank(self) -> tuple[bool, float, str, str]:
        """The sort key that puts the worst stall last."""
        # Parallel runs finish in any order, so the case decides a tie.
        return self.needs_repair, self.seconds, " ".join(map(str, self.case.planned_faults)), str(self.case.source)


@dataclass(slots=True)
class WorstStalls:
    """The worst stall of the runs in which another actor interfered, and the worst of all other runs with faults."""

    with_fault: Stall | None = None
    with_other_actor: Stall | None = None

    def add(self, summary: RunSummary) -> None:
        """Consider the run, unless it is exempt or its fault had no effect. Reports list exempt runs as risks."""
        if not summary.case.planned_faults or summary.verdict in (Verdict.LAID, Verdict.VOID):
            return
        stall = Stall.from_summary(summary)
        if any(
            catalogue.get_fault(fault.fault_name).interference is not Interference.NONE
            for fault in summary.case.planned_faults
        ):
            self.with_other_actor = select_worse(self.with_other_actor, stall)
        else:
            self.with_fault = select_worse(self.with_fault, stall)


def select_worse(previous: Stall | None, stall: Stall) -> Stall:
    """Return the worse of two stalls."""
    return stall if previous is None or stall.rank > previous.rank else previous
