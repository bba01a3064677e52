"""A plan derives the omitted arguments of the ``RollNextPod`` steps that a user's code created."""

import json
from dataclasses import replace

import pytest

from harness.cluster import CENTRAL
from harness.procedures import steps
from harness.procedures.plan import Plan, Target, load

OLD, NEW = Target("old", "10.0.0.3"), Target("new", "10.0.0.4")
STAYING = ("10.0.0.1", "10.0.0.2")
KEEP, LABEL = steps.KeepPodForLast("old"), steps.Label("new", "role", "master")
WITHOUT_OLD = steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", STAYING)
WITH_NEW = steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", (*STAYING, NEW.address))
NONE, KEPT, LEAVES, JOINS = ("", "", ""), ("old", "", ""), ("old", "", OLD.address), ("", NEW.address, "")


def list_roll_arguments(plan: Plan) -> list[tuple[str, str, str]]:
    return [(step.last, step.newcomer, step.leaver) for step in plan.steps if isinstance(step, steps.RollNextPod)]


@pytest.mark.parametrize(
    ("old", "new", "earlier", "expected"),
    [
        pytest.param(OLD, None, [KEEP, WITHOUT_OLD], [KEPT, KEPT, LEAVES], id="restart first"),
        pytest.param(OLD, None, [WITHOUT_OLD], [KEPT, KEPT, LEAVES], id="pod is not marked"),
        pytest.param(OLD, None, [KEEP], [KEPT, KEPT, LEAVES], id="NODE_IPS is already set"),
        pytest.param(OLD, None, [steps.ScaleIn(CENTRAL, 2), WITHOUT_OLD], [NONE, NONE], id="scale first"),
        pytest.param(None, NEW, [LABEL, steps.Scale(CENTRAL, 3), WITH_NEW], [JOINS, NONE, NONE], id="add"),
        pytest.param(None, NEW, [LABEL, WITH_NEW], [NONE, NONE], id="new pod comes later"),
        pytest.param(
            OLD,
            NEW,
            [LABEL, steps.Scale(CENTRAL, 4), KEEP, WITH_NEW],
            [("old", NEW.address, ""), KEPT, KEPT, LEAVES],
            id="replace",
        ),
    ],
)
def test_plan_derives_roll_arguments_from_earlier_steps(old, new, earlier, expected):
    total = len(expected)
    rolls = [steps.RollNextPod(number, total) for number in range(1, total + 1)]

    plan = Plan("", "replace", old, new, (*earlier, *rolls))

    assert list_roll_arguments(plan) == expected
    assert plan.steps[-1].origin == rolls[-1].origin
    assert replace(plan, notes=()).steps == plan.steps


def test_plan_keeps_roll_arguments_if_author_sets_leaver():
    rolls = (steps.RollNextPod(1, 3, leaver=OLD.address), steps.RollNextPod(3, 3))

    assert Plan("", "remove", OLD, None, (WITHOUT_OLD, *rolls)).steps[1:] == rolls


def test_saved_plan_keeps_omitted_roll_arguments():
    roll = steps.from_dict(steps.RollNextPod(3, 3).as_dict())
    saved = json.dumps(Plan("ours:remove", "remove", OLD, None, (KEEP, WITHOUT_OLD, roll)).as_dict())

    assert list_roll_arguments(load(saved)) == [NONE]


def test_plan_derives_newcomer_only_for_first_of_two_rollouts():
    rolls = [steps.RollNextPod(number, 3) for number in (1, 2, 3)]

    plan = Plan("", "add", None, NEW, (LABEL, steps.Scale(CENTRAL, 3), WITH_NEW, *rolls, WITH_NEW, *rolls))

    assert list_roll_arguments(plan) == [JOINS, *[NONE] * 5]
