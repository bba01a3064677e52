"""Export a plan as a Markdown runbook. Each step has commands, a checkbox, a rollback and its fault tolerance."""

import re
from collections.abc import Iterator
from dataclasses import replace

from harness.cluster import ClusterView
from harness.export.cluster_identity import ClusterIdentity
from harness.export.commands import CommandLine, step_commands
from harness.export.markers import plan_marker, step_marker
from harness.export.rollback import (
    Rollback,
    count_steps_with_rollback,
    describe_reverse_plan_limits,
    describe_simulation,
    find_rollbacks,
    format_reverse_commands,
    format_spare_commands,
)
from harness.procedures.plan import NoteTiming, Plan, StepForecast, select_tasks
from harness.procedures.request import PlanRequest
from harness.procedures.rules.catalogue import Route, describe_unenforced_rules
from harness.procedures.steps import RollNextPod
from harness.rehearsal.durations import estimate_durations
from harness.rehearsal.rollback import NOT_REHEARSED, RollbackRehearsal
from harness.report.layout import HELM_COMMAND
from harness.report.plan_impact import (
    CLUSTER_OPTIONS,
    describe_manual_steps,
    format_duration,
    format_workload_impact,
)
from harness.report.plan_text import describe_hazards
from harness.report.rollback_text import describe_lasting_effects
from harness.report.status_text import check_lines
from harness.report.wording import LOWEST_TOLERANCE, TOLERANCE, format_lowest_tolerance, format_tolerance, subject
from harness.util.markdown_text import escape_markdown, format_inline_code
from harness.util.quoting import clean

_COMMAND_IN_PROSE = re.compile("`([^`]+)`")
_STALL_ADVICE = (
    "If a member fails while both the old and the new node are members, sb can stop receiving changes. "
    "In that case, `ovnswap status` prints the leadership transfer that ends the stall."
)


def render_runbook(
    plan: Plan,
    rows: tuple[StepForecast, ...],
    view: ClusterView,
    lab: str = "",
    stalls: tuple[float, ...] = (),
    *,
    rollback: RollbackRehearsal = NOT_REHEARSED,
) -> str:
    """Return the complete Markdown document. ``lab`` names the lab that the plan is for, if any.

    ``stalls`` has the longest write stalls of nb and sb in a simulation of the document's commands, if they are known.
    """
    out = [f"# ovn-central: {_format_prose(subject(plan))}", ""]
    if plan.refusals:
        out += ["**REFUSED: this plan failed its preflight checks. Do not run it.**", ""]
    out += [f"- **For a lab only, not a real cluster:** {_format_prose(lab)}"] if lab else []
    out += [f"- Procedure: {_format_prose(plan.procedure)}"]
    if plan.order:
        out.append(f"- Order: {_format_prose(plan.order)}")
    out += [f"- Manual: {_format_prose(line)}" for line in describe_manual_steps(plan)]
    out += [f"- Note: {_format_note(note)}" for note in plan.notes]
    out += [f"- Note: {_format_prose(note)}" for note in describe_hazards(rows)]
    out += [f"- Check: {_format_prose(line.removeprefix('check:'))}" for line in check_lines(plan.checks)]
    out += [f"- Digest: `{plan.digest}`", "- Requested by: ____ Approved by: ____ Change: ____ Time: ____", ""]
    for title, lines in change_request_sections(plan, rows, view, stalls, rollback=rollback).items():
        out += [f"### {title}", ""]
        out += [*(f"- {_format_prose(line)}" for line in lines), ""]
    out += _safety_section(plan)
    identity = ClusterIdentity.from_plan(plan, view)
    out += ["### Verify the cluster", "", "\n\n".join(identity.describe_check()), ""]
    out += ["```bash", *identity.format_check(), "```", ""]
    out += [plan_marker(plan), ""]
    commands, rollbacks = step_commands(plan.steps, view), find_rollbacks(plan, view, rollback)
    steps = zip(rows, commands, rollbacks, strict=True)
    for number, part in enumerate(steps, start=1):
        out += _step_section(number, *part, view)
    if not plan.refusals and (tasks := select_tasks(plan.tasks, NoteTiming.AFTER)):
        # A second-level heading would be read back as a step.
        out += ["### After the last step", "", *(f"- Next: {_format_note(task)}" for task in tasks), ""]
    return "\n".join(out)


def _format_note(note: str) -> str:
    """Escape ``note``. A final Helm command becomes code, because Markdown would drop its backslashes."""
    match = HELM_COMMAND.search(note)
    if match is None:
        return _format_prose(note)
    return f"{_format_prose(note[: match.start()])} {format_inline_code(clean(note[match.start() :]))}".lstrip()


def _safety_section(plan: Plan) -> list[str]:
    """Return the section that explains the checks among the commands, and lists the rules that they do not enforce."""
    usage = (
        "Run one code block at a time, all in the same shell. "
        "Stop if a command prints `STOP:`, or if a wait exceeds the step's time limit."
    )
    out = ["### Safety rules", "", usage, ""]
    if plan.old is not None and any(isinstance(step, RollNextPod) and step.newcomer for step in plan.steps):
        out += [_STALL_ADVICE, ""]
    if unenforced := describe_unenforced_rules(Route.COMMANDS, plan.steps):
        out += ["This runbook does not enforce the following rules, but `ovnswap apply` does:", ""]
        out += [*(f"- {_format_prose(line)}" for line in unenforced), ""]
    return out


