"""The explanation of write stalls, and the fixes for a procedure that adds a node."""

import re
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_16_2
from examples.procedures import from_steps
from harness import Plan, executors, scenario
from harness.cluster import Database
from harness.cluster.client_history import History, Write
from harness.cluster.spec import ClusterSpec
from harness.invariants.liveness import MAX_STALL_SECONDS, Terminates
from harness.manual import Kind, load_entries
from harness.procedures import steps
from harness.procedures.custom.python_procedure import PythonProcedure
from harness.procedures.planning import lookup
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.runner.explain import remedies
from harness.runner.explain.trace import find_longest_stall
from tests.support.cli import ovnswap

SPEC = ClusterSpec(members=2, spares=1, versions=V1_16_2)
NEW = SPEC.node_names()[-1]


def _without(plan: Plan, step_class: type[steps.Step]) -> Plan:
    return replace(plan, steps=tuple(step for step in plan.steps if not isinstance(step, step_class)))


def add_and_update_clients_late(view, node):
    plan = from_steps.add(view, node)
    updates = [step for step in plan.steps if getattr(step, "workload", "") == steps.CONTROLLER]
    others = [step for step in plan.steps if step not in updates]
    return replace(plan, steps=(*others[:-1], steps.Sleep(30), *updates, others[-1]))


def add_after_restarts(view, node):
    plan = from_steps.add(view, node)
    update = next(step for step in plan.steps if getattr(step, "variable", "") == "NODE_IPS")
    return replace(plan, steps=(update, steps.RolloutStatus("Deployment", steps.CENTRAL), *plan.steps))


def add_without_confirming(view, node):
    return _without(from_steps.add(view, node), steps.ConfirmEnd)


def add_and_always_delete_files(view, node):
    plan = from_steps.add(view, node)
    return replace(plan, steps=(steps.CheckDirectory(node, view.directory), *plan.steps))


def add_and_always_clear_files(view, node):
    plan = from_steps.add(view, node)
    return replace(plan, steps=(steps.ClearFiles(node, plan.new.address, view.directory), *plan.steps))


def add_address_twice(view, node):
    plan = from_steps.add(view, node)
    addresses = (*view.node_ips, plan.new.address, plan.new.address)
    return replace(plan, steps=(*plan.steps, steps.SetEnv("Deployment", steps.CONTROLLER, "OVN_DB_IPS", addresses)))


def _name(function) -> str:
    return f"{__name__}:{function.__name__}"


def _run(function, *faults: str, spec: ClusterSpec = SPEC, seed: int | None = None) -> single_run.RunSummary:
    procedure = PythonProcedure.from_argument(_name(function))
    request = PlanRequest(_name(function), "add", spec.node_names()[-1], function=procedure)
    return single_run.run(Case(request, spec, tuple(map(PlannedFault.parse, faults)), seed))


@pytest.fixture
def lab():
    with closing(executors.create("sim", SPEC)) as cluster:
        yield cluster


def test_assert_end_explains_stall_that_left_too_few_writes(lab) -> None:
    outcome = scenario.swap(lab, add_and_update_clients_late(lab.view(), NEW))
    start, _ = max(outcome.history.gaps(Database.NB), key=lambda gap: gap[1] - gap[0])
    writes = [write for write in outcome.history.writes if write.invoked <= start][-10:]
    history = replace(outcome.history, writes=tuple(writes), started=writes[0].invoked)
    with pytest.raises(AssertionError) as raised:
        scenario.assert_end(replace(outcome, history=history), accept=["L2"])
    problem, cause, *details = str(raised.value).splitlines()
    assert re.match(r"nb acknowledged no writes for \d+ s.*, from \d:\d\d, after the start of step \d+", problem)
    assert re.match(r"caused by step \d+, roll pod", cause)
    assert any(f"the nb leader was {NEW}, which OVN_DB_IPS" in line for line in details)
    assert any(line.startswith(f"fix: {remedies.UPDATE_CLIENTS_FIRST.text}") for line in details)
    assert "too few writes" in details[-1]


