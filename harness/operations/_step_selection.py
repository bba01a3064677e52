"""Select the step that ``--until`` names."""

from __future__ import annotations

from harness.errors import BadInput
from harness.procedures.plan import Plan
from harness.util.quoting import clean


def select_last_step(plan: Plan, until: str) -> int:
    """Return the number of the step that ``until`` gives as a number or as part of a title, or of the last step.

    Case is ignored, and a whole title takes precedence over part of a title. Raise :class:`BadInput` unless exactly one
    step matches, because another choice could run past the point at which the operator wants to stop.
    """
    if not until:
        return len(plan.steps)
    titles = {number: step.title for number, step in enumerate(plan.steps, 1)}
    if until.isdecimal():
        matches = [number for number in titles if number == int(until)]
    else:
        text = until.casefold()
        whole = [number for number, title in titles.items() if text == title.casefold()]
        matches = whole or [number for number, title in titles.items() if text in title.casefold()]
    if not matches:
        raise BadInput(
            f"--until {until}: the plan has no such step",
            todo=f"use a number from 1 to {len(plan.steps)}, or part of a step's title",
        )
    if len(matches) > 1:
        raise BadInput(
            f"--until {until}: several steps match",
            why="; ".join(f"step {number}: {clean(titles[number])}" for number in matches),
            todo=f"use the step's number, such as --until {matches[0]}",
        )
    return matches[0]
