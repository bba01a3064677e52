"""Evaluate the gate's runs. Beyond :mod:`harness.rehearsal.control_run`, two kinds of incomplete change are exempt."""

from collections.abc import Callable
from dataclasses import replace

from harness.invariants.base import RunNote
from harness.rehearsal.case import Case
from harness.rehearsal.control_run import Controls
from harness.rehearsal.damage import DamageLevel
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import Verdict

PAIR_NEEDS_REPAIR = "a run with two faults is allowed to need manual repair"
CANNOT_RESUME = "the script stopped with quorum and all rows after a member failed, but it cannot resume"


class GateJudge:
    """A function that takes a stage's name and a run, and returns the run with its final verdict.

    ``has_stopped`` returns whether a script exited with an error or kept waiting in a case, and may leave its change
    incomplete.
    """

    def __init__(self, controls: Controls | None = None, has_stopped: Callable[[Case], bool] = lambda _: False) -> None:
        self._controls, self._has_stopped = controls or Controls(), has_stopped

    def __call__(self, stage: str, run: RunSummary) -> RunSummary:
        if reason := self._explain_incomplete_change(stage, run):
            return replace(run, verdict=Verdict.LAID, problems=(RunNote(reason), *run.problems))
        # The gate does not report the stalls that heal, so they need no control run.
        return self._controls.judge(run) if run.has_failed or run.damage.is_lasting else run

    def _explain_incomplete_change(self, stage: str, run: RunSummary) -> str:
        if run.verdict is not Verdict.STUCK:
            return ""
        if stage == "pairs":
            return PAIR_NEEDS_REPAIR if run.damage < DamageLevel.LASTING_QUORUM_LOSS else ""
        has_member_failed = [bool(fault.node) for fault in run.case.planned_faults] == [True]
        return CANNOT_RESUME if has_member_failed and not run.damage.is_lasting and self._has_stopped(run.case) else ""
