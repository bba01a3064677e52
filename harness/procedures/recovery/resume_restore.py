"""Plan the rest of an interrupted restore, from its run record and the files on the nodes.

The backup is used only if no node has the cluster that the run bootstrapped from it. The data is therefore restored at
most once, and writes that followed the restore are kept.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, DatabaseCopy, Node, health
from harness.cluster.client_lists import omit_deferrable
from harness.cluster.database_copy import LAST_COPY, FileInspector, rank_copies
from harness.cluster.preflight import OK, Check
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.run_record import OFFLINE, ONLINE, RunRecord
from harness.errors import Refused
from harness.procedures import steps
from harness.procedures.advice.remedy import Remedy
from harness.procedures.advice.returning_members import compact_before_start
from harness.procedures.plan import Plan
from harness.procedures.planning.lookup import is_host_ready
from harness.procedures.recovery.decide_rebuild import arrange_cluster
from harness.procedures.recovery.facts import RecoveryFacts, gather_facts, is_stopped
from harness.procedures.recovery.final_steps import add_compaction, add_final_steps
from harness.procedures.recovery.losses import DatabaseLoss
from harness.procedures.recovery.plan_parts import check_installation, create_plan, set_client_addresses
from harness.procedures.recovery.plan_rebuild import build_server_steps
from harness.procedures.steps import Step
from harness.util.phrases import join_names

RESUMED = "RESTORE-RESUMED"
"""The ID of the check that identifies the plan. Its evidence is the backup's file name and its database."""


def plan_remaining_restore(
    view: ClusterView, record: RunRecord, target: Node, inspect_files: FileInspector, *, accepts_loss: bool
) -> Plan:
    """Return the plan that finishes the restore in ``record``, which has started to change the cluster.

    ``accepts_loss`` allows a second bootstrap if the only node with the restored database is lost.
    """
    database = Database(record.spare)
    if record.method == OFFLINE:
        plan = _plan_offline(gather_facts(view, (), "", inspect_files), record, target, accepts_loss=accepts_loss)
        plan = add_compaction(view, plan, [database])
    else:
        plan = create_plan(target, [steps.AwaitInOrder(_find_absent_hosts(view))], "the backup is not written again")
    if record.method != ONLINE or database is Database.NB:
        plan = add_final_steps(view, plan, [database])
    resumed = Check(RESUMED, OK, "the plan continues an interrupted restore", evidence=(record.node, record.spare))
    return replace(plan, verb=PlanVerb.RESTORE, notes=(plan.order, *plan.notes), checks=(resumed, *plan.checks))


def _plan_offline(facts: RecoveryFacts, record: RunRecord, target: Node, *, accepts_loss: bool) -> Plan:
    view, database = facts.view, Database(record.spare)
    _require_enough_nodes(facts, database)
    copies = _find_restored_copies(facts, record)
    if not copies:
        if not accepts_loss:
            _require_no_newer_writes(view, record)
        staged = _find_staged_backup(facts, record)
        order = f"bootstrap {database} from the backup that the run has copied to {staged.node}"
        plan = _plan_with_stop(facts, DatabaseLoss(database, (staged,), (), 0, 1, is_lost=True), order)
        notes = (f"all writes to {database} that are newer than the backup will be lost", *plan.notes)
        return replace(plan, steps=(*_back_up_old_cluster(facts, database), *plan.steps), notes=notes)
    servers = dict(copies[0].members)
    left, needed = sum(copy.server_id in servers for copy in copies), health.majority(len(servers))
    loss = DatabaseLoss(database, copies, (), left, needed, is_lost=left < needed)
    order = f"{database} is already restored, so the backup is not written again"
    if loss.is_lost:
        return _plan_with_stop(facts, loss, f"{order}; it lost quorum, and is rebuilt from {copies[0].node}")
    if is_stopped(view) or _has_other_cluster(facts, copies[0]):
        return _plan_with_stop(facts, loss, order)
    return create_plan(target, _wait_for_members(view), order)


def _back_up_old_cluster(facts: RecoveryFacts, database: Database) -> list[Step]:
    """Return a backup of the writes that the old cluster has accepted, if another tool has started it again."""
    leader = facts.view.leader(database)
    if leader is None or is_stopped(facts.view):
        return []
    members = [node for node, status in facts.view.statuses(database) if status.has_leader and node in facts.files]
    # A backup needs the server's file, which the run may have set aside just after the server had opened it.
    sources = [node for node in members if database.file in (facts.files[node].names or ())]
    return [steps.Backup(database, node) for node in sources[:1]]


