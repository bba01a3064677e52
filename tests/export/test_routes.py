"""A small sample of the comparison of routes, and a comparison of the built-in shell with a real one."""

import shlex
from contextlib import closing
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.export.script import render_script
from harness.procedures.request import PlanRequest, build_plan
from harness.runbooks.execution.exports.shell import ExportShell
from harness.tape import Tape
from tests.support.cli import OLD_NODE, ovnswap
from tests.support.truth import plan_script, routes
from tests.support.truth.lab import Lab

pytestmark = pytest.mark.slow

FAULT_FREE, FULL_DISK, *OTHER_FAULTS = routes.generate_scenarios(faults=5, schedules=1)


@pytest.mark.parametrize("route", routes.ROUTES)
def test_route_stops_after_full_disk_without_losing_rows(route: str) -> None:
    damage = routes.measure(route, FULL_DISK)
    assert damage.stopped
    assert not damage.lost_rows


@pytest.mark.sampled("routes", 5)
@pytest.mark.parametrize("scenario", [FAULT_FREE, *OTHER_FAULTS], ids=lambda scenario: scenario.fault or "no fault")
@pytest.mark.parametrize("route", routes.ROUTES)
def test_route_does_no_damage(route: str, scenario: routes.Scenario) -> None:
    damage = routes.measure(route, scenario)
    assert routes.is_acceptable(scenario, damage), damage


def test_measurement_detects_lost_rows_and_lost_quorum(monkeypatch: pytest.MonkeyPatch) -> None:
    def wipe_members(lab: Lab, *_: object) -> str:
        lab.sleep(10.0)
        for kind in (FaultKind.WIPE, FaultKind.CRASH):
            lab.inject(Fault(kind, tuple(routes.MEMBERS)))
        return ""

    monkeypatch.setitem(routes.ROUTES, "apply", wipe_members)
    damage = routes.measure("apply", FAULT_FREE)
    assert damage.lost_rows
    assert damage.has_lost_quorum
    assert f"| {damage.lost_rows} in 1 runs | 1 runs |" in routes.format_table([("apply", FAULT_FREE, damage)])[-1]


def test_script_makes_same_changes_in_built_in_shell_as_in_real_shell(tmp_path: Path, monkeypatch) -> None:
    with closing(Lab(ClusterSpec(versions=V1_17_6), Tape(seed=None))) as lab:
        view = lab.view()
        plan = build_plan(PlanRequest("guarded", "remove", OLD_NODE), view, lab.files)
        real = plan_script.run(lab, render_script(plan, plan.forecast(view), view), tmp_path).calls
    built_in, kubectl = list[list[str]](), ExportShell._kubectl

    async def record(shell: ExportShell, call) -> int:
        built_in.append(call.words)
        return await kubectl(shell, call)

    monkeypatch.setattr(ExportShell, "_kubectl", record)
    assert ovnswap("rehearse", str(tmp_path / "plan.sh"), "--no-faults").exit_code == 0
    assert list_changes(built_in) == list_changes(real)
    assert len(list_changes(real)) > 10


def list_changes(calls: list[list[str]]) -> list[str]:
    """Return the kubectl calls that change the membership or a workload, without the names of pods."""
    verbs = {"label", "scale", "set", "patch", "pause", "resume", "cluster/kick"}
    return [
        shlex.join(word for word in call if not word.startswith("ovn-central-")) for call in calls if verbs & {*call}
    ]
