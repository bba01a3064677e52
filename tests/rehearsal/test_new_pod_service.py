"""A simulated run watches whether new pods get a network, and requires that after every ending."""

import math
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness import ClusterSpec, executors, scenario
from harness.cluster import Database, pod_network
from harness.cluster.client_history import Blockage, History, Obstacle, Write
from harness.cluster.names import CONTROLLER
from harness.errors import NothingToDo
from harness.procedures import guarded
from harness.procedures.request import PlanRequest
from harness.procedures.steps import Scale, Sleep
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.verdict import Oracle, Verdict
from harness.runbooks.execution.script_run import run_script
from harness.runner.evaluation import await_service
from harness.runner.explain.remedies import RESTORE_SERVICE_ON_EXIT

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(members=3, spares=1, versions=V1_17_6)
A, B, C, D = SPEC.node_names()
SCRIPT_CASE = Case(PlanRequest("script", "run", ""), SPEC)

SCALE = f"kubectl -n kube-system scale deployment {CONTROLLER} --replicas="
IN_EACH_POD = "for pod in $(kubectl -n kube-system get pod -l app=ovn-central -o name); do {}; done"
NORTHD = "kubectl -n kube-system exec $pod -c ovn-central -- ovn-appctl -t ovn-northd "
MAINTENANCES = {
    "controller": (f"{SCALE}0", f"{SCALE}3", "L4"),
    "northd": (IN_EACH_POD.format(f"{NORTHD}pause"), IN_EACH_POD.format(f"{NORTHD}resume"), "L1"),
}
"""The command that stops a component, the command that starts it, and the property that requires it."""


@pytest.fixture
def lab():
    with closing(executors.create("sim", SPEC)) as cluster:
        yield cluster


def run_lines(folder, lines, *faults, **options):
    path = folder / "maintenance.sh"
    path.write_text("\n".join(["#!/bin/bash", "set -eu", *lines, ""]))
    return run_script(path, SPEC, [PlannedFault.parse(fault) for fault in faults], **options)


@pytest.mark.parametrize("has_trap", [False, True])
@pytest.mark.parametrize("component", MAINTENANCES)
def test_script_that_gives_up_after_fault_must_restore_service(tmp_path, component, has_trap):
    stop, start, invariant = MAINTENANCES[component]
    health_check = f"kubectl -n kube-system wait --for=condition=Ready node/{D} --timeout=1s"
    lines = [f"start() {{ {start}; }}", "trap start EXIT" if has_trap else "", stop, "sleep 70", health_check, "start"]
    run = run_lines(tmp_path, lines, f"1:after:node-loss@{D}")
    summary = run.summary(SCRIPT_CASE)
    assert run.code
    assert summary.verdict is (Verdict.REFUSED if has_trap else Verdict.STUCK)
    assert summary.ends_without_service is not has_trap
    assert summary.new_pod_wait > 60
    if not has_trap:
        assert [violation.invariant for violation in summary.violations] == [invariant]
        assert run.blame.remedy == RESTORE_SERVICE_ON_EXIT


@pytest.mark.parametrize(
    ("seconds", "max_stall", "verdict"),
    [(45, None, Verdict.DONE), (45, 10, Verdict.DONE), (900, None, Verdict.STUCK), (900, 1000, Verdict.DONE)],
)
def test_script_may_stop_controller_only_within_limit(tmp_path, seconds, max_stall, verdict):
    run = run_lines(tmp_path, [f"{SCALE}0", f"sleep {seconds}", f"{SCALE}3"], max_stall=max_stall)
    summary = run.summary(SCRIPT_CASE)
    assert (summary.verdict, summary.ends_without_service) == (verdict, False)
    assert seconds - 2 < summary.new_pod_wait < seconds + 20
    assert max(summary.stalls) < 3


@pytest.mark.parametrize(("seconds", "verdict"), [(30, Verdict.DONE), (3600, Verdict.STUCK)])
def test_plan_may_stop_controller_only_within_limit(lab, seconds, verdict):
    plan = guarded.add(lab.view(), D)
    plan = replace(plan, steps=(Scale(CONTROLLER, 0), Sleep(seconds), Scale(CONTROLLER, 3), *plan.steps))
    summary = single_run.run(Case(PlanRequest("runbook", "add", D, given=plan), SPEC))
    assert (summary.verdict, summary.ends_without_service) == (verdict, False)
    assert [CONTROLLER in violation.text for violation in summary.violations] == [True] * (verdict is Verdict.STUCK)
    assert seconds - 2 < summary.new_pod_wait < seconds + 20
    assert max(summary.stalls) < 5


@pytest.mark.parametrize(("replicas", "verdict"), [(1, Verdict.REFUSED), (0, Verdict.STUCK)])
def test_plan_that_is_refused_after_change_must_leave_service(lab, replicas, verdict):
    def plan_again():
        raise NothingToDo("the change is complete")

    oracle, client = Oracle(Case(PlanRequest("guarded", "add", D), SPEC), lab), lab.client()
    client.start()
    lab.scale(CONTROLLER, replicas)
    lab.sleep(30)
    oracle.record_outcome("refused", "a check failed", 1)
    await_service(lab, client, oracle.before)
    assert oracle.verdict([], client.stop(), plan_again)[0] is verdict
    assert bool(oracle.unserved) is (verdict is Verdict.STUCK)


@pytest.mark.parametrize("lists_member", [True, False])
def test_watch_records_single_node_that_cannot_reach_sb(lab, lists_member):
    address = SPEC.address(A if lists_member else D)
    pod = next(pod for pod in lab.kube.pods.values() if pod.app == "ovs" and pod.node == C)
    pod.ovn_remote = f"tcp:[{address}]:6642"
    with scenario.observe(lab, settle=False) as observation:
        lab.sleep(200)
        lab.reconnect_agents(lab.view().node_ips)
        lab.sleep(10)
    outcome = observation.outcome
    blockages = [(blockage.obstacle, blockage.node) for blockage in outcome.history.blockages]
    assert blockages == ([] if lists_member else [(Obstacle.SB_NOT_LISTED, C)])
    assert [violation.invariant for violation in outcome.evaluate(None).violations] == ([] if lists_member else ["L4"])


@pytest.mark.parametrize(
    ("periods", "seconds"),
    [
        ([], 11),
        ([("", 25, 50)], 30),
        ([("", 32, 50)], 18),
        ([(A, 40, 60), (B, 55, 80)], 25),
        ([(A, 40, 60), ("", 55, 80)], 40),
        ([("", 70, math.inf)], 30),
    ],
)
def test_longest_wait_joins_only_outages_that_affect_same_pod(periods, seconds):
    """The databases acknowledge no write between 20 s and 31 s."""
    times = [*range(1, 21), *range(31, 101)]
    writes = tuple(Write(database, f"m{at}", at, at) for at in times for database in Database)
    blockages = tuple(Blockage(Obstacle.NO_SWITCH, node, start, end) for node, start, end in periods)
    assert pod_network.find_longest_wait(History(0, 100, writes, blockages=blockages)) == seconds
