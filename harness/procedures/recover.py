"""Recover databases that have permanently lost quorum: find the best remaining copy, protect it, and rebuild from it.

The total failure procedure in Kube-OVN's "OVN DB backup and recovery" does the same without checks, and has two
defects. It leaves the saved Raft headers (``.hdr`` files) in place, which restore the old cluster ID. It also leaves
the other nodes labeled, so their servers can start before the recovered one. Either defect leaves the other servers
stuck in ``joining``.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, DatabaseCopy, Fact, MemberStatus, Node, health
from harness.cluster.addresses import host_of, is_ip, split_list
from harness.cluster.database_copy import (
    FIRST_ENTRIES,
    LAST_COPY,
    FileInspector,
    all_copies,
    candidate_nodes,
    copies_ahead,
    copies_possibly_ahead,
    describe_copies,
    inspect_nodes,
    is_foreign,
    is_serving,
    keep_leader_options,
    rank_copies,
    unread_files,
    was_replaced,
)
from harness.cluster.file_problem import FileState
from harness.cluster.health import majority
from harness.cluster.preflight import INTEGRITY_CHECK_RELEASES, OK, REFUSED, WARN, Check
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.view import NodeFiles
from harness.errors import BadInput, NothingToDo
from harness.procedures import recover_damaged, recover_leftovers, recover_split, steps
from harness.procedures.advice_tags import (
    Advice,
    NeedsAccess,
)
from harness.procedures.diagnosis.base import Files
from harness.procedures.diagnosis.conditions import tls
from harness.procedures.diagnosis.servers import configured_servers, format_duration, pods_are_listed
from harness.procedures.diagnosis.start_script_checks import check_leader_lookup
from harness.procedures.diagnosis.unread_files import check_readable
from harness.procedures.membership import build_client_updates, find_restartable_pods
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.planning._controller_restart import add_controller_restart
from harness.procedures.recover_errors import (
    explain_missing_copy,
    explain_uninspected_files,
    format_container_command,
    recommend_apply,
    request_node_files,
)
from harness.procedures.repair import build_node_ips_steps, is_needed_for_quorum
from harness.procedures.steps import Step
from harness.procedures.steps.repair import find_stale_entries
from harness.util.phrases import join_names
from harness.util.quoting import word
from harness.util.tagged_text import tag

CopiesAhead = dict[Database, tuple[DatabaseCopy, ...]]
"""The copies of each database that may contain rows missing from the current leader's cluster."""


@dataclass(frozen=True, slots=True)
class DatabaseLoss:
    """The remaining copies of a database, and whether they are enough for quorum.

    Attributes:
        copies: The known copies, best first.
        missing: The server ID and host of each member for which no copy was found.
        left: The number of servers that can restart on their current nodes.
        needed: The number of servers required for quorum.
        is_lost: Whether the database must be rebuilt from a copy.
    """

    database: Database
    copies: tuple[DatabaseCopy, ...]
    missing: tuple[tuple[str, str], ...]
    left: int
    needed: int
    is_lost: bool

    @property
    def best(self) -> DatabaseCopy:
        return self.copies[0]

    def find_copy_on(self, node: str) -> DatabaseCopy | None:
        """Return the best copy on ``node``, or None if it has no copy."""
        return next((copy for copy in self.copies if copy.node == node), None)


def recover(view: ClusterView, gone: tuple[str, ...], copy: str, look: FileInspector) -> Plan:
    """Return a plan that recovers the databases that have lost quorum.

    Args:
        gone: The nodes or addresses that the operator declares permanently lost.
        copy: The node whose copy to use, or "" for the best copy. ``NODE/FILE`` selects one file, either a renamed one
          or the regular file of one database. Only that file's database is then rebuilt.
        look: A function that returns the database files of a node.

    Raise :class:`NothingToDo` if both databases have a leader and all their members. Raise :class:`BadInput` if no copy
    exists or a name is invalid.
    """
    arguments = _format_request(gone, copy)
    copy_argument, (copy, _, file) = copy, copy.partition("/")
    files = inspect_nodes(view, look, copy, *gone)
    if file and lookup.find_node(view, copy) and (inspected := look(copy_argument)) is not None:
        files[copy] = inspected
    files = files if file else recover_damaged.discount_damaged_copies(view, files, copy)
    copies = all_copies(view, files)
    selected_database = next((database for database in DATABASES if database.file == file), None)
    if selected_database is not None and view.leader(selected_database) is not None:
        raise NothingToDo(f"{selected_database} has a leader, so there is nothing to recover", todo="ovnswap status")
    if file and not selected_database and (plan := _plan_from_file(view, copy_argument, copies, arguments)):
        return plan
    _reject_foreign_copy(view, [candidate for candidate in copies if candidate.node == copy])
    further = {
        database: newer
        for database in DATABASES
        if not selected_database and (newer := copies_ahead(view, database, copies))
    }
    # Some copies may have rows that the running cluster lacks, so the operator must choose one. Require that --copy
    # names a node that has a copy, because a mistyped name must not discard data.
    if further and not (copy and any(candidate.node == copy for candidate in copies)):
        raise _ask_for_authoritative_copy(view, further)
    further = _add_unread_copies(view, further, files, gone, copy)
    chosen_node, read_databases = (
        view.node(copy),
        {candidate.database for candidate in copies if candidate.node == copy},
    )
    read_databases -= {*copies_possibly_ahead(view, copy, files[copy])} if copy in files else set()
    unread = [
        db
        for db in DATABASES
        if db not in read_databases and chosen_node and chosen_node.address not in health.member_hosts(view, db)
    ]
    if copy in files and (refusal := _refuse_unread(view, {copy: files[copy]}, unread, gone, arguments)):
        return refusal
    if unknown := _find_databases_to_inspect(view, files, copy, unread, further):
        raise explain_uninspected_files(view, unknown, [copy], arguments)
    with_leader = [
        database
        for database in DATABASES
        if view.leader(database) is not None and copy not in [candidate.node for candidate in further.get(database, ())]
    ]
    for database in with_leader:
        if (refused := _refuse_leader_without_quorum(view, database)) is not None:
            return refused
    if len(with_leader) == len(DATABASES):
        return _plan_remaining_steps(view, gone, further, copy, files, arguments)
    _validate_gone(view, gone)
    losses = {
        database: _assess_loss(view, database, copies, copy) for database in DATABASES if database not in with_leader
    }
    missing = [database for database, loss in losses.items() if loss is None]
    unreadable = _refuse_unread(view, files, list(losses), gone, arguments)
    if missing and not unreadable:
        return _plan_without_copy(view, losses, copy_argument, gone, files, arguments)
    assessed = [loss for loss in losses.values() if loss is not None]
    lost = [loss for loss in assessed if loss.is_lost]
    # An interrupted recovery may have bootstrapped the new clusters before the other nodes in NODE_IPS could join.
    is_bootstrapped = _is_stopped(view) and all(len(loss.best.members) == 1 < len(view.node_ips) for loss in assessed)
    if not (missing or lost or is_bootstrapped):
        return _finish_empty_sb(view, copies) or _plan_restart(view, assessed, copies)
    if unreadable:
        return unreadable
    if any(view.name_at(dict(loss.best.members).get(loss.best.server_id, "")) != loss.best.node for loss in lost):
        # The best copy is on a node whose address differs from that of its Raft server. Neither server on that node
        # can restart from its file, so rebuild both databases.
        assessed = lost = [replace(loss, is_lost=True) for loss in assessed]
    if _is_stopped(view):  # All servers are stopped, so also restart a database that is not lost.
        lost = assessed
    if selected_database and any(loss.is_lost and loss.database is not selected_database for loss in lost):
        raise BadInput(
            f"{file} contains only {selected_database}, but the other database must be recovered too",
            todo=f"recover both databases: ovnswap plan {_format_request(gone)}",
        )
    unread = [loss.database for loss in lost if copy and loss.find_copy_on(copy) is None]
    if unread and chosen_node and chosen_node.ready and _is_uninspected(files, copy):
        raise explain_uninspected_files(view, unread, [copy], arguments)
    chosen, sb_source = _choose_separate_sources(view, lost, copy, files) or (
        _choose_source_node(view, lost, copy, gone),
        None,
    )
    unreachable = _find_unreachable_hosts(view, [loss for loss in lost if loss.is_lost], gone, files)
    plan = _plan_rebuild(
        view,
        lost,
        chosen,
        tuple(gone),
        unreachable,
        arguments,
        copies,
        [db for db in further if db in with_leader],
        sb_source=sb_source,
        inspected=[name for name in files if not _is_uninspected(files, name)],
    )
    plan = replace(
        plan,
        steps=tuple(_accept_unread(view, step, files, gone) for step in plan.steps),
        checks=(*plan.checks, *_warn_about_damage(files, (loss.database for loss in lost))),
    )
    warning = Check(
        "LAST-COPY",
        WARN,
        f"{selected_database} will be rebuilt from {copy_argument}",
        "no other copy is discarded",
        evidence=(copy_argument,),
    )
    return replace(plan, checks=(warning, *plan.checks)) if selected_database else plan


