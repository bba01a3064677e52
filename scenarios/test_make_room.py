"""Test recovery from a rollout that is stuck because it replaced the old node's pod too early.

Kubernetes first deletes pods that are not Ready, such as the pod of a kicked server. The replacement pod has no node to
run on, so the rollout waits indefinitely. The guarded procedure scales down (``MakeRoom``), which deletes one outdated
pod and frees its node for the pending pod.
"""

import pytest

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database
from harness.cluster.rollout_order import BRAKE
from harness.executor import LabExecutor
from harness.procedures import guarded
from harness.procedures.plan import Plan
from harness.procedures.steps import MakeRoom, Remove, SetEnv, SetMinReadySeconds, Step, Unlabel
from harness.runner import Runner, RunResult
from scenarios import support

pytestmark = pytest.mark.further


def run_steps(executor: LabExecutor, *steps: Step) -> RunResult:
    """Run the steps without preflight checks, as an operator would run them manually."""
    return Runner(executor, Plan("manual steps", "remove", None, None, steps)).run()


def nodes_by_pod(view: ClusterView) -> dict[str, str | None]:
    """Return the node of each active ovn-central pod, by pod name."""
    return {pod.name: pod.node for pod in view.pods_of(CENTRAL) if pod.active}


def create_stuck_rollout(executor: LabExecutor, old_node: str) -> str:
    """Remove the node from Raft and start a rollout, which replaces its pod first. Return the pending pod's name."""
    node = executor.view().node(old_node)
    assert node is not None
    run_steps(executor, *(Remove(database, node.address) for database in DATABASES), Unlabel(old_node, "kube-ovn/role"))

    def is_unready() -> bool:
        pod = executor.view().central_pod(old_node)
        return pod is not None and not pod.ready

    executor.wait(is_unready, support.HEALTHY_TIMEOUT, "the removed member's pod to be NotReady")
    remaining_ips = tuple(member.address for member in executor.view().labelled())
    run_steps(executor, SetMinReadySeconds(CENTRAL, BRAKE), SetEnv("Deployment", CENTRAL, "NODE_IPS", remaining_ips))

    def find_pending_pod() -> str | None:
        return next(
            (name for name, assigned_node in nodes_by_pod(executor.view()).items() if assigned_node is None), None
        )

    return executor.wait(find_pending_pod, support.HEALTHY_TIMEOUT, "the rollout to create an unschedulable pod")


def test_make_room_frees_node_for_pending_pod(ovn: support.ClusterFactory) -> None:
    executor = support.cluster(ovn, 4)
    old_node = support.labelled_nodes(executor)[-1]
    pending_pod = create_stuck_rollout(executor, old_node)
    before = nodes_by_pod(executor.view())
    executor.sleep(2 * BRAKE)
    assert nodes_by_pod(executor.view()) == before, "the rollout should be stuck"

    plan = guarded.remove(executor.view(), old_node)
    (step,) = (step for step in plan.steps if isinstance(step, MakeRoom))
    client = executor.client()
    client.start()
    executor.wait(lambda: client.history().acknowledged(Database.NB), support.HEALTHY_TIMEOUT, "the first write")
    assert [result.outcome for result in run_steps(executor, step).outcomes] == ["done"]

    after = nodes_by_pod(executor.view())
    assert len(after) == 3
    assert after[pending_pod] is not None, "the pending pod should now be scheduled"
    assert after.keys() < before.keys(), "one outdated pod should be deleted, and no pod created"
    assert old_node not in after.values()
    assert [result.outcome for result in run_steps(executor, step).outcomes] == ["skipped"], (
        "the step should be idempotent"
    )
    assert nodes_by_pod(executor.view()) == after
    history = client.stop()
    assert len(history.acknowledged(Database.NB)) > 3
    assert history.longest_stall(Database.NB) <= executor.timing.election, "nb should keep quorum throughout"
