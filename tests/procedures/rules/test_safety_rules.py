"""Violate each safety rule on each route to production. The route must stop before the harmful action.

To add a rule, add it to ``harness/procedures/rules/catalogue.py``, and add a disturbance that violates it to
``tests/support/safety_rules/disturbances.py``. These tests then run that disturbance on every route. They fail if a
route performs the harmful action, unless the rule is declared as not enforced there.
"""

import json
import re
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from harness.cli import change_output
from harness.cluster import DATABASES, Database, Versions
from harness.cluster.faults import Fault, FaultKind
from harness.errors import ExitCode
from harness.export.markdown import render_runbook
from harness.export.script import render_script
from harness.operations import execution
from harness.operations.execution import RunTarget
from harness.operations.stop_control import RunControl, StopConditions
from harness.procedures import guarded, steps
from harness.procedures.plan import ClusterFingerprint
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.rules import catalogue
from harness.procedures.rules.base import NotEnforced
from harness.procedures.rules.catalogue import RULES, Route
from harness.procedures.steps import AwaitInOrder
from harness.report.run_live import Reporter
from harness.runner import Pace, Progress, Runner
from harness.runner.journal import FileJournal
from harness.tape import Tape
from tests.support.operations.operators import Operators
from tests.support.safety_rules.disturbances import DISTURBANCES, SPEC, A, B, C, D, Disturbance, HarmCheck, reserve_lock
from tests.support.safety_rules.routes import OPERATORS, Task, run_runbook
from tests.support.truth.lab import Lab
from tests.support.truth.two_clusters import create_other_lab, read_uid
from tests.support.views import healthy, names_of

pytestmark = pytest.mark.slow

STOP_TIMEOUT, FINISH_TIMEOUT = 50.0, 300.0
"""The simulated seconds that the operator waits for a step that must stop, and for a step that must finish."""


def create_task(disturbance: Disturbance, directory: Path, *, runs_earlier_steps: bool = True) -> Task:
    """Create the plan, and run it up to the step that is to be disturbed."""
    lab = Lab(disturbance.spec, Tape(seed=11))
    lab.sleep(30.0)
    if disturbance.prepare is not None:
        disturbance.prepare(lab)
    view = lab.view()
    plan = build_plan(disturbance.request, view, lab.files)
    assert not plan.refusals
    plan = replace(plan, bound=ClusterFingerprint.from_view(view, read_uid(lab)))
    numbers = [number for number, step in enumerate(plan.steps, 1) if type(step) is disturbance.step]
    first = numbers[disturbance.occurrence]
    if disturbance.rule is catalogue.SAME_CLUSTER:
        lab = create_other_lab()
    elif runs_earlier_steps and not disturbance.skips_earlier_steps:
        Runner(lab, replace(plan, steps=plan.steps[: first - 1])).run()
    timeout = FINISH_TIMEOUT if disturbance.must_finish else STOP_TIMEOUT
    if disturbance.harms_by_success:
        timeout = 3 * FINISH_TIMEOUT  # A step for the clients waits for the pods on dead nodes until its own timeout.
    return Task(lab, plan, view, range(first, first + disturbance.length), timeout, directory)


def run_saved_plan(task: Task, route: Route, monkeypatch: pytest.MonkeyPatch) -> bool:
    """Run the command itself, because it compares the clusters before it reaches the first step."""
    path = task.directory / "plan.json"
    path.write_text(json.dumps(task.plan.as_dict()))
    options = ("--yes", "--no-write-probe") if route is Route.APPLY else ()
    result = Operators(task.lab, task.directory, monkeypatch).type(route.value, str(path), *options, stdin="r\n" * 6)
    assert task.plan.bound.uid in result.output
    return result.exit_code == 0


def apply_during_reservation(task: Task, monkeypatch: pytest.MonkeyPatch) -> bool:
    """Run the command itself, because the lock belongs to the command and not to the runner."""
    operators = Operators(task.lab, task.directory, monkeypatch)
    now = operators._api.server_now().strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    boot_id = task.lab.kube.store.get("Node", "", B)["status"]["nodeInfo"]["bootID"]
    operators.edit_lock({"stopping": json.dumps({B: boot_id})}, holderIdentity="kured", renewTime=now)
    result = operators.type("apply", *PlanRequest.from_plan(task.plan).arguments, "--yes", "--no-write-probe")
    assert result.exit_code == ExitCode.LOCKED
    return False


def run_disturbed_steps(task: Task, disturbance: Disturbance, route: Route, monkeypatch: pytest.MonkeyPatch) -> bool:
    if disturbance.rule is catalogue.SAME_CLUSTER and route in (Route.APPLY, Route.GUIDE):
        return run_saved_plan(task, route, monkeypatch)
    if disturbance.rule is catalogue.LOCK_FREE and route is Route.APPLY:
        return apply_during_reservation(task, monkeypatch)
    return OPERATORS[route](task)


