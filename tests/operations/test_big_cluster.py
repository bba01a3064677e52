"""Tests for the Kubernetes executor on a cluster that is too large to list in full at every poll."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from dataclasses import replace
from types import SimpleNamespace

import pytest

from harness.cluster import Versions, kube_objects, rollout_order
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executors.base import ObjectSnapshot
from harness.executors.kube import list_cache
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import RestartOutdated, SetEnv
from harness.runner import run
from tests.support.operations.backend_adapter import LabApi, connect_kube_executor
from tests.support.views import A, B, C, D, E, healthy

pytestmark = pytest.mark.slow

NODE = "kube-ovn-control-plane"
WORKER, NODES = f"{NODE}7", 8
ROLLING_UPDATE, ON_DELETE = "v1.13.15", "v1.11.17"


class LargeCluster:
    """A simulated large cluster. ``lists`` records the kind of each cluster-wide list request."""

    def __init__(self, lab: SimulatedExecutor, folder, patch: pytest.MonkeyPatch) -> None:
        self.lab, self.lists, request = lab, [], LabApi.request

        def counted(api, group, method, *args, **options):
            answer = request(api, group, method, *args, **options)
            items = answer.get("items", ()) if method in ("list_node", "list_namespaced_pod") else ()
            if len({item["spec"].get("nodeName", item["metadata"]["name"]) for item in items}) >= NODES:
                self.lists.append(answer["kind"])
            return answer

        patch.setattr(LabApi, "request", counted)
        patch.setattr(list_cache, "MAX_UNCACHED_NODES", NODES - 1)
        patch.setattr(list_cache, "STALL_TIMEOUT", 20.0)
        self.real = connect_kube_executor(lab, folder, patch)

    def outdated_ovs_nodes(self) -> list[str | None]:
        view = self.lab.view()
        return [
            pod.node for pod in rollout_order.outdated_pods(view, view.workload("ovs-ovn")) if view.node(pod.node).ready
        ]

    def restart_ovs_pods(self, meanwhile: Callable[[], object]) -> None:
        """Plan an addition, call ``meanwhile`` after the initial listing, and run only the steps for ovs-ovn."""
        view = self.real.view()
        plan = build_plan(PlanRequest("guarded", "add", f"{NODE}4"), view, self.real.files)
        steps = [
            step for step in plan.steps if isinstance(step, SetEnv | RestartOutdated) and step.workload == "ovs-ovn"
        ]
        meanwhile()
        self.lab.sleep(60.0)
        run(self.real, replace(plan, steps=tuple(steps)))


@pytest.fixture
def big(tmp_path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[str], LargeCluster]]:
    def made(release: str) -> LargeCluster:
        spec = ClusterSpec(spares=NODES - 3, versions=Versions((1, 30), release, "3.1"))
        return LargeCluster(labs.enter_context(closing(SimulatedExecutor(spec))), tmp_path, monkeypatch)

    with ExitStack() as labs:
        yield made


@pytest.mark.parametrize("dead", [False, True])
def test_replace_lists_all_nodes_and_pods_again_only_if_node_is_down(big, dead: bool) -> None:
    """While a node is down, the DaemonSet's status does not show that the rollout is complete on the other nodes."""
    cluster = big(ROLLING_UPDATE)
    if dead:
        cluster.lab.inject(Fault(FaultKind.NODE_DOWN, (f"{NODE}3",)))
        cluster.lab.sleep(60.0)
    real = cluster.real
    run(real, build_plan(PlanRequest("guarded", "replace", f"{NODE}3", f"{NODE}4"), real.view(), real.files))
    assert cluster.outdated_ovs_nodes() == []
    assert cluster.lists == ["NodeList", "PodList"] * (2 if dead else 1)


def test_view_shows_current_state_of_members_labeled_nodes_and_inspected_spares(big) -> None:
    """Relevant nodes include an unlabeled member, a newly labeled worker and a spare whose files were inspected."""
    cluster = big(ROLLING_UPDATE)
    lab, real = cluster.lab, cluster.real
    key, value = real.view().label
    real.files(f"{NODE}4")
    lab.label_node(f"{NODE}2", key, None)
    lab.label_node(WORKER, key, value)
    lab.cordon(f"{NODE}4", True)
    assert {node.name: node for node in real.view().nodes} == {node.name: node for node in lab.view().nodes}
    lab.delete_node(f"{NODE}2")
    assert real.view().node(f"{NODE}2") is None
    assert len(cluster.lists) == 2


