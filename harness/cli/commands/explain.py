"""``ovnswap explain``: describe an ID that ovnswap prints, and show how to fix the problem."""

from __future__ import annotations

import difflib
import inspect
import re
from collections.abc import Iterable, Mapping
from dataclasses import MISSING, dataclass, fields, replace
from functools import cache
from importlib import resources
from pathlib import Path

import click

from harness.cli.help_text import SectionCommand
from harness.cli.options.common import output_options
from harness.errors import BadInput
lazy from harness.cli.output import check_writable, write
lazy from harness.invariants import CATALOGUE, Grade, Invariant
lazy from harness.manual import document_sections
lazy from harness.manual.topics import format_details, load_details, remove_links
lazy from harness.procedures.plan import API_VERSION
lazy from harness.procedures.rules.base import NotEnforced
lazy from harness.procedures.rules.catalogue import RULES, Route, SafetyRule
lazy from harness.procedures.steps import Step
lazy from harness.procedures.steps.arguments import ARGUMENT_FORMS
lazy from harness.procedures.steps.base import STEP_CLASSES_BY_NAME
lazy from harness.rehearsal.faults.catalogue import SELECTABLE_FAULTS
lazy from harness.rehearsal.faults.initial import INITIAL_FAULTS
lazy from harness.report import json_data
lazy from harness.report.layout import wrap_text
lazy from harness.runbooks.command_table import COMMAND_FORMS

_LISTS = ("faults", "topics")
"""The arguments that select a list instead of one ID."""


@dataclass(frozen=True, slots=True)
class Explanation:
    """The documentation of one ID. ``cause``, ``diagnosis`` and ``remediation`` are complete sentences.

    Attributes:
        blocks_plans: Whether the finding blocks plans.
        title: A short summary.
        cause: Why the finding occurs.
        diagnosis: How to diagnose it manually.
        remediation: How to fix it.
        sources: References to public documentation or source files.
        details: The special cases, as Markdown.
    """

    id: str
    blocks_plans: bool
    title: str
    cause: str
    diagnosis: str
    remediation: str
    sources: tuple[str, ...]
    details: str = ""


@cache
def explanations() -> tuple[Explanation, ...]:
    """Load the sections of findings.md in file order: findings, most dangerous first, then plan checks."""
    entries = []
    for name, paragraphs in document_sections("findings.md").items():
        title, cause, diagnosis, remediation = (
            remove_links(paragraphs[label]) for label in ("Meaning", "Cause", "Diagnosis", "Remediation")
        )
        sources = tuple(paragraphs["References"].removeprefix("- ").split(" - "))
        entries.append(
            Explanation(name, paragraphs["Blocks changes"] == "yes", title, cause, diagnosis, remediation, sources)
        )
    return tuple(map(_add_details, entries))


def _add_details(entry: Explanation) -> Explanation:
    """Return ``entry`` with its sections of topics.md appended to its details."""
    parts = (entry.details, load_details().get(entry.id, ""))
    return replace(entry, details="\n\n".join(filter(None, parts)))


def _short_explanation(name: str, title: str, remediation: str = "", *sources: str) -> Explanation:
    return Explanation(
        id=name, title=title, blocks_plans=False, cause="", diagnosis="", remediation=remediation, sources=sources
    )


def other_explanations() -> list[Explanation]:
    """Return the explanations of the remaining IDs that appear in reports.

    These are the terms and checks of ``summaries.txt``, lint rules, safety rules, properties, faults and steps. They
    are loaded only when an ID is requested.
    """
    steps = [step for step in STEP_CLASSES_BY_NAME.values() if step.__module__.startswith("harness.")]
    rules = document_sections("lint-rules.md")
    glossary = resources.files("harness.manual").joinpath("summaries.txt").read_text("utf-8")
    entries = [
        *(_short_explanation(*line.split(": ", 1)) for line in glossary.splitlines()),
        *(_explain_lint_rule(name, paragraphs) for name, paragraphs in rules.items()),
        _explain_supported_commands(),
        *map(_explain_safety_rule, RULES),
        *map(_explain_property, CATALOGUE),
        *(replace(fault, title=f"injected fault: {fault.title}") for fault in _list_faults()),
        *(_explain_step(step, RULES) for step in steps),
    ]
    return [_add_details(entry) for entry in entries]


def _list_faults() -> list[Explanation]:
    """Return the faults that a rehearsal can inject, followed by those that a lab can only start with."""
    initial_only = [fault for name, fault in INITIAL_FAULTS.items() if name not in SELECTABLE_FAULTS]
    return [
        *(_short_explanation(fault.name, fault.description) for fault in SELECTABLE_FAULTS.values()),
        *(_short_explanation(fault.name, f"{fault.description} (only with --initial-fault)") for fault in initial_only),
    ]


def _explain_lint_rule(name: str, paragraphs: Mapping[str, str]) -> Explanation:
    remediation = paragraphs.get("Fix", "")
    if "Python" in paragraphs:
        remediation += f". In a Python procedure, {paragraphs['Python']}"
    sources = [paragraphs["Source"]] if "Source" in paragraphs else []
    return _short_explanation(name, paragraphs["Why"], remediation, *sources)


def _explain_supported_commands() -> Explanation:

    summary = _short_explanation("supported-commands", "the commands that lint recognizes in a runbook or script")
    examples = "\n".join(["```", *(form.example for form in COMMAND_FORMS), "```"])
    return replace(summary, details=f"{examples}\n\nFor the commands on a node, see `ovnswap explain lab-commands`.")


