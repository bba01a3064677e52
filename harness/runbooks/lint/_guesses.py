"""Limit the findings that depend on which operation a file performs, if its commands leave that open."""

from __future__ import annotations

from dataclasses import replace

from harness.cluster.procedure_names import PlanVerb
from harness.procedures.steps import DeleteNode, Scale, SetEnv, Unlabel, UpgradeChart
from harness.runbooks.lint.base import ERROR, WARNING, LintFinding
from harness.runbooks.reader import Runbook


def is_guessed_removal(runbook: Runbook) -> bool:
    """Return whether only a kick suggests that ``runbook`` removes a node. A member is also kicked to let it rejoin."""
    if runbook.verb != PlanVerb.REMOVE or runbook.exported is not None:
        return False
    lasting_changes = (Unlabel, Scale, SetEnv, UpgradeChart, DeleteNode)
    return not any(isinstance(written.step, lasting_changes) for written in runbook.steps)


def mark_as_guess(finding: LintFinding) -> LintFinding:
    """Return ``finding`` as at most a warning, with a fix that names the assumption."""
    level = WARNING if finding.level == ERROR else finding.level
    return replace(finding, level=level, fix=f"if the node is meant to leave the cluster, {finding.fix}")