@pytest.mark.parametrize("release", [ROLLING_UPDATE, ON_DELETE])
def test_ovs_restart_completes_if_worker_dies_after_listing(big, release: str) -> None:
    cluster = big(release)
    cluster.restart_ovs_pods(lambda: cluster.lab.inject(Fault(FaultKind.NODE_DOWN, (WORKER,))))
    assert cluster.outdated_ovs_nodes() == []


def test_ovs_restart_includes_node_that_joins_after_listing(big) -> None:
    cluster = big(ON_DELETE)

    def join() -> None:
        cluster.lab.machines.add("late", "172.18.0.99")
        cluster.lab.kube.add_node("late", "172.18.0.99")

    cluster.restart_ovs_pods(join)
    assert cluster.outdated_ovs_nodes() == []


def test_ovs_restart_tolerates_pod_replaced_after_listing(big) -> None:
    cluster = big(ON_DELETE)
    pod = next(pod for pod in cluster.lab.view().pods_of("ovs") if pod.node == WORKER)
    cluster.restart_ovs_pods(lambda: cluster.lab.delete_pod(pod.name))
    assert cluster.outdated_ovs_nodes() == []


def test_cached_view_includes_all_pods(big) -> None:
    cluster = big(ROLLING_UPDATE)
    cluster.real.view()
    assert {pod.name for pod in cluster.real.view().pods} == {pod.name for pod in cluster.lab.view().pods}


def snapshot_of(cluster, *, whole: bool) -> ObjectSnapshot:
    view = cluster.view()
    pods = tuple(pod for pod in view.pods if whole or pod.app != "ovs")
    return ObjectSnapshot(view.nodes if whole else view.labelled(), pods, view.workloads, {})


def filled_cache(cluster, **objects) -> list_cache.LargeClusterCache:
    api = SimpleNamespace(find=lambda *_: None, **objects)
    return list_cache.LargeClusterCache(api, "kube-system", 0.0, snapshot_of(cluster, whole=True))


def test_cache_queries_nodes_in_node_ips_and_raft_members_even_if_they_have_no_pod() -> None:
    cluster, queried = healthy(3, 3), set()
    cluster.set_env("ovn-central", "NODE_IPS", cluster.address(D)).put_pod(cluster.pod_on(C).name, node=None)
    assert filled_cache(cluster).merge_into(snapshot_of(cluster, whole=False), queried, {cluster.address(E)}, 0.0)
    assert queried == {A, B, C, D, E}


@pytest.mark.parametrize(
    ("addresses", "replicas", "unready", "lists"),
    [(False, 7, False, False), (False, 7, True, True), (True, 5, False, False), (True, 6, False, True)],
    ids=["nodes join", "an agent stays not Ready", "the one old agent is on a dead node", "one more is old"],
)
def test_cache_requests_full_listing_if_daemonset_status_contradicts_cached_pods(
    addresses, replicas, unready, lists
) -> None:
    cluster, new = healthy(3, 2).put_node(E, ready=False), {"OVN_DB_IPS": "new"}
    cluster.put_pod("ovs-ovn-0", ready=not unready)
    for number in range(4 * addresses):
        cluster.put_pod(f"ovs-ovn-{number}", env=new)
    cache = filled_cache(cluster)
    cluster.put_workload("ovs-ovn", replicas=replicas, updated=4, **({"env": new} if addresses else {}))
    snapshots = [cache.merge_into(snapshot_of(cluster, whole=False), set(), (), now) for now in (0.0, 400.0)]
    assert (snapshots[0] is None, snapshots[1] is None) == (lists and not unready, lists)


def test_cache_polls_node_of_deleted_ovs_pod_until_replacement_is_ready(monkeypatch) -> None:
    cluster = healthy(3, 2)
    old = next(pod for pod in cluster.pods if pod.node == E)
    answers = [[old], [], [replace(old, name="successor")]]
    monkeypatch.setattr(kube_objects, "container_with_variable", lambda *_: "")
    monkeypatch.setattr(kube_objects, "parse_pod", lambda item, *_: item["spec"])
    cache = filled_cache(cluster, list=lambda *_: [{"spec": pod} for pod in answers.pop(0)])
    assert cache.track_restart(cluster.pod_on(A).name)
    assert cache.track_restart(old.name)
    *_, last = (cache.merge_into(snapshot_of(cluster, whole=False), set(), (), 0.0) for _ in range(3))
    assert "successor" in [pod.name for pod in last.pods]


def test_cache_can_track_restart_of_pod_that_has_no_node() -> None:
    cluster = healthy(3, 2)
    name = next(pod.name for pod in cluster.pods if pod.node == E)
    assert filled_cache(cluster.put_pod(name, node=None)).track_restart(name)
