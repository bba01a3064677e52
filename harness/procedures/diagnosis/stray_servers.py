"""Find servers and nodes that do not match the Raft membership.

These include joining servers, members without a node, nodes that run ovn-central without being members, kicked servers,
and servers of another cluster.

Advice asks for the status of a joining server before it tells the operator to wait for that server.
"""

from dataclasses import dataclass

from harness.cluster import (
    CENTRAL,
    DATABASES,
    ClusterView,
    Database,
    Fact,
    MemberStatus,
    Node,
    NodeFiles,
    Pod,
    client_ports,
    health,
)
from harness.cluster.addresses import host_of, split_list
from harness.cluster.preflight import Advice
from harness.cluster.raft_status import has_no_cluster
from harness.procedures.advice.remedy import Remedy, request_output
from harness.procedures.diagnosis import advice_commands, unread_files
from harness.procedures.diagnosis.advice_commands import query_status
from harness.procedures.diagnosis.base import Files
from harness.procedures.diagnosis.servers import configured_servers, describe_last_contact
from harness.util.quoting import word


@dataclass(frozen=True, slots=True)
class JoiningServer:
    """A server that is joining a database.

    ``phase`` is its progress according to the leader, or "" if the leader is not adding it. ``status`` is the server's
    own status, or None if it did not respond.
    """

    host: str
    node: str
    sid4: str
    phase: str
    status: MemberStatus | None


def find_joining_servers(view: ClusterView, database: Database) -> tuple[JoiningServer, ...]:
    """Return the servers that the leader is adding, and those that report that they are joining."""
    by_host: dict[str, JoiningServer] = {}
    pair = view.leader(database)
    own = {
        host_of(status.address): status for _, status in view.statuses(database) if status.status.startswith("joining")
    }
    if pair is not None:
        adding = [(pending.address, pending.sid4, pending.phase) for pending in pair[1].pending_additions]
        adding += [(s.address, s.sid4, s.phase) for s in pair[1].servers if s.phase and s.phase.startswith("adding")]
        for address, sid4, phase in adding:
            host = host_of(address)
            by_host[host] = JoiningServer(host, view.name_at(host), sid4, phase, own.get(host))
    for host, status in own.items():
        by_host.setdefault(host, JoiningServer(host, view.name_at(host), status.server_id[:4], "", status))
    return tuple(by_host.values())


def describe_join_delay(view: ClusterView, database: Database, joiner: JoiningServer) -> str:
    """Describe what the joining server is waiting for, as far as it is known."""
    status = joiner.status
    if not health.members(view, database):
        return f"the status of the {database} members is missing"
    if view.leader(database) is None:
        return f"it is waiting for {database} to elect a leader"
    if status is not None and health.is_foreign(view, database, status):
        return (
            f"its file belongs to another cluster ({(status.cluster_id or '')[:4]}), "
            "possibly because of a leftover Raft header"
        )
    if "catchup" in joiner.phase:
        return "it is copying the database from the leader"
    if "committing" in joiner.phase:
        return "the new configuration is not committed yet"
    if joiner.phase:
        return "it is waiting for another membership change to finish"
    if status is None:
        return "the leader has not received its request yet"
    scheme = _address_scheme(status.address)
    if theirs := other_scheme(view, database, scheme):
        return f"it uses {scheme} but the members use {theirs}, because ENABLE_SSL was changed"
    remotes = [host_of(address) for address in status.remotes]
    if remotes and not {host_of(entry.address) for entry in health.members(view, database)}.intersection(remotes):
        return f"it only contacts addresses that are not members ({', '.join(remotes)})"
    if not any(connection.connected for connection in status.connections):
        return (
            f"it cannot connect to {', '.join(remotes) or 'the members'}, because of a network, "
            "firewall or certificate problem"
        )
    return "it is connected, but the leader is not adding it; its file may have an old server ID or cluster ID"


