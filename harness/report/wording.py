"""Formatting helpers that all plan formats share, for plan titles, fault tolerance and comments on commands."""

import itertools
import re
from collections.abc import Mapping, Sequence

from harness.cluster import DATABASES
from harness.cluster.procedure_names import PlanVerb
from harness.procedures.plan import Plan, StepForecast
from harness.procedures.request import PlanRequest
from harness.procedures.steps import Step
from harness.util.durations import format_clock
from harness.util.quoting import clean

INCONCLUSIVE_OUTCOME = "inconclusive"
"""The outcome that replaces the verdict of a run that did not fail, but in which the lab skipped a command."""

TOLERANCE = "fault tolerance"
"""The label for the number of further server failures that a database can survive."""
LOWEST_TOLERANCE = f"lowest {TOLERANCE}"
NO_QUORUM = "NO QUORUM"
_COMMAND_THEN_ADVICE = re.compile(r"(kubectl [^;'\"]*); (.+)")
"""Matches a kubectl command that is followed by further advice, so that the two can be printed on separate lines."""


def format_violation(reason: str) -> str:
    """Reformat a violation so that its description comes first, followed by its time and property ID."""
    match = re.fullmatch(r"([SPLMC]\d+): (?:(\d+) s: )?(?:operator: )?(.*)", clean(reason))
    if match is None:
        return clean(reason)
    when = f"at {format_clock(int(match[2]))}, " if match[2] else ""
    return f"{match[3]} ({when}{match[1]})"


def format_count(count: int, noun: str) -> str:
    """Format a count with a regular noun, such as ``1 step`` or ``2 steps``."""
    return f"{count} {noun}{'s' * (count != 1)}"


def format_remediation(advice: str, commands: Sequence[str] = ()) -> tuple[str, list[str]]:
    """Return the introduction of a remediation and one line per step. Number the steps if there are several.

    The steps are those that ``advice`` lists as ``(1) first; (2) second``, followed by ``commands``. A shell
    comment among the commands gets no number, because it is not a step.
    """
    introduction, _, rest = clean(advice).partition(" (1) ")
    steps = list[str]()
    while rest:
        step, _, rest = rest.partition(f"; ({len(steps) + 2}) ")
        steps.append(step)
    if steps and (match := _COMMAND_THEN_ADVICE.fullmatch(steps[-1])):
        steps[-1:] = match.groups()
    steps += map(clean, commands)
    if sum(not step.startswith("#") for step in steps) <= 1:
        return introduction, steps
    numbers = itertools.count(1)
    return introduction, [step if step.startswith("#") else f"{next(numbers)}. {step}" for step in steps]


def format_margin(value: int) -> str:
    """Format the number of tolerated failures, or return NO QUORUM if it is negative."""
    return str(value) if value >= 0 else NO_QUORUM


def format_tolerance(values: Mapping[str, int]) -> str:
    """Format the fault tolerance of each database as ``nb 1, sb 0``."""
    return ", ".join(f"{name} {format_margin(value)}" for name, value in values.items())


def format_margins(values: Mapping[str, int]) -> str:
    """Format the tolerance of nb and sb as ``1/0``. If both lack quorum, return a single NO QUORUM."""
    texts = [format_margin(values[database.value]) for database in DATABASES]
    return NO_QUORUM if texts == [NO_QUORUM, NO_QUORUM] else "/".join(texts)


def subject(plan: Plan) -> str:
    """Return the plan's operation (such as ``remove``) and its target nodes, with their addresses."""
    if plan.verb == PlanVerb.RESTORE:  # A restore changes a database, not its target node.
        return clean(PlanRequest.from_plan(plan).description)
    old = f"{plan.old.node} ({plan.old.address})" if plan.old else ""
    new = f"{plan.new.node} ({plan.new.address})" if plan.new else ""
    if plan.verb == PlanVerb.REPLACE:
        return f"replace {old} with {new}"
    return f"{plan.verb} {old or new}"


def short_subject(plan: Plan) -> str:
    """Return the plan's operation (such as ``remove``) and its target nodes, without addresses."""
    if plan.verb in (PlanVerb.RECOVER, PlanVerb.RESTORE):
        # A recovery or restore is not described by an old and a new node, so use its command-line arguments.
        return PlanRequest.from_plan(plan).subject
    if plan.old and plan.new:
        return f"{plan.verb} {plan.old.node} with {plan.new.node}"
    return f"{plan.verb} {plan.target.node}"


def format_lowest_tolerance(rows: tuple[StepForecast, ...]) -> str:
    """Format each database's lowest fault tolerance during the plan and the first step that reaches it."""
    parts = []
    for database in (db.value for db in DATABASES) if rows else ():
        values = [min(row.during[database], row.after[database]) for row in rows]
        parts.append(f"{database} {format_margin(min(values))} (step {values.index(min(values)) + 1})")
    return ", ".join(parts)


def execution_node(step: Step, command: str = "") -> str:
    """Return the node on which ``command`` must run, or "" if it runs wherever kubectl does."""
    is_kubectl = command.startswith(("kubectl ", "pod=$(kubectl "))
    return str(getattr(step, "node", "")) if step.on_node and not is_kubectl else ""


def format_condition(step: Step) -> str:
    """Return the condition under which the step's commands apply, or "" if they always do."""
    return f"only if {step.only_if.format(step)}" if step.only_if else ""


def has_no_placeholder(line: str) -> bool:
    """Return whether a command is free of placeholders such as ``<ID>``."""
    return re.search(r"<[A-Z][^<>]*>", line) is None


def split_comment(line: str) -> tuple[str, str]:
    """Split a line into its command and the text of its trailing comment."""
    command, _, comment = line.partition("  # ")
    return command, comment
