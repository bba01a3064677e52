"""Tests that the gate checks the built-in interpreter against real bash, and uses the sandbox if they differ."""

import json
import shlex
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.gate import bash_comparison, scripts
from harness.gate.bash_check import BashOutcome
from harness.gate.scripts import SCRIPT_REQUEST, Script
from harness.rehearsal.case import Case
from harness.rehearsal.worker_pool import never
from harness.runbooks.execution.result import INTERPRETED, SANDBOX
from harness.runbooks.execution.sandbox_lab import sandbox_unavailable_reason
from tests.support.cli import ovnswap

pytestmark = pytest.mark.slow

needs_sandbox = pytest.mark.skipif(bool(sandbox_unavailable_reason()), reason="the sandbox is unavailable")

OPTIONS = ("--kube-ovn", "v1.16.2", "--kubernetes", "1.34", "--runs", "1", "--jobs", "1")
CASE = Case(SCRIPT_REQUEST, ClusterSpec(versions=V1_13_OVS_3_1))
ANNOTATE = "kubectl annotate node kube-ovn-control-plane --overwrite"
STOP_ALL = "kubectl -n kube-system scale deployment ovn-central --replicas=0"
IS_BASH = "[[ $- == *B* ]]"
"""A condition that holds only in real bash, because the interpreter leaves ``$-`` empty."""


@pytest.fixture(autouse=True)
def _enable_bash_check(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(scripts, "check_against_bash", bash_comparison.check_against_bash)
    monkeypatch.chdir(tmp_path)


def write_script(*commands: str) -> Script:
    (path := Path("change.sh")).write_text("\n".join(["#!/bin/bash", *commands, ""]))
    return Script(path)


def gate(*options: str) -> tuple[int, dict[str, Any]]:
    result = ovnswap("gate", "change.sh", *OPTIONS, "--replays", "0", "-o", "json", *options)
    return result.exit_code, json.loads(result.stdout)["subjects"][0]


@needs_sandbox
def test_gate_keeps_interpreter_if_bash_agrees() -> None:
    write_script(f"{ANNOTATE} checked=yes")
    code, subject = gate()
    assert (code, subject["way"], subject["bashCheck"]["result"]) == (0, INTERPRETED, "same")


@needs_sandbox
def test_gate_fails_harm_that_only_bash_does_and_replays_it_in_sandbox() -> None:
    write_script(f"{ANNOTATE} checked=yes", f"if {IS_BASH}; then {STOP_ALL}; fi")
    result = ovnswap("gate", "change.sh", *OPTIONS, "--replays", "0")
    lines = {line.partition(":")[0]: line.partition(":")[2].strip() for line in result.stdout.splitlines()}
    assert result.exit_code == 1
    assert STOP_ALL in lines["bash"]

    replay = shlex.split(lines["next"])[1:]
    replayed = ovnswap(*replay, "-o", "json")
    assert replayed.exit_code == 1
    full_command = shlex.split(json.loads(replayed.stdout)["replay"])[1:]
    full_command.remove("--use-sandbox")
    assert ovnswap(*full_command).exit_code == 0


@needs_sandbox
def test_gate_tests_script_that_changes_nothing_in_interpreter() -> None:
    write_script(f"if {IS_BASH}; then {STOP_ALL}; fi")
    code, subject = gate()
    assert (code, subject["bashCheck"]["result"]) == (1, "different")
    assert subject["way"].startswith(SANDBOX)


@needs_sandbox
def test_rehearse_injects_faults_in_sandbox_if_bash_differs() -> None:
    write_script(f"if {IS_BASH}; then {ANNOTATE} checked=yes; fi")
    report = json.loads(ovnswap("rehearse", "change.sh", "--as-is", *OPTIONS, "-o", "json").stdout)["subjects"][0]
    assert (report["bashCheck"]["result"], report["verdict"]) == ("different", "passed")
    assert report["way"].startswith(SANDBOX)


@needs_sandbox
@pytest.mark.parametrize(
    "commands",
    [
        [f"{ANNOTATE} checked=yes", f"! {IS_BASH}"],
        [f"if {IS_BASH}; then value=a; else value=b; fi", f"{ANNOTATE} checked=$value"],
        [
            f"if {IS_BASH}; then db=nb; else db=sb; fi",
            "ssh kube-ovn-control-plane3 rm /etc/origin/ovn/ovn${db}_db.db",
        ],
    ],
    ids=["exit code", "argument", "file on a node"],
)
def test_check_selects_sandbox_for_difference(commands: list[str]) -> None:
    script, _, check = write_script(*commands).run_checked(CASE, never)
    assert (check.outcome, script.execution_method) == (BashOutcome.DIFFERENT, SANDBOX)


@needs_sandbox
def test_check_ignores_polls_retries_timestamps_temporary_paths_and_new_pod_names() -> None:
    script = write_script(
        f"polls=1; if {IS_BASH}; then polls=3; sleep 70; fi",
        "for i in $(seq $polls); do ssh kube-ovn-control-plane date +%s; done",
        f"for i in $(seq $polls); do {ANNOTATE} retried=yes; done",
        f'{ANNOTATE} at=$(date +%s) day="$(date)" iso=$(date +%Y-%m-%dT%H:%M:%S) log=$(mktemp)',
        "for round in 1 2; do",
        "  kubectl -n kube-system delete $(kubectl -n kube-system get pod -l app=ovs -o name)",
        "  sleep 30",
        "done",
    )
    _, first, check = script.run_checked(CASE, never)
    assert (check.outcome, check.detail) == (BashOutcome.SAME, "")
    assert (first.code, first.execution_method) == (0, INTERPRETED)


@needs_sandbox
def test_check_ignores_options_and_wrappers_that_sandbox_records_differently() -> None:
    script = write_script(
        f"{ANNOTATE} first=yes --context '' --kubeconfig=/root/admin.conf",
        f"timeout 60 sudo {ANNOTATE} second=yes",
        "ssh -o ConnectTimeout=5 root@kube-ovn-control-plane3 'sudo reboot'",
    )
    _, first, check = script.run_checked(CASE, never)
    assert (check.outcome, check.detail, len(first.changes)) == (BashOutcome.SAME, "", 3)


def test_comparison_ignores_generated_pod_name_but_not_initial_one() -> None:
    run = write_script(f"{ANNOTATE} checked=yes").run(CASE)

    def compare(*pods: str) -> str:
        changes = (replace(run.changes[0], typed=f"kubectl delete pod {pod}") for pod in pods)
        return bash_comparison.find_first_difference(*(replace(run, changes=(change,)) for change in changes))

    assert not compare("ovn-central-zcdf5kk4lt-m78tt", "ovn-central-9jtm5fs6dv-dblkx")
    assert compare("ovn-central-zcdf5kk4lt-m78tt", "ovs-ovn-dblkx")
    assert compare(*(pod.name for pod in run.first.pods_of("ovn-central")[:2]))


def test_gate_reports_missing_check_without_sandbox(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bash_comparison, "sandbox_unavailable_reason", lambda: "kubectl is not installed")
    write_script(f"{ANNOTATE} checked=yes")
    code, subject = gate()
    assert (code, subject["way"], subject["bashCheck"]["result"]) == (0, INTERPRETED, "not-checked")
    assert "kubectl is not installed" in subject["bashCheck"]["detail"]
    assert subject["bashCheck"]["fix"] in ovnswap("gate", "change.sh", *OPTIONS, "--replays", "0").stdout
    assert subject["bashCheck"]["fix"] in ovnswap("gate", "change.sh", *OPTIONS, "--replays", "0", "-v").stdout


@needs_sandbox
def test_check_does_not_pass_if_sandbox_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bash_comparison, "MAX_CHECK_SECONDS", 0.0)
    script, first, check = write_script(f"{ANNOTATE} checked=yes").run_checked(CASE, never)
    assert (check.outcome, script.execution_method, first.code) == (BashOutcome.NOT_CHECKED, "", 0)


