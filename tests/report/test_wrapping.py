"""Tests that wrapping splits prose but keeps commands on one line."""

import pytest

from harness.cli.app import COMMANDS
from harness.report.layout import wrap_text


@pytest.mark.parametrize("name", [*COMMANDS, "--debug"])
def test_wrap_text_keeps_ovnswap_command_on_one_line(name: str) -> None:
    command = f"ovnswap {name} --context production"
    assert wrap_text(f"run {command}", width=20) == ["run", command]


def test_wrap_text_wraps_prose_that_starts_with_ovnswap() -> None:
    assert wrap_text("ovnswap cannot read this file", width=20) == ["ovnswap cannot read", "this file"]
