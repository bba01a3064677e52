"""Rules for where the leader of nb may be while an ovn-central pod starts.

If OVN_VERSION_COMPATIBILITY is not empty, Kube-OVN's start script writes it to nb with a leader-only ``ovn-nbctl``
that connects to the addresses in the pod's own NODE_IPS. The container exits if none of them is the leader. During a
membership change, pods have different lists, and some of those lists lack a member.
"""

from __future__ import annotations

from collections.abc import Collection

from harness.cluster import CENTRAL, ClusterView, Database, Pod, health
from harness.cluster.addresses import host_of, split_list


def is_required_at_start(view: ClusterView) -> bool:
    """Return whether an ovn-central pod can only start if its NODE_IPS lists the leader of nb.

    This is the case if OVN_VERSION_COMPATIBILITY has a value. If the input does not show the variable, assume that it
    has one.
    """
    central = view.workload(CENTRAL)
    return central is not None and central.sets_version_compatibility is not False


def leader_host(view: ClusterView) -> str | None:
    """Return the address of the leader of nb, or None if nb has no leader."""
    pair = view.leader(Database.NB)
    return host_of(pair[1].address) if pair is not None else None


def node_ips_of(pod: Pod) -> tuple[str, ...]:
    """Return the addresses in the pod's own NODE_IPS."""
    return split_list(pod.env.get("NODE_IPS", ""))


def starting_pods(view: ClusterView) -> list[Pod]:
    """Return the ovn-central pods that are not Ready and are expected to become Ready.

    This excludes pods on unreachable nodes, pods whose NODE_IPS lacks their own address, and the pod of a member that
    has already been removed.
    """
    unready = [pod for pod in view.pods_of(CENTRAL) if pod.active and not pod.ready and pod.address in node_ips_of(pod)]
    if not unready:
        return []
    expected = {*view.node_ips, *health.member_hosts(view, Database.NB)}
    return [pod for pod in unready if pod.address in expected and (node := view.node(pod.node or "")) and node.ready]


def blocked_pods(view: ClusterView) -> list[Pod]:
    """Return the pods that have restarted and cannot start, because their NODE_IPS lacks the leader of nb."""
    if not is_required_at_start(view) or (leader := leader_host(view)) is None:
        return []
    failed = (pod for pod in starting_pods(view) if pod.restarts or pod.reason == "CrashLoopBackOff")
    return [pod for pod in failed if leader not in node_ips_of(pod)]


def blocked_hosts(view: ClusterView) -> tuple[str, ...]:
    """Return the addresses of the pods that cannot start because their NODE_IPS lacks the leader of nb.

    These members need no repair. They start once leadership has moved to an address that they list.
    """
    return tuple(pod.address for pod in blocked_pods(view) if pod.address)


def unlisted_leader(view: ClusterView, stopping: Collection[str] = ()) -> str | None:
    """Return the address of the leader of nb if it has to transfer leadership so that pods can start, or else None.

    The leader must be in the NODE_IPS of every pod that is starting now. If no pod is starting, the leader must be in
    the Deployment's NODE_IPS, which the next pod will get.

    Also return None if a transfer could not help, because no live member is in all of these lists. Members at the
    addresses in ``stopping`` do not count as live.
    """
    if not is_required_at_start(view) or (leader := leader_host(view)) is None:
        return None
    lists = [node_ips_of(pod) for pod in starting_pods(view)] or [view.node_ips]
    if all(leader in addresses for addresses in lists):
        return None
    return leader if health.live_hosts(view, Database.NB).difference(stopping).intersection(*lists) else None


def is_membership_settled(view: ClusterView, database: Database) -> bool:
    """Return whether every earlier kick in ``database`` has been either committed or dropped by the current leader."""
    pair = view.leader(database)
    return pair is not None and pair[1].own_term_committed and not pair[1].change_pending