@needs_sandbox
def test_check_does_not_select_sandbox_that_lacks_program() -> None:
    script = write_script("set -e", f"if {IS_BASH}; then program-of-ours; fi", f"{ANNOTATE} checked=yes")
    script, _, check = script.run_checked(CASE, never)
    assert (check.outcome, script.execution_method) == (BashOutcome.NOT_CHECKED, "")
    assert "program-of-ours" in check.detail


def test_check_does_not_pass_if_sandbox_fails_to_start(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail_to_start(_should_stop: object) -> None:
        raise BadInput("cannot create the sandbox")

    monkeypatch.setattr(bash_comparison, "sandbox_unavailable_reason", str)
    run = write_script(f"{ANNOTATE} checked=yes").run(CASE)
    first, check = bash_comparison.check_against_bash(run, fail_to_start, never)
    assert first is run
    assert check.outcome is BashOutcome.NOT_CHECKED


@pytest.mark.parametrize("options", [(), ("--as-is", "--node", "kube-ovn-control-plane3")])
def test_rehearse_rejects_sandbox_for_analyzed_file(options: tuple[str, ...]) -> None:
    write_script(STOP_ALL)
    result = ovnswap("rehearse", "change.sh", "--use-sandbox", *options)
    assert result.exit_code == 2
    assert "--use-sandbox" in result.stderr


@needs_sandbox
def test_bash_agrees_on_script_that_calls_ovnswap() -> None:
    write_script("ovnswap apply remove kube-ovn-control-plane3 --backend kube --context prod --yes")
    code, subject = gate("--faults", "failed-call")
    assert (code, subject["way"], subject["bashCheck"]["result"]) == (0, INTERPRETED, "same")
