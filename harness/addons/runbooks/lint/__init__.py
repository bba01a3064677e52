"""The rules that ``ovnswap lint`` applies to the steps of a runbook.

Start with ``rules.py``, which lists the rules, then read their implementations in ``checks.py``. ``plan_rules.py``
covers exported plans that were edited, and ``rules.md`` explains each rule to the user.
"""

from harness.addons.runbooks.lint.base import ERROR, NOTE, WARNING, Finding, Rule
from harness.addons.runbooks.lint.rules import CAUSES, LINES, RULES, WAITS, lint

__all__ = ["CAUSES", "ERROR", "LINES", "NOTE", "RULES", "WAITS", "WARNING", "Finding", "Rule", "lint"]
