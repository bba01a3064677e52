"""Build the plans that bootstrap a new cluster from a copy."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Node, health
from harness.cluster.database_copy import all_copies, unread_files
from harness.cluster.preflight import WARN, Check
from harness.procedures import steps
from harness.procedures.diagnosis.base import Files
from harness.procedures.plan import Plan
from harness.procedures.recovery import damaged_files
from harness.procedures.recovery.decisions import NewCluster
from harness.procedures.recovery.facts import CopyChoice, RecoveryFacts, is_stopped, is_uninspected
from harness.procedures.recovery.losses import DatabaseLoss
from harness.procedures.recovery.plan_parts import create_plan, start_member, update_clients
from harness.procedures.recovery.rebuild_checks import (
    build_notes,
    check_rebuild,
    describe_stopped_clusters,
    warn_about_damage,
)
from harness.procedures.recovery.sources import build_start_steps
from harness.procedures.repair import build_node_ips_steps
from harness.procedures.steps import Step


def plan_rebuild(facts: RecoveryFacts, cluster: NewCluster) -> Plan:
    """Return a plan that rebuilds the lost databases from the copies on the source nodes of ``cluster``."""
    view, files, choice = facts.view, facts.files, facts.choice
    plan_steps = (_accept_unread(view, step, files, facts.gone) for step in _build_steps(facts, cluster, facts.gone))
    checks = []
    if choice.database is not None:
        checks.append(_warn_about_chosen_file(choice, choice.database, "no other copy is discarded"))
    elif cluster.sb_source is not None and cluster.sb_source.name == choice.node:
        # The plan is named after the source of nb. This warning records the choice, so that a resumed run repeats it.
        checks.append(_warn_about_chosen_file(choice, Database.SB, "the other copies of sb are set aside"))
    checks += check_rebuild(facts, cluster, inspected=[name for name in files if not is_uninspected(files, name)])
    checks += warn_about_damage(files, cluster.databases)
    return create_plan(cluster.source_node, plan_steps, _explain_order(cluster), _list_notes(facts, cluster), checks)


def plan_rebuild_from_file(facts: RecoveryFacts, cluster: NewCluster) -> Plan:
    """Return a plan that rebuilds one database from the renamed file that the operator has chosen."""
    warning = _warn_about_chosen_file(facts.choice, cluster.databases[0], "newer writes are backed up, but not merged")
    plan_steps, checks = _build_steps(facts, cluster, ()), (warning, *check_rebuild(facts, cluster))
    return create_plan(cluster.source_node, plan_steps, _explain_order(cluster), _list_notes(facts, cluster), checks)


def plan_rebuild_with_empty_sb(facts: RecoveryFacts, cluster: NewCluster) -> Plan:
    """Return a plan that rebuilds nb and sets all sb files aside, so that the source node creates an empty sb."""
    plan_steps, checks = _build_steps(facts, cluster, facts.gone, empty_sb=True), check_rebuild(facts, cluster)
    order = f"{_explain_order(cluster)}; sb starts empty"
    return create_plan(cluster.source_node, plan_steps, order, _list_notes(facts, cluster), checks)


def _list_notes(facts: RecoveryFacts, cluster: NewCluster) -> list[str]:
    return [*describe_stopped_clusters(facts, cluster), *build_notes(facts.view, cluster)]


def _warn_about_chosen_file(choice: CopyChoice, database: Database, consequence: str) -> Check:
    seen = f"{database} will be rebuilt from {choice.argument}"
    return Check("LAST-COPY", WARN, seen, consequence, evidence=(choice.argument,))


def _explain_order(cluster: NewCluster) -> str:
    source = cluster.source_node.name
    if cluster.sb_source is not None:
        return f"start nb from the copy on {source}, then sb from the copy on {cluster.sb_source.name}"
    names = " and ".join(database.value for database in cluster.databases)
    order = f"start {names} as a single-member cluster from the copy on {source}"
    if cluster.others:
        order += "; then add the other nodes"
    if len(cluster.others) > 1:
        order += " one at a time"
    return order


def _build_steps(
    facts: RecoveryFacts, cluster: NewCluster, lost_nodes: tuple[str, ...], *, empty_sb: bool = False
) -> Iterator[Step]:
    """Yield the steps that rebuild the databases and update their clients."""
    yield from build_server_steps(facts, cluster, lost_nodes, empty_sb=empty_sb)
    if Database.SB in cluster.databases or empty_sb:
        yield steps.ResetAgents()
    yield from update_clients(facts.view, tuple(node.address for node in cluster.members))


def build_server_steps(
    facts: RecoveryFacts, cluster: NewCluster, lost_nodes: tuple[str, ...], *, empty_sb: bool = False
) -> Iterator[Step]:
    """Yield the steps that back up the data, stop ovn-central, replace the files and start the new cluster."""
    view = facts.view
    rebuilds_both = len(cluster.losses) + empty_sb == len(DATABASES) and all(
        loss.is_lost or len(loss.best.members) == 1 for loss in cluster.losses
    )
    bootstraps = list(_bootstrap_from_copies(view, cluster.losses, cluster.sources))
    checks = [steps.CheckCopy(step.database, step.node, step.directory, step.source) for step in bootstraps]
    stop, *unlabels = _stop_central(facts, cluster, lost_nodes, unlabels_all=rebuilds_both)
    yield from _back_up(view, cluster)
    # If the outage has already started, the plan must not present the checks as safe points.
    yield from (stop, *checks) if is_stopped(view) else (*checks, stop)
    yield from unlabels
    yield from _replace_files(view, cluster, bootstraps)
    if empty_sb:
        yield from damaged_files.set_sb_aside(view, cluster.members)
    if cluster.sb_source is not None:
        yield from build_start_steps(view, cluster.members)
    elif rebuilds_both:
        for number, node in enumerate(cluster.members, start=1):
            yield from start_member(view, node, number)
    else:
        yield from _start_members_together(view, cluster)


def _replace_files(view: ClusterView, cluster: NewCluster, bootstraps: list[steps.FoundCluster]) -> list[Step]:
    """Return the steps that set NODE_IPS, bootstrap the new clusters and set the old files aside."""
    node_ips = build_node_ips_steps(view, tuple(node.address for node in cluster.members))
    renames = list(_set_old_files_aside(view, cluster))
    if not any(step.source for step in bootstraps):
        return [*node_ips, *bootstraps, *renames]
    # The source is a separate file, so the old cluster may be intact. Another tool can start the pods after any step.
    # The old cluster must therefore lose quorum before the new one exists, and the first node must always have a file.
    first_hosts = (*view.node_ips[:1], cluster.members[0].address)
    last = [step for step in renames if step.address in first_hosts]
    return [*(step for step in renames if step not in last), *bootstraps, *node_ips, *last]


def _back_up(view: ClusterView, cluster: NewCluster) -> Iterator[Step]:
    """Yield backups of the source copies, and of the running clusters that the plan discards."""
    sources = cluster.sources
    yield from (
        steps.Backup(db, sources[db].name) for db in cluster.databases if _serves_rows(view, db, sources[db].name)
    )
    for database in cluster.databases:
        yield from (
            steps.Backup(database, name) for name, _ in view.leaders(database) if name != sources[database].name
        )
    yield from (steps.Backup(database, node.name) for database, node in cluster.rivals)


def _serves_rows(view: ClusterView, database: Database, node: str) -> bool:
    """Check whether the server on ``node`` responds and has rows to back up."""
    status = dict(view.statuses(database)).get(node)
    return status is not None and not health.is_joining(status)


def _find_discarded_clusters(facts: RecoveryFacts, cluster: NewCluster) -> tuple[str, ...]:
    """Return the IDs of the Raft clusters whose leaders do not make the recovery unnecessary.

    A node that has bootstrapped an empty database may be restarting while the plan is built, and lead again later.
    """
    ids = [status.cluster_id or "" for db in cluster.databases for _, status in facts.view.leaders(db)]
    for loss in cluster.losses:
        for copy in all_copies(facts.view, facts.files):
            is_single = copy.database is loss.database and not copy.is_kept and len(copy.members) == 1
            if is_single and copy.cluster_id not in ("", loss.best.cluster_id, *ids):
                ids.append(copy.cluster_id)
    return tuple(ids)


def _stop_central(
    facts: RecoveryFacts, cluster: NewCluster, lost_nodes: tuple[str, ...], *, unlabels_all: bool
) -> Iterator[Step]:
    """Yield the steps that stop ovn-central and unlabel the dead nodes, or all nodes except the source node."""
    view = facts.view
    names = tuple(database.value for database in cluster.databases)
    yield steps.StopCentral(names, lost_nodes, _find_discarded_clusters(facts, cluster))
    for node in view.labelled():
        if node.address != cluster.source_node.address and (unlabels_all or node.address in cluster.dead):
            yield steps.Unlabel(node.name, view.label[0])


def _bootstrap_from_copies(
    view: ClusterView, losses: list[DatabaseLoss], sources: Mapping[Database, Node]
) -> Iterator[steps.FoundCluster]:
    """Yield the steps that bootstrap each lost database from the copy on its node in ``sources``."""
    for loss in losses:
        node = sources[loss.database]
        copy = loss.find_copy_on(node.name)
        if copy is None or not loss.is_lost:
            continue
        # A copy that is in use and has this node as its only member can start as it is, without a new bootstrap.
        is_only_member = [host for _, host in copy.members] == [node.address]
        if copy.is_kept or not is_only_member or node.name in loss.rejected:
            source = copy.name if copy.is_kept else ""
            yield steps.FoundCluster(loss.database, node.name, node.address, view.directory, source)


def _set_old_files_aside(view: ClusterView, cluster: NewCluster) -> Iterator[steps.SetOldAside]:
    for database, node in cluster.set_aside:
        yield steps.SetOldAside(database, node.name, node.address, view.directory, bootstraps=node is cluster.sb_source)
    for database, node in cluster.rivals:
        yield steps.SetOldAside(database, node.name, node.address, view.directory, given_up=True)


def _accept_unread(view: ClusterView, step: Step, files: Files, lost_nodes: tuple[str, ...]) -> Step:
    """Return ``step``, allowed to rename an unreadable file if the operator has named its node with ``--gone``."""
    if not isinstance(step, steps.SetAside) or {step.node, step.address}.isdisjoint(lost_nodes):
        return step
    return replace(step, given_up=True) if unread_files(view, files.get(step.node), (step.database,)) else step


def _start_members_together(view: ClusterView, cluster: NewCluster) -> Iterator[Step]:
    """Yield the steps that start all members concurrently, because the database that is kept needs a quorum of them."""
    members = cluster.members
    yield from (steps.Label(node.name, *view.label) for node in members if node not in view.labelled())
    yield steps.Scale(CENTRAL, len(members))
    # A node that led a second cluster still has its previous server ID in the main cluster. Ignore its health until
    # that ID is removed and the node has rejoined.
    # The same applies to a member whose damaged file of the kept database was set aside.
    kept = (file for file in cluster.set_aside if file[0] not in cluster.databases)
    rejoining = [*cluster.rivals, *((db, node) for db, node in kept if node.address in health.member_hosts(view, db))]
    rivals = {node.address for _, node in rejoining}
    # The stale server IDs of the database that is kept remain until a later repair.
    stale = {host for db in DATABASES if db not in cluster.databases for host in health.duplicate_hosts(view, db)}
    down = tuple(sorted(cluster.dead | rivals | stale))
    for node in sorted(members, key=lambda member: member.address in down):
        yield from (steps.RemoveStale(db, node.name, node.address, down) for db, rival in rejoining if rival is node)
        if node.address in stale - rivals:  # A host with several server IDs never counts as a voter.
            yield steps.AwaitInOrder(down)
        else:
            yield steps.AwaitVoter(node.name, node.address, down)