def test_assert_end_advises_longer_run_if_there_was_no_stall(lab) -> None:
    plan = Plan("ours", "repair", None, lookup.to_target(lab.view().nodes[0]), (steps.Sleep(1),))
    with pytest.raises(AssertionError, match=r"too few writes.*-> make the run longer"):
        scenario.assert_end(scenario.swap(lab, plan))


@pytest.mark.parametrize(
    ("nb_times", "sb_times", "expected"),
    [
        ((1, 31), (2, 34), "nb acknowledged no writes for 30 s (sb: 32 s), from 0:01"),
        ((5, 10, 20, 30), (6, 34), "sb acknowledged no writes for 28 s, from 0:06"),
    ],
)
def test_longest_stall_is_attributed_to_nb_only_if_nb_stalled_too(nb_times, sb_times, expected) -> None:
    writes = [Write(Database.NB, "row", 0, at) for at in nb_times]
    writes += [Write(Database.SB, "row", 0, at) for at in sb_times]
    assert str(find_longest_stall(History(0, 35, tuple(writes)))) == expected


@pytest.mark.slow
def test_gate_and_its_replay_explain_long_stall() -> None:
    options = "--members", "2", "--runs", "4", "--jobs", "1", "--replays", "0"
    gate = ovnswap("gate", _name(add_and_update_clients_late), *options)
    section = gate.stdout
    assert "which OVN_DB_IPS of kube-ovn-controller did not list" in section
    assert "update the clients first" in section
    replay = ovnswap(*re.search(r"next: ovnswap (.*)", section)[1].split())
    assert replay.exit_code == 1
    assert "update the clients first" in replay.stdout + replay.stderr


def test_long_stall_fails_run_with_limit_that_property_states() -> None:
    summary = _run(add_and_update_clients_late)
    assert summary.verdict is single_run.Verdict.STUCK
    assert [violation.invariant for violation in summary.violations] == [Terminates.id]
    assert f"more than {MAX_STALL_SECONDS:.0f} s" in Terminates.statement


def test_restart_with_two_voters_names_steps_of_addition() -> None:
    fix = _run(add_after_restarts).explanation.fix
    assert f"PauseRollout, AwaitPodOn, RollNextPod; ovnswap explain {remedies.ADDITION_SECTION}" in fix


@pytest.mark.parametrize("function", [add_and_always_delete_files, add_and_always_clear_files])
def test_rerun_that_clears_files_of_new_member_is_advised_to_omit_step(function) -> None:
    # Between two steps, the reviewed plan would continue. Only a kill within a step makes the function plan again.
    assert _run(function, "15:before:operator-dies").explanation is None
    assert _run(function, "14:during:operator-dies").explanation.fix == remedies.KEEP_NEW_FILES.format_for_python()


def test_repeated_address_in_first_attempt_is_not_blamed_on_rerun() -> None:
    summary = _run(add_address_twice, spec=replace(SPEC, members=3))
    assert summary.explanation.fix == remedies.FOR_END_STATE["set_env"].format_for_python()


def test_repeated_address_points_to_rules_for_reruns() -> None:
    summary = _run(add_address_twice, "15:before:operator-dies", spec=replace(SPEC, members=3))
    assert summary.explanation.fix == remedies.LIST_ADDRESS_ONCE.format_for_python()


def test_unnoticed_kick_by_automation_names_confirm_end() -> None:
    summary = _run(add_without_confirming, "21:before:auto-kick", spec=replace(SPEC, members=3))
    assert "P8" in summary.explanation.problem
    assert "ConfirmEnd" in summary.explanation.fix


def test_explain_has_topics_that_fixes_name() -> None:
    assert f"explain {remedies.RESUME_SECTION}" in remedies.RESUME_AFTER_FAULT.format_for_python()
    assert {remedies.ADDITION_SECTION, remedies.RESUME_SECTION} <= set(load_entries(Kind.TOPIC))
