"""A run stops promptly if another tool removes a leader from OVN_DB_IPS, and its reports state that stall."""

from contextlib import closing
from dataclasses import dataclass, replace

import pytest

from ci.pinned import V1_16_2
from harness.cluster import ClusterView, Database, Versions
from harness.cluster.runs.events import EventKind
from harness.cluster.spec import ClusterSpec
from harness.errors import Inconclusive, Interrupted, StepFailed
from harness.executor import Executor
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest
from harness.procedures.steps import SetEnv, Step
from harness.procedures.steps.leadership import find_leader_hosts
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.replay import replay_case
from harness.rehearsal.single_run import Verdict
from harness.runner import Runner
from harness.runner.resumed_rollout import ResumedRolloutGuard
from harness.runner.unlisted_leader import RevertGuard, UnlistedLeaderLog
from tests.support.views import healthy

CONTROLLER = "kube-ovn-controller"
HEALTHY = healthy(3, 1).view()
LEADER = find_leader_hosts(HEALTHY)[Database.NB]
FOLLOWER = next(host for host in HEALTHY.node_ips if host not in find_leader_hosts(HEALTHY).values())
OLD, NEW = "kube-ovn-control-plane2", "kube-ovn-control-plane4"


def build_view_without(host: str, workload: str = CONTROLLER) -> ClusterView:
    listed = ",".join(address for address in HEALTHY.node_ips if address != host)
    return healthy(3, 1).set_env(workload, "OVN_DB_IPS", listed).view()


def check_views(guard: RevertGuard, *views: ClusterView) -> bool:
    """Return whether ``guard`` stops the run at one of ``views``."""
    try:
        for view in views:
            guard.observe(view)
            guard.check(view)
    except StepFailed:
        return True
    return False


@pytest.mark.parametrize(
    ("host", "workload", "stops"),
    [(LEADER, CONTROLLER, True), (FOLLOWER, CONTROLLER, False), (LEADER, "ovs-ovn", False)],
)
def test_guard_stops_only_if_write_client_loses_leader(host: str, workload: str, stops: bool) -> None:
    assert check_views(RevertGuard(), HEALTHY, build_view_without(host, workload)) == stops


def test_guard_ignores_list_that_was_incomplete_at_start() -> None:
    assert not check_views(RevertGuard(), build_view_without(LEADER), build_view_without(LEADER), HEALTHY)


def test_guard_ignores_change_by_own_step() -> None:
    guard = RevertGuard()
    guard.observe(HEALTHY)
    guard.start_step(SetEnv("Deployment", CONTROLLER, "OVN_DB_IPS", (FOLLOWER,)))
    assert not check_views(guard, build_view_without(LEADER))


def test_log_records_only_periods_without_listed_leader() -> None:
    log, blocked = UnlistedLeaderLog(), build_view_without(LEADER)
    for at, view in enumerate((HEALTHY, blocked, blocked, HEALTHY, build_view_without(FOLLOWER), blocked)):
        log.observe(replace(view, at=10.0 * at))
    assert [(period.start, period.end) for period in log.periods] == [(10.0, 30.0), (50.0, 50.0)]
    assert CONTROLLER in log.periods[0].problem


@pytest.mark.slow
@pytest.mark.parametrize(
    ("request_", "fault"),
    [
        (PlanRequest("guarded", "replace", OLD, NEW), "24:before:reinstall"),  # The step waits for a rollout.
        (PlanRequest("guarded", "replace", OLD, NEW), "16:before:helm"),  # The step would end as inconclusive.
        (PlanRequest("guarded", "add", NEW), "14:before:helm"),  # The new node is elected after the step has failed.
    ],
)
@pytest.mark.usefixtures("leaders_stay_on_first_member")
def test_revert_does_not_stall_writes_until_timeout(request_: PlanRequest, fault: str, monkeypatch) -> None:
    monkeypatch.setattr(ResumedRolloutGuard, "check", lambda *_: None)  # That guard would stop the run first.
    spec = ClusterSpec(members=3, spares=1, versions=Versions((1, 36), "v1.16.2", "3.5.4"))
    run = replay_case(Case(replace(request_, fewest_restarts=True), spec, planned_faults=(PlannedFault.parse(fault),)))
    assert (run.verdict, run.ends[0]) == (Verdict.DONE, "stopped")
    assert max(run.stalls) < 45
    assert not run.stalls_until_rerun
    assert any(event.kind is EventKind.LEADER_UNLISTED for event in run.story)
    assert "--reconcile" in [event.text for event in run.story if event.text.startswith("the operator ")][-1]


@pytest.mark.slow
@pytest.mark.parametrize("error", [Inconclusive("x"), Interrupted("x"), ValueError("x")], ids=repr)
@pytest.mark.parametrize("is_leader_unlisted", [True, False])
def test_run_moves_unlisted_leader_after_any_error(error: Exception, is_leader_unlisted: bool) -> None:
    with closing(SimulatedExecutor(ClusterSpec(spares=1, versions=V1_16_2))) as lab:
        leaders = find_leader_hosts(view := lab.view())
        dropped = next(host for host in view.node_ips if (host == leaders[Database.NB]) == is_leader_unlisted)

        @dataclass(frozen=True)
        class _FailAfterRevert(Step):
            def act(self, executor: Executor, view: ClusterView) -> None:
                listed = ",".join(host for host in view.node_ips if host != dropped)
                lab.set_env("Deployment", CONTROLLER, "OVN_DB_IPS", listed)
                lab.sleep(60)
                raise error

        with pytest.raises(type(error)):
            Runner(lab, Plan("guarded", "remove", None, None, (_FailAfterRevert(),))).run()
        assert dropped not in find_leader_hosts(lab.view()).values()
        assert (find_leader_hosts(lab.view()) != leaders) == is_leader_unlisted
