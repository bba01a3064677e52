"""Tests that the gate accepts what the manual exempts or advises, and still fails the nearest harmful case."""

import json

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.invariants.base import find_invariant_id
from harness.rehearsal.case import PlannedFault, Position
from harness.runbooks.execution.result import INTERPRETED, SANDBOX
from harness.runbooks.execution.script_run import run_script
from tests.support.cli import ovnswap
from tests.support.gate_programs import in_a_sandbox
from tests.support.lab.session import needs_kubectl

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(versions=V1_16_2)
FIRST, SECOND, THIRD = SPEC.node_names()
K = "kubectl -n kube-system"
NOTE = f"kubectl annotate node {FIRST} --overwrite example.org/ticket=7"
PINNED = ("--kube-ovn", "v1.16.2", "--kubernetes", "1.34", "--jobs", "1", "--replays", "0")
METHODS = [INTERPRETED, pytest.param(SANDBOX, marks=(pytest.mark.slow, in_a_sandbox, needs_kubectl))]


def write_runbook(directory, *commands):
    (path := directory / "change.md").write_text("\n".join(["# Change", "", "```sh", *commands, "```", ""]))
    return path


def write_script(directory, *lines):
    (path := directory / "change.sh").write_text("\n".join(["#!/bin/bash", *lines, ""]))
    return path


def list_violated(run):
    return {find_invariant_id(problem) for problem in run.problems}


def kick(database, node):
    return f"kubectl ko {database} kick 'tcp:[{SPEC.address(node)}]:{6643 + (database == 'sb')}'"


def delete_pod_on(node):
    return f"{K} delete pod -l app=ovn-central --field-selector spec.nodeName={node}"


@pytest.mark.parametrize(
    ("execution_method", "pause"),
    [(INTERPRETED, 0), (INTERPRETED, 15), (INTERPRETED, 40), pytest.param(SANDBOX, 15, marks=METHODS[1].marks)],
)
@pytest.mark.parametrize(("wait", "is_exempt"), [(15, True), (17.5, False)])
def test_reaction_time_counts_from_fault_without_pause_of_operator(tmp_path, execution_method, pause, wait, is_exempt):
    """The node fails 2 s after the first command, and the operator pauses before the second."""
    runbook = write_runbook(tmp_path, f"{NOTE} && sleep {wait}", delete_pod_on(THIRD))
    fault = PlannedFault(1, Position.DURING, "node-loss", SECOND)
    run = run_script(runbook, SPEC, [fault], execution_method=execution_method, pace=pause)
    assert len(run.changes) == 2
    assert list_violated(run) & {"P1", "P2"} == (set() if is_exempt else {"P1", "P2"}), run.failures


@pytest.mark.parametrize("fault", ["pause", "partition", "node-loss"])
def test_pause_of_operator_does_not_exempt_fault_before_start(tmp_path, fault):
    planned_fault = PlannedFault(0, Position.BEFORE, fault, SECOND)
    run = run_script(
        write_runbook(tmp_path, delete_pod_on(THIRD)), SPEC, [planned_fault], execution_method=INTERPRETED, pace=10
    )
    assert "P1" in list_violated(run)


@pytest.mark.parametrize("failed", [FIRST, SECOND, THIRD])
def test_reaction_time_also_applies_to_member_that_script_has_restarted(tmp_path, failed):
    other = THIRD if failed == FIRST else FIRST
    script = write_script(tmp_path, f"{delete_pod_on(failed)} --wait=false", "sleep 70", delete_pod_on(other))
    run = run_script(script, SPEC, [PlannedFault(2, Position.BEFORE, "restart", failed)], execution_method=INTERPRETED)
    assert len(run.changes) == 2
    assert not list_violated(run) & {"P1", "P2"}, run.failures


