"""Phrases that all forms of a plan share: when a step is done, what a margin means, where a command is typed."""

from __future__ import annotations

import re
from collections.abc import Mapping

from harness.cluster import DATABASES
from harness.procedures.plan import Plan, StepForecast
from harness.procedures.plan import safe_points as safe_points  # noqa: PLC0414
from harness.procedures.steps import Step
from harness.util.quoting import clean

NO_QUORUM = "NO QUORUM"


def said(reason: str) -> str:
    """A broken property as a sentence: what was seen, when, and which property it is."""
    found = re.fullmatch(r"([SPLMC]\d+): (?:(\d+) s: )?(?:operator: )?(.*)", clean(reason))
    if found is None:
        return clean(reason)
    minutes, seconds = divmod(int(found[2] or 0), 60)
    when = f"at {minutes}:{seconds:02d}, " if found[2] else ""
    return f"{found[3]} ({when}{found[1]})"


def margin(value: int) -> str:
    """How many more servers may fail, in words when the majority is gone."""
    return str(value) if value >= 0 else NO_QUORUM


def margins(values: Mapping[str, int]) -> str:
    """nb and sb, as ``1/0``; NO QUORUM once if both have none."""
    words = [margin(values[database.value]) for database in DATABASES]
    return NO_QUORUM if words == [NO_QUORUM, NO_QUORUM] else "/".join(words)


def subject(plan: Plan) -> str:
    """What the plan does to which nodes, with their addresses."""
    old = f"{plan.old.node} ({plan.old.address})" if plan.old else ""
    new = f"{plan.new.node} ({plan.new.address})" if plan.new else ""
    if plan.verb == "replace":
        return f"replace {old} with {new}"
    return f"{plan.verb} {old or new}"


def short_subject(plan: Plan) -> str:
    """What the plan does to which nodes, without addresses."""
    if plan.verb in ("recover", "restore"):
        from harness.procedures.request import Wanted  # only these are typed without a node

        return Wanted.like(plan).subject
    if plan.old and plan.new:
        return f"{plan.verb} {plan.old.node} with {plan.new.node}"
    return f"{plan.verb} {plan.target.node}"


def lowest_line(rows: tuple[StepForecast, ...]) -> str:
    """The lowest tolerance of each database on the way, and the first step at which it is reached."""
    found = []
    for database in (db.value for db in DATABASES) if rows else ():
        values = [min(row.during[database], row.after[database]) for row in rows]
        found.append(f"{database} {margin(min(values))} (step {values.index(min(values)) + 1})")
    return ", ".join(found)


def typed_on(step: Step, command: str = "") -> str:
    """The node on which the step's ``command`` is typed; "" where kubectl is."""
    is_here = command.startswith(("kubectl ", "pod=$(kubectl "))
    return str(getattr(step, "node", "")) if step.on_node and not is_here else ""


def condition(step: Step) -> str:
    """When the step's commands apply; "" for always."""
    return f"only if {step.only_if.format(step)}" if step.only_if else ""


def stays_as_typed(line: str) -> bool:
    """Whether a command is complete, without a part to fill in such as ``<ID>``."""
    return re.search(r"<[A-Z][^<>]*>", line) is None


def split_comment(line: str) -> tuple[str, str]:
    """(command, what the comment behind it says)."""
    command, _, comment = line.partition("  # ")
    return command, comment
