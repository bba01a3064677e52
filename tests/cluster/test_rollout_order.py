"""Tests for predicting which pod a rollout deletes next."""

from dataclasses import replace

from harness.cluster import ClusterView, Fact, Pod, Workload, rollout_order
from tests.support.views import Cluster, central_pod, healthy, names_of

A, B, C, D = names_of(4)


def change_node_ips(cluster: Cluster, addresses: str = "172.18.0.3,172.18.0.4") -> tuple[ClusterView, Workload]:
    """Change NODE_IPS, which makes every pod outdated, and return the view and the Deployment."""
    view = cluster.set_env("ovn-central", "NODE_IPS", addresses).view()
    workload = view.workload("ovn-central")
    assert workload is not None
    return view, workload


def next_deleted_node(cluster: Cluster) -> str | None:
    view, workload = change_node_ips(cluster)
    pod = rollout_order.next_victim(view, workload)
    return pod.node if pod is not None else None


def test_most_recently_ready_pod_is_deleted_first() -> None:
    assert next_deleted_node(healthy(3)) == C
    cluster = healthy(3)
    cluster.put_pod(cluster.pod_on(A).name, ready_since=900.0)
    assert next_deleted_node(cluster) == A


def test_unready_pod_is_deleted_before_ready_pods() -> None:
    assert next_deleted_node(healthy(3).crash(A)) == A


def test_unscheduled_pod_is_deleted_first() -> None:
    cluster = healthy(3).crash(A)
    cluster.pods.append(central_pod("pending", None, None, {"NODE_IPS": "old"}, None))
    assert next_deleted_node(cluster) is None
    view, workload = change_node_ips(cluster)
    pod = rollout_order.next_victim(view, workload)
    assert pod is not None
    assert pod.name == "pending"


def test_oldest_replica_set_shrinks_first_regardless_of_deletion_cost() -> None:
    cluster = healthy(3)
    cluster.put_pod(cluster.pod_on(A).name, template="old", created=1.0, annotations={rollout_order.DELETION_COST: "9"})
    for node in (B, C):
        cluster.put_pod(cluster.pod_on(node).name, template="newer", created=2.0)
    assert next_deleted_node(cluster) == A
    assert not rollout_order.is_deleted_last(*change_node_ips(cluster), A)
    assert rollout_order.is_deleted_last(*change_node_ips(cluster.crash(C)), B) is True
    assert next_deleted_node(cluster) == C, "a NotReady pod is deleted first, even from a newer ReplicaSet"


def test_terminating_failed_and_updated_pods_are_not_deleted() -> None:
    cluster = healthy(3).rollout_halfway(("172.18.0.3", "172.18.0.4"), (C,))
    cluster.put_pod(cluster.pod_on(B).name, terminating=True)
    view, workload = change_node_ips(cluster)
    assert [pod.node for pod in rollout_order.outdated_pods(view, workload)] == [A]
    cluster.put_pod(cluster.pod_on(A).name, phase="Failed", ready=False)
    assert next_deleted_node(cluster) is None


def test_change_during_pause_makes_pods_outdated_despite_same_template_hash() -> None:
    view, workload = change_node_ips(healthy(3).put_workload("ovn-central", paused=True))
    assert len(rollout_order.outdated_pods(view, workload)) == 3


def test_deletion_cost_applies_from_kubernetes_1_22() -> None:
    cost = {rollout_order.DELETION_COST: "1000"}
    for minor, expected in ((20, C), (21, C), (22, B), (30, B)):
        cluster = healthy(3).kubernetes(1, minor)
        cluster.put_pod(cluster.pod_on(C).name, annotations=cost)
        assert next_deleted_node(cluster) == expected, minor


def test_deletion_cost_does_not_protect_unready_pod() -> None:
    cluster = healthy(3).kubernetes(1, 22).crash(C)
    cluster.put_pod(cluster.pod_on(C).name, annotations={rollout_order.DELETION_COST: "1000"})
    assert next_deleted_node(cluster) == C


def test_non_numeric_deletion_cost_counts_as_zero() -> None:
    pod = Pod("p", "ovn-central", A, None, "Running", True, annotations={rollout_order.DELETION_COST: "much"})
    assert rollout_order.deletion_cost(pod) == 0
    assert rollout_order.deletion_cost(replace(pod, annotations={rollout_order.DELETION_COST: "-5"})) == -5


def test_longest_ready_pod_is_deleted_last_on_1_20() -> None:
    view, workload = change_node_ips(healthy(3).kubernetes(1, 20))
    assert rollout_order.is_deleted_last(view, workload, A)
    assert not rollout_order.is_deleted_last(view, workload, B)
    assert not rollout_order.is_deleted_last(view, workload, C)
    assert rollout_order.is_deleted_last(view, workload, D), "a node without a pod has nothing to delete"


def test_pod_is_not_certain_to_be_deleted_last_if_ready_times_are_equal() -> None:
    cluster = healthy(3)
    cluster.put_pod(cluster.pod_on(B).name, ready_since=100.0)
    view, workload = change_node_ips(cluster)
    assert not rollout_order.is_deleted_last(view, workload, A)


def test_pod_is_deleted_last_on_kubernetes_1_22_only_with_highest_deletion_cost() -> None:
    cluster = healthy(3).kubernetes(1, 22)
    view, workload = change_node_ips(cluster)
    assert not rollout_order.is_deleted_last(view, workload, A), "1.22 compares ready times only approximately"
    cluster.put_pod(cluster.pod_on(A).name, annotations={rollout_order.DELETION_COST: "1000"})
    view, workload = change_node_ips(cluster)
    assert rollout_order.is_deleted_last(view, workload, A)


def test_unready_pod_is_never_deleted_last() -> None:
    for minor in (20, 22):
        cluster = healthy(3).kubernetes(1, minor).crash(A)
        cluster.put_pod(cluster.pod_on(A).name, annotations={rollout_order.DELETION_COST: "1000"})
        view, workload = change_node_ips(cluster)
        assert not rollout_order.is_deleted_last(view, workload, A), minor


def test_unknown_kubernetes_version_considers_both_cost_and_ready_time() -> None:
    """The newest pod with a high deletion cost is deleted last from 1.22 on, but first in earlier versions."""
    cluster = healthy(3).kubernetes(1, 20)
    cluster.put_pod(cluster.pod_on(C).name, annotations={rollout_order.DELETION_COST: "1000"})
    view, workload = change_node_ips(cluster)
    view = replace(view, unknown=frozenset({Fact.KUBERNETES}))
    assert [pod.node for pod in rollout_order.next_victims(view, workload)] == [B, C]
    assert not rollout_order.is_deleted_last(view, workload, C)
    cluster.put_pod(cluster.pod_on(C).name, ready_since=1.0)
    view, workload = change_node_ips(cluster)
    view = replace(view, unknown=frozenset({Fact.KUBERNETES}))
    assert [pod.node for pod in rollout_order.next_victims(view, workload)] == [B]
    assert rollout_order.is_deleted_last(view, workload, C)
