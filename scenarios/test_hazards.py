"""Reproduce operator mistakes on every backend, and check that the guarded procedures prevent them."""

import dataclasses

import pytest

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Pod, health, rollout_order
from harness.cluster.faults import Fault, FaultKind
from harness.errors import Refused
from harness.executor import LabExecutor
from harness.invariants import EndState, violations
from harness.invariants.raft_membership import OneClusterId
from harness.procedures import documented, guarded
from harness.procedures.plan import Plan, Target
from harness.procedures.steps import Kick, Label, Scale, SetEnv, Step
from harness.runner import Pace, Runner
from harness.runner.executor_wrapper import ExecutorWrapper
from scenarios import support

pytestmark = pytest.mark.further


def next_pod_to_delete(executor: LabExecutor) -> Pod:
    """Return the pod that a rollout or scale-down would delete first."""
    view = executor.view()
    workload = view.workload(CENTRAL)
    assert workload is not None
    changed = dataclasses.replace(workload, env={**workload.env, "NODE_IPS": "others"})
    victim = rollout_order.next_victim(view, changed)
    assert victim is not None
    return victim


def build_manual_plan(verb: str, target: Target, *steps: Step) -> Plan:
    """Build a plan without preflight checks, as if an operator ran the steps manually."""
    return Plan("manual steps", verb, None, target, steps)


def plan_add_with_new_address_first(executor: LabExecutor, name: str) -> Plan:
    """Return a plan that labels the node, scales up, and then puts the new address first in NODE_IPS.

    The Kube-OVN documentation does not specify where in the list the new address belongs.
    """
    view = executor.view()
    node, central = view.node(name), view.workload(CENTRAL)
    assert node is not None
    assert central is not None
    addresses = (node.address, *central.env["NODE_IPS"].split(","))
    return build_manual_plan(
        "add",
        Target(node.name, node.address),
        Label(node.name, *view.label),
        Scale(CENTRAL, len(addresses)),
        SetEnv("Deployment", CENTRAL, "NODE_IPS", addresses),
    )


def create_cluster_without_quorum(ovn: support.ClusterFactory) -> tuple[LabExecutor, str]:
    """Create a two-member cluster, power off one member, and return the executor and the name of a spare node."""
    executor = support.cluster(ovn, 2, spares=1)
    _, second, spare = (node.name for node in executor.view().nodes)
    assert executor.inject(Fault(FaultKind.NODE_DOWN, (second,)))
    executor.wait(
        lambda: all(executor.view().leader(db) is None for db in DATABASES), 120.0, "the lone member to step down"
    )
    executor.wait(lambda: not node_is_ready(executor, second), 120.0, f"{second} to be NotReady")
    return executor, spare


def node_is_ready(executor: LabExecutor, name: str) -> bool:
    node = executor.view().node(name)
    return node is not None and node.ready


def test_new_node_first_in_node_ips_bootstraps_second_cluster(ovn: support.ClusterFactory) -> None:
    """If no leader is reachable, the first node in NODE_IPS bootstraps its own cluster, which causes a split brain."""
    executor, spare = create_cluster_without_quorum(ovn)
    _, second, _ = (node.name for node in executor.view().nodes)
    before = executor.status(Database.NB, executor.view().nodes[0].name).status
    assert before is not None
    Runner(executor, plan_add_with_new_address_first(executor, spare)).run()

    def has_bootstrapped() -> bool:
        status = executor.status(Database.NB, spare).status
        return status is not None and status.is_leader

    executor.wait(has_bootstrapped, 300.0, "the new node to become the leader of its own cluster")
    status = executor.status(Database.NB, spare).status
    assert status is not None
    assert status.cluster_id != before.cluster_id
    assert executor.inject(Fault(FaultKind.NODE_UP, (second,)))
    view = executor.view()
    split = violations(EndState(view, frozenset()), (OneClusterId,))
    assert any(violation.text.startswith("nb has 2 cluster ids") for violation in split), split


def test_guarded_add_is_refused_without_leader(ovn: support.ClusterFactory) -> None:
    executor, spare = create_cluster_without_quorum(ovn)
    with pytest.raises(Refused, match="nb has no leader"):
        Runner(executor, guarded.add(executor.view(), spare)).run()
    assert executor.view().central_pod(spare) is None, "a refused plan should not create a pod"


def test_setting_node_ips_before_scaling_up_bootstraps_second_cluster(ovn: support.ClusterFactory) -> None:
    """Setting NODE_IPS before scaling up can cause a split brain in a healthy two-member cluster, without any fault.

    The new node is labeled and listed first. The rollout deletes the nb leader's pod. The replacement pod is
    immediately scheduled on the new node, where it finds no leader.
    """
    executor = support.cluster(ovn, 2, spares=1)
    victim = next_pod_to_delete(executor).node
    for node in executor.view().labelled():
        if node.name != victim:
            support.move_leadership_away(executor, Database.NB, node.name)
    assert support.leader(executor, Database.NB) == victim
    spare = executor.view().nodes[-1].name
    plan = plan_add_with_new_address_first(executor, spare)
    label, scale, env = plan.steps
    Runner(executor, dataclasses.replace(plan, steps=(label, env, scale)), pace=Pace(between=20.0)).run()

    def has_split_brain() -> bool:
        return bool(violations(EndState(executor.view(), frozenset()), (OneClusterId,)))

    executor.wait(has_split_brain, 300.0, "a database to have two cluster IDs")


