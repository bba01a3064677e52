"""Is a raft cluster in order, as its own servers tell it? Pure functions of a view; each answer is a reason in words.

The rules follow from how OVSDB changes its members: ask every server, trust none alone, and change
nothing unless one leader has committed an entry of its own term and no other change is pending.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from itertools import combinations

from harness.cluster import DATABASES, ClusterView, Database, MemberStatus, ServerEntry
from harness.cluster.addresses import host_of
from harness.cluster.problem_tags import ForeignServer, NoLeader, ProblemKind, StaleMembers, Unresponsive
from harness.util.tagged_text import tag

LAG = 16
"""Entries that a voter may be behind its leader and still count as caught up: as many as a busy client has on their
way."""
CHANGE_PENDING = "membership change pending"
"""The phrase that identifies this problem where an error message quotes it, because a quotation has no tags."""


def majority(members: int) -> int:
    """The fewest servers that are more than half of ``members`` (Raft, section 5.1). Raises ValueError for none."""
    if members < 1:
        raise ValueError(f"a configuration of {members} servers has no majority")
    return members // 2 + 1


def margin(live: int, members: int) -> int:
    """Live members minus majority: how many more may fail; negative when quorum is lost already."""
    return live - majority(members)


def teller(view: ClusterView, database: Database) -> tuple[str, MemberStatus] | None:
    """The server whose configuration counts: the leader; without one, the server with the longest log of the highest
    term. None if nobody answers."""
    leader = view.leader(database)
    if leader is not None:
        return leader
    own = (pair for pair in view.statuses(database) if not is_foreign(view, database, pair[1]))
    return max(own, key=lambda pair: (pair[1].term, pair[1].log_end), default=None)


def is_foreign(view: ClusterView, database: Database, status: MemberStatus) -> bool:
    """Whether a server belongs to another cluster than the one that counts."""
    return status.cluster_id is not None and status.cluster_id != view.cluster_id(database)


def is_left_alone(status: MemberStatus) -> bool:
    """Whether a server takes itself for a member, and the others have not answered it for long. If they do not list it,
    it was kicked while it did not run, or it has an old disk."""
    return "disconnected" in status.status and not status.has_leader


def is_joining(status: MemberStatus) -> bool:
    """Whether a server waits to be taken in. It has no rows yet."""
    return status.status.startswith("joining")


def members(view: ClusterView, database: Database) -> tuple[ServerEntry, ...]:
    """The configuration as :func:`teller` has it. Empty if nobody answers."""
    found = teller(view, database)
    return found[1].servers if found is not None else ()


def member_hosts(view: ClusterView, database: Database) -> tuple[str, ...]:
    """Hosts of :func:`members`, sorted; a host appears once for each server configured there."""
    return tuple(sorted(host_of(entry.address) for entry in members(view, database)))


def ghosts_at(view: ClusterView, database: Database, host: str) -> tuple[list[ServerEntry], list[ServerEntry]]:
    """(the servers that are configured at ``host``, the ones among them whose id no server answers with)."""
    alive = {status.server_id[:4] for _, status in view.statuses(database)}
    here = [entry for entry in members(view, database) if host_of(entry.address) == host]
    return here, [entry for entry in here if entry.sid4 not in alive]


def all_member_hosts(view: ClusterView) -> frozenset[str]:
    """Hosts that have a member of nb or of sb."""
    return frozenset(host for database in DATABASES for host in member_hosts(view, database))


def live_hosts(view: ClusterView, database: Database) -> frozenset[str]:
    """Hosts of configured servers that answer, take part in raft and know a leader."""
    configured = members(view, database)
    live: set[str] = set()
    for _, status in view.statuses(database):
        if status.is_member and status.has_leader and any(status.server_id.startswith(e.sid4) for e in configured):
            live.add(host_of(status.address))
    return frozenset(live)


def running_hosts(view: ClusterView, database: Database) -> frozenset[str]:
    """Hosts whose server answers as a member, also while it knows no leader: an election is no outage."""
    own = (status for _, status in view.statuses(database) if not is_foreign(view, database, status))
    answering = (status for status in own if status.is_member or "disconnected" in status.status)
    return frozenset(host_of(status.address) for status in answering)


def is_down(view: ClusterView, host: str) -> bool:
    """Whether no server runs at ``host``, or Kubernetes says that its node is not ready."""
    node = view.node_at(host)
    return not any(host in running_hosts(view, db) for db in DATABASES) or (node is not None and not node.ready)


def rivals(view: ClusterView, database: Database) -> list[tuple[str, MemberStatus]]:
    """Servers that were elected in the leader's own term, too. Neither steps down, the followers name the one that they
    heard last (ovsdb/raft.c, ``raft_update_leader``), and the logs differ in entries that raft takes for equal."""
    pair = view.leader(database)
    if pair is None or not pair[1].own_term_committed or view.leader_is_derived(database):
        return []
    others = (one for one in view.leaders(database) if one[0] != pair[0])  # compiled, equal tuples are not one object
    return [one for one in others if (one[1].cluster_id, one[1].term) == (pair[1].cluster_id, pair[1].term)]


def leader_problems(view: ClusterView, database: Database, ignore: Iterable[str] = ()) -> list[str]:
    """Why no change may be asked of the leader now; empty if it may. Rivals on the hosts ``ignore`` don't count."""
    leaders = [pair for pair in view.leaders(database) if not is_foreign(view, database, pair[1])]
    if len(leaders) > 1:
        going = [pair for pair in rivals(view, database) if host_of(pair[1].address) in ignore]
        leaders = [pair for pair in leaders if pair not in going]
    if not leaders:
        return [tag(f"{database} has no leader", NoLeader(database))]
    if len(leaders) > 1:
        claims = ", ".join(f"{node} (term {status.term})" for node, status in leaders)
        return [f"{database}: more than one server calls itself leader: {claims}"]
    node, leader = leaders[0]
    if view.leader_is_derived(database):
        return [f"{database} is led by {node}, as another server says: its own status is not known"]
    found = []
    if not leader.own_term_committed:
        waiting = f"{leader.uncommitted} entries not committed, the first of its own term among them"
        found.append(f"{database} leader on {node} has {waiting if leader.uncommitted else 'written no entry yet'}")
    if leader.change_pending:
        found.append(tag(f"{database} leader on {node} has a {CHANGE_PENDING}", ProblemKind.CHANGE_PENDING))
    return found


