"""Rules for where the leaders of nb and sb may be while ovn-central pods have different NODE_IPS.

During a membership change, some pods have a list that lacks a member. Two programs in a pod connect only to the
addresses in that pod's list, and need the leader of nb:

- If OVN_VERSION_COMPATIBILITY is not empty, Kube-OVN's start script writes it to nb with a leader-only ``ovn-nbctl``.
  The container exits if that fails. The script ignores the variable since v1.15.25 and v1.16.4.
- ovn-northd needs only the leader of sb to hold its lock. If it cannot find the leader of nb, it keeps the lock, and no
  instance propagates changes from nb to sb.

An ovn-northd that cannot find a leader also backs off, until it tries only one address every 8 s. If that instance is
needed later, sb receives no changes until it has reconnected. The leader of sb must therefore leave the old node
early too. The back-off starts after one attempt at each address, and doubles from 1 s. Run digests exclude it, because
no procedure can control which successor OVSDB chooses.

``harness.runner.start_guard`` applies these rules before each step and at each poll, so a stall lasts longer if exec
is slow. ``harness.procedures.steps.leadership`` applies them before a member stops.

OVS 3.1 before 3.1.5 always chooses the same successor, so leadership can alternate between the old node and the next
member to restart. The runner then moves it once that member has stopped. If the member's new pod starts first, it can
exit once.

The default order avoids most of these transfers, because it lets every pod list every voter wherever it can.
``bench/nb_leader.py`` and ``bench/nb_to_sb.py`` measure the remaining cases.

Transfers that can restart the leader
-------------------------------------

On some Kube-OVN releases, a leadership transfer can end the former leader's container. Every route then follows these
rules, also if the release is unknown:

- The leaders move before a member stops, and only if quorum would survive the loss of the former leader.
- A node transfers both of its databases together, so that neither needs an election if the container exits. If
  OVN_VERSION_COMPATIBILITY is set and the pod does not list every member, nb moves first and alone, so that the
  container can restart.
- No other member stops for at least 6 s, and then only after a health check. ``apply`` and ``plan.sh`` also wait until
  the leader checker has updated the pod's leader labels.

A transfer is made without that protection only if the cluster cannot recover otherwise. That is the case if a pod
cannot start because it lacks the leader of nb, a repaired member cannot find the leaders, or a stopping run leaves the
clients without a leader. A replacement in a cluster of two members can also need such a transfer.

If a member fails and the old and the new node then lead one database each, sb receives no changes. If that lasts for
30 s, or the run stops, nb moves without the protection too. A quorum loss then ends once the former leader has
restarted (see :func:`harness.cluster.transfer_risk.can_end_stall`).

Lock transfers
--------------

While the pods have different lists, ``apply`` and ``plan.sh`` also move ovn-northd's lock to a connected instance:

- Before nb moves on its own, the lock goes to an instance that lists every member.
- After each leadership transfer, it goes to an instance that lists both leaders.
- Before a pod stops, it goes to an instance that lists both leaders and runs in another pod. The run waits up to 45 s
  for such an instance to reconnect.

To move the lock, they run ``ovn-appctl -t ovn-northd pause`` and ``resume`` in each other pod, in a single exec. That
includes a Ready pod whose nb server has failed, because its ovn-northd can still hold the lock. Those instances move
to the end of the lock's queue and remain on standby. ``guide`` shows these commands before a leader restarts in a
replacement or an addition. The printed commands include them only where a leadership transfer can restart the leader.

A lock transfer is not a step, so saved plans get it too. If it fails, the run continues without it.
"""

from collections.abc import Collection

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Pod, health, rollout_order
from harness.cluster.addresses import host_of, split_list
from harness.cluster.kube_ovn_releases import ignores_version_compatibility


def is_required_at_start(view: ClusterView) -> bool:
    """Return whether an ovn-central pod can only start if its NODE_IPS lists the leader of nb.

    This is the case if OVN_VERSION_COMPATIBILITY has a value, and the start script of the template or of a pod reads
    it. If the input does not show the variable or the release, assume that it is required.
    """
    central = view.workload(CENTRAL)
    if central is None or central.sets_version_compatibility is False:
        return False
    image_releases = (central.release, *(pod.release for pod in view.pods_of(CENTRAL) if pod.active))
    releases = (view.versions.kube_ovn, *filter(None, image_releases))
    return not all(map(ignores_version_compatibility, releases))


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


def is_server_about_to_stop(view: ClusterView) -> bool:
    """Return whether a live server may be about to stop, because the rollout is running or its pod is terminating."""
    central = view.workload(CENTRAL)
    return central is None or central.is_resumed or _is_live_pod_terminating(view)


def _is_live_pod_terminating(view: ClusterView) -> bool:
    """Return whether the pod of a live server is terminating.

    A terminating pod can remain visible for a long time. Once its replacement is Ready, the server at that address
    belongs to the replacement.
    """
    pods = view.pods_of(CENTRAL)
    replaced = {pod.address for pod in pods if pod.active and pod.ready}
    terminating = {pod.address for pod in pods if pod.terminating} - replaced
    return bool(terminating) and not terminating.isdisjoint(health.live_hosts(view, Database.NB))


def _start_address_lists(view: ClusterView, stopping: Collection[str]) -> list[tuple[str, ...]]:
    """Return the NODE_IPS of each starting pod, or else that of the Deployment, because the next pod will get it.

    Omit the Deployment's list while Kubernetes is stopping a live server, unless the caller names that server in
    ``stopping``. OVSDB could choose it as the next leader. The transfer can wait, because the next pod starts only
    after that server has stopped.
    """
    if pods := starting_pods(view):
        return [node_ips_of(pod) for pod in pods]
    central = view.workload(CENTRAL)
    is_rolling = central is not None and central.is_resumed and bool(rollout_order.outdated_pods(view, central))
    if not stopping and (is_rolling or _is_live_pod_terminating(view)):
        return []
    return [view.node_ips]


