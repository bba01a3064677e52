"""Tests that a simulated run depends only on its seed."""

import os
import subprocess
import sys

from tests.support.fake_raft.trace import trace
from tests.support.paths import ROOT


def test_trace_is_independent_of_python_hash_seed() -> None:
    code = "from tests.support.fake_raft.trace import trace; print(trace(7))"
    traces = []
    for hash_seed in ("0", "4711"):
        result = subprocess.run(
            [sys.executable, "-c", code],
            cwd=ROOT,
            env={**os.environ, "PYTHONHASHSEED": hash_seed},
            capture_output=True,
            text=True,
            check=True,
        )
        traces.append(result.stdout.strip())
    assert traces == [trace(7)] * 2


def test_trace_differs_between_seeds() -> None:
    assert trace(7) != trace(8)
