"""Decide how to start databases that have no leader, but still have enough copies for quorum."""

from collections.abc import Iterable

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, DatabaseCopy, Fact, Node, health
from harness.cluster.addresses import host_of, split_list
from harness.cluster.preflight import REFUSED, Check
from harness.procedures.diagnosis.servers import pods_are_listed
from harness.procedures.planning import lookup
from harness.procedures.recovery import damaged_files
from harness.procedures.recovery.decisions import Refuse, Restart, ServerFile, StartOtherMembers, keep_clusters
from harness.procedures.recovery.facts import RecoveryFacts, is_stopped
from harness.procedures.recovery.losses import DatabaseLoss, describe_quorum, find_rejected_nodes


def decide_start_of_other_members(facts: RecoveryFacts) -> StartOtherMembers | None:
    """Decide to finish a recovery that was interrupted while one node ran alone and sb had one member.

    Return None if the cluster is not in that state.
    """
    view, sb = facts.view, facts.find_copies_in_use(Database.SB)
    if [len(copy.members) for copy in sb] != [1] or lookup.require_central(view).replicas != 1:
        return None
    members = damaged_files.list_members(view, lookup.find_node(view, sb[0].node))
    if not members[1:]:
        return None
    if members[0] in view.labelled():
        return StartOtherMembers(keep_clusters(facts), members, starts_sb=False)
    if [(len(copy.members), copy.node) for copy in facts.find_copies_in_use(Database.NB)] != [(1, members[1].name)]:
        return None
    # nb and sb were rebuilt on different nodes, and only the node with nb has started.
    return StartOtherMembers(keep_clusters(facts), members, starts_sb=True)


def decide_restart(facts: RecoveryFacts, losses: list[DatabaseLoss]) -> Restart | Refuse:
    """Decide to restart ovn-central with the membership recorded in the copies, including members that are down.

    Refuse unless a restart can help, which is the case in three situations. An interrupted recovery may have left
    ovn-central stopped. A kicked server or a damaged file may keep a needed pod from running. Or both databases have no
    leader, and NODE_IPS, the labels or the kubelet's back-off keep a member from running.
    """
    view = facts.view
    node = lookup.find_node(view, losses[0].best.node)
    kicked = _find_kicked_servers(view, losses, facts.copies)
    kicked += _find_second_clusters(facts, losses, {node.name for _, node in kicked})
    kicked += [file for file in _find_rejected_files(facts, losses) if file not in kicked]
    hosts = _order_hosts(view, node, losses, kicked)
    needs_restart = _is_member_excluded(view, hosts) or _are_restarts_out_of_phase(view, losses)
    if is_stopped(view) or kicked or (len(losses) == len(DATABASES) and needs_restart):
        return Restart(keep_clusters(facts, kicked), losses, node, hosts, kicked)
    why = "no recovery is needed: they will elect a leader once they are running and can reach each other"
    todo = "run ovnswap status to see why they cannot"
    checks = tuple(Check("MAJORITY", REFUSED, describe_quorum(loss), why, todo) for loss in losses)
    return Refuse(keep_clusters(facts), node, checks)


def _are_restarts_out_of_phase(view: ClusterView, losses: list[DatabaseLoss]) -> bool:
    """Check whether all members have their data, and some run while the others are in back-off.

    Without quorum, the liveness probe can end each container before the next one starts. New pods start together.
    """
    pods = [pod for pod in view.pods_of(CENTRAL) if pod.active]
    if any(loss.missing for loss in losses):
        return False
    return {pod.reason for pod in pods} == {"", "CrashLoopBackOff"}


