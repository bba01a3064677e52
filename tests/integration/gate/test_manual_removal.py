"""Tests for the corrected manual removal procedure in ``examples/manual-removal``."""

from __future__ import annotations

import os
import re
import shutil

import pytest

from harness.errors import ExitCode
from tests.support.cli import ovnswap
from tests.support.gate_programs import in_a_sandbox
from tests.support.paths import ROOT

ENGLISH, CHINESE = (ROOT / "examples" / "manual-removal" / name for name in ("remove-node.md", "remove-node.zh.md"))
RUNS = 20 if os.environ.get("OVN_SAMPLE") == "all" else 3


def test_translation_has_same_commands():
    english, chinese = (re.findall(r"(?ms)^```bash\n.*?^```", page.read_text("utf-8")) for page in (ENGLISH, CHINESE))
    assert english
    assert chinese == english


@in_a_sandbox
@pytest.mark.skipif(shutil.which("kubectl") is None, reason="kubectl is not installed")
@pytest.mark.slow
@pytest.mark.parametrize("page", [ENGLISH, CHINESE], ids=["en", "zh"])
def test_manual_removal_passes_gate_as_written(page):
    result = ovnswap("gate", str(page), "--runs", str(RUNS), "--time-budget", "all", "--replays", "0")
    assert result.exit_code == ExitCode.OK, result.output