def _wait_for_members(view: ClusterView) -> list[Step]:
    """Return the remaining steps if ovn-central already runs with the restored database."""
    absent = _find_absent_hosts(view)
    nodes = [node for host in view.node_ips if (node := view.node_at(host)) is not None and node.ready]
    return [
        steps.Scale(CENTRAL, len(view.node_ips)),
        *(steps.AwaitVoter(node.name, node.address, absent) for node in nodes),
        *_drop_members(view, view.node_ips, absent),
    ]


def _drop_members(view: ClusterView, hosts: tuple[str, ...], absent: tuple[str, ...]) -> Iterator[Step]:
    """Yield the steps that remove the members outside ``hosts`` from both databases and from the clients' lists."""
    for host in absent:
        if host not in hosts:
            yield from (steps.RemoveStale(database, view.name_at(host), host, absent) for database in DATABASES)
    updates = set_client_addresses(omit_deferrable(view), hosts)
    if hosts != view.node_ips or not all(step.read_only or step.satisfied(view) for step in updates):
        yield from set_client_addresses(view, hosts)


def _find_absent_hosts(view: ClusterView, copies: Iterable[DatabaseCopy] = ()) -> tuple[str, ...]:
    """Return the members that get no pod, because their node is down or NODE_IPS no longer lists it."""
    hosts = {*view.node_ips, *health.all_member_hosts(view)}
    hosts.update(host for copy in copies if not copy.is_kept for _, host in copy.members)
    return tuple(sorted(host for host in hosts if host not in view.node_ips or not is_host_ready(view, host)))


def _require_enough_nodes(facts: RecoveryFacts, database: Database) -> None:
    """Raise :class:`Refused` unless most members are Ready, and the files of all Ready members are known."""
    view = facts.view
    down = [view.name_at(host) for host in view.node_ips if not is_host_ready(view, host)]
    if len(view.node_ips) - len(down) < health.majority(len(view.node_ips)):
        start = f"start {join_names(down)} again, then run ovnswap resume; otherwise: ovnswap apply recover"
        fix = compact_before_start(view, Remedy(start))
        raise Refused(
            f"the restore cannot continue without {join_names(down)}",
            why="the remaining nodes are too few for quorum",
            todo=fix.text + (" (ovnswap status -v shows the commands)" if fix.commands else ""),
        )
    for name in (view.name_at(host) for host in view.node_ips if is_host_ready(view, host)):
        files = facts.files.get(name)
        if files is None or not files.is_known(database):
            cause = "; ".join(map(str, files.problems)) if files is not None else ""
            raise Refused(
                f"the {database} files on {name} were not read" + (f": {cause}" if cause else ""),
                why="they may contain the restored database",
                todo="run ovnswap resume, which reads them in a helper pod. If the node has failed, wait until it is "
                "NotReady",
            )


def _find_restored_copies(facts: RecoveryFacts, record: RunRecord) -> tuple[DatabaseCopy, ...]:
    """Return the copies in use of the cluster that was bootstrapped from the backup, best first."""
    in_use = [copy for copy in facts.find_copies_in_use(Database(record.spare)) if _is_listed(facts.view, copy.node)]
    cluster = record.find_installed_cluster(record.spare)
    if not cluster or (record.unconfirmed and all(copy.cluster_id != cluster for copy in in_use)):
        # The run may have been killed between a bootstrap and the update of its record.
        cluster = next((copy.cluster_id for copy in in_use if _was_bootstrapped(facts, record, copy)), "")
    return rank_copies([copy for copy in in_use if copy.cluster_id == cluster])


def _is_listed(view: ClusterView, name: str) -> bool:
    node = view.node(name)
    return node is not None and node.ready and node.address in view.node_ips


def _was_bootstrapped(facts: RecoveryFacts, record: RunRecord, copy: DatabaseCopy) -> bool:
    """Check whether ``copy`` comes from a bootstrap by ovnswap, and not from the old cluster or an empty disk."""
    if not any(name.startswith(copy.database.file + LAST_COPY) for name in facts.files[copy.node].names or ()):
        return False
    if record.old_cluster_id:
        return copy.cluster_id != record.old_cluster_id
    return len(copy.members) == 1 < len(facts.view.node_ips)


