"""Evaluate the health of a Raft cluster from its servers' statuses. These are pure functions of a view.

The rules follow from how OVSDB changes membership. Query every server instead of trusting a single one. Allow a change
only if a single leader has committed an entry in its own term and no other change is pending.
"""

from collections import Counter
from collections.abc import Iterable
from itertools import combinations

from harness.cluster import DATABASES, ClusterView, Database, MemberStatus, ServerEntry
from harness.cluster.addresses import host_of
from harness.cluster.failed_queries import describe_missing_leader, find_unqueried_voters
from harness.cluster.problems import CHANGE_PENDING, LOG_LAG, STALE_MEMBER, UNRESPONSIVE, HealthProblem, Symptom
from harness.util.phrases import count_noun

MAX_LAG = 16
"""The number of entries by which a caught-up voter may lag behind the leader.

With a busy client, this many entries can be in the process of being replicated.
"""


def majority(members: int) -> int:
    """Return the quorum size for ``members`` servers (Raft, section 5.1). Raise ValueError if there are none."""
    if members < 1:
        raise ValueError(f"a majority needs at least one server, got {members}")
    return members // 2 + 1


def margin(live: int, members: int) -> int:
    """Return the number of further failures that can be tolerated. It is negative if quorum is already lost."""
    return live - majority(members)


def authoritative_status(view: ClusterView, database: Database) -> tuple[str, MemberStatus] | None:
    """Return the node and status of the server whose configuration is authoritative, or None if none responds.

    This is the leader. Without a leader, it is the server with the longest log among those with the highest term.
    """
    leader = view.leader(database)
    if leader is not None:
        return leader
    own = (pair for pair in view.statuses(database) if not is_foreign(view, database, pair[1]))
    return max(own, key=lambda pair: (pair[1].term, pair[1].log_end), default=None)


def is_foreign(view: ClusterView, database: Database, status: MemberStatus) -> bool:
    """Check whether the server that reported ``status`` belongs to another Raft cluster than the main one.

    :meth:`ClusterView.cluster_id` determines the main cluster.
    """
    return status.cluster_id is not None and status.cluster_id != view.cluster_id(database)


def is_disconnected(status: MemberStatus) -> bool:
    """Check whether a server considers itself a member but is disconnected and has no leader.

    If the other servers do not list it, it was kicked while it was down, or it has a stale disk.
    """
    return "disconnected" in status.status and not status.has_leader


def is_joining(status: MemberStatus) -> bool:
    """Check whether a server is waiting to join the cluster. Such a server has no rows yet."""
    return status.status.startswith("joining")


def members(view: ClusterView, database: Database) -> tuple[ServerEntry, ...]:
    """Return the configuration that :func:`authoritative_status` reports. It is empty if no server responds."""
    authority = authoritative_status(view, database)
    return authority[1].servers if authority is not None else ()


def member_hosts(view: ClusterView, database: Database) -> tuple[str, ...]:
    """Return the sorted hosts of the database's members. A host appears once for each server configured on it."""
    return tuple(sorted([host_of(entry.address) for entry in members(view, database)]))


def _identify(status: MemberStatus) -> tuple[str, str]:
    """Return a server's four-digit ID and its host. The ID alone is the same for one in 65536 pairs of servers."""
    return status.server_id[:4], host_of(status.address)


def _identify_entry(entry: ServerEntry) -> tuple[str, str]:
    return entry.sid4, host_of(entry.address)


def stale_members_at(view: ClusterView, database: Database, host: str) -> tuple[list[ServerEntry], list[ServerEntry]]:
    """Return the servers configured at ``host``, and the stale ones among them.

    A configured server counts as stale if no responding server on that host has its ID.
    """
    alive = {_identify(status) for _, status in view.statuses(database)}
    here = [entry for entry in members(view, database) if host_of(entry.address) == host]
    return here, [entry for entry in here if _identify_entry(entry) not in alive]


def list_cluster_ids(view: ClusterView) -> tuple[str, ...]:
    """Return the Raft cluster IDs of nb and sb. An unknown ID is ""."""
    return tuple(view.cluster_id(database) or "" for database in DATABASES)


def all_member_hosts(view: ClusterView) -> frozenset[str]:
    """Return the hosts that have a member of nb or sb."""
    return frozenset(host for database in DATABASES for host in member_hosts(view, database))


def live_hosts(view: ClusterView, database: Database) -> frozenset[str]:
    """Return the hosts of configured servers that respond, are cluster members and know a leader."""
    configured = {_identify_entry(entry) for entry in members(view, database)}
    live: set[str] = set()
    for _, status in view.statuses(database):
        if status.is_member and status.has_leader and _identify(status) in configured:
            live.add(host_of(status.address))
    return frozenset(live)