def _plan_without_copy(
    view: ClusterView,
    losses: dict[Database, DatabaseLoss | None],
    copy: str,
    lost_nodes: tuple[str, ...],
    files: Files,
    arguments: str,
) -> Plan:
    """Return a plan that creates an empty sb, if only sb has no copy and the files of all nodes were inspected.

    Otherwise, or if ``copy`` names a specific file, raise :class:`BadInput` with advice on how to find a copy.
    """
    missing = [database for database, loss in losses.items() if loss is None]
    if missing == [Database.SB] and "/" not in copy:
        unsearched = recover_damaged.find_unsearched_nodes(view, files, lost_nodes)
        if not unsearched:
            return _plan_empty_sb(view, losses.get(Database.NB), copy, lost_nodes, files, arguments)
        if all((node := view.node(name)) and node.ready and not _is_gone(node, lost_nodes) for name in unsearched):
            raise explain_uninspected_files(view, missing, unsearched, arguments)
    raise explain_missing_copy(view, missing, lost_nodes, files.get, arguments)


def _plan_empty_sb(
    view: ClusterView, nb: DatabaseLoss | None, copy: str, lost_nodes: tuple[str, ...], files: Files, arguments: str
) -> Plan:
    """Return a plan that creates an empty sb. ``nb`` describes the copies of nb, and is None if nb has a leader.

    The nb files stay unchanged, unless a member has lost its nb file. In that case, nb is also rebuilt from its best
    copy.
    """
    if nb is not None and (nb.is_lost or nb.missing):
        lost = [replace(nb, is_lost=True)]
        first, unreachable = (
            _choose_source_node(view, lost, copy, lost_nodes),
            _find_unreachable_hosts(view, lost, lost_nodes, files),
        )
        plan = _plan_rebuild(
            view, lost, first, lost_nodes, unreachable, arguments, all_copies(view, files), empty_sb=True
        )
        plan = replace(plan, order=f"{plan.order}; sb starts empty")
    else:
        leader = view.leader(Database.NB)
        holders = [leader[0]] if leader is not None else [holder.node for holder in nb.copies] if nb else []
        members = recover_damaged.list_members(view, lookup.find_node(view, copy if copy in holders else holders[0]))
        order = f"create an empty sb on {members[0].name}, then start the other nodes; nb keeps its files"
        plan = _plan_sb_joins(view, members, recover_damaged.build_bootstrap_steps(view, members, lost_nodes), order)
    return replace(
        plan, checks=(recover_damaged.EMPTY_SB, *plan.checks), notes=(*plan.notes, recover_damaged.EMPTY_SB_NOTE)
    )


def _finish_empty_sb(view: ClusterView, copies: tuple[DatabaseCopy, ...]) -> Plan | None:
    """Return the remaining steps if a recovery was interrupted while one node ran alone and sb had one member."""
    in_use = [copy for copy in copies if copy.database is Database.SB and copy.members and not copy.is_kept]
    if [len(copy.members) for copy in in_use] != [1] or lookup.require_central(view).replicas != 1:
        return None
    members = recover_damaged.list_members(view, lookup.find_node(view, in_use[0].node))
    if not members[1:]:
        return None
    if members[0] in view.labelled():
        return _plan_sb_joins(view, members, [], "start the other nodes, which nb needs for quorum")
    nb = [copy for copy in copies if copy.database is Database.NB and copy.members and not copy.is_kept]
    if [(len(copy.members), copy.node) for copy in nb] != [(1, members[1].name)]:
        return None
    # nb and sb were rebuilt on different nodes, and only the node with nb has started.
    start = recover_split.build_sb_start_steps(view, members)
    return _plan_sb_joins(view, members, start, f"start sb on {members[0].name}, then start the other nodes")


def _plan_sb_joins(view: ClusterView, members: list[Node], bootstrap: list[Step], order: str) -> Plan:
    """Return a plan that runs the steps ``bootstrap``, lets the other ``members`` join sb and updates the clients."""
    after = tuple(node.address for node in members)
    down = tuple(sorted(set(health.member_hosts(view, Database.NB)).difference(after)))
    *clients, end = build_client_updates(view, after)
    joins = recover_damaged.build_join_steps(view, members, down)
    plan_steps = (*bootstrap, *joins, *clients, *_restart_write_clients(view, after), end)
    checks = _run_checks(view, [], (), after, "recover")
    target = lookup.to_target(members[0])
    return Plan(ProcedureName.GUARDED, PlanVerb.RECOVER, None, target, plan_steps, order, (), checks)


def _validate_gone(view: ClusterView, lost_nodes: tuple[str, ...]) -> None:
    """Raise :class:`BadInput` if an entry of ``lost_nodes`` is neither a node nor an address."""
    if unknown := [name for name in lost_nodes if not is_ip(name) and view.node(name) is None]:
        known = ", ".join(node.name for node in candidate_nodes(view))
        raise BadInput(
            f"--gone {unknown[0]}: node not found",
            todo=f"choose from {known}, or give the address if its Node object was deleted",
        )


def _is_uninspected(files: Files, node: str) -> bool:
    """Check whether the files on ``node`` are unknown because no attempt was made to read them."""
    node_files = files.get(node)
    if node_files is None or (node_files.names is None and not node_files.problems):
        return True
    names = {"", *(database.file for database in DATABASES)}
    return any(problem.state is FileState.DEFERRED and problem.name in names for problem in node_files.problems)


def _find_databases_to_inspect(
    view: ClusterView, files: Files, copy: str, unread: list[Database], newer_copies: CopiesAhead
) -> list[Database]:
    """Return the databases whose files must be read before a plan is possible, on the node that ``copy`` names."""
    if newer_copies:
        is_source = any(newer.node == copy for copies in newer_copies.values() for newer in copies)
        return _find_unknown_databases(view, copy, files.get(copy)) if is_source else []
    node = view.node(copy)
    return unread if node and node.ready and _is_uninspected(files, copy) else []


def _find_unknown_databases(view: ClusterView, node: str, files: NodeFiles | None) -> list[Database]:
    """Return the running databases for which pasted input does not show which cluster the file on ``node`` belongs to.

    The start script starts sb only after nb, so input that was collected in between has no sb status. If the nb file
    on ``node`` belongs to an older cluster, its sb file probably does too. A plan that kept the running sb would then
    wait forever for the sb server on ``node`` to join, and would not recover that server's rows.
    """
    if not view.from_input:
        return []
    known = {database.file for database in DATABASES if node in dict(view.statuses(database))}
    if files is not None:
        known |= {copy.name for copy in files.copies} | {problem.name for problem in files.problems}
        known |= {db.file for db in DATABASES if files.names is not None and db.file not in files.names}
    return [database for database in DATABASES if database.file not in known and view.leader(database) is not None]


