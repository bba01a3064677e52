"""Tests that no route calls a step safe while an election could stall sb or make a leader delete its database."""

from contextlib import closing
from dataclasses import replace

import pytest

from harness.cluster import CENTRAL, DATABASES, ClusterView, Versions, health
from harness.cluster.spec import ClusterSpec
from harness.errors import Interrupted, StoppedSafe
from harness.executors.sim.executor import SimulatedExecutor
from harness.export.markdown import render_runbook
from harness.export.plan_json import plan_data
from harness.export.script import render_script
from harness.operations.stop_control import RunControl, StopConditions
from harness.procedures import steps
from harness.procedures.plan import Plan, Target
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.safe_points import ListHazard, find_list_hazard
from harness.rehearsal.durations import UNKNOWN_DURATIONS
from harness.report.plan_text import format_ranges, summary_lines
from harness.runner import Progress, Runner

OLD, NEW = "kube-ovn-control-plane2", "kube-ovn-control-plane4"
DELETING_RELEASE = "v1.16.0"
"""A release on which the new node has to join before the other pods list it."""


def create_lab(release: str = DELETING_RELEASE) -> closing[SimulatedExecutor]:
    return closing(SimulatedExecutor(ClusterSpec(members=3, spares=1, versions=Versions((1, 33), release, "3.5.4"))))


def create_plan(cluster: SimulatedExecutor, verb: str) -> Plan:
    request = PlanRequest("guarded", verb, NEW if verb == "add" else OLD, NEW if verb == "replace" else "")
    return build_plan(request, cluster.view(), cluster.files)


def find_window(plan: Plan, view: ClusterView) -> list[int]:
    return [number for number, row in enumerate(plan.forecast(view), start=1) if row.hazard]


def has_unlisted_voter(view: ClusterView) -> bool:
    voters = {host for db in DATABASES for host in health.live_hosts(view, db) if host in health.member_hosts(view, db)}
    pods = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.ready]
    return any(voter not in pod.env["NODE_IPS"].split(",") for pod in pods for voter in voters)


def assert_window_matches_run(cluster: SimulatedExecutor, plan: Plan) -> list[int]:
    forecast, observed = find_window(plan, cluster.view()), []

    def record(progress: Progress) -> None:
        if progress.kind in ("done", "skipped") and has_unlisted_voter(cluster.view()):
            observed.append(progress.number)

    Runner(cluster, plan, watch=record).run()
    assert forecast == observed
    return observed


@pytest.mark.slow
@pytest.mark.parametrize("release", [DELETING_RELEASE, "v1.14.9"])
@pytest.mark.parametrize("verb", ["add", "remove", "replace"])
def test_forecast_has_hazard_exactly_while_pod_lacks_voter(verb: str, release: str) -> None:
    with create_lab(release) as cluster:
        window = assert_window_matches_run(cluster, create_plan(cluster, verb))
    assert window or release != DELETING_RELEASE


@pytest.mark.slow
@pytest.mark.parametrize("is_rollback", [False, True])
def test_plan_that_starts_with_unlisted_voter_is_unsafe_until_pods_list_it(is_rollback: bool) -> None:
    with create_lab() as cluster:
        first = create_plan(cluster, "add")
        Runner(cluster, replace(first, steps=first.steps[: find_window(first, cluster.view())[0]])).run()
        request = PlanRequest("guarded", "remove" if is_rollback else "add", NEW)
        plan = build_plan(request, view := cluster.view(), cluster.files)
        assert not plan.is_safe_to_leave(view)
        assert not plan.find_safe_points(view)[0]
        assert assert_window_matches_run(cluster, plan)[0] == 1


def test_until_continues_to_first_step_after_which_pods_list_every_voter() -> None:
    with create_lab() as cluster:
        plan = create_plan(cluster, "add")
        window = find_window(plan, cluster.view())
        control = RunControl(plan, StopConditions(until=str(window[0])), lambda _text: None)
        with pytest.raises(StoppedSafe, match=f"stopped after step {window[-1] + 1} of") as stop:
            Runner(cluster, plan, control=control).run()
        assert stop.value.why == "the cluster is at a safe point"
        assert not has_unlisted_voter(cluster.view())


@pytest.mark.parametrize("is_in_window", [True, False])
def test_interrupt_between_steps_reports_whether_pod_lacks_voter(is_in_window: bool) -> None:
    with create_lab() as cluster:
        plan = create_plan(cluster, "add")
        first = find_window(plan, cluster.view())[0]

        def interrupt(progress: Progress) -> None:
            if progress.kind == "started" and progress.number == (first + 1 if is_in_window else first):
                raise KeyboardInterrupt

        with pytest.raises(Interrupted) as stop:
            Runner(cluster, plan, watch=interrupt).run()
    assert stop.value.why == (f"this is not a safe point: {ListHazard.UNLISTED_VOTER.value}" if is_in_window else "")


def test_every_format_marks_steps_with_unlisted_voter() -> None:
    with create_lab() as cluster:
        plan, view = create_plan(cluster, "add"), cluster.view()
    rows, window = plan.forecast(view), find_window(plan, view)
    sentence = f"do not stop after steps {format_ranges(window)}: a pod's NODE_IPS lacks a voter"
    summary = " ".join(" ".join(map(str, summary_lines(plan, rows, UNKNOWN_DURATIONS))).split())
    assert sentence in summary
    assert f"safe to stop after any step except {format_ranges(window)} " in summary
    assert sentence in render_runbook(plan, rows, view)
    script = render_script(plan, rows, view)
    assert sentence in script
    assert f"unsafe=' {' '.join(map(str, [*window, window[-1] + 1]))} '" in script
    assert [row["number"] for row in plan_data(plan, rows, view, "", ())["forecast"] if not row["safePoint"]] == window


def test_join_is_forecast_at_step_that_starts_pod_instead_of_step_that_awaits_it() -> None:
    with create_lab("v1.14.9") as cluster:
        view = cluster.view()
    address = view.node(NEW).address
    join = (steps.Label(NEW, *view.label), steps.Scale(CENTRAL, 4), steps.AwaitVoter(NEW, address))
    assert find_window(Plan("ours:add", "add", None, Target(NEW, address), join), view) == [2, 3]


@pytest.mark.parametrize(
    ("release", "hazard"), [(DELETING_RELEASE, ListHazard.LONG_LIST), ("", ListHazard.LONG_LIST), ("v1.14.9", None)]
)
def test_kick_before_list_update_is_unsafe_only_if_leader_may_delete_database(
    release: str, hazard: ListHazard | None
) -> None:
    with create_lab(release or "v1.14.9") as cluster:
        view = cluster.view()
    view = replace(view, versions=replace(view.versions, kube_ovn=release))
    old = Target(OLD, view.node(OLD).address)
    plan = Plan("ours:remove", "remove", old, None, tuple(steps.Remove(db, old.address) for db in DATABASES))
    assert find_list_hazard(view) is None
    last = plan.forecast(view)[-1]
    assert (last.hazard, last.is_safe_point) == (hazard, hazard is None)
