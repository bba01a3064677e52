"""The rule for when the update of a DaemonSet's OVN_DB_IPS may be deferred.

ovn-controller accepts any member of sb, so its list need not be complete. Write clients accept only the leader, so the
rule never applies to a Deployment.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from harness.cluster import ClusterView, Fact, Workload
from harness.cluster.addresses import is_ip, split_list
from harness.cluster.health import majority

DEFER_OPTION = "--defer-ovs-restart"


def count_required_members(members: int) -> int:
    """Return how many members a list needs so that it has one of every quorum, and one after any single failure."""
    return max(members - majority(members) + 1, min(members, 2))


def read_lists(view: ClusterView, daemonset: Workload) -> list[frozenset[str]]:
    """Return the distinct values of OVN_DB_IPS in the template and in the pods, except those on NotReady nodes."""
    down = {node.name for node in view.nodes if not node.ready}
    pods = [pod for pod in view.pods_of(daemonset.app) if pod.active and pod.node not in down]
    environments = [daemonset.env, *(pod.env for pod in pods)]
    values = dict.fromkeys(env["OVN_DB_IPS"] for env in environments if "OVN_DB_IPS" in env)
    return [frozenset(split_list(value)) for value in values]


def can_defer(view: ClusterView, workload: Workload, members: Collection[str]) -> bool:
    """Return whether ``workload`` is a DaemonSet that is known to list enough of the addresses ``members``."""
    if workload.kind != "DaemonSet" or "OVN_DB_IPS" not in workload.env or not view.knows(Fact.CLIENTS):
        return False
    if _has_unknown_lists(view, workload):
        return False
    required = count_required_members(len(set(members)) or 1)
    lists = read_lists(view, workload)
    return all(len(listed.intersection(members)) >= required and all(map(is_ip, listed)) for listed in lists)


def may_list_none(view: ClusterView, daemonset: Workload, members: Collection[str]) -> bool:
    """Return whether a pod of ``daemonset`` may list none of the addresses ``members``.

    An empty list selects the Service ovn-sb, and a host name may resolve to a member, so neither counts.
    """
    if not view.knows(Fact.CLIENTS):
        return False  # The lists are assumed to be current.
    if _has_unknown_lists(view, daemonset):
        return True
    lists = [listed for listed in read_lists(view, daemonset) if listed and all(map(is_ip, listed))]
    return any(listed.isdisjoint(members) for listed in lists)


def _has_unknown_lists(view: ClusterView, daemonset: Workload) -> bool:
    """Return whether some pods have an older template, and the input does not show their lists."""
    down = sum(not node.ready for node in view.nodes)
    return daemonset.updated + down < daemonset.current and not any(pod.env for pod in view.pods_of(daemonset.app))


def find_deferred(view: ClusterView) -> list[Workload]:
    """Return the DaemonSets whose OVN_DB_IPS differs from NODE_IPS, but lists enough of its addresses."""
    return [
        workload
        for workload in view.workloads
        if can_defer(view, workload, view.node_ips) and {*split_list(workload.env["OVN_DB_IPS"])} != {*view.node_ips}
    ]


def omit_deferrable(view: ClusterView) -> ClusterView:
    """Return ``view`` without the DaemonSets that list enough of NODE_IPS, and without their pods."""
    apps = {workload.app for workload in view.workloads if can_defer(view, workload, view.node_ips)}
    return replace(
        view,
        workloads=tuple(workload for workload in view.workloads if workload.app not in apps),
        pods=tuple(pod for pod in view.pods if pod.app not in apps),
    )
