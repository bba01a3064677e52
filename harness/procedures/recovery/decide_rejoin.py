"""Decide what remains to be done when both databases have a leader that the operator keeps."""

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, MemberStatus, Node, health
from harness.cluster.addresses import split_list
from harness.cluster.client_lists import omit_deferrable
from harness.cluster.database_copy import candidate_nodes
from harness.errors import NeedsOutput, NothingToDo
from harness.procedures import steps
from harness.procedures.membership import find_restartable_pods
from harness.procedures.planning import lookup
from harness.procedures.recovery import leftover_files
from harness.procedures.recovery.decisions import (
    CleanUp,
    Joins,
    Reconcile,
    Refuse,
    Rejoin,
    RejoiningNode,
    keep_clusters,
)
from harness.procedures.recovery.facts import CopiesAhead, RecoveryFacts, is_uninspected
from harness.procedures.recovery.missing_copies import explain_uninspected_files, needs_output_error
from harness.procedures.recovery.refusals import refuse_unread
from harness.procedures.steps.command_lines import query_all_statuses
from harness.util.phrases import join_names


def decide_with_leaders(facts: RecoveryFacts, ahead: CopiesAhead) -> Rejoin | Reconcile | CleanUp | Refuse:
    """Decide to discard the copies in ``ahead``, or to finish a recovery that was interrupted after its elections.

    Raise :class:`NothingToDo` if no work remains.
    """
    view, ahead = facts.view, _add_foreign_files(facts, ahead)
    listed, hosts = lookup.read_node_ips(view), _list_remaining_hosts(facts)
    # A member that is missing from NODE_IPS indicates an incomplete membership change, not an interrupted recovery.
    is_incomplete = not health.all_member_hosts(view) <= {*hosts}
    discarded = _find_discarded_nodes(facts, ahead, is_incomplete=is_incomplete)
    waiting = [host for host in hosts if not _is_member_of_both(view, host) or view.name_at(host) in discarded]
    joins = _arrange_joins(view, hosts, _find_joining_nodes(view, waiting, discarded, ahead), discarded, ahead)
    can_finish = len(joins.nodes) == len(waiting) and not is_incomplete
    first = view.node_at(hosts[0]) if hosts else None
    target = view.node(facts.choice.node) or first  # A resumed run passes this node to --copy.
    selections = keep_clusters(facts, joins.set_aside)
    needs_new_addresses = listed != hosts or _has_rebuild_left_old_clients(view, hosts)
    if discarded and target is not None and not (needs_new_addresses and can_finish):
        return Rejoin(selections, target, joins)
    if first is not None and can_finish and _has_remaining_work(facts, joins):
        return Reconcile(selections, target or first, first, joins)
    _require_statuses(facts, joins.nodes)
    return _decide_cleanup(facts)


def _has_rebuild_left_old_clients(view: ClusterView, hosts: tuple[str, ...]) -> bool:
    """Check whether a run replaced a database, but was interrupted before it gave ``hosts`` to every client."""
    if view.unfinished_run is None or not view.unfinished_run.replaced_databases:
        return False
    return any(set(split_list(client.env["OVN_DB_IPS"])) != set(hosts) for client in lookup.find_clients(view))


def _add_foreign_files(facts: RecoveryFacts, ahead: CopiesAhead) -> CopiesAhead:
    """Return ``ahead`` plus the other files of a second cluster on the same nodes, where those nodes are members.

    A crash-looping pod reports no status. If such a file stayed, the restarted pod would serve that cluster again.
    """
    nodes, result = {copy.node for copies in ahead.values() for copy in copies}, dict(ahead)
    for database in DATABASES:
        members = nodes.intersection(map(facts.view.name_at, health.member_hosts(facts.view, database)))
        for copy in facts.find_copies_in_use(database):
            is_foreign = copy.cluster_id != facts.view.cluster_id(database)
            if is_foreign and copy.node in members and copy not in ahead.get(database, ()):
                result[database] = (*result.get(database, ()), copy)
    return result


def _list_remaining_hosts(facts: RecoveryFacts) -> tuple[str, ...]:
    """Return NODE_IPS without the hosts that the operator declares lost, unless they are still members."""
    removed = facts.gone_hosts - health.all_member_hosts(facts.view)
    return tuple(host for host in lookup.read_node_ips(facts.view) if host not in removed)


def _is_member_of_both(view: ClusterView, host: str) -> bool:
    return all(host in health.member_hosts(view, database) for database in DATABASES)


