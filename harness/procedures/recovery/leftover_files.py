"""Plan the cleanup of outdated database files on a former member's node, so that the LAST-COPY finding clears.

A database that has only one member may have been bootstrapped on an empty disk. Files on a former member's node could
then be the last copy of the real data. Reading them needs a helper pod, which ``ovnswap status`` does not create, so it
reports LAST-COPY for as long as the files are in place.

``ovnswap apply recover`` does read the files. If they are not more up to date than the running cluster, there is
nothing to recover, and the plan from this module only renames them.
"""

from harness.cluster import DATABASES, ClusterView, Database, Node
from harness.cluster.database_copy import (
    all_copies,
    candidate_nodes,
    copies_ahead,
    copies_possibly_ahead,
    keep_leader_options,
    unread_files,
)
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.errors import NothingToDo
from harness.procedures import steps
from harness.procedures.diagnosis.base import Files
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.recovery.missing_copies import explain_uninspected_files
from harness.util.quoting import word


def plan_leftover_cleanup(
    view: ClusterView, lost_nodes: tuple[str, ...], copy: str, files: Files, arguments: str
) -> Plan | None:
    """Return a plan that sets aside the leftover files on ``lost_nodes``, or None if there are none.

    A plan is returned only if ``copy`` names a running member. Raise :class:`NothingToDo` with the command for that
    plan if ``copy`` names a node with leftover files instead. Raise :class:`BadInput` if the files on one of
    ``lost_nodes`` have not been read yet.
    """
    source, leader = view.node(copy), view.leader(Database.NB)
    # Pasted input may list a file without its content, so it does not prove that the file is outdated.
    if source is None or leader is None or view.from_input:
        return None
    if _find_leftover_databases(view, source, files):
        raise NothingToDo(
            f"no readable copy on {copy} is ahead of the running cluster, so there is nothing to recover",
            why="ovnswap status reports these leftover files until they are set aside",
            todo=f"keep the running cluster and rename the files on {word(copy)}: "
            f"ovnswap apply recover {keep_leader_options(view, leader[0], copy)}",
        )
    if not all(copy in dict(view.statuses(database)) for database in DATABASES):
        return None
    nodes = [node for node in view.nodes if node.name in files and {node.name, node.address}.intersection(lost_nodes)]
    if unread := [node.name for node in nodes if copies_possibly_ahead(view, node.name, files[node.name])]:
        raise explain_uninspected_files(view, (), unread, arguments)
    # Without given_up, each step compares the file with the leader's log again before it renames the file.
    plan_steps = tuple(
        steps.SetAside(database, node.name, node.address, view.directory)
        for node in nodes
        for database in _find_leftover_databases(view, node, files)
    )
    if not plan_steps:
        return None
    order = "set aside the leftover files, which are not ahead of the running cluster; nothing else changes"
    return Plan(ProcedureName.GUARDED, PlanVerb.RECOVER, None, lookup.to_target(source), plan_steps, order, (), ())


def _find_leftover_databases(view: ClusterView, node: Node, files: Files) -> list[Database]:
    """Return the databases of which the non-member ``node`` has a file that was read and is not ahead of the leader.

    The result is empty unless one of these databases has a single member, because the files otherwise block nothing.
    """
    node_files = files.get(node.name)
    if node_files is None or node in candidate_nodes(view):
        return []
    if unread_files(view, node_files) or copies_possibly_ahead(view, node.name, node_files):
        return []
    databases = [database for database in DATABASES if database.file in (node_files.names or ())]
    copies = all_copies(view, files)
    if any(ahead.node == node.name for database in databases for ahead in copies_ahead(view, database, copies)):
        return []
    has_single_member = any((pair := view.leader(db)) is not None and len(pair[1].servers) == 1 for db in databases)
    return databases if has_single_member else []
