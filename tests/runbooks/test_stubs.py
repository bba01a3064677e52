"""Tests for ``--stub``, and for scripts that wrap ``ovnswap apply``."""

import json
import shlex
from pathlib import Path

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.emulator.stubs import Stub, use_stubs
from harness.gate.baselines.approvals import _describe_version
from harness.gate.subject import Subject
from harness.rehearsal.case import PlannedFault
from harness.runbooks.execution.result import INTERPRETED, SANDBOX, ScriptRun
from harness.runbooks.execution.script_run import run_script
from tests.support.cli import ovnswap

pytestmark = pytest.mark.usefixtures("faults_of_0_6")

SPEC = ClusterSpec(spares=1, versions=V1_16_2)
FIRST, SECOND, OLD, NEW = SPEC.node_names()
APPLY = f"ovnswap apply replace {OLD} --with {NEW} --backend kube --context prod --yes"
WRAPPER = f"""\
#!/bin/bash
set -euo pipefail
id=$(amtool silence add alertname=OvnCentralDown)
trap 'amtool silence expire "$id"' EXIT
{APPLY}
until team-health-check; do sleep 5; done
./update-inventory.sh
"""
STUBS = ("--stub", "amtool=silence 1", "--stub", "team-health-check", "--stub", "./update-inventory.sh")
METHODS = [INTERPRETED, pytest.param(SANDBOX, marks=pytest.mark.needs_system)]


@pytest.fixture(autouse=True)
def _work_in_tmp_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("swap.sh").write_text(WRAPPER)


def run_text(text: str, *faults: str, execution_method: str = INTERPRETED) -> ScriptRun:
    Path("swap.sh").write_text(text)
    return run_script(Path("swap.sh"), SPEC, [*map(PlannedFault.parse, faults)], execution_method=execution_method)


@pytest.mark.parametrize(
    "value",
    [
        "",
        "=x",
        "..",
        "amtool silence",
        "a;b",
        "/usr/bin/kubectl",
        "kubectl-ko",
        "helm",
        "ovnswap",
        "ssh",
        "ovn-nbctl",
        "terraform",
        "reboot",
        "sudo",
        "timeout",
        "python3",
        "at",
        "systemd-run",
        "/usr/bin/tmux",
        "sleep",
        "rm",
        "swap.sh",
        "amtool=other",
    ],
)
def test_gate_rejects_invalid_stub(value: str) -> None:
    result = ovnswap("gate", "swap.sh", *STUBS, "--stub", value)
    assert result.exit_code == 2
    [error] = result.stderr.splitlines()
    assert "stub" in error


@pytest.mark.parametrize("command", [APPLY, "kubectl ko nb kick 1b9a"])
def test_lint_rejects_stub_for_script_that_changes_cluster(command: str) -> None:
    Path("update-inventory.sh").write_text(command)
    result = ovnswap("lint", "swap.sh", *STUBS)
    assert result.exit_code == 2
    assert command in result.stderr


@pytest.mark.slow
@pytest.mark.parametrize("execution_method", METHODS)
def test_stub_replaces_every_form_of_call_and_prints_plain_text(execution_method: str) -> None:
    Path("tools").mkdir()
    Path("tools/real.sh").write_text("#!/bin/bash\necho real\n")
    text = "$(echo a) `echo b` $HOME 'c\" %s \\n =é"
    calls = ["notify -x", "./notify", "/opt/team/notify", "D=/opt; $D/notify", '"$(dirname "$0")/notify"', "curl"]
    calls += ["sudo notify", "timeout 5 notify", "kubectl get nodes | notify", f"ssh {FIRST} notify"]
    calls += ["tools/real.sh", "bash tools/real.sh", "uname", '"$(echo /usr/bin)"/uname']
    with use_stubs([Stub(name, text) for name in ("notify", "real.sh", "uname", "curl")]):
        run = run_text(
            "\n".join(["set -eo pipefail", "command -v notify >/dev/null", *calls]), execution_method=execution_method
        )
    assert run.output.splitlines() == [text] * len(calls)
    assert (run.code, run.refused) == (0, ())