def running_hosts(view: ClusterView, database: Database) -> frozenset[str]:
    """Return the hosts whose server responds as a member, even if it knows no leader.

    Unlike :func:`live_hosts`, this does not treat the servers as down during an election.
    """
    own = (status for _, status in view.statuses(database) if not is_foreign(view, database, status))
    answering = (status for status in own if status.is_member or "disconnected" in status.status)
    return frozenset(host_of(status.address) for status in answering)


def is_down(view: ClusterView, host: str) -> bool:
    """Check whether no member is running at ``host``, or its node is NotReady."""
    node = view.node_at(host)
    return not any(host in running_hosts(view, db) for db in DATABASES) or (node is not None and not node.ready)


def rival_leaders(view: ClusterView, database: Database) -> list[tuple[str, MemberStatus]]:
    """Return the node and status of each additional leader that was elected in the same term as the leader.

    OVSDB does not resolve this state. Neither leader steps down, and each follower reports the leader that it last
    heard from (``raft_update_leader`` in ovsdb/raft.c). The logs then contain different entries with the same index
    and term, which Raft treats as identical.
    """
    pair = view.leader(database)
    if pair is None or not pair[1].own_term_committed or view.leader_is_derived(database):
        return []
    # Compare node names, because equal tuples are not identical objects in compiled code.
    others = (leader for leader in view.leaders(database) if leader[0] != pair[0])
    return [leader for leader in others if (leader[1].cluster_id, leader[1].term) == (pair[1].cluster_id, pair[1].term)]


def leader_problems(view: ClusterView, database: Database, ignore: Iterable[str] = ()) -> list[HealthProblem]:
    """Return the reasons why the leader cannot accept a membership change now.

    A second leader in the same term is not reported if its host is in ``ignore``.
    """
    leaders = [pair for pair in view.leaders(database) if not is_foreign(view, database, pair[1])]
    if len(leaders) > 1:
        departing = [pair for pair in rival_leaders(view, database) if host_of(pair[1].address) in ignore]
        leaders = [pair for pair in leaders if pair not in departing]
    if not leaders:
        return [describe_missing_leader(view, database)]
    if len(leaders) > 1:
        claims = ", ".join(f"{node} (term {status.term})" for node, status in leaders)
        text = f"{database}: more than one server claims to be the leader: {claims}"
        return [HealthProblem(text, Symptom("several leaders"))]
    node, leader = leaders[0]
    if view.leader_is_derived(database):
        text = f"the status of the {database} leader on {node} is missing; only a follower reports it as leader"
        return [HealthProblem(text, Symptom.on("leader not queried", node))]
    found = []
    if not leader.own_term_committed:
        uncommitted = count_noun(leader.uncommitted, "uncommitted entry", "uncommitted entries")
        text = f"{database} leader on {node} has not committed an entry in its current term yet ({uncommitted})"
        found.append(HealthProblem(text, Symptom.on("term not committed", node)))
    if leader.change_pending:
        text = f"{database} leader on {node} has a membership change pending"
        found.append(HealthProblem(text, Symptom.on(CHANGE_PENDING, node)))
    return found


def duplicate_hosts(view: ClusterView, database: Database) -> dict[str, int]:
    """Return the server count of each host with several configured servers. At most one of them can be live."""
    return {host: count for host, count in Counter(member_hosts(view, database)).items() if count > 1}


def duplicate_problems(view: ClusterView, database: Database, ignore: Iterable[str] = ()) -> list[HealthProblem]:
    """Return a problem for each of the :func:`duplicate_hosts` that is not in ``ignore``."""
    found = []
    for host, count in duplicate_hosts(view, database).items():
        if host not in ignore:
            text = f"{database} has {count} servers configured at {host}, and all but one are stale members"
            found.append(HealthProblem(text, Symptom.on(STALE_MEMBER, host)))
    return found


def foreign_problems(view: ClusterView, database: Database, ignore: Iterable[str] = ()) -> list[HealthProblem]:
    """Return a problem for each server that belongs to another Raft cluster and is not a member of this one.

    Servers on the hosts in ``ignore`` are skipped. :func:`server_problems` performs this check for members.
    """
    here = {_identify_entry(entry) for entry in members(view, database)}
    found = []
    for node, status in view.statuses(database):
        sid4, host = _identify(status)
        if is_foreign(view, database, status) and (sid4, host) not in here and host not in ignore:
            text = f"{database} server {sid4} on {node} belongs to another cluster ({status.cluster_id})"
            found.append(HealthProblem(text, Symptom.on("foreign server", node), foreign_sid4=sid4))
    return found


