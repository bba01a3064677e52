"""Lint rules for exported plans that were edited. Each rule covers certain kinds of step.

A missing, added or moved step is reported unless the edit has no effect. It is allowed to repeat a read-only step or
the previous step, to omit a step whose value is already set, and to swap independent steps.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from difflib import SequenceMatcher
from typing import NamedTuple

from harness.addons.runbooks.lint.base import (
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
from harness.cluster import CENTRAL
from harness.errors import BadInput
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import (
    AwaitInOrder,
    ClearFiles,
    KeepPodForLast,
    Label,
    RolloutStatus,
    Scale,
    ScaleIn,
    SetEnv,
    SetMinReadySeconds,
    Step,
    Unlabel,
)
from harness.procedures.steps.projection import explain_swappable

MISSING, MOVED, NEW = "missing", "moved", "new"
_FALLBACK_RULE = Step.changed
"""The rule that reports an edited step if no specific rule covers it, or if the plan does not change membership."""


class PlanEdit(NamedTuple):
    """A step that is missing, moved or new compared with the exported plan, reported at ``line``."""

    kind: str
    line: int
    step: Step
    seen: str
    is_first: bool = False
    """Whether the edited step is the first step of the exported plan."""


def find_plan_edits(context: LintContext) -> Iterator[PlanEdit]:
    """Yield the edits made since the export. Yield nothing if the runbook is not an exported plan."""
    plan, steps = context.book.exported, context.steps
    order = plan.exported_steps if plan is not None else None
    if plan is not None and order is None:
        # Exports from earlier releases do not store their original steps, so regenerate the plan. Those releases may
        # have restarted the pods in another order, with a KeepPodForLast step. If only the export has that step, the
        # two plans cannot be compared.
        with suppress(BadInput):
            order = build_plan(PlanRequest.from_plan(plan), context.view, lambda name: None).steps
        if [any(isinstance(step, KeepPodForLast) for step in sequence) for sequence in (steps, order or ())] == [
            True,
            False,
        ]:
            return
    if not order or order == steps:
        return
    lines = [written.line for written in context.book.steps] + [context.last_line]
    blocks = SequenceMatcher(None, steps, order, autojunk=False).get_matching_blocks()
    # Maps the plan index to the file index of each step that kept its relative order.
    kept = {block.b + offset: block.a + offset for block in blocks for offset in range(block.size)}
    moved: dict[int, int] = {}  # Maps a moved step's index in the plan to its index in the file.
    for number, step in enumerate(order):
        free = [at for at, other in enumerate(steps) if other == step and at not in (*kept.values(), *moved.values())]
        if number not in kept and free:
            moved[number] = free[0]
    positions = {**kept, **moved}
    for number, step in enumerate(order):
        if number not in positions:
            if isinstance(step, SetEnv) and step in order[:number]:
                continue  # Omitting this step is harmless, because an earlier step sets the same value.
            position = min((positions[later] for later in positions if later > number), default=-1)
            yield PlanEdit(
                MISSING,
                lines[position],
                step,
                f"a step of the exported plan is missing here: {step.title}",
                is_first=not number,
            )
        elif number in moved:
            position = positions[number]
            passed = [order[other] for other in positions if (other < number) != (positions[other] < position)]
            # A move is harmless if the step is independent of every step that it passed. However, the plan's first
            # step, a check, must not move past any change.
            if not all(
                step == passed_step or (explain_swappable(step, passed_step) and (passed_step.read_only or number))
                for passed_step in passed
            ):
                message = f"step {number + 1} of the exported plan was moved here: {step.title}"
                yield PlanEdit(MOVED, lines[position], step, message, is_first=not number)
    for position, step in enumerate(steps):
        repeats = step in (*steps[max(position - 1, 0) : position], *steps[position + 1 : position + 2])
        if position not in positions.values() and not step.read_only and not repeats:
            yield PlanEdit(NEW, lines[position], step, f"this step is not in the exported plan: {step.title}")


def _rule_for_edit(edit: PlanEdit, context: LintContext) -> str:
    step = edit.step
    if context.book.verb not in MEMBERSHIP_VERBS:
        return _FALLBACK_RULE
    if isinstance(step, AwaitInOrder) and edit.is_first:
        return "UNSEEN"
    if isinstance(step, Label | Unlabel) and edit.kind == NEW:
        return "LABEL-OTHER"
    if isinstance(step, Scale) and edit.kind == NEW and step.replicas < len(context.view.labelled()):
        return ScaleIn.changed
    if isinstance(step, ClearFiles) and step.address == context.new_address:
        return "NEWCOMER-LATE"
    if isinstance(step, SetEnv) and step.workload == CENTRAL:
        return "BRAKES"
    if isinstance(step, SetEnv) and (step.kind == "DaemonSet" or edit.kind == MOVED):
        return "CLIENTS-UNAWAITED"
    ends_the_rollout = isinstance(step, RolloutStatus) and step.workload == CENTRAL
    if ends_the_rollout or (isinstance(step, SetMinReadySeconds) and not step.seconds):
        return "BRAKES-LEFT"
    return step.changed


def _build_plan_rule(
    name: str, *, hazards: tuple[int, ...] = (), level: str = ERROR, verbs: tuple[str, ...] = MEMBERSHIP_VERBS
) -> Rule:
    def check(context: LintContext) -> LintProblems:
        return ((edit.line, edit.seen) for edit in find_plan_edits(context) if _rule_for_edit(edit, context) == name)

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
    _build_plan_rule(_FALLBACK_RULE, level=WARNING, verbs=(*MEMBERSHIP_VERBS, REPAIR, RECOVERY)),
)
