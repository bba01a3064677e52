"""Tests for the corrected manual removal procedure in ``examples/manual-removal``."""

import os
import re
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_13_OVS_3_1, V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.rehearsal.case import PlannedFault
from harness.runbooks.execution.program import infer_program_cluster
from harness.runbooks.execution.result import INTERPRETED, SANDBOX, ScriptRun
from harness.runbooks.execution.script_run import run_script
from harness.runbooks.runbook import format_execution_method
from tests.support.cli import ovnswap
from tests.support.gate_programs import in_a_sandbox
from tests.support.lab.session import needs_kubectl
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

ENGLISH, CHINESE = (ROOT / "examples" / "manual-removal" / name for name in ("remove-node.md", "remove-node.zh.md"))
FEW_RUNS = 10
RUNS = 700 if os.environ.get("OVN_SAMPLE") == "all" else FEW_RUNS
OLD_NODE = "kube-ovn-control-plane2"
CHANGES = 19
"""The number of changes that the procedure makes on the current release without a fault."""


def test_translation_has_same_commands():
    english, chinese = (re.findall(r"(?ms)^```bash\n.*?^```", page.read_text("utf-8")) for page in (ENGLISH, CHINESE))
    assert english
    assert chinese == english


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("page", [ENGLISH, CHINESE], ids=["en", "zh"])
def test_manual_removal_passes_gate_as_written(page):
    runs = RUNS if page == ENGLISH else FEW_RUNS  # The translation has the same commands.
    result = ovnswap("gate", str(page), "--runs", str(runs), "--time-budget", "all", "--replays", "0", "-v")
    assert result.exit_code == ExitCode.OK, result.output
    assert format_execution_method(INTERPRETED) in result.stdout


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
    run = run_script(
        ENGLISH, infer_program_cluster(ENGLISH, ClusterSpec(versions=V1_13_OVS_3_1), ()), [PlannedFault.parse(fault)]
    )
    assert (run.code, run.failures) == (1, ()), run.output


def run_on_current_release(*faults: str, page: Path = ENGLISH) -> ScriptRun:
    spec = infer_program_cluster(page, ClusterSpec(versions=V1_16_2), ())
    return run_script(page, spec, [PlannedFault.parse(fault) for fault in faults])


def test_manual_removal_has_expected_number_of_changes():
    assert len(run_on_current_release().changes) == CHANGES


@pytest.mark.sampled("manual removal with faults", 16)
@pytest.mark.parametrize("change", range(1, CHANGES + 1))
@pytest.mark.parametrize("node", [OLD_NODE, "kube-ovn-control-plane3"], ids=["old", "remaining"])
@pytest.mark.parametrize("fault", ["restart", "node-loss"])
def test_manual_removal_finishes_or_stops_safely_after_node_failure_at_any_change(fault, node, change):
    run = run_on_current_release(f"{change}:after:{fault}@{node}")
    assert run.has_injected_fault
    assert run.failures == (), run.output


@pytest.mark.unsampled
@pytest.mark.parametrize(("change", "is_paused"), [(8, False), (9, True)], ids=["rolling", "paused"])
def test_manual_removal_rolls_back_with_quorum_if_old_node_reboots(change, is_paused):
    run = run_on_current_release(f"{change}:after:restart@{OLD_NODE}")
    assert ("timed out: is_healthy" in run.output) == is_paused, "only the loop's pause should wait for the node"
    assert (run.code, run.failures, run.has_lost_quorum) == (1, (), False), run.output
    assert run.output.endswith("successfully rolled out\ndeployment.apps/ovn-central patched\n")


@pytest.mark.parametrize("node", [OLD_NODE, "kube-ovn-control-plane3"], ids=["old", "remaining"])
def test_manual_removal_leaves_rollout_paused_if_node_is_lost_during_pause(node):
    run = run_on_current_release(f"9:after:node-loss@{node}")
    assert (run.code, run.failures) == (1, ()), run.output
    assert run.output.endswith("timed out: is_healthy\n")


@pytest.fixture
def page_with_plugin(tmp_path: Path) -> Path:
    """Return the procedure with ``kubectl ko`` in place of ``kubectl exec``. Two races below need its timing."""
    text = ENGLISH.read_text("utf-8")
    text, statuses = re.subn(r"kubectl .* cluster/status .*; }", "kubectl ko $1 status; }", text)
    text, kicks = re.subn(r"kubectl .* cluster/kick .*", "kubectl ko $db kick $ID", text)
    assert (statuses, kicks) == (1, 1)
    (tmp_path / ENGLISH.name).write_text(text, "utf-8")
    return tmp_path / ENGLISH.name


def test_manual_removal_resumes_rollout_if_old_pod_is_deleted_just_before_pause(page_with_plugin):
    run = run_on_current_release("11:tolerance=0:sb-only@kube-ovn-control-plane", page=page_with_plugin)
    assert "paused\ntimed out: is_healthy\nstarted removal" in run.output
    assert (run.code, run.failures) == (0, ()), run.output


def test_manual_removal_is_not_blamed_for_kick_that_waits_for_frozen_leader(page_with_plugin):
    """The other member's container is killed during that wait, so no server responds."""
    run = run_on_current_release("13:before:says-ready@kube-ovn-control-plane", page=page_with_plugin)
    assert "failed to send removal request" in run.output
    assert (run.code, run.failures) == (1, ()), run.output


def test_manual_removal_is_not_blamed_for_fault_after_confirmed_kick():
    spec = infer_program_cluster(ENGLISH, ClusterSpec(versions=V1_16_2), ())
    kick = [change.number for change in run_script(ENGLISH, spec).changes if "cluster/kick" in change.what][-1]
    run = run_script(ENGLISH, spec, [PlannedFault.parse(f"{kick}:during:restart@kube-ovn-control-plane")])
    assert (run.code, run.failures) == (0, ()), run.output


@in_a_sandbox
@needs_kubectl
@pytest.mark.parametrize("kubernetes", [(1, 20), (1, 34)], ids=["1.20", "1.34"])
def test_manual_removal_completes_with_real_bash_and_kubectl(kubernetes):
    spec = ClusterSpec(versions=replace(ClusterSpec(versions=V1_13_OVS_3_1).versions, kubernetes=kubernetes))
    spec = infer_program_cluster(ENGLISH, spec, ())
    run = run_script(ENGLISH, spec, execution_method=SANDBOX)
    assert (run.code, run.failures) == (0, ()), run.output
    assert sum("cluster/kick" in change.what for change in run.changes) == 2
