"""Tests for programs that are called by a computed path, and for plays that match no host."""

import shutil
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.emulator.sandbox import program_paths
from harness.errors import ExitCode
from harness.runbooks.execution.result import SANDBOX
from harness.runbooks.execution.script_run import run_script
from tests.support.cli import ovnswap
from tests.support.gate_programs import in_a_sandbox
from tests.support.lab.session import needs_kubectl

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(versions=V1_17_6)
NODE = SPEC.node_names()[2]
PLAY = "- hosts: {hosts}\n  gather_facts: false\n  vars: {{tools: /usr/local/bin}}\n  tasks:\n    - {task}\n"
CORDON_PLAY = PLAY.format(hosts=NODE, task="command: '{{ tools }}/kubectl cordon {{ inventory_hostname }}'")


@in_a_sandbox
@pytest.mark.parametrize("directory", ["/usr/local/bin", "/opt/bin"])
def test_script_finds_kubectl_by_computed_path(tmp_path: Path, directory: str) -> None:
    path = tmp_path / "cordon.sh"
    path.write_text(f"set -e\ntools={directory}\ntest -x $tools/kubectl\n$tools/kubectl cordon {NODE}\n")
    run = run_script(path, SPEC, execution_method=SANDBOX)
    assert (run.code, run.refused, [change.line for change in run.changes]) == (0, (), [4]), run.output


@in_a_sandbox
@needs_kubectl
def test_sandbox_keeps_real_kubectl_and_other_local_programs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    local = tmp_path.resolve() / "bin"
    local.mkdir()
    shutil.copy(str(shutil.which("kubectl")), local / "kubectl")
    (local / "motd").write_text("kept\n")
    (local / "link").symlink_to("motd")
    monkeypatch.setattr(program_paths, "LOCAL_DIRECTORY", local)
    monkeypatch.setenv("PATH", str(local), prepend=":")
    path = tmp_path / "taint.sh"
    path.write_text(f"set -e\ncat {local}/link\ntools={local}\n$tools/kubectl taint node {NODE} a=b:NoSchedule\n")
    run = run_script(path, SPEC, execution_method=SANDBOX)
    assert (run.code, [change.line for change in run.changes]) == (0, [4]), run.output
    assert run.output.startswith("kept\n")


@in_a_sandbox
@pytest.mark.needs_libraries
@pytest.mark.essential
def test_command_task_finds_kubectl_by_computed_path(tmp_path: Path) -> None:
    (tmp_path / "site.yml").write_text(CORDON_PLAY)
    run = run_script(tmp_path / "site.yml", SPEC)
    assert (run.code, len(run.changes), run.unmatched_hosts) == (0, 1, ()), run.output


@in_a_sandbox
@pytest.mark.needs_libraries
@pytest.mark.parametrize(
    ("playbook", "code"),
    [
        (PLAY.format(hosts="fleet", task="reboot:\n      when: patched"), ExitCode.INCONCLUSIVE),
        (CORDON_PLAY + PLAY.format(hosts="fleet", task="command: uptime"), ExitCode.OK),
    ],
    ids=["all hosts unmatched", "some hosts matched"],
)
def test_gate_names_group_that_matches_no_host(tmp_path: Path, playbook: str, code: ExitCode) -> None:
    (tmp_path / "site.yml").write_text(playbook)
    result = ovnswap("gate", str(tmp_path / "site.yml"), "--runs", "1", "--jobs", "1", "--replays", "0")
    assert result.exit_code == code, result.output
    assert "no hosts matched 'fleet', so add a file named inventory" in " ".join(result.stdout.split())
    assert "select this branch" not in result.output
