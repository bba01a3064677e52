"""Find the step at which a run first stopped."""

from __future__ import annotations

from dataclasses import replace

from harness.cluster.recording import RecordedStep, Recording
from harness.gate.result import FailureMode
from harness.invariants.base import (
    RunNote,
)
from harness.rehearsal import single_run
from harness.rehearsal.statistics import normalize_reason
from harness.rehearsal.verdict import Verdict


def first_failed_step(recording: Recording) -> RecordedStep | None:
    return next((step for step in recording.steps if step.outcome == "failed"), None)


def add_first_failure(failure: FailureMode) -> FailureMode:
    """If the verdict of ``failure`` is "refused", replace its reason with the first step that failed.

    When a plan stops, a rehearsal runs it again. A plan that cannot be regenerated restarts from step 1, and its
    preflight checks then refuse the half-finished change. That refusal hides the step that really failed.
    If an export is stuck without a fault, the reason is replaced too, because it only names something left undone.
    """
    case = failure.shortest_run.case
    is_stuck_export = failure.verdict is Verdict.STUCK and case.export is not None and not case.planned_faults
    if failure.verdict is not Verdict.REFUSED and not is_stuck_export:
        return failure
    summary, recording = single_run.run_recorded(case)
    if (step := first_failed_step(recording)) is None:
        return replace(failure, shortest_run=summary, simulated_recording=recording)
    reason = f"the plan stops at step {step.number} ({step.title}): {step.reply}"
    first_attempt = tuple(event for event in summary.story if event.at <= (step.ended or step.started))
    shortest = replace(summary, problems=(RunNote(reason),), story=first_attempt)
    return replace(
        failure,
        description=normalize_reason(reason, case.spec.node_names()),
        shortest_run=shortest,
        simulated_recording=replace(recording, reasons=(reason,)),
    )
