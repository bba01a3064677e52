"""Rules for OVN_DB_IPS: whether a client can use the databases with its list, and when an update can be deferred.

Only a DaemonSet's update can be deferred. ovn-controller accepts any member of sb, so its list need not be complete.
Write clients accept only the leader, so the rule never applies to a Deployment.

The OVN_DB_IPS of ovs-ovn-dpdk does not count. Its ovn-controller connects to the Service ovn-sb
(dist/images/start-ovs-dpdk-v2.sh), and a restart takes the node's datapath down. Views omit the variable, so no plan
updates it and no check compares it.
"""

from collections.abc import Collection
from collections.abc import Set as AbstractSet
from dataclasses import replace

from harness.cluster import DATABASES, ClusterView, Database, Fact, Workload, health
from harness.cluster.addresses import host_of, is_ip, split_list
from harness.cluster.health import majority

DEFER_OPTION = "--defer-ovs-restart"

DPDK_DAEMONSET = "ovs-ovn-dpdk"


def find_unserved_list(view: ClusterView, workload: Workload) -> frozenset[str] | None:
    """Return an OVN_DB_IPS of the workload's template or pods that lacks the servers that it needs, or None."""
    leaders = {host_of(pair[1].address) for database in DATABASES if (pair := view.leader(database)) is not None}
    sb_members = frozenset(health.member_hosts(view, Database.SB))
    if not (is_write_client(workload) or sb_members):
        return None
    for listed in read_lists(view, workload):
        # An empty list selects the Services of nb and sb, and a host name may resolve to any member.
        has_node_addresses = listed and all(map(is_ip, listed)) and not may_be_service(view, listed)
        if has_node_addresses and not is_served(workload, listed, leaders=leaders, sb_members=sb_members):
            return listed
    return None


def is_write_client(workload: Workload) -> bool:
    """Return whether ``workload`` accepts only a leader. The ovn-controllers of a DaemonSet accept any member of sb."""
    return workload.kind != "DaemonSet"


def is_served(
    workload: Workload, listed: AbstractSet[str], *, leaders: AbstractSet[str], sb_members: AbstractSet[str]
) -> bool:
    """Return whether a pod of ``workload`` finds the servers that it needs at the addresses ``listed``.

    A write client needs every host in ``leaders``. A DaemonSet needs one of the hosts in ``sb_members``.
    """
    if is_write_client(workload):
        return leaders <= listed
    return not listed.isdisjoint(sb_members)


def may_be_service(view: ClusterView, listed: AbstractSet[str]) -> bool:
    """Return whether ``listed`` is a single address that may belong to a Service, because no known node has had it."""
    if len(listed) != 1 or not listed.isdisjoint(view.node_ips):
        return False
    (host,) = listed
    was_member = any(host in (run.node_address, run.spare_address) for run in view.runs)
    return view.node_at(host) is None and not was_member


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


def is_unused(workload: str, variable: str) -> bool:
    """Return whether the pods of ``workload`` never read ``variable``."""
    return workload == DPDK_DAEMONSET and variable == "OVN_DB_IPS"


def omit_unused(workload: str, env: dict[str, str]) -> dict[str, str]:
    """Return the environment ``env`` of ``workload``, or of one of its pods, without the unused variable."""
    return {name: value for name, value in env.items() if not is_unused(workload, name)}