def _address_scheme(address: str) -> str:
    return address.partition(":")[0]


def other_scheme(view: ClusterView, database: Database, scheme: str) -> str:
    """Return the members' protocol (tcp or ssl) if none of them uses ``scheme``, or else "".

    A server keeps the protocol that its database file was created with. However, Kube-OVN's start-db.sh makes a new
    server contact the members with the currently configured protocol, so it cannot join if the two differ.
    """
    theirs = [_address_scheme(entry.address) for entry in health.members(view, database)]
    return theirs[0] if theirs and scheme not in theirs and {scheme, *theirs} <= {"tcp", "ssl"} else ""


def is_partitioned(joiner: JoiningServer) -> bool:
    """Return whether the joining server cannot reach any member.

    Restoring the connection is the only fix. The server then joins by itself.
    """
    status = joiner.status
    return (
        status is not None and not joiner.phase and not any(connection.connected for connection in status.connections)
    )


def connectivity_advice(view: ClusterView, database: Database, joiner: JoiningServer) -> Remedy:
    """Return the advice for a joining server that cannot reach any member, and commands that diagnose the cause."""
    pair = view.leader(database)
    running = sorted(health.running_hosts(view, database))
    remotes = joiner.status.remotes if joiner.status is not None else ()
    host = host_of(pair[1].address) if pair is not None else next(iter((*running, *map(host_of, remotes))), "")
    opened = f"timeout 5 bash -c {word(f'</dev/tcp/{host}/{database.raft_port} && echo open')}"
    todo = f"in the firewalls, allow {client_ports.describe_rules(joiner.node)}. The server then joins "
    todo += 'automatically. If the first command prints "open", the port is reachable, so check the log for '
    todo += "certificate errors"
    commands = (
        advice_commands.in_pod(view, joiner.node, opened),
        advice_commands.server_log_command(view, database, joiner.node),
    )
    return Remedy(todo, commands, Advice.OPEN_PORTS)


def is_stuck(view: ClusterView, database: Database, joiner: JoiningServer) -> bool:
    """Return whether waiting will not help the server ``joiner`` to join.

    This is the case if there is a leader, and either the leader is not adding the server or the server's file belongs
    to another cluster.
    """
    is_foreign = joiner.status is not None and health.is_foreign(view, database, joiner.status)
    return view.leader(database) is not None and (is_foreign or not joiner.phase)


@dataclass(frozen=True, slots=True)
class OrphanedMember:
    """An unresponsive member that has no node. ``databases`` names the databases that still list it."""

    host: str
    databases: tuple[str, ...]
    evidence: tuple[str, ...]


def find_orphaned_members(view: ClusterView) -> tuple[tuple[OrphanedMember, ...], tuple[Node, ...]]:
    """Return the members whose address belongs to no node, and the non-member nodes with a NotReady ovn-central pod.

    Together, the two suggest that a node's address has changed.

    If the input does not list all nodes, a member's node may simply be missing from the input. Without a non-member
    node as further evidence, both results are then empty.
    """
    by_host: dict[str, list[tuple[str, str]]] = {}
    for database in DATABASES:
        for server in configured_servers(view, database):
            if server.node is None and not server.is_participating and not server.connected:
                by_host.setdefault(server.host, []).append(
                    (database.value, f"{database}: {describe_last_contact(server)}")
                )
    members = tuple(
        OrphanedMember(host, tuple(name for name, _ in entries), tuple(evidence for _, evidence in entries))
        for host, entries in by_host.items()
    )
    non_members = _unready_non_members(view)
    if not view.knows(Fact.NODES) and not non_members:
        return (), ()
    return members, non_members


def is_abandoned(view: ClusterView, node: Node) -> bool:
    """Return whether ``node`` is down and lacks the ovn-central label. A pod on it is only a leftover object."""
    return not node.ready and view.knows(Fact.LABELLED) and node not in view.labelled()


