"""All commands agree on whether a killed run is open, and ``--gone`` expires when its node returns."""

import json
from dataclasses import replace

import pytest

from harness.cluster import CENTRAL, DATABASES, health, run_record
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.run_record import ABORTED, STARTED, RunRecord
from harness.errors import ExitCode
from harness.executors.kube.lease import LeaseLock
from harness.operations.unfinished_runs import without_returned_nodes
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import ClearFiles
from harness.runner import run
from tests.support.cli import error_message
from tests.support.operations.operators import LEASE, Operators
from tests.support.views import LABEL, names_of

pytestmark = pytest.mark.slow

A, B, C, D = names_of(4)
YES = ("--yes", "--no-write-probe")
RECOVER = ("apply", "recover", "--gone", A, "--gone", C, *YES)


def switch(operators: Operators, kind: FaultKind, *nodes: str, seconds: float = 120) -> None:
    for node in nodes:
        operators.lab.inject(Fault(kind, (node,)))
    operators.lab.sleep(seconds)


def find_change(operators: Operators) -> dict | None:
    return json.loads(operators.type("status", "-o", "json").stdout)["change"]


def list_members(operators: Operators) -> list[set[str]]:
    view = operators.lab.view()
    return [{view.name_at(host) for host in health.member_hosts(view, database)} for database in DATABASES]


def remove_new_fields(operators: Operators, step: str) -> None:
    """Rewrite the record as 0.8.0 stored it. The renewal thread may not have written the step yet."""
    (record,) = json.loads(operators.lab.kube.store.get(*LEASE)["metadata"]["annotations"][run_record.ANNOTATION])
    del record["effect"]
    operators.edit_lock({"runs": json.dumps([{**record, "step": step}])})


@pytest.mark.parametrize("is_old_record", [False, True])
def test_drift_does_not_revive_run_that_changed_nothing(operators: Operators, is_old_record: bool) -> None:
    operators.killed_at("back up sb", "apply", "remove", B, *YES)
    if is_old_record:
        remove_new_fields(operators, "3/26 back up sb")
    operators.lab.label_node(D, *LABEL)
    assert find_change(operators) is None
    checks = json.loads(operators.type("verify", "-o", "json").stdout)["checks"]
    assert [check["verdict"] for check in checks if check["id"] == "RUN"] == ["ok"]
    assert [item["state"] for item in json.loads(operators.type("history", "-o", "json").stdout)["items"]] == [ABORTED]
    resumed = operators.type("resume", *YES)
    assert resumed.exit_code == ExitCode.USAGE
    assert f"ovnswap apply remove {B}" in error_message(resumed)
    assert operators.type("abort", "--rollback", *YES).exit_code == ExitCode.OK
    assert list_members(operators) == [{A, B, C}] * 2


def test_run_stays_open_if_its_resume_is_killed_before_any_change(operators: Operators) -> None:
    operators.killed_at("roll pod 1", "apply", "remove", B, *YES)
    operators.killed_at(1, "resume", *YES)
    assert find_change(operators) is not None
    assert operators.type("resume", *YES).exit_code == ExitCode.OK
    assert list_members(operators) == [{A, C}] * 2


def test_run_that_only_prepared_new_node_is_not_advised_but_resumes(operators: Operators) -> None:
    removal = build_plan(PlanRequest("guarded", "remove", C), operators.lab.view(), operators.lab.files)
    run(operators.lab, replace(removal, steps=tuple(step for step in removal.steps if type(step) is not ClearFiles)))
    assert operators.type("apply", "add", C, *YES, "--until", "clear the files").exit_code == ExitCode.STOPPED_SAFE
    operators.lab.pause(CENTRAL)
    assert find_change(operators) is None
    operators.lab.resume(CENTRAL)
    assert operators.type("resume", *YES).exit_code == ExitCode.OK
    assert list_members(operators) == [{A, B, C}] * 2