def _find_discarded_nodes(facts: RecoveryFacts, ahead: CopiesAhead, *, is_incomplete: bool) -> set[str]:
    """Return the names of the nodes whose copies the operator has chosen to discard.

    An incomplete membership change or a lost member keeps the recovery from finishing. In both cases, choosing a node
    of the running cluster also discards all other clusters, so that their servers can rejoin first.
    """
    view = facts.view
    discarded = {copy.node for copies in ahead.values() for copy in copies}
    chosen = view.node(facts.choice.node)
    if chosen and (is_incomplete or _has_lost_member(facts)) and not _find_foreign_servers(view, chosen, ahead):
        discarded |= {node.name for node in view.nodes if _find_foreign_servers(view, node, ahead)}
    return discarded


def _has_lost_member(facts: RecoveryFacts) -> bool:
    """Check whether a node that the operator declares lost is down, and is still a member of only one database."""
    view = facts.view
    members = facts.gone_hosts & health.all_member_hosts(view)
    return any(not lookup.is_host_ready(view, host) and not _is_member_of_both(view, host) for host in members)


def _find_joining_nodes(view: ClusterView, waiting: list[str], discarded: set[str], ahead: CopiesAhead) -> list[Node]:
    """Return the nodes at the ``waiting`` hosts that a recovery can add."""
    nodes = [node for host in waiting if (node := view.node_at(host)) is not None and node.ready]
    # A server that was kicked from one database does not rejoin by itself. It needs the repair procedure.
    kicked = _find_crashing_members(view) - discarded
    nodes = [node for node in nodes if node.name not in kicked or _find_foreign_servers(view, node, ahead)]
    return [node for node in nodes if not _is_added_by_other_change(view, node)]


def _find_crashing_members(view: ClusterView) -> set[str | None]:
    """Return the names of the members' nodes whose pod has restarted and is not Ready."""
    pods = (pod for pod in view.pods_of(CENTRAL) if pod.restarts and not pod.ready)
    return {pod.node for pod in pods if pod.address in health.all_member_hosts(view)}


def _is_added_by_other_change(view: ClusterView, node: Node) -> bool:
    """Check whether an unfinished membership change is adding ``node``, so that the recovery must leave it alone.

    This is the case if the rollout is paused, and the node's pod does not list its own address. If the node has no pod
    and is not a member, the change may also still be extending the lists of the other pods.
    """
    central = view.workload(CENTRAL)
    if central is None or not central.paused:
        return False
    addresses = {pod.node: split_list(pod.env.get("NODE_IPS", "")) for pod in view.pods_of(CENTRAL) if pod.active}
    is_outside = node.name not in addresses and node.address not in health.all_member_hosts(view)
    if is_outside and any(listed and node.address not in listed for listed in addresses.values()):
        return True
    return node.address not in (addresses.get(node.name) or lookup.read_node_ips(view))


def _arrange_joins(
    view: ClusterView, hosts: tuple[str, ...], nodes: list[Node], discarded: set[str], ahead: CopiesAhead
) -> Joins:
    """Determine the files to set aside before ``nodes`` join, including the files on other ``discarded`` nodes."""
    without_pod = [node for node in nodes if view.central_pod(node.name) is None]
    outside = [(db, node) for node in view.nodes if node.name in discarded and node not in nodes for db in ahead]
    outside = [(db, node) for db, node in outside if not _has_member_file(view, db, node, ahead)]
    return Joins(hosts, nodes, _find_rejoining_nodes(view, nodes, ahead), without_pod, outside)


def _has_member_file(view: ClusterView, database: Database, node: Node, ahead: CopiesAhead) -> bool:
    """Check whether ``node`` is in the running cluster of ``database``. Its other file may be from another cluster."""
    is_member = node.address in health.member_hosts(view, database)
    return is_member and database not in _find_foreign_servers(view, node, ahead)


def _find_rejoining_nodes(view: ClusterView, nodes: list[Node], ahead: CopiesAhead) -> list[RejoiningNode]:
    """Return the ``nodes`` that have a file of another cluster, or one of the copies in ``ahead``.

    Servers that are still joining are restarted last, because a joining server adopts the first cluster ID that it
    receives. Running members of the discarded cluster connect to every address that they know.
    """
    rejoining = []
    for node in nodes:
        if foreign := _find_foreign_servers(view, node, ahead):
            databases = [db for db in DATABASES if db in foreign or node.address not in health.member_hosts(view, db)]
            rejoining.append(RejoiningNode(node, foreign, databases))
    return sorted(rejoining, key=_has_joining_server)


