"""A resumed rollout replaces only its first pod if the operator disappears, on every route."""

from contextlib import closing, nullcontext
from dataclasses import replace

import pytest

from harness.cluster import CENTRAL, DATABASES, Versions, health, rollouts
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import StepFailed
from harness.procedures import guarded, steps
from harness.procedures.membership import PlanOptions
from harness.procedures.steps import RollNextPod
from harness.runner import Runner
from harness.tape import Tape
from tests.support.safety_rules.routes import Task, run_runbook, run_script, run_with_runner
from tests.support.truth.lab import Lab
from tests.support.views import names_of

pytestmark = pytest.mark.slow

A, B, C, D = names_of(4)
ROUTES = {"apply": run_with_runner, "script": run_script, "runbook": run_runbook}
PLANNERS = {
    "add": lambda view: guarded.add(view, D),
    "remove": lambda view: guarded.remove(view, B),
    "replace": lambda view: guarded.replace(view, B, D),
}
HOLDS = [("add", 0), ("remove", 0), ("replace", 0), ("replace", 1)]
"""Each verb with the index of each of its rollouts."""
VERSIONS = Versions((1, 34), "v1.15.24", "3.5.4")
OWN_SETTINGS = {"minReadySeconds": 7, "progressDeadlineSeconds": 900}
ABSENCE = 300.0
"""The seconds for which the operator disappears. Without a hold, Kubernetes replaces a pod about every 30 s."""


@pytest.fixture
def lab():
    spec = ClusterSpec(members=3, spares=1, versions=VERSIONS)
    with closing(Lab(spec, Tape(seed=5))) as lab:
        lab.kube.store.patch("Deployment", "kube-system", CENTRAL, {"spec": OWN_SETTINGS})
        lab.sleep(60.0)
        yield lab


def read_deployment(lab):
    return lab.kube.store.get("Deployment", "kube-system", CENTRAL)


def list_pods(lab):
    return {pod.name for pod in lab.kube.pods_of(CENTRAL) if pod.active}


def run_until_roll(lab, verb, rollout=0):
    """Run a plan up to the first pod of a rollout. Return the plan, its view and the step's number."""
    view = lab.view()
    plan = PLANNERS[verb](view)
    index = [i for i, step in enumerate(plan.steps) if isinstance(step, RollNextPod) and step.number == 1][rollout]
    Runner(lab, replace(plan, steps=plan.steps[:index])).run()
    lab.sleep(35.0)
    return plan, view, index + 1


def disappear_after_resume(lab, monkeypatch, seconds=ABSENCE):
    """Let ``seconds`` pass as soon as the rollout is resumed. Return a list that gets the pods deleted meanwhile."""
    before, deleted = list_pods(lab), []

    def check():
        if not deleted and not read_deployment(lab)["spec"].get("paused"):
            lab.watches.remove(check)
            lab.sleep(seconds)
            deleted.append(before - list_pods(lab))

    def resume(workload):
        Lab.resume(lab, workload)
        if check in lab.watches:
            check()

    lab.watches.append(check)
    monkeypatch.setattr(lab, "resume", resume)
    return deleted


def assert_finished(lab, verb):
    deployment = read_deployment(lab)
    assert {key: deployment["spec"][key] for key in OWN_SETTINGS} == OWN_SETTINGS
    assert not deployment["spec"].get("paused")
    assert [key for key in deployment["metadata"].get("annotations", {}) if key.startswith("ovnswap/")] == []
    view = lab.view()
    expected = {"add": {A, B, C, D}, "remove": {A, C}, "replace": {A, C, D}}[verb]
    for database in DATABASES:
        assert {view.name_at(host) for host in health.member_hosts(view, database)} == expected


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize(("verb", "rollout"), HOLDS)
def test_rollout_replaces_first_pod_only_while_operator_is_absent(lab, monkeypatch, tmp_path, route, verb, rollout):
    plan, view, number = run_until_roll(lab, verb, rollout)
    deleted = disappear_after_resume(lab, monkeypatch)
    assert ROUTES[route](Task(lab, plan, view, range(number, number + 1), 1800.0, tmp_path))
    assert [len(pods) for pods in deleted] == [1]
    spec = read_deployment(lab)["spec"]
    assert (spec["paused"], spec["minReadySeconds"], spec["progressDeadlineSeconds"]) == (True, 30, 900)


