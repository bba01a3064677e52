"""Load and format the details that ``ovnswap explain`` prints below the summary of an ID.

Details are written in a subset of Markdown: paragraphs, headings, lists, tables and code blocks.
"""

from __future__ import annotations

import re
from functools import cache
from importlib import resources

from harness.report.wrapping import wrap_text

_INDENT = "  "
_ITEM_START = re.compile(r"(?m)^(- |\d\. )")


@cache
def load_details() -> dict[str, str]:
    """Return the text of details.md for each ID. A section applies to every ID in its heading."""
    document = resources.files("harness.report").joinpath("details.md").read_text("utf-8")
    sections: dict[str, list[str]] = {}
    for section in document.split("\n## ")[1:]:
        heading, _, body = section.partition("\n")
        for name in heading.split(", "):
            sections.setdefault(name, []).append(body.strip())
    return {name: "\n\n".join(bodies) for name, bodies in sections.items()}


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
