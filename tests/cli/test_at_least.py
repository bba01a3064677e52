"""Tests for the coverage that the verdict line reports, and for ``--at-least``, which requires a minimum coverage."""

from __future__ import annotations

import re

import pytest

from tests.support.cli import ovnswap
from tests.support.messages import mentions

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("faults_of_0_6")]

GATE = ("gate", "guarded:remove", "--members", "3", "--jobs", "1", "--replays", "0", "--runs", "6")
AT_LEAST = [((), 0), (("--at-least", "first-round"), 7), (("--at-least", "all"), 7)]


@pytest.mark.parametrize(("options", "code"), AT_LEAST)
def test_gate_is_inconclusive_only_if_required_coverage_is_missed(options: tuple[str, ...], code: int) -> None:
    result = ovnswap(*GATE, *options, "-v")
    assert result.exit_code == code, result.output
    first = result.stdout.splitlines()[0]
    assert first.startswith(f"verdict: {'inconclusive' if code else 'passed'}: guarded:remove: ")
    assert mentions(first, "--at-least") is bool(code)
    assert code or re.search(r"this is a sample: not every .* \(\d+ of \d+ combinations\)", first)
