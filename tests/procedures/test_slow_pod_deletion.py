"""Run plans on a cluster where deleted pods stay Terminating for longer than minReadySeconds.

Since Kubernetes 1.27, a replacement pod can become Ready while the deleted pod is still listed on the same node.
"""

from pathlib import Path

import pytest

from fake_kube import timers
from harness.cluster import CENTRAL, DATABASES, Versions, health, rollout_order
from harness.cluster.spec import ClusterSpec
from harness.export.script import render_script
from harness.procedures.request import PlanRequest, build_plan
from harness.runner import Runner
from harness.tape import Edit, Tape
from tests.support.truth import plan_script
from tests.support.truth.lab import Lab
from tests.support.truth.plan_executor import run_plan_commands

pytestmark = pytest.mark.slow

MAX_DELETIONS = 100


def build_schedule_with_slow_deletions() -> Tape:
    """Return a schedule that uses the longest measured delay for every pod deletion."""
    delays = timers.MEASURED_DELAYS["object goes"]
    assert max(delays) > rollout_order.BRAKE
    slowest = delays.index(max(delays))
    return Tape(edits=[Edit("kube: object goes", nth, slowest) for nth in range(1, MAX_DELETIONS + 1)])


def watch_deletions_per_resume(lab: Lab) -> list[set[str]]:
    """Return a list that collects the names of the pods that are deleted between each resume and the next pause."""
    deletions: list[set[str]] = []
    previous = lab.view()

    def check() -> None:
        nonlocal previous
        view = lab.view()
        if not view.workload(CENTRAL).paused:
            if previous.workload(CENTRAL).paused or not deletions:
                deletions.append(set())
            before, after = ({pod.name for pod in state.pods_of(CENTRAL) if pod.active} for state in (previous, view))
            deletions[-1] |= before - after
        previous = view

    lab.watches.append(check)
    return deletions


@pytest.mark.parametrize(("verb", "member_count"), [("remove", 2), ("add", 4), ("replace", 3)])
@pytest.mark.parametrize("method", ["commands", "apply", pytest.param("script", marks=pytest.mark.slow)])
def test_plan_replaces_one_pod_per_resume_if_pod_deletion_is_slow(
    method: str, verb: str, member_count: int, tmp_path: Path
) -> None:
    spec = ClusterSpec(spares=1, versions=Versions((1, 27), "v1.14.25", "3.5"))
    lab = Lab(spec, build_schedule_with_slow_deletions(), since=0.0)
    lab.sleep(40.0)
    _, old_node, _, spare = spec.node_names()
    nodes = {"remove": [old_node], "add": [spare], "replace": [old_node, spare]}[verb]
    view = lab.view()
    plan = build_plan(PlanRequest("guarded", verb, *nodes), view, lab.files)
    deletions = watch_deletions_per_resume(lab)

    if method == "commands":
        result = run_plan_commands(lab, plan, view)
        assert (result.broken, result.stopped) == ((), "")
    elif method == "script":
        plan_script.run(lab, render_script(plan, plan.forecast(view), view), tmp_path)
    else:
        Runner(lab, plan).run()

    assert max(map(len, deletions)) == 1, deletions
    assert not health.all_problems(lab.view())
    assert [len(health.members(lab.view(), database)) for database in DATABASES] == [member_count] * 2
