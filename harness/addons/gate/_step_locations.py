"""Connect the steps in the explanation of a failure with the lines of the user's file."""

from __future__ import annotations

from dataclasses import replace

from harness.addons.gate.result import FailureMode
from harness.addons.gate.subject import Subject
from harness.cluster._explanation import StepReference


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