def _is_gone(node: Node, lost_nodes: tuple[str, ...]) -> bool:
    return node.name in lost_nodes or node.address in lost_nodes


def _refuse_unread(
    view: ClusterView, files: Files, databases: list[Database], lost_nodes: tuple[str, ...], arguments: str
) -> Plan | None:
    """Return a refused plan if a file that may hold the best copy could not be read, or else None.

    Nodes in ``lost_nodes`` are skipped, because the operator has given up their data.
    """
    nodes = [node for node in view.nodes if not _is_gone(node, lost_nodes)]
    refusals = [(node, check) for node in nodes for check in check_readable(view, files, node, databases, arguments)]
    if not refusals:
        return None
    checks = tuple(check for _, check in refusals)
    return Plan(ProcedureName.GUARDED, PlanVerb.RECOVER, None, lookup.to_target(refusals[0][0]), (), "", (), checks)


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
                and _is_gone(node, lost_nodes)
                and unread_files(view, files.get(node.name), (database,))
            ):
                unknown = DatabaseCopy(database, database.file, "", "", 0, 0, 0, (), node=node.name)
                result[database] = (*result.get(database, ()), unknown)
    return result


def _accept_unread(view: ClusterView, step: Step, files: Files, lost_nodes: tuple[str, ...]) -> Step:
    """Return ``step``, allowed to rename an unreadable file if the operator has named its node with ``--gone``."""
    if not isinstance(step, steps.SetAside) or {step.node, step.address}.isdisjoint(lost_nodes):
        return step
    return replace(step, given_up=True) if unread_files(view, files.get(step.node), (step.database,)) else step


def _warn_about_damage(files: Files, databases: Iterable[Database]) -> Iterator[Check]:
    """Warn about each damaged file, because the recovery ignores the records after the damage."""
    names = {database.file for database in databases}
    for node, node_files in files.items():
        for problem in node_files.problems:
            if problem.state is FileState.DAMAGED and problem.name in names:
                why = "only the records before the damage were compared with the other copies"
                yield Check("damaged-file", WARN, f"a database file on {node} is damaged: {problem}", why)


def _reject_foreign_copy(view: ClusterView, chosen: list[DatabaseCopy]) -> None:
    """Raise :class:`BadInput` if files from another Kubernetes cluster are chosen to replace running databases."""
    copy = next((copy for copy in chosen if not copy.is_kept and is_foreign(view, copy)), None)
    if copy is None or any(view.leader(database) is None for database in DATABASES):
        return
    hosts = ", ".join(host for _, host in copy.members)
    raise _copy_choice_error(
        f"the database files on {copy.node} belong to another Kubernetes cluster",
        reason=f"this cluster has none of the members that they list: {hosts}",
        remediation=f"keep the running databases; ovnswap plan add {word(copy.node)} "
        "sets these files aside. If you do need "
        f"their data, rename {copy.name} to {copy.name}.aside-1 and pass --copy {word(copy.node)}/{copy.name}.aside-1",
    )


def _plan_from_file(view: ClusterView, name: str, copies: tuple[DatabaseCopy, ...], arguments: str) -> Plan | None:
    """Return a plan that rebuilds one database from ``NODE/FILE``, even if the database has a leader.

    Return None if the rebuild has already happened and ovn-central is running.
    """
    node, _, file = name.partition("/")
    node_copies = [copy for copy in copies if copy.node == node]
    source = next((copy for copy in node_copies if copy.name == file and copy.is_kept and copy.members), None)
    if source is None:
        known = ", ".join(copy.name for copy in node_copies if copy.is_kept)
        todo = (
            f"choose one of the copies on {node}: {known}"
            if known
            else recommend_apply(arguments, before="ovnswap status -v lists the copies; ")
        )
        raise BadInput(f"{name} is not a readable copy that was set aside", todo=todo)
    database = source.database
    if was_replaced(source, copies):
        if not _is_stopped(view):
            return None
        if (
            source := next((copy for copy in node_copies if copy.database is database and not copy.is_kept), None)
        ) is None:
            seen = f"{name} is older than a recovery that was started on another node"
            raise BadInput(seen, todo="finish that recovery first: ovnswap plan recover")
    else:
        # The members recorded in the file may be outdated. Use NODE_IPS, so that the current servers' files are set
        # aside.
        source = replace(source, members=tuple(("", host) for host in lookup.read_node_ips(view)))
    if not _is_stopped(view) and any(view.leader(db) is None for db in DATABASES if db is not database):
        raise BadInput(f"{file} contains only {database}, but the other database has no leader", todo="ovnswap status")
    plan = _plan_rebuild(
        view,
        [DatabaseLoss(database, (source,), (), 0, 1, True)],
        lookup.find_node(view, node),
        (),
        (),
        arguments,
        copies,
    )
    seen, why = f"{database} will be rebuilt from {name}", "newer writes are backed up, but not merged"
    return replace(plan, checks=(Check("LAST-COPY", WARN, seen, why, evidence=(name,)), *plan.checks))


def _refuse_leader_without_quorum(view: ClusterView, database: Database) -> Plan | None:
    """Return a refused plan if the database has a leader but fewer than a quorum of its members respond, or else None.

    Such a leader steps down only after an election timeout (ovsdb/raft.c). A plan created before then would skip this
    database.
    """
    leader = view.leader(database)
    if leader is None or view.unknown:  # Pasted input may omit the status of the other members.
        return None
    responding = [(status.server_id[:4], host_of(status.address)) for _, status in view.statuses(database)]
    members = health.members(view, database)
    alive = sum((entry.sid4, host_of(entry.address)) in responding for entry in members)
    if alive >= majority(len(members)):
        return None
    seen = (
        f"{database}: {leader[0]} is the leader, but only {alive} of {len(members)} members respond{'s' * (alive == 1)}"
    )
    why = "the leader will step down shortly unless they return; only then is it clear what must be recovered"
    check = Check("MAJORITY", REFUSED, seen, why, "wait 10 seconds, then rerun this command")
    node = lookup.find_node(view, leader[0])
    return Plan(ProcedureName.GUARDED, PlanVerb.RECOVER, None, lookup.to_target(node), (), "", (), (check,))


def _is_stopped(view: ClusterView) -> bool:
    """Return whether ovn-central is scaled to 0, for example by an interrupted recovery."""
    return lookup.require_central(view).replicas == 0


def _copy_choice_error(problem: str, *, remediation: str, reason: str = "") -> BadInput:
    """Return an error that the operator resolves by selecting a copy with ``--copy``."""
    return BadInput(problem, why=reason, todo=tag(remediation, Advice.CHOOSE_COPY))


def _ask_for_authoritative_copy(view: ClusterView, copies_ahead: CopiesAhead) -> BadInput:
    """Return an error that asks the operator to choose between the leader's copy and one that may have other rows."""
    database, copies = next(iter(copies_ahead.items()))
    pair, names = view.leader(database), join_names(dict.fromkeys(copy.node for copy in copies))
    leader = pair[0] if pair is not None else ""
    keep = keep_leader_options(view, leader, copies[0].node)
    if len(copies[0].members) == 1 and copies[0].node in dict(view.statuses(database)):
        return _copy_choice_error(
            f"{' and '.join(map(str, copies_ahead))}: {names} leads a separate cluster, "
            "and clients write to both it and "
            f"the cluster of {leader}",
            reason=f"{describe_copies(copies)}; the separate cluster was bootstrapped from an empty disk",
            remediation="stop the separate cluster now and save its data to a file: "
            f"{keep}; or, if its data matters more, "
            f"rebuild from it: --copy {copies[0].node}",
        )
    options = (
        f"keep the running cluster and set the other copy aside: {keep}",
        f"rebuild from the data on {copies[0].node}: --copy {copies[0].node}",
    )
    return _copy_choice_error(
        f"{' and '.join(map(str, copies_ahead))}: {names} may have data that is missing from the cluster of {leader}",
        reason=f"{describe_copies(copies)}; writes since {leader} became the leader exist only in its cluster",
        remediation="; or ".join(options if is_serving(view) else reversed(options)),
    )