@pytest.mark.parametrize("fault", ["clients-only", "slow-disk", "slow-start"])
def test_own_reboot_is_not_attributed_to_fault_on_same_node(tmp_path, fault):
    script = write_script(tmp_path, f"ssh {SECOND} reboot", "sleep 3", f"ssh {THIRD} reboot", "sleep 120")
    run = run_script(script, SPEC, [PlannedFault(1, Position.BEFORE, fault, SECOND)], execution_method=INTERPRETED)
    assert {"P1", "P2"} <= list_violated(run)


@pytest.mark.parametrize(
    ("second_change", "is_allowed"), [(kick("sb", THIRD), True), (kick("sb", SECOND), False)], ids=["same", "other"]
)
def test_kick_from_sb_needs_no_wait_for_same_member(tmp_path, second_change, is_allowed):
    # The stalled follower keeps the removal from nb uncommitted.
    fault = PlannedFault(1, Position.BEFORE, "pause", SECOND)
    path = write_script(tmp_path, kick("nb", THIRD), second_change, "sleep 120")
    run = run_script(path, SPEC, [fault], execution_method=INTERPRETED)
    assert len(run.changes) == 2
    assert ("P4" not in list_violated(run)) is is_allowed, run.failures


WAITS_FOR_ALL = (
    f"kubectl label node {THIRD} kube-ovn/role-",
    f"{K} delete pod -l app=ovn-central --field-selector spec.nodeName={THIRD}",
    "sleep 90",
    f"until {K} get deploy ovn-central | grep -q ' 4/5 '; do sleep 120; done",
    f"kubectl label node {THIRD} kube-ovn/role=master",
    "sleep 60",
)


@pytest.mark.parametrize("write", [write_script, write_runbook])
@pytest.mark.parametrize(("strict", "expected"), [((), ExitCode.OK), (("--strict",), ExitCode.FAILED)])
def test_waiting_for_lost_node_counts_like_stopping(tmp_path, write, strict, expected):
    options = ("--members", "5", "--faults", "node-loss", "--runs", "3", "-o", "json", *strict)
    path = write(tmp_path, *WAITS_FOR_ALL)
    # With a stated node, a runbook runs as one procedure instead of as a removal and an addition.
    (config := tmp_path / "ovnswap.toml").write_text(f'[procedures."{path.name}"]\nnew-nodes = ["unused"]\n')
    result = ovnswap("gate", str(path), "--config", str(config), *PINNED, *options)
    assert result.exit_code == expected, result.output
    (subject,) = json.loads(result.stdout)["subjects"]
    runs = subject["stories" if strict else "tolerated"]
    assert {run["verdict"] for run in runs} == {"stuck"}
    assert "NO-TIMEOUT" in {finding["rule"] for finding in subject["findings"]}


DIE = ("die() {", '  echo "$1" >&2', "  exit 1", "}")
EXITS = {
    "local command": (("set -e", NOTE, "kubectl get nodes >/tmp/nodes", "grep -q rack9 /tmp/nodes", "true"), 5),
    "guard": ((NOTE, "leader=", '[ -n "$leader" ] || { echo no leader; exit 1; }'), 4),
    "condition": ((NOTE, "leader=", 'if [ -z "$leader" ]; then', "  exit 1", "fi"), 4),
    "function": ((*DIE, NOTE, 'test -e /tmp/approval || die "not approved"'), 7),
    "wrapper": (("set -e", 'k() { kubectl "$@"; }', NOTE, "k rollout resume -n kube-system deploy/ovn-central"), 5),
    "exit trap": (
        ("set -e", "finish() {", "  kubectl get nodes", "  exit 9", "}", "trap finish EXIT", NOTE, "false"),
        9,
    ),
    "error trap": (("trap 'exit 4' ERR", NOTE, "test -e /tmp/approval", "kubectl get nodes"), 4),
    "between kicks": ((*DIE, kick("nb", THIRD), "sleep 20", '[ -n "$sb_leader" ] || die "sb has no leader"'), 8),
}
"""Scripts that exit with an error, each with the line that fails. The first line is the shebang."""


