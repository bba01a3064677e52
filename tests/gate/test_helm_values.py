"""Tests that the gate and lint evaluate a ``helm upgrade`` with the values that Helm would use."""

from pathlib import Path

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.gate.report.verdict import STORED_VALUES_ASSUMPTION
from harness.runbooks.execution.result import INTERPRETED, SANDBOX
from harness.runbooks.execution.script_run import run_script
from harness.util.decoding import UndecodableFile
from tests.support.cli import ovnswap
from tests.support.gate_programs import in_a_sandbox
from tests.support.lab.session import needs_kubectl

pytestmark = pytest.mark.slow

OK, FAILED, INCONCLUSIVE = ExitCode.OK, ExitCode.FAILED, ExitCode.INCONCLUSIVE
SPEC = ClusterSpec(versions=V1_13_OVS_3_1)
FIRST, ALL = SPEC.addresses()[0], ",".join(SPEC.addresses())
V1, V2 = (f"helm upgrade kube-ovn kubeovn/{chart} -n kube-system --wait" for chart in ("kube-ovn", "kube-ovn-v2"))
FILES = {
    "all.yaml": f"MASTER_NODES: {ALL}\nmasterNodes: [{ALL}]\n".encode(),
    "first.yaml": f"\ufeffMASTER_NODES: '{FIRST}'\r\nmasterNodes:\r\n  - {FIRST}\r\n".encode(),
    "first.txt": FIRST.encode(),
    "moved.yaml": b"OVN_DIR: /srv/ovn\n",
    "windows.yaml": f"MASTER_NODES: {FIRST}\n".encode("utf-16"),
}
EXECUTION_METHODS = [INTERPRETED, pytest.param(SANDBOX, marks=(in_a_sandbox, needs_kubectl))]


def write_procedure(directory: Path, name: str, commands: str, introduction: str = "") -> Path:
    for file, content in FILES.items():
        (directory / file).write_bytes(content)
    script, runbook = (
        f"#!/bin/bash\nset -euo pipefail\n{commands}\n",
        f"# Upgrade\n{introduction}\n```sh\n{commands}\n```\n",
    )
    (directory / name).write_text(script if name.endswith(".sh") else runbook)
    return directory / name


def gate(path: Path):
    return ovnswap("gate", str(path), "--kube-ovn", "v1.16.2", "--runs", "1", "--jobs", "1")


@pytest.mark.parametrize(
    ("command", "code"),
    [
        (f"{V2} --set 'masterNodes={{{FIRST}}}'", FAILED),
        (f"{V2} --set 'masterNodes={{{ALL}}}'", OK),
        (f"{V2} --set MASTER_NODES={FIRST}", OK),
        (f"{V1} -f all.yaml --values first.yaml", FAILED),
        (f"{V1} -f first.yaml --values all.yaml", OK),
        (f"{V1} --set OVN_DIR=/srv/ovn", INCONCLUSIVE),
        (f"{V1} -f moved.yaml", INCONCLUSIVE),
        (f"{V1} -f absent.yaml", INCONCLUSIVE),
        (f"{V1} --set OVN_DIR=/etc/origin/ovn,func.ENABLE_NP=false", OK),
    ],
)
@pytest.mark.parametrize("name", ["upgrade.sh", "upgrade.md"])
def test_gate_uses_values_like_helm(tmp_path: Path, name: str, command: str, code: ExitCode) -> None:
    result = gate(write_procedure(tmp_path, name, command))
    assert result.exit_code == code, result.output


@pytest.mark.parametrize("name", ["upgrade.sh", "upgrade.md"])
def test_lint_names_value_that_is_not_simulated(tmp_path: Path, name: str) -> None:
    restart = "kubectl -n kube-system rollout restart deploy/ovn-central"
    wait = restart.replace("restart", "status")
    result = ovnswap("lint", str(write_procedure(tmp_path, name, f"{restart}\n{wait}\n{V1} -f moved.yaml")))
    assert result.exit_code == INCONCLUSIVE, result.output
    assert "OVN_DIR=/srv/ovn" in result.stdout