def test_rollout_without_hold_replaces_more_pods(lab, monkeypatch, tmp_path):
    plan, view, number = run_until_roll(lab, "add")
    monkeypatch.setattr(rollouts, "is_hold_requested", lambda: False)
    deleted = disappear_after_resume(lab, monkeypatch)
    run_with_runner(Task(lab, plan, view, range(number, number + 1), 1800.0, tmp_path))
    assert [len(pods) for pods in deleted] == [3]


def leave_rollout_delayed(lab):
    """Leave the rollout as a run does that is killed right after it has resumed it."""
    with rollouts.request_hold():
        lab.resume(CENTRAL)
    lab.sleep(ABSENCE)


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize("verb", ["replace", "remove"])
@pytest.mark.parametrize("is_paused_manually", [False, True])
def test_new_plan_finishes_delayed_rollout_and_restores_settings(lab, tmp_path, route, verb, is_paused_manually):
    run_until_roll(lab, verb)
    leave_rollout_delayed(lab)
    if is_paused_manually:
        lab.kube.store.patch("Deployment", "kube-system", CENTRAL, {"spec": {"paused": True}})
    view = lab.view()
    plan = PLANNERS[verb](view)
    assert not plan.refusals
    unready = []
    lab.watches.append(lambda: unready.append(sum(not pod.ready for pod in lab.kube.pods_of(CENTRAL) if pod.active)))
    assert ROUTES[route](Task(lab, plan, view, range(1, len(plan.steps) + 1), 3600.0, tmp_path))
    assert max(unready) == 1
    assert_finished(lab, verb)


@pytest.mark.parametrize(("verb", "rollout"), HOLDS)
def test_plan_and_its_continuation_never_race_with_recount(verb, rollout):
    tape = Tape(seed=11)
    with closing(Lab(ClusterSpec(members=3, spares=1, versions=VERSIONS), tape)) as lab:
        run_until_roll(lab, verb, rollout)
        leave_rollout_delayed(lab)
        Runner(lab, PLANNERS[verb](lab.view())).run()
    assert "kube: deployment sees spec" in tape.names
    assert "kube: deployment races with recount" not in tape.names


def test_script_continues_at_step_in_which_it_was_killed(lab, tmp_path):
    plan, view, number = run_until_roll(lab, "replace")
    leave_rollout_delayed(lab)
    assert run_script(Task(lab, plan, view, range(number, len(plan.steps) + 1), 3600.0, tmp_path))
    assert_finished(lab, "replace")


def test_rollback_finishes_delayed_rollout(lab):
    run_until_roll(lab, "add")
    leave_rollout_delayed(lab)
    Runner(lab, guarded.remove(lab.view(), D)).run()
    spec = read_deployment(lab)["spec"]
    assert {key: spec[key] for key in OWN_SETTINGS} == OWN_SETTINGS
    assert len(health.all_member_hosts(lab.view())) == 3


def test_step_stops_at_once_if_rollout_has_replaced_old_member(lab, monkeypatch):
    # Only this order removes the old node from NODE_IPS while it is still a member.
    monkeypatch.setitem(
        PLANNERS, "replace", lambda view: guarded.replace(view, B, D, PlanOptions(fewest_restarts=True))
    )
    plan, _, number = run_until_roll(lab, "replace")
    monkeypatch.setattr(rollouts, "is_hold_requested", lambda: False)
    disappear_after_resume(lab, monkeypatch)
    started = lab.now()
    with pytest.raises(StepFailed, match=B):
        Runner(lab, replace(plan, steps=plan.steps[number - 1 :])).run()
    assert lab.now() - started < ABSENCE + 30


@pytest.mark.parametrize(
    ("suspension", "has_leader", "stops"), [(300, False, True), (300, True, False), (60, False, False)]
)
def test_run_stops_after_suspension_only_if_writes_are_blocked(lab, suspension, has_leader, stops):
    waited = []

    class Suspended(steps.Sleep):
        """A step that is suspended in its action, and then waits for a minute."""

        def act(self, executor, view):
            if not has_leader:
                for node in (B, C):
                    lab.inject(Fault(FaultKind.NODE_DOWN, (node,)))
            lab.sleep(self.seconds)
            waited.append(lab.now())

        def pending(self, view):
            return "waiting" if lab.now() - waited[0] < 60 else None

    runner = Runner(lab, replace(guarded.add(lab.view(), D), steps=(Suspended(suspension),)))
    with pytest.raises(StepFailed) if stops else nullcontext():
        runner.run()
    assert (lab.now() - waited[0] < 20) == stops
