"""Tests of the coverage that the gate's verdict reports, and of its timeout."""

import re

import pytest

from tests.support.cli import ovnswap
from tests.support.messages import mentions

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("faults_of_0_6")]

GATE = ("gate", "guarded:remove", "--members", "3", "--jobs", "1", "--replays", "0", "--runs", "6")


def test_gate_passes_selected_runs_as_sample() -> None:
    result = ovnswap(*GATE, "--time-budget", "1h", "-v")
    assert result.exit_code == 0, result.output
    assert re.search(r"this is a sample: not every .* \(\d+ of \d+ combinations\)", result.stdout.splitlines()[0])


def test_gate_is_inconclusive_after_timeout() -> None:
    result = ovnswap(*GATE, "--time-budget", "0.001s")
    assert result.exit_code == 7, result.output
    assert mentions(result.stdout, "--time-budget")