def _assess_loss(
    view: ClusterView, database: Database, copies: Iterable[DatabaseCopy], copy: str
) -> DatabaseLoss | None:
    """Assess the copies of a database that has no authoritative leader. Return None if there is no usable copy."""
    database_copies = [candidate for candidate in copies if candidate.database is database]
    usable = [
        candidate for candidate in database_copies if candidate.members and not was_replaced(candidate, database_copies)
    ]
    clusters = _select_clusters(database, usable, copy, database_copies)
    authoritative = [candidate for candidate in usable if candidate.cluster_id in clusters]
    files = [candidate for candidate in authoritative if not candidate.is_kept]
    authoritative = [
        candidate
        for candidate in authoritative
        if not candidate.is_kept or not any(other.covers(candidate) for other in files)
    ]
    if not authoritative:
        return None
    authoritative = list(rank_copies(authoritative))
    listed = dict(authoritative[0].members)
    member_copies = tuple(candidate for candidate in authoritative if candidate.server_id in listed)
    emptied = {server.name for server in configured_servers(view, database) if server.emptied}
    can_restart = {
        candidate.server_id: view.name_at(listed[candidate.server_id]) == candidate.node
        and candidate.node not in emptied
        for candidate in member_copies
        if not candidate.is_kept
    }
    missing = tuple((server, host) for server, host in listed.items() if server not in can_restart)
    left, needed = sum(can_restart.values()), majority(len(listed))
    # Fall back to the copies of kicked servers if no member has one.
    member_copies = member_copies or tuple(authoritative)
    return DatabaseLoss(
        database, member_copies, missing, left, needed, left < needed or view.leader(database) is not None
    )


def _select_clusters(
    database: Database, usable: list[DatabaseCopy], copy: str, database_copies: list[DatabaseCopy]
) -> set[str]:
    """Return the IDs of the authoritative clusters. Raise :class:`BadInput` if the operator must choose one.

    If the node that ``copy`` names has copies, use their clusters, and prefer files in use to renamed files.
    Otherwise, use the only cluster that has several members, because a server that lost its disk bootstraps a
    single-member cluster. If there is no such cluster, consider all copies, including renamed files.

    If an earlier recovery has created a cluster and clients may have written to it, the operator must choose between
    that cluster and the old one.
    """
    in_use = [candidate for candidate in usable if not candidate.is_kept]
    set_aside = [candidate for candidate in usable if candidate.is_kept]
    for copies in (in_use, set_aside):
        if clusters := {candidate.cluster_id for candidate in copies if candidate.node == copy}:
            return clusters
    multi_member = {candidate.cluster_id for candidate in in_use if len(candidate.members) > 1}
    recovered_nodes = {
        candidate.node
        for candidate in database_copies
        if LAST_COPY in candidate.name and candidate.cluster_id in multi_member
    }
    written_to = (
        {
            candidate.cluster_id
            for candidate in in_use
            if candidate.node in recovered_nodes and candidate.index > FIRST_ENTRIES
        }
        if multi_member
        else set()
    )
    clusters = multi_member | written_to or {candidate.cluster_id for candidate in usable}
    if len(clusters) > 1:
        rivals = [candidate for candidate in usable if candidate.cluster_id in clusters]
        best = {candidate.cluster_id: candidate for candidate in reversed(rank_copies(rivals))}
        by_size = sorted(best.values(), key=lambda candidate: -len(candidate.members))
        raise _copy_choice_error(
            f"the copies of {database} on {', '.join(dict.fromkeys(candidate.node for candidate in rivals))} "
            "belong to different "
            "clusters",
            reason=describe_copies(rivals),
            remediation="choose the cluster whose data to keep: "
            + "; or ".join(
                f"--copy {word(candidate.node)} for cluster {candidate.cluster_id[:4]}" for candidate in by_size
            ),
        )
    return clusters


def _format_request(lost_nodes: tuple[str, ...], copy: str = "") -> str:
    """Return the ``recover`` subcommand with its options, quoted for a shell."""
    return "".join(["recover", *(f" --gone {word(name)}" for name in lost_nodes), f" --copy {word(copy)}" * bool(copy)])


def _choose_separate_sources(
    view: ClusterView, losses: list[DatabaseLoss], copy: str, files: Files
) -> tuple[Node, Node] | None:
    """Return the source nodes of nb and sb if both must be rebuilt and the preferred node has only one of them.

    The preferred node is the one that ``copy`` names, or else a node with the most recent copy of nb. Return None if
    one node is enough, or if the most recent copy cannot be determined.
    """
    if len(losses) < len(DATABASES) or not all(loss.is_lost or len(loss.best.members) == 1 for loss in losses):
        return None
    nb, sb = ([c.node for c in loss.copies if all(map(c.covers, loss.copies))] for loss in losses)
    holds_nb, holds_sb = ({candidate.node for candidate in loss.copies} for loss in losses)
    if copy in holds_nb:
        nb = [copy]
    elif copy in holds_sb:
        sb = [copy]
    elif copy:
        return None
    if not (nb and sb) or (copy not in holds_sb - holds_nb and holds_sb.intersection(nb)):
        return None
    if _is_uninspected(files, nb[0]) or _is_uninspected(files, sb[0]):
        return None  # The node may have the other database too.
    return lookup.find_node(view, nb[0]), lookup.find_node(view, sb[0])


def _choose_source_node(view: ClusterView, losses: list[DatabaseLoss], copy: str, lost_nodes: tuple[str, ...]) -> Node:
    """Return the node to rebuild all lost databases from. Raise :class:`BadInput` if no single node qualifies."""
    if copy:
        node = lookup.find_node(view, copy)
        if lacking := [loss for loss in losses if loss.find_copy_on(node.name) is None]:
            names, other = " and ".join(str(loss.database) for loss in lacking), f"--copy {lacking[0].best.node}"
            # Include the file name, because the node name alone would discard the copy of the other database.
            other += f"/{lacking[0].database.file}" * (len(lacking) < len(losses))
            first = f"recover {names} first: ovnswap plan {_format_request(lost_nodes)} {other}"
            todo = f"use {other}" if len(lacking) == len(losses) else first
            raise _copy_choice_error(f"{copy} has no copy of {names}", remediation=todo)
        return node
    for candidate in losses[0].copies:
        rivals = [(loss, loss.find_copy_on(candidate.node)) for loss in losses]
        if all(own is not None and all(map(own.covers, loss.copies)) for loss, own in rivals):
            return lookup.find_node(view, candidate.node)
    for loss in losses:
        if not any(all(map(candidate.covers, loss.copies)) for candidate in loss.copies):
            raise _report_unknown_terms(view, loss, _format_request(lost_nodes))
    names = "; ".join(f"{loss.database}: {loss.best.node}" for loss in losses)
    todo = f"choose one node and accept its older copy of the other database, for example: --copy {losses[0].best.node}"
    raise _copy_choice_error(
        "no single node has the most recent copy of both databases", reason=names, remediation=todo
    )


def _report_unknown_terms(view: ClusterView, loss: DatabaseLoss, arguments: str) -> BadInput:
    """Return an error for an undetermined best copy, with the commands that show each copy's last term and index."""
    rivals = [copy for copy in loss.copies if not loss.best.covers(copy) or not copy.covers(loss.best)]
    names = " or ".join(copy.node for copy in rivals)
    command = f"ovsdb-tool show-log /etc/ovn/{loss.database.file} | grep -B1 -E '^ (index|prev_term)' | tail -n 2"
    lines = [format_container_command(view, copy.node, command) for copy in rivals]
    alternative = (
        "; without cluster access, compare the copies with the following commands. The highest term wins, then the "
        "highest index. "
    )
    alternative += f"Pass that node as --copy NODE: {'; '.join(lines)}"
    return BadInput(
        f"{loss.database}: cannot determine whether {names} has the most recent copy",
        why="cluster/status does not show the term of the last entry, and a longer log from an older term can lack "
        "newer writes",
        todo=recommend_apply(arguments, after=alternative),
    )


