"""The summary of a script's run, which the gate and its replay command share."""

from __future__ import annotations

from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary
from harness.runbooks.execution.script_run import ScriptRun


def summarize_script_run(case: Case, result: ScriptRun) -> RunSummary:
    return result.summary(case)
