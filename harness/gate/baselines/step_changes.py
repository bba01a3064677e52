"""Compare the steps of a procedure with those of its baseline (``gate --against``).

The difference gets the same lint rules as an edited export. Those rules assume that the original steps are correct,
which may not be true of a baseline. The guarded plan for the same operation therefore serves as a reference:

- An edit that brings the procedure closer to the reference is not reported.
- An edit that drops or reorders steps of the reference is always reported.
- A changed argument is reported unless it cannot harm the databases, such as a longer wait.
- Any other edit is reported unless it is part of a fix. A fix resolves a lint finding of the baseline, or replaces the
  baseline's steps with steps of the reference.
"""

import os
from collections import Counter
from collections.abc import Sequence
from contextlib import closing
from dataclasses import asdict, dataclass, replace
from itertools import takewhile

from harness.cluster.procedure_names import ProcedureName
from harness.gate.baselines.approvals import ComparisonFinding
from harness.gate.baselines.read_files import APPROVALS_FILE
from harness.gate.cluster_matrix import ClusterVariant
from harness.gate.subject import Subject, plan_to_runbook
from harness.procedures.request import build_plan, build_reference_plan
from harness.procedures.steps import Backup, RestartRollout, RolloutStatus, SetEnv, Step
from harness.rehearsal.lab_setup import open_lab
from harness.runbooks.lint import ERROR, NOTE, LintFinding, lint
from harness.runbooks.lint.base import MEMBERSHIP_VERBS, LintContext, SourceLine
from harness.runbooks.lint.plan_rules import PLAN_RULES
from harness.runbooks.lint.rules import NO_BACKUP
from harness.runbooks.lint.step_edits import (
    CHANGED,
    FALLBACK_RULE,
    MISSING,
    MOVED,
    NEW,
    StepEdit,
    find_step_edits,
    select_rule,
)
from harness.runbooks.runbook import Runbook

RULES_BY_ID = {rule.id: rule for rule in PLAN_RULES}
COMPARISON_FIX = f"restore the baseline's steps, or approve the change in {APPROVALS_FILE} if it is intended"
_MARKERS = {MISSING: "-", NEW: "+", MOVED: "~", CHANGED: "*"}


@dataclass(frozen=True, slots=True)
class StepChanges:
    """The difference between the steps of a procedure and those of its baseline.

    Attributes:
        lines: One line for each missing (``-``), new (``+``), moved (``~``) or changed (``*``) step, including
            harmless edits.
        findings: The lint findings for the edits that may make the procedure less safe.
    """

    lines: tuple[str, ...] = ()
    findings: tuple[LintFinding, ...] = ()


def compare_steps(candidate: Subject, baseline: Subject, variant: ClusterVariant) -> StepChanges:
    """Compare the steps of two procedures for the same target node on the cluster ``variant``.

    The result is empty if either one is a program, whose steps are not known in advance. Raise :class:`BadInput` if
    either one does not apply to the cluster.
    """
    if ProcedureName.SCRIPT in (candidate.procedure, baseline.procedure):
        return StepChanges()
    runbook, view = candidate.to_runbook(variant)
    case = candidate.case(variant)
    reference: tuple[Step, ...] = ()
    with closing(open_lab(case)) as lab:
        if baseline.is_plan:
            baseline_plan = build_plan(baseline.bind(view, case.request.node), view, lab.files)
            baseline_runbook = plan_to_runbook(baseline_plan, view, baseline.label)
        else:
            baseline_runbook = baseline.read(view, case.request.node)
        if candidate.verb in MEMBERSHIP_VERBS:
            reference = build_reference_plan(case.request, view, lab.files).steps
    return _compare_runbooks(LintContext(runbook, view), baseline_runbook, reference)


def _compare_runbooks(context: LintContext, baseline: Runbook, reference_steps: Sequence[Step]) -> StepChanges:
    steps = [_normalize(step) for step in context.steps]
    original = [_normalize(written.step) for written in baseline.steps]
    reference = [_normalize(step) for step in reference_steps]
    edits = sorted(find_step_edits(original, steps), key=lambda edit: edit.index)
    if not edits:
        return StepChanges()
    resolves_finding = bool(_count_problems(baseline, context) - _count_problems(context.book, context))
    comparison = _Comparison(steps, original, reference, resolves_finding)
    reported = [edit for edit in edits if edit.has_effect and comparison.is_reported(edit)]
    findings = [_build_finding(edit, context, baseline) for edit in reported]
    lines = tuple(_format_edit(edit, names_class=_has_namesake(edit, edits)) for edit in edits)
    return StepChanges(lines, tuple(findings))