def _unready_non_members(view: ClusterView) -> tuple[Node, ...]:
    """Return the nodes that have a NotReady pod and are neither members nor joining."""
    hosts = health.all_member_hosts(view)
    joining = {joiner.host for database in DATABASES for joiner in find_joining_servers(view, database)}
    bound = {pod.node for pod in view.pods_of(CENTRAL) if pod.active and not pod.ready and pod.node is not None}
    candidates = [node for node in view.nodes if node.name in bound and node.address not in hosts | joining]
    candidates = [node for node in candidates if not is_abandoned(view, node)]
    # Prefer labeled nodes, because a node keeps its label when its address changes.
    return tuple([node for node in candidates if node in view.labelled()] or candidates)


def find_failed_joins(view: ClusterView) -> tuple[tuple[Node, Pod], ...]:
    """Return the nodes in NODE_IPS that are not members and have failed to join, with their pods.

    The result is empty if the members of a database are unknown.
    """
    return tuple((node, pod) for node, pod in _listed_non_members(view) if _has_failed_to_join(view, node, pod))


def non_member_nodes(view: ClusterView) -> tuple[Node, ...]:
    """Return the nodes in NODE_IPS that run ovn-central outside the responding cluster.

    These are the nodes from :func:`find_failed_joins`, and the non-members that have a Ready pod but no known status.
    A pod is Ready only if its servers are members, so these servers must belong to another cluster.
    """
    queried = {node for database in DATABASES for node, _ in view.statuses(database)}
    return tuple(
        node
        for node, pod in _listed_non_members(view)
        if _has_failed_to_join(view, node, pod) or (pod.ready and node.name not in queried)
    )


def _listed_non_members(view: ClusterView) -> tuple[tuple[Node, Pod], ...]:
    members = [health.member_hosts(view, database) for database in DATABASES]
    if not all(members):
        return ()
    lost, unready = find_orphaned_members(view)
    explained = {host for hosts in members for host in hosts} | {node.address for node in unready[: len(lost)]}
    explained |= {joiner.host for database in DATABASES for joiner in find_joining_servers(view, database)}
    listed = set(view.node_ips) - explained
    pods = {pod.node: pod for pod in reversed(view.pods_of(CENTRAL)) if pod.active}
    return tuple((node, pods[node.name]) for node in view.nodes if node.address in listed and node.name in pods)


def _has_failed_to_join(view: ClusterView, node: Node, pod: Pod) -> bool:
    """Return whether the node's servers failed to join: they have no cluster, get no response, or keep restarting."""
    reports = [view.report(database, node.name) for database in DATABASES]
    statuses = [report.status for report in reports if report is not None and report.status is not None]
    if statuses:
        return pod.restarts > 0 and all(map(health.is_disconnected, statuses))
    return (not pod.ready and pod.restarts > 0) or any(r is not None and has_no_cluster(r.error) for r in reports)


def suspect_databases(view: ClusterView, files: Files) -> tuple[Database, ...]:
    """Return the databases whose responding servers may form a new cluster that was bootstrapped on an empty disk.

    One possible holder is enough, because such a cluster can have any size.
    """
    return tuple(
        database
        for database in DATABASES
        if health.member_hosts(view, database) and find_possible_holders(view, database, files)
    )


def find_possible_holders(view: ClusterView, database: Database, files: Files) -> list[Node]:
    """Return the nodes outside the responding cluster that may have the only copy of the data.

    A node is omitted if its entry in ``files`` was read, because it then either has no data or is checked by the
    LAST-COPY condition.
    """
    unread = (node for node in missing_members(view, database) if not _is_known(view, database, files.get(node.name)))
    return [node for node in unread if not unread_files.is_ruled_out(view, database, node)]


