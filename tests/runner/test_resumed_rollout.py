"""A run pauses the rollout that an installer starts after the run's last restart of ovn-central."""

from contextlib import suppress
from dataclasses import replace
from types import SimpleNamespace

import pytest

from ci.pinned import V1_16_2
from harness.cluster import CENTRAL
from harness.cluster.spec import ClusterSpec
from harness.errors import StepFailed
from harness.procedures import steps
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults.injection import FaultInjector
from harness.rehearsal.verdict import Verdict
from harness.runner.resumed_rollout import ResumedRolloutGuard
from tests.support.step_lookup import build_plan_of
from tests.support.views import healthy, names_of

HEALTHY = healthy(3, 1).view()
FIRST, SECOND, _, NEW = names_of(4)
RESUME = steps.ResumeRollout(CENTRAL)


@pytest.mark.parametrize(
    ("started", "addresses", "is_paused"),
    [
        ([RESUME], HEALTHY.node_ips[:2], True),
        ([RESUME, steps.SetEnv("DaemonSet", "ovs-ovn", "OVN_DB_IPS", ())], HEALTHY.node_ips[:2], True),
        ([RESUME], HEALTHY.node_ips, False),
        ([RESUME], (*HEALTHY.node_ips, "10.9.9.9"), False),
        ([], HEALTHY.node_ips[:2], False),
        ([RESUME, steps.PauseRollout(CENTRAL)], HEALTHY.node_ips[:2], False),
        ([RESUME, steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", ())], HEALTHY.node_ips[:2], False),
    ],
    ids=["dropped", "dropped later", "unchanged", "extended", "not resumed", "paused again", "set by the plan"],
)
def test_guard_pauses_and_stops_only_if_resumed_rollout_loses_member(started, addresses, is_paused) -> None:
    paused = []
    guard = ResumedRolloutGuard(SimpleNamespace(pause=paused.append))
    for step in started:
        guard.start_step(step, HEALTHY)
    view = healthy(3, 1).set_env(CENTRAL, "NODE_IPS", ",".join(addresses)).view()
    if is_paused:
        with pytest.raises(StepFailed):
            guard.check(view)
    else:
        guard.check(view)
    assert paused == ([CENTRAL] if is_paused else [])


@pytest.mark.parametrize("is_own_pause", [True, False])
def test_guard_leaves_rollout_to_other_operator_who_has_paused_it(is_own_pause: bool) -> None:
    paused = []
    guard = ResumedRolloutGuard(SimpleNamespace(pause=paused.append))
    guard.start_step(RESUME, HEALTHY)
    if not is_own_pause:
        guard.start_step(steps.Sleep(1), HEALTHY)
    guard.check(replace(HEALTHY, workloads=(replace(HEALTHY.workload(CENTRAL), paused=True),)))
    with suppress(StepFailed):
        guard.check(healthy(3, 1).set_env(CENTRAL, "NODE_IPS", HEALTHY.node_ips[0]).view())
    assert paused == ([CENTRAL] if is_own_pause else [])


def reinstall_before_last(request: PlanRequest, kind: type[steps.Step]) -> Case:
    case = Case(request, ClusterSpec(spares=1, versions=V1_16_2))
    number = max(number for number, step in enumerate(build_plan_of(case).steps, 1) if isinstance(step, kind))
    return replace(case, planned_faults=(PlannedFault(number, Position.BEFORE, "reinstall"),))


@pytest.mark.slow
@pytest.mark.essential
@pytest.mark.parametrize("delay", [0.0, 1.5], ids=["before first deletion", "after first deletion"])
@pytest.mark.parametrize(
    ("request_", "kind"),
    [
        (PlanRequest("guarded", "replace", SECOND, NEW), steps.RestartOutdated),
        (PlanRequest("guarded", "add", NEW), steps.AwaitInOrder),
    ],
    ids=["replace", "add"],
)
def test_pause_limits_quorum_loss_after_late_reinstall(monkeypatch, request_, kind, delay) -> None:
    revert = FaultInjector._revert

    def revert_between_polls(injector, *arguments):
        revert(injector, *arguments)
        injector._lab.sleep(delay)

    monkeypatch.setattr(FaultInjector, "_revert", revert_between_polls)
    case = reinstall_before_last(request_, kind)
    run = single_run.run(case)
    assert (run.verdict, run.ends[0], run.ends[-1]) == (Verdict.DONE, "stopped", "done")
    assert run.without <= (5 if delay else 0)  # A deletion that has already happened can cost quorum for one restart.

    monkeypatch.setattr(ResumedRolloutGuard, "check", lambda *_: None)
    assert single_run.run(case).without > 20
