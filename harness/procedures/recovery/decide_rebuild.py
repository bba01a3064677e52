"""Decide how to replace a database: from its best copy, from a chosen file, or with an empty sb."""

from collections.abc import Iterable
from dataclasses import replace

from harness.cluster import DATABASES, ClusterView, Database, DatabaseCopy, Node, health
from harness.cluster.database_copy import rank_copies, was_replaced
from harness.cluster.file_checks import database_for_file, is_standalone
from harness.errors import BadInput
from harness.procedures.planning import lookup
from harness.procedures.recovery import damaged_files
from harness.procedures.recovery.decisions import (
    CopySelection,
    CreateEmptySb,
    NewCluster,
    Rebuild,
    RebuildFromFile,
    RebuildWithEmptySb,
    ServerFile,
    discard_sb,
    keep_cluster,
    keep_source,
)
from harness.procedures.recovery.facts import RecoveryFacts, format_request, is_gone, is_stopped, is_uninspected
from harness.procedures.recovery.losses import DatabaseLoss, find_rejected_nodes, find_unreachable_hosts
from harness.procedures.recovery.missing_copies import (
    StandaloneCopy,
    advise_restore,
    describe_standalone_copies,
    explain_missing_copy,
    explain_uninspected_files,
    needs_access_error,
    recommend_apply,
)
from harness.procedures.recovery.sources import choose_source_node, choose_sources


def decide_rebuild(facts: RecoveryFacts, assessed: list[DatabaseLoss], split: Iterable[Database]) -> Rebuild:
    """Decide which of the ``assessed`` databases to rebuild, and from which copies.

    ``split`` lists the databases that keep their leader but have a second cluster to discard.
    """
    losses = _select_databases(facts.view, assessed)
    _validate_choice(facts, losses)
    source_node, sb_source = choose_sources(facts, losses)
    cluster = arrange_cluster(facts, losses, source_node, sb_source)
    cluster = replace(
        cluster,
        set_aside=(*cluster.set_aside, *_find_unusable_files(facts, cluster)),
        unreachable=find_unreachable_hosts(facts, [loss for loss in losses if loss.is_lost]),
        rivals=_find_rivals(facts.view, split, cluster.others),
    )
    return Rebuild(tuple(_select_copies(facts, cluster, database) for database in DATABASES), cluster)


def _select_databases(view: ClusterView, assessed: list[DatabaseLoss]) -> list[DatabaseLoss]:
    """Return the databases that the plan must rebuild or start again."""
    lost = [loss for loss in assessed if loss.is_lost]
    if any(view.name_at(dict(loss.best.members).get(loss.best.server_id, "")) != loss.best.node for loss in lost):
        # The best copy is on a node whose address differs from that of its Raft server. Neither server on that node
        # can restart from its file, so rebuild both databases.
        return [replace(loss, is_lost=True) for loss in assessed]
    # If all servers are stopped, also restart a database that is not lost.
    return assessed if is_stopped(view) else lost


def _validate_choice(facts: RecoveryFacts, losses: list[DatabaseLoss]) -> None:
    """Raise :class:`BadInput` if ``--copy`` selects too few databases, or a node whose files are still unknown."""
    choice = facts.choice
    if choice.database is not None and any(loss.is_lost and loss.database is not choice.database for loss in losses):
        raise BadInput(
            f"{choice.file} contains only {choice.database}, but the other database must be recovered too",
            todo=f"recover both databases: ovnswap plan {format_request(facts.gone)}",
        )
    node = facts.view.node(choice.node)
    unread = [loss.database for loss in losses if loss.find_copy_on(choice.node) is None]
    if unread and node and node.ready and is_uninspected(facts.files, choice.node):
        raise explain_uninspected_files(facts.view, unread, [choice.node], facts.arguments)