def _is_known(view: ClusterView, database: Database, files: NodeFiles | None) -> bool:
    if files is None or files.names is None:
        return False
    authority, read = (
        health.authoritative_status(view, database),
        [candidate for candidate in files.copies if candidate.name == database.file],
    )
    is_same = authority is not None and any(copy.cluster_id == authority[1].cluster_id for copy in read)
    if not files.may_have(database) or is_same:
        return True
    if not read:
        return False
    if read[0].members:
        return view.leader(database) is not None  # LAST-COPY compares the file only with a leader.
    # A server that has never joined has a file without any entries.
    return read[0].index == 0 and all(problem.name != database.file for problem in files.problems)


def missing_members(view: ClusterView, database: Database) -> tuple[Node, ...]:
    """Return the nodes that should be members of ``database`` but are not.

    These include the nodes that are in neither database, and the members of the other database that have no known
    status for this one.
    """
    inside = health.member_hosts(view, database)
    queried = {node for node, _ in view.statuses(database)}
    joining = {joiner.host for joiner in find_joining_servers(view, database)}
    elsewhere = health.all_member_hosts(view) - {*inside, *joining}
    partial_members = [node for node in view.nodes if node.address in elsewhere and node.name not in queried]
    # NODE_IPS may list an address that no node has and that is not a member. That can be the old address of a node
    # whose address has changed, and whose files belong to another cluster.
    left = [host for host in view.node_ips if view.node_at(host) is None and host not in inside]
    moved = [node for node in _unready_non_members(view) if node.address not in view.node_ips][: len(left)]
    missing = (*non_member_nodes(view), *partial_members, *moved)
    unresponsive = _find_unresponsive_non_members(view)
    deleted = [Node(host, host, ready=False) for host in left[len(moved) :] if _is_listed_by_client(view, host)]
    missing += tuple(node for node in unresponsive if node not in missing)
    return (*(node for node in missing if not _is_unused(view, node)), *deleted)


def _is_unused(view: ClusterView, node: Node) -> bool:
    """Check whether the running ``node`` is only named by a stale server ID, or by a mistake in NODE_IPS."""
    if not node.ready or node in view.labelled() or view.central_pod(node.name) is not None:
        return False
    if node.address not in view.node_ips:
        return True
    knows_configuration = view.knows(Fact.CLIENTS) and view.knows(Fact.NODES) and view.knows(Fact.LABELLED)
    return knows_configuration and not _is_listed_by_client(view, node.address)


def _find_unresponsive_non_members(view: ClusterView) -> list[Node]:
    """Return the nodes in NODE_IPS that are not members of either database, and are down or have no known server."""
    members = health.all_member_hosts(view)
    if not members:
        return []
    outside = [node for node in view.nodes if node.address in view.node_ips and node.address not in members]
    queried = {name for database in DATABASES for name, _ in view.statuses(database)}
    joining = {joiner.host for database in DATABASES for joiner in find_joining_servers(view, database)}
    return [node for node in outside if not node.ready or (node.name not in queried and node.address not in joining)]


def _is_listed_by_client(view: ClusterView, host: str) -> bool:
    """Check whether a client is known to list ``host``, which shows that it is not only a typo in NODE_IPS."""
    if not (view.knows(Fact.CLIENTS) and view.knows(Fact.NODES)):
        return False
    return any(host in split_list(workload.env.get("OVN_DB_IPS", "")) for workload in view.workloads)


def request_joiner_status(view: ClusterView, database: Database, joiner: JoiningServer) -> Remedy | None:
    """Return the fix that adds the status of ``joiner`` to pasted input.

    Return None if the input has that status, or if the pod is not running and so cannot be queried.

    The leader also reports that it is adding a server whose file belongs to another cluster, and which can never join.
    Only the server's own status shows its cluster ID.
    """
    pod = view.central_pod(joiner.node)
    is_running = pod is not None and pod.phase == "Running" and not pod.reason
    if not (view.from_input and is_running and view.report(database, joiner.node) is None):
        return None
    command = query_status(view, database, joiner.node)
    return request_output((command,), ", to check whether the server can join this cluster")
