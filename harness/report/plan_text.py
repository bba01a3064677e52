"""Format a plan for an 80-column terminal: a summary, the preflight result, and one line per phase or step."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from itertools import groupby

from harness.cluster import DATABASES, preflight
from harness.cluster.procedure_names import ProcedureName
from harness.procedures.phases import group_by_phase
from harness.procedures.plan import Plan, StepForecast
from harness.procedures.rules.catalogue import Route, describe_unenforced_rules
from harness.procedures.safe_points import ListHazard
from harness.procedures.steps import (
    CONTROLLER,
    RunCommand,
    SetEnv,
)
from harness.rehearsal.durations import UNKNOWN_DURATIONS, Durations
from harness.rehearsal.rollback import NOT_REHEARSED, RollbackRehearsal
from harness.report.layout import WIDTH, align_columns, wrap_command, wrap_text
from harness.report.plan_changes import Change, change_lines
from harness.report.plan_impact import describe_manual_steps, format_duration
from harness.report.rollback_text import describe_abort
from harness.report.status_text import describe_checks
from harness.report.switch_text import LABEL, describe_forecast
from harness.report.wording import (
    NO_QUORUM,
    format_count,
    format_lowest_tolerance,
    format_margins,
    subject,
)
from harness.util.durations import format_clock_with_hours
from harness.util.quoting import clean

STEP_HEADINGS = ("#", "TOLERATES", "SAFE", "TAKES", "ENDS", "STEP")
LEGEND = (
    "TOLERATES: server failures that nb/sb can survive (worst case > at the end).",
    "SAFE: whether it is safe to stop after the step. ENDS: elapsed time (min:sec).",
)
PHASE_HEADINGS = ("STEPS", "TOLERATES", "TAKES", "PHASE")
PHASES_LEGEND = "TOLERATES: server failures that nb/sb can survive (worst case > at the end)."
SUMMARY_FOOTER = "Use -v to list steps, --commands to show commands, -f plan.sh for a script."
DETAILS_FOOTER = "Use --commands to show commands, -f plan.sh for a script that checks each step."
INDENT = " " * 4
"""The indentation of commands."""
_LABEL_WIDTH = 9
"""The width of the label column in the header."""


@dataclass(frozen=True, slots=True)
class StyledLine:
    """A line of plan output. ``kind`` selects its color: head, alarm, warning, phase, step or command."""

    text: str
    kind: str = ""

    def __str__(self) -> str:
        return self.text


def plan_lines(
    plan: Plan,
    rows: tuple[StepForecast, ...],
    commands: Sequence[Sequence[str]] = (),
    durations: Durations = UNKNOWN_DURATIONS,
    lab: str = "",
    next_commands: Sequence[str] = (),
    *,
    details: bool = False,
    cluster_check: Sequence[StyledLine] = (),
    changes: Sequence[Change] = (),
    rollback: RollbackRehearsal = NOT_REHEARSED,
) -> list[StyledLine]:
    """Format the header, the steps grouped by phase, and the digest.

    For a refused plan, return only the header unless ``details`` is set. ``commands`` are printed below their steps.
    ``lab`` names the lab that the plan is for, if any, and ``next_commands`` lists the commands to run next.
    ``cluster_check`` verifies that the commands reach the plan's cluster. It precedes the steps.
    """
    lines = header_lines(plan, rows, durations, lab, next_commands, details=details)
    if plan.refusals and not details:
        return lines
    lines += _rollback_lines(plan, rollback)
    lines += _change_table(changes)
    if cluster_check:
        if unenforced := describe_unenforced_rules(Route.COMMANDS, plan.steps):
            lines += [StyledLine(""), StyledLine("NOT ENFORCED BY THESE COMMANDS", "phase")]
            lines += [StyledLine(line) for text in unenforced for line in wrap_text(text, "- ", "  ")]
        lines += [StyledLine(""), StyledLine("VERIFY THE CLUSTER", "phase"), *cluster_check]
    lines += [
        StyledLine(""),
        *_step_table(plan, rows, durations, commands),
        StyledLine(""),
    ]
    footer = [] if commands or plan.refusals else [StyledLine(DETAILS_FOOTER)]
    return [*lines, *map(StyledLine, LEGEND), *footer, StyledLine(f"digest:  {plan.digest}")]


def summary_lines(
    plan: Plan,
    rows: tuple[StepForecast, ...],
    durations: Durations,
    lab: str = "",
    next_commands: Sequence[str] = (),
    *,
    changes: Sequence[Change] = (),
    rollback: RollbackRehearsal = NOT_REHEARSED,
) -> list[StyledLine]:
    """Format a one-screen summary, with one line per phase and the steps after which it is unsafe to stop."""
    lines = header_lines(plan, rows, durations, lab, next_commands)
    if plan.refusals:
        return lines
    cells: list[tuple[str, ...]] = []
    for phase, indexes in group_by_phase(plan):
        first, last = indexes[0], indexes[-1]
        part, after = rows[first : last + 1], rows[last].after
        worst = {name: min(min(row.during[name], row.after[name]) for row in part) for name in after}
        takes = (
            format_clock_with_hours(sum(durations.seconds[first : last + 1])) if last < len(durations.seconds) else "-"
        )
        tolerates = format_tolerance(replace(rows[last], during=worst))
        cells.append((format_ranges(range(first + 1, last + 2)), tolerates, takes, f"{phase.title}: {phase.purpose}"))
    unsafe = [number for number, row in enumerate(rows, start=1) if not row.is_safe_point]
    lines += _labeled_lines(
        "stop", f"safe to stop after any step{f' except {format_ranges(unsafe)}' if unsafe else ''}"
    )
    lines += _rollback_lines(plan, rollback)
    lines += _change_table(changes)
    head, *table = align_columns((PHASE_HEADINGS, *cells))
    lines += [
        StyledLine(""),
        StyledLine(head, "head"),
        *(StyledLine(line, "alarm" if NO_QUORUM in line else "step") for line in table),
    ]
    return [*lines, StyledLine(PHASES_LEGEND), StyledLine(SUMMARY_FOOTER), StyledLine(f"digest:  {plan.digest}")]


def _rollback_lines(plan: Plan, rehearsal: RollbackRehearsal) -> list[StyledLine]:
    if rehearsal == NOT_REHEARSED or plan.refusals:
        return []
    kind = "" if rehearsal.trials and all(trial.has_passed for trial in rehearsal.trials) else "warning"
    return _labeled_lines("undo", " ".join(describe_abort(plan, rehearsal)), kind)


def _change_table(changes: Sequence[Change]) -> list[StyledLine]:
    return [StyledLine(line) for line in ("", *change_lines(changes))] if changes else []


def format_ranges(numbers: Iterable[int]) -> str:
    """Format ascending numbers as ranges, for example ``4-8, 13``."""
    runs = ([n for _, n in run] for _, run in groupby(enumerate(numbers), key=lambda pair: pair[1] - pair[0]))
    return ", ".join(f"{run[0]}-{run[-1]}" if run[1:] else str(run[0]) for run in runs)


def describe_hazards(rows: Sequence[StepForecast], step_numbers: Sequence[int] = ()) -> list[str]:
    """Return one sentence for each way in which an election could do harm if the change stopped between two steps."""
    sentences, step_numbers = [], step_numbers or range(1, len(rows) + 1)
    for hazard in ListHazard:
        if numbers := [number for number, row in zip(step_numbers, rows, strict=True) if row.hazard is hazard]:
            noun = "step" if len(numbers) == 1 else "steps"
            sentences.append(f"do not stop after {noun} {format_ranges(numbers)}: {hazard.value}")
    return sentences


def _describe_stalls(durations: Durations) -> str:
    stalls = zip(DATABASES, durations.longest_stalls, strict=True)
    text = " and ".join(f"{seconds:.0f} s in {database}" for database, seconds in stalls)
    basis = "simulated" if durations.sizes is None else f"simulated with {durations.sizes}"
    pause = f"pause for about {text} ({basis}; some runs and real clusters pause longer)"
    if durations.is_for_script:
        return f"with ovnswap apply, they {pause}; to measure this script, rehearse it with --no-faults"
    return pause


def header_lines(
    plan: Plan,
    rows: tuple[StepForecast, ...],
    durations: Durations,
    lab: str,
    next_commands: Sequence[str] = (),
    *,
    details: bool = False,
) -> list[StyledLine]:
    """Format the header: whether the plan is allowed, its duration, the next commands and the check results.

    ``details`` adds the checks that passed and the reason for the order of the steps.
    """
    duration = f", {format_duration(plan, durations.total)}" if durations.is_complete else ""
    procedure = "" if plan.procedure == ProcedureName.GUARDED else f", {plan.procedure} procedure"
    steps = format_count(len(rows), "step")
    if plan.reviewed is not None:
        steps = f"{len(rows)} of {len(plan.reviewed.steps)} steps left"
    state = "REFUSED by the preflight checks: " if plan.refusals else ""
    lines = _labeled_lines(
        "plan", f"{state}{subject(plan)}{procedure}: {steps}{duration}", "alarm" if state else "head"
    )
    if next_commands:
        lines += _labeled_lines("next", "rehearse the plan with fault injection, then apply it:")
        lines += [StyledLine(f"  {line}") for line in next_commands]
    if lab:
        lines += _labeled_lines("lab", f"this plan is not for a real cluster ({lab})", "warning")
    if durations.stop_reason:
        number = plan.to_step_number(min(len(durations.seconds) + 1, len(plan.steps)))
        lines += _labeled_lines("time", f"the simulation failed at step {number}: {durations.stop_reason}", "warning")
    elif durations.unavailable_reason:
        lines += _labeled_lines("time", f"unknown: {durations.unavailable_reason}")
    if durations.longest_stalls:
        lines += _labeled_lines("writes", _describe_stalls(durations))
        if any(isinstance(step, SetEnv) and step.workload == CONTROLLER for step in plan.steps):
            lines += _labeled_lines("pods", f"new pods wait for an address while {CONTROLLER} restarts")
    if durations.switches is not None:
        restarts = durations.switches.restarts
        kind = "warning" if restarts is not None and restarts.without_handover else ""
        lines += _labeled_lines(LABEL, describe_forecast(durations.switches), kind)
    if plan.order and details:
        lines += _labeled_lines("order", plan.order)
    kinds = {preflight.REFUSED: "alarm", preflight.WARN: "warning"}
    for verdict, message, commands in describe_checks(plan.checks):
        if verdict != preflight.OK or details:
            lines += _labeled_lines("check", message, kinds.get(verdict, ""))
            lines += [
                StyledLine(line, "command") for command in commands for line in wrap_command(command, _LABEL_WIDTH)
            ]
    if plan.refusals and not details:
        return lines
    lines += _command_step_lines(plan)
    for text in describe_manual_steps(plan):
        lines += _labeled_lines("manual", text, "warning")
    for note in (*plan.notes, *describe_hazards(rows, plan.step_numbers)):
        lines += _labeled_lines("note", note)
    text = f"lowest fault tolerance: {format_lowest_tolerance(rows)}" if rows else ""
    if text and (details or NO_QUORUM in text):
        lines += _labeled_lines("worst", text, "alarm" if NO_QUORUM in text else "")
    return lines


def _command_step_lines(plan: Plan) -> list[StyledLine]:
    lines = []
    for number, step in zip(plan.step_numbers, plan.steps, strict=True):
        if isinstance(step, RunCommand):
            label = "cleanup:" if step.cleanup else "runs:"
            target = "" if step.use_run_cluster else " (in your shell's current context)"
            lines.append(StyledLine(f"{label:<{_LABEL_WIDTH}}step {number}{target}:  {step.command_line}"))
    return lines


def _labeled_lines(label: str, text: str, kind: str = "") -> list[StyledLine]:
    """Wrap ``text`` after ``label``, leaving two columns free for the comment prefix in exported scripts."""
    return [StyledLine(line, kind) for line in wrap_text(clean(text), f"{label}:".ljust(_LABEL_WIDTH), width=WIDTH - 2)]


def _step_table(
    plan: Plan, rows: tuple[StepForecast, ...], durations: Durations, commands: Sequence[Sequence[str]]
) -> list[StyledLine]:
    """Format one row per step, grouped by phase and followed by its commands."""
    as_is = plan.procedure == ProcedureName.DOCUMENTED  # Its commands must appear as in the documentation.
    cells = [
        (
            str(plan.to_step_number(number)),
            format_tolerance(row),
            "yes" if row.is_safe_point else "NO",
            durations.format_step_duration(number, row.step),
            durations.format_step_end(number),
            "",
        )
        for number, row in enumerate(rows, start=1)
    ]
    aligned = align_columns((STEP_HEADINGS, *cells))
    indent = aligned[0].index(STEP_HEADINGS[-1])
    out = [StyledLine(aligned[0], "head")]
    for phase, indexes in group_by_phase(plan):
        out.append(StyledLine(f"{phase.title.upper()}: {phase.purpose}", "phase"))
        for index in indexes:
            kind = "alarm" if cells[index][2] == "NO" or NO_QUORUM in cells[index][1] else "step"
            title = wrap_text(clean(rows[index].step.title), aligned[index + 1].ljust(indent), " " * indent)
            out += [StyledLine(line, kind) for line in title]
            for command in commands[index] if commands else ():
                out += [
                    StyledLine(line, "command")
                    for line in ([INDENT + command] if as_is else wrap_command(command, len(INDENT)))
                ]
    return out


def format_tolerance(row: StepForecast) -> str:
    """Format the server failures that nb and sb tolerate after a step, as in ``1/1``.

    If they tolerate fewer during the step, that value comes first, as in ``0/0 > 1/1``.
    """
    during, after = format_margins(row.during), format_margins(row.after)
    lower = any(row.during[name] < row.after[name] for name in row.after)
    return f"{during} > {after}" if lower else after
