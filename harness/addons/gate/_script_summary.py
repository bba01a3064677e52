"""Give a script's run its verdict, which the gate and its replay command share."""

from __future__ import annotations

from dataclasses import replace

from harness.addons.runbooks.execution.script_run import ScriptRun
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.verdict import MAX_STALL_SECONDS


def summarize_script_run(case: Case, result: ScriptRun) -> RunSummary:
    """Return the summary of a script's run. A write stall above the limit makes the run stuck."""
    summary = result.summary(case)
    if result.stall is None:
        return summary
    return replace(summary, verdict=Verdict.STUCK, reasons=(f"{result.stall[1]} (limit: {MAX_STALL_SECONDS:.0f} s)",))
