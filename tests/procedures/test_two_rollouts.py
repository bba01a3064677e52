"""Request a different change after an interrupted one, so that the plan needs two rollouts.

The first rollout gives all pods the same NODE_IPS, and the second one removes the old node's address.
"""

from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness.cluster import DATABASES, Versions, health
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import RollNextPod, ScaleIn
from harness.runner import Runner
from harness.tape import Tape
from tests.support.truth.lab import Lab
from tests.support.truth.plan_executor import measure_damage, run_plan_commands

pytestmark = pytest.mark.slow

FIRST, SECOND, THIRD, SPARE = ClusterSpec(spares=1, versions=V1_17_6).node_names()
CHANGES = {
    "remove-then-replace": (("remove", FIRST), RollNextPod, 2, ("replace", THIRD, FIRST)),
    "replace-then-remove": (("replace", FIRST, SPARE), ScaleIn, 1, ("remove", SPARE)),
    "replace-then-remove-other": (("replace", FIRST, SPARE), ScaleIn, 1, ("remove", THIRD)),
}
"""The interrupted request, the type of its last step, how many such steps have run, and the next request."""


@pytest.mark.parametrize("method", ["commands", "apply"])
@pytest.mark.parametrize("minor", [pytest.param(20, marks=pytest.mark.slow), 25])
@pytest.mark.parametrize("change", CHANGES)
def test_plan_with_two_rollouts_finishes_and_keeps_quorum(change: str, minor: int, method: str) -> None:
    interrupted_request, step_type, count, request = CHANGES[change]
    lab = Lab(ClusterSpec(spares=1, versions=Versions((1, minor), "v1.12.28", "3.1")), Tape(), since=0.0)
    lab.sleep(40.0)
    interrupted = build_plan(PlanRequest("guarded", *interrupted_request, fewest_restarts=True), lab.view(), lab.files)
    numbers = [number for number, step in enumerate(interrupted.steps, 1) if isinstance(step, step_type)]
    Runner(lab, replace(interrupted, steps=interrupted.steps[: numbers[count - 1]])).run()
    lab.sleep(100.0)
    view = lab.view()
    plan = build_plan(PlanRequest("guarded", *request, fewest_restarts=True), view, lab.files)
    assert not plan.refusals

    if method == "commands":
        result = run_plan_commands(lab, plan, view)
        assert (result.broken, result.stopped) == ((), "")
    else:
        assert measure_damage(lab, Runner(lab, plan).run, old_address=plan.old.address) == ((), "")

    assert sum(isinstance(step, RollNextPod) for step in plan.steps) > lab.spec.members
    remaining = health.all_member_hosts(view) - {plan.old.address}
    assert [health.live_hosts(lab.view(), database) for database in DATABASES] == [remaining] * 2
