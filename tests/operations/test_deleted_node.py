"""Tests for a change during which a cloud controller deletes the Node object of a dead machine."""

import json
from contextlib import closing
from dataclasses import replace

import pytest

from harness import executors
from harness.cluster import CENTRAL, DATABASES, health, run_record
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.run_record import RunRecord
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, ExitCode, Refused
from harness.executor import Reply
from harness.executors.kube import lease
from harness.executors.kube.executor import KubernetesExecutor
from harness.operations.unfinished_runs import with_inferred_address
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import Remove
from tests.support.cli import error_of
from tests.support.messages import mentions
from tests.support.operations.backend_adapter import RECENT, LabApi
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow

FIRST, OLD, THIRD, SPARE = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3, 4))
CONFIRMED = ("--yes", "--no-write-probe")
REPLACE = ("apply", "replace", OLD, "--with", SPARE, *CONFIRMED)
JOB = (*REPLACE, "--unattended")


def power_off(operators: Operators, node: str) -> None:
    operators.lab.inject(Fault(FaultKind.NODE_DOWN, (node,)))
    operators.lab.sleep(90.0)


def delete(operators: Operators, node: str) -> None:
    if operators.lab.view().node(node) is not None:
        operators.lab.delete_node(node)


def records(operators: Operators) -> tuple[RunRecord, ...]:
    return lease.read_holder_and_runs(LabApi(operators.lab), "kube-system")[1]


def remove_recorded_addresses(operators: Operators) -> None:
    """Rewrite the run records as earlier releases stored them."""
    earlier = [replace(record, node_address="", spare_address="") for record in records(operators)]
    operators.edit_lock({"runs": run_record.dump(earlier)})
    assert "_address" not in run_record.dump(records(operators))


def assert_members(operators: Operators, *names: str) -> None:
    view = operators.lab.view()
    assert health.all_problems(view) == []
    for database in DATABASES:
        assert {view.name_at(host) for host in health.member_hosts(view, database)} == set(names)
    assert {view.name_at(host) for host in view.node_ips} == {node.name for node in view.labelled()} == set(names)
    assert (view.workload(CENTRAL).paused, view.workload(CENTRAL).min_ready_seconds) == (False, 0)
    assert run_record.unfinished(records(operators)) is None


@pytest.mark.parametrize("action", ["backup", "label_node", "kick"])
def test_run_finishes_if_old_node_is_deleted_while_it_runs(operators: Operators, action: str) -> None:
    power_off(operators, OLD)
    operators.before(action, lambda: delete(operators, OLD))
    result = operators.type(*REPLACE)
    assert result.exit_code == ExitCode.OK, result.output
    assert_members(operators, FIRST, THIRD, SPARE)


@pytest.mark.parametrize(
    ("command", "has_address"),
    [(("resume", *CONFIRMED), True), (("resume", *CONFIRMED), False), (JOB, True), (JOB, False), (REPLACE, True)],
    ids=["resume", "resume earlier release", "job", "job earlier release", "same command"],
)
def test_killed_run_continues_after_old_node_is_deleted(
    operators: Operators, command: tuple[str, ...], has_address: bool
) -> None:
    power_off(operators, OLD)
    operators.killed_at(f"label {SPARE}", *JOB)
    delete(operators, OLD)
    if not has_address:
        remove_recorded_addresses(operators)
    result = operators.type(*command)
    assert result.exit_code == ExitCode.OK, result.output
    assert_members(operators, FIRST, THIRD, SPARE)
    assert operators.type(*JOB).exit_code == ExitCode.OK, "the Job must recognize the completed change by its name"


def test_status_and_rollback_point_to_resume_if_old_node_is_deleted(operators: Operators) -> None:
    power_off(operators, OLD)
    operators.killed_at("from sb", *REPLACE)
    delete(operators, OLD)
    status = operators.type("status").stdout
    assert "\nnext: ovnswap resume " in status
    assert "\nfirst: " not in status
    assert "--rollback" not in status

    result = operators.type("abort", "--rollback", *CONFIRMED)
    assert result.exit_code == ExitCode.REFUSED, result.output
    assert "ovnswap resume" in error_of(result).todo
    assert operators.type("abort", *CONFIRMED).exit_code == ExitCode.OK
    assert operators.type("resume", *CONFIRMED).exit_code == ExitCode.OK
    assert_members(operators, FIRST, THIRD, SPARE)


