"""Helpers for the Markdown pages of the manual."""

import re

from tests.support.paths import ROOT

CATALOGUE_FILE = ROOT / "harness" / "manual" / "catalogue.md"


def remove_code_blocks(text: str) -> str:
    return re.sub(r"(?ms)^```.*?^```", "", text)


def list_headings(text: str) -> list[str]:
    return re.findall(r"(?m)^#+ (.*)$", remove_code_blocks(text))


def to_anchor(heading: str) -> str:
    """Return the anchor that GitHub generates for the first heading with this text."""
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")