def _find_kicked_servers(
    view: ClusterView, losses: list[DatabaseLoss], copies: Iterable[DatabaseCopy]
) -> list[tuple[Database, Node]]:
    """Return the (database, node) pairs in which a kicked server blocks the recovery of the other database.

    The node was kicked from one database but still has its file, so its pod crash-loops. That also stops the node's
    other server, which is needed for quorum. A file is not included if it may contain rows that the other copies lack.
    """
    # Also compare server IDs, because a database can still list a stale ID at the address of the kicked server.
    members = {db: {(entry.sid4, host_of(entry.address)) for entry in health.members(view, db)} for db in DATABASES}
    members |= {loss.database: set(loss.best.members) for loss in losses}
    needed = {host for loss in losses for _, host in loss.best.members}
    # Only the databases in ``losses`` need a comparison. For the others, copies_ahead() has already compared the
    # copies with the leader.
    best = {loss.database: loss.best for loss in losses}
    in_use = ((copy, best.get(copy.database, copy)) for copy in copies if copy.members and not copy.is_kept)
    older = (copy for copy, other in in_use if copy.cluster_id == other.cluster_id and copy.commit <= other.index)
    holders = ((copy, node) for copy in older if (node := view.node(copy.node)) and node.ready)
    return [
        (copy.database, node)
        for copy, node in holders
        if node.address in needed and (copy.server_id, node.address) not in members[copy.database]
    ]


def _find_rejected_files(facts: RecoveryFacts, losses: list[DatabaseLoss]) -> list[ServerFile]:
    """Return the damaged files that keep the pod of a member from starting.

    The intact copies are a majority, so they contain every acknowledged write. The member rejoins with a new server ID,
    because with its old one it could vote although it has lost its log.
    """
    members = {host for loss in losses for _, host in loss.best.members}
    return [
        (database, node)
        for database in DATABASES
        for name in find_rejected_nodes(facts, database)
        if (node := lookup.find_node(facts.view, name)).address in members
    ]


def _find_second_clusters(facts: RecoveryFacts, losses: list[DatabaseLoss], nodes: set[str]) -> list[ServerFile]:
    """Return the files of other clusters on the rejoining ``nodes``. The restart would otherwise serve them again."""
    return [
        (loss.database, lookup.find_node(facts.view, copy.node))
        for loss in losses
        for copy in facts.find_copies_in_use(loss.database)
        if copy.node in nodes and copy.cluster_id != loss.best.cluster_id
    ]


def _order_hosts(
    view: ClusterView, first: Node, losses: list[DatabaseLoss], kicked: list[ServerFile]
) -> tuple[str, ...]:
    """Return the members' addresses in the order for NODE_IPS."""
    hosts = [*dict.fromkeys([first.address, *(host for loss in losses for _, host in loss.best.members)])]
    if kicked:
        # Put the nodes with a kicked server last. Their files are set aside, and the first host in NODE_IPS bootstraps
        # a cluster if it has no file.
        kicked_hosts = {node.address for _, node in kicked}
        hosts += sorted(health.all_member_hosts(view).difference(hosts))
        hosts.sort(key=lambda host: (host in kicked_hosts, not lookup.is_host_ready(view, host)))
    # A member may also have lost its file, or an interrupted recovery may have set it aside.
    without_file = {host for loss in losses for _, host in loss.missing} | {node.address for _, node in kicked}
    first_host = next((host for host in hosts if host not in without_file), hosts[0])
    return (first_host, *(host for host in hosts if host != first_host))


def _is_member_excluded(view: ClusterView, hosts: tuple[str, ...]) -> bool:
    """Check whether one of ``hosts`` is Ready, but is known to have no pod that lists it in NODE_IPS."""
    if view.unknown and not (
        pods_are_listed(view) and all(map(view.knows, (Fact.NODE_IPS, Fact.NODES, Fact.LABELLED)))
    ):
        return False
    pods = (pod for pod in view.pods_of(CENTRAL) if pod.active)
    placed = {pod.address for pod in pods if pod.address in split_list(pod.env.get("NODE_IPS", ""))}
    return any(lookup.is_host_ready(view, host) and host not in placed for host in hosts)
