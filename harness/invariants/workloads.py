"""The property that Kube-OVN's other workloads still use the databases after a procedure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from harness.cluster import CENTRAL, ClusterView, Workload
from harness.cluster.client_lists import find_unserved_list
from harness.cluster.runs.symptom import Symptom
from harness.invariants.base import EndState, Grade, Invariant, Violation


class WorkloadsServe(Invariant):
    """Checks the clients of ovn-central. The test client cannot stand in for them, because it needs no pod."""

    id = "L4"
    statement = (
        "Each Kube-OVN workload that used the databases before the run still exists, has a Ready pod, and lists the "
        "members that it needs."
    )
    source = "ovnswap's own requirement"
    grade = Grade.ORDER

    def at_end(self, end: EndState) -> Iterable[Violation]:
        if end.before is None:
            return
        unready = list_unready_workloads(end.before, end.view)
        for original in _list_clients(end.before, end.view):
            workload = end.view.workload(original.name)
            if workload is None:
                problem = "was deleted"
            elif workload.replicas == 0:
                problem = "was left without pods" if workload.kind == "DaemonSet" else "was left at 0 replicas"
            elif workload in unready:
                problem = "has no Ready pod"
            elif find_unserved_list(end.view, workload) and not find_unserved_list(end.before, original):
                problem = "cannot reach the members that it needs, because its OVN_DB_IPS lacks them"
            else:
                continue
            text = f"{original.ref} {problem}"
            yield Violation(self.id, text, symptom=Symptom(text))


def list_unready_workloads(before: ClusterView, view: ClusterView) -> list[Workload]:
    """Return the clients that had a Ready pod in ``before``, and that should have one in ``view`` but do not."""
    current = (view.workload(original.name) for original in _list_clients(before, view) if original.ready)
    return [
        workload
        for workload in current
        if workload is not None
        and workload.replicas
        and not workload.ready
        and not _has_lost_nodes(workload, view, view)
    ]


def _list_clients(before: ClusterView, view: ClusterView) -> Iterator[Workload]:
    """Yield the clients that were meant to run in ``before``."""
    for workload in before.workloads:
        # A DaemonSet for some of the nodes, such as ovs-ovn-dpdk, ends with them.
        has_left_with_nodes = workload.kind == "DaemonSet" and _has_lost_nodes(workload, before, view)
        if workload.name != CENTRAL and workload.replicas and not has_left_with_nodes:
            yield workload


def _has_lost_nodes(workload: Workload, placement: ClusterView, view: ClusterView) -> bool:
    """Return whether all nodes that have the workload's pods in ``placement`` are down or deleted in ``view``."""
    names = {pod.node for pod in placement.pods_of(workload.app) if pod.node is not None}
    return bool(names) and not any(node.ready and node.name in names for node in view.nodes)
