"""Tests for clusters in which ovn-central selects a label that platforms such as Talos and k3s restore."""

import re
from dataclasses import replace

import pytest

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.placement import OWN_LABEL, is_reserved
from harness.cluster.preflight import Check
from harness.procedures import guarded
from harness.procedures.advice.search import diagnose
from harness.procedures.guarded import retire
from harness.procedures.plan import Plan
from harness.procedures.steps import ConfirmEnd, RollNextPod
from tests.support.messages import mentions
from tests.support.views import A, B, C, Cluster, D, healthy

ROLE = "node-role.kubernetes.io/control-plane"


def view_with_selector(cluster: Cluster, key: str, value: str = "") -> ClusterView:
    """Return a view of ``cluster`` in which ovn-central selects the given label instead of Kube-OVN's."""
    view = cluster.view()
    nodes = tuple(replace(n, labels={key: value} if n in view.labelled() else {}) for n in view.nodes)
    return replace(view, nodes=nodes, label=(key, value))


def find_platform_label_check(plan: Plan) -> Check | None:
    return next((check for check in plan.checks if check.id == "platform-label"), None)


@pytest.mark.parametrize("key", [ROLE, "topology.kubernetes.io/zone", "node.cluster.x-k8s.io/pool"])
def test_plan_that_removes_platform_label_is_refused(key: str) -> None:
    view = view_with_selector(healthy(3, spares=1), key, "a")
    for plan in (guarded.remove(view, B), guarded.replace(view, B, D)):
        check = find_platform_label_check(plan)
        assert check in plan.refusals
        assert mentions(check.seen, key, CENTRAL, B)
        assert re.search(rf"kubectl label node {A} {B} {C} kube-ovn/role=master;.* MASTER_NODES_LABEL", check.todo)
        assert f"ovnswap plan remove {B} --from-kubernetes" in check.todo


@pytest.mark.parametrize(
    "key", ["kube-ovn/role", "example.com/ovn", "ovn.kubernetes.io/master", "notkubernetes.io/a", "ovn"]
)
def test_non_platform_label_may_be_removed(key: str) -> None:
    assert not is_reserved(key)
    assert find_platform_label_check(guarded.remove(view_with_selector(healthy(3), key), B)) is None


def test_label_managed_by_platform_does_not_block_node_that_leaves_kubernetes() -> None:
    view = view_with_selector(healthy(3), ROLE)
    assert not retire(view, B, guarded.PlanOptions()).refusals
    without = replace(view, nodes=tuple(node for node in view.nodes if node.name != B))
    assert find_platform_label_check(guarded.remove(without, "172.18.0.4")) is None


def test_platform_label_only_warns_once_removal_has_started() -> None:
    cluster = healthy(3)
    for raft in cluster.raft.values():
        raft.remove(cluster.address(B))
        raft.elect()
    check = find_platform_label_check(guarded.remove(view_with_selector(cluster, ROLE), B))
    assert check is not None
    assert check.verdict == "warn"


def test_adding_platform_label_to_new_node_warns() -> None:
    check = find_platform_label_check(guarded.add(view_with_selector(healthy(3, spares=1), ROLE), D))
    assert check is not None
    assert check.verdict == "warn"
    assert mentions(check.seen, D, ROLE, CENTRAL)


def test_advice_never_removes_platform_label_from_non_member() -> None:
    cluster = healthy(3, spares=1)
    cluster.label(D)
    finding = next(check for check in diagnose(view_with_selector(cluster, ROLE)) if check.id == "label")
    assert mentions(finding.todo, OWN_LABEL, "MASTER_NODES_LABEL")
    assert not finding.commands


def test_removal_finishes_although_platform_restores_label() -> None:
    """The replacement pod is scheduled on the old node, where it cannot start."""
    left = "172.18.0.3,172.18.0.4"
    cluster = healthy(3).crash(C).put_workload(CENTRAL, env={"NODE_IPS": left}, template=left, paused=True)
    for pod in cluster.central():
        cluster.put_pod(pod.name, env={"NODE_IPS": left}, template=left)
    rolled = RollNextPod(3, 3, last=C, leaver=cluster.address(C))
    assert rolled.pending(view_with_selector(cluster, ROLE)) is None
    for raft in cluster.raft.values():
        raft.remove(cluster.address(C))
    cluster.put_workload(CENTRAL, replicas=2)
    for client in ("kube-ovn-controller", "ovs-ovn"):
        cluster.set_env(client, "OVN_DB_IPS", left)
    last = ConfirmEnd(("172.18.0.3", "172.18.0.4"))
    assert mentions(last.pending(cluster.view()), C)
    assert last.pending(view_with_selector(cluster, ROLE)) is None


def test_dead_member_with_platform_label_is_replaceable_after_node_deletion() -> None:
    cluster = healthy(3, spares=1).kill(C)
    view = view_with_selector(cluster, ROLE)
    advice = f"kubectl delete node {C}, then ovnswap plan replace 172.18.0.5 --with "
    (refusal,) = guarded.replace(view, C, D).refusals
    assert f"{advice}{D}" in refusal.todo
    assert any(f"{advice}{D}" in check.todo for check in diagnose(view))
    cluster.nodes = [node for node in cluster.nodes if node.name != C]
    cluster.pods = [pod for pod in cluster.pods if pod.node != C]
    assert not guarded.replace(view_with_selector(cluster, ROLE), "172.18.0.5", D).refusals
