"""Tests for the choice of each step's rollback. ``export/test_printed_rollbacks.py`` runs the results."""

import re
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness.cli.commands.guide import step_lines
from harness.cluster import Fact
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from harness.export.markdown import render_runbook
from harness.export.plan_json import plan_data
from harness.export.rollback import find_rollbacks, format_reverse_commands
from harness.export.script import render_script
from harness.procedures import documented, guarded
from harness.procedures.steps import DrainNode, Remove, ResumeRollout
from tests.support.views import healthy, names_of

A, B, C, D = names_of(4)


def find_number(plan, kind) -> int:
    return next(number for number, step in enumerate(plan.steps, 1) if isinstance(step, kind))


@pytest.mark.parametrize("render", [render_runbook, render_script])
def test_export_offers_no_command_that_needs_run_record(render) -> None:
    view = healthy(3, spares=1).view()
    plan = guarded.replace(view, C, D)
    text = render(plan, plan.forecast(view), view)
    assert f"ovnswap plan replace {D} --with" in text
    assert not re.search(r"ovnswap (abort|history)|`ovnswap resume", text)


@pytest.mark.parametrize("is_paused", [False, True])
def test_runbook_announces_error_of_second_pause(is_paused: bool) -> None:
    with closing(SimulatedExecutor(ClusterSpec(versions=V1_17_6))) as lab:
        if is_paused:
            lab.pause("ovn-central")
        view = lab.view()
    plan = guarded.remove(view, C)
    assert ("already paused" in render_runbook(plan, plan.forecast(view), view)) is is_paused


def test_no_command_is_printed_if_input_lacks_value_to_restore() -> None:
    with closing(SimulatedExecutor(ClusterSpec(versions=V1_17_6))) as lab:
        view = lab.view()
    plan = guarded.remove(view, C)
    assert any(rollback.command for rollback in find_rollbacks(plan, view))
    rollbacks = find_rollbacks(plan, replace(view, unknown=frozenset({Fact.NODE_IPS})))
    assert not any(rollback.command for rollback in rollbacks)
    assert all(rollback.needs_reverse_plan for rollback in rollbacks[3:])


def test_replacement_of_dead_node_continues_until_rollout_ends() -> None:
    view = healthy(3, spares=1).kill(C).view()
    plan = guarded.replace(view, C, D)
    advice = find_rollbacks(plan, view)[find_number(plan, Remove) - 1].advice
    assert re.findall(r"\d+", advice) == [str(find_number(plan, ResumeRollout))]


def test_other_procedure_finishes_before_reverse_plan() -> None:
    view = healthy(3).view()
    plan = documented.remove(view, C)
    *earlier, last = (rollback for rollback in find_rollbacks(plan, view) if rollback.needs_reverse_plan)
    assert {number for rollback in earlier for number in re.findall(r"\d+", rollback.advice)} == {str(len(plan.steps))}
    assert not re.search(r"\d", last.advice)
    assert "--procedure" not in format_reverse_commands(plan, "rollback.md")[-1]


def test_rollback_ends_when_node_leaves_kubernetes() -> None:
    view = healthy(3).view()
    plan = guarded.retire(view, C, guarded.PlanOptions())
    rollbacks, drain = find_rollbacks(plan, view), find_number(plan, DrainNode)
    assert rollbacks[drain - 2].needs_reverse_plan
    assert not any(rollback.command or rollback.needs_reverse_plan for rollback in rollbacks[drain - 1 :])
    assert format_reverse_commands(plan, "x.md")[-1] == f"ovnswap plan add {C} cluster.txt -f x.md"


def test_json_includes_commands_of_reverse_plan() -> None:
    view = healthy(3, spares=1).view()
    plan = guarded.add(view, D)
    first, *_, last = plan_data(plan, plan.forecast(view), view, "", ())["forecast"]
    assert first["undo"] == "nothing to undo"
    assert last["undo"].endswith(" && ".join(format_reverse_commands(plan, "rollback.md")))


def test_script_and_guide_offer_rollback_where_they_warn_not_to_stop() -> None:
    view = healthy(3).view()
    plan = guarded.remove(view, C)
    comments = re.findall(r"(?s)DO NOT STOP(.*?)undo:", render_script(plan, plan.forecast(view), view))
    (warning,) = (line for line in step_lines(plan, find_number(plan, Remove), view) if "DO NOT STOP" in line)
    assert comments
    assert all("rollback" in comment for comment in comments)
    assert "rollback" in warning
