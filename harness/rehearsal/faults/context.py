"""The moment at which a fault comes, as far as it decides what the fault does."""

from __future__ import annotations

from dataclasses import dataclass

from harness.cluster import DATABASES, ClusterView, health
from harness.cluster.nb_leader import node_ips_of
from harness.rehearsal.faults.catalogue import first_listed

LEADER, MEMBER, OUT = "leader", "member", "out"


@dataclass(frozen=True, slots=True)
class FaultContext:
    """``running``: members that ran, in the database with fewer of them. ``role`` of the node: LEADER of a database or
    of both, MEMBER of one that it does not lead, or OUT; "" if no node is hit. ``first``: the node is first in
    NODE_IPS of the Deployment or of its own pod. ``over``: the last step was done."""

    running: int
    role: str = ""
    first: bool = False
    over: bool = False


def fault_context(view: ClusterView, node: str, *, over: bool = False) -> FaultContext:
    """The moment of ``view`` for a fault that befalls ``node`` ("" for none)."""
    running = min(
        len(health.running_hosts(view, database) & set(health.member_hosts(view, database))) for database in DATABASES
    )
    told = [status for database in DATABASES for name, status in view.statuses(database) if name == node]
    role = LEADER if any(one.is_leader for one in told) else MEMBER if any(one.is_member for one in told) else OUT
    # A container that restarts reads its pod's NODE_IPS, which differs from the Deployment's during a rollout.
    pod = view.central_pod(node) if node else None
    first = first_listed(view) == node or (pod is not None and node_ips_of(pod)[:1] == (pod.address,))
    return FaultContext(running, role if node else "", bool(node) and first, over)
