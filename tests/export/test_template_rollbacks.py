"""Rollbacks of a cluster whose pod template differs from its pods in more than the main container's NODE_IPS."""

import re
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from harness.cluster import CENTRAL
from harness.export.markdown import render_runbook
from harness.export.script import render_script
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import MakeRoom, ResumeRollout, RollNextPod, SetEnv
from tests.support.operations.operators import Operators
from tests.support.safety_rules.routes import OPERATORS, Task, follow_runbook, run_runbook, run_script, run_with_runner
from tests.support.truth import rollbacks
from tests.support.truth.console import run_command
from tests.support.truth.rollbacks import STEP_TIMEOUT, Change, Trial, render, roll_back, run_steps

pytestmark = pytest.mark.slow

REPLACE = Change("replace", 3, 31, fewest_restarts=True)
SET_NODE_IPS, JOIN, LAST_KICK = 10, 13, 16


def run_older_export(trial: Trial, last: int) -> None:
    """Run the steps up to ``last`` with the commands of 0.7.0, which name no container."""
    runbook, count = re.subn(r"(kubectl set env \S+ -n \S+) -c \S+", r"\1", render(trial, render_runbook))
    assert count
    assert follow_runbook(trial.lab, runbook, STEP_TIMEOUT, range(1, last + 1))


def plan_reverse(trial: Trial):
    request = PlanRequest("guarded", "replace", trial.plan.new.node, trial.plan.old.node)
    return build_plan(request, trial.lab.view(), trial.lab.files)


def list_pods(trial: Trial, app: str) -> set[str]:
    return {pod.name for pod in trial.lab.kube.pods_of(app) if pod.active and pod.ready}


@pytest.mark.parametrize("number", [SET_NODE_IPS, pytest.param(JOIN, marks=pytest.mark.core), LAST_KICK, 20])
@pytest.mark.parametrize("route", [run_runbook, run_script])
def test_reverse_plan_guards_restarts_after_older_export(route, number: int, tmp_path: Path) -> None:
    with closing(Trial(REPLACE, number, tmp_path)) as trial:
        run_older_export(trial, number)
        read, export = {
            run_runbook: (rollbacks.read_from_runbook, render_runbook),
            run_script: (rollbacks.read_from_script, render_script),
        }[route]
        assert roll_back(trial, route, read(render(trial, export), number), number) == []


def test_abort_guards_restarts_after_second_older_export(tmp_path: Path, monkeypatch) -> None:
    """The first export has left NODE_IPS in the init containers, so only its value differs there."""
    with closing(Trial(REPLACE, 1, tmp_path)) as trial:
        command = f"kubectl set env deployment/{CENTRAL} -n kube-system NODE_IPS="
        assert run_command(trial.lab, command + ",".join(trial.view.node_ips)).code == 0
        trial.lab.sleep(300)
        operators, options = Operators(trial.lab, tmp_path, monkeypatch), ("--yes", "--no-write-probe")
        operators.killed_at(JOIN + 1, "apply", *trial.request.arguments, *options)
        assert run_command(trial.lab, command + ",".join(trial.lab.view().node_ips)).code == 0
        trial.seconds_without_quorum = 0
        result = operators.type("abort", "--rollback", *options)
        assert result.exit_code == 0, result.output
        assert trial.find_damage() + trial.find_differences() == []


@pytest.mark.parametrize(("is_older", "restarts"), [(False, 0), (True, 3)])
def test_reverse_plan_predicts_restarts_of_members(is_older: bool, restarts: int, tmp_path: Path) -> None:
    with closing(Trial(REPLACE, 2, tmp_path)) as trial:
        before = list_pods(trial, CENTRAL)
        if is_older:
            run_older_export(trial, JOIN)
        else:
            run_steps(trial, run_runbook, 1, JOIN)
        steps = plan_reverse(trial).steps
        rolls = [step for step in steps if isinstance(step, RollNextPod) and not step.leaver]
        assert len(rolls) + sum(isinstance(step, MakeRoom) for step in steps) == restarts
        instruction = rollbacks.read_from_runbook(render(trial, render_runbook), JOIN)
        assert roll_back(trial, run_runbook, instruction, JOIN) == []
        assert len(before - list_pods(trial, CENTRAL)) == restarts


@pytest.mark.parametrize(("member", "number"), [(0, JOIN), (1, JOIN), (1, LAST_KICK), (1, 26)])
def test_reverse_plan_restarts_no_switch_that_change_has_not_reached(member: int, number: int, tmp_path: Path) -> None:
    with closing(Trial(REPLACE, member, tmp_path)) as trial:
        before = list_pods(trial, "ovs")
        run_steps(trial, run_runbook, 1, number)
        instruction = rollbacks.read_from_runbook(render(trial, render_runbook), number)
        assert roll_back(trial, run_runbook, instruction, number) == []
        assert list_pods(trial, "ovs") == before
        assert trial.lab.view().node_ips == trial.view.node_ips


def test_reverse_plan_does_not_list_kicked_node_first(tmp_path: Path) -> None:
    """The first node in NODE_IPS would bootstrap a second cluster if it started without files and found no leader."""
    with closing(Trial(REPLACE, 0, tmp_path)) as trial:
        run_steps(trial, run_runbook, 1, LAST_KICK)
        plan = plan_reverse(trial)
        assert not plan.refusals
        assert plan.steps[-1].addresses == (*trial.view.node_ips[1:], trial.view.node_ips[0])


CHANGES = {
    "none": "true",
    "annotation": 'kubectl patch deployment ovn-central -n kube-system -p \'{"spec":{"template":{"metadata":'
    '{"annotations":{"team":"network"}}}}}\'',
    "removed-field": "kubectl patch deployment ovn-central -n kube-system "
    '-p \'{"spec":{"template":{"spec":{"priorityClassName":null}}}}\'',
}


@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.parametrize("route", OPERATORS, ids=lambda route: route.name)
def test_resume_stops_only_if_template_has_other_change(route, change: str, tmp_path: Path) -> None:
    with closing(Trial(REPLACE, 1, tmp_path)) as trial:
        resume = trial.plan.steps.index(ResumeRollout(CENTRAL)) + 1
        run_steps(trial, run_with_runner, 1, resume - 1)
        assert run_command(trial.lab, CHANGES[change]).code == 0
        trial.lab.sleep(5)
        (tmp_path / "resume").mkdir()
        task = Task(trial.lab, trial.plan, trial.view, range(resume, resume + 1), 200.0, tmp_path / "resume")
        assert OPERATORS[route](task) is (change == "none")
        assert trial.lab.kube.deployments[CENTRAL].paused is (change != "none")


@pytest.mark.parametrize("all_containers", [False, True])
def test_forecast_of_unchanged_value_matches_rollout(all_containers: bool, tmp_path: Path) -> None:
    with closing(Trial(REPLACE, 1, tmp_path)) as trial:
        before = list_pods(trial, CENTRAL)
        step = SetEnv("Deployment", CENTRAL, "NODE_IPS", trial.view.node_ips, all_containers=all_containers)
        (row,) = replace(trial.plan, steps=(step,)).forecast(trial.view)
        assert row.during["nb"] == (0 if all_containers else 1)
        assert step.satisfied(trial.view) is not all_containers
        assert run_command(trial.lab, step.commands(trial.view)[0]).code == 0
        trial.lab.sleep(300)
        assert len(before - list_pods(trial, CENTRAL)) == (3 if all_containers else 0)
