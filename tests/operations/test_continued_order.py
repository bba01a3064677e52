"""Tests that a plan which is built at any stop of a run has the remaining order of that run's own plan."""

from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace

import pytest

from harness.cluster import Versions
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures import steps
from harness.procedures.planning.change_notes import KICK_FIRST_DRAWBACK
from harness.procedures.request import PlanRequest, build_plan
from harness.runner import Progress, Runner
from tests.support.views import names_of

pytestmark = pytest.mark.slow

RELEASES = {
    "recent": Versions((1, 34), "v1.16.2", "3.5"),
    "no-deletion-cost": Versions((1, 20), "v1.13.15", "3.1"),
    "leader-deletes-database": Versions((1, 34), "v1.16.1", "3.5"),
    "both": Versions((1, 20), "v1.15.10", "3.5"),
}
"""One release for each combination of the two differences that affect the order."""

VERBS = ("add", "remove", "replace")


def build_requests(verb: str, members: int) -> tuple[PlanRequest, PlanRequest]:
    """Return the request for ``verb`` and the request that reverses it."""
    _, member, *_, spare = names_of(members + 1)
    if verb == "replace":
        return PlanRequest("guarded", verb, member, spare), PlanRequest("guarded", verb, spare, member)
    if verb == "add":
        return PlanRequest("guarded", verb, spare), PlanRequest("guarded", "remove", spare)
    return PlanRequest("guarded", verb, member), PlanRequest("guarded", "add", member)


def list_order(plan_steps: Sequence[steps.Step]) -> list[str]:
    """Return the titles of the steps that change the members, the pods or their NODE_IPS."""
    ordered = (steps.Label, steps.Scale, steps.ScaleIn, steps.MakeRoom, steps.RollNextPod, steps.Remove)
    return [step.title for step in plan_steps if isinstance(step, ordered)]


def restarts_with_both_nodes(step: steps.Step) -> bool:
    return isinstance(step, steps.RollNextPod) and bool(step.apart)


def run_and_compare_orders(lab: SimulatedExecutor, request: PlanRequest) -> list[str]:
    """Run the plan for ``request``, and plan again before each step. Return the differences between the plans."""
    plan = build_plan(request, lab.view(), lab.files)
    differences: list[str] = []
    stops: list[int] = []

    def compare(progress: Progress) -> None:
        remaining = plan.steps[progress.number - 1 :]
        if progress.kind != "started" or not list_order(remaining):
            return
        stops.append(progress.number)
        continued = build_plan(request, lab.view(), lab.files)
        stop = f"before step {progress.number} ({progress.step.title})"
        if list_order(continued.steps) != list_order(remaining):
            differences.append(f"{stop}: {list_order(continued.steps)} instead of {list_order(remaining)}")
        # Three voters tolerate as many failures as four, and five as many as six.
        blames_tolerance = any(KICK_FIRST_DRAWBACK in note for note in continued.notes)
        if blames_tolerance != (lab.spec.members == 4 and any(map(restarts_with_both_nodes, continued.steps))):
            differences.append(f"{stop}: wrong notes {continued.notes}")

    Runner(lab, plan, watch=compare).run()
    assert len(stops) >= len(list_order(plan.steps))
    return differences


@pytest.mark.essential
@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.parametrize("members", [3, 4, 5])
@pytest.mark.parametrize("verb", VERBS)
def test_continued_plan_keeps_order_at_every_stop(verb: str, members: int, release: str) -> None:
    with closing(SimulatedExecutor(ClusterSpec(members, spares=1, versions=RELEASES[release]))) as lab:
        differences = run_and_compare_orders(lab, build_requests(verb, members)[0])
    assert not differences, "\n".join(differences)


@pytest.mark.sampled("continued rollbacks", 6)
@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.parametrize("members", [3, 5])
@pytest.mark.parametrize("verb", VERBS)
def test_continued_rollback_keeps_order_at_every_stop(verb: str, members: int, release: str) -> None:
    """The change is rolled back after each step that affects the order, and each rollback is checked at every stop."""
    spec = ClusterSpec(members, spares=1, versions=RELEASES[release])
    request, reverse = build_requests(verb, members)
    with closing(SimulatedExecutor(spec)) as lab:
        plan = build_plan(request, lab.view(), lab.files)
    differences = []
    rollbacks = 0
    for number, step in enumerate(plan.steps, start=1):
        if not list_order([step]):
            continue
        with closing(SimulatedExecutor(spec)) as lab:
            Runner(lab, replace(plan, steps=plan.steps[:number])).run()
            # While the old member is down or in one database only, a rollback first continues to a later step.
            if build_plan(reverse, lab.view(), lab.files).refusals:
                continue
            rollbacks += 1
            differences += [f"after {step.title}, {line}" for line in run_and_compare_orders(lab, reverse)]
    assert rollbacks >= len(list_order(plan.steps)) - 2
    assert not differences, "\n".join(differences)
