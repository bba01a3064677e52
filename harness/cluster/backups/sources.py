"""Select the servers to back up a database from. A new backup must not come from a server with outdated data."""

from harness.cluster import ClusterView, Database, MemberStatus, health
from harness.cluster.addresses import host_of
from harness.errors import OvnswapError, Refused

_TODO = "run ovnswap status, fix the problems it reports, then rerun this command"


def select_sources(view: ClusterView, database: Database) -> dict[str, MemberStatus]:
    """Return the status of each caught-up member with healthy storage, by node, with the leader last.

    Copying a database needs memory in the container and may get the server killed. The leader is last because losing a
    follower is less disruptive.

    Raise :class:`Refused` if no member is known to have the current data. Raise :class:`OvnswapError` instead if no
    leader with quorum was found and a server could not be queried.
    """
    pair = view.leader(database)
    if pair is None or not _has_quorum(view, database, pair[1]):
        seen = f"cannot back up {database}: it has no leader" + ("" if pair is None else " with quorum")
        for report in view.reports:
            if report.database is database and report.query_failed:
                why = f"failed to query the server on {report.node}: {report.error}"
                todo = "check that you can exec into the ovn-central pods, then rerun this command"
                raise OvnswapError(f"cannot back up {database}: its state is unknown", why=why, todo=todo)
        raise Refused(seen, why="a copy could lack committed writes", todo=_TODO)
    leader = pair[1]
    if evidence := _find_split(view, database, leader):
        raise Refused(f"cannot back up {database}: its cluster may be split", why=evidence, todo=_TODO)
    sources = [
        (node, status)
        for node, status in view.statuses(database)
        if status.storage in (None, "ok") and _is_caught_up(view, database, status, leader)
    ]
    if not sources:
        raise Refused(f"cannot back up {database}: no caught-up member has healthy storage", todo=_TODO)
    return dict(sorted(sources, key=lambda source: source[1].is_leader))


def can_block_server(view: ClusterView, database: Database, node: str) -> bool:
    """Check whether the server on ``node`` may stop responding for a long time, as it does during a large dump.

    That is harmless for a follower if the other members keep quorum, and for a server that is not a member. It is also
    harmless if the server reports that it has lost quorum, because there are no writes to stall.
    """
    status = dict(view.statuses(database)).get(node)
    if status is None:
        return False
    pair = view.leader(database)
    if pair is None:
        return health.is_disconnected(status)
    host, members = host_of(status.address), health.member_hosts(view, database)
    if status.cluster_id != pair[1].cluster_id or host not in members:
        return True
    others = [other for other in members if other != host and health.is_voter(view, database, other)]
    return not status.is_leader and len(others) >= health.majority(len(members))


def _has_quorum(view: ClusterView, database: Database, leader: MemberStatus) -> bool:
    """Check whether ``leader`` has committed an entry of its term and a majority of the members follow it.

    The role alone is not enough, because a partitioned leader keeps its role until its election timer expires.
    """
    configured = {entry.sid4 for entry in leader.servers}
    confirming = [
        status
        for _, status in view.statuses(database)
        if status.server_id[:4] in configured
        and status.is_member
        and (status.cluster_id, status.term) == (leader.cluster_id, leader.term)
        and (status.server_id == leader.server_id or status.leader == leader.nickname)
    ]
    return leader.own_term_committed and 2 * len(confirming) > len(leader.servers)


def _find_split(view: ClusterView, database: Database, leader: MemberStatus) -> str:
    """Return the evidence that another server may have different data than ``leader``, or "" if there is none."""
    for node, status in view.statuses(database):
        if health.is_foreign(view, database, status):
            return f"the server on {node} has cluster ID {status.cluster_id}, but the leader has {leader.cluster_id}"
    if rivals := health.rival_leaders(view, database):
        return f"the server on {rivals[0][0]} is a second leader in term {leader.term}"
    # A node that bootstraps a new cluster while the others are down has quorum on its own.
    if 2 * len(leader.servers) <= len(view.node_ips):
        return f"only {len(leader.servers)} of the {len(view.node_ips)} servers in NODE_IPS are members"
    return ""


def _is_caught_up(view: ClusterView, database: Database, status: MemberStatus, leader: MemberStatus) -> bool:
    """Check whether the server that reported ``status`` is a caught-up member in the configuration of ``leader``.

    Unlike ``health.is_voter``, this matches the server by its ID. It therefore also accepts a server that shares its
    host with a stale member.
    """
    return any(
        status.server_id.startswith(entry.sid4)
        and not entry.phase
        and not health.server_problems(view, database, entry, leader)
        for entry in leader.entry_at(status.address)
    )
