"""Simulated runs whose fault does more damage than without the change are never exempt."""

import json
import re
from dataclasses import dataclass, replace

import pytest

from ci.pinned import V1_15_39, V1_16_2, V1_17_6
from harness.cluster import CENTRAL, Database
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.gate.scripts import SCRIPT_REQUEST, Script
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.control_run import Controls
from harness.rehearsal.damage import DamageLevel
from harness.rehearsal.fault_damage import FaultDamage, measure_window
from harness.rehearsal.single_run import Verdict
from tests.support import step_lookup
from tests.support.cli import ovnswap
from tests.support.views import names_of

FIRST, SECOND, THIRD, SPARE = names_of(4)
SPEC = ClusterSpec(spares=1, versions=V1_17_6, leaders=(SECOND, SECOND))
REMOVE = Case(PlanRequest("guarded", "remove", THIRD), SPEC)
CONTROLS = Controls()


def rehearse(case, fault):
    return CONTROLS.judge(single_run.run(step_lookup.with_fault(case, fault)))


@dataclass(frozen=True)
class Elect(steps.Step):
    node: str
    heading = "elect {0.node}"

    def act(self, executor, view):
        while (leader := executor.view().leader(Database.NB)[0]) != self.node:
            executor.move_leadership(Database.NB, leader)
            executor.sleep(5)


@dataclass(frozen=True)
class ControlNorthd(steps.Step):
    command: str
    heading = "{0.command} every ovn-northd"

    def act(self, executor, view):
        for pod in view.pods_of(CENTRAL):
            executor.control_northd(pod.node, self.command)


@dataclass(frozen=True)
class Shrink(steps.Step):
    heading = "kick the third member"

    def act(self, executor, view):
        executor.label_node(THIRD, view.label[0], None)
        for database in Database:
            node, status = view.leader(database)
            executor.kick(database, node, status.entry_at(view.node(THIRD).address)[0].address)
        executor.sleep(10)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "fault", "damage"),
    [
        ((Elect(FIRST),), f"crash@{FIRST}", DamageLevel.STALL),
        ((ControlNorthd("pause"), steps.Sleep(1), ControlNorthd("resume")), "operator-dies", DamageLevel.LASTING_STALL),
        ((Shrink(),), f"node-loss@{FIRST}", DamageLevel.LASTING_QUORUM_LOSS),
        ((Elect(FIRST),), f"wipe@{FIRST}", DamageLevel.LOST_ROWS),
    ],
    ids=["stall", "lasting stall", "lasting quorum loss", "lost rows"],
)
def test_injected_bug_is_added_risk_or_failure(bug, fault, damage):
    plan = Plan("own", "look", None, None, (bug[0], steps.Sleep(15), *bug[1:], steps.Sleep(100)))
    case = Case(PlanRequest("own", "look", "", given=plan), SPEC, (PlannedFault.parse(f"2:before:{fault}"),), seed=3)
    run = CONTROLS.judge(single_run.run(case))
    assert run.damage is damage
    assert run.has_failed or FaultDamage.from_summary(run).is_added


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "damage"),
    [
        (f"from nb:before:wipe@{SECOND}", DamageLevel.LASTING_QUORUM_LOSS),
        (f"confirm addresses:before:node-loss@{SECOND}", DamageLevel.LASTING_QUORUM_LOSS),
    ],
)
def test_removal_to_two_members_passes_with_its_cost(fault, damage):
    run = rehearse(REMOVE, fault)
    assert (run.verdict, run.damage) == (Verdict.RISK, damage)
    assert not run.control.damage.is_lasting


@pytest.mark.slow
@pytest.mark.parametrize(
    ("versions", "step", "node", "damage"),
    [
        (V1_15_39, "check nb", SECOND, None),
        (V1_15_39, "check nb", FIRST, DamageLevel.LOST_ROWS),
        (V1_16_2, "confirm addresses", SECOND, DamageLevel.NONE),
    ],
    ids=["heals", "second cluster", "stale member"],
)
def test_wipe_is_exempt_if_it_does_same_damage_without_change(versions, step, node, damage):
    """The leader checker of v1.16.2 leaves the stale member in the cluster."""
    case = Case(PlanRequest("guarded", "add", SPARE), ClusterSpec(spares=1, versions=versions))
    run = rehearse(case, f"{step}:{'before' if step == 'check nb' else 'after'}:wipe@{node}")
    assert (run.verdict is Verdict.LAID, run.has_failed) == (damage is not None, False)
    assert damage is None or run.damage >= damage


@pytest.mark.slow
def test_team_procedure_with_guarded_steps_has_same_added_risk():
    plan = step_lookup.build_plan_of(REMOVE)
    case = replace(REMOVE, request=replace(REMOVE.request, procedure="team:remove", given=plan))
    assert rehearse(case, f"confirm addresses:before:node-loss@{SECOND}").verdict is Verdict.RISK


@pytest.mark.slow
def test_script_that_removes_before_it_adds_fails_after_node_loss(tmp_path):
    options = "--backend kube --context lab --yes"
    script = tmp_path / "swap.sh"
    script.write_text(
        f"#!/bin/bash\nset -e\novnswap apply remove {SECOND} {options}\novnswap apply add {SPARE} {options}\n"
    )
    changes = Script(script).run(Case(SCRIPT_REQUEST, ClusterSpec(spares=1, versions=V1_17_6))).changes
    addition = next(change.number for change in changes if change.line == 4)
    at = f"{addition}:before:node-loss@{THIRD}"
    result = ovnswap("rehearse", str(script), "--as-is", "--kube-ovn", "v1.17.6", "--at", at, "-o", "json")
    assert (result.exit_code, json.loads(result.stdout)["damage"]) == (ExitCode.FAILED, "lasting-quorum-loss")


def test_window_counts_each_instant_once_until_next_injection_point():
    times = {
        (1, Position.BEFORE): 0.0,
        (2, Position.BEFORE): 4.0,
        (2, Position.DURING): 4.0,
        (3, Position.BEFORE): 34.0,
    }
    assert measure_window([(2, Position.BEFORE), (2, Position.DURING)], times) == 30.0
    assert measure_window([(1, Position.BEFORE), (3, Position.BEFORE)], times) == 4.0


@pytest.mark.slow
def test_decision_names_steps_of_added_risk_and_separates_wait_from_write_stall():
    def describe(*arguments):
        return " ".join(ovnswap("rehearse", *arguments, "--faults", "node-loss", "--jobs", "1").stdout.split())

    assert re.search(r"of the change \(steps? \d", describe("remove", THIRD, "--runs", "8"))
    assert re.search(r"New pods wait 8\d\d s, although writes resume in \d\d? s", describe("add", SPARE, "--runs", "8"))
