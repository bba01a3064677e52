"""Tests of the measurement and the forecast of ovs-ovn restarts."""

from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from ci.pinned import V1_16_2
from harness import ClusterSpec, Fault, FaultKind, Plan, Tape, run, scenario
from harness.cluster import ClusterView
from harness.cluster.kube_objects import parse_pod
from harness.cluster.switches import RestartCounter, SwitchRestarts
from harness.executors.kube import list_cache
from harness.executors.sim.executor import SimulatedExecutor
from harness.export.plan_json import plan_data
from harness.procedures import guarded, steps
from harness.procedures.membership import PlanOptions
from harness.procedures.plan import Target
from harness.procedures.request import PlanRequest
from harness.procedures.switch_forecast import forecast_switch_restarts
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.durations import estimate_durations
from harness.report.plan_impact import format_workload_impact
from harness.report.plan_text import summary_lines
from tests.support.operations.backend_adapter import connect_kube_executor

SPEC = ClusterSpec(members=3, spares=2, versions=V1_16_2)
NODES = SPEC.node_names()
SET_ADDRESSES = steps.SetEnv("DaemonSet", "ovs-ovn", "OVN_DB_IPS", SPEC.addresses()[2::-1])
ROLLOUT = (SET_ADDRESSES, steps.RestartOutdated("ovs-ovn", 2))
DELETION = (SET_ADDRESSES, steps.DeletePods("ovs"), steps.Sleep(60))
ROLLED = SwitchRestarts(with_handover=5, max_concurrent=1)
DELETED = SwitchRestarts(without_handover=5, max_concurrent=5, skipped_handovers=5)
STRATEGIES = [
    {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}},
    {"rollingUpdate": {"maxSurge": 3, "maxUnavailable": 0}},
    {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}},
    {"type": "OnDelete", "rollingUpdate": None},
]


@pytest.fixture
def lab() -> Iterator[SimulatedExecutor]:
    with closing(SimulatedExecutor(SPEC)) as simulator:
        yield simulator


def build_plan(plan_steps: tuple[steps.Step, ...]) -> Plan:
    return Plan("custom", "repair", None, Target(NODES[0], SPEC.address(NODES[0])), plan_steps)


@pytest.mark.slow
@given(
    strategy=st.sampled_from(STRATEGIES),
    plan_steps=st.sampled_from([ROLLOUT, DELETION, (SET_ADDRESSES,), (steps.RestartRollout("DaemonSet", "ovs-ovn"),)]),
    has_dead_node=st.booleans(),
    seed=st.none() | st.integers(0, 1000),
)
@example(strategy=STRATEGIES[0], plan_steps=ROLLOUT, has_dead_node=True, seed=None)
@example(strategy=STRATEGIES[2], plan_steps=ROLLOUT, has_dead_node=True, seed=None)
@example(strategy=STRATEGIES[2], plan_steps=(SET_ADDRESSES,), has_dead_node=True, seed=None)
def test_measurement_matches_forecast_and_sampled_pods(
    strategy: dict, plan_steps: tuple[steps.Step, ...], has_dead_node: bool, seed: int | None
) -> None:
    with closing(SimulatedExecutor(SPEC, Tape(seed=seed))) as lab:
        lab.kube.store.patch("DaemonSet", SPEC.namespace, "ovs-ovn", {"spec": {"updateStrategy": strategy}})
        if has_dead_node:
            scenario.power_off(lab, NODES[-1])
        before, live, interrupted = lab.view(), set(NODES[:-1] if has_dead_node else NODES), set()

        def sample() -> None:
            serving = {pod.node for pod in lab.kube.owned_pods("ovs-ovn") if pod.ready and pod.active}
            interrupted.update(live - serving)
            lab.kube.clock.call_later(0.1, sample)

        sample()
        read = lab.watch_switches()
        run(lab, build_plan(plan_steps))
        lab.sleep(200)
        replaced = [pod for pod in before.pods_of("ovs") if pod.node in live and pod.name not in lab.kube.pods]
        assert read().without_handover == len(interrupted)
        assert read().with_handover == len(replaced) - len(interrupted)
        assert read() == forecast_switch_restarts(plan_steps, before).restarts


@pytest.mark.parametrize("delay", [0, 3, 20])
@pytest.mark.parametrize("downtime", [5, 90])
def test_reboot_during_rollout_is_not_counted_as_missing_handover(
    lab: SimulatedExecutor, delay: int, downtime: int
) -> None:
    read = lab.watch_switches()
    SET_ADDRESSES.act(lab, lab.view())
    lab.sleep(delay)
    assert lab.inject(Fault(FaultKind.NODE_DOWN, (NODES[0],)))
    lab.sleep(downtime)
    assert lab.inject(Fault(FaultKind.NODE_UP, (NODES[0],)))
    lab.sleep(200)
    assert read().without_handover == 0
    assert read().with_handover in (4, 5)


