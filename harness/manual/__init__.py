"""The texts that ``ovnswap explain`` prints, which are also pages of the manual.

``findings.md`` explains each finding and plan check, and ``lint-rules.md`` each lint rule. ``summaries.txt`` defines
terms, and ``topics.md`` has the longer details of any ID.
"""

from __future__ import annotations

from collections.abc import Mapping
from importlib import resources


def document_sections(file: str) -> Mapping[str, Mapping[str, str]]:
    """Return the sections of ``findings.md`` or ``lint-rules.md`` by ID, in order.

    Each section maps the label of a paragraph such as ``Why: ...`` to its text.
    """
    document = resources.files(__name__).joinpath(file).read_text(encoding="utf-8").replace("\\<", "<")
    parts = (section.strip().split("\n\n") for section in document.split("\n## ")[1:])
    return {name: dict(" ".join(part.split()).split(": ", 1) for part in paragraphs) for name, *paragraphs in parts}
