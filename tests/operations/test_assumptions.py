"""Plans are refused before any change if the cluster does not meet their assumptions."""

import json
import shlex
from dataclasses import replace
from typing import Any

import pytest

from harness.cluster import CENTRAL
from harness.cluster.preflight import Check
from harness.errors import ExitCode
from harness.procedures.request import PlanRequest, build_plan
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow

OLD, SPARE = "kube-ovn-control-plane3", "kube-ovn-control-plane4"
REMOVE, ADD = PlanRequest("guarded", "remove", OLD), PlanRequest("guarded", "add", SPARE)
REPLACE = PlanRequest("guarded", "replace", OLD, SPARE)


def patch_central(operators: Operators, patch: dict[str, Any]) -> None:
    operators.lab.kube.store.patch("Deployment", "kube-system", CENTRAL, patch)


def set_strategy(operators: Operators, surge: int | str, unavailable: int | str) -> None:
    rolling = {"maxSurge": surge, "maxUnavailable": unavailable}
    patch_central(operators, {"spec": {"strategy": {"rollingUpdate": rolling}}})


def find_refusals(operators: Operators, plan_request: PlanRequest) -> tuple[Check, ...]:
    return build_plan(plan_request, operators.lab.view(), operators.lab.files).refusals


@pytest.mark.parametrize(
    ("plan_request", "surge", "unavailable"),
    [(REMOVE, 0, 2), (ADD, 0, 2), (REPLACE, "25%", "25%"), (ADD, 1, 1), (ADD, 0, "50%")],
)
def test_plan_is_refused_until_suggested_strategy_patch_is_applied(
    operators: Operators, plan_request: PlanRequest, surge: int | str, unavailable: int | str
) -> None:
    set_strategy(operators, surge, unavailable)
    [refusal] = find_refusals(operators, plan_request)
    assert refusal.id == "STRATEGY"
    patch_central(operators, json.loads(shlex.split(refusal.todo)[-1]))
    assert not find_refusals(operators, plan_request)


@pytest.mark.parametrize("procedure", ["guarded", "documented"])
def test_apply_changes_nothing_with_unsafe_strategy(operators: Operators, procedure: str) -> None:
    set_strategy(operators, 0, 2)
    result = operators.type("apply", "remove", OLD, "--procedure", procedure, "--yes", "--no-write-probe")
    assert result.exit_code == ExitCode.REFUSED
    assert len(operators.lab.view().labelled()) == 3


@pytest.mark.parametrize("plan_request", [ADD, REPLACE], ids=["add", "replace"])
@pytest.mark.parametrize("address", ["", "fd00::6", "172.18.0.9"], ids=["missing", "other family", "duplicate"])
def test_plan_is_refused_if_new_node_has_no_usable_address(
    operators: Operators, plan_request: PlanRequest, address: str
) -> None:
    view = operators.lab.view()
    *members, spare = view.nodes
    nodes = (*members, replace(spare, address=address), replace(spare, name="worker", address="172.18.0.9"))
    plan = build_plan(plan_request, replace(view, nodes=nodes), lambda _node: None)
    assert [check.id for check in plan.refusals] == ["ADDRESS"]