def _format_prose(text: str) -> str:
    """Escape ``text``, except that the commands between backticks become inline code."""
    parts = _COMMAND_IN_PROSE.split(clean(text))
    return "".join(
        format_inline_code(part) if index % 2 else re.sub(r"\S(?:.*\S)?", lambda match: escape_markdown(match[0]), part)
        for index, part in enumerate(parts)
    )


def _step_section(
    number: int, row: StepForecast, lines: tuple[CommandLine, ...], rollback: Rollback, view: ClusterView
) -> list[str]:
    step = row.step
    out = [f"## {number}. {_format_prose(step.title)}", step_marker(step, tuple(line.command for line in lines))]
    in_code_block = False
    for line in lines:
        introduction = line.manual_reason or line.purpose
        if introduction or not in_code_block:
            out += ["```"] if in_code_block else []
            out += [f"{_format_prose(introduction[0].upper() + introduction[1:])}:"] if introduction else []
            out.append("```bash")
        out.append(line.command)
        # End the code block wherever the reader must check or act.
        in_code_block = not (line.until or introduction)
        out += [] if in_code_block else ["```"]
        hint = line.until if line.is_instruction else f"wait until {line.until}"
        out += [f"{_format_prose(hint[0].upper() + hint[1:])}."] if line.until else []
    out += ["```"] if in_code_block else []
    out.append(f"- [ ] Done when: {_format_prose(step.done_when(view))} (within {step.deadline:g} s)")
    after = format_tolerance(row.after)
    during = format_tolerance(row.during)
    out.append(f"- {TOLERANCE.capitalize()}: {after}" + (f" (during the step: {during})" if during != after else ""))
    if not row.is_safe_point:
        alternative = ", or follow the rollback now" if rollback.restores_members else ""
        out.append(f"- **Do not stop here.** Continue with the next step immediately{alternative}.")
    if rollback.command:
        out.append(f"- Rollback: {format_inline_code(rollback.command)}")
    elif rollback.needs_reverse_plan:
        out.append(f"- Rollback: {_format_prose(rollback.advice)} (see [Rollback](#rollback))")
    elif rollback.advice:
        out.append(f"- Rollback: {_format_prose(rollback.advice)}")
    return [*out, ""]


# -- Change request: what a review board needs to approve the plan, in at most two printed pages --


def change_request_sections(
    plan: Plan,
    rows: tuple[StepForecast, ...],
    view: ClusterView,
    stalls: tuple[float, ...] = (),
    *,
    rollback: RollbackRehearsal = NOT_REHEARSED,
) -> dict[str, list[str]]:
    """Return the plain-text lines of each change request section, by title. Commands are enclosed in backticks."""
    arguments = replace(PlanRequest.from_plan(plan), at_once=0).quoted_arguments
    return {
        "Impact": [*_impact_lines(plan, rows, view, stalls)],
        "Rollback": _format_runbook_rollback(plan, view, rollback),
        "Validity": [
            "The check results are valid until the cluster is changed or a server fails.",
            "In the commands, NAME is your kubeconfig context, and UID is the UID of its kube-system namespace.",
            f"Run `ovnswap check {arguments} {CLUSTER_OPTIONS}` just before the change. It reports GO or NO-GO.",
            "`ovnswap apply` checks the cluster before each step, and stops if it does not match the plan.",
        ],
        "Evidence": [
            f"Before: `ovnswap rehearse {arguments} {CLUSTER_OPTIONS}` tests the plan with injected faults.",
            "`ovnswap rehearse FILE` and `ovnswap gate FILE` do the same with the commands of this document.",
            "After: `ovnswap verify --context NAME --allow-cluster UID` checks the members, files and pod network.",
            "The commands of this document leave no run record, so keep the output of your terminal.",
        ],
    }


def _format_runbook_rollback(plan: Plan, view: ClusterView, rehearsal: RollbackRehearsal) -> list[str]:
    """Return the lines that explain how to undo the runbook's commands. They leave no run record for ``abort``."""
    lines = ["This runbook has no rollback. If it is interrupted, continue with the step at which it stopped."]
    if count_steps_with_rollback(plan, rehearsal):
        commands = format_reverse_commands(plan, "rollback.md")
        lines = [
            "To restore the previous members, follow the rollback of the last step that you started.",
            f"To run the reverse plan, create it with `{' && '.join(commands)}`, and follow rollback.md.",
            *describe_reverse_plan_limits(plan, view, rehearsal),
        ]
    if commands := format_spare_commands(plan, view, "spare.md"):
        lines.append(f"To use another spare, run `{' && '.join(commands)}` with its name, and follow spare.md.")
    if plan.has_rollback:
        lines.append(" ".join(describe_simulation(rehearsal)))
    return [*lines, *describe_lasting_effects(plan, rehearsal)]


def _impact_lines(
    plan: Plan, rows: tuple[StepForecast, ...], view: ClusterView, stalls: tuple[float, ...]
) -> Iterator[str]:
    """Yield the lines that describe the plan's duration, and its impact on the databases and on workloads."""
    times = estimate_durations(plan, view)
    if times.seconds:
        waits = " and ".join(f"{seconds:.0f} s in {name}" for name, seconds in zip(("nb", "sb"), stalls, strict=False))
        pause = "The pause of writes was not measured."
        if stalls:
            pause = f"Writes pause for about {waits} (simulated; some runs and real clusters pause longer)."
        yield f"The change takes about {format_duration(plan, times.total)}. {pause}"
    if rows:
        yield f"{LOWEST_TOLERANCE.capitalize()}: {format_lowest_tolerance(rows)}"
    yield from format_workload_impact(plan, view)
