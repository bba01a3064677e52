"""Tests that a script's run omits workers only if that cannot change its result."""

from pathlib import Path

import pytest

from harness.gate.scripts import SCRIPT_REQUEST, Script
from harness.rehearsal.case import Case, PlannedFault
from harness.runbooks.execution.result import ScriptRun
from harness.runbooks.execution.worker_use import is_independent
from tests.support.many_workers import SECOND, build_cluster, simulate_all_workers

CLUSTER = build_cluster(14)
FAULT = (PlannedFault.parse(f"1:before:crash@{SECOND}"),)
RESTART = "kubectl -n kube-system rollout restart deployment/kube-ovn-controller"
ROLL = "kubectl -n kube-system rollout restart ds/ovs-ovn; kubectl -n kube-system rollout status ds/ovs-ovn"


def run_script(folder: Path, text: str, faults: tuple[PlannedFault, ...] = FAULT) -> ScriptRun:
    (folder / "change.sh").write_text(f"#!/bin/bash\nset -e\n{text}\n")
    return Script(folder / "change.sh").run(Case(SCRIPT_REQUEST, CLUSTER, faults))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "is_sampled", "code"),
    [
        (RESTART, True, 0),
        (f"{ROLL} >/dev/null", True, 0),
        (f"{RESTART}; kubectl cordon worker-009", True, 0),
        (f"{RESTART}; n=9; kubectl cordon worker-00$n", False, 0),
        (f'{RESTART}; [ "$(kubectl get nodes --no-headers | wc -l)" -lt 12 ]', False, 1),
        (f"{RESTART}; for node in $(kubectl get nodes -o name); do kubectl annotate $node seen=1; done", False, 0),
        (f"{ROLL} --timeout=25s >/dev/null", False, 1),
    ],
    ids=["no workers", "rollout", "named", "computed name", "count", "loop", "timeout"],
)
def test_run_with_fault_has_result_of_whole_cluster(tmp_path: Path, text: str, is_sampled: bool, code: int) -> None:
    run = run_script(tmp_path, text)
    with simulate_all_workers():
        whole = run_script(tmp_path, text)
    assert (run.first.omitted_workers is not None, run.code) == (is_sampled, code)
    assert (run.code, len(run.changes), run.failures) == (whole.code, len(whole.changes), whole.failures)
    assert run.judged.switch_restarts == whole.judged.switch_restarts


@pytest.mark.slow
def test_run_without_faults_has_all_workers(tmp_path: Path) -> None:
    assert len(run_script(tmp_path, RESTART, faults=()).first.nodes) == len(CLUSTER.nodes)


@pytest.mark.parametrize(
    "command",
    [
        "kubectl get nodes -l kube-ovn/role=master",
        "kubectl get node master-a -o json",
        "kubectl -n kube-system get pod -l app=ovn-central",
        "kubectl -n kube-system rollout status deploy/ovn-central --timeout=5m",
        "kubectl ko nb status",
        "ssh master-a ls /etc/origin/ovn",
    ],
)
def test_command_that_selects_no_worker_is_independent(command: str) -> None:
    assert is_independent(command, "kube-ovn/role")


@pytest.mark.parametrize(
    "command",
    [
        "kubectl get nodes",
        "kubectl get nodes -l '!kube-ovn/role'",
        "kubectl get nodes -l 'kube-ovn/role!=master'",
        "kubectl -n kube-system get pods",
        "kubectl -n kube-system get pods -l 'app!=ovn-central'",
        "kubectl -n kube-system delete pod -l app==ovs",
        "kubectl -n kube-system get ds ovs-ovn",
        "kubectl -n kube-system get all",
        "kubectl describe nodes",
        "kubectl ko sbctl show",
        "ssh master-a kubectl get nodes",
        "helm upgrade kube-ovn kube-ovn/kube-ovn --wait",
    ],
)
def test_command_that_can_read_workers_is_not_independent(command: str) -> None:
    assert not is_independent(command, "kube-ovn/role")
