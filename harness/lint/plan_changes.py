"""Compares the steps of an exported plan with the order that it was exported with.

A step that is missing, new, or at another place is a change, unless it makes no difference: looks may be repeated, a
step that was just done may be done again, what was done before may be left out, and steps may change places that have
nothing to do with each other.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from difflib import SequenceMatcher
from typing import NamedTuple

from harness.errors import BadInput
from harness.lint.base import Looked
from harness.procedures.wanted import Wanted, make
from harness.steps import KeepPodForLast, SetEnv, Step
from harness.steps.foreseen import interchangeable

MISSING, MOVED, NEW = "missing", "moved", "new"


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
                continue  # it has the value since then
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