def server_problems(
    view: ClusterView, database: Database, entry: ServerEntry, leader: MemberStatus
) -> list[HealthProblem]:
    """Return the first problem of a configured server, or an empty list.

    The server may be unresponsive, removed, terminating, in another cluster, not following the leader, or behind in its
    configuration or log.
    """
    host = host_of(entry.address)
    # Also compare the address, because one in 65536 pairs of servers has the same four-digit ID.
    matching = (s for _, s in view.statuses(database) if s.server_id.startswith(entry.sid4))
    status = next((s for s in matching if host_of(s.address) == host), None)
    if status is None:
        is_unqueried = view.leader_is_derived(database) and view.report(database, view.name_at(host)) is None
        if is_unqueried:
            return []
        text = "does not respond"
        if host in find_unqueried_voters(view, database):
            text = f"still votes, but cannot be queried; check the kubelet on {view.name_at(host)}"
        return [_describe_server(database, entry, text, UNRESPONSIVE)]
    if not status.is_member:
        text = f"is not an active member: its status is {status.status!r}"
        return [_describe_server(database, entry, text, f"status {status.status}")]
    if is_terminating(view, host):
        return [_describe_server(database, entry, "is about to stop: its pod is being deleted", "terminating")]
    if status.cluster_id != leader.cluster_id:
        text = f"belongs to another cluster ({status.cluster_id})"
        return [_describe_server(database, entry, text, "foreign member")]
    follows_other = not status.is_leader and status.leader != leader.nickname
    if follows_other and all(status.leader != rival.nickname for _, rival in rival_leaders(view, database)):
        return [_describe_server(database, entry, f"does not follow the leader {leader.nickname}", "other leader")]
    if {s.sid4 for s in status.servers} != {s.sid4 for s in leader.servers}:
        text = "has not received the leader's configuration yet"
        return [_describe_server(database, entry, text, "outdated configuration")]
    return _find_log_problems(database, entry, follower=status, leader=leader)


def _find_log_problems(
    database: Database, entry: ServerEntry, *, follower: MemberStatus, leader: MemberStatus
) -> list[HealthProblem]:
    """Report a problem if the server is lagging, or if the leader has stopped sending it new entries."""
    if _is_unacknowledged(entry, follower, leader) and not is_lagging(entry, leader):
        text = "receives no new entries, because it has not acknowledged the previous ones"
        return [_describe_server(database, entry, text, "lagging")]
    return lag_problems(database, entry, leader)


def _is_unacknowledged(entry: ServerEntry, follower: MemberStatus, leader: MemberStatus) -> bool:
    """Check whether the leader withholds new entries until ``follower`` acknowledges those that it has received.

    The leader sends a new entry only to the followers whose next index is that entry's (ovsdb/raft.c). Any other
    follower is catching up, which normally takes a few round trips. If its disk is full at that time, it never replies,
    even after space is freed. Its lag stays below :data:`MAX_LAG` for as long as the clients write little.
    """
    if entry.is_self or entry.next_index is None:
        return False
    return entry.next_index < leader.log_end and entry.next_index < follower.log_end


def _describe_server(database: Database, entry: ServerEntry, text: str, symptom: str) -> HealthProblem:
    """Return the problem ``text`` of the configured server ``entry``."""
    host = host_of(entry.address)
    return HealthProblem(f"{database} server {entry.sid4} at {host} {text}", Symptom.on(symptom, host))


def unconnected_followers(view: ClusterView, database: Database) -> list[tuple[MemberStatus, MemberStatus]]:
    """Return the pairs of followers that are not connected, and therefore cannot vote for each other.

    Each server opens a connection to every other server (ovsdb/raft.c). One of the two connections is sufficient.
    """
    own = [s for _, s in view.statuses(database) if s.is_member and s.has_leader and not s.is_leader]
    pairs = []
    for first, second in combinations(own, 2):
        links = [c.connected for c in first.connections if c.nickname == second.nickname]
        links += [c.connected for c in second.connections if c.nickname == first.nickname]
        if links and not any(links):
            pairs.append((first, second))
    return pairs


def connection_problems(view: ClusterView, database: Database, ignore: Iterable[str] = ()) -> list[HealthProblem]:
    """Return a problem for each :func:`unconnected_followers` pair that has no host in ``ignore``."""
    pairs = [
        (host_of(first.address), host_of(second.address)) for first, second in unconnected_followers(view, database)
    ]
    return [
        HealthProblem(
            f"{database} servers at {first} and {second} cannot connect to each other",
            Symptom.on("unconnected", first, second),
        )
        for first, second in pairs
        if not {first, second}.intersection(ignore)
    ]


def is_terminating(view: ClusterView, host: str) -> bool:
    """Check whether the ovn-central pod at ``host`` is terminating and has no replacement yet.

    Its servers keep responding for a few seconds.
    """
    pods = [pod for pod in view.pods_of("ovn-central") if pod.address == host]
    return any(pod.terminating for pod in pods) and not any(pod.active for pod in pods)


