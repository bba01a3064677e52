"""Tests for serializing, digesting and forecasting plans and steps."""

import json
import typing
from dataclasses import fields, replace
from functools import partial

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.cluster import Database
from harness.cluster.names import MONITOR
from harness.cluster.preflight import Check
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.errors import BadInput
from harness.export.commands import rollback_commands
from harness.procedures import documented, guarded
from harness.procedures.plan import API_VERSION, Plan, load
from harness.procedures.request import PlanRequest
from harness.procedures.steps import (
    Backup,
    Label,
    MoveMonitor,
    Remove,
    RunCommand,
    Scale,
    ScaleMonitor,
    SetEnv,
    ShowStatus,
    Step,
    from_dict,
)
from harness.procedures.steps.base import STEP_CLASSES_BY_NAME
from tests.support.unchecked_steps import build_unchecked_step
from tests.support.views import healthy, names_of

A, B, C, D = names_of(4)

BUILTIN_STEPS = sorted(
    (cls for cls in STEP_CLASSES_BY_NAME.values() if cls.__module__.startswith("harness.")), key=lambda c: c.__name__
)

VALUES: dict[object, st.SearchStrategy[object]] = {
    str: st.text(max_size=20),
    int: st.integers(0, 99),
    float: st.integers(0, 9999).map(float),
    bool: st.booleans(),
    Database: st.sampled_from(Database),
    tuple[str, ...]: st.lists(st.text(max_size=12), max_size=5).map(tuple),
}


def any_step() -> st.SearchStrategy[Step]:
    def of(cls: type[Step]) -> st.SearchStrategy[Step]:
        if cls is RunCommand:  # This step also checks the arguments from a file.
            return st.builds(cls, st.just("notify"), st.tuples(st.just("echo"), st.text("a '\"é")), st.integers(1, 99))
        hints = typing.get_type_hints(cls)
        return st.builds(
            partial(build_unchecked_step, cls), **{field.name: VALUES[hints[field.name]] for field in fields(cls)}
        )

    return st.sampled_from(BUILTIN_STEPS).flatmap(of)


@pytest.mark.slow
@given(any_step())
def test_step_round_trips_through_json(step: Step) -> None:
    loaded = from_dict(json.loads(json.dumps(step.as_dict())))
    assert loaded == step
    assert type(loaded) is type(step)


def test_builtin_steps_are_registered_and_have_deadline() -> None:
    assert len(BUILTIN_STEPS) >= 20
    assert all(cls.deadline > 0 for cls in BUILTIN_STEPS if cls is not RunCommand)
    assert RunCommand("notify", ("echo",), timeout=7).deadline == 7


@pytest.mark.parametrize(
    ("data", "expected"),
    [
        ({"step": "Explode"}, "unknown step 'Explode'"),
        ({}, "unknown step None"),
        ({"step": ["Scale"]}, "unknown step"),
        ({"step": "Scale", "workload": "ovn-central"}, "'replicas'"),
        ({"step": "ListPods", "extra": 1}, "'extra'"),
        ({"step": "ShowStatus", "database": "northbound"}, "northbound"),
    ],
)
def test_from_dict_rejects_invalid_step(data: dict[str, object], expected: str) -> None:
    with pytest.raises(ValueError) as caught:
        from_dict(data)
    assert expected in str(caught.value)


@given(st.lists(any_step(), min_size=1, max_size=6))
def test_plan_round_trips_through_json(steps: list[Step]) -> None:
    plan = replace(guarded.remove(healthy(3).view(), C), steps=tuple(steps))
    loaded = load(json.dumps(plan.as_dict()), "plan.json")
    assert loaded == plan
    assert loaded.digest == plan.digest


@given(st.lists(any_step(), min_size=1, max_size=5), st.lists(any_step(), min_size=1, max_size=5))
def test_digests_are_equal_only_if_steps_are_equal(first_steps: list[Step], second_steps: list[Step]) -> None:
    first, second = (Plan("guarded", "remove", None, None, tuple(steps)) for steps in (first_steps, second_steps))
    first_hashed, second_hashed = (
        [step for step in plan.steps if not isinstance(step, MoveMonitor | ScaleMonitor)] for plan in (first, second)
    )
    assert (first.digest == second.digest) == (first_hashed == second_hashed)


def test_digest_is_stable_and_ignores_order_description() -> None:
    plan = Plan("guarded", "remove", None, None, (Label(C, "kube-ovn/role", "master"), Backup(Database.NB)))
    assert plan.digest == Plan("guarded", "remove", None, None, plan.steps, order="other words").digest
    assert plan.digest == "07cc9cbe7b9070f7"


