"""Tests for decoding files that were saved in various encodings."""

from __future__ import annotations

import pytest

from harness.util.terminal_text import decode_lenient

TEXT = "ctl-a 10.44.0.21 m\u00fcde\n" * 3


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be"])
def test_decode_lenient_detects_unicode_encodings(encoding: str) -> None:
    assert decode_lenient(TEXT.encode(encoding)) == TEXT


@pytest.mark.parametrize("encoding", ["cp1252", "cp1250", "latin-1"])
def test_decode_lenient_keeps_ascii_of_legacy_code_page(encoding: str) -> None:
    assert decode_lenient(TEXT.encode(encoding)) == TEXT.replace("\u00fc", "\ufffd")


def test_decode_lenient_replaces_invalid_byte_instead_of_dropping_it() -> None:
    """The second byte of a character may look like ASCII. Dropping the first could turn one name into another."""
    assert decode_lenient("\u30bdctl-a".encode("cp932")) == "\ufffd\\ctl-a"
    assert decode_lenient(b"") == ""