def _has_other_cluster(facts: RecoveryFacts, restored: DatabaseCopy) -> bool:
    """Check whether a member has a file or runs a server of another cluster than that of ``restored``."""
    view, database = facts.view, restored.database
    clusters = {status.cluster_id for _, status in view.statuses(database)}
    clusters |= {copy.cluster_id for copy in facts.find_copies_in_use(database) if _is_listed(view, copy.node)}
    return not clusters <= {restored.cluster_id, None}


def _require_no_newer_writes(view: ClusterView, record: RunRecord) -> None:
    """Raise :class:`Refused` if a restored database that no Ready node has may have accepted writes."""
    down = [view.name_at(host) for host in view.node_ips if not is_host_ready(view, host)]
    may_exist = record.installed or (record.unconfirmed and not is_host_ready(view, view.node_ips[0]))
    if may_exist and (record.has_restarted or not is_stopped(view)):
        todo = "restore the backup again: ovnswap resume --reconcile"
        if down:
            todo = f"start {join_names(down)} again, then run ovnswap resume; if it is permanently lost, {todo}"
        why = "it may have accepted writes, which a second restore would discard"
        raise Refused(f"no Ready node has the restored {record.spare}", why=why, todo=todo)


def _find_staged_backup(facts: RecoveryFacts, record: RunRecord) -> DatabaseCopy:
    """Return the backup that the run has copied to a Ready node. Raise :class:`Refused` if there is none."""
    view, database = facts.view, Database(record.spare)
    # If the record has no digest, the pattern matches every staged backup of the database.
    prefix = steps.StageBackup(database, "", record.backup_digest, "", "").staged_name.removesuffix(".db")
    for node in (view.name_at(host) for host in view.node_ips if is_host_ready(view, host)):
        names = [name for name in facts.files[node].names or () if name.startswith(prefix) and name.endswith(".db")]
        if len(names) == 1:
            members = tuple(("", host) for host in view.node_ips)
            return DatabaseCopy(database, names[0], "", "", 0, 0, 0, members, node=node)
        if names:
            raise Refused(
                f"{node} has several staged backups: {', '.join(names)}",
                why="the run's record does not identify one of them",
                todo=f"copy the backup to {record.node} on this machine, then run ovnswap resume",
            )
    todo = "start the nodes that are down, then run ovnswap resume; or return to the old data: ovnswap apply recover"
    raise Refused(f"no Ready node has the staged backup {prefix}*", todo=todo)


def _plan_with_stop(facts: RecoveryFacts, loss: DatabaseLoss, order: str) -> Plan:
    """Return a plan that stops ovn-central, keeps only the copies in ``loss``, and starts the Ready members."""
    view = facts.view
    holders = {copy.node for copy in (loss.copies[:1] if loss.is_lost else loss.copies)}
    source = next(node for host in view.node_ips if (node := view.node_at(host)) and node.name in holders)
    absent = _find_absent_hosts(view, facts.copies)
    cluster = replace(arrange_cluster(facts, [loss], source), dead=set(absent))
    hosts = tuple(node.address for node in cluster.members)
    # A recovery would also back up servers whose files the restore has already set aside.
    server_steps = [step for step in build_server_steps(facts, cluster, ()) if not isinstance(step, steps.Backup)]
    plan_steps = [
        *map(_discard_old_cluster, server_steps),
        *_drop_members(view, hosts, absent),
    ]
    notes = []
    if not is_stopped(view):
        notes.append(f"{CENTRAL} is running again, so the plan stops it once more, which makes nb and sb unavailable")
    if absent:
        names = join_names(map(view.name_at, absent))
        notes.append(f"the plan removes the members that were not Ready ({names}). To add one: ovnswap plan add NODE")
    return create_plan(source, plan_steps, order, notes, check_installation(view, hosts))


def _discard_old_cluster(step: Step) -> Step:
    """Return ``step`` without the guards with which a recovery protects the old cluster, which a restore replaces."""
    if isinstance(step, steps.StopCentral):
        return steps.StopCentral((), ())
    return replace(step, given_up=True) if isinstance(step, steps.SetOldAside) else step
