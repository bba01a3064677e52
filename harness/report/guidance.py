"""One step for the person who types it: what comes, why, what may fail meanwhile, and when it is done."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from harness.cluster import ClusterView, NodeFiles
from harness.procedures.plan import Plan, safe_points
from harness.report.plan_text import phases_of
from harness.report.typed import typed_lines
from harness.report.wording import margin, typed_on
from harness.steps import Step
from harness.util.shell import clean


def awaited(step: Step, view: ClusterView, files: Callable[[str], NodeFiles]) -> str:
    """What is still missing until ``step`` is done, by the same checks as a run has; "" if nothing is."""
    waits = step.pending(view)
    if waits is None and not step.idle(view, files):
        waits = step.done_when(view)
    return waits or ""


def step_lines(plan: Plan, number: int, view: ClusterView) -> list[str]:
    """The step as it is to be typed now: ``view`` is the cluster just before it."""
    step, left = plan.steps[number - 1], plan.steps[number - 1 :]
    phases = phases_of(plan.steps)
    phase = phases[number - 1]
    impact = replace(plan, steps=left).forecast(view)[0]
    worst = ", ".join(f"{name} {margin(value)}" for name, value in impact.during.items())
    commands = typed_lines((step,), view)
    where = typed_on(step, next(iter(commands[0]), ""))
    begins = number == 1 or phases[number - 2] is not phase
    lines = ["", *([f"{phase.title.upper()}: {phase.purpose}"] if begins else [])]
    lines += [f"step {number} of {len(plan.steps)}: {clean(step.title)}"]
    problem = step.blocked(view)
    if problem is not None:
        lines.append(f"  NOT YET:   {clean(problem.seen)}" + (f" ({clean(problem.why)})" if problem.why else ""))
    lines += [f"  type{f' on {where}' if where else ''}:"] if commands[0] else []
    lines += [f"    {clean(command)}" for command in commands[0]]
    lines += [f"  done when: {clean(step.done_when(view))}", f"  meanwhile: {worst} more servers may fail"]
    undo = step.undo(view)
    lines += [f"  take back: {clean(undo)}"] if undo != Step.undone else []
    return [*lines, *([] if safe_points(plan.steps)[number - 1] else ["  DO NOT STOP after it: go on at once"])]
