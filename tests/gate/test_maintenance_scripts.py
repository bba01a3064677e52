"""Tests that run maintenance scripts, including the shipped examples, against a lab."""

import os
import shutil
import subprocess
import sys

import pytest

from ci.pinned import V1_16_2
from harness.cluster import DATABASES
from harness.cluster.spec import ClusterSpec
from harness.rehearsal.case import PlannedFault, Position
from harness.runbooks.execution import result as execution_result
from harness.runbooks.execution import script_run
from tests.support.cli import ovnswap
from tests.support.gate_programs import in_a_sandbox
from tests.support.lab.session import start_lab
from tests.support.paths import ROOT

EXAMPLES = ROOT / "examples" / "maintenance"
SPEC = ClusterSpec(members=3, versions=V1_16_2)
NODES = SPEC.node_names()
SLOW_START = (PlannedFault(0, Position.BEFORE, "slow-start", NODES[0]),)
LOOP = f"""#!/bin/sh
set -e
for node in {" ".join(NODES)}; do
  CHECK
  ssh $node sudo reboot || true
  sleep 60
  kubectl wait --for=condition=Ready node/$node --timeout=600s
done
"""
pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("faults_of_0_6")]


def write_loop(tmp_path, check: str):
    (path := tmp_path / "reboot.sh").write_text(LOOP.replace("CHECK", check))
    return path


@pytest.mark.parametrize(
    "check", [":", "ovnswap check stop $node --backend kube --wait 10m", "kubectl ovnswap apply stop $node --wait=10m"]
)
def test_script_keeps_quorum_under_slow_start_only_with_check(tmp_path, check: str) -> None:
    run = script_run.run_script(write_loop(tmp_path, check), SPEC, SLOW_START)
    assert run.execution_method == execution_result.INTERPRETED
    assert (run.code, run.has_lost_quorum, run.refused) == (0, check == ":", ())


def test_gate_and_lint_pass_script_that_calls_check_stop(tmp_path) -> None:
    path = str(write_loop(tmp_path, "ovnswap check stop $node --backend kube --wait 10m"))
    result = ovnswap("gate", path, "--members", "3", "--runs", "6", "--jobs", "1", "--replays", "0")
    assert result.exit_code == 0, result.output
    result = ovnswap("lint", path)
    assert result.exit_code == 0, result.output


def test_gate_does_not_pass_script_with_other_ovnswap_command(tmp_path) -> None:
    path = str(write_loop(tmp_path, "ovnswap apply repair $node --backend kube"))
    assert ovnswap("gate", path, "--members", "3", "--runs", "1", "--jobs", "1", "--replays", "0").exit_code != 0


def assert_rebooted_without_election(run) -> None:
    assert (run.code, run.failures, run.refused) == (0, (), ()), run.output
    assert sum("reboot" in change.typed.lower() for change in run.changes) == len(NODES)
    assert run.judged.history.longest_stall(DATABASES[0]) < 5


@pytest.mark.parametrize(
    "execution_method", [execution_result.INTERPRETED, pytest.param(execution_result.SANDBOX, marks=in_a_sandbox)]
)
def test_example_script_reboots_all_members(execution_method: str) -> None:
    assert_rebooted_without_election(
        script_run.run_script(EXAMPLES / "reboot-nodes.sh", SPEC, arguments=NODES, execution_method=execution_method)
    )


def test_example_script_fails_if_last_member_does_not_return(tmp_path) -> None:
    stop_pod = f"kubectl label node {NODES[0]} kube-ovn/role-; kubectl -n kube-system delete pod -l app=ovn-central"
    script = (EXAMPLES / "reboot-nodes.sh").read_text().replace('k uncordon "$node"', stop_pod)
    (path := tmp_path / "reboot.sh").write_text(script)
    run = script_run.run_script(path, SPEC, arguments=NODES[:1])
    assert (run.code, "not healthy" in run.output) == (1, True)


@in_a_sandbox
@pytest.mark.needs_libraries
@pytest.mark.essential
def test_example_playbook_reboots_all_members() -> None:
    assert shutil.which("ansible-playbook"), "Ansible is not installed"
    assert_rebooted_without_election(script_run.run_script(EXAMPLES / "reboot-nodes.yml", SPEC))


@pytest.mark.needs_system
def test_kured_hook_reboots_only_one_member_at_a_time(tmp_path) -> None:
    """Call the hooks as kured does, with the real ovnswap and an API server. Only systemctl is replaced."""
    # kured has its own network namespace, from which the lab's 127.0.0.1 is unreachable. Creating one requires root.
    can_unshare = subprocess.run(["unshare", "-n", "true"], capture_output=True, check=False).returncode == 0
    pod_network = ["unshare", "-n"] if can_unshare else []
    programs = {
        "systemctl": f'echo "$KURED_NODE_ID $1" >>{tmp_path}/calls',
        "ovnswap": f'exec {sys.executable} -m harness "$@"',
    }
    for name, command in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{command}\n")
        (tmp_path / name).chmod(0o755)
    with start_lab(tmp_path, SPEC, speed=1.0) as lab:
        environment = {
            "PATH": f"{tmp_path}:/usr/bin:/bin",
            "PYTHONPATH": str(ROOT),
            "KUBECONFIG": str(lab.kubeconfig),
            "OVNSWAP_CONTEXT": "ovnswap-lab",
            "OVNSWAP_ALLOW_CLUSTER": lab.server.cluster_uid(),
            "HOST_NETWORK": f"/proc/{os.getpid()}/ns/net",
            "REBOOT_SENTINEL": str(tmp_path / "reboot-required"),
        }

        def call(hook: str, node: str) -> int:
            command = [*pod_network, str(EXAMPLES / "kured-hook.sh"), hook]
            return subprocess.run(command, env={**environment, "KURED_NODE_ID": node}, check=False).returncode

        assert (call("required", NODES[0]), call("test", NODES[0])) == (1, 0)
        (tmp_path / "reboot-required").touch()
        assert call("required", NODES[0]) == 0
        assert call("reboot", NODES[0]) == 0
        assert call("required", NODES[1]) == 3
    assert (tmp_path / "calls").read_text() == f"{NODES[0]} reboot\n"
