"""Helpers for the Markdown pages of the manual."""

from __future__ import annotations

import re

from tests.support.paths import ROOT

DETAILS = ROOT / "harness" / "manual" / "topics.md"
FINDINGS = ROOT / "harness" / "manual" / "findings.md"
LINT_RULES = ROOT / "harness" / "manual" / "lint-rules.md"


def remove_code_blocks(text: str) -> str:
    return re.sub(r"(?ms)^```.*?^```", "", text)


def list_headings(text: str) -> list[str]:
    return re.findall(r"(?m)^#+ (.*)$", remove_code_blocks(text))


def to_anchor(heading: str) -> str:
    """Return the anchor that GitHub generates for the first heading with this text."""
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")
