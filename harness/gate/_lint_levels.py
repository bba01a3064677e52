"""Decide which lint errors still fail the gate after the file has run."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from harness.runbooks.lint import ERROR, LINE_RULES, WARNING, LintFinding
from harness.runbooks.lint.plan_rules import PLAN_RULES

_CERTAIN_RULES = frozenset([*LINE_RULES, *(rule.id for rule in PLAN_RULES)])
"""The rules that do not guess. They report an unreadable or failing line, or compare an export with its own plan."""


def demote_guesses(findings: Iterable[LintFinding]) -> tuple[LintFinding, ...]:
    """Turn each error that predicts harm from the text into a warning, because the runs observe the real effect."""
    return tuple(
        replace(finding, level=WARNING) if finding.level == ERROR and finding.rule not in _CERTAIN_RULES else finding
        for finding in findings
    )
