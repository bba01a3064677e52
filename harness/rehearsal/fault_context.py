"""The moment at which a fault comes, as far as it decides what the fault does."""

from __future__ import annotations

from dataclasses import dataclass

from harness.cluster import DATABASES, ClusterView, health
from harness.rehearsal.fault_catalogue import first_listed

LEADER, MEMBER, OUT = "leader", "member", "out"


@dataclass(frozen=True, slots=True)
class FaultContext:
    """``running``: members that ran, in the database with fewer of them. ``role`` of the node: LEADER of a database or
    of both, MEMBER of one that it does not lead, or OUT; "" if no node is hit. ``first``: the node is first in
    NODE_IPS. ``over``: the last step was done."""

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
    return FaultContext(running, role if node else "", bool(node) and first_listed(view) == node, over)