def _find_unreachable_hosts(
    view: ClusterView, losses: list[DatabaseLoss], lost_nodes: tuple[str, ...], files: Files
) -> tuple[str, ...]:
    """Return the hosts of members that have no known copy but may still return with one.

    Exclude the hosts in ``lost_nodes``, and hosts that are known to have lost the server's file.
    """
    declared_lost = {node.address if (node := view.node(name)) is not None else name for name in lost_nodes}
    missing = [(loss.database, *member) for loss in losses for member in loss.missing]
    unreachable = (
        host
        for database, sid, host in missing
        if host not in declared_lost and not _has_lost_file(view, database, sid, host, files)
    )
    return tuple(dict.fromkeys(unreachable))


def _has_lost_file(view: ClusterView, database: Database, sid: str, host: str, files: Files) -> bool:
    """Return whether ``host`` has lost the file of the server ``sid``.

    This is the case if a different server runs there, or if its files were inspected and none belongs to ``sid``.
    """
    running_ids = [status.server_id[:4] for _, status in view.statuses(database) if host_of(status.address) == host]
    node = view.node_at(host)
    node_files = files.get(node.name) if node is not None and node.ready else None
    if running_ids or node_files is None or not node_files.is_known(database):
        return bool(running_ids) and sid not in running_ids
    return all((copy.database, copy.server_id) != (database, sid) for copy in node_files.copies if not copy.is_kept)


def _is_host_ready(view: ClusterView, host: str) -> bool:
    """Return whether a Ready node has the address ``host``."""
    node = view.node_at(host)
    return node is not None and node.ready


def _find_kicked_servers(
    view: ClusterView, losses: list[DatabaseLoss], copies: Iterable[DatabaseCopy]
) -> list[tuple[Database, Node]]:
    """Return the (database, node) pairs in which a kicked server blocks the recovery of the other database.

    The node was kicked from one database but still has its file, so its pod crash-loops. That also stops the node's
    other server, which is needed for quorum. A file is not included if it may contain rows that the other copies lack.
    """
    members = {db: {host_of(entry.address) for entry in health.members(view, db)} for db in DATABASES}
    members |= {loss.database: {host for _, host in loss.best.members} for loss in losses}
    needed = {host for loss in losses for host in members[loss.database]}
    # Only the databases in ``losses`` need a comparison. For the others, copies_ahead() has already compared the
    # copies with the leader.
    best = {loss.database: loss.best for loss in losses}
    in_use = ((copy, best.get(copy.database, copy)) for copy in copies if copy.members and not copy.is_kept)
    older = (copy for copy, other in in_use if copy.cluster_id == other.cluster_id and copy.commit <= other.index)
    holders = ((copy.database, view.node(copy.node)) for copy in older)
    return [(db, node) for db, node in holders if node and node.ready and node.address in needed - members[db]]


def _plan_restart(view: ClusterView, losses: list[DatabaseLoss], copies: Iterable[DatabaseCopy]) -> Plan:
    """Return a plan for a cluster that has enough copies to elect a leader once the remaining members run.

    The plan restarts ovn-central with the membership recorded in the copies, including the labels and addresses of
    members that are down. It is refused unless a restart can help, which is the case in three situations. An
    interrupted recovery may have left ovn-central stopped. A kicked server may prevent an election. Or both databases
    have no leader, and NODE_IPS or the labels keep a member from running.
    """
    summaries = [
        f"{loss.database}: {loss.left} of {len(loss.best.members)} members still have their data, and quorum is "
        f"{loss.needed}"
        for loss in losses
    ]
    target = lookup.to_target(lookup.find_node(view, losses[0].best.node))
    hosts = [*dict.fromkeys([target.address, *(host for loss in losses for _, host in loss.best.members)])]
    # Put the nodes with a kicked server last. Their files are set aside, and the first host in NODE_IPS bootstraps a
    # cluster if it has no file.
    if kicked := _find_kicked_servers(view, losses, copies):
        hosts += sorted(health.all_member_hosts(view).difference(hosts))
        hosts.sort(
            key=lambda host: 2 * any(node.address == host for _, node in kicked) + (not _is_host_ready(view, host))
        )
    pods = (pod for pod in view.pods_of(CENTRAL) if pod.active and view.knows(Fact.NODE_IPS))
    placed = {pod.address for pod in pods if pod.address in split_list(pod.env.get("NODE_IPS", ""))}
    is_placement_known = not view.unknown or (
        pods_are_listed(view) and all(map(view.knows, (Fact.NODE_IPS, Fact.NODES, Fact.LABELLED)))
    )
    is_member_excluded = is_placement_known and any(_is_host_ready(view, host) and host not in placed for host in hosts)
    if not (_is_stopped(view) or kicked or (is_member_excluded and len(losses) == len(DATABASES))):
        why = "no recovery is needed: they will elect a leader once they are running and can reach each other"
        checks = [
            Check("MAJORITY", REFUSED, summary, why, "run ovnswap status to see why they cannot")
            for summary in summaries
        ]
        return Plan(ProcedureName.GUARDED, PlanVerb.RECOVER, None, target, (), "", (), tuple(checks))
    down = tuple(host for host in hosts if not _is_host_ready(view, host))
    missing = tuple(dict.fromkeys([*down, *(host for loss in losses for _, host in loss.missing)]))
    members = [node for host in hosts if (node := view.node_at(host)) is not None]
    # With a kicked server, a leader may appear briefly. Do not let StopCentral refuse because of such a leader.
    leaderless = () if kicked else tuple(db.value for db in DATABASES)
    plan_steps: list[Step] = [] if _is_stopped(view) else [steps.StopCentral(leaderless, ())]
    plan_steps += build_node_ips_steps(view, tuple(hosts))
    plan_steps += [steps.SetOldAside(database, node.name, node.address, view.directory) for database, node in kicked]
    plan_steps += [steps.Unlabel(node.name, view.label[0]) for node in view.labelled() if node.address not in hosts]
    plan_steps += [steps.Label(node.name, *view.label) for node in members if node not in view.labelled()]
    plan_steps += [
        steps.Scale(CENTRAL, len(hosts)),
        steps.AwaitInOrder(missing),
        *build_client_updates(view, tuple(hosts)),
    ]
    gone = join_names(map(view.name_at, missing))
    notes = (
        (f"the membership still includes {gone}. Afterwards, run ovnswap status for replacement instructions",)
        if missing
        else ()
    )
    order = "enough members still have their data, so they only need to be started"
    order += "".join(f"; {node.name} was kicked from {database} and rejoins it" for database, node in kicked)
    checks = [Check("MAJORITY", OK, summary) for summary in summaries]
    plan = Plan(ProcedureName.GUARDED, PlanVerb.RECOVER, None, target, tuple(plan_steps), order, notes, tuple(checks))
    return add_controller_restart(view, plan)


def _serves_rows(view: ClusterView, database: Database, node: str) -> bool:
    """Check whether the server on ``node`` responds and has rows to back up."""
    status = dict(view.statuses(database)).get(node)
    return status is not None and not health.is_joining(status)


