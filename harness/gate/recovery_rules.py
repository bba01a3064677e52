"""Lint the commands that a database recovery script ran, for scripts whose source code lint cannot interpret."""

from __future__ import annotations

import re
from collections.abc import Iterator

from harness.cluster.procedure_names import PlanVerb
from harness.procedures import steps
from harness.runbooks.command_table import PLUGIN_RESTORE, UNVERIFIED_FILE, UnsimulatedCommand
from harness.runbooks.execution.script_run import ScriptRun
from harness.runbooks.lint import LintFinding, lint
from harness.runbooks.reader import Runbook, RunbookStep

_RULES = ("HEADER-LEFT", "PLUGIN-RESTORE", "STANDALONE-COPY")
"""The lint rules to apply. They detect hazards that can remain even if the recovery succeeded in the lab.

Any other mistake makes the run itself fail, so it needs no rule.
"""
_RESTORE = re.compile(r"\bko nb restore\b")


def lint_recovery_commands(file: str, run: ScriptRun) -> Iterator[LintFinding]:
    """Yield the lint findings for the commands that a recovery script executed in ``run``.

    In each finding, ``line`` is not a source line. It is the 1-based position of the command in ``run.changes``.
    """
    restores = [(number, change) for number, change in enumerate(run.changes, 1) if _RESTORE.search(change.typed)]
    untried = tuple(UnsimulatedCommand(number, change.typed, PLUGIN_RESTORE) for number, change in restores[:1])
    untried += tuple(
        UnsimulatedCommand(number, change.typed, UNVERIFIED_FILE)
        for number, change in enumerate(run.changes, 1)
        if "cluster-to-standalone" in change.typed
    )
    # Old Kube-OVN releases save no Raft header files (.hdr), so the lab may have none to delete. Check instead whether
    # any command could have deleted them: by name, by wildcard or recursively.
    handles_headers = any(re.search(r"hdr|\*|\brm -\w*r", request.typed) for request in (*run.calls, *run.changes))
    removals = tuple(
        RunbookStep(step, number, step.title)
        for number, step in (() if handles_headers else run.made)
        if isinstance(step, steps.RemoveFile) and step.file in run.changes[number - 1].typed
    )
    book = Runbook(file, PlanVerb.RECOVER, 1, run.first.nodes[0], removals, (), untried=untried)
    return (finding for finding in lint(book, run.first) if finding.rule in _RULES)
