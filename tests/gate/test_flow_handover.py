"""Tests of how the gate and rehearsals report a procedure that deletes the pods of a surging ovs-ovn DaemonSet."""

import json
from pathlib import Path

import pytest

from harness.cluster.switches import SwitchRestarts
from harness.gate.baselines.read_files import APPROVALS_FILE
from harness.rehearsal.case import PlannedFault, Position
from harness.rehearsal.statistics import SkippedHandovers
from harness.report.switch_text import describe_skipped_handovers
from tests.support.cli import ovnswap
from tests.support.harmless_edits import ADD, HarmlessEdit

DELETION = '([steps.DeletePods("ovs"), steps.Sleep(30)] if kind == "DaemonSet" else [])'
DELETE_PODS = HarmlessEdit("delete-ovs", ADD, "addresses), wait]", f"addresses), *{DELETION}, wait]")
LAB_OPTIONS = ("--members", "2", "--kubernetes", "1.30", "--kube-ovn", "v1.14.41", "--jobs", "1")
OPTIONS = (*LAB_OPTIONS, "--runs", "2")
GATE_OPTIONS = (*LAB_OPTIONS, "--runs", "4")
"""With fewer runs, the gate is inconclusive, because its first fault has no effect."""
WARNING = "\nwarning: ovs-ovn"


@pytest.fixture
def procedures(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> tuple[str, str]:
    """A procedure that deletes the pods, and one that waits for the rollout."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    return DELETE_PODS.write_versions(tmp_path)


@pytest.mark.slow
def test_gate_passes_and_warns_only_if_pods_are_deleted(procedures: tuple[str, str]) -> None:
    results = [ovnswap("gate", procedure, *GATE_OPTIONS) for procedure in procedures]
    assert [(result.exit_code, WARNING in result.stdout) for result in results] == [(0, True), (0, False)]


@pytest.mark.slow
def test_more_restarts_without_handover_are_approvable_regression(procedures: tuple[str, str]) -> None:
    deleting, waiting = procedures

    def compare(new: str, old: str) -> dict:
        return json.loads(ovnswap("gate", new, "--against", old, *GATE_OPTIONS, "-o", "json").stdout)["subjects"][0]

    worse = compare(deleting, waiting)
    assert (worse["verdict"], len(worse["against"]["worse"])) == ("failed", 1)
    assert {run["withoutHandover"] for run in worse["figures"]["switchRestarts"].values()} == {3}
    assert {run["withHandover"] for run in worse["against"]["figures"]["switchRestarts"].values()} == {3}
    Path(APPROVALS_FILE).write_text(f"{worse['against']['approvalDigest']} The nodes are drained.\n")
    assert compare(deleting, waiting)["verdict"] == "passed"
    assert compare(waiting, deleting)["against"]["worse"] == []


@pytest.mark.slow
def test_rehearsal_counts_runs_with_skipped_handovers(procedures: tuple[str, str]) -> None:
    command = ("rehearse", "add", "kube-ovn-control-plane3", *OPTIONS, "--faults", "delay", "-o", "json")
    deleting, waiting = (json.loads(ovnswap(*command, "--procedure", name).stdout) for name in procedures)
    assert (deleting["switchRestarts"]["withoutHandover"], deleting["runsWithSkippedHandovers"]) == (3, 2)
    assert (waiting["switchRestarts"]["withHandover"], waiting["runsWithSkippedHandovers"]) == (3, 0)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "deletes"), [("delete pod -l app=ovs", True), ("rollout restart ds/ovs-ovn", False)]
)
def test_script_rehearsal_warns_only_if_pods_are_deleted(tmp_path: Path, command: str, deletes: bool) -> None:
    script = tmp_path / "restart.sh"
    script.write_text(f"#!/bin/bash\nkubectl -n kube-system {command}\n")
    result = ovnswap("rehearse", str(script), "--as-is", *OPTIONS)
    assert (result.exit_code, WARNING in result.stdout) == (0, deletes)


def test_warning_names_fault_only_if_no_fault_free_run_skips_handover() -> None:
    fault, skipped = PlannedFault(3, Position.BEFORE, "node-loss", "worker"), SkippedHandovers()
    skipped.add(None)
    skipped.add(SwitchRestarts(without_handover=3, max_concurrent=1))
    assert not describe_skipped_handovers(skipped)
    avoidable = SwitchRestarts(without_handover=3, max_concurrent=1, skipped_handovers=3)
    skipped.add(avoidable, (fault,))
    assert str(fault) in describe_skipped_handovers(skipped)
    skipped.add(avoidable)
    assert (skipped.runs, skipped.faults) == (2, ())
