"""Tests for formatting counts and lists of names."""

import pytest

from harness.util.phrases import count_noun, join_names


@pytest.mark.parametrize(("count", "expected"), [(0, "0 members"), (1, "1 member"), (2, "2 members")])
def test_count_noun_uses_singular_only_for_one(count: int, expected: str) -> None:
    assert count_noun(count, "member") == expected


@pytest.mark.parametrize(("count", "expected"), [(1, "1 entry"), (2, "2 entries")])
def test_count_noun_accepts_irregular_plural(count: int, expected: str) -> None:
    assert count_noun(count, "entry", "entries") == expected


@pytest.mark.parametrize(
    ("names", "expected"), [([], ""), (["a"], "a"), (["a", "b"], "a and b"), (["a", "b", "c"], "a, b and c")]
)
def test_join_names_puts_and_before_last_name(names: list[str], expected: str) -> None:
    assert join_names(iter(names)) == expected
