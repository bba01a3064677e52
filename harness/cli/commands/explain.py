"""``ovnswap explain``: print the catalogue's entry for an ID, completed with the facts that the code defines."""

import difflib
import inspect
import re
from collections.abc import Iterator
from dataclasses import MISSING, fields, replace
from pathlib import Path

import click

from harness.cli.help_text import SectionCommand
from harness.cli.options.common import output_options
from harness.errors import BadInput
lazy from harness.cli.output import check_writable, write
lazy from harness.invariants import CATALOGUE, Grade, Invariant
lazy from harness.manual import Entry, Kind, load_entries
lazy from harness.manual.terminal import format_entry
lazy from harness.procedures.plan import API_VERSION
lazy from harness.procedures.rules.base import NotEnforced
lazy from harness.procedures.rules.catalogue import RULES, Route, SafetyRule
lazy from harness.procedures.steps import Step
lazy from harness.procedures.steps.arguments import ARGUMENT_FORMS
lazy from harness.procedures.steps.base import STEP_CLASSES_BY_NAME
lazy from harness.rehearsal.faults.catalogue import SELECTABLE_FAULTS
lazy from harness.rehearsal.faults.initial import INITIAL_FAULTS
lazy from harness.report import json_data
lazy from harness.runbooks import lint
lazy from harness.runbooks.command_table import COMMAND_FORMS
lazy from harness.runbooks.lint.base import DEFAULT_FIX

_LISTS = ("faults", "topics")
"""The arguments that select a list instead of one ID."""


def list_entries() -> list[Entry]:
    """Return the complete entry of every ID."""
    steps = [step for step in STEP_CLASSES_BY_NAME.values() if step.__module__.startswith("harness.")]
    return [
        *_list_written(Kind.FINDING, Kind.PLAN_CHECK, Kind.OTHER_CHECK, Kind.TERM),
        *_list_topics(),
        *(_explain_lint_rule(rule.id, rule.level) for rule in lint.RULES),
        *(_explain_lint_rule(name, level) for name, (level, _) in lint.LINE_RULES.items()),
        *map(_explain_safety_rule, RULES),
        *map(_explain_property, CATALOGUE),
        *(replace(fault, meaning=f"injected fault: {fault.meaning}") for fault in _list_faults()),
        *map(_explain_step, steps),
    ]


def _list_written(*kinds: Kind) -> list[Entry]:
    return [entry for kind in kinds for entry in load_entries(kind).values()]


def _get_written(kind: Kind, name: str) -> Entry:
    """Return the catalogue's text for an ID that the code defines. The entry is empty if there is no such text."""
    return load_entries(kind).get(name, Entry(name, kind))


def _join_blocks(*blocks: str) -> str:
    return "\n\n".join(filter(None, blocks))


def _list_topics() -> Iterator[Entry]:
    for topic in _list_written(Kind.TOPIC):
        if topic.id == "supported-commands":
            examples = "\n".join(["```", *(form.example for form in COMMAND_FORMS), "```"])
            yield replace(topic, details=_join_blocks(examples, topic.details))
        else:
            yield topic


def _list_faults() -> Iterator[Entry]:
    """Yield the faults that a rehearsal can inject, followed by those that a lab can only start with."""
    for name, fault in SELECTABLE_FAULTS.items():
        yield _explain_fault(name, fault.description, f"--faults {name}")
    for name, initial in INITIAL_FAULTS.items():
        if name not in SELECTABLE_FAULTS:
            meaning = f"{initial.description} (only with --initial-fault)"
            yield _explain_fault(name, meaning, f"--initial-fault {name}@NODE")


def _explain_fault(name: str, meaning: str, option: str) -> Entry:
    return replace(
        _get_written(Kind.FAULT, name),
        meaning=meaning,
        blocks="no, but a run with this fault can fail a rehearsal or the gate",
        remediation=f"To test a procedure with it, pass `{option}`. `ovnswap replay` shows why a run failed.",
    )


def _explain_lint_rule(name: str, level: str) -> Entry:
    entry = _get_written(Kind.LINT_RULE, name)
    blocks_by_level = {
        lint.ERROR: "yes, it is an error. It can become a warning if ovnswap also simulates the procedure",
        lint.WARNING: "only with --strict, because it is a warning",
        lint.NOTE: "no, it is a note",
    }
    remediation = entry.remediation or DEFAULT_FIX
    if entry.python:
        remediation += f". In a Python procedure, {entry.python}"
    return replace(entry, blocks=entry.blocks or blocks_by_level[level], remediation=remediation)


def _explain_safety_rule(rule: SafetyRule) -> Entry:
    entry = _get_written(Kind.SAFETY_RULE, rule.id)
    routes = []
    for route in Route:
        how = rule.get_enforcement(route)
        description = f"Not enforced. {how.reason}" if isinstance(how, NotEnforced) else how
        routes.append(f"- {route.value}: {description}")
    steps = "every step" if Step in rule.steps else ", ".join(step.__name__ for step in rule.steps)
    return replace(
        entry,
        meaning=f"safety rule: {rule.statement}",
        blocks="only as described under Enforcement",
        details=_join_blocks(entry.details, "### Enforcement", f"The rule guards {steps}.", "\n".join(routes)),
    )