def test_run_changes_nothing_if_its_start_cannot_be_recorded(operators: Operators, monkeypatch) -> None:
    save = LeaseLock.save_record
    monkeypatch.setattr(LeaseLock, "save_record", lambda lock, new: None if new.effect == STARTED else save(lock, new))
    before = operators.lab.view().workload(CENTRAL)
    result = operators.type("apply", "remove", B, *YES)
    assert result.exit_code != ExitCode.OK
    assert "Lease" in error_message(result)
    assert operators.lab.view().workload(CENTRAL) == before
    assert find_change(operators) is None


@pytest.mark.parametrize("is_old_record", [False, True])
def test_resume_finishes_replacement_with_both_nodes_as_members(operators: Operators, is_old_record: bool) -> None:
    operators.killed_at("roll pod 1", "apply", "replace", A, "--with", D, *YES)
    if is_old_record:
        remove_new_fields(operators, "13/31 roll pod 1 of 4")
    # A manual cleanup leaves four consistent members, and no paused rollout.
    lab = operators.lab
    run(lab, build_plan(PlanRequest("guarded", "add", D, reconcile=True), lab.view(), lab.files))
    assert list_members(operators) == [{A, B, C, D}] * 2
    assert not lab.view().workload(CENTRAL).paused
    assert find_change(operators) is not None
    result = operators.type("resume", *YES)
    assert result.exit_code == ExitCode.OK, result.output
    assert list_members(operators) == [{B, C, D}] * 2


@pytest.mark.parametrize("has_stopped_pods", [False, True])
def test_later_outage_does_not_reuse_gone(operators: Operators, has_stopped_pods: bool) -> None:
    lab = operators.lab
    switch(operators, FaultKind.NODE_DOWN, A, C)
    operators.killed_at("bootstrap nb" if has_stopped_pods else "check that the copy", *RECOVER)
    if has_stopped_pods:  # The operator reverts the recovery manually.
        view = lab.view()
        lab.set_env("Deployment", CENTRAL, "NODE_IPS", ",".join(view.node(name).address for name in (A, B, C)))
        for name in (A, B, C):
            lab.label_node(name, *LABEL)
        lab.scale(CENTRAL, 3)
    switch(operators, FaultKind.NODE_UP, A, C, seconds=400)
    assert health.all_problems(lab.view()) == []
    cluster_id = lab.view().cluster_id(DATABASES[0])
    switch(operators, FaultKind.NODE_DOWN, A, C)
    status = operators.type("status").stdout
    assert ("\nfirst:" in status) if has_stopped_pods else (find_change(operators) is None), status
    result = operators.type("resume", *YES)
    assert result.exit_code == (ExitCode.REFUSED if has_stopped_pods else ExitCode.USAGE), result.output
    switch(operators, FaultKind.NODE_UP, A, C, seconds=400)
    assert list_members(operators) == [{A, B, C}] * 2
    assert lab.view().cluster_id(DATABASES[0]) == cluster_id


def test_resume_reuses_gone_while_nodes_stay_down(operators: Operators) -> None:
    switch(operators, FaultKind.NODE_DOWN, A, C)
    operators.killed_at("bootstrap nb", *RECOVER)
    result = operators.type("resume", *YES)
    assert result.exit_code == ExitCode.OK, result.output
    assert list_members(operators) == [{B}] * 2


def test_resume_keeps_nodes_that_return_before_data_is_replaced(operators: Operators) -> None:
    switch(operators, FaultKind.NODE_DOWN, A, C)
    operators.killed_at("bootstrap nb", *RECOVER)
    switch(operators, FaultKind.NODE_UP, A, C)
    result = operators.type("resume", *YES)
    assert result.exit_code == ExitCode.OK, result.output
    assert list_members(operators) == [{A, B, C}] * 2
    assert find_change(operators) is None


def test_gone_expires_after_rebuild_only_for_node_that_was_added_again(operators: Operators) -> None:
    record = RunRecord("1", "recover", B, gone=(A, D), unconfirmed=("nb",))
    assert without_returned_nodes(record, operators.lab.view()).gone == (D,)


def test_gone_expires_only_for_node_that_has_become_ready(operators: Operators) -> None:
    view = operators.lab.view()
    record = RunRecord("1", "recover", B, gone=(view.node(A).address, C, "192.0.2.9"), gone_but_ready=(C,))
    assert without_returned_nodes(record, view).gone == (C, "192.0.2.9")