def decide_rebuild_from_file(facts: RecoveryFacts) -> RebuildFromFile | None:
    """Decide to rebuild one database from the renamed file that ``--copy NODE/FILE`` selects.

    Return None if the rebuild has already happened and ovn-central is running.
    """
    view, source = facts.view, _find_chosen_file(facts)
    database = source.database
    if not was_replaced(source, facts.copies):
        # The members recorded in the file may be outdated. Use NODE_IPS, so that the current servers' files are set
        # aside.
        source = replace(source, members=tuple(("", host) for host in lookup.read_node_ips(view)))
    elif is_stopped(view):
        source = _find_rebuilt_copy(facts, database)
    else:
        return None
    if not is_stopped(view) and any(view.leader(db) is None for db in DATABASES if db is not database):
        problem = f"{facts.choice.file} contains only {database}, but the other database has no leader"
        raise BadInput(problem, todo="ovnswap status")
    loss = DatabaseLoss(database, (source,), missing=(), left=0, needed=1, is_lost=True)
    cluster = arrange_cluster(facts, [loss], lookup.find_node(view, facts.choice.node))
    return RebuildFromFile(tuple(_select_copies(facts, cluster, db) for db in DATABASES), cluster)


def _find_chosen_file(facts: RecoveryFacts) -> DatabaseCopy:
    """Return the renamed file that ``--copy`` selects. Raise :class:`BadInput` if it is missing or unreadable."""
    choice = facts.choice
    renamed = [copy for copy in facts.chosen_copies if copy.is_kept]
    if source := next((copy for copy in renamed if copy.name == choice.file and copy.members), None):
        return source
    _reject_standalone_file(facts)
    seen = f"{choice.argument} is not a readable copy that was set aside"
    if renamed:
        names = ", ".join(copy.name for copy in renamed)
        raise BadInput(seen, todo=f"choose one of the copies on {choice.node}: {names}")
    recommendation = f"ovnswap status -v lists the copies; {recommend_apply(facts.arguments)}"
    raise needs_access_error(seen, recommendation=recommendation)


def _reject_standalone_file(facts: RecoveryFacts) -> None:
    """Raise :class:`BadInput` with the steps of a restore if ``--copy`` selects a standalone file."""
    choice, database = facts.choice, database_for_file(facts.choice.file)
    problems = facts.files[choice.node].problems if choice.node in facts.files else ()
    if database is not None and any(problem.name == choice.file and is_standalone(problem) for problem in problems):
        copy = StandaloneCopy(database, choice.node, choice.file, was_read=True)
        why = "a recovery needs a clustered file"
        raise BadInput(describe_standalone_copies([copy]), why=why, todo=advise_restore(facts.view, copy))


def _find_rebuilt_copy(facts: RecoveryFacts, database: Database) -> DatabaseCopy:
    """Return the copy that an interrupted recovery has bootstrapped from the chosen file, or raise an error."""
    if copy := next((copy for copy in facts.chosen_copies if copy.database is database and not copy.is_kept), None):
        return copy
    problem = f"{facts.choice.argument} is older than a recovery that was started on another node"
    raise BadInput(problem, todo="finish that recovery first: ovnswap plan recover")


def decide_without_copy(
    facts: RecoveryFacts, losses: dict[Database, DatabaseLoss | None]
) -> CreateEmptySb | RebuildWithEmptySb:
    """Decide to create an empty sb, if only sb has no copy and the files of all nodes were inspected.

    Otherwise, or if ``--copy`` names a specific file, raise :class:`BadInput` with advice on how to find a copy.
    """
    view, gone = facts.view, facts.gone
    missing = [database for database, loss in losses.items() if loss is None]
    if missing == [Database.SB] and "/" not in facts.choice.argument:
        unsearched = damaged_files.find_unsearched_nodes(view, facts.files, gone)
        if not unsearched:
            return _decide_empty_sb(facts, losses.get(Database.NB))
        if all((node := view.node(name)) and node.ready and not is_gone(node, gone) for name in unsearched):
            raise explain_uninspected_files(view, missing, unsearched, facts.arguments)
    raise explain_missing_copy(view, missing, gone, facts.files.get, facts.arguments)