def _normalize(step: Step) -> Step:
    """Reset the fields that do not change what a step achieves: a hint for the forecast, and a backup's source.

    Whether ``kubectl set env`` names a container does not change the addresses of a server either.
    """
    if isinstance(step, SetEnv):
        step = replace(step, all_containers=False)
    if isinstance(step, SetEnv | RolloutStatus | RestartRollout):
        return replace(step, restarts_members=False)
    return replace(step, source="") if isinstance(step, Backup) else step


def _count_problems(runbook: Runbook, context: LintContext) -> Counter[str]:
    """Count the lint errors and warnings of ``runbook`` by rule. Omit NO-BACKUP, whose fix needs no other edits."""
    findings = lint(runbook, context.view)
    return Counter(finding.rule for finding in findings if finding.level != NOTE and finding.rule != NO_BACKUP)


@dataclass(frozen=True, slots=True)
class _Comparison:
    """The steps of the procedure, of its baseline (``original``) and of the guarded plan (``reference``)."""

    steps: list[Step]
    original: list[Step]
    reference: list[Step]
    resolves_finding: bool
    """Whether the baseline has a lint error or warning that the procedure does not have."""

    def is_reported(self, edit: StepEdit) -> bool:
        """Return whether ``edit`` may make the procedure less safe. The module's docstring has the criteria."""
        if edit.kind == NEW:
            return self._find_in_reference(edit.index) is None and not self.resolves_finding
        if edit.kind == CHANGED:
            is_fixed = self.resolves_finding and edit.previous not in self.reference
            return self._find_in_reference(edit.index) is None and not is_fixed
        if edit.kind == MISSING:
            is_needed = self.steps.count(edit.step) < self.reference.count(edit.step)
            if isinstance(edit.step, Backup):  # One backup before the first change is enough.
                return edit.step not in takewhile(lambda step: step.read_only, self.steps)
            return is_needed or not self._is_fix()
        return any(self._is_swap_reported(edit.index, other) for other in edit.crossed)

    def _is_swap_reported(self, index: int, other_index: int) -> bool:
        position, other_position = self._find_in_reference(index), self._find_in_reference(other_index)
        if position is None or other_position is None:
            return not self._is_fix()
        return (index < other_index) != (position < other_position)

    def _is_fix(self) -> bool:
        adopts_step = any(step in self.steps and step not in self.original for step in self.reference)
        return self.resolves_finding or adopts_step

    def _find_in_reference(self, index: int) -> int | None:
        """Return the reference's index of the procedure's step ``index``, or None. Equal steps are matched in order."""
        step = self.steps[index]
        positions = [position for position, other in enumerate(self.reference) if other == step]
        occurrence = self.steps[:index].count(step)
        return positions[occurrence] if occurrence < len(positions) else None


def _build_finding(edit: StepEdit, context: LintContext, baseline: Runbook) -> LintFinding:
    rule_id = select_rule(edit, context)
    rule = RULES_BY_ID.get(rule_id, RULES_BY_ID[FALLBACK_RULE])
    written = context.book.steps
    line = written[edit.index].line if edit.index < len(written) else context.last_line
    finding = rule.finding(context.book.name, line, edit.describe("the baseline"))
    # A missing backup is only a warning in general. No run can detect that a change has lost one, so it is an error.
    level = ERROR if isinstance(edit.step, Backup) else finding.level
    if written:
        finding = replace(finding, source=find_python_source(written[min(edit.index, len(written) - 1)].step))
    if edit.original_index is not None:
        original = baseline.steps[edit.original_index]
        source = find_python_source(original.step) or SourceLine(baseline.name, original.line)
        finding = replace(finding, baseline_source=source)
    return ComparisonFinding(**asdict(replace(finding, level=level, fix=COMPARISON_FIX)))


def find_python_source(step: Step) -> SourceLine | None:
    """Return the line of the user's Python code that created ``step``, or None."""
    return SourceLine(os.path.relpath(step.origin.file), step.origin.line) if step.origin is not None else None


def _has_namesake(edit: StepEdit, edits: Sequence[StepEdit]) -> bool:
    """Return whether a step of another class has the same title, as Scale and ScaleIn do."""
    return any(other.step.title == edit.step.title and type(other.step) is not type(edit.step) for other in edits)


def _format_edit(edit: StepEdit, *, names_class: bool = False) -> str:
    if edit.original_index is None:
        position = f"step {edit.index + 1}"
    elif edit.kind == CHANGED:
        position = f"step {edit.index + 1} ({edit.describe_arguments()})"
    elif edit.kind == MISSING:
        position = f"baseline step {edit.original_index + 1}"
    else:
        position = f"step {edit.index + 1} (baseline step {edit.original_index + 1})"
    line = f"{_MARKERS[edit.kind]} {position}: {edit.step.title}"
    return f"{line} ({type(edit.step).__name__})" if names_class else line
