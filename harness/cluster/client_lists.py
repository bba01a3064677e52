"""The rule for whether a client can use the databases with its OVN_DB_IPS."""

from __future__ import annotations

from collections.abc import Set as AbstractSet

from harness.cluster import DATABASES, ClusterView, Database, Workload, health
from harness.cluster.addresses import host_of, is_ip
from harness.cluster.ovs_restart.deferred_lists import read_lists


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
