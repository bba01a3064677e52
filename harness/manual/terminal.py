"""Format an entry of the catalogue for a terminal."""

import re

from harness.manual import Entry
from harness.report.layout import wrap_text

_INDENT = "  "
_ITEM_START = re.compile(r"(?m)^(- |\d\. )")


def format_entry(entry: Entry) -> list[str]:
    """Return the wrapped lines of ``entry``, without its empty fields."""
    lines = wrap_text(entry.meaning, f"{entry.id}: ", _INDENT)
    if entry.blocks:
        lines += wrap_text(entry.blocks, "Blocks: ", _INDENT)
    for title, paragraph in (
        ("Why it matters", entry.why),
        ("Cause", entry.cause),
        ("Diagnosis", entry.diagnosis),
        ("Remediation", entry.remediation),
    ):
        if paragraph:
            lines += ["", title, *_format_block(paragraph)]
    for block in filter(None, entry.details.split("\n\n")):
        lines += ["", *_format_block(block)]
    if entry.references:
        lines += ["", "References", *(_INDENT + reference for reference in entry.references)]
    return lines


def _format_block(block: str) -> list[str]:
    if block.startswith("### "):
        return [block.removeprefix("### ")]
    if block.startswith("```"):
        return [2 * _INDENT + line for line in block.splitlines()[1:-1]]
    introduction, *parts = _ITEM_START.split(block)
    lines = _wrap(introduction, _INDENT) if introduction else []
    for marker, item in zip(parts[::2], parts[1::2], strict=True):
        lines += _wrap(item, _INDENT + marker)
    return lines


def _wrap(text: str, label: str) -> list[str]:
    return wrap_text(" ".join(text.split()), label)