def _plan_rebuild(
    view: ClusterView,
    losses: list[DatabaseLoss],
    source_node: Node,
    lost_nodes: tuple[str, ...],
    unreachable: tuple[str, ...],
    arguments: str,
    copies: Iterable[DatabaseCopy],
    split: Iterable[Database] = (),
    *,
    empty_sb: bool = False,
    sb_source: Node | None = None,
    inspected: Collection[str] = (),
) -> Plan:
    """Build the plan that rebuilds the databases in ``losses`` from the copies on ``source_node``.

    Args:
        arguments: The subcommand and its options, for use in advice.
        split: Databases that are not lost but have a second cluster to discard. That cluster would otherwise restart
            with ovn-central and accept more writes.
        empty_sb: Whether to set all sb files aside too, so that ``source_node`` creates an empty sb when it starts.
        sb_source: The node to rebuild sb from, if ``source_node`` provides only nb.
        inspected: The nodes whose files were read, which the advice must not ask for again.
    """
    databases = tuple(loss.database for loss in losses)
    sources = {Database.NB: source_node, Database.SB: sb_source or source_node}
    names = tuple(database.value for database in databases)
    dead = {host for loss in losses for _, host in loss.best.members if not _is_host_ready(view, host)}
    listed = [*lookup.read_node_ips(view), *(node.address for node in view.labelled())]
    others = [n for host in dict.fromkeys(listed) if (n := view.node_at(host)) is not None and host not in dead]
    others = [node for node in others if node.address != source_node.address and node.ready]
    rebuilds_both = len(databases) + empty_sb == len(DATABASES) and all(
        loss.is_lost or len(loss.best.members) == 1 for loss in losses
    )
    members = (
        [source_node, *others] if sb_source is None else recover_split.order_members(source_node, sb_source, others)
    )
    after = tuple(node.address for node in members)
    plan_steps: list[Step] = [
        steps.Backup(db, sources[db].name) for db in databases if _serves_rows(view, db, sources[db].name)
    ]
    bootstrapped = [(database, *pair) for database in databases for pair in view.leaders(database)]
    plan_steps += [steps.Backup(db, leader) for db, leader, _ in bootstrapped if leader != sources[db].name]
    foreign = [(db, name) for db in split for name, status in view.leaders(db) if health.is_foreign(view, db, status)]
    rivals = [(db, node) for db, name in foreign for node in others if node.name == name]
    plan_steps += [steps.Backup(database, node.name) for database, node in rivals]
    plan_steps += [
        *_check_copies(view, losses, sources),
        steps.StopCentral(names, lost_nodes, tuple(status.cluster_id or "" for _, _, status in bootstrapped)),
    ]
    to_unlabel = [
        node
        for node in view.labelled()
        if node.address != source_node.address and (rebuilds_both or node.address in dead)
    ]
    plan_steps += [steps.Unlabel(node.name, view.label[0]) for node in to_unlabel]
    plan_steps += build_node_ips_steps(view, after)
    plan_steps += _bootstrap_from_copies(view, losses, sources)
    for loss in losses:
        unmoved = (copy for copy in loss.copies if dict(copy.members).get(copy.server_id) not in dead)
        stay = {copy.node for copy in unmoved} if not loss.is_lost else set()
        # Also set aside the discarded cluster's files on nodes that are not listed or labeled. Such a file would later
        # be mistaken for the last copy of the data.
        discarded = [status.cluster_id for database, _, status in bootstrapped if database is loss.database]
        strays = {copy.node for copy in copies if copy.cluster_id in discarded and not copy.is_kept}
        outside = [node for node in view.nodes if node.name in strays and node not in members]
        to_set_aside = [node for node in (*members, *outside) if node.name not in {*stay, sources[loss.database].name}]
        plan_steps += [
            steps.SetOldAside(loss.database, node.name, node.address, view.directory, bootstraps=node is sb_source)
            for node in to_set_aside
        ]
    plan_steps += [
        steps.SetOldAside(database, node.name, node.address, view.directory, True) for database, node in rivals
    ]
    plan_steps += recover_damaged.set_sb_aside(view, (source_node, *others)) if empty_sb else []
    if sb_source is not None:
        plan_steps += recover_split.build_start_steps(view, members)
    elif rebuilds_both:
        for number, node in enumerate((source_node, *others), start=1):
            plan_steps += _start_member(view, node, number)
    else:
        plan_steps += [
            steps.Label(node.name, *view.label) for node in (source_node, *others) if node not in view.labelled()
        ]
        plan_steps.append(steps.Scale(CENTRAL, len(after)))
        # A node that led a second cluster still has its previous server ID in the main cluster. Ignore its health
        # until that ID is removed and the node has rejoined.
        down = tuple(sorted(dead.union(node.address for _, node in rivals)))
        for node in sorted((source_node, *others), key=lambda member: member.address in down):
            plan_steps += [
                steps.RemoveStale(db, node.name, node.address, down) for db, rival in rivals if rival is node
            ]
            plan_steps.append(steps.AwaitVoter(node.name, node.address, down))
    *clients, end = build_client_updates(view, after)  # Deployments must restart even if their addresses do not change.
    plan_steps += [
        *([steps.ResetAgents()] if Database.SB in databases or empty_sb else []),
        *clients,
        *_restart_write_clients(view, after),
        end,
    ]
    joins = "; then add the other nodes" + " one at a time" * (len(others) > 1) if others else ""
    order = f"start {' and '.join(names)} as a single-member cluster from the copy on {source_node.name}{joins}"
    checks = (
        *_run_checks(view, losses, unreachable, after, arguments, inspected),
        *_warn_about_newer_copies(losses, sources),
    )
    notes = _build_notes(
        view, losses, sources, [*((db, name) for db, name, _ in bootstrapped), *((db, n.name) for db, n in rivals)]
    )
    if sb_source is not None:
        order = f"start nb from the copy on {source_node.name}, then sb from the copy on {sb_source.name}"
        notes += (recover_split.describe_start_order(source_node, sb_source),)
    return Plan(
        ProcedureName.GUARDED,
        PlanVerb.RECOVER,
        None,
        lookup.to_target(source_node),
        tuple(plan_steps),
        order,
        notes,
        checks,
    )


def _bootstrap_from_copies(
    view: ClusterView, losses: list[DatabaseLoss], sources: Mapping[Database, Node]
) -> Iterator[steps.FoundCluster]:
    """Yield the steps that bootstrap each lost database from the copy on its node in ``sources``."""
    for loss in losses:
        node = sources[loss.database]
        copy = loss.find_copy_on(node.name)
        # A copy that is in use and has this node as its only member can start as it is, without a new bootstrap.
        if copy and loss.is_lost and (copy.is_kept or [host for _, host in copy.members] != [node.address]):
            source = copy.name if copy.is_kept else ""
            yield steps.FoundCluster(loss.database, node.name, node.address, view.directory, source)


def _check_copies(view: ClusterView, losses: list[DatabaseLoss], sources: Mapping[Database, Node]) -> Iterator[Step]:
    """Yield a check for each copy that the plan bootstraps from."""
    for step in _bootstrap_from_copies(view, losses, sources):
        yield steps.CheckCopy(step.database, step.node, step.directory, step.source)


def _restart_write_clients(view: ClusterView, addresses: tuple[str, ...]) -> Iterator[Step]:
    """Yield steps that restart the client Deployments whose OVN_DB_IPS already equals ``addresses``.

    The other Deployments restart anyway when the variable changes.
    """
    for client in lookup.find_clients(view):
        if client.kind == "Deployment" and split_list(client.env["OVN_DB_IPS"]) == addresses:
            yield from (steps.RestartWriter(client.app), steps.AwaitClients(client.name))


def _start_member(view: ClusterView, node: Node, replicas: int) -> list[Step]:
    label = steps.Label(node.name, *view.label)
    return [label, steps.Scale(CENTRAL, replicas), steps.AwaitVoter(node.name, node.address)]


