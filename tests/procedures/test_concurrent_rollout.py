"""Tests for planning a change while an unrelated rollout of ovn-central is in progress."""

from collections.abc import Callable
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness.cluster import CENTRAL, DATABASES, ClusterView
from harness.cluster.health import all_problems
from harness.cluster.spec import ClusterSpec
from harness.errors import StepFailed
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures import guarded
from harness.procedures.plan import Plan
from harness.procedures.steps import KeepPodForLast
from harness.runner import Runner

LAST, SPARE = "kube-ovn-control-plane3", "kube-ovn-control-plane4"
PLANNERS: dict[str, Callable[[ClusterView, str], Plan]] = {
    "remove": guarded.remove,
    "replace": lambda view, name: guarded.replace(view, name, SPARE),
}


def start_rollout(min_ready_seconds: int) -> SimulatedExecutor:
    """Start a rollout of three members that changes no address, with ``min_ready_seconds`` as its minReadySeconds."""
    lab = SimulatedExecutor(ClusterSpec(members=3, spares=1, versions=V1_17_6))
    lab.patch_rollout(CENTRAL, min_ready_seconds=min_ready_seconds)
    lab.set_env("Deployment", CENTRAL, "UPGRADED", "yes")
    return lab


@pytest.mark.parametrize("verb", PLANNERS)
def test_plan_is_refused_during_rollout_and_succeeds_after_it(verb: str) -> None:
    """Kubernetes would replace the old node's pod first, because it belongs to the oldest ReplicaSet."""
    with closing(start_rollout(30)) as lab:
        lab.wait(lambda: is_between_pods(lab.view()), 60, "one new pod, and all Ready")
        refusals = PLANNERS[verb](lab.view(), LAST).refusals
        assert [check.id for check in refusals] == ["ROLLOUT"]
        assert f"kubectl rollout status deployment/{CENTRAL}" in refusals[0].todo
        lab.wait(lambda: lab.rollout_status("deployment", CENTRAL).done, 300, "the rollout to finish")
        plan = PLANNERS[verb](lab.view(), LAST)
        assert not plan.refusals
        Runner(lab, plan).run()
        assert LAST not in [node.name for node in lab.view().labelled()]


def test_removal_finishes_during_foreign_rollout_if_preflight_checks_are_skipped() -> None:
    with closing(start_rollout(30)) as lab:
        lab.wait(lambda: is_between_pods(lab.view()), 60, "one new pod, and all Ready")
        Runner(lab, replace(guarded.remove(lab.view(), LAST), checks=())).run()
        assert LAST not in [node.name for node in lab.view().labelled()]
        assert not all_problems(lab.view())


def test_step_stops_safely_if_old_pod_is_not_kept_for_last_in_second_rollout() -> None:
    with closing(start_rollout(30)) as lab:
        lab.wait(lambda: is_between_pods(lab.view()), 60, "one new pod, and all Ready")
        plan = replace(guarded.remove(lab.view(), LAST, guarded.PlanOptions(fewest_restarts=True)), checks=())
        _, second = (index for index, step in enumerate(plan.steps) if isinstance(step, KeepPodForLast))
        plan = replace(plan, steps=(*plan.steps[:second], *plan.steps[second + 1 :]))
        with pytest.raises(StepFailed, match=f"{LAST}.*kubectl delete pod"):
            Runner(lab, plan).run()
        assert not all_problems(lab.view())


def is_between_pods(view: ClusterView) -> bool:
    """Return whether the cluster is healthy and has Ready pods of two templates."""
    pods = view.pods_of(CENTRAL)
    return (
        all(pod.ready and pod.active for pod in pods)
        and len({p.template for p in pods}) == 2
        and not all_problems(view)
    )


@pytest.mark.slow
@pytest.mark.parametrize("verb", PLANNERS)
def test_member_with_restarting_pod_is_not_kicked_as_dead(verb: str) -> None:
    dead_verdicts, polls = 0, 0
    with closing(start_rollout(0)) as lab:
        while not lab.rollout_status("deployment", CENTRAL).done:
            for node in lab.view().labelled():
                plan = PLANNERS[verb](lab.view(), node.name)
                if plan.order.startswith(("kick first", "remove first")):
                    dead_verdicts += 1
                    assert plan.refusals, f"{lab.now():.0f} s: {node.name}"
            polls += 1
            lab.sleep(1)
    assert polls > 20
    assert dead_verdicts > 10, "each member must appear dead for a few seconds"


def test_removal_does_not_wait_for_pod_of_manually_kicked_member() -> None:
    """After the documented kicks, the pod is unready without any restarts, like one that is still starting."""
    with closing(SimulatedExecutor(ClusterSpec(members=4, versions=V1_17_6))) as lab:
        lab.sleep(300)  # Pods that have long been Ready show that the kicked member does not have the only copy.
        for database in DATABASES:
            pair = lab.view().leader(database)
            node = lab.view().node(LAST)
            assert pair is not None
            assert node is not None
            assert lab.kick(database, pair[0], pair[1].entry_at(node.address)[0].sid4).ok
        lab.wait(
            lambda: not pod.ready if (pod := lab.view().central_pod(LAST)) else None, 120, "its pod not to be Ready"
        )
        pod = lab.view().central_pod(LAST)
        assert pod is not None
        assert not pod.restarts
        assert not guarded.remove(lab.view(), LAST).refusals
