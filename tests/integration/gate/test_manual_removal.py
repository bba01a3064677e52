"""Tests for the corrected manual removal procedure in ``examples/manual-removal``."""

from __future__ import annotations

import os
import re
from dataclasses import replace

import pytest

from harness.addons.runbooks.execution.program import infer_program_cluster
from harness.addons.runbooks.execution.script_run import INTERPRETED, SANDBOX, run_script
from harness.addons.runbooks.execution_method import format_execution_method
from harness.cluster.spec import TODAY, ClusterSpec
from harness.errors import ExitCode
from harness.rehearsal.case import PlannedFault
from tests.support.cli import ovnswap
from tests.support.gate_programs import in_a_sandbox
from tests.support.lab.session import needs_kubectl
from tests.support.paths import ROOT

ENGLISH, CHINESE = (ROOT / "examples" / "manual-removal" / name for name in ("remove-node.md", "remove-node.zh.md"))
RUNS = 700 if os.environ.get("OVN_SAMPLE") == "all" else 10


def test_translation_has_same_commands():
    english, chinese = (re.findall(r"(?ms)^```bash\n.*?^```", page.read_text("utf-8")) for page in (ENGLISH, CHINESE))
    assert english
    assert chinese == english


@pytest.mark.slow
@pytest.mark.parametrize("page", [ENGLISH, CHINESE], ids=["en", "zh"])
def test_manual_removal_passes_gate_as_written(page):
    result = ovnswap("gate", str(page), "--runs", str(RUNS), "--time-budget", "all", "--replays", "0", "-v")
    assert result.exit_code == ExitCode.OK, result.output
    assert format_execution_method(INTERPRETED) in result.stdout


@pytest.mark.slow
@pytest.mark.parametrize(
    "fault",
    [
        pytest.param("3:after:node-loss@kube-ovn-control-plane3", id="remaining node before the rollout"),
        pytest.param("6:after:node-loss@kube-ovn-control-plane2", id="old node before the rollout"),
        pytest.param("9:after:node-loss@kube-ovn-control-plane2", id="old node while it is the sb leader"),
        pytest.param("14:before:node-loss@kube-ovn-control-plane3", id="remaining node at the first kick"),
    ],
)
def test_manual_removal_stops_safely_if_node_is_lost(fault):
    run = run_script(ENGLISH, infer_program_cluster(ENGLISH, ClusterSpec(), ()), [PlannedFault.parse(fault)])
    assert (run.code, run.failures) == (1, ()), run.output


@pytest.mark.slow
def test_manual_removal_is_not_blamed_for_fault_after_confirmed_kick():
    spec = infer_program_cluster(ENGLISH, ClusterSpec(versions=TODAY), ())
    kick = [change.number for change in run_script(ENGLISH, spec).changes if "cluster/kick" in change.what][-1]
    run = run_script(ENGLISH, spec, [PlannedFault.parse(f"{kick}:during:restart@kube-ovn-control-plane")])
    assert (run.code, run.failures) == (0, ()), run.output


@in_a_sandbox
@needs_kubectl
@pytest.mark.slow
@pytest.mark.parametrize("kubernetes", [(1, 20), (1, 34)], ids=["1.20", "1.34"])
def test_manual_removal_completes_with_real_bash_and_kubectl(kubernetes):
    spec = ClusterSpec(versions=replace(ClusterSpec().versions, kubernetes=kubernetes))
    spec = infer_program_cluster(ENGLISH, spec, ())
    run = run_script(ENGLISH, spec, way=SANDBOX)
    assert (run.code, run.failures) == (0, ()), run.output
    assert sum("cluster/kick" in change.what for change in run.changes) == 2
