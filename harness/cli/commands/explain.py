"""``ovnswap explain``: describe a finding or check by its ID, and show how to fix it."""

from __future__ import annotations

import difflib
import re
from dataclasses import dataclass
from functools import cache
from importlib import resources
from pathlib import Path

import click

from harness.cli.help_text import SectionCommand
from harness.cli.options.common import output_options
from harness.cli.output import check_writable, write
from harness.errors import BadInput
from harness.procedures.plan import API_VERSION
from harness.report import json_data as data
from harness.report.wrapping import wrap_text
from harness.util.shipped import document_sections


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
    """

    id: str
    blocks_plans: bool
    title: str
    cause: str
    diagnosis: str
    remediation: str
    sources: tuple[str, ...]


@cache
def explanations() -> tuple[Explanation, ...]:
    """Load the sections of explanations.md in file order: findings, most dangerous first, then plan checks."""
    entries = []
    for name, paragraphs in document_sections("harness.procedures.diagnosis", "explanations.md").items():
        title, cause, diagnosis, remediation = (
            paragraphs[label] for label in ("Meaning", "Cause", "Diagnosis", "Remediation")
        )
        sources = tuple(paragraphs["References"].removeprefix("- ").split(" - "))
        entries.append(
            Explanation(name, paragraphs["Blocks changes"] == "yes", title, cause, diagnosis, remediation, sources)
        )
    return tuple(entries)


def _short_explanation(name: str, title: str, remediation: str = "", *sources: str) -> Explanation:
    return Explanation(
        id=name, title=title, blocks_plans=False, cause="", diagnosis="", remediation=remediation, sources=sources
    )


def other_explanations() -> list[Explanation]:
    """Return the explanations of the remaining IDs that appear in reports.

    These are lint rules, faults, steps, run outcomes, invariants and the checks of ``check`` and ``verify``. They are
    loaded only when an ID is not in :func:`explanations`.
    """
    from harness.invariants import CATALOGUE as PROPERTIES
    from harness.procedures.steps.base import STEP_CLASSES_BY_NAME
    from harness.rehearsal.faults.catalogue import SELECTABLE_FAULTS

    steps = {name: step for name, step in STEP_CLASSES_BY_NAME.items() if step.__module__.startswith("harness.")}
    rules = document_sections("harness", "addons/runbooks/lint/rules.md")
    glossary = resources.files("harness.report").joinpath("words.txt").read_text("utf-8")
    return [
        *(
            _short_explanation(
                name, paragraphs["Why"], paragraphs.get("Fix", ""), *filter(None, [paragraphs.get("Source")])
            )
            for name, paragraphs in rules.items()
        ),
        *(
            _short_explanation(invariant.id, f"invariant: {invariant.statement}", "", invariant.source)
            for invariant in PROPERTIES
        ),
        *(_short_explanation(fault.name, f"injected fault: {fault.words}") for fault in SELECTABLE_FAULTS.values()),
        *(_short_explanation(name, f"step: {_summarize(step)}") for name, step in steps.items()),
        *(_short_explanation(*line.split(": ", 1)) for line in glossary.splitlines()),
    ]


def _summarize(step: type) -> str:
    """Return the first paragraph of the docstring of ``step``, on one line."""
    return " ".join((step.__doc__ or "").partition("\n\n")[0].replace("``", "`").split())


@click.command(cls=SectionCommand)
@click.argument("name", metavar="[ID]", required=False)
@output_options("text", "json")
def explain(name: str | None, form: str | None, path: Path | None) -> None:
    """Explain a finding: its cause, diagnosis and remediation.

    ID is a finding of `ovnswap status`, a check of `ovnswap plan`, a lint rule, an invariant, a fault, a step or a term
    from a report. Without an ID, list all findings and plan checks. Use `faults` to list the faults that a rehearsal
    can inject.
    """
    check_writable(path)
    if name == "faults":
        from harness.rehearsal.faults.catalogue import SELECTABLE_FAULTS

        entries = [_short_explanation(item.name, item.words) for item in SELECTABLE_FAULTS.values()]
    else:
        entries = list(explanations()) if name is None else [find_explanation(name)]
    if form == "json":
        items = [
            {"id": item.id, "title": item.title, "forbidsChanges": item.blocks_plans}
            | {"cause": item.cause, "look": item.diagnosis, "mend": item.remediation, "sources": item.sources}
            for item in entries
        ]
        write(data.dump({"apiVersion": API_VERSION, "kind": "Conditions", "items": items}), path)
    elif len(entries) > 1:
        width = max(len(entry.id) for entry in entries)
        write("\n".join(f"{entry.id.ljust(width)}  {entry.title}" for entry in entries), path)
    else:
        write("\n".join(format_explanation(entries[0])), path)


def find_explanation(name: str) -> Explanation:
    """Look up an ID, ignoring case. Raises :class:`BadInput`, suggesting a similar ID, if it is not found."""
    known = {entry.id.lower(): entry for entry in explanations()}
    if name.lower() not in known:
        known |= {entry.id.lower(): entry for entry in other_explanations()}
    if name.lower() in known:
        return known[name.lower()]
    ids = {"faults": "faults"} | {key: entry.id for key, entry in known.items()}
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
    return [*lines, *(["", "References", *(f"  {source}" for source in entry.sources)] if entry.sources else [])]


def _format_paragraph(text: str) -> list[str]:
    """Wrap and indent ``text``. Each item of a numbered list starts on a new line."""
    introduction, *parts = re.split(r"(?:^|(?<=[.:] ))(\d)\. ", text)
    lines = wrap_text(introduction, "  ") if introduction else []
    for number, item in zip(parts[::2], parts[1::2], strict=True):
        lines += wrap_text(item, f"  {number}. ")
    return lines
