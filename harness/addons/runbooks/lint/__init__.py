"""What can be said of a runbook without running it."""

from harness.addons.runbooks.lint.base import ERROR, NOTE, WARNING, Finding, Rule
from harness.addons.runbooks.lint.rules import CAUSES, LINES, RULES, WAITS, lint

__all__ = ["CAUSES", "ERROR", "LINES", "NOTE", "RULES", "WAITS", "WARNING", "Finding", "Rule", "lint"]
