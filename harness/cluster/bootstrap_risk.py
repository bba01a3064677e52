"""Find the leaders whose own pod would bootstrap a second cluster if it lost its files.

Kube-OVN's start script bootstraps both databases if the pod has no files, is first in its own NODE_IPS, and finds no
leader of nb. If that pod was the leader, the other members have not elected a successor by the time it restarts. If it
was a follower, it finds the leader and joins. Some address is always first, so only the leader can move.

The leader of sb matters too. Without it, the script tries to join sb through the pod's own address, and exits after nb
has joined under a new ID. nb then has four members of which two run, so the next start finds no leader of nb either.
"""

import re
from collections.abc import Collection

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health
from harness.cluster.addresses import host_of
from harness.cluster.nb_leader import node_ips_of

_FIRST_OVS_WITH_RANDOM_SUCCESSOR = (3, 1, 5)


def find_bootstrapping_hosts(view: ClusterView) -> frozenset[str]:
    """Return the address of each pod that is first in its own NODE_IPS. A restarted container keeps that list."""
    pods = (pod for pod in view.pods_of(CENTRAL) if pod.active)
    return frozenset(pod.address for pod in pods if pod.address and node_ips_of(pod)[:1] == (pod.address,))


def find_exposed_leaders(view: ClusterView, unsuitable: Collection[str] = ()) -> list[Database]:
    """Return the databases whose leader could bootstrap a second cluster, if a transfer can end that safely.

    sb comes first, because its new leader grants ovn-northd's lock again. The members at the addresses in
    ``unsuitable`` do not count as possible successors.
    """
    bootstrapping = find_bootstrapping_hosts(view)
    leaders = ((database, view.leader(database)) for database in (Database.SB, Database.NB))
    exposed = [database for database, pair in leaders if pair is not None and host_of(pair[1].address) in bootstrapping]
    if not exposed or not _chooses_successor_at_random(view.versions.ovs):
        return []
    # The transfer is optional, so it waits for a cluster in which it can neither delay a kick nor hit a failed member.
    members = health.all_member_hosts(view)
    if any(health.live_hosts(view, database) != members for database in DATABASES):
        return []
    # OVSDB can choose any member. A leader that some pod does not list would stall sb (see nb_leader.py).
    lists = [view.node_ips, *(node_ips_of(pod) for pod in view.pods_of(CENTRAL) if pod.address in members)]
    if not all(map(members.issubset, lists)):
        return []
    return exposed if members.difference(bootstrapping, unsuitable) else []


def _chooses_successor_at_random(ovs: str) -> bool:
    """Return whether repeated transfers can reach every member. Assume that they can if the release is unknown."""
    release = tuple(map(int, re.findall(r"\d+", ovs)))
    return not release or release >= _FIRST_OVS_WITH_RANDOM_SUCCESSOR
