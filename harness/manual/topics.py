"""Load and format the details that ``ovnswap explain`` prints below the summary of an ID.

Details are written in a subset of Markdown: paragraphs, headings, lists, tables, links and code blocks.
topics.md is also a page of the manual. Its headings are subjects (level 2), IDs (level 3) and subsections (level 4).
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import cache
from importlib import resources

from harness.report.layout import wrap_text

_INDENT = "  "
_ITEM_START = re.compile(r"(?m)^(- |\d\. )")
_LINK = re.compile(r"\[([^\[\]]+)\]\(([^)\s]+)\)")
_REPOSITORY_ROOT = "../../"
"""The start of a link from topics.md to a file outside the package."""


@dataclass(frozen=True, slots=True)
class Section:
    """A section of topics.md. ``subject`` is the heading of its group, and ``body`` is Markdown."""

    subject: str
    heading: str
    body: str

    @property
    def ids(self) -> list[str]:
        return self.heading.split(", ")


def load_sections() -> list[Section]:
    """Return the sections of topics.md in page order. Text outside them, such as the table of contents, is skipped."""
    document = resources.files("harness.manual").joinpath("topics.md").read_text("utf-8")
    sections = []
    for group in document.split("\n## ")[1:]:
        subject = group.partition("\n")[0]
        for section in group.split("\n### ")[1:]:
            heading, _, body = section.partition("\n")
            sections.append(Section(subject, heading, body.strip()))
    return sections


@cache
def load_details() -> dict[str, str]:
    """Return the text of topics.md for each ID, without links. A section applies to every ID in its heading."""
    bodies: dict[str, list[str]] = {}
    for section in load_sections():
        # Headings in the JSON output have level 3, regardless of their depth on the page.
        body = re.sub(r"(?m)^#### ", "### ", remove_links(section.body))
        for name in section.ids:
            bodies.setdefault(name, []).append(body)
    return {name: "\n\n".join(parts) for name, parts in bodies.items()}


def remove_links(text: str) -> str:
    """Replace each link with its label. Add the path of a page outside the package, which ``explain`` cannot print."""

    def format_link(link: re.Match[str]) -> str:
        label, target = link.groups()
        if target.startswith(_REPOSITORY_ROOT):
            return f"{label} (in the source repository: {target.removeprefix(_REPOSITORY_ROOT)})"
        return label

    return _LINK.sub(format_link, text)


def format_details(text: str) -> list[str]:
    """Format ``text`` for a terminal, with an empty line before each block."""
    return [line for block in text.split("\n\n") if block for line in ("", *_format_block(block))]


def _format_block(block: str) -> list[str]:
    if block.startswith("### "):
        return [block.removeprefix("### ")]
    if block.startswith("```"):
        return [2 * _INDENT + line for line in block.splitlines()[1:-1]]
    if block.startswith("|"):
        return _format_table(block)
    introduction, *parts = _ITEM_START.split(block)
    lines = _wrap(introduction, _INDENT) if introduction else []
    for marker, item in zip(parts[::2], parts[1::2], strict=True):
        lines += _wrap(item, _INDENT + marker)
    return lines


def _format_table(block: str) -> list[str]:
    """Format each row as a list item with one line per cell, because a terminal is too narrow for the columns."""
    headings, _, *rows = ([cell.strip() for cell in line.strip("|").split("|")] for line in block.splitlines())
    lines = []
    for row in rows:
        first, *others = (f"{heading}: {cell}" for heading, cell in zip(headings, row, strict=True) if cell)
        lines += _wrap(first, f"{_INDENT}- ")
        for cell in others:
            lines += wrap_text(cell, 2 * _INDENT, 3 * _INDENT)
    return lines


def _wrap(text: str, label: str) -> list[str]:
    return wrap_text(" ".join(text.split()), label)
