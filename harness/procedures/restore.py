"""Plan the restore of a backup. The plan verifies the file and backs up the current database first.

Both methods keep the UUID of every row. The online method applies the difference in one transaction. The offline method
stops ovn-central and bootstraps a new Raft cluster from the file, because a large transaction would cause elections.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Node, health
from harness.cluster._row_difference import RowDifference, TableDifference
from harness.cluster.backup_file import BackupFile, read_backup
from harness.cluster.database_copy import FileInspector
from harness.cluster.preflight import REFUSED, Check
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.errors import BadInput, OvnswapError
from harness.procedures import steps
from harness.procedures._recovery.plan_parts import check_installation
from harness.procedures.diagnosis.plan_checks import check_raft_health
from harness.procedures.diagnosis.servers import format_duration
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.steps import AwaitInOrder, Backup, CompareBackup, RestoreBackup, StageBackup, Step
from harness.procedures.steps._restore import FollowUp, max_blocking_seconds
from harness.util.phrases import count_noun
from harness.util.tagged_text import tag

OTHER_WRITERS_NOTE = (
    "if other systems write to these databases, such as OpenStack Neutron or OVN interconnection, resynchronize them "
    "too (for Neutron: neutron-ovn-db-sync-util). kube-ovn-controller does not re-create their rows"
)

BackupComparer = Callable[[ClusterView, BackupFile], RowDifference]
"""A function that compares a backup with the running database."""

_TABLES_WITH_TUNNEL_KEYS = ("Logical_Switch", "Logical_Router", "Logical_Switch_Port", "Logical_Router_Port")


def restore(
    view: ClusterView,
    file: str,
    database: str = "",
    *,
    offline: bool = False,
    compare: BackupComparer | None = None,
    inspect_files: FileInspector = lambda _node: None,
) -> Plan:
    """Return a plan that restores the backup in ``file``.

    Args:
        database: The database that the operator expects, or "" to use the one in the file.
        offline: Whether to use the offline method even if the difference is small or unknown.
        compare: A function that returns the difference, or None if the running database cannot be read.
        inspect_files: A function that returns the files of a node. They show whether an offline restore has started.

    Raise :class:`BadInput` if the file is not a backup, is damaged, or contains the other database.
    """
    backup = read_backup(Path(file))
    if database and backup.database is not Database(database):
        seen = f"{file} is a backup of {backup.database}, not of {database}"
        raise BadInput(seen, todo=f"specify a backup of {database}, or omit --database {database}")
    first = _find_first_node(view)
    stage = StageBackup(backup.database, str(backup.path.absolute()), backup.digest, first.name, view.directory)
    files = inspect_files(first.name)
    is_staged = files is not None and stage.staged_name in (files.names or ())
    summary = f"the backup {_describe_age(backup.last_transaction_at)} and contains {backup.format_row_counts()}"
    notes = [f"{summary}. All newer writes to {backup.database} will be lost"]
    # The file is staged only after the comparison and the backup, so an interrupted run has completed both.
    if is_staged and lookup.require_central(view).replicas == 0:
        return _plan_offline(view, stage, first, notes, f"an earlier restore has stopped {CENTRAL}", is_stopped=True)
    checks = [
        check for check in check_raft_health(view) if not check.databases or backup.database.value in check.databases
    ]
    is_healthy = all(check.verdict != REFUSED for check in checks)
    difference, difference_notes = _find_difference(view, backup, compare if is_healthy else None)
    notes += difference_notes
    if offline:
        return _plan_offline(view, stage, first, notes, "the offline method was requested")
    reason = "a difference that is too large for one transaction is refused, and needs --offline"
    if difference is not None:
        seconds, limit = difference.blocking_seconds, max_blocking_seconds(view, backup.database)
        reason = f"one transaction is expected to block the servers for {seconds:.1f} s, and the limit is {limit:.1f} s"
        if seconds > limit:
            return _plan_offline(view, stage, first, notes, reason)
    leader = view.leader(backup.database)
    target = (view.node(leader[0]) if leader is not None else None) or first
    order = f"online restore: write only the rows that differ to {backup.database}; no server restarts ({reason})"
    plan_steps = [*_compare_and_back_up(stage), RestoreBackup(stage.database, stage.file, stage.digest)]
    if is_staged:  # An offline restore may have been interrupted after the servers started.
        plan_steps += _reconnect_clients(view, backup.database)
    else:
        plan_steps.append(AwaitInOrder())
        if backup.database is Database.NB:
            notes.append(_advise_controller_restart(view.namespace))
    return _create_plan(target, plan_steps, order, notes, checks)


def _find_first_node(view: ClusterView) -> Node:
    """Return the first node in NODE_IPS. It gets the backup, because without a file it would start empty."""
    first = next((node for host in view.node_ips if (node := view.node_at(host))), None)
    first = first or next(iter(view.labelled()), None)
    if first is None:
        raise BadInput("no node runs ovn-central", todo="ovnswap status")
    return first


def _advise_controller_restart(namespace: str) -> str:
    restart = f"kubectl rollout restart deployment/kube-ovn-controller -n {namespace}"
    return tag(
        f"afterwards, restart kube-ovn-controller to resynchronize from Kubernetes: {restart}", FollowUp(restart)
    )


def _create_plan(node: Node, plan_steps: list[Step], order: str, notes: list[str], checks: list[Check]) -> Plan:
    target, all_notes = lookup.to_target(node), (*notes, order, OTHER_WRITERS_NOTE)
    return Plan(
        ProcedureName.GUARDED, PlanVerb.RESTORE, None, target, tuple(plan_steps), order, all_notes, tuple(checks)
    )


def _compare_and_back_up(stage: StageBackup) -> list[Step]:
    return [CompareBackup(stage.database, stage.file, stage.digest), Backup(stage.database)]


def _reconnect_clients(view: ClusterView, database: Database) -> list[Step]:
    """Return the steps that make the clients accept a newly bootstrapped ``database``."""
    plan_steps: list[Step] = [steps.ResetAgents()] if database is Database.SB else []
    for client in lookup.find_clients(view):
        if client.kind == "Deployment":
            plan_steps += [steps.RestartWriter(client.app), steps.AwaitClients(client.name)]
    return [*plan_steps, AwaitInOrder()]


def _plan_offline(
    view: ClusterView, stage: StageBackup, first: Node, notes: list[str], reason: str, *, is_stopped: bool = False
) -> Plan:
    """Return a plan that bootstraps the database on ``first``, and lets the other members join it."""
    database, directory = stage.database, view.directory
    members = [node for host in view.node_ips if (node := view.node_at(host)) is not None]
    plan_steps = [
        *(() if is_stopped else _compare_and_back_up(stage)),
        stage,
        steps.CheckCopy(database, first.name, directory, stage.staged_name),
        steps.StopCentral((), ()),
        steps.FoundCluster(database, first.name, first.address, directory, stage.staged_name),
        *(steps.SetOldAside(database, node.name, node.address, directory, given_up=True) for node in members[1:]),
        steps.Scale(CENTRAL, len(members)),
        *(steps.AwaitVoter(node.name, node.address) for node in members),
        *_reconnect_clients(view, database),
    ]
    checks = [] if is_stopped else check_raft_health(view)
    checks += [*_check_members(view), *check_installation(view, view.node_ips)]
    order = f"offline restore: stop {CENTRAL}, and bootstrap {database} from the backup on {first.name} ({reason})"
    outage = (
        f"nb and sb are unavailable while {CENTRAL} is stopped. Running pods keep their flows, but new pods get no "
        f"network until it is back. The old files stay on each node as {database.file}.aside-TIME"
    )
    return _create_plan(first, plan_steps, order, [*notes, outage], checks)


def _check_members(view: ClusterView) -> Iterator[Check]:
    """Refuse to stop ovn-central unless its pods would return to the nodes of the current members."""
    listed = set(view.node_ips)
    groups = [{node.address for node in view.labelled() if node.ready}]
    groups += [set(health.member_hosts(view, database)) for database in DATABASES if view.leader(database) is not None]
    if differing := sorted({host for group in groups for host in group ^ listed}):
        seen = f"NODE_IPS, the members and the Ready nodes with the label differ in {', '.join(differing)}"
        todo = "run ovnswap status, fix the problems it reports, then rerun this command"
        yield Check("DRIFT", REFUSED, seen, "an offline restore restarts every member", todo)


def _find_difference(
    view: ClusterView, backup: BackupFile, compare: BackupComparer | None
) -> tuple[RowDifference | None, list[str]]:
    """Return the difference, or None if it is unknown, and the notes that describe it."""
    unknown = "the running database was not read, so the difference is unknown. With --backend kube, the plan shows it"
    if compare is not None:
        try:
            difference = compare(view, backup)
        except OvnswapError as error:
            unknown = f"the difference is unknown: {error.seen}. Step 1 repeats the comparison, and stops if it fails"
        else:
            effect = _describe_effect(backup.database, difference)
            return difference, [f"difference in {backup.database}: {difference}", *effect]
    return None, [unknown, "pods that were created after the backup lose their network until their rows are re-created"]


def _describe_effect(database: Database, difference: RowDifference) -> Iterator[str]:
    """Yield notes on the effect of the restore on running pods."""
    if not difference.tables:
        return
    if database is Database.SB:
        yield (
            "port bindings that differ return to the chassis and tunnel key in the backup, and ovn-northd re-creates "
            "the newer ones with new keys. Their traffic is interrupted until the nodes have updated their flows"
        )
        return
    counts = [difference.tables.get(table, TableDifference()) for table in _TABLES_WITH_TUNNEL_KEYS]
    if deleted := sum(count.deleted for count in counts):
        yield (
            f"the restore deletes {count_noun(deleted, 'row')} of ports, switches and routers. Pods that use them lose "
            "their network until kube-ovn-controller re-creates them"
        )
    if added := sum(count.added for count in counts):
        yield f"the restore adds {count_noun(added, 'row')} of ports, switches and routers, with new tunnel keys"
    yield (
        "ports that stay on their switch keep their chassis and tunnel key. Restored rules, such as ACLs and load "
        "balancers, apply to running pods immediately"
    )


def _describe_age(last_transaction_at: datetime | None) -> str:
    if last_transaction_at is None:
        return "has an unknown age"
    age = format_duration(max(0, int((datetime.now(UTC) - last_transaction_at).total_seconds())) * 1000)
    return f"is {age} old (last transaction: {last_transaction_at.astimezone(UTC):%Y-%m-%d %H:%M} UTC)"