def _northd_address_lists(view: ClusterView, stopping: Collection[str]) -> list[tuple[str, ...]]:
    """Return the NODE_IPS of each pod whose ovn-northd may hold the lock, because it lists the leader of sb.

    Return nothing while a live server may be about to stop. OVSDB could choose that server as the next leader, and nb
    would then have to wait for an election timeout.
    """
    if (sb_leader := view.leader(Database.SB)) is None or is_server_about_to_stop(view):
        return []
    host = host_of(sb_leader[1].address)
    pods = (pod for pod in view.pods_of(CENTRAL) if pod.active and pod.ready and pod.address not in stopping)
    return [addresses for addresses in map(node_ips_of, pods) if host in addresses]


def prevents_start(view: ClusterView, stopping: Collection[str] = ()) -> bool:
    """Return whether a starting pod, or else the next pod, cannot start unless the leadership of nb moves.

    Members at the addresses in ``stopping`` do not count as possible leaders.
    """
    if not is_required_at_start(view) or (leader := leader_host(view)) is None:
        return False
    lists = _start_address_lists(view, stopping)
    if all(leader in addresses for addresses in lists):
        return False
    return bool(health.live_hosts(view, Database.NB).difference(stopping).intersection(*lists))


def is_start_blocked(view: ClusterView) -> bool:
    """Return whether a pod exists that cannot start until the leadership of nb moves.

    Waiting cannot make that transfer safer, because the cluster tolerates a failure again only after the pod starts.
    """
    return bool(starting_pods(view)) and prevents_start(view)


def unlisted_leader(view: ClusterView, stopping: Collection[str] = ()) -> str | None:
    """Return the address of the leader of nb if it has to transfer leadership, or else None.

    If pods need the leader to start, it must be in the NODE_IPS of every starting pod, or else of the next pod (see
    :func:`_start_address_lists`). While the rollout is paused and no live server's pod is terminating, the leader must
    also be in the NODE_IPS of every pod whose ovn-northd may hold the lock.

    If no live member is in all of these lists, starting pods take precedence. Return None if a transfer could not help
    them either. Members at the addresses in ``stopping`` do not count as live.
    """
    if (leader := leader_host(view)) is None:
        return None
    start_lists = _start_address_lists(view, stopping) if is_required_at_start(view) else []
    for lists in ([*start_lists, *_northd_address_lists(view, stopping)], start_lists):
        if all(leader in addresses for addresses in lists):
            return None
        if health.live_hosts(view, Database.NB).difference(stopping).intersection(*lists):
            return leader
    return None


def _leader_that_causes_backoff(view: ClusterView, database: Database) -> str | None:
    """Return the address of the database's leader if an ovn-northd would back off because of it, or else None.

    The leader must be in the Deployment's NODE_IPS as soon as a pod with that list runs or can start. In a replacement,
    it therefore leaves the old node before the new node's pod starts. In a removal, it leaves while the first restarted
    member is down, so that OVSDB cannot choose that member just before it stops.

    A leader on the new node may stay there. Its own ovn-northd lists it, and a transfer could choose the old node.

    Return None if no live member is in the lists of the Deployment and all running pods, or while a server is
    joining or leaving.
    """
    if (pair := view.leader(database)) is None or is_server_about_to_stop(view):
        return None
    status = pair[1]
    if (leader := host_of(status.address)) in view.node_ips:
        return None
    if status.pending_additions or status.removing or not is_membership_settled(view, database):
        return None
    live = health.live_hosts(view, database)
    lists = [node_ips_of(pod) for pod in view.pods_of(CENTRAL) if pod.active and pod.address in live]
    is_needed = not live.issuperset(view.node_ips) or any(leader not in addresses for addresses in lists)
    return leader if is_needed and live.intersection(view.node_ips, *lists) else None


def unlisted_leaders(view: ClusterView) -> dict[Database, str]:
    """Return the address of each leader that has to transfer leadership, by database.

    The result includes :func:`unlisted_leader`, and the leaders that would make an ovn-northd back off.
    """
    leaders = {database: _leader_that_causes_backoff(view, database) for database in DATABASES}
    leaders[Database.NB] = unlisted_leader(view) or leaders[Database.NB]
    return {database: host for database, host in leaders.items() if host is not None}


def preferred_sb_leaders(view: ClusterView) -> frozenset[str]:
    """Return the addresses at which the leader of sb lets nb choose any new leader without stalling ovn-northd.

    Only an ovn-northd that lists the leader of sb can hold the lock. An address qualifies if every pod that lists it
    also lists every live member of nb. The old node never qualifies, because new pods do not list it. The result is
    empty if every pod lists every live member, because the leader of sb then makes no difference.
    """
    live = health.live_hosts(view, Database.NB)
    lists = [node_ips_of(pod) for pod in view.pods_of(CENTRAL) if pod.active and pod.address in live]
    incomplete = [addresses for addresses in lists if not live.issubset(addresses)]
    if not incomplete:
        return frozenset()
    return health.live_hosts(view, Database.SB).intersection(view.node_ips).difference(*incomplete)


def is_membership_settled(view: ClusterView, database: Database) -> bool:
    """Return whether every earlier kick in ``database`` has been either committed or dropped by the current leader."""
    pair = view.leader(database)
    return pair is not None and pair[1].own_term_committed and not pair[1].change_pending
