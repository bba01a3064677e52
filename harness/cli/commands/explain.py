"""``ovnswap explain``: describe a finding or check by its ID, and show how to fix it."""

from __future__ import annotations

import difflib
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
from harness.report.wrapping import wrapped
from harness.util.shipped import page_sections


@dataclass(frozen=True, slots=True)
class Explanation:
    """The documentation of one ID. ``cause``, ``look`` and ``mend`` are complete sentences.

    Attributes:
        forbids: Whether the finding blocks plans.
        title: A short summary.
        cause: Why the finding occurs.
        look: How to diagnose it manually.
        mend: How to fix it.
        sources: References to public documentation or source files.
    """

    id: str
    forbids: bool
    title: str
    cause: str
    look: str
    mend: str
    sources: tuple[str, ...]


@cache
def explanations() -> tuple[Explanation, ...]:
    """Load the sections of explanations.md in file order: findings, most dangerous first, then plan checks."""
    found = []
    for name, told in page_sections("harness.procedures.diagnosis", "explanations.md").items():
        (kind, title), (_, cause), (_, look), (_, mend), (_, links) = told.items()
        sources = tuple(links.removeprefix("- ").split(" - "))
        found.append(Explanation(name, kind == "Forbids changes", title, cause, look, mend, sources))
    return tuple(found)


def _short(name: str, title: str, mend: str = "", *sources: str) -> Explanation:
    return Explanation(id=name, title=title, forbids=False, cause="", look="", mend=mend, sources=sources)


def further() -> list[Explanation]:
    """Return the explanations of the remaining IDs that appear in reports.

    These are lint rules, faults, run outcomes, invariants and the checks of ``check`` and ``verify``. They are loaded
    only when an ID is not in :func:`explanations`.
    """
    from harness.invariants import CATALOGUE as PROPERTIES
    from harness.rehearsal.faults.catalogue import FAULTS

    rules = page_sections("harness", "addons/runbooks/lint/rules.md")
    words = resources.files("harness.report").joinpath("words.txt").read_text("utf-8")
    return [
        *(
            _short(name, told["Why"], told.get("Fix", ""), *filter(None, [told.get("Source")]))
            for name, told in rules.items()
        ),
        *(_short(one.id, f"a run must keep this: {one.statement}", "", one.source) for one in PROPERTIES),
        *(_short(one.name, f"a fault: {one.words}") for one in FAULTS.values()),
        *(_short(*line.split(": ", 1)) for line in words.splitlines()),
    ]


@click.command(cls=SectionCommand)
@click.argument("name", metavar="[ID]", required=False)
@output_options("text", "json")
def explain(name: str | None, form: str | None, path: Path | None) -> None:
    """Say what a finding means: its cause, how to check and repair it, where to read more.

    ID is what stands before a finding of `ovnswap status` or a check of `ovnswap plan`; rules of lint, faults, and
    whatever else reports print, too. Without it: all findings, each in a line; `faults`: all faults of a rehearsal.
    """
    check_writable(path)
    if name == "faults":
        from harness.rehearsal.faults.catalogue import FAULTS

        found = [_short(one.name, one.words) for one in FAULTS.values()]
    else:
        found = list(explanations()) if name is None else [entry_of(name)]
    if form == "json":
        items = [
            {"id": one.id, "title": one.title, "forbidsChanges": one.forbids}
            | {"cause": one.cause, "look": one.look, "mend": one.mend, "sources": one.sources}
            for one in found
        ]
        write(data.dump({"apiVersion": API_VERSION, "kind": "Conditions", "items": items}), path)
    elif len(found) > 1:
        width = max(len(entry.id) for entry in found)
        write("\n".join(f"{entry.id.ljust(width)}  {entry.title}" for entry in found), path)
    else:
        write("\n".join(explanation(found[0])), path)


def entry_of(name: str) -> Explanation:
    """Look up an ID, ignoring case. Raises :class:`BadInput`, suggesting a similar ID, if it is not found."""
    known = {entry.id.lower(): entry for entry in explanations()}
    if name.lower() not in known:
        known |= {entry.id.lower(): entry for entry in further()}
    if name.lower() in known:
        return known[name.lower()]
    ids = {"faults": "faults"} | {key: entry.id for key, entry in known.items()}
    near = [ids[one] for one in difflib.get_close_matches(name.lower(), ids, cutoff=0.7)]
    todo = f"ovnswap explain {near[0]}" if near else "ovnswap explain lists them"
    raise BadInput(f"there is no condition {name!r}", todo=todo)


def explanation(entry: Explanation) -> list[str]:
    """Format one explanation as wrapped paragraphs."""
    lines = wrapped(entry.title, f"{entry.id}: ", "  ")
    if entry.cause:
        lines.append("No plan is granted while it lasts, but for one that mends it." if entry.forbids else "A warning.")
    for title, words in (("how it comes", entry.cause), ("how to look", entry.look), ("how to mend", entry.mend)):
        lines += ["", title, *wrapped(words, "  ")] if words else []
    return [*lines, *(["", "read more", *(f"  {source}" for source in entry.sources)] if entry.sources else [])]
