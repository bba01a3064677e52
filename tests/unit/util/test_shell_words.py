"""A quoted word reaches the shell unchanged."""

from __future__ import annotations

import shlex

import pytest

from harness.util.quoting import word


@pytest.mark.parametrize("text", ["my  backups/nb.db", " leading", "it's $(id); x"])
def test_word_preserves_text(text: str) -> None:
    assert shlex.split(word(text)) == [text]


def test_word_cannot_start_another_line() -> None:
    assert "\n" not in word("a\nb")