@pytest.mark.slow
def test_gate_suggests_stub_for_missing_program() -> None:
    result = ovnswap("gate", "swap.sh", "--runs", "1")
    assert result.exit_code == 7
    assert "--stub amtool" in result.stdout


@pytest.mark.slow
def test_gate_passes_wrapper_with_workers_and_baseline() -> None:
    Path("swap.sh").write_text(WRAPPER.replace(OLD, '"$1"').replace(NEW, '"$2"'))
    options = ("--runs", "8", "--jobs", "2", "--against", "swap.sh", "--strict")
    result = ovnswap("gate", "swap.sh", *STUBS, *options, "--", "cp3", "cp4")
    assert result.exit_code == 0, result.stdout
    assert "amtool, team-health-check, update-inventory.sh" in result.stdout.partition("\nlimits: ")[2]


@pytest.mark.slow
def test_gate_fails_wrapper_that_ignores_refusal_and_prints_working_replay() -> None:
    Path("swap.sh").write_text(WRAPPER.replace(APPLY, f"{APPLY} || true\nssh {OLD} poweroff"))
    result = ovnswap("gate", "swap.sh", *STUBS, "--runs", "4", "--jobs", "1", "-o", "json")
    assert result.exit_code == 1
    [subject] = json.loads(result.stdout)["subjects"]
    assert subject["stubs"][0] == {"name": "amtool", "output": "silence 1"}
    assert subject["stages"][0]["bad"] == 0
    replay = ovnswap(*shlex.split(subject["stories"][0]["replay"])[1:])
    assert replay.exit_code == 1
    assert "poweroff" in replay.stdout


@pytest.mark.slow
def test_lint_passes_document_only_with_stub() -> None:
    Path("swap.md").write_text(f"# Replace\n\n```sh\namtool silence add a=b\n{APPLY}\nkubectl delete node {OLD}\n```\n")
    assert ovnswap("lint", "swap.md", "--stub", "amtool").exit_code == 0
    result = ovnswap("lint", "swap.md")
    assert result.exit_code == 2
    assert "--stub amtool" in result.stderr


@pytest.mark.slow
@pytest.mark.parametrize("execution_method", METHODS)
def test_apply_replaces_member_despite_failed_call(execution_method: str) -> None:
    run = run_text(APPLY, "3:before:failed-call", execution_method=execution_method)
    assert (run.code, run.failures) == (0, ())
    expected = set(map(SPEC.address, (FIRST, SECOND, NEW)))
    assert [set(members) for members in run.judged.end.members.values()] == [expected, expected]


@pytest.mark.slow
@pytest.mark.parametrize(
    "command", [f"{APPLY} --procedure ours:replace", "ovnswap apply plan.json", "ovnswap apply ours:remove cp3"]
)
def test_apply_does_not_load_user_plan(command: str) -> None:
    run = run_text(command, "1:before:failed-call")
    assert not run.changes
    assert [refused.changes for refused in run.refused] == [True]


@pytest.mark.slow
def test_apply_changes_nothing_without_kube_backend() -> None:
    run = run_text(APPLY.replace("--backend kube", ""))
    assert (run.code, run.changes) == (2, ())


@pytest.mark.slow
@pytest.mark.parametrize(("suffix", "code"), [("", 5), (" || true", 0)])
def test_stopped_apply_is_resumed_only_if_script_reports_it(suffix: str, code: int) -> None:
    scale_down = next(change.number for change in run_text(APPLY).changes if change.what == "scale ovn-central 3")
    run = run_text(APPLY + suffix, f"{scale_down}:after:node-loss@{SECOND}")
    assert run.code == code
    assert bool(run.failures) is (code == 0)


def test_approval_depends_on_stubs_and_outputs() -> None:
    versions = set()
    for stubs in ([], [Stub("amtool")], [Stub("amtool", "1")]):
        with use_stubs(stubs):
            versions.add(json.dumps(_describe_version(Subject.program("swap.sh", b"", SPEC, ()), ())))
    assert len(versions) == 3


def test_rehearse_writes_no_receipt_with_stubs() -> None:
    result = ovnswap("rehearse", "swap.sh", *STUBS, "--report", "out")
    assert result.exit_code == 2
    assert "--stub" in result.stderr
    assert not Path("out/receipt.json").exists()
