"""The summary of a script's run, which the gate and its replay command share."""

from __future__ import annotations

from harness.addons.runbooks.execution.script_run import ScriptRun
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary


def summarize_script_run(case: Case, result: ScriptRun) -> RunSummary:
    return result.summary(case)