def _decide_empty_sb(facts: RecoveryFacts, nb: DatabaseLoss | None) -> CreateEmptySb | RebuildWithEmptySb:
    """Decide what happens to nb while an empty sb is created. ``nb`` is None if nb has a leader.

    The nb files stay unchanged, unless a member has lost its nb file. In that case, nb is also rebuilt from its best
    copy.
    """
    view = facts.view
    if nb is not None and (nb.is_lost or nb.missing or nb.rejected):
        losses = [replace(nb, is_lost=True)]
        cluster = arrange_cluster(facts, losses, choose_source_node(facts, losses))
        cluster = replace(cluster, unreachable=find_unreachable_hosts(facts, losses))
        return RebuildWithEmptySb((_select_copies(facts, cluster, Database.NB), discard_sb(facts)), cluster)
    leader = view.leader(Database.NB)
    holders = [leader[0]] if leader is not None else [holder.node for holder in nb.copies] if nb else []
    first = facts.choice.node if facts.choice.node in holders else holders[0]
    members = damaged_files.list_members(view, lookup.find_node(view, first))
    return CreateEmptySb((keep_cluster(facts, Database.NB, ()), discard_sb(facts)), members)


def arrange_cluster(
    facts: RecoveryFacts, losses: list[DatabaseLoss], source_node: Node, sb_source: Node | None = None
) -> NewCluster:
    """Determine the members of the rebuilt databases, and the old files that must be set aside."""
    view = facts.view
    dead = {host for loss in losses for _, host in loss.best.members if not lookup.is_host_ready(view, host)}
    others = [node for node in damaged_files.list_members(view, source_node) if node.address != source_node.address]
    cluster = NewCluster(losses, source_node, sb_source, others, dead)
    set_aside = ((loss.database, node) for loss in losses for node in _find_old_files(facts, cluster, loss))
    return replace(cluster, set_aside=tuple(set_aside))


def _find_unusable_files(facts: RecoveryFacts, cluster: NewCluster) -> list[ServerFile]:
    """Return the files of the database that is not rebuilt on nodes whose address is not one of its members.

    Such a node was kicked or has a new address. Its pod would crash-loop, and the plan would wait for it forever. The
    same applies to a file that the start script rejects, so such files are included.
    """
    unusable = []
    for database in DATABASES:
        copies = rank_copies(facts.find_copies_in_use(database))
        if not copies or database in cluster.databases:
            continue
        members = {*health.member_hosts(facts.view, database), *(host for _, host in copies[0].members)}
        holders = {copy.node for copy in copies if copy.cluster_id == copies[0].cluster_id}
        rejected = find_rejected_nodes(facts, database)
        for node in cluster.others:
            if node.name in rejected or (node.name in holders and node.address not in members):
                unusable.append((database, node))
    return unusable


def _find_old_files(facts: RecoveryFacts, cluster: NewCluster, loss: DatabaseLoss) -> list[Node]:
    """Return the nodes whose file of the database in ``loss`` must be set aside."""
    staying = {cluster.sources[loss.database].name}
    if not loss.is_lost:
        staying |= {copy.node for copy in loss.copies if dict(copy.members).get(copy.server_id) not in cluster.dead}
    # Also set aside the discarded cluster's files on nodes that are not listed or labeled. Such a file would later be
    # mistaken for the last copy of the data.
    discarded = [status.cluster_id for _, status in facts.view.leaders(loss.database)]
    strays = {copy.node for copy in facts.copies if copy.cluster_id in discarded and not copy.is_kept}
    members = cluster.members
    outside = [node for node in facts.view.nodes if node.name in strays and node not in members]
    return [node for node in (*members, *outside) if node.name not in staying]


def _find_rivals(view: ClusterView, databases: Iterable[Database], nodes: list[Node]) -> tuple[ServerFile, ...]:
    """Return the files with which one of ``nodes`` leads a second cluster of one of ``databases``."""
    foreign = [
        (db, name) for db in databases for name, leader in view.leaders(db) if health.is_foreign(view, db, leader)
    ]
    return tuple((database, node) for database, name in foreign for node in nodes if node.name == name)


def _select_copies(facts: RecoveryFacts, cluster: NewCluster, database: Database) -> CopySelection:
    """Return the copies of ``database`` that ``cluster`` keeps and discards."""
    for loss in cluster.losses:
        if loss.database is database and loss.is_lost:
            return keep_source(facts, loss, cluster.sources[database])
    return keep_cluster(facts, database, (*cluster.set_aside, *cluster.rivals))