def test_rollback_removes_new_node_after_it_is_deleted(operators: Operators) -> None:
    operators.killed_at("roll pod 2", *REPLACE)
    power_off(operators, SPARE)
    delete(operators, SPARE)
    assert "ovnswap abort --rollback" in error_of(operators.type("resume", *CONFIRMED)).todo
    result = operators.type("abort", "--rollback", *CONFIRMED)
    assert result.exit_code == ExitCode.OK, result.output
    assert_members(operators, FIRST, OLD, THIRD)


def test_job_is_retried_if_step_fails_to_find_deleted_node(operators: Operators) -> None:
    def fail() -> None:
        delete(operators, OLD)
        raise BadInput(f"node {OLD} not found")

    power_off(operators, OLD)
    operators.before("kick", fail)
    assert operators.type(*JOB).exit_code == ExitCode.NEEDS_ATTENTION


def test_plan_is_refused_if_another_node_has_recorded_address(operators: Operators) -> None:
    view = operators.lab.view()
    request = PlanRequest("guarded", "replace", "deleted", SPARE, node_address=view.node(OLD).address)
    with pytest.raises(Refused) as refused:
        build_plan(request, view, operators.lab.files)
    assert refused.value.todo.endswith(f"ovnswap apply replace {OLD} --with {SPARE}")


def test_unknown_old_node_error_suggests_address_without_node(operators: Operators) -> None:
    address = operators.lab.view().node(OLD).address
    delete(operators, OLD)
    with pytest.raises(BadInput) as error:
        build_plan(PlanRequest("guarded", "remove", OLD), operators.lab.view(), operators.lab.files)
    assert mentions(error.value.todo, address)


def test_address_is_inferred_only_if_it_is_unambiguous(operators: Operators) -> None:
    stored = {"run_id": "1", "verb": "replace", "node": OLD, "spare": SPARE, "members": [FIRST, OLD, THIRD]}
    (record,) = run_record.load(json.dumps([stored]))
    address = operators.lab.view().node(OLD).address
    delete(operators, OLD)
    view = operators.lab.view()
    assert with_inferred_address(record, view).node_address == address
    assert not with_inferred_address(replace(record, members=()), view).node_address
    assert not with_inferred_address(replace(record, node="removed-earlier"), view).node_address
    delete(operators, THIRD)
    assert not with_inferred_address(record, operators.lab.view()).node_address


def test_plan_uses_recorded_address_if_node_was_recreated_with_another(operators: Operators) -> None:
    power_off(operators, OLD)
    view = operators.lab.view()
    address = view.node(OLD).address
    nodes = tuple(replace(node, address="172.18.0.99", labels={}) if node.name == OLD else node for node in view.nodes)
    request = PlanRequest("guarded", "replace", OLD, SPARE, node_address=address)
    plan = build_plan(request, replace(view, nodes=nodes), operators.lab.files)
    assert {step.address for step in plan.steps if isinstance(step, Remove)} == {address}
    assert OLD not in [getattr(step, "node", "") for step in plan.steps]


def test_removal_from_kubernetes_continues_after_node_is_deleted(tmp_path, monkeypatch: pytest.MonkeyPatch) -> None:
    with closing(executors.create("sim", ClusterSpec(members=4, versions=RECENT))) as lab:
        operators = Operators(lab, tmp_path, monkeypatch)
        monkeypatch.setattr(KubernetesExecutor, "remove_chassis", lambda *_: Reply(0, ""))
        power_off(operators, OLD)
        operators.killed_at("from sb", "apply", "remove", OLD, "--from-kubernetes", *CONFIRMED)
        delete(operators, OLD)
        result = operators.type("resume", *CONFIRMED)
        assert result.exit_code == ExitCode.OK, result.output
        assert_members(operators, FIRST, THIRD, SPARE)


def test_removal_to_two_members_resumes_if_old_node_is_deleted(operators: Operators) -> None:
    def lose_old_node() -> None:
        operators.lab.inject(Fault(FaultKind.NODE_DOWN, (OLD,)))
        delete(operators, OLD)

    operators.before("set_env", lose_old_node)
    assert operators.type("apply", "remove", OLD, *CONFIRMED).exit_code == ExitCode.NEEDS_ATTENTION
    assert operators.type("resume", *CONFIRMED).exit_code == ExitCode.REFUSED
    result = operators.type("resume", "--accept-stall", *CONFIRMED)
    assert result.exit_code == ExitCode.OK, result.output
    assert_members(operators, FIRST, THIRD)