def doubled_hosts(view: ClusterView, database: Database) -> dict[str, int]:
    """The hosts at which several servers are configured, and how many: all but one of them are ghosts."""
    return {host: count for host, count in Counter(member_hosts(view, database)).items() if count > 1}


def duplicate_problems(view: ClusterView, database: Database, ignore: Iterable[str] = ()) -> list[str]:
    """:func:`doubled_hosts` in words."""
    return [
        tag(f"{database} has {count} servers configured at {host}: all but one are ghosts", StaleMembers(host))
        for host, count in doubled_hosts(view, database).items()
        if host not in ignore
    ]


def foreign_problems(view: ClusterView, database: Database, ignore: Iterable[str] = ()) -> list[str]:
    """Servers of another cluster that are no members of this one. For members :func:`server_problems` says so."""
    here = {entry.sid4 for entry in members(view, database)}
    return [
        tag(
            f"{database} server {status.server_id[:4]} on {node} belongs to another cluster ({status.cluster_id})",
            ForeignServer(status.server_id[:4]),
        )
        for node, status in view.statuses(database)
        if is_foreign(view, database, status)
        and status.server_id[:4] not in here
        and host_of(status.address) not in ignore
    ]


def server_problems(view: ClusterView, database: Database, entry: ServerEntry, leader: MemberStatus) -> list[str]:
    """What is wrong with one configured server: silent, removed, without a leader, behind, or with another
    configuration."""
    host = host_of(entry.address)
    # Compare addresses too: of 65536 pairs of servers one has the same four digits.
    told = (s for _, s in view.statuses(database) if s.server_id.startswith(entry.sid4))
    status = next((s for s in told if host_of(s.address) == host), None)
    if status is None:
        unheard = view.leader_is_derived(database) and view.report(database, view.name_at(host)) is None
        return [] if unheard else [tag(f"{database} server {entry.sid4} at {host} does not answer", Unresponsive(host))]
    if not status.is_member:
        return [f"{database} server {entry.sid4} at {host} says: {status.status}"]
    if goes(view, host):
        return [f"{database} server {entry.sid4} at {host} is about to stop: its pod is being deleted"]
    if status.cluster_id != leader.cluster_id:
        return [f"{database} server {entry.sid4} at {host} belongs to another cluster ({status.cluster_id})"]
    is_astray = not status.is_leader and status.leader != leader.nickname
    if is_astray and all(status.leader != rival.nickname for _, rival in rivals(view, database)):
        return [f"{database} server {entry.sid4} at {host} does not follow the leader {leader.nickname}"]
    if {s.sid4 for s in status.servers} != {s.sid4 for s in leader.servers}:
        return [f"{database} server {entry.sid4} at {host} does not know the leader's configuration yet"]
    return lag_problems(database, entry, leader)