def _has_joining_server(rejoining: RejoiningNode) -> bool:
    return any(status is not None and health.is_joining(status) for status in rejoining.foreign.values())


def _find_foreign_servers(
    view: ClusterView, node: Node, copies_ahead: CopiesAhead
) -> dict[Database, MemberStatus | None]:
    """Return the status of each server on ``node`` that belongs to another cluster or whose copy is to be discarded.

    The status is None if the server does not respond.
    """
    statuses = {db: dict(view.statuses(db)).get(node.name) for db in DATABASES}
    discarded = [db for db, copies in copies_ahead.items() if any(copy.node == node.name for copy in copies)]
    return {
        db: status
        for db, status in statuses.items()
        if db in discarded or (status is not None and health.is_foreign(view, db, status))
    }


def _has_remaining_work(facts: RecoveryFacts, joins: Joins) -> bool:
    """Check whether a node must join, a file must be set aside, or a label or an address list is outdated."""
    view = facts.view
    if joins.nodes or joins.outside or lookup.read_node_ips(view) != joins.hosts:
        return True
    if any(node.address not in joins.hosts for node in view.labelled()):
        return True
    # A recovery never defers the update of a DaemonSet, so its rerun must still remove the addresses of lost nodes.
    if all(lookup.is_host_ready(view, host) for host in facts.gone_hosts):
        view = omit_deferrable(view)
    clients = lookup.find_clients(view)
    daemonset_apps = {client.app for client in clients if client.kind == "DaemonSet"}
    environments = [(client.app, client.env) for client in clients]
    environments += [(pod.app, pod.env) for pod in find_restartable_pods(view)]
    return any(
        _is_outdated(split_list(env["OVN_DB_IPS"]), joins.hosts, is_daemonset=app in daemonset_apps)
        for app, env in environments
        if "OVN_DB_IPS" in env
    )


def _is_outdated(listed: tuple[str, ...], hosts: tuple[str, ...], *, is_daemonset: bool) -> bool:
    """Check whether a recovery would update the list of a client. It does not reorder the list of a DaemonSet."""
    if is_daemonset:
        return sorted(listed) != sorted(hosts)
    return listed != hosts


def _require_statuses(facts: RecoveryFacts, nodes: list[Node]) -> None:
    """Raise :class:`BadInput` if the input does not show which cluster a server on one of ``nodes`` is in."""
    view = facts.view
    if not (view.from_input and facts.chosen_copies and _has_lost_member(facts)):
        return
    for database in DATABASES:
        outside = [node for node in nodes if node.address not in health.member_hosts(view, database)]
        names = [node.name for node in outside if view.central_pod(node.name) and not view.report(database, node.name)]
        if names:
            raise needs_output_error(
                f"the input has no {database} status from {join_names(names)}",
                why="a server that is waiting for the lost cluster must rejoin, and only its status shows that",
                request=NeedsOutput(query_all_statuses(database, view.namespace)),
            )


def _decide_cleanup(facts: RecoveryFacts) -> CleanUp | Refuse:
    """Decide to rename leftover files. Raise :class:`NothingToDo` if there are none."""
    if facts.choice.node and (refusal := _check_unresponsive_nodes(facts)):
        return refusal
    view = facts.view
    plan = leftover_files.plan_leftover_cleanup(view, facts.gone, facts.choice.node, facts.files, facts.arguments)
    if plan is None:
        raise NothingToDo("nb and sb both have a leader, so there is nothing to recover", todo="ovnswap status")
    renames = [step for step in plan.steps if isinstance(step, steps.SetAside)]
    return CleanUp(keep_clusters(facts, [(step.database, lookup.find_node(view, step.node)) for step in renames]), plan)


def _check_unresponsive_nodes(facts: RecoveryFacts) -> Refuse | None:
    """Require the files of Ready nodes that run no server, because they may hold the copy that ``--copy`` discards.

    Return a refusal if reading them failed. Raise :class:`BadInput` if no attempt was made to read them.
    """
    view, files = facts.view, facts.files
    running = {host for database in DATABASES for host in health.running_hosts(view, database)}
    names = [node.name for node in candidate_nodes(view) if node.ready and node.address not in running]
    if refusal := refuse_unread(facts, {name: files[name] for name in names if name in files}, list(DATABASES)):
        return refusal
    if uninspected := [name for name in names if is_uninspected(files, name)]:
        raise explain_uninspected_files(view, (), uninspected, facts.arguments)
    return None
