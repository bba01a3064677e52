"""Decide which kind of recovery the facts call for. The order of the cases matters, and is defined only here.

The source node of a rebuild starts first. If it was kicked from the other database, it would crash-loop with its old
file of that database, and bootstrap a second cluster without one. The recovery must then rebuild both databases,
although one of them is not lost.

A rebuild can also have been interrupted while other nodes still have the files of the cluster that it replaces.
"""

from dataclasses import replace

from harness.cluster import DATABASES, ClusterView, Database, DatabaseCopy, Node, health
from harness.cluster.addresses import is_ip
from harness.cluster.database_copy import LAST_COPY, candidate_nodes, copies_ahead, unread_files
from harness.errors import BadInput, NothingToDo
from harness.procedures.diagnosis.base import Files
from harness.procedures.recovery.decide_rebuild import decide_rebuild, decide_rebuild_from_file, decide_without_copy
from harness.procedures.recovery.decide_rejoin import decide_with_leaders
from harness.procedures.recovery.decide_restart import decide_restart, decide_start_of_other_members
from harness.procedures.recovery.decisions import Decision, NewCluster
from harness.procedures.recovery.facts import (
    CopiesAhead,
    RecoveryFacts,
    ask_for_authoritative_copy,
    copy_choice_error,
    format_request,
    is_gone,
    is_stopped,
    reject_foreign_copy,
)
from harness.procedures.recovery.losses import DatabaseLoss, assess_loss
from harness.procedures.recovery.refusals import (
    check_chosen_files,
    refuse_leader_without_quorum,
    refuse_unread,
    reject_standalone_files,
)


def decide(facts: RecoveryFacts) -> Decision:
    """Return the decision for ``facts``.

    Raise :class:`NothingToDo` if no recovery is needed. Raise :class:`BadInput` if the operator must choose a copy,
    provide more files or correct an option.
    """
    view, choice = facts.view, facts.choice
    reject_standalone_files(facts)
    if choice.database is not None:
        if view.leader(choice.database) is not None:
            raise NothingToDo(f"{choice.database} has a leader, so there is nothing to recover", todo="ovnswap status")
    elif choice.file and (from_file := decide_rebuild_from_file(facts)):
        return from_file
    reject_foreign_copy(view, facts.chosen_copies)
    ahead = _add_unread_copies(view, _find_copies_ahead(facts), facts.files, facts.gone, choice.node)
    if refusal := check_chosen_files(facts, ahead):
        return refusal
    running = [database for database in DATABASES if _keeps_leader(facts, database, ahead)]
    for database in running:
        if refusal := refuse_leader_without_quorum(facts, database):
            return refusal
    if len(running) == len(DATABASES):
        return decide_with_leaders(facts, ahead)
    running = [database for database in running if not is_chosen_node_kicked(facts, database)]
    return _decide_without_leader(facts, running, ahead)


def _find_copies_ahead(facts: RecoveryFacts) -> CopiesAhead:
    """Return the copies that may have rows which the running databases lack.

    Raise :class:`BadInput` if there are such copies and the operator has not chosen which data to keep.
    """
    if facts.choice.database is not None:
        return {}
    ahead = {database: newer for database in DATABASES if (newer := copies_ahead(facts.view, database, facts.copies))}
    if ahead and not facts.chosen_copies:
        raise ask_for_authoritative_copy(facts.view, ahead)
    return ahead


def _add_unread_copies(
    view: ClusterView, copies_ahead: CopiesAhead, files: Files, lost_nodes: tuple[str, ...], copy: str
) -> CopiesAhead:
    """Return ``copies_ahead`` plus the unreadable files that the operator has agreed to discard.

    These are the unreadable files on the nodes in ``lost_nodes``. They are only added for a database that has a leader
    and is running on the node that ``copy`` names, because the operator then keeps the running cluster.
    """
    result = dict(copies_ahead)
    for database in DATABASES:
        if view.leader(database) is None or copy not in dict(view.statuses(database)):
            continue
        for node in view.nodes:
            if (
                node.name != copy
                and is_gone(node, lost_nodes)
                and unread_files(view, files.get(node.name), (database,))
            ):
                unknown = DatabaseCopy(database, database.file, "", "", 0, 0, 0, (), node=node.name)
                result[database] = (*result.get(database, ()), unknown)
    return result


def _keeps_leader(facts: RecoveryFacts, database: Database, ahead: CopiesAhead) -> bool:
    """Check whether ``database`` has a leader, and the operator has not chosen another copy to replace its cluster."""
    is_replaced = any(copy.node == facts.choice.node for copy in ahead.get(database, ()))
    return facts.view.leader(database) is not None and not is_replaced


def _decide_without_leader(facts: RecoveryFacts, running: list[Database], ahead: CopiesAhead) -> Decision:
    """Decide how to recover the databases that are not among the ``running`` ones."""
    _validate_gone(facts.view, facts.gone)
    losses = {database: assess_loss(facts, database) for database in DATABASES if database not in running}
    assessed = [loss for loss in losses.values() if loss is not None]
    # A file that could not be read may be the best copy. It blocks every decision that replaces a database.
    unreadable = refuse_unread(facts, facts.files, list(losses))
    has_all_databases = len(assessed) == len(losses)
    if not has_all_databases and not unreadable:
        return decide_without_copy(facts, losses)
    if is_partly_rebuilt(facts):
        # A restart replaces no files, so the old cluster could regain quorum and serve clients beside the new one.
        assessed = [mark_lost_if_listed_nodes_lack_quorum(facts, loss) for loss in assessed]
    elif not _needs_rebuild(facts.view, assessed) and has_all_databases:
        return decide_start_of_other_members(facts) or decide_restart(facts, assessed)
    if unreadable:
        return unreadable
    assessed = [mark_lost_if_chosen_node_is_kicked(facts, loss) for loss in assessed]
    # The source node starts first and needs both files, so also rebuild a database that has a rejected file.
    assessed = [replace(loss, is_lost=True) if loss.rejected else loss for loss in assessed]
    rebuild = decide_rebuild(facts, assessed, [database for database in ahead if database in running])
    require_choice_if_source_is_kicked(facts, rebuild.cluster, assessed)
    return rebuild


