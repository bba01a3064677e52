"""Tests that the lab and its simulated operator fail a procedure only for the procedure's own mistakes."""

from contextlib import closing
from dataclasses import replace

import pytest

from bench.pairs import PAIRS_DIR
from ci.pinned import V1_13_OVS_3_1, V1_16_2
from harness import executors
from harness.cluster import DATABASES
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.gate.script_evaluation import explain_script_failure
from harness.gate.scripts import SCRIPT_REQUEST, Script
from harness.gate.subject import subjects_from_file
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.lab_setup import open_lab
from harness.runbooks.execution.program import infer_program_cluster
from harness.runbooks.execution.result import INTERPRETED, SANDBOX
from harness.runbooks.execution.script_run import run_script
from harness.runner.explain import remedies
from harness.runner.explain.remedies import CHECK_BEFORE_STOP
from tests.support.cli import error_of, ovnswap
from tests.support.gate_programs import in_a_sandbox
from tests.support.lab.session import needs_kubectl

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(versions=V1_16_2)
NODES = SPEC.node_names()[:3]
K = "kubectl -n kube-system"
STATUS = "```\nkubectl ko nb status\nkubectl ko sb status\n```\n"
CHECK = f"Continue only if all members are healthy.\n{STATUS}"
DELETE = f"```\n{K} delete pod -l app=ovn-central --field-selector spec.nodeName={NODES[1]}\n```\n"
RESTART_CLIENT = f"{K} rollout restart deploy/kube-ovn-controller"
METHODS = [INTERPRETED, pytest.param(SANDBOX, marks=(pytest.mark.slow, in_a_sandbox, needs_kubectl))]


@pytest.mark.parametrize("moved", [False, True])
@pytest.mark.parametrize("seed", [None, 1])
def test_lab_starts_with_labels_on_leaders(moved, seed):
    with closing(open_lab(Case(SCRIPT_REQUEST, SPEC, seed=seed, moved=moved))) as lab:
        for database in DATABASES:
            (pod,) = (pod for pod in lab.view().pods if pod.labels.get(f"ovn-{database}-leader") == "true")
            assert "Role: leader" in lab.status_text(database, pod.node).text


def test_settled_lab_starts_without_delay():
    case = Case(SCRIPT_REQUEST, ClusterSpec(versions=V1_13_OVS_3_1))
    with closing(open_lab(case)) as lab, closing(executors.create("sim", case.spec)) as new:
        assert lab.now() == new.now()


def run_with_lost_node(directory, text, lost, execution_method=INTERPRETED, spec=SPEC, after=0):
    (path := directory / "runbook.md").write_text(text)
    fault = PlannedFault(after, Position.AFTER if after else Position.BEFORE, "node-loss", lost)
    return run_script(path, spec, [fault], execution_method=execution_method, node=NODES[2])


def format_kicks(spec):
    server = f"grep -F '[{spec.address(NODES[2])}]' | grep ' at ' | awk '{{print $1}}'"
    kicks = (f"kubectl ko {name} kick $(kubectl ko {name} status | {server})\n" for name in DATABASES)
    return f"Kick the member.\n```\n{''.join(kicks)}```\n"


@pytest.mark.parametrize("execution_method", METHODS)
@pytest.mark.parametrize("has_check", [True, False])
def test_operator_stops_restart_only_if_runbook_checks_members(tmp_path, execution_method, has_check):
    run = run_with_lost_node(tmp_path, CHECK * has_check + DELETE, NODES[2], execution_method)
    assert (bool(run.changes), bool(run.failures)) == (not has_check, not has_check)


@pytest.mark.parametrize("execution_method", METHODS)
@pytest.mark.parametrize(("lost", "kicks"), [(NODES[2], 2), (NODES[1], 0)])
def test_operator_ignores_only_member_that_runbook_kicks(tmp_path, execution_method, lost, kicks):
    assert len(run_with_lost_node(tmp_path, CHECK + format_kicks(SPEC), lost, execution_method).changes) == kicks


@pytest.mark.parametrize("execution_method", METHODS)
@pytest.mark.parametrize(("status", "changes"), [(CHECK, 2), (STATUS, 3)], ids=["requested", "only shown"])
def test_operator_checks_members_after_kick_if_requested(tmp_path, execution_method, status, changes):
    spec = replace(SPEC, members=5)
    text = f"{format_kicks(spec)}{status}```\n{RESTART_CLIENT}\n```\n"
    assert len(run_with_lost_node(tmp_path, text, NODES[1], execution_method, spec, after=2).changes) == changes