def unconnected(view: ClusterView, database: Database) -> list[tuple[MemberStatus, MemberStatus]]:
    """Pairs of followers that have no connection to each other, so that neither can be elected with the other's vote.
    Each server opens one to each other (ovsdb/raft.c); one of both is enough."""
    own = [s for _, s in view.statuses(database) if s.is_member and s.has_leader and not s.is_leader]
    found = []
    for one, other in combinations(own, 2):
        links = [c.connected for c in one.connections if c.nickname == other.nickname]
        links += [c.connected for c in other.connections if c.nickname == one.nickname]
        if links and not any(links):
            found.append((one, other))
    return found


def connection_problems(view: ClusterView, database: Database, ignore: Iterable[str] = ()) -> list[str]:
    """What :func:`unconnected` finds between hosts that are not in ``ignore``, in words."""
    pairs = [(host_of(one.address), host_of(other.address)) for one, other in unconnected(view, database)]
    return [
        f"{database} servers at {one} and {other} do not reach each other"
        for one, other in pairs
        if not {one, other}.intersection(ignore)
    ]


def goes(view: ClusterView, host: str) -> bool:
    """Whether the ovn-central pod at ``host`` is being deleted and has no successor yet: its servers still answer for a
    few seconds."""
    pods = [pod for pod in view.pods_of("ovn-central") if pod.address == host]
    return any(pod.terminating for pod in pods) and not any(pod.active for pod in pods)


def lag_problems(database: Database, entry: ServerEntry, leader: MemberStatus) -> list[str]:
    """Whether the leader's copy and this server's are further apart than :data:`LAG` entries."""
    if entry.is_self or entry.match_index is None:
        return []  # a leader that was not asked tells nothing of the others
    behind = leader.log_end - 1 - entry.match_index
    if behind > LAG:
        return [f"{database} server {entry.sid4} at {host_of(entry.address)} is {behind} entries behind"]
    return []


def problems(
    view: ClusterView, database: Database, *, ignore: Iterable[str] = (), ghosts: Iterable[str] = ()
) -> list[str]:
    """Everything that is not in order in one database; servers on the hosts ``ignore`` may be in any state, and the
    hosts ``ghosts`` may have the id of an old server beside the one that runs."""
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


def all_problems(view: ClusterView, *, ignore: Iterable[str] = (), ghosts: Iterable[str] = ()) -> list[str]:
    """:func:`problems` of both databases."""
    skipped = frozenset(ignore)
    return [problem for database in DATABASES for problem in problems(view, database, ignore=skipped, ghosts=ghosts)]


def is_voter(view: ClusterView, database: Database, host: str) -> bool:
    """Whether the server at ``host`` is a caught-up member that the leader and the server itself agree on."""
    pair = view.leader(database)
    if pair is None:
        return False
    entries = pair[1].entry_at(host)
    return len(entries) == 1 and not entries[0].phase and not server_problems(view, database, entries[0], pair[1])


def removed_everywhere(view: ClusterView, database: Database, host: str, *, ignore: Iterable[str] = ()) -> str | None:
    """Why the removal of the server at ``host`` is not committed as seen by every survivor; None if it is.
    Survivors on the hosts ``ignore`` need not answer."""
    pair = view.leader(database)
    if pair is None:
        return f"{database} has no leader"
    node, leader = pair
    if leader.entry_at(host):
        return f"{database} leader on {node} still has a server at {host}"
    if leader.removing or not leader.own_term_committed:
        return f"{database} leader on {node} has not committed the removal of {host}"
    survivors = [s for _, s in view.statuses(database) if host_of(s.address) != host]
    stale = [s for s in survivors if s.is_member and s.entry_at(host)]
    if stale:
        return f"{database} server at {host_of(stale[0].address)} still has a server at {host}"
    answered = {s.server_id[:4] for s in survivors}
    silent = [e for e in leader.servers if e.sid4 not in answered and host_of(e.address) not in ignore]
    if silent:
        return f"{database} server {silent[0].sid4} at {host_of(silent[0].address)} does not answer"
    return None


def removal_keeps_quorum(view: ClusterView, database: Database, host: str) -> tuple[bool, int, int, int]:
    """(safe, members, live, majority) of the configuration without ``host``: etcd's strict check, which OVSDB lacks.

    A live member counts only if it knows a leader now (ovsdb/raft.c).
    """
    left = [e for e in members(view, database) if host_of(e.address) != host]
    # One process for each host: a ghost beside a live server is dead.
    alive = len({host_of(e.address) for e in left} & live_hosts(view, database))
    needed = majority(len(left)) if left else 1
    return alive >= needed and bool(left), len(left), alive, needed