def _run_checks(
    view: ClusterView,
    losses: list[DatabaseLoss],
    unreachable: tuple[str, ...],
    after: tuple[str, ...],
    arguments: str,
    inspected: Collection[str] = (),
) -> tuple[Check, ...]:
    checks = []
    for loss in losses:
        seen = f"{loss.database}: {loss.left} of {len(loss.best.members)} copies remain, and quorum is {loss.needed}"
        if not unreachable or not loss.is_lost:
            checks.append(Check("MAJORITY", OK, seen + ", so it only needs to be started" * (not loss.is_lost)))
    if unreachable:
        names = [node.name if (node := view.node_at(host)) is not None else host for host in unreachable]
        options = " ".join(f"--gone {name}" for name in names)
        seen = f"{join_names(names)} may return with {'its' if len(names) == 1 else 'their'} data"
        why = "a member that returns with its disk can restore quorum without data loss"
        if_gone = (
            f"if {'it is' if len(names) == 1 else 'they are'} permanently lost: ovnswap plan {arguments} {options}"
        )
        todo = tag(f"start {join_names(names)} again; {if_gone}", Advice.START_NODES_OR_ELSE)
        read = {host for host in unreachable if _is_host_ready(view, host) and view.name_at(host) in inspected}
        unread_hosts = [host for host in unreachable if host not in read]
        if all(_is_rejoining(view, losses, host) for host in unread_hosts):  # Reading their files would add nothing.
            wait = f"wait a minute for {join_names(names)} to rejoin, then check again"
            todo = tag(f"{wait}; if the problem persists: ovnswap plan {arguments} {options}", Advice.WAIT)
        elif uninspected := join_names(
            view.name_at(host) for host in unread_hosts if _is_host_ready(view, host) and view.knows(Fact.NODES)
        ):
            unread = f"the database files on {uninspected} have not been inspected: "
            todo = recommend_apply(arguments, before=unread, after=f"; or, {if_gone}")
            if view.from_input:
                ready = [view.name_at(host) for host in unread_hosts if _is_host_ready(view, host)]
                request = request_node_files(view, ready, arguments)
                todo = tag(f"{unread}{request}; or, {if_gone}", NeedsAccess(request))
        checks.append(Check("AWAY", REFUSED, seen, why, todo, hosts=unreachable))
    release = view.versions.kube_ovn
    if release in INTEGRITY_CHECK_RELEASES and len(after) > 1:
        seen = f"Kube-OVN {release} deletes a database that has fewer members than NODE_IPS has addresses"
        checks.append(Check("VERSION", REFUSED, seen, "it would delete the last copy", "upgrade Kube-OVN first"))
    checks += [*tls.tls_off.detect(view), *(tls.tls_switched.detect(view) if len(after) > 1 else ())]
    return tuple(checks)


def _is_rejoining(view: ClusterView, losses: list[DatabaseLoss], host: str) -> bool:
    """Return whether every server that is missing on ``host`` is running and waiting to join.

    Kube-OVN re-creates a damaged file from the cluster ID and server ID that it has saved in the ``.hdr`` file. The
    server therefore keeps its ID, and may restore quorum.
    """
    return all(
        any(host_of(status.address) == host and health.is_joining(status) for _, status in view.statuses(loss.database))
        for loss in losses
        if loss.is_lost and host in (address for _, address in loss.missing)
    )


def _warn_about_newer_copies(losses: list[DatabaseLoss], sources: Mapping[Database, Node]) -> Iterator[Check]:
    """Yield a warning for each database whose copy on its node in ``sources`` is behind the best copy."""
    for loss in losses:
        source_node = sources[loss.database]
        chosen_copy = loss.find_copy_on(source_node.name)
        if chosen_copy is not None and loss.best.covers(chosen_copy) and not chosen_copy.covers(loss.best):
            seen = f"{loss.database}: the copy on {loss.best.node} is more recent than the copy on {source_node.name}"
            why = f"{describe_copies((loss.best, chosen_copy))}; the newer writes would be lost"
            yield Check("LAST-COPY", WARN, seen, why, f"use the more recent copy: --copy {loss.best.node}")


def _build_notes(
    view: ClusterView, losses: list[DatabaseLoss], sources: Mapping[Database, Node], leaders: list[tuple[Database, str]]
) -> tuple[str, ...]:
    """Return notes about the data that may be lost. ``leaders`` lists the leaders of the clusters being stopped."""
    notes = []
    for loss in losses:
        source_node = sources[loss.database]
        chosen_copy = loss.find_copy_on(source_node.name) or loss.best
        status = next((s for node, s in view.statuses(loss.database) if node == source_node.name), None)
        lost_ids = {sid for sid, _ in loss.missing}
        lost_entries = [entry for entry in status.servers if entry.sid4 in lost_ids] if status is not None else []
        last_contact_ms = min(
            (entry.last_msg_ms for entry in lost_entries if entry.last_msg_ms is not None), default=None
        )
        since = f" ({format_duration(last_contact_ms)} ago)" if last_contact_ms is not None else ""
        notes.append(
            f"{loss.database}: the copy on {source_node.name} ends at log entry "
            f"{chosen_copy.index}. Unless that node was the "
            f"leader, writes after its last contact with the other members{since} are lost"
        )
        if chosen_copy.index > chosen_copy.commit:
            uncommitted = chosen_copy.index - chosen_copy.commit
            last = "the last log entry" if uncommitted == 1 else f"the last {uncommitted} log entries"
            notes.append(f"{loss.database}: {last} will be kept, but may never have been acknowledged to clients")
    notes += [
        f"{database}: writes to the cluster that {leader} bootstrapped will exist only in that cluster's backup "
        "(apply reports the row count)"
        for database, leader in leaders
        if leader != sources[database].name
    ]
    if unreachable := sorted(
        {view.name_at(host) for loss in losses for _, host in loss.missing if not _is_host_ready(view, host)}
    ):
        notes.append(
            f"power off {join_names(unreachable)}. An old server that is "
            "still running would serve clients alongside the "
            "new cluster"
        )
    for name in dict.fromkeys(sources[loss.database].name for loss in losses):
        files = (loss.database.file for loss in losses if sources[loss.database].name == name)
        notes.append(f"the original data stays on {name} as {' and '.join(f'{f}.last-copy-ID-TIME' for f in files)}")
    return tuple(notes)


