"""Apply the lint rules for recoveries to the commands of a run, for programs whose source lint cannot interpret."""

from __future__ import annotations

import re
from collections.abc import Iterator

from harness.addons.runbooks.command_table import PLUGIN_RESTORE
from harness.addons.runbooks.execution.script_run import ScriptRun
from harness.addons.runbooks.lint import LintFinding, lint
from harness.addons.runbooks.reader import Runbook, RunbookStep, UnsimulatedCommand
from harness.cluster.procedure_names import PlanVerb
from harness.procedures import steps

_RULES = ("HEADER-LEFT", "PLUGIN-RESTORE")
"""The rules about hazards that a successful run does not rule out. The run itself shows any other mistake."""
_RESTORE = re.compile(r"\bko nb restore\b")


def lint_recovery_commands(file: str, run: ScriptRun) -> Iterator[LintFinding]:
    """Yield the findings for the commands of ``run``. Their line numbers are the numbers of the run's changes."""
    restores = [(number, change) for number, change in enumerate(run.changes, 1) if _RESTORE.search(change.typed)]
    untried = tuple(UnsimulatedCommand(number, change.typed, PLUGIN_RESTORE) for number, change in restores[:1])
    # A lab with an old release has no headers, so only the commands show whether they would have been removed.
    handles_headers = any(re.search(r"hdr|\*|\brm -\w*r", request.typed) for request in (*run.calls, *run.changes))
    removals = tuple(
        RunbookStep(step, number, step.title)
        for number, step in (() if handles_headers else run.made)
        if isinstance(step, steps.RemoveFile) and step.file in run.changes[number - 1].typed
    )
    book = Runbook(file, PlanVerb.RECOVER, 1, run.first.nodes[0], removals, (), untried=untried)
    return (finding for finding in lint(book, run.first) if finding.rule in _RULES)
