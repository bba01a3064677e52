"""Connect the steps in failures and lint findings with the lines of the user's file."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from harness.cluster.event_tags import StepReference
from harness.gate.result import FailureMode
from harness.gate.subject import Subject
from harness.procedures.steps import Step
from harness.runbooks.lint import LintFinding
from harness.runbooks.lint.base import RULE_TEXTS


def add_step_locations(subject: Subject, failure: FailureMode) -> FailureMode:
    """Return ``failure`` with the location of the step that it is attributed to.

    The steps of a Python procedure know where they were created, and the failure gets that location. The steps of a
    runbook do not, so the explanation gets their lines from the runbook.
    """
    explanation = failure.shortest_run.explanation
    if explanation is None or explanation.step is None:
        return failure
    if not subject.file:
        return replace(failure, file=explanation.step.file, line=explanation.step.line)
    written_steps = subject.to_runbook(failure.variant)[0].steps

    def locate(step: StepReference) -> StepReference:
        written = written_steps[step.number - 1] if step.number <= len(written_steps) else None
        if written is None or written.step.title != step.title:  # A rerun may use the built-in procedure instead.
            return step
        return replace(step, file=subject.file, line=written.line)

    return replace(failure, shortest_run=replace(failure.shortest_run, explanation=explanation.map_steps(locate)))


def describe_for_python(finding: LintFinding, steps: Sequence[Step]) -> LintFinding:
    """Return ``finding`` with a fix in terms of steps, and with the class and source line of its step in ``steps``."""
    texts = RULE_TEXTS.get(finding.rule, {})
    fix = texts.get("Python") or (finding.fix if "Fix" in texts else "restore the steps, or approve the change")
    step = steps[finding.line - 1] if 0 < finding.line <= len(steps) else None
    if step is None or step.origin is None:
        return replace(finding, fix=fix)
    return replace(finding, seen=f"{finding.seen} ({type(step).__name__} at {step.origin})", fix=fix)
