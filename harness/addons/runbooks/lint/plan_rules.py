"""The rules for plans that were exported and then changed. Each is about some kinds of steps.

A step that is missing, new, or at another place is a change, unless it makes no difference: looks may be repeated, a
step that was just done may be done again, what was done before may be left out, and steps may change places that have
nothing to do with each other.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from difflib import SequenceMatcher
from typing import NamedTuple

from harness.addons.runbooks.lint.base import (
    ERROR,
    MEMBERSHIP,
    NOTE,
    RECOVERY,
    REPAIR,
    WARNING,
    Found,
    Looked,
    Rule,
    rule,
)
from harness.cluster import CENTRAL
from harness.errors import BadInput
from harness.procedures.request import Wanted, make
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
from harness.procedures.steps.projection import interchangeable

MISSING, MOVED, NEW = "missing", "moved", "new"
_OTHER = Step.changed
"""The rule for steps that have none of their own, and for plans that change no membership."""


class Change(NamedTuple):
    """``step`` is missing, moved, or new in the plan, as can be seen at ``line``."""

    kind: str
    line: int
    step: Step
    seen: str
    is_first: bool = False
    """Whether the plan begins with it."""


def changes(looked: Looked) -> Iterator[Change]:
    """What was changed since the export; nothing for what is no exported plan."""
    plan, steps = looked.book.exported, looked.steps
    order = plan.exported_steps if plan is not None else None
    if plan is not None and order is None:
        # Pages of earlier releases do not have their order. For these the plan is made anew, unless it had another
        # order then, in which a pod was kept for last.
        with suppress(BadInput):
            order = make(Wanted.like(plan), looked.view, lambda name: None).steps
        if [any(isinstance(step, KeepPodForLast) for step in one) for one in (steps, order or ())] == [True, False]:
            return
    if not order or order == steps:
        return
    lines = [written.line for written in looked.book.steps] + [looked.end]
    blocks = SequenceMatcher(None, steps, order, autojunk=False).get_matching_blocks()
    kept = {block.b + more: block.a + more for block in blocks for more in range(block.size)}  # still in their order
    moved: dict[int, int] = {}  # steps that are at another place: number in the plan -> place in the file
    for number, step in enumerate(order):
        free = [at for at, other in enumerate(steps) if other == step and at not in (*kept.values(), *moved.values())]
        if number not in kept and free:
            moved[number] = free[0]
    places = {**kept, **moved}
    for number, step in enumerate(order):
        if number not in places:
            if isinstance(step, SetEnv) and step in order[:number]:
                continue  # an earlier step sets the same value
            place = min((places[later] for later in places if later > number), default=-1)
            yield Change(
                MISSING, lines[place], step, f"the plan has a step before this: {step.title}", is_first=not number
            )
        elif number in moved:
            place = places[number]
            passed = [order[other] for other in places if (other < number) != (places[other] < place)]
            # Some steps may change places, but the first look comes before any change.
            if not all(step == one or (interchangeable(step, one) and (one.read_only or number)) for one in passed):
                seen = f"{step.title} has another place in the plan: it is step {number + 1} there"
                yield Change(MOVED, lines[place], step, seen, is_first=not number)
    for place, step in enumerate(steps):
        repeats = step in (*steps[max(place - 1, 0) : place], *steps[place + 1 : place + 2])
        if place not in places.values() and not step.read_only and not repeats:
            yield Change(NEW, lines[place], step, f"the plan has no such step: {step.title}")


def _rule_of(change: Change, looked: Looked) -> str:
    step = change.step
    if looked.book.verb not in MEMBERSHIP:
        return _OTHER
    if isinstance(step, AwaitInOrder) and change.is_first:
        return "UNSEEN"
    if isinstance(step, Label | Unlabel) and change.kind == NEW:
        return "LABEL-OTHER"
    if isinstance(step, Scale) and change.kind == NEW and step.replicas < len(looked.view.labelled()):
        return ScaleIn.changed
    if isinstance(step, ClearFiles) and step.address == looked.newcomer:
        return "NEWCOMER-LATE"
    if isinstance(step, SetEnv) and step.workload == CENTRAL:
        return "BRAKES"
    if isinstance(step, SetEnv) and (step.kind == "DaemonSet" or change.kind == MOVED):
        return "CLIENTS-UNAWAITED"
    ends_the_rollout = isinstance(step, RolloutStatus) and step.workload == CENTRAL
    if ends_the_rollout or (isinstance(step, SetMinReadySeconds) and not step.seconds):
        return "BRAKES-LEFT"
    return step.changed


def _rule(name: str, *, hazards: tuple[int, ...] = (), level: str = ERROR, verbs: tuple[str, ...] = MEMBERSHIP) -> Rule:
    def check(looked: Looked) -> Found:
        return ((change.line, change.seen) for change in changes(looked) if _rule_of(change, looked) == name)

    return rule(name, check, level=level, verbs=verbs, hazards=hazards)


PLAN_RULES: tuple[Rule, ...] = (
    _rule("UNSEEN", hazards=(15, 24)),
    _rule("BACKUP-LATE", level=NOTE),
    _rule("BRAKES"),
    _rule("BRAKES-LEFT"),
    _rule("POD-SKIPPED"),
    _rule("LEAVER-EARLY"),
    _rule("LABEL-OTHER", hazards=(12,)),
    _rule("NEWCOMER-LATE", hazards=(9, 10)),
    _rule("LEADERS-APART"),
    _rule("UNCONFIRMED", hazards=(30,)),
    _rule("REMOVE-ORDER", hazards=(13, 14)),
    _rule("FILES-OTHER", hazards=(3, 4, 5, 6)),
    _rule("CLIENTS-UNAWAITED", hazards=(28,)),
    _rule("WRITERS-LATE", hazards=(28,)),
    _rule(_OTHER, level=WARNING, verbs=(*MEMBERSHIP, REPAIR, RECOVERY)),
)
