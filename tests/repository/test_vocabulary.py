"""Check that the manual and the snapshots of the commands use the glossary's word for each concept."""

import re

import pytest

from tests.support.paths import ROOT

TEXTS = (
    "README.md",
    "docs/**/*.md",
    "harness/manual/*.md",
    "tests/data/transcripts/commands/*",
)

#: Each term of the glossary, and a pattern for the words that it replaced.
RETIRED_WORDS = {
    "exempt": r"\blaid\b|\bexcused?\b|attributed to (the|its|a) fault",
    "fault tolerance": r"(quorum|worst|lowest) margin|failure tolerance|failures tolerated",
    "takeover": r"(?<!flow )\bhandovers?\b",
}
#: Code, link targets, IDs, and the heading under which ``explain`` finds a stored name.
STORED_NAMES = re.compile(r"`[^`\n]+`|\]\([^)]*\)|\bHANDOVER\b|^### laid$", re.MULTILINE)


def find_retired_words(text: str) -> list[str]:
    prose = " ".join(STORED_NAMES.sub("", text).split())
    return [
        f"write {term!r} instead of {match[0]!r}"
        for term, pattern in RETIRED_WORDS.items()
        for match in re.finditer(pattern, prose, re.IGNORECASE)
    ]


@pytest.mark.parametrize("pattern", TEXTS)
def test_texts_use_no_retired_words(pattern: str) -> None:
    found = {path.name: find_retired_words(path.read_text(encoding="utf-8")) for path in ROOT.glob(pattern)}
    assert found, "the pattern should match a file"
    assert not {name: words for name, words in found.items() if words}


def test_retired_word_is_found_in_prose_but_not_in_stored_name() -> None:
    assert len(find_retired_words("After a handover, the quorum\nmargin is 0, and the run is laid.")) == 3
    assert not find_retired_words("After a flow\nhandover, JSON has `laid`, and the warning is HANDOVER.")