def _needs_rebuild(view: ClusterView, losses: list[DatabaseLoss]) -> bool:
    """Check whether a database is lost, or an interrupted rebuild must be finished."""
    # An interrupted recovery may have bootstrapped the new clusters before the other nodes in NODE_IPS could join.
    is_bootstrapped = is_stopped(view) and all(len(loss.best.members) == 1 < len(view.node_ips) for loss in losses)
    return is_bootstrapped or any(loss.is_lost for loss in losses)


def _validate_gone(view: ClusterView, lost_nodes: tuple[str, ...]) -> None:
    """Raise :class:`BadInput` if an entry of ``lost_nodes`` is neither a node nor an address."""
    if unknown := [name for name in lost_nodes if not is_ip(name) and view.node(name) is None]:
        known = ", ".join(node.name for node in candidate_nodes(view))
        raise BadInput(
            f"--gone {unknown[0]}: node not found",
            todo=f"choose from {known}, or give the address if its Node object was deleted",
        )


def is_chosen_node_kicked(facts: RecoveryFacts, database: Database, loss: DatabaseLoss | None = None) -> bool:
    """Check whether the node that ``--copy`` names was kicked from ``database``. Pass ``loss`` if it has no leader."""
    node = facts.view.node(facts.choice.node)
    if node is None or facts.choice.file:
        return False
    return _was_kicked(facts, node, database, loss)


def mark_lost_if_chosen_node_is_kicked(facts: RecoveryFacts, loss: DatabaseLoss) -> DatabaseLoss:
    """Return ``loss``, marked for a rebuild if the node that ``--copy`` names was kicked from its database."""
    return replace(loss, is_lost=True) if is_chosen_node_kicked(facts, loss.database, loss) else loss


def require_choice_if_source_is_kicked(facts: RecoveryFacts, cluster: NewCluster, losses: list[DatabaseLoss]) -> None:
    """Raise :class:`BadInput` if the planner has selected a kicked source node.

    Only the operator may decide to replace a database that is not lost. ``losses`` are the databases without a leader.
    """
    if facts.choice.node:
        return
    source = cluster.source_node
    rebuilt = {loss.database for loss in cluster.losses if loss.is_lost}
    leaderless = {loss.database: loss for loss in losses}
    for database in DATABASES:
        if database not in rebuilt and _was_kicked(facts, source, database, leaderless.get(database)):
            raise copy_choice_error(
                f"{source.name} has the best copy of the lost database, but was kicked from {database}",
                reason=f"its pod cannot start first unless {database} is rebuilt too",
                remediation=f"rebuild both databases: ovnswap plan {format_request(facts.gone, source.name)}",
            )


def _was_kicked(facts: RecoveryFacts, node: Node, database: Database, loss: DatabaseLoss | None) -> bool:
    """Check whether ``node`` has a file of the database's cluster, but is not one of its members."""
    if loss is None:
        cluster_id, hosts = facts.view.cluster_id(database), health.member_hosts(facts.view, database)
    else:
        cluster_id, hosts = loss.best.cluster_id, tuple(host for _, host in loss.best.members)
    if node.address in hosts:
        return False
    return any(copy.node == node.name and copy.cluster_id == cluster_id for copy in facts.find_copies_in_use(database))


def is_partly_rebuilt(facts: RecoveryFacts) -> bool:
    """Check whether ovn-central is stopped, and a restart could start an old cluster beside its replacement."""
    if not is_stopped(facts.view):
        return False
    in_use = [copy for copy in facts.copies if copy.members and not copy.is_kept]
    single_members = [copy for copy in in_use if len(copy.members) == 1]
    return any(_is_replaced_by(facts, old, new) for new in single_members for old in in_use)


def _is_replaced_by(facts: RecoveryFacts, old: DatabaseCopy, new: DatabaseCopy) -> bool:
    """Check whether a recovery has bootstrapped ``new`` from any copy of the cluster that ``old`` belongs to."""
    if old.database is not new.database or old.cluster_id == new.cluster_id:
        return False
    sources = [copy for copy in facts.copies if copy.node == new.node and LAST_COPY in copy.name]
    return any(source.database is old.database and source.cluster_id == old.cluster_id for source in sources)


def mark_lost_if_listed_nodes_lack_quorum(facts: RecoveryFacts, loss: DatabaseLoss) -> DatabaseLoss:
    """Return ``loss`` as lost if too few of its copies are on the nodes in NODE_IPS.

    The interrupted rebuild has removed the other nodes from NODE_IPS, and does not start them even if they are back.
    """
    listed = {facts.view.name_at(host) for host in facts.view.node_ips}
    holders = {copy.node for copy in loss.copies if not copy.is_kept}
    if len(holders & listed) < loss.needed:
        return replace(loss, is_lost=True)
    return loss
