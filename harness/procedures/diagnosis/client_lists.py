"""The rule for whether a client can use the databases with its OVN_DB_IPS. ``status`` and ``check stop`` share it."""

from __future__ import annotations

from collections.abc import Set as AbstractSet

from harness.cluster import ClusterView, Workload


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
