"""Lint rules for exported plans that were edited. Each rule covers certain kinds of step.

A missing, added or moved step is reported unless the edit has no effect. It is allowed to repeat a read-only step or
the previous step, to omit a step whose value is already set, and to swap independent steps.
"""

from collections.abc import Iterator
from contextlib import suppress

from harness.errors import BadInput
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import KeepPodForLast
from harness.runbooks.lint.base import (
    ERROR,
    MEMBERSHIP_VERBS,
    NOTE,
    RECOVERY,
    REPAIR,
    WARNING,
    LintContext,
    LintProblems,
    Rule,
    build_rule,
)
from harness.runbooks.lint.step_edits import FALLBACK_RULE, StepEdit, find_step_edits, select_rule


def find_plan_edits(context: LintContext) -> Iterator[StepEdit]:
    """Yield the edits made since the export. Yield nothing if the runbook is not an exported plan."""
    plan, steps = context.book.exported, context.steps
    order = plan.exported_steps if plan is not None else None
    if plan is not None and order is None:
        # The export does not record its original steps, so regenerate the plan. If only the export has a KeepPodForLast
        # step, it restarts the pods in another order, so the two plans cannot be compared.
        with suppress(BadInput):
            order = build_plan(PlanRequest.from_plan(plan), context.view, lambda name: None).steps
        if [any(isinstance(step, KeepPodForLast) for step in sequence) for sequence in (steps, order or ())] == [
            True,
            False,
        ]:
            return
    if not order or order == steps:
        return
    yield from (edit for edit in find_step_edits(order, steps) if edit.has_effect)


def _build_plan_rule(
    name: str, *, hazards: tuple[int, ...] = (), level: str = ERROR, verbs: tuple[str, ...] = MEMBERSHIP_VERBS
) -> Rule:
    def check(context: LintContext) -> LintProblems:
        lines = [written.line for written in context.book.steps] + [context.last_line]
        for edit in find_plan_edits(context):
            if select_rule(edit, context) == name:
                yield lines[edit.index], edit.describe("the exported plan")

    return build_rule(name, check, level=level, verbs=verbs, hazards=hazards)


PLAN_RULES: tuple[Rule, ...] = (
    _build_plan_rule("UNSEEN", hazards=(15, 24)),
    _build_plan_rule("BACKUP-LATE", level=NOTE),
    _build_plan_rule("BRAKES"),
    _build_plan_rule("BRAKES-LEFT"),
    _build_plan_rule("POD-SKIPPED"),
    _build_plan_rule("LEAVER-EARLY"),
    _build_plan_rule("LABEL-OTHER", hazards=(12,)),
    _build_plan_rule("NEWCOMER-LATE", hazards=(9, 10)),
    _build_plan_rule("LEADERS-APART"),
    _build_plan_rule("UNCONFIRMED", hazards=(30,)),
    _build_plan_rule("REMOVE-ORDER", hazards=(13, 14)),
    _build_plan_rule("FILES-OTHER", hazards=(3, 4, 5, 6)),
    _build_plan_rule("CLIENTS-UNAWAITED", hazards=(28,)),
    _build_plan_rule("WRITERS-LATE", hazards=(28,)),
    _build_plan_rule(FALLBACK_RULE, level=WARNING, verbs=(*MEMBERSHIP_VERBS, REPAIR, RECOVERY)),
)