@pytest.mark.parametrize("verb", PlanVerb)
def test_enum_members_and_plain_strings_give_same_digest_and_json(verb: PlanVerb) -> None:
    steps = (Backup(Database.NB),)
    with_enums = Plan(ProcedureName.GUARDED, verb, None, None, steps)
    with_strings = Plan("guarded", verb.value, None, None, steps)
    assert with_enums.digest == with_strings.digest
    assert json.dumps(with_enums.as_dict()) == json.dumps(with_strings.as_dict())
    # Rehearsal digests hash the repr of the request.
    assert repr(PlanRequest(ProcedureName.GUARDED, verb, C)) == repr(PlanRequest("guarded", verb.value, C))


def saved_plan_json(**changes: object) -> str:
    return json.dumps({**documented.remove(healthy(3).view(), C).as_dict(), **changes})


@pytest.mark.parametrize(
    "text",
    [
        "",
        "not json",
        "[]",
        "null",
        "{}",
        '{"apiVersion": "ovnswap/v1"}',
        saved_plan_json(apiVersion="ovnswap/v2"),
        saved_plan_json(kind="Journal"),
        saved_plan_json(old={"node": C}),
        saved_plan_json(steps=[{"step": "Explode"}]),
        saved_plan_json(steps="ListPods"),
        saved_plan_json(checks=[{"id": "X"}]),
    ],
)
def test_load_rejects_invalid_plan_and_names_file(text: str) -> None:
    with pytest.raises(BadInput) as caught:
        load(text, "plan.json")
    assert "plan.json" in caught.value.seen
    assert "\n" not in str(caught.value)


def test_load_rejects_plan_with_edited_steps() -> None:
    data = guarded.remove(healthy(3).view(), C).as_dict()
    data["steps"] = [step for step in data["steps"] if step["step"] != "AwaitInOrder"]
    with pytest.raises(BadInput) as caught:
        load(json.dumps(data), "plan.json")
    assert "digest" in caught.value.seen


def test_load_error_refers_to_input_if_no_file_name_is_given() -> None:
    with pytest.raises(BadInput, match=r"^the input "):
        load("{}")


def test_saved_plan_includes_api_version() -> None:
    assert json.loads(saved_plan_json())["apiVersion"] == API_VERSION


def test_refusals_contain_only_refused_checks() -> None:
    checks = tuple(Check("X", verdict, "seen") for verdict in ("ok", "warn", "refused"))
    plan = Plan("guarded", "remove", None, None, (), checks=checks)
    assert [check.verdict for check in plan.refusals] == ["refused"]


# -- tolerance after each step -----------------------------------------------------------------------------------


def test_forecast_tracks_each_database_per_step() -> None:
    view = healthy(3).view()
    steps = (ShowStatus(Database.NB), Remove(Database.NB, "172.18.0.5"), Remove(Database.SB, "172.18.0.5"))
    rows = Plan("guarded", "remove", None, None, steps).forecast(view)
    assert [(row.after["nb"], row.after["sb"]) for row in rows] == [(1, 1), (0, 1), (0, 0)]


def test_forecast_reports_lowest_tolerance_during_step() -> None:
    steps = (SetEnv("Deployment", "ovn-central", "NODE_IPS", ("172.18.0.4", "172.18.0.3")),)
    (row,) = Plan("documented", "remove", None, None, steps).forecast(healthy(2).view())
    assert (row.during["nb"], row.after["nb"]) == (-1, 0)


def test_forecast_shows_no_quorum_if_no_server_responds() -> None:
    cluster = healthy(3)
    for name in (A, B, C):
        cluster.kill(name)
    rows = Plan("guarded", "remove", None, None, (Scale("ovn-central", 2),)).forecast(cluster.view())
    assert rows[0].after == {"nb": -1, "sb": -1}


def test_forecast_shows_no_quorum_after_removing_last_member() -> None:
    rows = Plan("guarded", "remove", None, None, (Remove(Database.NB, "172.18.0.3"),)).forecast(healthy(1).view())
    assert rows[0].after["nb"] == -1


def test_move_monitor_step_is_added_without_changing_digest() -> None:
    """Labs have no kube-ovn-monitor, and a rehearsal must match the plan's digest."""
    without = guarded.remove(healthy(3).view(), B)
    cluster = healthy(3)
    cluster.workloads[MONITOR] = replace(cluster.workloads["kube-ovn-controller"], name=MONITOR, app=MONITOR, env={})
    cluster.pods.append(replace(cluster.pods[-1], name="m", app=MONITOR, node=B, env={}))
    plan = guarded.remove(cluster.view(), B)
    assert plan.steps == (*without.steps, MoveMonitor(B))
    assert plan.digest == without.digest
    assert guarded.remove(cluster.view(), C).steps[-1] != MoveMonitor(C)


def test_restart_has_no_undo_command() -> None:
    """The old NODE_IPS may lack a member, whose pod could then not start."""
    view = healthy(3, spares=1).view()
    plan = guarded.replace(view, C, D)
    undo = zip(plan.steps, rollback_commands(plan.steps, view), strict=True)
    assert ["kubectl" in text for step, text in undo if "roll pod" in step.title] == [False] * 6
