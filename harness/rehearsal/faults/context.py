"""The parts of the cluster state at injection time that determine a fault's effect."""

from __future__ import annotations

from dataclasses import dataclass

from harness.cluster import DATABASES, ClusterView, health
from harness.cluster.nb_leader import node_ips_of
from harness.rehearsal.faults.catalogue import first_in_node_ips

LEADER, MEMBER, OUT = "leader", "member", "out"


@dataclass(frozen=True, slots=True)
class FaultContext:
    """The cluster state when a fault is injected.

    Attributes:
        running_members: The number of running members, in the database that has fewer.
        role: LEADER if the node leads any database, else MEMBER or OUT. It is "" if the fault has no target node.
        is_first_in_node_ips: Whether the node is first in the NODE_IPS of the Deployment or of its own pod.
        is_after_last_step: Whether the last step had completed.
        tolerance: The number of server failures that the weaker database could tolerate, or None if it is unknown.
    """

    running_members: int
    role: str = ""
    is_first_in_node_ips: bool = False
    is_after_last_step: bool = False
    tolerance: int | None = None


def fault_context(view: ClusterView, node: str, *, is_after_last_step: bool = False) -> FaultContext:
    """Derive the context of a fault on ``node`` from ``view``. Pass "" if the fault has no target node."""
    running = min(
        len(health.running_hosts(view, database) & set(health.member_hosts(view, database))) for database in DATABASES
    )
    statuses = [status for database in DATABASES for name, status in view.statuses(database) if name == node]
    role = (
        LEADER
        if any(own_status.is_leader for own_status in statuses)
        else MEMBER
        if any(own_status.is_member for own_status in statuses)
        else OUT
    )
    # A container that restarts reads its pod's NODE_IPS, which differs from the Deployment's during a rollout.
    pod = view.central_pod(node) if node else None
    first = first_in_node_ips(view) == node or (pod is not None and node_ips_of(pod)[:1] == (pod.address,))
    return FaultContext(running, role if node else "", bool(node) and first, is_after_last_step)
