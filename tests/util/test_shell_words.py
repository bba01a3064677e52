"""A quoted path reaches the shell unchanged."""

import shlex

import pytest

from harness.util.quoting import clean, quote_path


@pytest.mark.parametrize("text", ["my  backups/nb.db", " leading", "it's $(id); x"])
def test_quoted_path_survives_report(text: str) -> None:
    assert shlex.split(clean(quote_path(text))) == [text]


def test_quoted_path_cannot_start_another_line() -> None:
    quoted = quote_path("a  # b\nc")
    assert ("\n" in quoted, "  # " in quoted) == (False, False)
