"""Tests of the script that lists quoted messages, and of the helpers that replace such quotes."""

from pathlib import Path

from ci import wording_assertions
from tests.support.messages import labeled, mentions, numbers_in

PRODUCT = '''
def check(node):
    """Words of a docstring."""
    raise ValueError(f"{node} has lost its disk -> ovnswap plan remove NODE")
'''
TESTS = """
def test_assert(): assert "has lost its" in text
def test_match(): raises(ValueError, match="lost its disk")
def test_explanation(): assert text, "has lost its disk"
def test_command(): assert "ovnswap plan remove NODE" in text
def test_docstring(): assert "Words of a docstring" in text
@parametrize("text", ["has lost its disk"])
def test_table(text): assert text
"""


def test_scanner_lists_only_assertions_that_quote_product_messages(tmp_path: Path) -> None:
    (tmp_path / "product.py").write_text(PRODUCT, encoding="utf-8")
    messages = wording_assertions.message_phrases(tmp_path)
    for tables, more in ((False, []), (True, ["test_table"])):
        quotes = wording_assertions.quotes(TESTS, messages, tables)
        assert [quote.function for quote in quotes] == ["test_assert", "test_match", *more]


def test_mentions_helper_matches_only_whole_values() -> None:
    assert mentions("remove node2 (10.0.0.3).", "node2", "10.0.0.3")
    for part in ("node", "10.0.0", 3, "sb"):
        assert not mentions("remove node2 (10.0.0.3) from ovn-sb", part)
    assert not mentions(None, "node2")


def test_number_extraction_ignores_names_and_addresses() -> None:
    assert numbers_in("node2 at 10.0.0.3 (v1.16): 2 of 1,000.") == [2, 1000]


def test_labeled_helper_joins_wrapped_lines() -> None:
    assert labeled("note:    a\n         b\nlab:     c\nnote:    d\n", "note") == ["a b", "d"]