def _plan_remaining_steps(
    view: ClusterView, lost_nodes: tuple[str, ...], copies_ahead: CopiesAhead, copy: str, files: Files, arguments: str
) -> Plan:
    """Return the remaining steps of a recovery that was interrupted after both databases had a leader again.

    The plan removes the lost nodes from NODE_IPS and adds the other listed nodes as members. It sets aside the copies
    in ``copies_ahead``, which the operator has chosen to discard. Raise :class:`NothingToDo` if no work remains.
    """
    members = [set(health.member_hosts(view, database)) for database in DATABASES]
    listed = lookup.read_node_ips(view)
    lost = {node.address if (node := view.node(name)) is not None else name for name in lost_nodes}
    after = tuple(host for host in listed if host not in lost or any(host in hosts for hosts in members))
    discarded = [discarded_copy.node for copies in copies_ahead.values() for discarded_copy in copies]
    # A member that is missing from NODE_IPS indicates an incomplete membership change, not an interrupted recovery.
    is_incomplete = not health.all_member_hosts(view) <= {*after}
    if is_incomplete and (named := view.node(copy)) and not _find_foreign_servers(view, named, copies_ahead):
        discarded += [node.name for node in view.nodes if _find_foreign_servers(view, node, copies_ahead)]
    waiting = [host for host in after if any(host not in hosts for hosts in members) or view.name_at(host) in discarded]
    nodes = [node for host in waiting if (node := view.node_at(host)) is not None and node.ready]
    # A server that was kicked from one database does not rejoin by itself. It needs the repair procedure.
    pods = (pod for pod in view.pods_of(CENTRAL) if pod.restarts and not pod.ready and pod.node not in discarded)
    kicked = {pod.node for pod in pods if pod.address in health.all_member_hosts(view)}
    nodes = [node for node in nodes if node.name not in kicked or _find_foreign_servers(view, node, copies_ahead)]
    first = view.node_at(after[0]) if after else None
    source_node = view.node(copy) or first  # A resumed run passes this node to --copy.
    # If the rollout is paused and a node's pod does not list its own address, an unfinished membership change is
    # adding that node. Leave the node to that change.
    if (central := view.workload(CENTRAL)) is not None and central.paused:
        pod_addresses = {
            pod.node: split_list(pod.env.get("NODE_IPS", "")) for pod in view.pods_of(CENTRAL) if pod.active
        }
        nodes = [node for node in nodes if node.address in (pod_addresses.get(node.name) or listed)]
    rejoin_steps = _build_rejoin_steps(view, nodes, copies_ahead, files)
    placed = len(after) - sum(view.central_pod(node.name) is None for node in nodes)
    # Scale up first. Otherwise, the replacement for a restarted pod could be scheduled onto another member's node that
    # has no pod.
    if rejoin_steps and lookup.require_central(view).replicas < placed:
        rejoin_steps.insert(0, steps.Scale(CENTRAL, placed))
    outside = [node for node in view.nodes if node.name in discarded and node not in nodes]
    rejoin_steps += [
        steps.SetAside(db, node.name, node.address, view.directory, True) for node in outside for db in copies_ahead
    ]
    notes = tuple(
        f"data that only {node} has will remain only in its backup and its *.aside-TIME files (apply reports the row "
        "count)"
        for node in dict.fromkeys(step.source for step in rejoin_steps if isinstance(step, steps.Backup))
    )
    lookup_checks = tuple(check_leader_lookup(view, (node.address for node in nodes)))
    if discarded and source_node is not None and (listed == after or len(nodes) < len(waiting) or is_incomplete):
        plan_steps = [
            *rejoin_steps,
            *_build_join_steps(view, after, nodes),
            steps.ResetAgents(),
            *_restart_write_clients(view, listed),
        ]
        order = "set the discarded copies aside and make their servers rejoin; nothing else changes"
        return Plan(
            ProcedureName.GUARDED,
            PlanVerb.RECOVER,
            None,
            lookup.to_target(source_node),
            tuple(plan_steps),
            order,
            notes,
            lookup_checks,
        )
    plan_steps = [
        *rejoin_steps,
        *(steps.Unlabel(n.name, view.label[0]) for n in view.labelled() if n.address not in after),
    ]
    if listed != after and first is not None:
        plan_steps += [steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", after), steps.Scale(CENTRAL, len(after))]
        plan_steps += [steps.RolloutStatus("Deployment", CENTRAL), steps.AwaitVoter(first.name, first.address)]
    plan_steps += _build_join_steps(view, after, nodes)
    environments = [workload.env for workload in lookup.find_clients(view)] + [
        pod.env for pod in find_restartable_pods(view)
    ]
    outdated = any(split_list(env["OVN_DB_IPS"]) != after for env in environments if "OVN_DB_IPS" in env)
    if first is None or len(nodes) < len(waiting) or is_incomplete or not (plan_steps or outdated):
        running = {host for database in DATABASES for host in health.running_hosts(view, database)}
        unresponsive = [
            node.name for node in candidate_nodes(view) if copy and node.ready and node.address not in running
        ]
        unresponsive_files = {name: files[name] for name in unresponsive if name in files}
        if refusal := _refuse_unread(view, unresponsive_files, list(DATABASES), lost_nodes, arguments):
            return refusal
        if uninspected := [name for name in unresponsive if _is_uninspected(files, name)]:
            # These files may contain the copy that --copy is meant to discard.
            raise explain_uninspected_files(view, (), uninspected, arguments)
        if cleanup := recover_leftovers.plan_leftover_cleanup(view, lost_nodes, copy, files, arguments):
            return cleanup
        raise NothingToDo("nb and sb both have a leader, so there is nothing to recover", todo="ovnswap status")
    plan_steps += [steps.ResetAgents(), *build_client_updates(view, after)]
    order = (
        "both databases have a leader again, so reconcile the addresses and labels, and add the nodes that are not "
        "members yet"
    )
    checks = (*(tls.tls_switched.detect(view) if nodes else ()), *lookup_checks)
    target = lookup.to_target(source_node or first)
    return add_controller_restart(
        view, Plan(ProcedureName.GUARDED, PlanVerb.RECOVER, None, target, tuple(plan_steps), order, notes, checks)
    )


def _build_rejoin_steps(view: ClusterView, nodes: list[Node], copies_ahead: CopiesAhead, files: Files) -> list[Step]:
    """Return the steps that make the servers on ``nodes`` rejoin the cluster that is kept.

    This applies to servers whose file belongs to another cluster, or is among the ``copies_ahead`` to discard.

    Servers that are still joining have nothing to back up. They are restarted last, because a joining server adopts
    the first cluster ID that it receives, and running members of the discarded cluster connect to every address that
    they know.
    """
    foreign = {node.name: _find_foreign_servers(view, node, copies_ahead) for node in nodes}
    rejoining = [node for node in nodes if foreign[node.name]]
    rejoining.sort(
        key=lambda node: any(status is not None and health.is_joining(status) for status in foreign[node.name].values())
    )
    plan_steps: list[Step] = []
    live_in_both = {*view.node_ips}.intersection(*(health.live_hosts(view, db) for db in DATABASES))
    # Databases in which a live server has replaced a dead one, so they can tolerate another restart.
    healed: list[Database] = []
    for number, node in enumerate(rejoining, start=1):
        old = foreign[node.name]
        to_rejoin = [db for db in DATABASES if db in old or node.address not in health.member_hosts(view, db)]
        # Check the file names, because an interrupted run may have renamed the files already.
        file_names = files[node.name].names if node.name in files else None
        served = [db for db, server in old.items() if server is not None and not health.is_joining(server)]
        plan_steps += [steps.Backup(db, node.name) for db in served if file_names is None or db.file in file_names]
        down = (*(other.address for other in rejoining[number:]), *_find_other_unhealthy_hosts(view, node))
        stale = [db for db in old if find_stale_entries(view, db, node.address)]
        plan_steps += [steps.RemoveStale(db, node.name, node.address, down) for db in stale]
        if live_in_both and any(
            is_needed_for_quorum(view, db, node) for db in DATABASES if db not in (*to_rejoin, *healed)
        ):
            # The first host in NODE_IPS bootstraps a new cluster if it has no file and finds no leader.
            hosts = tuple(sorted(view.node_ips, key=lambda host: host not in live_in_both))
            plan_steps += [steps.StopCentral((), ()), *build_node_ips_steps(view, hosts)]
            plan_steps += [
                steps.SetOldAside(db, node.name, node.address, view.directory, db in old) for db in to_rejoin
            ]
            plan_steps.append(steps.Scale(CENTRAL, len(view.node_ips)))
            continue
        plan_steps += [steps.SetAside(db, node.name, node.address, view.directory, db in old) for db in to_rejoin]
        plan_steps.append(steps.RestartPod(node.name, node.address, tuple(db.value for db in to_rejoin), down))
        healed += stale
    return plan_steps


def _find_other_unhealthy_hosts(view: ClusterView, node: Node) -> tuple[str, ...]:
    """Return the other members that are down or have a stale server ID. Their repair waits until ``node`` rejoins."""
    with_stale_ids = {host for db in DATABASES for host in health.duplicate_hosts(view, db)}
    down = {host for host in health.all_member_hosts(view) if health.is_down(view, host)}
    return tuple(sorted((with_stale_ids | down) - {node.address}))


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


def _build_join_steps(view: ClusterView, after: tuple[str, ...], nodes: list[Node]) -> list[Step]:
    """Return steps that add ``nodes`` one at a time, starting with the nodes that already have a pod."""
    with_pod = [node for node in nodes if view.central_pod(node.name) is not None]
    plan_steps: list[Step] = []
    for node in with_pod:
        plan_steps += [
            steps.Label(node.name, *view.label),
            steps.AwaitVoter(node.name, node.address, _find_other_unhealthy_hosts(view, node)),
        ]
    without_pod = [node for node in nodes if node not in with_pod]
    for number, node in enumerate(without_pod, start=len(after) - len(without_pod) + 1):
        plan_steps += [steps.SetOldAside(db, node.name, node.address, view.directory, True) for db in DATABASES]
        plan_steps += _start_member(view, node, number)
    return plan_steps
