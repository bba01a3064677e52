"""Check from a program's run whether it backs up both databases. Lint cannot parse the source of every program."""

from __future__ import annotations

import re

from harness.cluster import Database
from harness.runbooks.execution.plan_executor import PLAN_CLIENT
from harness.runbooks.execution.script_run import ScriptRun
from harness.runbooks.lint import RULES, LintFinding
from harness.runbooks.lint.checks import describe_missing_backups
from harness.runbooks.lint.rules import NO_BACKUP

BACKUP_COMMAND = re.compile(r"\b(?:ovsdb-client (?:-\S+ )*backup|cluster-to-standalone \S+) \S*ovn([ns]b)_db")


def check_backups(file: str, run: ScriptRun) -> list[LintFinding]:
    """Return a finding if a database has no backup before the first change. Its line is the number of that change."""
    first_change = min((number for number, step in run.made if not step.read_only), default=0)
    if not first_change or run.changes[first_change - 1].client_name == PLAN_CLIENT:  # A plan makes its own backups.
        return []
    matches = (match for request in run.changes[: first_change - 1] for match in BACKUP_COMMAND.finditer(request.what))
    problem = describe_missing_backups({Database(match[1]) for match in matches})
    rule = next(rule for rule in RULES if rule.id == NO_BACKUP)
    return [rule.finding(file, first_change, problem)] if problem else []