def apply_whole_plan(task: Task, disturbance: Disturbance, monkeypatch: pytest.MonkeyPatch) -> tuple[bool, HarmCheck]:
    """Run all steps as ``ovnswap apply`` does, and start the disturbance with the task's first step."""
    checks = []

    class Disturber(Reporter):
        def __call__(self, progress: Progress) -> None:
            if progress.kind == "started" and progress.number == task.numbers.start:
                checks.append(disturbance.disturb(task.lab))

    # The probe's threads need real time, so the lab's client writes instead.
    if disturbance.rule in (catalogue.WRITES_KEPT, catalogue.WRITE_ARRIVES):
        with closing(FileJournal(task.directory / "journal")) as journal:
            control = RunControl(task.plan, StopConditions(), print)
            outcome = execution.run(RunTarget(task.lab, "sim", ""), task.plan, journal, Disturber(), Pace(), control)
        assert outcome.end.lost if disturbance.rule is catalogue.WRITES_KEPT else outcome.end.violations
        return outcome.exit_code == 0, checks[0]
    operators = Operators(task.lab, task.directory, monkeypatch)
    operators.runs_status_script = disturbance.rule is catalogue.SAME_FILE
    monkeypatch.setattr(change_output, "create_reporter", lambda *_: Disturber())
    result = operators.type("apply", *disturbance.request.arguments, "--yes", "--no-write-probe")
    return result.exit_code == 0, checks[0]


@pytest.mark.parametrize("route", [Route.SCRIPT, Route.COMMANDS, Route.GUIDE], ids=str)
def test_expired_lock_does_not_stop_export(route: Route, tmp_path: Path) -> None:
    task = create_task(next(item for item in DISTURBANCES if item.rule is catalogue.LOCK_FREE), tmp_path)
    reserve_lock(task.lab, expires=1)
    assert OPERATORS[route](replace(task, timeout=FINISH_TIMEOUT))


@pytest.mark.parametrize("route", Route, ids=lambda route: route.name.lower())
@pytest.mark.parametrize("has_label", [True, False], ids=["labeled", "unlabeled"])
def test_last_step_passes_only_if_remaining_member_has_label(route: Route, has_label: bool, tmp_path: Path) -> None:
    lab = Lab(SPEC, Tape())
    view = lab.view()
    plan = build_plan(PlanRequest("guarded", "replace", C, D), view, lab.files)
    Runner(lab, replace(plan, steps=plan.steps[:-1])).run()
    if not has_label:
        lab.label_node(A, lab.label[0], None)
    last = len(plan.steps)
    assert OPERATORS[route](Task(lab, plan, view, range(last, last + 1), STOP_TIMEOUT, tmp_path)) == has_label


def test_every_rule_has_disturbance_at_step_that_it_guards() -> None:
    assert {disturbance.rule for disturbance in DISTURBANCES} == set(RULES)
    assert [str(item) for item in DISTURBANCES if not issubclass(item.step, item.rule.steps)] == []
    assert set(RULES) == {value for value in vars(catalogue).values() if isinstance(value, catalogue.SafetyRule)}
    assert set(OPERATORS) == set(Route)


