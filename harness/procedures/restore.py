"""Plan the restore of a backup. The plan verifies the file and backs up the current database first.

Both methods keep the UUID of every row. The online method applies the difference in one transaction. The offline method
stops ovn-central and bootstraps a new Raft cluster from the file, because a large transaction would cause elections.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Node, health
from harness.cluster.backups.backup_file import BackupFile, read_backup
from harness.cluster.backups.restore_records import find_unfinished_restore, has_changed_cluster
from harness.cluster.backups.row_difference import RowDifference, TableDifference
from harness.cluster.database_copy import FileInspector
from harness.cluster.preflight import REFUSED, Check
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.run_record import OFFLINE, RunRecord
from harness.errors import BadInput, OvnswapError, Refused
from harness.procedures import steps
from harness.procedures.diagnosis.conditions import size
from harness.procedures.diagnosis.plan_checks import check_raft_health
from harness.procedures.notes import add_stop_notes, describe_outage
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.recovery.facts import is_stopped
from harness.procedures.recovery.final_steps import add_compaction, add_final_steps
from harness.procedures.recovery.plan_parts import check_installation
from harness.procedures.recovery.resume_restore import plan_remaining_restore
from harness.procedures.steps import AwaitInOrder, Backup, CompareBackup, RestoreBackup, StageBackup, Step
from harness.procedures.steps.restore import max_blocking_seconds
from harness.util.durations import format_milliseconds
from harness.util.phrases import count_noun

OTHER_WRITERS_NOTE = (
    "if other systems write to these databases, such as OpenStack Neutron or OVN interconnection, resynchronize them "
    "too (for Neutron: neutron-ovn-db-sync-util). kube-ovn-controller does not re-create their rows"
)

NETWORK_POLICY_NOTE = (
    "the restore suspends network policies that are newer than the backup until kube-ovn-controller has restarted. "
    "Pods that they isolate can be reached during that time"
)

type BackupComparer = Callable[[ClusterView, BackupFile], RowDifference]
"""A function that compares a backup with the running database."""

_BACKUP_CHECK = "BACKUP-MISMATCH"

_TABLES_WITH_TUNNEL_KEYS = ("Logical_Switch", "Logical_Router", "Logical_Switch_Port", "Logical_Router_Port")
_POLICY_TABLES = ("ACL", "Port_Group", "Address_Set")
"""The tables of nb that hold the rules of a network policy, the pods that it selects, and their peers."""


def restore(
    view: ClusterView,
    file: str,
    database: str = "",
    *,
    offline: bool = False,
    compare: BackupComparer | None = None,
    inspect_files: FileInspector = lambda _node: None,
    is_resumed: bool = False,
    reconcile: bool = False,
) -> Plan:
    """Return a plan that restores the backup in ``file``, or that finishes the unfinished restore of that backup.

    Args:
        database: The database that the operator expects, or "" to use the one in the file.
        offline: Whether to use the offline method even if the difference is small or unknown.
        compare: A function that returns the difference, or None if the running database cannot be read.
        inspect_files: A function that returns the files of a node.
        is_resumed: Whether the plan continues the recorded run, regardless of what ``file`` contains now.
        reconcile: Whether to restore the backup again if the only node with the restored database is lost.

    Raise :class:`BadInput` if the file is not a backup, is damaged, or contains the other database. Raise
    :class:`Refused` if the restore of another backup must be finished first.
    """
    first, record = _find_first_node(view), find_unfinished_restore(view)
    if record is not None and has_changed_cluster(record, view):
        record = replace(record, backup_digest=record.backup_digest or _read_digest(record.node))
        if not is_resumed and read_backup(Path(file)).digest != record.backup_digest:
            why = "it has already changed the cluster"
            raise Refused(
                f"another restore is unfinished: {record.description}", why=why, todo="finish it: ovnswap resume"
            )
        return add_stop_notes(view, plan_remaining_restore(view, record, first, inspect_files, accepts_loss=reconcile))
    if record is not None and is_resumed:
        _require_recorded_backup(record)
        offline = record.method == OFFLINE
    backup = read_backup(Path(file))
    if database and backup.database is not Database(database):
        seen = f"{file} is a backup of {backup.database}, not of {database}"
        raise BadInput(seen, todo=f"specify a backup of {database}, or omit --database {database}")
    stage = StageBackup(backup.database, str(backup.path.absolute()), backup.digest, first.name, view.directory)
    # Labs, guided runs and printed commands have no record. The file is staged only after the comparison and the
    # backup, so an interrupted run has completed both.
    files = inspect_files(first.name) if is_stopped(view) else None
    if files is not None and stage.staged_name in (files.names or ()):
        record = RunRecord("", PlanVerb.RESTORE, stage.file, stage.database.value)
        record = replace(record, backup_digest=stage.digest, method=OFFLINE)
        return add_stop_notes(view, plan_remaining_restore(view, record, first, inspect_files, accepts_loss=False))
    return _plan_new_restore(view, backup, stage, compare, offline=offline)


def _read_digest(file: str) -> str:
    """Return the checksum of the backup ``file``, or "" if this machine has no such backup."""
    try:
        return read_backup(Path(file)).digest
    except BadInput:
        return ""


def _require_recorded_backup(record: RunRecord) -> None:
    """Raise :class:`Refused` unless this machine has the backup with which the run ``record`` was started."""
    digest = _read_digest(record.node)
    if not digest or record.backup_digest not in ("", digest):
        raise Refused(
            f"{record.node} " + ("has changed since the restore started" if digest else "is missing or unreadable"),
            why="the run has not changed any data yet, so it needs the original backup",
            todo="close the run: ovnswap abort; or copy the backup to that path, then run ovnswap resume",
        )


def _plan_new_restore(
    view: ClusterView, backup: BackupFile, stage: StageBackup, compare: BackupComparer | None, *, offline: bool
) -> Plan:
    """Compare the backup with the database, and return the plan for the method that suits the difference."""
    database = backup.database
    summary = f"the backup {_describe_age(backup.last_transaction_at)} and contains {backup.format_row_counts()}"
    notes = [f"{summary}. All newer writes to {database} will be lost"]
    checks = [check for check in check_raft_health(view) if not check.databases or database.value in check.databases]
    is_healthy = all(check.verdict != REFUSED for check in checks)
    try:
        difference, difference_notes = _find_difference(view, backup, compare if is_healthy else None)
    except Refused as error:
        refusal = Check(_BACKUP_CHECK, REFUSED, error.seen, error.why, error.todo)
        plan = (
            _plan_offline(view, stage, backup.size, notes, "requested")
            if offline
            else _plan_online(view, stage, notes, "default")
        )
        return replace(plan, checks=(refusal,))
    notes += difference_notes
    if database is Database.NB and (difference is None or any(table in difference.tables for table in _POLICY_TABLES)):
        notes.append(NETWORK_POLICY_NOTE)
    if offline:
        return _plan_offline(view, stage, backup.size, notes, "the offline method was requested")
    reason = "a difference that is too large for one transaction is refused, and needs --offline"
    if difference is not None:
        seconds, limit = difference.blocking_seconds, max_blocking_seconds(view, database)
        reason = f"one transaction is expected to block the servers for {seconds:.1f} s, and the limit is {limit:.1f} s"
        if seconds > limit:
            return _plan_offline(view, stage, backup.size, notes, reason)
    return replace(_plan_online(view, stage, notes, reason), checks=tuple(checks))


def _plan_online(view: ClusterView, stage: StageBackup, notes: list[str], reason: str) -> Plan:
    database, leader = stage.database, view.leader(stage.database)
    target = (view.node(leader[0]) if leader is not None else None) or _find_first_node(view)
    order = f"online restore: write only the rows that differ to {database}; no server restarts ({reason})"
    plan_steps = [*_compare_and_back_up(stage), RestoreBackup(database, stage.file, stage.digest)]
    plan = _create_plan(target, plan_steps, order, notes, [])
    # The cluster keeps its ID and its log, so the clients of sb need no reset.
    return _add_last_steps(view, plan, [database] if database is Database.NB else [])


def _add_last_steps(view: ClusterView, plan: Plan, databases: list[Database]) -> Plan:
    return replace(plan, steps=(*add_final_steps(view, plan, databases).steps, AwaitInOrder()))


def _find_first_node(view: ClusterView) -> Node:
    """Return the first node in NODE_IPS. It gets the backup, because without a file it would start empty."""
    first = next((node for host in view.node_ips if (node := view.node_at(host))), None)
    first = first or next(iter(view.labelled()), None)
    if first is None:
        raise BadInput("no node runs ovn-central", todo="ovnswap status")
    return first


def _create_plan(node: Node, plan_steps: list[Step], order: str, notes: list[str], checks: list[Check]) -> Plan:
    target, all_notes = lookup.to_target(node), (*notes, order, OTHER_WRITERS_NOTE)
    return Plan(
        ProcedureName.GUARDED, PlanVerb.RESTORE, None, target, tuple(plan_steps), order, all_notes, tuple(checks)
    )


def _compare_and_back_up(stage: StageBackup) -> list[Step]:
    return [CompareBackup(stage.database, stage.file, stage.digest), Backup(stage.database)]


def _plan_offline(view: ClusterView, stage: StageBackup, backup_bytes: int, notes: list[str], reason: str) -> Plan:
    """Return a plan that bootstraps the database on the first node, and lets the other members join it."""
    database, directory, first = stage.database, view.directory, _find_first_node(view)
    members = [node for host in view.node_ips if (node := view.node_at(host)) is not None]
    plan_steps = [
        *_compare_and_back_up(stage),
        stage,
        # With a second copy, the run can resume from any machine even if the first node fails.
        *(replace(stage, node=node.name) for node in members[1:2]),
        steps.CheckCopy(database, first.name, directory, stage.staged_name),
        steps.StopCentral((), ()),
        # The old cluster loses quorum before the new one exists, so starting the pods early cannot split the database.
        *(steps.SetOldAside(database, node.name, node.address, directory, given_up=True) for node in members[1:]),
        steps.FoundCluster(database, first.name, first.address, directory, stage.staged_name),
        steps.Scale(CENTRAL, len(members)),
        *(steps.AwaitVoter(node.name, node.address) for node in members),
    ]
    checks = [*check_raft_health(view), *_check_members(view), *check_installation(view, view.node_ips)]
    checks += size.detect_warnings(view)
    order = f"offline restore: stop {CENTRAL}, and bootstrap {database} from the backup on {first.name} ({reason})"
    outage = describe_outage(database, backup_bytes)
    plan = add_compaction(view, _create_plan(first, plan_steps, order, [*notes, outage], checks), [database])
    return add_stop_notes(view, _add_last_steps(view, plan, [database]))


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
    """Return the difference, or None if it is unknown, and the notes that describe it.

    Raise :class:`Refused` if the backup does not suit the database.
    """
    unknown = "the running database was not read, so the difference is unknown. With --backend kube, the plan shows it"
    if compare is not None:
        try:
            difference = compare(view, backup)
        except Refused:
            raise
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
    age = format_milliseconds(max(0, int((datetime.now(UTC) - last_transaction_at).total_seconds())) * 1000)
    return f"is {age} old (last transaction: {last_transaction_at.astimezone(UTC):%Y-%m-%d %H:%M} UTC)"
