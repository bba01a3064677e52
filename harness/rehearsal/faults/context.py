"""The parts of the cluster state at injection time that determine a fault's effect."""

from __future__ import annotations

from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health
from harness.cluster.addresses import host_of
from harness.cluster.nb_leader import node_ips_of
from harness.invariants.outages import OutageLog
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
        misses_departing_leader: Whether the departing member is a leader that the node's pod no longer lists.
        seconds_awaiting_kick: The time for which the departing member has been down without being kicked. It is 0 while
            Kubernetes is stopping its pod. It is None if the member is running or kicked, or another one is down too.
        in_transfer: The databases whose leadership transfer has started, but has not elected a leader yet.
    """

    running_members: int
    role: str = ""
    is_first_in_node_ips: bool = False
    is_after_last_step: bool = False
    tolerance: int | None = None
    misses_departing_leader: bool = False
    seconds_awaiting_kick: float | None = None
    in_transfer: tuple[Database, ...] = ()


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
    in_transfer = tuple(database for database in DATABASES if _is_in_transfer(view, database))
    return FaultContext(
        running, role if node else "", bool(node) and first, is_after_last_step, in_transfer=in_transfer
    )


def _is_in_transfer(view: ClusterView, database: Database) -> bool:
    """Return whether ``database`` has no leader, and a member still follows a server that runs but has stepped down."""
    if view.leaders(database):
        return False
    members = [status for _, status in view.statuses(database) if status.is_member]
    running = {status.nickname for status in members}
    return any(status.leader in running for status in members)


def add_departure(
    context: FaultContext, view: ClusterView, node: str, *, departing: str, outages: OutageLog
) -> FaultContext:
    """Return ``context`` with the state of the member at the address ``departing``, which is "" if none departs."""
    if not departing or not node:
        return context
    pod = view.central_pod(node)
    is_unlisted = pod is not None and departing not in node_ips_of(pod)
    is_leader = any(name == view.name_at(departing) for db in DATABASES for name, _ in view.leaders(db))
    context = replace(context, misses_departing_leader=is_leader and is_unlisted)
    if not _is_awaiting_kick(view, departing):
        return context
    if any(departing in health.running_hosts(view, database) for database in DATABASES):
        return replace(context, seconds_awaiting_kick=0.0)
    stop_times = [outage.stopped_at for outage in outages.latest.values() if outage.host == departing]
    return replace(context, seconds_awaiting_kick=view.at - min(stop_times, default=view.at))


def _is_awaiting_kick(view: ClusterView, departing: str) -> bool:
    """Return whether ``departing`` is the only configured member that is down or about to stop."""
    replaced = _find_hosts_in_rollout(view)
    unavailable: set[str] = set()
    for database in DATABASES:
        running = health.running_hosts(view, database) - replaced
        # The leader stops listing a kicked member before the removal is committed, so also read the followers' lists.
        statuses = (status for _, status in view.statuses(database) if status.is_member)
        members = {host_of(entry.address) for status in statuses for entry in status.servers}
        unavailable.update(host for host in members if host not in running or health.is_terminating(view, host))
    return unavailable == {departing}


def _find_hosts_in_rollout(view: ClusterView) -> set[str]:
    """Return the hosts whose pods a running rollout is about to delete, because their NODE_IPS is outdated."""
    central = view.workload(CENTRAL)
    if central is None or central.paused:
        return set()
    return {pod.address for pod in view.pods_of(CENTRAL) if pod.address and node_ips_of(pod) != view.node_ips}
