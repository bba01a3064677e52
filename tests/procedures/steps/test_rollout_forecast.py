"""Forecasts follow what a step does to ovn-central's Deployment, and ignore the flags that its author sets."""

from dataclasses import replace

import pytest

from harness.cluster import CENTRAL, DATABASES, ClusterView
from harness.procedures import steps
from harness.procedures.phases import assign_phases
from harness.procedures.plan import Plan
from harness.procedures.steps import PlanPhase, Step
from tests.support.views import healthy, names_of

A, B, C, D = (f"172.18.0.{octet}" for octet in range(3, 7))
PAUSE, WAIT = steps.PauseRollout(CENTRAL), steps.RolloutStatus("Deployment", CENTRAL)
KICK_C = tuple(steps.Remove(database, C) for database in DATABASES)


def set_node_ips(*addresses: str) -> Step:
    return steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", addresses)


def forecast_last(view: ClusterView, *plan_steps: Step) -> tuple[int, int]:
    """Return the failures that nb tolerates during and after the last step."""
    row = Plan("ours:remove", "remove", None, None, plan_steps).forecast(view)[-1]
    return row.during["nb"], row.after["nb"]


CASES = {
    "new value": ((set_node_ips(B, A, C),), (0, 1)),
    "same value": ((set_node_ips(A, B, C),), (1, 1)),
    "value set twice": ((set_node_ips(B, A, C), WAIT, set_node_ips(B, A, C)), (1, 1)),
    "other variable": ((steps.SetEnv("Deployment", CENTRAL, "PEERS", (D,)),), (0, 1)),
    "other workload": ((steps.SetEnv("Deployment", steps.CONTROLLER, "OVN_DB_IPS", (A, B)),), (1, 1)),
    "paused": ((PAUSE, set_node_ips(B, A, C)), (1, 1)),
    "other workload paused": ((steps.PauseRollout(steps.CONTROLLER), set_node_ips(B, A, C)), (0, 1)),
    "resumed": ((PAUSE, steps.ResumeRollout(CENTRAL), set_node_ips(B, A, C)), (0, 1)),
    "after kick": ((*KICK_C, set_node_ips(A, B)), (-1, 0)),
    "wait without rollout": ((WAIT,), (1, 1)),
    "wait during rollout": ((set_node_ips(B, A, C), WAIT), (0, 1)),
    "wait after rollout": ((set_node_ips(B, A, C), WAIT, WAIT), (1, 1)),
    "wait while paused": ((PAUSE, set_node_ips(B, A, C), WAIT), (1, 1)),
    "unlisted member stops": ((set_node_ips(A, B), WAIT), (0, 0)),
    "restart": ((steps.RestartRollout("Deployment", CENTRAL),), (0, 1)),
    "restart of client": ((steps.RestartRollout("Deployment", steps.CONTROLLER),), (1, 1)),
    "delete all pods": ((steps.DeletePods(CENTRAL),), (-2, 1)),
    "delete other pods": ((steps.DeletePods("ovs"),), (1, 1)),
    "restart two outdated pods": ((PAUSE, set_node_ips(B, A, C), steps.RestartOutdated(CENTRAL, 2)), (-1, 1)),
    "scale down": ((steps.Scale(CENTRAL, 1),), (-1, -1)),
    "scale down and up": ((steps.Scale(CENTRAL, 1), steps.Scale(CENTRAL, 3)), (-1, 1)),
    "scale after kick": ((*KICK_C, steps.Scale(CENTRAL, 2)), (0, 0)),
    "scale client": ((steps.Scale(steps.CONTROLLER, 0),), (1, 1)),
    "last roll without leaver": ((PAUSE, set_node_ips(A, B), steps.RollNextPod(3, 3)), (0, 0)),
    "unlisted newcomer": ((*KICK_C, PAUSE, steps.RollNextPod(1, 3, newcomer=D)), (-1, 0)),
}


@pytest.mark.parametrize("flag", [False, True])
@pytest.mark.parametrize("case", CASES)
def test_forecast_follows_effect_of_steps_regardless_of_flag(case: str, flag: bool) -> None:
    plan_steps, expected = CASES[case]
    flagged = [replace(s, restarts_members=flag) if hasattr(s, "restarts_members") else s for s in plan_steps]
    assert forecast_last(healthy(3).view(), *flagged) == expected


def test_forecast_starts_from_state_of_deployment() -> None:
    paused, hasty = (healthy(3).put_workload(CENTRAL, **state) for state in ({"paused": True}, {"max_unavailable": 2}))
    assert forecast_last(paused.view(), set_node_ips(B, A, C)) == (1, 1)
    assert forecast_last(hasty.view(), set_node_ips(B, A, C)) == (-1, 1)
    assert forecast_last(healthy(3).set_env(CENTRAL, "NODE_IPS", f"{B},{A},{C}").view(), WAIT) == (0, 1)


def test_forecast_does_not_revive_dead_member_that_node_ips_lists() -> None:
    assert forecast_last(healthy(3).kill(names_of(3)[2]).view(), set_node_ips(B, A, C)) == (-1, 0)


def test_forecast_assumes_that_scaling_stops_unlabeled_member() -> None:
    view = healthy(3).view()
    unlabel = steps.Unlabel(names_of(3)[0], view.label[0])
    kicks = [steps.Remove(database, A) for database in DATABASES]
    assert forecast_last(view, unlabel, steps.Scale(CENTRAL, 2), *kicks) == (0, 0)


@pytest.mark.parametrize("flag", [False, True])
@pytest.mark.parametrize(("minor", "expected"), [(20, (0, 1)), (30, (1, 1))])
def test_forecast_of_keep_pod_for_last_depends_on_kubernetes(minor: int, expected: tuple[int, int], flag: bool) -> None:
    view = healthy(3).kubernetes(1, minor).view()
    assert forecast_last(view, steps.KeepPodForLast(names_of(3)[2], flag)) == expected


def test_only_unpaused_rollout_belongs_to_roll_phase() -> None:
    assert assign_phases([set_node_ips(A, B), WAIT]) == (PlanPhase.ROLL, PlanPhase.ROLL)
    assert PlanPhase.ROLL not in assign_phases([PAUSE, replace(set_node_ips(A, B), restarts_members=True)])
