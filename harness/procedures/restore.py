"""Plan the restore of a backup. The plan verifies the file and backs up the current database first."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path

from harness.cluster import ClusterView, Database
from harness.cluster.backup_file import read_backup
from harness.cluster.preflight import Check
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.errors import BadInput
from harness.procedures.diagnosis.plan_checks import check_raft_health
from harness.procedures.diagnosis.servers import format_duration
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.steps import AwaitInOrder, Backup, CompareBackup, RestoreBackup

OTHER_WRITERS_NOTE = (
    "if other systems write to these databases, such as OpenStack Neutron or OVN interconnection, resynchronize them "
    "too (for Neutron: neutron-ovn-db-sync-util). kube-ovn-controller does not re-create their rows"
)


def restore(view: ClusterView, file: str, database: str = "") -> Plan:
    """Return a plan that restores the backup in ``file``.

    ``database`` is the database that the operator expects, or "" to use the one in the file. Raise :class:`BadInput` if
    the file is not a backup, is damaged, or contains the other database.
    """
    backup = read_backup(Path(file))
    if database and backup.database is not Database(database):
        seen = f"{file} is a backup of {backup.database}, not of {database}"
        raise BadInput(seen, todo=f"specify a backup of {database}, or omit --database {database}")
    target_database = backup.database
    leader = view.leader(target_database)
    first = view.node(leader[0]) if leader is not None else next(iter(view.labelled()), None)
    if first is None:
        raise BadInput("no node runs ovn-central", todo="ovnswap status")
    path, digest = str(backup.path.absolute()), backup.digest
    steps = (
        CompareBackup(target_database, path, digest),
        Backup(target_database),
        RestoreBackup(target_database, path, digest),
        AwaitInOrder(),
    )
    restart = f"kubectl rollout restart deployment/kube-ovn-controller -n {view.namespace}"
    notes = (
        (
            f"the backup {_describe_age(backup.last_transaction_at)} and contains {backup.format_row_counts()}. "
            f"All newer writes to {target_database} will be lost"
        ),
        f"afterwards, restart kube-ovn-controller to resynchronize from Kubernetes: {restart}",
        OTHER_WRITERS_NOTE,
    )
    order = f"replace the contents of {target_database} in a single transaction on its leader; no server restarts"
    checks: tuple[Check, ...] = tuple(
        check for check in check_raft_health(view) if not check.databases or target_database.value in check.databases
    )
    return Plan(ProcedureName.GUARDED, PlanVerb.RESTORE, None, lookup.to_target(first), steps, order, notes, checks)


def _describe_age(last_transaction_at: datetime | None) -> str:
    if last_transaction_at is None:
        return "has an unknown age"
    age = format_duration(max(0, int((datetime.now(UTC) - last_transaction_at).total_seconds())) * 1000)
    return f"is {age} old (last transaction: {last_transaction_at.astimezone(UTC):%Y-%m-%d %H:%M} UTC)"