def _explain_safety_rule(rule: SafetyRule) -> Explanation:

    routes = []
    for route in Route:
        how = rule.get_enforcement(route)
        description = f"Not enforced. {how.reason}" if isinstance(how, NotEnforced) else how
        routes.append(f"- {route.value}: {description}")
    steps = "every step" if Step in rule.steps else ", ".join(step.__name__ for step in rule.steps)
    details = (f"The rule guards {steps}.", "### Enforcement", "\n".join(routes))
    return replace(_short_explanation(rule.id, f"safety rule: {rule.statement}"), details="\n\n".join(details))


def _explain_property(invariant: type[Invariant]) -> Explanation:

    outcomes = {Grade.SAFETY: "unsafe", Grade.ORDER: "stuck", Grade.RUN: "an invalid test"}
    details = f"A run that violates this property is {outcomes[invariant.grade]}."
    if invariant.end_grade is not None and invariant.end_grade is not invariant.grade:
        details += f" If the violation is found in the end state, the run is {outcomes[invariant.end_grade]}."
    summary = _short_explanation(invariant.id, f"invariant: {invariant.statement}", "", invariant.source)
    return replace(summary, details=details)


def _explain_step(step: type[Step], rules: Iterable[SafetyRule]) -> Explanation:
    """Describe ``step`` with its whole docstring, its arguments and those of the safety ``rules`` that guard it."""
    docstring = re.sub(r"(?::\w+:)?`+([^`]+)`+", r"`\1`", inspect.getdoc(step) or "")
    prose, _, attributes = docstring.partition("\n\nAttributes:\n")
    summary, _, body = prose.partition("\n\n")
    details = [re.sub(r"(?m)^\* ", "- ", body), re.sub(r"(?m)^    (\w+): ", r"- `\1`: ", attributes)]
    if arguments := _list_arguments(step):
        details += ["### Arguments", "\n".join(arguments)]
    if guards := [f"- {rule.id}: {rule.statement}" for rule in rules if step in rule.steps]:
        details += ["### Safety rules", "\n".join(guards)]
    entry = _short_explanation(step.__name__, f"step: {' '.join(summary.split())}")
    return replace(entry, details="\n\n".join(filter(None, details)))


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
    """Explain an ID that ovnswap prints, with its special cases.

    ID is a finding, a check, a lint rule, a safety rule, a property, a fault, a step or a term from a report. Without
    an ID, list all findings and plan checks. Use `faults` to list the faults, and `topics` to list the IDs and terms
    that have further details.
    """
    check_writable(path)
    if name is None:
        entries = list(explanations())
    elif name == "faults":
        entries = _list_faults()
    elif name == "topics":
        entries = [entry for entry in (*explanations(), *other_explanations()) if entry.id in load_details()]
    else:
        entries = find_meanings(name)
    if form == "json":
        items = [
            {"id": item.id, "title": item.title, "forbidsChanges": item.blocks_plans}
            | {"cause": item.cause, "look": item.diagnosis, "mend": item.remediation, "sources": item.sources}
            | {"details": item.details}
            for item in entries
        ]
        write(json_data.dump({"apiVersion": API_VERSION, "kind": "Conditions", "items": items}), path)
    elif name is None or name in _LISTS:
        width = max(len(entry.id) for entry in entries)
        write("\n".join(f"{entry.id.ljust(width)}  {entry.title}" for entry in entries), path)
    else:
        write("\n\n".join("\n".join(format_explanation(entry)) for entry in entries), path)


def find_meanings(name: str) -> list[Explanation]:
    """Return every explanation of an ID. For example, ``STALL`` is both a check and a lint rule.

    An exact match takes precedence, because the check ``RESTART`` and the fault ``restart`` differ only in case.
    """
    known = [*explanations(), *other_explanations()]
    name = re.sub(r" \d+$", "", name)  # A dry run numbers its checks, as in "STEP 4".
    if exact := [entry for entry in known if entry.id == name]:
        return exact
    if ignoring_case := [entry for entry in known if entry.id.lower() == name.lower()]:
        return ignoring_case
    ids = {known_id.lower(): known_id for known_id in (*_LISTS, *(entry.id for entry in known))}
    near = [ids[match] for match in difflib.get_close_matches(name.lower(), ids, cutoff=0.7)]
    todo = f"ovnswap explain {near[0]}" if near else "run ovnswap explain without an ID to list the findings"
    raise BadInput(f"unknown ID {name!r}", todo=todo)


def format_explanation(entry: Explanation) -> list[str]:
    """Format one explanation as wrapped paragraphs."""
    lines = wrap_text(entry.title, f"{entry.id}: ", "  ")
    if entry.cause:
        blocks = "yes (only a plan that fixes it is allowed)" if entry.blocks_plans else "no (this is a warning)"
        lines.append(f"Blocks changes: {blocks}")
    for title, paragraph in (
        ("Cause", entry.cause),
        ("Diagnosis", entry.diagnosis),
        ("Remediation", entry.remediation),
    ):
        lines += ["", title, *_format_paragraph(paragraph)] if paragraph else []
    lines += format_details(entry.details)
    return [*lines, *(["", "References", *(f"  {source}" for source in entry.sources)] if entry.sources else [])]


def _format_paragraph(text: str) -> list[str]:
    """Wrap and indent ``text``. Each item of a numbered list starts on a new line."""
    introduction, *parts = re.split(r"(?:^|(?<=[.:] ))(\d)\. ", text)
    lines = wrap_text(introduction, "  ") if introduction else []
    for number, item in zip(parts[::2], parts[1::2], strict=True):
        lines += wrap_text(item, f"  {number}. ")
    return lines
