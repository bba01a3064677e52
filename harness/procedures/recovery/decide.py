"""Decide which kind of recovery the facts call for. The order of the cases matters, and is defined only here."""

from __future__ import annotations

from harness.cluster import DATABASES, ClusterView, Database, DatabaseCopy
from harness.cluster.addresses import is_ip
from harness.cluster.database_copy import candidate_nodes, copies_ahead, unread_files
from harness.errors import BadInput, NothingToDo
from harness.procedures.diagnosis.base import Files
from harness.procedures.recovery import _kicked_source, _partial_rebuild
from harness.procedures.recovery.decide_rebuild import decide_rebuild, decide_rebuild_from_file, decide_without_copy
from harness.procedures.recovery.decide_rejoin import decide_with_leaders
from harness.procedures.recovery.decide_restart import decide_restart, decide_start_of_other_members
from harness.procedures.recovery.decisions import Decision
from harness.procedures.recovery.facts import CopiesAhead, RecoveryFacts, is_gone, is_stopped
from harness.procedures.recovery.losses import DatabaseLoss, assess_loss
from harness.procedures.recovery.questions import ask_for_authoritative_copy, reject_foreign_copy
from harness.procedures.recovery.refusals import check_chosen_files, refuse_leader_without_quorum, refuse_unread


def decide(facts: RecoveryFacts) -> Decision:
    """Return the decision for ``facts``.

    Raise :class:`NothingToDo` if no recovery is needed. Raise :class:`BadInput` if the operator must choose a copy,
    provide more files or correct an option.
    """
    view, choice = facts.view, facts.choice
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
    running = [database for database in running if not _kicked_source.is_chosen_node_kicked(facts, database)]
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
    if _partial_rebuild.is_partly_rebuilt(facts):
        # A restart replaces no files, so the old cluster could regain quorum and serve clients beside the new one.
        assessed = [_partial_rebuild.mark_lost_if_listed_nodes_lack_quorum(facts, loss) for loss in assessed]
    elif not _needs_rebuild(facts.view, assessed) and has_all_databases:
        return decide_start_of_other_members(facts) or decide_restart(facts, assessed)
    if unreadable:
        return unreadable
    assessed = [_kicked_source.mark_lost_if_chosen_node_is_kicked(facts, loss) for loss in assessed]
    rebuild = decide_rebuild(facts, assessed, [database for database in ahead if database in running])
    _kicked_source.require_choice_if_source_is_kicked(facts, rebuild.cluster, assessed)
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
