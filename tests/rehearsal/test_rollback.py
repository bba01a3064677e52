"""Tests for the rehearsal of a rollback, and for the statements that the reports derive from it."""

import re
from collections.abc import Callable
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness import MemberChange
from harness.cluster import DATABASES, ClusterView, health
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.executors.sim.executor import SimulatedExecutor
from harness.export.markdown import render_runbook
from harness.export.rollback import find_rollbacks
from harness.procedures import steps
from harness.procedures.custom.python_procedure import PythonProcedure
from harness.procedures.phases import group_by_phase
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal import rollback, rollback_trial
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.rollback import (
    NOT_REHEARSED,
    RollbackRehearsal,
    rehearse_rollback_of_case,
    rehearse_rollback_on_copy,
)
from harness.rehearsal.rollback_trial import KilledRun, RollbackOutcome, RollbackTrial
from harness.report.rollback_text import describe_abort, describe_lasting_effects
from tests.support.cli import ovnswap
from tests.support.html_page import Reader
from tests.support.messages import mentions
from tests.support.operations.operators import Operators
from tests.support.views import healthy, names_of

SPEC = ClusterSpec(nodes=(("db-a", "10.9.0.1"), ("db-b", "10.9.0.2"), ("db-c", "10.9.0.3")), spares=0, versions=V1_17_6)
REMOVAL = PlanRequest("guarded", "remove", "db-b")
WORKS = "restored the previous members"


def remove_and_power_off(view: ClusterView, name: str) -> Plan:
    change, address = MemberChange(view, old=name), view.node(name).address
    blocks = change.remove_member(), change.restart_central(), change.update_clients(), change.finish()
    retirement = steps.DrainNode(name, address), steps.StopMachine(name, address, view.directory)
    return change.plan(change.start(), *blocks, *retirement)


def remove_without_controller(view: ClusterView, name: str) -> Plan:
    """Stop the controller while the members change. A rollback does not start it again."""
    change = MemberChange(view, old=name)
    stop, start = steps.Scale("kube-ovn-controller", 0), steps.Scale("kube-ovn-controller", 2)
    blocks = change.remove_member(), change.restart_central()
    return change.plan(change.start(), stop, *blocks, start, change.update_clients(), change.finish())


def request_for(function: Callable[..., Plan]) -> PlanRequest:
    name = f"{__name__}:{function.__name__}"
    return replace(REMOVAL, procedure=name, function=PythonProcedure.from_argument(name))


def plan_case(case: Case) -> tuple[Plan, ClusterView]:
    with closing(open_lab(case)) as lab:
        return build_plan(case.request, view := lab.view(), lab.files), view


def rehearse(request: PlanRequest, spec: ClusterSpec = SPEC) -> tuple[Plan, ClusterView, RollbackRehearsal]:
    plan, view = plan_case(case := Case(request, spec))
    return plan, view, rehearse_rollback_of_case(case, plan, view)


def find_number(plan: Plan, kind: type) -> int:
    return next(number for number, step in enumerate(plan.steps, 1) if isinstance(step, kind))


def describe(plan: Plan, rehearsal: RollbackRehearsal) -> str:
    return " ".join([*describe_abort(plan, rehearsal), *describe_lasting_effects(plan, rehearsal)])


@pytest.mark.slow
def test_removal_is_rolled_back_from_every_phase() -> None:
    plan, _, rehearsal = rehearse(REMOVAL)
    first, *others = rehearsal.trials
    assert {indexes[-1] + 1 for _, indexes in group_by_phase(plan)} < {trial.number for trial in rehearsal.trials}
    assert first.outcome is RollbackOutcome.NOT_NEEDED
    assert {trial.outcome for trial in others} == {RollbackOutcome.RESTORED}
    # The old node cannot be added again between its two kicks.
    assert [trial.number for trial in others if trial.has_continued] == [find_number(plan, steps.Remove)]
    assert mentions(describe(plan, rehearsal), "`ovnswap abort --rollback`", f"{WORKS} from every phase")
    assert "no return" not in describe(plan, rehearsal)