def is_lagging(entry: ServerEntry, leader: MemberStatus) -> bool:
    """Check whether the server has stored more than :data:`MAX_LAG` fewer entries than the leader's log has.

    This includes the leader, whose own match index advances only after a successful fsync (ovsdb/raft.c). The match
    index is unknown if the leader was not queried.
    """
    return entry.match_index is not None and leader.log_end - 1 - entry.match_index > MAX_LAG


def storing_hosts(view: ClusterView, database: Database) -> frozenset[str]:
    """Return the :func:`live_hosts` whose server is not lagging, and can therefore help to commit a write."""
    live, pair = live_hosts(view, database), view.leader(database)
    if pair is None:
        return live
    return live & {host_of(entry.address) for entry in pair[1].servers if not is_lagging(entry, pair[1])}


def lag_problems(database: Database, entry: ServerEntry, leader: MemberStatus) -> list[HealthProblem]:
    """Report a problem if the server :func:`is_lagging`."""
    if not is_lagging(entry, leader):
        return []
    behind = leader.log_end - 1 - (entry.match_index or 0)
    text = LOG_LAG.format(count=behind)
    if entry.is_self:
        text = f"is the leader, but has not written its last {behind} log entries to its disk"
    return [_describe_server(database, entry, text, "lagging")]


def problems(
    view: ClusterView, database: Database, *, ignore: Iterable[str] = (), ghosts: Iterable[str] = ()
) -> list[HealthProblem]:
    """Return the health problems of one database.

    Servers on the hosts in ``ignore`` may be in any state. Each host in ``ghosts`` may have a stale member in addition
    to its running server.
    """
    skipped = frozenset(ignore)
    found = leader_problems(view, database, skipped)
    pair = view.leader(database)
    if pair is None or view.leader_is_derived(database):
        return found
    found += duplicate_problems(view, database, ghosts)
    found += foreign_problems(view, database, skipped)
    for entry in pair[1].servers:
        if host_of(entry.address) not in skipped:
            found += server_problems(view, database, entry, pair[1])
    return found or connection_problems(view, database, skipped)


def all_problems(view: ClusterView, *, ignore: Iterable[str] = (), ghosts: Iterable[str] = ()) -> list[HealthProblem]:
    """Return the :func:`problems` of both databases."""
    skipped = frozenset(ignore)
    return [problem for database in DATABASES for problem in problems(view, database, ignore=skipped, ghosts=ghosts)]


def is_voter(view: ClusterView, database: Database, host: str) -> bool:
    """Check whether both the leader and the server at ``host`` report that this server is a caught-up member."""
    pair = view.leader(database)
    if pair is None:
        return False
    entries = pair[1].entry_at(host)
    return len(entries) == 1 and not entries[0].phase and not server_problems(view, database, entries[0], pair[1])


def removed_everywhere(view: ClusterView, database: Database, host: str, *, ignore: Iterable[str] = ()) -> str | None:
    """Return None if all remaining members see the removal of ``host`` as committed, or else the reason why not.

    Members on the hosts ``ignore`` do not have to respond, and may still list ``host``.
    """
    pair = view.leader(database)
    if pair is None:
        return describe_missing_leader(view, database).text
    node, leader = pair
    if leader.entry_at(host):
        return f"{database} leader on {node} still lists a member at {host}"
    if leader.removing or not leader.own_term_committed:
        return f"{database} leader on {node} has not committed the removal of {host}"
    survivors = [s for _, s in view.statuses(database) if host_of(s.address) != host]
    stale = [s for s in survivors if s.is_member and s.entry_at(host) and host_of(s.address) not in ignore]
    if stale:
        return f"{database} server at {host_of(stale[0].address)} still lists a member at {host}"
    answered = {_identify(s) for s in survivors}
    unresponsive = [
        e for e in leader.servers if _identify_entry(e) not in answered and host_of(e.address) not in ignore
    ]
    if unresponsive:
        return f"{database} server {unresponsive[0].sid4} at {host_of(unresponsive[0].address)} does not respond"
    return None


def removal_keeps_quorum(view: ClusterView, database: Database, host: str) -> tuple[bool, int, int, int]:
    """Return (safe, member count, live count, quorum size) for the configuration without ``host``.

    This is etcd's strict reconfiguration check, which OVSDB lacks. A member counts as live only if it currently knows a
    leader (ovsdb/raft.c).
    """
    left = [e for e in members(view, database) if host_of(e.address) != host]
    # Count hosts, because each runs one process. A stale member on the host of a live server is not live.
    alive = len({host_of(e.address) for e in left} & live_hosts(view, database))
    needed = majority(len(left)) if left else 1
    return alive >= needed and bool(left), len(left), alive, needed