@pytest.mark.parametrize(("options", "is_stated"), [("--reuse-values", True), ("-f all.yaml", False)])
def test_pass_states_assumption_about_stored_values(tmp_path: Path, options: str, is_stated: bool) -> None:
    result = gate(write_procedure(tmp_path, "upgrade.sh", f"{V1} {options}"))
    assert result.exit_code == OK
    assert (STORED_VALUES_ASSUMPTION in result.stdout) is is_stated


def list_members(path: Path, execution_method: str) -> str:
    """Run a procedure that ends by printing NODE_IPS, and return that list."""
    run = run_script(path, SPEC, execution_method=execution_method)
    assert (run.code, run.refused) == (0, ()), run.output
    return run.output.rpartition('"value": "')[2].partition('"')[0]


NO_WAIT = V1.removesuffix(" --wait")
PRINT_MEMBERS = "kubectl -n kube-system get deploy ovn-central -o json | grep -A1 '\"NODE_IPS\"'"


@pytest.mark.parametrize(
    ("commands", "members"),
    [
        (f"{NO_WAIT} --values=all.yaml,first.yaml", FIRST),
        (f"{NO_WAIT} -f=first.yaml -f all.yaml", ALL),
        (f"{NO_WAIT} -f all.yaml -f - <first.yaml", FIRST),
        (f"{NO_WAIT} -f <(echo 'MASTER_NODES: {FIRST}')", FIRST),
        (f"{NO_WAIT} --set-file MASTER_NODES=first.txt -f all.yaml", FIRST),
        (f"{NO_WAIT} -f first.yaml\n{NO_WAIT} --reuse-values --set a=1", FIRST),
        (f"{NO_WAIT} -f first.yaml\n{NO_WAIT} --set a=1", ALL),
        (f"{NO_WAIT} -f first.yaml --dry-run", ALL),
        (f"{NO_WAIT} -f first.yaml --dry-run=none", FIRST),
    ],
)
@pytest.mark.parametrize("execution_method", EXECUTION_METHODS)
def test_lab_reads_every_source_of_values(tmp_path: Path, execution_method: str, commands: str, members: str) -> None:
    assert (
        list_members(write_procedure(tmp_path, "upgrade.sh", f"{commands}\n{PRINT_MEMBERS}"), execution_method)
        == members
    )


@pytest.mark.parametrize(
    ("options", "members"),
    [("-f unsaved.yaml", FIRST), ("-f all.yaml", FIRST), ("--reuse-values", ALL)],
)
@pytest.mark.parametrize("execution_method", EXECUTION_METHODS)
def test_lab_uses_values_that_runbook_shows(tmp_path: Path, execution_method: str, options: str, members: str) -> None:
    block = f"Set these values:\n\n```yaml\nMASTER_NODES: {FIRST}\n```\n"
    path = write_procedure(tmp_path, "upgrade.md", f"{NO_WAIT} {options}\n{PRINT_MEMBERS}", block)
    assert list_members(path, execution_method) == members


@pytest.mark.parametrize("execution_method", EXECUTION_METHODS)
def test_lab_rejects_utf_16_values(tmp_path: Path, execution_method: str) -> None:
    script = write_procedure(tmp_path, "upgrade.sh", f"{V1} -f windows.yaml")
    with pytest.raises(UndecodableFile, match=r"windows\.yaml:1: .*UTF-16"):
        run_script(script, SPEC, execution_method=execution_method)


@pytest.mark.parametrize("command", [f"{V1} --set MASTER_NODES=<ips>", f"{V2} --set=masterNodes={{<ip1>,<ip2>}}"])
def test_placeholder_for_member_list_is_filled_in_helm_syntax(tmp_path: Path, command: str) -> None:
    unlabel = f"kubectl label node {SPEC.node_names()[2]} kube-ovn/role-"
    path = write_procedure(tmp_path, "upgrade.md", f"{unlabel}\n{command.replace(' --wait', '')}\n{PRINT_MEMBERS}")
    assert list_members(path, INTERPRETED) == ",".join(SPEC.addresses()[:2])