def test_scenario_assertion_fails_only_for_deleted_pods_or_missing_measurement(lab: SimulatedExecutor) -> None:
    rolled = scenario.swap(lab, build_plan(ROLLOUT))
    deleted = scenario.swap(lab, build_plan(DELETION))
    assert (rolled.switch_restarts, deleted.switch_restarts) == (ROLLED, DELETED)
    scenario.assert_flows_handed_over(rolled)
    for outcome in (deleted, replace(rolled, switch_restarts=None)):
        with pytest.raises(AssertionError):
            scenario.assert_flows_handed_over(outcome)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("deletes", "interval", "is_large", "expected"),
    [
        (False, 2, False, ROLLED),
        (True, 2, False, DELETED),
        (False, 120, False, None),
        (True, 120, False, None),
        (True, 2, True, None),
    ],
)
def test_kube_backend_counts_restarts_only_if_polls_show_them(
    lab: SimulatedExecutor,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    deletes: bool,
    interval: int,
    is_large: bool,
    expected: SwitchRestarts | None,
) -> None:
    if is_large:
        monkeypatch.setattr(list_cache, "MAX_UNCACHED_NODES", len(NODES) - 1)
    kube = connect_kube_executor(lab, tmp_path, monkeypatch)
    read = kube.watch_switches()
    assert read() is None
    SET_ADDRESSES.act(lab, kube.view())
    if deletes:
        lab.delete_pods("ovs")
    for _ in range(120 // interval):
        lab.sleep(interval)
        kube.view()
    assert read() == expected


@pytest.mark.slow
@pytest.mark.parametrize(
    ("plan_request", "faults", "handovers"),
    [
        (PlanRequest("guarded", "recover", "", gone=NODES[1:3]), (("node-loss", NODES[1]), ("node-loss", NODES[2])), 3),
        (PlanRequest("guarded", "recover", ""), (("wipe", NODES[1]), ("wipe", NODES[2])), 0),
        (PlanRequest("guarded", "repair", NODES[1]), (("wipe", NODES[1]),), 0),
    ],
)
def test_recovery_and_repair_skip_no_handover(plan_request: PlanRequest, faults: tuple, handovers: int) -> None:
    summary = single_run.run(Case(plan_request, replace(SPEC, begin=faults)))
    assert summary.verdict is single_run.Verdict.DONE
    assert (summary.switch_restarts.with_handover, summary.switch_restarts.without_handover) == (handovers, 0)


@pytest.mark.parametrize(("deadline", "expected"), [(43, SwitchRestarts(1, 0, 1)), (40, None)])
def test_poll_counts_handover_only_if_new_pod_predates_deletion(
    lab: SimulatedExecutor, deadline: int, expected: SwitchRestarts | None
) -> None:
    view, counter = lab.view(), RestartCounter()
    old = view.pods_of("ovs")[0]
    item = lab.kube.pods[old.name].item
    deletion = {"deletionTimestamp": f"2026-01-01T00:00:{deadline}Z", "deletionGracePeriodSeconds": 30}
    creation = {"name": "new", "creationTimestamp": "2026-01-01T00:00:10Z"}
    pods = [parse_pod({**item, "metadata": item["metadata"] | meta}, "openvswitch", 0) for meta in (deletion, creation)]
    counter.record_poll(view.nodes, [old], view.workloads)
    counter.record_poll(view.nodes, pods, view.workloads)
    assert counter.read() == expected


def resize_daemonset(view: ClusterView, nodes: int, **fields: object) -> ClusterView:
    counts = dict.fromkeys(("replicas", "current", "updated", "ready", "available"), nodes)
    workloads = (replace(item, **counts | fields) if item.name == "ovs-ovn" else item for item in view.workloads)
    return replace(view, workloads=tuple(workloads))


@pytest.mark.parametrize(("strategy", "counts"), [("RollingUpdate", [2000, 0, 1]), ("OnDelete", [0, 2000, 40])])
def test_plan_shows_restarts_of_all_nodes_in_large_cluster(
    lab: SimulatedExecutor, strategy: str, counts: list[int]
) -> None:
    view = resize_daemonset(lab.view(), 2000, strategy=strategy)
    plan = guarded.replace(view, NODES[2], NODES[3])
    rows = plan.forecast(view)
    data = plan_data(plan, rows, view, "", ())["switchRestarts"]
    assert [data["withHandover"], data["withoutHandover"], data["maxConcurrent"]] == counts
    for lines in (summary_lines(plan, rows, estimate_durations(plan, view)), format_workload_impact(plan, view)):
        line = next(line for line in map(str, lines) if line.startswith("ovs-ovn:"))
        assert [int(word) for word in line.split() if word.isdigit()] == counts


def test_forecast_counts_only_remaining_pods_of_started_rollout(lab: SimulatedExecutor) -> None:
    view = resize_daemonset(lab.view(), 2000, updated=1500, env={"OVN_DB_IPS": SET_ADDRESSES.value})
    assert forecast_switch_restarts(ROLLOUT, view).restarts == SwitchRestarts(with_handover=500, max_concurrent=1)


def test_deferred_restart_has_no_restarts_in_forecast_or_run(lab: SimulatedExecutor) -> None:
    plan = guarded.replace(lab.view(), NODES[2], NODES[3], PlanOptions(defer_ovs_restart=True))
    assert forecast_switch_restarts(plan.steps, lab.view()).restarts == SwitchRestarts()
    assert scenario.swap(lab, plan).switch_restarts == SwitchRestarts()


def test_forecast_is_unknown_for_custom_step(lab: SimulatedExecutor) -> None:
    @dataclass(frozen=True)
    class CustomDeletion(steps.DeletePods):
        pass

    assert forecast_switch_restarts([CustomDeletion("other")], lab.view()).restarts is None
