"""On a real cluster, an unsafe plan of a user does not start, but a change that has started can be finished."""

import json
from pathlib import Path

import pytest

from harness import Callbacks, ClusterRef, ExitCode, RunSettings, apply_change
from harness.cli.options.procedure import bind_procedure
from harness.cluster import health
from harness.procedures.request import PlanRequest, build_plan
from tests.support.operations.operators import Operators
from tests.support.user_procedures import MODULE

pytestmark = pytest.mark.slow

OLD = "kube-ovn-control-plane2"
UNSAFE = f"{MODULE}:remove_and_restart_on_resume"


def count_members(operators: Operators) -> int:
    return len(health.all_member_hosts(operators.lab.view()))


def test_apply_change_refuses_saved_plan_that_fails_simulation(
    operators: Operators, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(operators.state))
    request = bind_procedure(PlanRequest(f"{MODULE}:remove_from_nb_only", "remove", OLD))
    plan = build_plan(request, operators.lab.view(), operators.lab.files)
    cluster = ClusterRef("lab", operators.uid, tmp_path / "config")
    result = apply_change(cluster, plan, Callbacks(confirm=lambda _proposal: True), RunSettings(no_writes=True))
    assert result.exit_code == ExitCode.REFUSED
    assert [check.id for check in result.outcome.plan.refusals] == ["SIMULATION"]
    assert count_members(operators) == 3


@pytest.mark.parametrize("command", [("resume", "--procedure", UNSAFE), ("apply", UNSAFE, OLD)], ids=lambda c: c[0])
def test_started_change_is_finished_despite_forecast(operators: Operators, command: tuple[str, ...]) -> None:
    operators.killed_at("from sb", "apply", UNSAFE, OLD, "--yes")
    report = json.loads(operators.type(*command, "--yes", "-o", "json").stdout)
    assert ("Q-PLAN", "warn") in [(check["id"], check["verdict"]) for check in report["plan"]["checks"]]
    assert report["error"] is None
    assert count_members(operators) == 2
