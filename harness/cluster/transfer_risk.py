"""Decide whether a leadership transfer could cost quorum.

Kube-OVN's leader checker reads whether its own server is the leader, sends some API requests, and then queries its
peers. If leadership moves in between, it takes the successor for a second leader. Some releases then end the former
leader's container, which stops its nb and sb servers. On these releases, a transfer counts as a restart of the leader.
"""

from collections.abc import Collection

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Pod, health, nb_leader
from harness.cluster.addresses import host_of
from harness.cluster.kube_ovn_releases import parse_release
from harness.cluster.running_releases import find_central_releases

CHECKER_ROUND = 6
"""The seconds after a transfer in which the leader checker can still end the container.

On real pods, the checker needed up to 0.8 s for a poll, and the container exited 1.3 s after the transfer. The rest
allows for the checker's timeouts: 1 s for each query of an unresponsive peer, and 3 s for ovn-northd.
"""


def _exits_on_first_detection(release: str) -> bool:
    version = parse_release(release)
    is_unknown = version == (0, 0)
    return is_unknown or (14, 21) <= version < (15, 22) or (16, 0) <= version < (16, 3)


def can_transfer_stop_leader(view: ClusterView) -> bool:
    """Return whether a transfer can stop the former leader. Assume that it can if the release is unknown."""
    return any(map(_exits_on_first_detection, find_central_releases(view) or ("",)))


def is_release_known_to_be_affected(view: ClusterView) -> bool:
    """Return whether a transfer can stop the former leader, without assuming that for an unknown release."""
    known = (release for release in find_central_releases(view) if parse_release(release) != (0, 0))
    return any(map(_exits_on_first_detection, known))


def is_transfer_safe(view: ClusterView, hosts: Collection[str]) -> bool:
    """Return whether nb and sb keep quorum if the servers at ``hosts`` transfer leadership now."""
    if not can_transfer_stop_leader(view):
        return True
    # A pod that is starting or terminating can stop at any moment. So can one that was kicked from either database,
    # because it fails its health check.
    reliable = {pod.address for pod in view.pods_of(CENTRAL) if pod.active and pod.ready}
    for database in DATABASES:
        reliable &= health.live_hosts(view, database)
    remaining = reliable.difference(hosts)
    return all(len(remaining) >= health.majority(len(health.members(view, database))) for database in DATABASES)


def is_sb_stalled_by_lists(view: ClusterView) -> bool:
    """Return whether sb receives no changes, because no Ready pod has both leaders in its NODE_IPS."""
    leaders = {host_of(pair[1].address) for pair in map(view.leader, DATABASES) if pair is not None}
    lists = [nb_leader.node_ips_of(pod) for pod in view.pods_of(CENTRAL) if pod.active and pod.ready]
    if len(leaders) < len(DATABASES) or not lists or not all(lists):
        return False
    return not any(leaders.issubset(addresses) for addresses in lists)


def can_end_stall(view: ClusterView) -> bool:
    """Return whether sb is stalled, and the leader of nb should transfer leadership even if that can cost quorum.

    The stall lasts until a leader moves, whereas the quorum loss ends when the former leader's container has restarted.
    nb moves instead of sb, because the checker exits only if the pod lists the successor. The container then finds the
    leader of nb that it needs to start, unless an election chooses an unlisted one and costs it another attempt.
    """
    if not is_sb_stalled_by_lists(view) or nb_leader.is_server_about_to_stop(view):
        return False
    # The container does not return if its pod is being deleted, or if one of its servers has failed or was kicked.
    host = nb_leader.leader_host(view)
    has_ready_pod = any(pod.address == host and pod.active and pod.ready for pod in view.pods_of(CENTRAL))
    is_voter = all(host in health.member_hosts(view, db) and host in health.live_hosts(view, db) for db in DATABASES)
    return has_ready_pod and is_voter


def _find_unusable_leaders(view: ClusterView, pod: Pod | None) -> frozenset[str]:
    """Return the live members that would keep the container of ``pod`` from restarting if they led nb."""
    if pod is None or not nb_leader.is_required_at_start(view):
        return frozenset()
    return health.live_hosts(view, Database.NB).difference(nb_leader.node_ips_of(pod))


def select_databases(view: ClusterView, node: str) -> list[Database]:
    """Return the databases that ``node`` should transfer together, if the transfer can stop it.

    These are normally all of which it is the leader, because the others would need an election if its container exited.

    If the pod needs the leader of nb to start and does not list every member, its exit must not coincide with an
    unlisted leader. Only another transfer could then bring it back, while the cluster may not tolerate a failure.
    nb therefore moves first and alone: the checker exits only if it finds the successor among its own addresses.
    """
    leaders = {database: pair[0] for database in DATABASES if (pair := view.leader(database)) is not None}
    led = [database for database, leader in leaders.items() if leader == node]
    unusable = _find_unusable_leaders(view, view.central_pod(node))
    if unusable and Database.NB in led:
        return [Database.NB]
    return [] if nb_leader.leader_host(view) in unusable else led
