"""Let the fault-free runs decide about the lint rules that predict damage without a fault."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from harness.runbooks.lint import ERROR, ROOT_CAUSE_RULES, WARNING, LintFinding

PREDICTING_RULES = (*ROOT_CAUSE_RULES, "MEMBERS-AT-ONCE", "STALL")
"""The rules whose damage a fault-free run shows."""


def downgrade_predictions(findings: Iterable[LintFinding]) -> tuple[LintFinding, ...]:
    """Turn the errors of :data:`PREDICTING_RULES` into warnings. Call this if all fault-free runs were healthy.

    The findings are kept, because the damage can depend on a timing or a cluster that no run had.
    """
    return tuple(map(_downgrade, findings))


def _downgrade(finding: LintFinding) -> LintFinding:
    if finding.level != ERROR or finding.rule not in PREDICTING_RULES:
        return finding
    return replace(finding, level=WARNING, why=f"{finding.why}; this did not happen in any fault-free run")
