"""Tests for ``ovnswap rehearse --backend ovsdb``, which injects a sample of faults on real servers."""

import json
import os
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.paths import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]
OLD_NODE = "kube-ovn-control-plane3"


def ovnswap(*args: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "harness.cli", *args],
        cwd=ROOT,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        check=False,
    )


def test_rehearse_runs_sampled_fault_on_real_servers() -> None:
    args = ["remove", OLD_NODE, "--backend", "ovsdb", "--faults", "operator-dies,lost-answer"]
    for _ in range(3):
        result = ovnswap("rehearse", *args, "--runs", "1", "-o", "json")
        assert result.returncode == 0, result.stderr
        data = json.loads(result.stdout)
        if not data["ends"]["void"]:  # In a void run the fault came too late to have an effect, so retry.
            break
    assert (data["runs"], data["partial"], data["failing"]) == (1, "--runs 1", [])
    assert data["faultsChosen"] == ["operator-dies", "lost-answer"]
    assert data["ends"]["done"] + data["ends"]["refused"] == 1, data["ends"]


def test_printed_replay_command_reproduces_runbook_failure_on_real_servers(tmp_path: Path) -> None:
    """Real servers are too slow for a full search, so the report has a command that replays one failure."""
    runbook = tmp_path / "page.md"
    export = ovnswap("plan", "remove", OLD_NODE, "--procedure", "documented", "--backend", "sim", "-f", str(runbook))
    assert export.returncode == 0, export.stderr
    head, first, *others = runbook.read_text(encoding="utf-8").split("\n## ")
    # The edit makes it a plain runbook, run as written.
    runbook.write_text("\n## ".join([head, *others]), encoding="utf-8")
    assert "list the pods" in first
    rehearsal = ovnswap(
        "rehearse", str(runbook), "--node", OLD_NODE, "--pace", "15", "--runs", "1", "--faults", "operator-pauses", "-v"
    )
    line = next(line for line in rehearsal.stdout.splitlines() if "  ovsdb:  " in line)
    replay = ovnswap(*shlex.split(line.partition("ovsdb:  ovnswap ")[2]))
    assert replay.returncode == 1, replay.stderr
    assert "step 2: kick " in replay.stdout
    assert "attempt ended: done" in replay.stdout
    assert "step 2: kick " in replay.stderr, "progress must also go to stderr, because the run takes minutes"
