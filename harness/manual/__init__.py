"""The catalogue that ``ovnswap explain`` prints, and from which lint takes the texts of its rules.

In ``catalogue.md``, each :class:`Kind` is a heading of level 2. Each entry is a heading of level 3, with one or more
IDs. A paragraph that starts with a label such as ``Cause:`` sets that field of the :class:`Entry`, and the other
paragraphs are its details. ``terminal.py`` formats an entry. It supports lists and code blocks, but no other Markdown.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from functools import cache
from importlib import resources

_LABEL = re.compile(r"(Meaning|Blocks|Why|Cause|Diagnosis|Remediation|Python|References):\s")
_WRAPPED_LINE = re.compile(r"\n(?!- |\d\. ) *")
"""A line break that does not start a list item."""


class Kind(StrEnum):
    """A kind of ID, with its heading in the catalogue."""

    FINDING = "Findings"
    PLAN_CHECK = "Plan checks"
    OTHER_CHECK = "Other checks"
    LINT_RULE = "Lint rules"
    SAFETY_RULE = "Safety rules"
    PROPERTY = "Properties"
    FAULT = "Faults"
    STEP = "Steps"
    TERM = "Terms"
    TOPIC = "Topics"


@dataclass(frozen=True, slots=True)
class Entry:
    """The documentation of one ID.

    Attributes:
        blocks: Whether the ID blocks a change or fails a test. It starts with "yes", "no" or "only".
        why: The consequence of violating a lint rule.
        python: The remediation of a lint rule in terms of the steps of a Python procedure.
        details: Limits, formats and warnings, as Markdown.
    """

    id: str
    kind: Kind
    meaning: str = ""
    blocks: str = ""
    why: str = ""
    cause: str = ""
    diagnosis: str = ""
    remediation: str = ""
    python: str = ""
    details: str = ""
    references: tuple[str, ...] = ()

    @property
    def can_block(self) -> bool:
        return self.blocks.startswith(("yes", "only"))


@cache
def load_entries(kind: Kind) -> Mapping[str, Entry]:
    """Return the entries of one kind by ID, in the order of the catalogue."""
    catalogue = resources.files(__name__).joinpath("catalogue.md").read_text("utf-8")
    group = catalogue.partition(f"\n## {kind}\n")[2].partition("\n## ")[0]
    entries = {}
    for section in group.split("\n### ")[1:]:
        heading, *paragraphs = section.strip().split("\n\n")
        for name in heading.split(", "):
            entries[name] = _parse_entry(name, kind, paragraphs)
    return entries


def _parse_entry(name: str, kind: Kind, paragraphs: list[str]) -> Entry:
    fields, details = {}, []
    for paragraph in paragraphs:
        # The file escapes a placeholder such as <ID>, which GitHub would otherwise hide as an HTML tag.
        text = paragraph if paragraph.startswith("```") else _WRAPPED_LINE.sub(" ", paragraph).replace("\\<", "<")
        if label := _LABEL.match(text):
            fields[label[1].lower()] = text[label.end() :]
        else:
            details.append(text)
    references = tuple(line.removeprefix("- ") for line in fields.pop("references", "").splitlines())
    return Entry(name, kind, details="\n\n".join(details), references=references, **fields)
