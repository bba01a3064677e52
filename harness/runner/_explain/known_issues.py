"""Recognize the documented upstream bugs and limits in the events of a failed run. The result changes no verdict.

Each rule needs positive evidence from the run, because a broad match would make a regression look expected.
"""

from __future__ import annotations

from collections.abc import Sequence

from harness.cluster import DATABASES, ClusterView
from harness.cluster._runs.quorum import QuorumSample
from harness.cluster.faults import FAULT_PROPERTIES, Fault, FaultKind

LEADS_ALONE = (
    "an upstream bug: after its file was damaged, the first member received the bootstrap snapshot and led alone. "
    "Compacting the logs prevents this (docs/explanation/findings.md#the-first-member-leads-alone)"
)
_LIMITS = "docs/explanation/evidence.md#faults-that-need-manual-intervention"
SECOND_CLUSTER = (
    "a limit of Kube-OVN: if the first member in NODE_IPS loses its files and finds no leader, its start script "
    f"bootstraps a second cluster, with or without a procedure ({_LIMITS})"
)
DISK_LOST_BEFORE_KICK = (
    "a limit of going from three members to two: a disk was lost after the old member had stopped and before its kick "
    f"was committed. Replace the node to avoid this ({_LIMITS})"
)


def has_lone_leader(view: ClusterView) -> bool:
    """Return whether a leader lists only itself, while another server of its cluster lists it among several."""
    for database in DATABASES:
        for _, leader in view.leaders(database):
            if len(leader.servers) != 1:
                continue
            peers = (status for _, status in view.statuses(database) if status.cluster_id == leader.cluster_id)
            listed = (entry.sid4 for status in peers if len(status.servers) > 1 for entry in status.servers)
            if leader.server_id[:4] in listed:
                return True
    return False


def find_known_issue(
    faults: Sequence[tuple[float, Fault]],
    samples: Sequence[QuorumSample],
    view: ClusterView,
    *,
    departing: str,
    had_lone_leader: bool,
    has_second_cluster: bool,
) -> str:
    """Describe the known issue that the run matches, or return "".

    ``faults`` had an effect. ``view`` is the last poll, and ``departing`` is the address that the run removes, if any.
    """
    losses = [
        (at, fault.kind, node.address)
        for at, fault in faults
        for node in view.nodes
        if node.name in fault.nodes and FAULT_PROPERTIES[fault.kind].loses_acknowledged_data
    ]
    is_damaged = any(kind in (FaultKind.NB_DAMAGED, FaultKind.SB_DAMAGED) for _, kind, _ in losses)
    if had_lone_leader and is_damaged:
        return LEADS_ALONE
    wiped = [(at, host) for at, kind, host in losses if kind is FaultKind.WIPE]
    if has_second_cluster and any(host in view.node_ips[:1] for _, host in wiped):
        return SECOND_CLUSTER
    if any(host != departing and _is_awaiting_kick(samples, at, departing) for at, host in wiped):
        return DISK_LOST_BEFORE_KICK
    return ""


def _is_awaiting_kick(samples: Sequence[QuorumSample], at: float, departing: str) -> bool:
    """Return whether ``departing`` was the stopped one of a database's three members at the time ``at``."""
    latest = {sample.database: sample for sample in samples if sample.at <= at}
    return any(
        len(sample.members) == 3 and departing in sample.members and departing not in sample.running
        for sample in latest.values()
    )