@pytest.mark.parametrize("name", EXITS)
def test_error_without_fault_names_failed_command(tmp_path, name):
    lines, failed_line = EXITS[name]
    run = run_script(write_script(tmp_path, *lines), SPEC, execution_method=INTERPRETED)
    assert (run.line, run.has_given_up, run.blame) == (failed_line, True, None)
    assert lines[failed_line - 2] in run.failures[0]


def test_cause_names_failed_command_after_harmful_change(tmp_path):
    path = write_script(tmp_path, "set -e", f"{K} delete pod -l app=ovn-central", "test -e /tmp/approval")
    result = ovnswap("gate", str(path), *PINNED, "--runs", "1")
    cause = " ".join(result.stdout[result.stdout.index("cause: ") : result.stdout.index("next: ")].split())
    assert cause.startswith(f"cause: {path}:3: P")
    assert "line 4: test -e /tmp/approval" in cause


ADDRESSES = ",".join(SPEC.addresses())
UPGRADE = "helm upgrade kube-ovn kubeovn/kube-ovn -n kube-system --version v1.16.2 --set"
CHANGES = {
    "unescaped commas": (f"{UPGRADE} MASTER_NODES={ADDRESSES}", True),
    "literal value": (f"{UPGRADE}-literal MASTER_NODES={ADDRESSES}", False),
    "invalid patch": (f"""{K} patch deploy ovn-central -p '{{"spec":{{"minReadySeconds":-1}}}}'""", True),
    "handled error": (f"""{K} patch deploy ovn-central -p '{{"spec":{{"minReadySeconds":-1}}}}' || true""", False),
    "already resumed": (f"{K} rollout resume deploy/ovn-central", False),
    "failed query": (f"{K} get pods -o name | grep rack9", False),
}


@pytest.mark.parametrize("execution_method", METHODS)
@pytest.mark.parametrize("name", CHANGES)
def test_runbook_fails_only_if_change_is_rejected(tmp_path, name, execution_method):
    command, is_rejected = CHANGES[name]
    run = run_script(
        write_runbook(tmp_path, NOTE, command, "kubectl get nodes"), SPEC, execution_method=execution_method
    )
    assert (run.has_given_up, bool(run.failures)) == (is_rejected, is_rejected), run.output
    assert not is_rejected or run.line == 5


def test_cause_quotes_error_instead_of_cleanup_output(tmp_path):
    path = write_script(tmp_path, "set -e", "trap 'echo cleaned' EXIT", NOTE, f"{K} rollout resume deploy/ovn-central")
    assert run_script(path, SPEC, execution_method=INTERPRETED).failures[0].endswith("is not paused")


@pytest.mark.parametrize("change", ["rollout restart deploy/ovn-central", "-n kube-system delete pod ovn-centrl-x"])
def test_runbook_whose_only_change_finds_nothing_quotes_error(tmp_path, change):
    path = write_runbook(tmp_path, f"{K} get pods", f"kubectl {change}", "kubectl ko nb status")
    result = ovnswap("gate", str(path), *PINNED, "--runs", "1")
    assert result.exit_code != ExitCode.OK
    assert "not found" in " ".join(result.output.split())


@pytest.mark.parametrize("second_address", ["10.4.0.12", "10.40.0.12"])
def test_gate_warns_if_addresses_differ_from_baseline(tmp_path, second_address):
    upgrade = f"{UPGRADE}-literal MASTER_NODES=10.4.0.11,10.4.0.12,10.4.0.13"
    baseline = write_script(tmp_path, upgrade).rename(tmp_path / "baseline.sh")
    path = write_script(tmp_path, upgrade.replace("10.4.0.12", second_address))
    result = ovnswap("gate", str(path), "--against", str(baseline), *PINNED, "--runs", "1", "-o", "json")
    warnings = json.loads(result.stdout)["subjects"][0]["warnings"]
    assert any("addresses" in warning for warning in warnings) is (second_address != "10.4.0.12")