@pytest.mark.slow
def test_forked_trials_equal_separate_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    forked = rehearse(REMOVAL)[2]
    monkeypatch.setattr(rollback, "call_in_child", lambda _function: None)
    assert rehearse(REMOVAL)[2] == forked


@pytest.mark.slow
def test_error_in_forked_trial_is_raised(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail_early(_run: object, number: int, phase: steps.PlanPhase) -> RollbackTrial:
        if phase is steps.PlanPhase.PREPARE:
            raise ZeroDivisionError
        return RollbackTrial(number, phase, RollbackOutcome.RESTORED)

    monkeypatch.setattr(rollback, "try_rollback", fail_early)
    with pytest.raises(ZeroDivisionError):
        rehearse(REMOVAL)


@pytest.mark.slow
@pytest.mark.essential
def test_rollback_of_blocks_works_after_drain_and_is_refused_after_power_off() -> None:
    request = request_for(remove_and_power_off)
    plan, view, rehearsal = rehearse(request)
    stop = find_number(plan, steps.StopMachine)
    assert [trial.number for trial in rehearsal.trials if not trial.has_passed] == [stop]
    assert rehearsal.trials[-1].outcome is RollbackOutcome.REFUSED
    assert mentions(
        describe(plan, rehearsal),
        f"`ovnswap abort --rollback --procedure {request.procedure}` {WORKS} only up to step {stop - 1} ",
        f"After step {stop}, it was refused",
        "db-b is not Ready",
        f"Point of no return: step {stop},",
    )
    *_, after_drain, after_stop = find_rollbacks(plan, view, rehearsal)
    assert (after_drain.restores_members, after_stop.restores_members) == (True, False)
    assert f"only up to step {stop - 1}" in render_runbook(plan, plan.forecast(view), view, rollback=rehearsal)
    assert not any(entry.restores_members for entry in find_rollbacks(plan, view, NOT_REHEARSED))


@pytest.mark.slow
@pytest.mark.essential
def test_rollback_fails_if_it_leaves_controller_stopped() -> None:
    plan, _, rehearsal = rehearse(request_for(remove_without_controller))
    _, *stopped, last = rehearsal.trials
    assert {trial.outcome for trial in stopped} == {RollbackOutcome.FAILED}
    assert last.outcome is RollbackOutcome.RESTORED
    assert mentions(describe(plan, rehearsal), f"only after step {last.number} ", "it failed", "kube-ovn-controller")
    assert "no return" not in describe(plan, rehearsal)


@pytest.mark.slow
def test_rollback_is_refused_if_old_node_is_down() -> None:
    plan, _, rehearsal = rehearse(replace(REMOVAL, accept_stall=True), replace(SPEC, down=("db-b",)))
    assert {trial.outcome for trial in rehearsal.trials[1:]} == {RollbackOutcome.REFUSED}
    assert mentions(describe(plan, rehearsal), "never restored", "(db-b is not Ready)")


@pytest.mark.slow
def test_rollback_fails_if_command_succeeds_without_restoring_members(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rollback_trial, "_abort", lambda _cluster, _run: None)
    trials = rehearse(REMOVAL)[2].trials
    assert {trial.outcome for trial in trials[1:]} == {RollbackOutcome.FAILED}
    assert "10.9.0.1, 10.9.0.3" in trials[-1].reason


@pytest.mark.slow
def test_stops_after_failed_step_are_not_simulated() -> None:
    plan, view = plan_case(Case(REMOVAL, SPEC))
    plan = replace(plan, steps=(steps.AwaitNotReady("db-a"), *plan.steps))
    rehearsal = rehearse_rollback_on_copy(REMOVAL, plan, view)
    assert {trial.outcome for trial in rehearsal.trials} == {RollbackOutcome.NOT_SIMULATED}
    assert mentions(describe(plan, rehearsal), "never restored", "was not simulated")


def test_rollback_is_unknown_if_cluster_cannot_be_simulated() -> None:
    view, request = healthy(11).view(), replace(REMOVAL, node=names_of(11)[-1])
    plan = replace(build_plan(replace(request, procedure="documented"), view, lambda _node: None), checks=())
    text = describe(plan, rehearse_rollback_on_copy(request, plan, view))
    assert mentions(text, "unknown", "not simulated", "9 members")
    assert WORKS not in text


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "kind", "outcome"),
    [
        (request_for(remove_and_power_off), steps.Remove, RollbackOutcome.RESTORED),
        (request_for(remove_and_power_off), steps.DrainNode, RollbackOutcome.RESTORED),
        (replace(REMOVAL, from_kubernetes=True), steps.StopMachine, RollbackOutcome.REFUSED),
        (request_for(remove_without_controller), steps.Remove, RollbackOutcome.FAILED),
    ],
    ids=["between kicks", "drained", "stopped", "without controller"],
)
@pytest.mark.usefixtures("without_start_checks")
def test_abort_ends_as_rehearsed(
    change: PlanRequest, kind: type, outcome: RollbackOutcome, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    plan, _, rehearsal = rehearse(change)
    number = find_number(plan, kind)
    assert rehearsal.find_trial(number).outcome is outcome
    # The kube backend leaves these steps to the operator. Let the lab perform them instead.
    for step_type in (steps.DrainNode, steps.StopMachine):
        monkeypatch.setattr(step_type, "act", lambda step, _executor, view, act=step_type.act: act(step, lab, view))
    with closing(SimulatedExecutor(SPEC)) as lab:
        operators = Operators(lab, tmp_path, monkeypatch)
        operators.killed_at(number + 1, "apply", *change.arguments, "--yes", "--no-write-probe")
        result = operators.type("abort", "--rollback", "--procedure", change.procedure, "--yes", "--no-write-probe")
        members = {len(health.member_hosts(lab.view(), database)) for database in DATABASES}
    outcomes = {ExitCode.OK: RollbackOutcome.RESTORED, ExitCode.REFUSED: RollbackOutcome.REFUSED}
    assert outcomes.get(result.exit_code, RollbackOutcome.FAILED) is outcome, result.output
    assert members == {3 if outcome is RollbackOutcome.RESTORED else 2}


@pytest.mark.slow
def test_rollback_does_not_simulate_workers_that_plan_needs(monkeypatch: pytest.MonkeyPatch) -> None:
    def count_nodes(run: KilledRun, number: int, phase: steps.PlanPhase) -> RollbackTrial:
        return RollbackTrial(number, phase, RollbackOutcome.FAILED, f"{len(run.before.nodes)} nodes")

    workers = tuple((f"worker-{index}", f"10.9.1.{index}") for index in range(1, 21))
    plan, view = plan_case(case := Case(REMOVAL, replace(SPEC, nodes=SPEC.nodes + workers, spares=len(workers))))
    monkeypatch.setattr(rollback, "select_lab_spec", lambda _case: case.spec)
    monkeypatch.setattr(rollback, "try_rollback", count_nodes)
    assert rehearse_rollback_of_case(case, plan, view).trials[-1].reason == "3 nodes"


@pytest.mark.slow
def test_plan_decision_and_page_agree_on_rollback_of_blocks(tmp_path: Path) -> None:
    change = request_for(remove_and_power_off).procedure, names_of(3)[1]
    planned = ovnswap("plan", *change, "-f", str(tmp_path / "plan.md"))
    rehearsed = ovnswap("rehearse", *change, "--runs", "1", "--jobs", "1", "--report", str(tmp_path))
    page = Reader((tmp_path / "report.html").read_text(encoding="utf-8")).text
    texts = planned.output, (tmp_path / "plan.md").read_text(encoding="utf-8"), rehearsed.stdout, page
    limits = [re.findall(rf"{WORKS} only up to step (\d+)", " ".join(text.split())) for text in texts]
    assert [len(found) for found in limits] == [1, 1, 1, 2]
    assert len({number for found in limits for number in found}) == 1
    assert "Simulated rollbacks" in page
