"""Locate the gate's failures and lint findings in the user's file: by step, by line and by node name.

The gate runs a saved or exported plan on simulated clusters, whose nodes have other names and addresses. The results
are reported with those of the user's plan.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from harness.cluster import ClusterView
from harness.cluster.runs.events import StepReference
from harness.cluster.runs.recording import RecordedAttempt, RecordedStep, Recording
from harness.gate.baselines.approvals import ComparisonFinding
from harness.gate.baselines.source_edits import SourceEdits
from harness.gate.baselines.step_changes import find_python_source
from harness.gate.result import FailureMode, GateResult
from harness.gate.subject import Subject
from harness.invariants.base import RunNote
from harness.procedures.plan import Plan
from harness.procedures.steps import Step
from harness.rehearsal import single_run
from harness.rehearsal.rebind import match_nodes
from harness.rehearsal.statistics import normalize_reason
from harness.rehearsal.verdict import Verdict
from harness.runbooks.lint import LintFinding
from harness.runbooks.lint.base import RULE_TEXTS, SourceLine

_NAME_OR_ADDRESS = re.compile(r"\w(?:[\w.-]*\w)?")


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
    entry = RULE_TEXTS[finding.rule]
    fix = entry.python or (finding.fix if entry.remediation else "restore the steps, or approve the change")
    step = steps[finding.line - 1] if 0 < finding.line <= len(steps) else None
    if step is None or step.origin is None:
        return replace(finding, fix=fix)
    return replace(
        finding,
        seen=f"{finding.seen} ({type(step).__name__} at {step.origin})",
        fix=fix,
        source=find_python_source(step),
    )


def point_to_edits(result: GateResult, baseline: Subject) -> GateResult:
    """Return ``result`` with its failures and its differences from ``baseline`` located at the edits that caused them.

    A run fails at a command that is often correct, such as the kick after a deleted wait. The reviewer needs the edit.
    """
    subject, edits = result.subject, SourceEdits(result.subject, baseline)
    findings = tuple(
        _point_finding_to_edit(finding, subject, edits) if isinstance(finding, ComparisonFinding) else finding
        for finding in result.findings
    )
    result = replace(result, findings=findings)
    if baseline.cluster_change is not None or (first_edit := edits.find_related_edit(None)) is None:
        return result  # The settings are the likely cause of a failure.
    differences = (_get_source(error, subject) for error in result.errors if isinstance(error, ComparisonFinding))
    difference = next(filter(None, differences), None)

    def point_to_edit(failure: FailureMode) -> FailureMode:
        source = SourceLine(failure.file or subject.file, failure.line) if failure.line else None
        edit = edits.find_edit(source) or difference or edits.find_related_edit(source) or first_edit
        return replace(failure, file="" if edit.file == subject.file else edit.file, line=edit.line)

    return replace(result, failures=tuple(map(point_to_edit, result.failures)), edit=difference or first_edit)


def _point_finding_to_edit(finding: LintFinding, subject: Subject, edits: SourceEdits) -> LintFinding:
    source = _get_source(finding, subject)
    edit = edits.find_edit(source, finding.baseline_source) or edits.find_related_edit(source, finding.baseline_source)
    if edit is None:
        return finding
    return replace(finding, file=edit.file, line=edit.line) if subject.file else replace(finding, source=edit)


def _get_source(finding: LintFinding, subject: Subject) -> SourceLine | None:
    return SourceLine(finding.file, finding.line) if subject.file else finding.source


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


@dataclass(frozen=True, slots=True)
class RunbookNames:
    """A mapping from the node names and addresses of a simulated cluster to those in the user's plan.

    ``note`` is printed next to a replay command. It says which simulated node stands for which of the user's nodes.
    """

    names: Mapping[str, str]
    note: str = ""

    @classmethod
    def from_plans(cls, original: Plan, in_lab: Plan, lab: ClusterView) -> RunbookNames:
        """Build the mapping by comparing the user's plan ``original`` with its translation ``in_lab``.

        ``lab`` is the simulated cluster for which the plan was translated.
        """
        old, new = (target.node if target is not None else "" for target in (in_lab.old, in_lab.new))
        nodes, addresses = match_nodes(original, lab, old, new)
        if all(lab_value == plan_value for plan_value, lab_value in (*nodes.items(), *addresses.items())):
            return cls({})
        names = {lab_value: plan_value for plan_value, lab_value in addresses.items()}
        # A plan knows the remaining members only by address, so their simulated names are replaced by addresses.
        names |= {node.name: names[node.address] for node in lab.nodes if node.address in names}
        names |= {lab_value: plan_value for plan_value, lab_value in nodes.items()}
        roles = (
            f"{lab_value.node} ({lab_value.address}) stands for {plan_value.node} ({plan_value.address})"
            for lab_value, plan_value in ((in_lab.old, original.old), (in_lab.new, original.new))
            if lab_value is not None and plan_value is not None
        )
        return cls(names, f"the replay uses the lab's nodes: {', '.join(roles)}")

    def rename_in_text(self, message: str) -> str:
        return _NAME_OR_ADDRESS.sub(lambda match: self.names.get(match[0], match[0]), message)

    def rename_in_finding(self, finding: LintFinding) -> LintFinding:
        return replace(finding, seen=self.rename_in_text(finding.seen), fix=self.rename_in_text(finding.fix))

    def rename_in_failure(self, failure: FailureMode, recording: Recording | None) -> FailureMode:
        """Return the failure ``failure`` with the user's node names in its messages.

        Its test case keeps the simulated names, so that it can be replayed.
        """
        run = failure.shortest_run
        events = tuple(replace(event, text=self.rename_in_text(event.text)) for event in run.story)
        problems = tuple(replace(problem, text=self.rename_in_text(problem.text)) for problem in run.problems)
        shortest = replace(run, problems=problems, story=events)
        if run.explanation is not None:
            shortest = replace(shortest, explanation=run.explanation.map_text(self.rename_in_text))
        base = failure.base_failure
        return replace(
            failure,
            shortest_run=shortest,
            base_failure=base and replace(base, problem=self.rename_in_text(base.problem)),
            simulated_recording=recording and self._rename_in_recording(recording),
            lab_nodes=self.note,
        )

    def _rename_in_recording(self, recording: Recording) -> Recording:
        return replace(
            recording,
            reasons=tuple(map(self.rename_in_text, recording.reasons)),
            explanation=recording.explanation and recording.explanation.map_text(self.rename_in_text),
            attempts=tuple(map(self._rename_in_attempt, recording.attempts)),
            server_timelines=tuple(
                replace(lane, node=self.rename_in_text(lane.node)) for lane in recording.server_timelines
            ),
            marks=tuple(replace(mark, description=self.rename_in_text(mark.description)) for mark in recording.marks),
            node_names={host: self.rename_in_text(node) for host, node in recording.node_names.items()},
        )

    def _rename_in_attempt(self, attempt: RecordedAttempt) -> RecordedAttempt:
        """Put the user's node names into the titles and replies of recorded steps, but not into their commands."""
        steps = (
            replace(step, title=self.rename_in_text(step.title), reply=self.rename_in_text(step.reply))
            for step in attempt.steps
        )
        return replace(attempt, steps=tuple(steps))
