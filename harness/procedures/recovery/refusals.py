"""Refuse a recovery while the facts are too incomplete to choose a copy."""

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health
from harness.cluster.addresses import host_of
from harness.cluster.database_copy import copies_possibly_ahead
from harness.cluster.file_checks import is_standalone
from harness.cluster.health import majority
from harness.cluster.preflight import REFUSED, Check
from harness.cluster.view import NodeFiles
from harness.errors import BadInput
from harness.procedures.diagnosis.base import Files
from harness.procedures.diagnosis.standalone_mode import CONVERSION, find_standalone_host, format_conversion
from harness.procedures.diagnosis.unread_files import check_readable
from harness.procedures.planning import lookup
from harness.procedures.recovery.decisions import Refuse, keep_clusters
from harness.procedures.recovery.facts import CopiesAhead, RecoveryFacts, is_gone, is_stopped, is_uninspected
from harness.procedures.recovery.missing_copies import CopyProblem, explain_uninspected_files, number_steps
from harness.procedures.steps import Scale
from harness.util.phrases import join_names


def refuse_unread(facts: RecoveryFacts, files: Files, databases: list[Database]) -> Refuse | None:
    """Return a refusal if one of ``files`` may hold the best copy but could not be read, or else None.

    Nodes that the operator declares lost are skipped, because the operator has given up their data.
    """
    view, arguments = facts.view, facts.arguments
    nodes = [node for node in view.nodes if not is_gone(node, facts.gone)]
    refusals = [(node, check) for node in nodes for check in check_readable(view, files, node, databases, arguments)]
    if not refusals:
        return None
    return Refuse(keep_clusters(facts), refusals[0][0], tuple(check for _, check in refusals))


def reject_standalone_files(facts: RecoveryFacts) -> None:
    """Raise :class:`BadInput` if the only node has a standalone file that the start script would not convert.

    That file has the data, but it is not a Raft copy, so a recovery would treat its database as lost.
    """
    view = facts.view
    host = find_standalone_host(view)
    files = facts.files.get(view.name_at(host)) if host else None
    standalone = {problem.name for problem in (files.problems if files else ()) if is_standalone(problem)}
    names = [database.file for database in DATABASES if database.file in standalone]
    if not names:
        return
    start = Scale(CENTRAL, 1).commands(view) if is_stopped(view) else ()
    raise BadInput(
        f"{view.name_at(host)} has standalone data in {join_names(names)}",
        why="with one address in NODE_IPS, the start script does not convert a standalone file",
        todo=f"{CONVERSION}: {number_steps(format_conversion(view, host, start=start))}",
        kind=CopyProblem.NONE_LEFT,
    )


def check_chosen_files(facts: RecoveryFacts, ahead: CopiesAhead) -> Refuse | None:
    """Return a refusal if reading a needed file failed on the node that ``--copy`` names, or else None.

    Raise :class:`BadInput` if no attempt was made to read such a file.
    """
    view, files, name = facts.view, facts.files, facts.choice.node
    unread = _find_unread_databases(facts)
    if name in files and (refusal := refuse_unread(facts, {name: files[name]}, unread)):
        return refusal
    if unknown := _find_databases_to_inspect(view, files, name, unread, ahead):
        raise explain_uninspected_files(view, unknown, [name], facts.arguments)
    return None


def _find_unread_databases(facts: RecoveryFacts) -> list[Database]:
    """Return the databases of which the chosen node is not a member and has no copy with known content."""
    view, name = facts.view, facts.choice.node
    node = view.node(name)
    if node is None:
        return []
    read = {copy.database for copy in facts.chosen_copies}
    if name in facts.files:
        read.difference_update(copies_possibly_ahead(view, name, facts.files[name]))
    return [db for db in DATABASES if db not in read and node.address not in health.member_hosts(view, db)]


def _find_databases_to_inspect(
    view: ClusterView, files: Files, copy: str, unread: list[Database], newer_copies: CopiesAhead
) -> list[Database]:
    """Return the databases whose files must be read before a plan is possible, on the node that ``copy`` names."""
    if newer_copies:
        is_source = any(newer.node == copy for copies in newer_copies.values() for newer in copies)
        return _find_unknown_databases(view, copy, files.get(copy)) if is_source else []
    node = view.node(copy)
    return unread if node and node.ready and is_uninspected(files, copy) else []


def _find_unknown_databases(view: ClusterView, node: str, files: NodeFiles | None) -> list[Database]:
    """Return the running databases for which pasted input does not show which cluster the file on ``node`` belongs to.

    The start script starts sb only after nb, so input that was collected in between has no sb status. If the nb file
    on ``node`` belongs to an older cluster, its sb file probably does too. A plan that kept the running sb would then
    wait forever for the sb server on ``node`` to join, and would not recover that server's rows.
    """
    if not view.from_input:
        return []
    known = {database.file for database in DATABASES if node in dict(view.statuses(database))}
    if files is not None and files.is_inspected:
        known |= {copy.name for copy in files.copies} | {problem.name for problem in files.problems}
        known |= {db.file for db in DATABASES if not files.may_have(db)}
    return [database for database in DATABASES if database.file not in known and view.leader(database) is not None]


def refuse_leader_without_quorum(facts: RecoveryFacts, database: Database) -> Refuse | None:
    """Return a refusal if the database has a leader but fewer than a quorum of its members respond, or else None.

    Such a leader steps down only after an election timeout (ovsdb/raft.c). A plan created before then would skip this
    database.
    """
    view = facts.view
    leader = view.leader(database)
    if leader is None or view.unknown:  # Pasted input may omit the status of the other members.
        return None
    responding = [(status.server_id[:4], host_of(status.address)) for _, status in view.statuses(database)]
    members = health.members(view, database)
    alive = sum((entry.sid4, host_of(entry.address)) in responding for entry in members)
    if alive >= majority(len(members)):
        return None
    verb = "responds" if alive == 1 else "respond"
    seen = f"{database}: {leader[0]} is the leader, but only {alive} of {len(members)} members {verb}"
    why = "the leader will step down shortly unless they return; only then is it clear what must be recovered"
    check = Check("MAJORITY", REFUSED, seen, why, "wait 10 seconds, then rerun this command")
    return Refuse(keep_clusters(facts), lookup.find_node(view, leader[0]), (check,))
