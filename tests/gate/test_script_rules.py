"""Tests that the rules for actions apply to the changes of scripts and runbooks, and that reports name the cause."""

from pathlib import Path

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, ExitCode
from harness.gate.scripts import SCRIPT_REQUEST, require_lab_dependencies
from harness.gate.subject import Subject
from harness.invariants.base import find_invariant_id
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.verdict import Verdict
from harness.runbooks.execution.result import INTERPRETED, SANDBOX, ScriptRun
from harness.runbooks.execution.script_run import run_script
from tests.support.cli import ovnswap
from tests.support.gate_programs import in_a_sandbox
from tests.support.messages import mentions

SPEC = ClusterSpec(members=3, versions=V1_16_2)
FIRST, SECOND, THIRD = SPEC.node_names()
KUBECTL = "kubectl -n kube-system"
ANNOTATE = f"kubectl annotate node {FIRST} example.org/maintenance=yes"
DELETE = f"{KUBECTL} delete pod -l app=ovn-central --field-selector spec.nodeName={THIRD}"
KICK = f"kubectl ko nb kick 'tcp:[{SPEC.address(THIRD)}]:6643'"
pytestmark = pytest.mark.slow


def run(tmp_path: Path, text: str, fault: str = "", execution_method: str = INTERPRETED) -> ScriptRun:
    (path := tmp_path / "script.sh").write_text(f"#!/bin/bash\n{text}\n")
    return run_script(path, SPEC, [PlannedFault.parse(fault)] if fault else [], execution_method=execution_method)


def first_rule(result: ScriptRun) -> str | None:
    return find_invariant_id(result.problems[0]) if result.problems else None


@pytest.mark.parametrize(
    "command",
    [f"ssh {THIRD} 'sleep 5; reboot; sleep 5'", f"{KUBECTL} rollout restart deployment/ovn-central", DELETE, KICK],
    ids=["reboot", "rollout", "delete", "kick"],
)
def test_script_is_blamed_for_stopping_member_after_fault_is_visible(tmp_path, command: str) -> None:
    result = run(tmp_path, f"{ANNOTATE}\nsleep 20\n{command}\nsleep 10", f"1:after:node-loss@{SECOND}")
    assert (first_rule(result), result.line) == ("P1", 4)
    assert result.summary(Case(SCRIPT_REQUEST, SPEC)).verdict is Verdict.UNSAFE


@pytest.mark.parametrize(("pause", "fault"), [(20, "2:before"), (5, "1:after")])
def test_script_is_not_blamed_for_fault_that_it_had_no_time_to_see(tmp_path, pause: int, fault: str) -> None:
    result = run(tmp_path, f"{ANNOTATE}\nsleep {pause}\n{DELETE}", f"{fault}:restart@{SECOND}")
    assert min(result.judged.lowest_tolerance.values()) < 0
    assert result.failures == ()


@in_a_sandbox
@pytest.mark.parametrize(("check", "rule"), [(":", "P1"), (f"ovnswap check stop {THIRD} || exit", None)])
def test_sandboxed_script_gets_fault_before_its_start(tmp_path, check: str, rule: str | None) -> None:
    result = run(tmp_path, f"{check}\nssh {THIRD} reboot", f"0:before:node-loss@{SECOND}", SANDBOX)
    assert first_rule(result) == rule


@pytest.mark.parametrize(
    ("command", "rule"),
    [(f"ssh {THIRD} rm /etc/origin/ovn/ovnnb_db.db", "P5"), (f"kubectl delete node {THIRD}", "P15")],
)
def test_script_may_not_destroy_member_before_kick(tmp_path, command: str, rule: str) -> None:
    assert rule in map(find_invariant_id, run(tmp_path, command).problems)


@pytest.mark.parametrize("execution_method", [INTERPRETED, pytest.param(SANDBOX, marks=in_a_sandbox)])
@pytest.mark.parametrize(("options", "passes"), [("set -e", True), (":", False)])
def test_failed_call_fails_only_script_that_ignores_it(
    tmp_path, options: str, passes: bool, execution_method: str
) -> None:
    """The script waits for the first pod's replacement, and then deletes the second pod."""
    wait = f"{KUBECTL} rollout status deployment/ovn-central --timeout=300s"
    first = DELETE.replace(THIRD, SECOND) + " --wait=false"
    result = run(
        tmp_path, f"{options}\n{first}\n{wait}\n{DELETE} --wait=false", "1:after:failed-call", execution_method
    )
    assert result.has_failed_call
    assert (result.code, result.has_lost_quorum) == ((1, False) if passes else (0, True))


def test_failed_call_before_change_leaves_cluster_unchanged(tmp_path) -> None:
    result = run(tmp_path, DELETE, "1:before:failed-call")
    assert (result.code, result.failures, min(result.judged.lowest_tolerance.values())) == (1, (), 1)


def test_fault_that_scripts_do_not_support_is_rejected(tmp_path) -> None:
    with pytest.raises(BadInput, match="helm"):
        run(tmp_path, DELETE, "1:before:helm")


def test_script_that_gives_up_is_explained_by_its_line_and_output(tmp_path) -> None:
    unfinished = f"{KUBECTL} set env deployment/kube-ovn-controller OVN_DB_IPS={','.join(SPEC.addresses()[:2])}"
    result = run(tmp_path, f"{unfinished}\nkubectl get node | grep -q spare || {{ echo no spare found; exit 4; }}")
    assert mentions(result.failures[0], "code 4", "no spare found")
    assert result.line == 3


@pytest.mark.parametrize(
    ("lookup", "is_missing"), [("$pod", False), ("deployment/other", True), ("deployment/other 2>/dev/null", False)]
)
def test_only_object_that_never_existed_is_missing_dependency(tmp_path, lookup: str, is_missing: bool) -> None:
    delete = f"pod=$({KUBECTL} get pod -l ovn-sb-leader=true -o name)\n{KUBECTL} delete $pod"
    text = f"{delete}\n{KUBECTL} get {lookup}\nsleep 60"
    result, subject = run(tmp_path, text), Subject.program("script.sh", text.encode(), SPEC, ())
    assert ("NotFound" in result.output) is ("/dev/null" not in lookup)
    if is_missing:
        with pytest.raises(BadInput, match="other"):
            require_lab_dependencies(subject, result)
    else:
        require_lab_dependencies(subject, result)


@pytest.mark.parametrize(("check", "code"), [("", ExitCode.FAILED), ("ovnswap check stop <host>\n", ExitCode.OK)])
def test_lint_warns_about_reboot_runbook_without_check(tmp_path, check: str, code: ExitCode) -> None:
    commands = f"{check}kubectl drain <host> --ignore-daemonsets\nreboot\nsleep 120\nkubectl uncordon <host>\n"
    (path := tmp_path / "reboot.md").write_text(f"# Kernel update\n\n```sh\n{commands}```\n")
    result = ovnswap("lint", str(path), "--strict", "--kube-ovn", V1_16_2.kube_ovn)
    assert result.exit_code == code, result.output
    assert mentions(result.stdout, "ovnswap check stop") is (code is ExitCode.FAILED)
