"""The rules that ``ovnswap lint`` applies to the steps of a runbook.

Start with ``rules.py``, which lists the rules, then read their implementations in ``checks.py``. ``plan_rules.py``
covers exported plans that were edited, and ``harness/manual/catalogue.md`` explains each rule to the user.
"""

from harness.runbooks.lint.base import ERROR, NOTE, WARNING, LintFinding, Rule
from harness.runbooks.lint.rules import LINE_RULES, NO_TIMEOUT, ROOT_CAUSE_RULES, RULES, lint

__all__ = [
    "ERROR",
    "LINE_RULES",
    "NOTE",
    "NO_TIMEOUT",
    "ROOT_CAUSE_RULES",
    "RULES",
    "WARNING",
    "LintFinding",
    "Rule",
    "lint",
]
