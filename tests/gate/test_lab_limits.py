"""Tests that damage before the first unsupported operation fails a script, and that later damage does not."""

from math import inf
from pathlib import Path

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.gate.scripts import require_lab_dependencies
from harness.gate.subject import Subject
from harness.runbooks.execution.result import ScriptRun
from harness.runbooks.execution.script_run import run_script
from tests.support.gate_programs import in_a_sandbox
from tests.support.messages import mentions

SPEC = ClusterSpec(members=3, versions=V1_16_2)
DAMAGE = "kubectl -n kube-system delete pod -l app=ovn-central"
pytestmark = [pytest.mark.slow, in_a_sandbox]


def run(path: Path, *lines: str) -> ScriptRun:
    path.write_text("\n".join([*lines, ""]))
    return run_script(path, SPEC)


def check_dependencies(result: ScriptRun) -> None:
    require_lab_dependencies(Subject.program("job.sh", b"", SPEC, ()), result)


@pytest.mark.parametrize("is_damage_first", [True, False])
def test_damage_counts_only_before_unsupported_change(tmp_path: Path, is_damage_first: bool) -> None:
    commands = [DAMAGE, "sleep 20", "kubectl delete subnet join"]
    result = run(tmp_path / "job.sh", *(commands if is_damage_first else reversed(commands)), "true")
    assert result.misled < inf
    assert result.has_lost_quorum is is_damage_first
    assert bool(result.failures) is is_damage_first


def test_missing_file_invalidates_only_later_damage(tmp_path: Path) -> None:
    read = "read -r site </etc/site-name"
    check_dependencies(run(tmp_path / "job.sh", DAMAGE, "sleep 20", read, "true"))
    with pytest.raises(BadInput, match="site-name"):
        check_dependencies(run(tmp_path / "job.sh", read, DAMAGE))


@pytest.mark.needs_libraries
@pytest.mark.parametrize(("task", "is_supported"), [("slurp: src=/etc/site-name", False), ("fail: msg=stop", True)])
def test_failed_ansible_module_counts_only_if_lab_simulates_it(tmp_path: Path, task: str, is_supported: bool) -> None:
    result = run(
        tmp_path / "site.yml",
        "- hosts: localhost\n  gather_facts: false\n  tasks:",
        "    - command: kubectl annotate node --all example.org/ticket=7",
        f"    - {task}",
    )
    assert [command.line for command in result.refused] == ([] if is_supported else [5])
    assert bool(result.failures) is is_supported
    assert result.missing_programs == ()


@pytest.mark.needs_libraries
def test_unmatched_play_is_only_note(tmp_path: Path) -> None:
    play = "- hosts: {}\n  gather_facts: false\n  tasks:\n    - command: {}"
    result = run(tmp_path / "site.yml", play.format("rack9", "date"), play.format("localhost", DAMAGE))
    check_dependencies(result)
    assert result.has_lost_quorum
    assert mentions(result.execution_method, "rack9")