def _explain_property(invariant: type[Invariant]) -> Entry:
    outcomes = {Grade.SAFETY: "unsafe", Grade.ORDER: "stuck", Grade.RUN: "an invalid test"}
    blocks = f"yes, a run that violates it is {outcomes[invariant.grade]}"
    if invariant.end_grade is not None and invariant.end_grade is not invariant.grade:
        blocks += f", or {outcomes[invariant.end_grade]} if the violation is found in the end state"
    entry = _get_written(Kind.PROPERTY, invariant.id)
    return replace(entry, meaning=f"invariant: {invariant.statement}", blocks=blocks, references=(invariant.source,))


def _explain_step(step: type[Step]) -> Entry:
    """Describe ``step`` with its whole docstring, its arguments and the safety rules that guard it."""
    entry = _get_written(Kind.STEP, step.__name__)
    docstring = re.sub(r"(?::\w+:)?`+([^`]+)`+", r"`\1`", inspect.getdoc(step) or "")
    prose, _, attributes = docstring.partition("\n\nAttributes:\n")
    summary, _, body = prose.partition("\n\n")
    details = [re.sub(r"(?m)^\* ", "- ", body), re.sub(r"(?m)^    (\w+): ", r"- `\1`: ", attributes), entry.details]
    if step.manual:
        details += ["### Manual step", f"Only a lab performs this step. {step.manual.describe()}"]
    if arguments := _list_arguments(step):
        details += ["### Arguments", "\n".join(arguments)]
    if guards := [f"- {rule.id}: {rule.statement}" for rule in RULES if step in rule.steps]:
        details += ["### Safety rules", "\n".join(guards)]
    return replace(entry, meaning=f"step: {' '.join(summary.split())}", details=_join_blocks(*details))


def _list_arguments(step: type[Step]) -> list[str]:
    """Return a list item for each argument of ``step``, with its default and the values that it accepts."""
    items = []
    for field in fields(step):
        default = "" if field.default is MISSING else f"={field.default!r}"
        items.append(f"- `{field.name}{default}`: {ARGUMENT_FORMS[field.name].description}")
    return items


@click.command(cls=SectionCommand)
@click.argument("name", metavar="[ID]", required=False)
@output_options("text", "json")
def explain(name: str | None, form: str | None, path: Path | None) -> None:
    """Explain what an ID means, whether it blocks, and what to do.

    ID is a finding, a check, a lint rule, a safety rule, a property, a fault, a step or a term from a report. Without
    an ID, list all findings and plan checks. Use `faults` to list the faults, and `topics` to list the other subjects.
    """
    check_writable(path)
    if name is None:
        entries = _list_written(Kind.FINDING, Kind.PLAN_CHECK)
    elif name == "faults":
        entries = list(_list_faults())
    elif name == "topics":
        entries = list(_list_topics())
    else:
        entries = find_meanings(name)
    if form == "json":
        items = [_serialize(entry) for entry in entries]
        write(json_data.dump({"apiVersion": API_VERSION, "kind": "Conditions", "items": items}), path)
    elif name is None or name in _LISTS:
        width = max(len(entry.id) for entry in entries)
        write("\n".join(f"{entry.id.ljust(width)}  {entry.meaning}" for entry in entries), path)
    else:
        write("\n\n".join("\n".join(format_entry(entry)) for entry in entries), path)


def _serialize(entry: Entry) -> dict[str, object]:
    only_fails_tests = entry.kind in (Kind.LINT_RULE, Kind.PROPERTY, Kind.TERM)
    return {
        "id": entry.id,
        "title": entry.meaning,
        "forbidsChanges": entry.can_block and not only_fails_tests,
        "blocks": entry.blocks,
        "cause": entry.cause or entry.why,
        "look": entry.diagnosis,
        "mend": entry.remediation,
        "sources": entry.references,
        "details": entry.details,
    }


def find_meanings(name: str) -> list[Entry]:
    """Return every entry for an ID. For example, ``STALL`` is both a check and a lint rule.

    An exact match takes precedence, because the check ``RESTART`` and the fault ``restart`` differ only in case.
    """
    known = list_entries()
    name = re.sub(r" \d+$", "", name)  # A dry run numbers its checks, as in "STEP 4".
    if exact := [entry for entry in known if entry.id == name]:
        return exact
    if ignoring_case := [entry for entry in known if entry.id.lower() == name.lower()]:
        return ignoring_case
    ids = {known_id.lower(): known_id for known_id in (*_LISTS, *(entry.id for entry in known))}
    near = [ids[match] for match in difflib.get_close_matches(name.lower(), ids, cutoff=0.7)]
    todo = f"ovnswap explain {near[0]}" if near else "run ovnswap explain without an ID to list the findings"
    raise BadInput(f"unknown ID {name!r}", todo=todo)
