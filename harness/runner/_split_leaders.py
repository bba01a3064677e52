"""Report a write stall that a stopping run leaves behind, because the transfer that would end it could cost quorum."""

from __future__ import annotations

from harness.cluster import CENTRAL, DATABASES, ClusterView, nb_leader
from harness.cluster.transfer_risk import is_transfer_safe
from harness.procedures.steps.leadership import find_leader_hosts


def describe_withheld_transfer(view: ClusterView) -> str:
    """Return a warning if no ovn-northd lists both leaders and neither leader can transfer safely, or else "".

    The runner does not force that transfer. If the former leader's container exits, nb stops accepting writes too. The
    container may then fail to restart, because its NODE_IPS lacks a member that can become the leader of nb.
    """
    leaders = find_leader_hosts(view)
    hosts = set(leaders.values())
    lists = [nb_leader.node_ips_of(pod) for pod in view.pods_of(CENTRAL) if pod.active and pod.ready]
    if len(hosts) < len(DATABASES) or not lists or any(hosts.issubset(addresses) for addresses in lists):
        return ""
    if any(is_transfer_safe(view, (host,)) for host in hosts):
        return ""
    places = " and ".join(f"{database} on {view.name_at(host)}" for database, host in leaders.items())
    return (
        f"new pods get no network until you act (no ovn-northd lists both leaders: {places}) -> "
        "restore the failed member, then run `ovnswap resume`. If that is not possible soon, run the leadership "
        "transfer that `ovnswap status` shows. ovnswap did not send it, because Kube-OVN may restart the former "
        "leader, and nb and sb would have no quorum until it is back"
    )
