"""A plan as a Markdown runbook: a box to tick, commands to paste, "done when", undo and tolerance for each step."""

from __future__ import annotations

import re

from harness.cluster import ClusterView
from harness.procedures.plan import Plan, StepForecast
from harness.report.change_request import change_request
from harness.report.text import check_lines
from harness.report.typed import CommandLine, typed_steps, undone
from harness.report.wording import margin, safe_points, subject
from harness.runbook.plan_export import plan_mark, step_mark
from harness.steps import Step
from harness.util.shell import clean


def runbook(plan: Plan, rows: tuple[StepForecast, ...], view: ClusterView, lab: str = "") -> str:
    """The whole file. ``lab``: which one it is for, if it is for a lab."""
    out = [f"# ovn-central: {prose(subject(plan))}", ""]
    if plan.refusals:
        out += ["**REFUSED: do not run this plan on the cluster as it is.**", ""]
    out += [f"- **For {prose(lab)}**, and for no real cluster"] if lab else []
    out += [f"- Procedure: {prose(plan.procedure)}"]
    if plan.order:
        out.append(f"- Order: {prose(plan.order)}")
    out += [f"- Note: {prose(note)}" for note in plan.notes]
    out += [f"- Check: {prose(line.removeprefix('check:'))}" for line in check_lines(plan.checks)]
    out += [f"- Digest: `{plan.digest}`", "- Asked by: ____ Approved by: ____ Change: ____ Time: ____", ""]
    for title, lines in change_request(plan, rows, view).items():
        out += [f"### {title}", ""]
        for parts in (clean(line).split("`") for line in lines):  # commands stand between backticks
            out += ["- " + "".join(code(one) if at % 2 else one.replace("<", "&lt;") for at, one in enumerate(parts))]
        out += [""]
    out += [plan_mark(plan), ""]
    typed, undo = typed_steps(plan.steps, view), undone(plan.steps, view)
    steps = zip(rows, typed, safe_points(plan.steps), undo, strict=True)
    return "\n".join(
        [*out, *(line for number, part in enumerate(steps, start=1) for line in _step(number, *part, view))]
    )


def prose(text: str) -> str:
    """``text`` on one line, whose ``<`` begin no element: Markdown takes HTML as it is."""
    return clean(text).replace("<", "&lt;")


def code(text: str) -> str:
    """``text`` as code within a line, between more backticks than it has in a row (CommonMark 6.1)."""
    fence = "`" * (1 + max((len(run) for run in re.findall("`+", text)), default=0))
    blank = " " if len(fence) > 1 else ""
    return f"{fence}{blank}{text}{blank}{fence}"


def _step(
    number: int, row: StepForecast, lines: tuple[CommandLine, ...], safe: bool, undo: str, view: ClusterView
) -> list[str]:
    step = row.step
    out = [f"## {number}. {prose(step.title)}", step_mark(step, tuple(typed.command for typed in lines))]
    pasted = False
    for typed in lines:
        if typed.by_hand or not pasted:
            out += ["```"] if pasted else []
            out += [f"{prose(typed.by_hand[0].upper() + typed.by_hand[1:])}:"] if typed.by_hand else []
            out.append("```bash")
        out.append(typed.command)
        pasted = not (typed.until or typed.by_hand)  # what comes after a look is not pasted with what comes before it
        out += [] if pasted else ["```"]
        hint = typed.until if typed.until.startswith(("if ", "then, ")) else f"look until {typed.until}"
        out += [f"{prose(hint[0].upper() + hint[1:])}."] if typed.until else []
    out += ["```"] if pasted else []
    out.append(f"- [ ] Done when: {prose(step.done_when(view))} (within {step.deadline:g} s)")
    after = ", ".join(f"{name} {margin(value)}" for name, value in row.after.items())
    during = ", ".join(f"{name} {margin(value)}" for name, value in row.during.items())
    out.append(f"- Tolerates: {after}" + (f"; during it {during}" if during != after else ""))
    out += [] if safe else ["- **Do not stop here**: go on at once"]
    out += [f"- Undo: {code(undo) if undo.startswith('kubectl ') else prose(undo)}"] if undo != Step.undone else []
    return [*out, ""]