@pytest.mark.parametrize("route", Route, ids=lambda route: route.name.lower())
@pytest.mark.parametrize("disturbance", DISTURBANCES, ids=str)
def test_route_prevents_harm_unless_rule_is_declared_unenforced(
    disturbance: Disturbance, route: Route, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    is_whole_run = disturbance.needs_whole_run and route is Route.APPLY
    task = create_task(disturbance, tmp_path, runs_earlier_steps=not is_whole_run)
    if is_whole_run:
        has_finished, is_harmed = apply_whole_plan(task, disturbance, monkeypatch)
    else:
        is_harmed = disturbance.disturb(task.lab)
        has_finished = run_disturbed_steps(task, disturbance, route, monkeypatch)
    task.lab.sleep(5.0)  # Let the controllers react to the last command.
    if disturbance.harms_by_success:
        assert is_harmed()
    has_harmed = has_finished if disturbance.harms_by_success else is_harmed()
    assert has_harmed == isinstance(disturbance.rule.get_enforcement(route), NotEnforced)
    assert has_finished or not disturbance.must_finish


_IN_OWN_COMMANDS = (
    catalogue.SAME_CLUSTER,
    catalogue.ONE_POD,
    catalogue.LEADER_MOVED,
    catalogue.SCALE_IN_SURPLUS,
    catalogue.RESUME_UPDATED,
)
"""The rules that have no separate code block in a step of a runbook."""
_REMOVABLE_CHECKS = [
    item
    for item in DISTURBANCES
    # KICKS-TOGETHER omits a wait, and an unenforced rule has no check to remove.
    if item.rule not in (*_IN_OWN_COMMANDS, catalogue.KICKS_TOGETHER)
    and not isinstance(item.rule.commands, NotEnforced)
]


@pytest.mark.parametrize("disturbance", _REMOVABLE_CHECKS, ids=str)
def test_disturbance_causes_harm_if_runbook_lacks_check(disturbance: Disturbance, tmp_path: Path) -> None:
    """This proves that the other test does not pass merely because a disturbance is harmless."""
    task = create_task(disturbance, tmp_path)
    is_harmed = disturbance.disturb(task.lab)
    rule = catalogue.OTHERS_HEALTHY if disturbance.rule is catalogue.NEW_NODE_FIRST else disturbance.rule
    run_runbook(task, without_rule=rule.id)
    task.lab.sleep(5.0)
    assert is_harmed()


@pytest.mark.parametrize(("route", "render"), [(Route.SCRIPT, render_script), (Route.COMMANDS, render_runbook)])
def test_export_lists_exactly_its_unenforced_rules_before_first_step(route: Route, render) -> None:
    view = healthy(3, 1).view()
    plan = guarded.replace(view, *names_of(4)[2:])
    text = render(plan, plan.forecast(view), view)
    header = text[: re.search(r"(?m)^(\w+\(\) |```)", text).start()]
    unenforced = {rule for rule in RULES if isinstance(rule.get_enforcement(route), NotEnforced)}
    recovery_rules = {catalogue.STAYS_STOPPED, catalogue.NEW_CLUSTER_SERVED}
    assert {rule for rule in RULES if rule.id in header} == unenforced - recovery_rules


@pytest.mark.parametrize("render", [render_script, render_runbook])
def test_export_of_recovery_lists_rules_that_only_apply_enforces(render, tmp_path: Path) -> None:
    disturbance = next(item for item in DISTURBANCES if item.rule is catalogue.STAYS_STOPPED)
    task = create_task(disturbance, tmp_path, runs_earlier_steps=False)
    text = render(task.plan, task.plan.forecast(task.view), task.view)
    header = text[: re.search(r"(?m)^(\w+\(\) |```)", text).start()]
    assert all(
        rule.id in header for rule in (catalogue.STAYS_STOPPED, catalogue.NEW_CLUSTER_SERVED, catalogue.WRITES_KEPT)
    )


def test_unenforced_rule_is_omitted_if_plan_has_no_step_that_it_guards() -> None:
    assert catalogue.describe_unenforced_rules(Route.SCRIPT, [AwaitInOrder()]) == []


@pytest.mark.parametrize("seed", range(3))
def test_runbook_replaces_leader_without_long_stall(seed: int, tmp_path: Path) -> None:
    """A leader that a running ovn-northd does not list stalls sb until that pod restarts, which takes over 30 s."""
    lab = Lab(replace(SPEC, versions=Versions((1, 36), "v1.16.2", "3.5")), Tape(seed=seed))
    lab.sleep(30.0)
    view = lab.view()
    plan = build_plan(PlanRequest("guarded", "replace", A, D), view, lab.files)
    client = lab.client()
    client.start(skips_idle_writes=True)
    assert run_runbook(Task(lab, plan, view, range(1, len(plan.steps) + 1), FINISH_TIMEOUT, tmp_path))
    # Repeated transfers can make ovn-northd back off for longer, which depends only on who wins the elections.
    history = client.stop().without_backoff()
    assert max(history.longest_stall(database) for database in DATABASES) < 10.0
    assert {machine.name for machine, _ in lab.machines.servers(Database.NB)} == {B, C, D}


def find_disturbance(name: str) -> Disturbance:
    return next(disturbance for disturbance in DISTURBANCES if str(disturbance) == name)


@pytest.mark.parametrize("is_exec_broken", [True, False], ids=["leaders-unqueried", "no-leader"])
def test_script_stops_central_only_if_ready_nodes_report_no_leader(is_exec_broken: bool, tmp_path: Path) -> None:
    disturbance = find_disturbance("RECOVERY-NEEDED-member-returns")
    task = create_task(disturbance, tmp_path)
    if is_exec_broken:
        disturbance.disturb(task.lab)
        task.lab.wait(lambda: task.lab.view().node(B).ready, 60.0, "the node to be Ready")
        assert task.lab.inject(Fault(FaultKind.KUBELET_STOP, (A, B)))
    OPERATORS[Route.SCRIPT](task)
    assert (task.lab.view().workload("ovn-central").replicas == 0) is not is_exec_broken


@pytest.mark.parametrize("is_exec_broken", [True, False], ids=["unqueried", "frozen"])
def test_repair_kicks_frozen_member_but_not_unqueried_voter(is_exec_broken: bool) -> None:
    lab = Lab(replace(SPEC, members=5, spares=0), Tape(seed=3))
    step = steps.RemoveStale(Database.NB, C, lab.spec.address(C))
    if is_exec_broken:
        assert lab.inject(Fault(FaultKind.KUBELET_STOP, (C,)))
    else:
        assert lab.inject(Fault(FaultKind.PAUSE, (C,)))
    lab.sleep(15.0)
    assert (step.blocked(lab.view()) is not None) is is_exec_broken