@pytest.mark.parametrize(("condition", "changes"), [("Ready", 1), ("Ready=false", 0)])
def test_operator_stops_without_fault_if_wait_times_out(tmp_path, condition, changes):
    wait = f"{K} wait pod -l app=ovn-central --for=condition={condition} --timeout=5s"
    (path := tmp_path / "runbook.md").write_text(f"```\n{wait}\n{RESTART_CLIENT}\n```\n")
    assert len(run_script(path, SPEC, execution_method=INTERPRETED, node=NODES[2]).changes) == changes


@pytest.mark.parametrize("execution_method", METHODS)
@pytest.mark.parametrize(("down", "changes"), [((), 1), ((NODES[2],), 0)])
def test_operator_stops_at_check_if_member_was_down_from_start(tmp_path, execution_method, down, changes):
    (path := tmp_path / "runbook.md").write_text(CHECK + DELETE)
    assert (
        len(run_script(path, replace(SPEC, down=down), execution_method=execution_method, node=NODES[2]).changes)
        == changes
    )


def test_check_before_stop_is_suggested_if_script_stopped_member(tmp_path):
    run = run_with_lost_node(tmp_path, DELETE, NODES[2])
    assert explain_script_failure(run).fix == CHECK_BEFORE_STOP.text


@in_a_sandbox
@needs_kubectl
def test_missing_program_in_nested_retry_loop_is_input_error(tmp_path):
    path = tmp_path / "restart.sh"
    path.write_text(f"#!/bin/bash\nset -e\n{RESTART_CLIENT}\nbash -c 'until team-health; do sleep 600; done'\n")
    command = ("gate", str(path), "--kube-ovn", "v1.16.2", "--runs", "1", "--jobs", "1")
    assert "--stub team-health" in error_of(ovnswap(*command), BadInput).todo
    assert ovnswap(*command, "--stub", "team-health").exit_code == 0


def test_runbook_gets_requested_size(tmp_path):
    spec, path = replace(SPEC, members=5, spares=1), PAIRS_DIR / "replace_hardware.md"
    assert infer_program_cluster(path, spec) == spec
    literal = path.read_text().replace('IPS="$ips"', "IPS=10.7.0.1,10.7.0.2,10.7.0.4")
    (path := tmp_path / "literal.md").write_text(literal)
    assert infer_program_cluster(path, spec).members == 5
    assert infer_program_cluster(path, SPEC).members == 3


def test_following_fix_removes_stall_of_old_northd(tmp_path):
    correct, path = (PAIRS_DIR / "add_fifth.sh").read_text(), tmp_path / "add.sh"
    spec = replace(SPEC, members=4, spares=1)
    first, *_, last, new = spec.node_names()
    spec = replace(spec, leaders=(first, last))  # An election in sb would release the lock of the old ovn-northd.

    def run(text, seed):
        path.write_text(text)
        return Script(path, (new,)).run(Case(SCRIPT_REQUEST, spec, seed=seed))

    careless = correct.replace("$appctl cluster/failure-test transfer-leadership", "true")
    seed, stalled = next((seed, result) for seed in range(1, 20) if (result := run(careless, seed)).outage)
    assert "cluster/failure-test transfer-leadership" in explain_script_failure(stalled).fix
    assert stalled.suspect_change in stalled.changes
    assert explain_script_failure(replace(stalled, pod_stops=())).fix == remedies.SHORTEN_STALL.text
    assert run(correct, seed).verdict[1] == ()


@pytest.mark.parametrize(("members", "sizes"), [(3, {3, 5}), (5, {5})])
def test_runbook_that_lists_five_members_is_not_scaled_down(members, sizes):
    pods = [f"ovn-central-5d8f7c9b64-bcdf{n} 1/1 Running 0 9d 10.4.0.{n} net{n} <none> <none>" for n in range(2, 7)]
    commands = [f"$ {K} get pod -o wide", *pods[:members], "$ kubectl ko nb kick <ID>", "$ kubectl ko sb kick <ID>"]
    commands += ["$ kubectl label node net3 kube-ovn/role-", f"$ {K} scale deploy ovn-central --replicas={members - 1}"]
    (subject,) = subjects_from_file("\n".join(["```console", *commands, "```"]).encode(), "remove.md")
    assert {variant.members for variant in subject.select_clusters()} == sizes