def test_kicking_live_member_while_another_is_down_loses_quorum(ovn: support.ClusterFactory) -> None:
    """OVSDB replies ``started removal`` but never commits the change, which leaves two live servers and no leader."""
    executor = support.cluster(ovn, 3)
    dead_node = support.target(executor, "dead")
    view = executor.view()
    leader = view.leader(Database.NB)
    assert leader is not None
    victim = next(n for n in view.labelled() if n.name not in (leader[0], dead_node))
    result = Runner(
        executor, build_manual_plan("remove", Target(victim.name, victim.address), Kick(Database.NB, victim.address))
    ).run()
    assert result.outcomes[0].reply == "started removal", "OVSDB should accept the kick although it is unsafe"
    executor.wait(lambda: executor.view().leader(Database.NB) is None, 120.0, "nb to lose its leader")
    executor.sleep(executor.timing.election)
    assert executor.view().leader(Database.NB) is None, "nb should not recover without intervention"
    assert executor.view().leader(Database.SB) is not None, "sb is a separate cluster and should keep its leader"


def test_guarded_remove_of_live_member_is_refused_while_another_is_down(ovn: support.ClusterFactory) -> None:
    executor = support.cluster(ovn, 3)
    dead_node = support.target(executor, "dead")
    view = executor.view()
    victim = next(node.name for node in view.labelled() if node.name != dead_node)
    plan = guarded.remove(view, victim)
    with pytest.raises(Refused, match=r"Q-STRICT: nb: after removing .*: 2 members, 1 live, 2 needed"):
        Runner(executor, plan).run()
    assert any(dead_node in check.todo for check in plan.refusals), (
        "the suggested fix should name the unresponsive node"
    )
    assert len(health.member_hosts(executor.view(), Database.NB)) == 3, "a refused plan should not remove a member"


class PodDeletionRecorder(ExecutorWrapper):
    """An executor wrapper that records the node of the first terminating ovn-central pod.

    ``node_is_ready`` holds the nodes whose pods were Ready in the last view before that.
    """

    def __init__(self, executor: LabExecutor) -> None:
        super().__init__(executor)
        self.node: str | None = None
        self.ready: set[str | None] = set()

    def view(self) -> ClusterView:
        view = self.inner.view()
        if self.node is None:
            pods = view.pods_of(CENTRAL)
            self.node = next((pod.node for pod in pods if pod.terminating), None)
            self.ready = {pod.node for pod in pods if pod.ready} if self.node is None else self.ready
        return view


def test_documented_remove_without_pauses_deletes_healthy_pod(ovn: support.ClusterFactory) -> None:
    """Running the documented commands without a pause makes the scale-down delete a healthy member's pod.

    The kicked server's pod stays Ready for 30 to 45 seconds, and Kubernetes deletes the pod that became Ready last.
    """
    for _ in range(3):
        kicked, recorder = run_removal_without_pauses(support.cluster(ovn, 3))
        if kicked in recorder.ready:  # Otherwise, a stall of the test machine acted as a pause, so retry.
            break
    assert kicked in recorder.ready
    assert recorder.node != kicked, "the scale-down should delete a healthy member's pod instead of the kicked pod"


def run_removal_without_pauses(executor: LabExecutor) -> tuple[str, PodDeletionRecorder]:
    """Run the documented removal through its ``scale`` step. Return the kicked node and the recorded pod states."""
    pods = sorted(executor.view().pods_of(CENTRAL), key=lambda pod: pod.name)
    oldest = min(reversed(pods), key=lambda pod: pod.ready_since or 0.0)
    if oldest.name == next_pod_to_delete(executor).name:
        oldest = next(pod for pod in pods if pod.name != oldest.name)
    assert oldest.node is not None
    recorder = PodDeletionRecorder(executor)
    plan = documented.remove(executor.view(), oldest.node)
    scale = next(i for i, step in enumerate(plan.steps) if isinstance(step, Scale))
    Runner(recorder, dataclasses.replace(plan, steps=plan.steps[: scale + 1])).run()
    executor.wait(lambda: recorder.view() and recorder.node is not None, 60.0, "a pod to be deleted")
    return oldest.node, recorder


@pytest.mark.parametrize("verb", ["remove", "replace"])
def test_guarded_change_keeps_quorum_with_deletion_cost_and_affinity(
    ovn: support.ClusterFactory, ovn_record, verb: str
) -> None:
    """Use Kubernetes 1.22, the Helm chart's node affinity, and client workloads that the documentation omits."""
    versions = dataclasses.replace(support.ClusterSpec().versions, kubernetes=(1, 22))
    options = {"versions": versions, "placement": "affinity", "extra_workloads": True}
    executor = support.cluster(ovn, 3, spares=1, **options)
    spare = executor.view().nodes[-1].name
    node = support.target(executor, "leads-nb")
    view = executor.view()
    plan = guarded.remove(view, node) if verb == "remove" else guarded.replace(view, node, spare)
    outcome = support.swap(executor, plan)
    ovn_record(stall=outcome.stall(), worst_margin=outcome.worst_margin)
    support.assert_end(outcome)
    assert outcome.worst_margin >= 0
    clients = {w.name for w in outcome.end.view.workloads if "OVN_DB_IPS" in w.env}
    assert clients == {"kube-ovn-controller", "ovs-ovn", "ovn-ic-controller"}
