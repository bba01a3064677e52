"""Compare a cluster with its run records.

Runbooks and printed commands record no run, so the last record can be older than the last change.
"""

from pathlib import Path
from typing import TYPE_CHECKING

from harness.cluster import CENTRAL, DATABASES, ClusterView, health
from harness.cluster.backups import backup_file
from harness.cluster.backups.loading import diagnose_loading, has_ovsdb_tool, read_records
from harness.cluster.preflight import OK, REFUSED, WARN, Check
from harness.cluster.procedure_names import MEMBERSHIP_VERBS, PlanVerb
from harness.cluster.run_record import ABORTED, CONTINUED, RunRecord, group_changes
from harness.operations.history import describe_run
from harness.operations.incomplete_change import unfinished_change
from harness.operations.unfinished_runs import (
    RunState,
    classify_run,
    classify_without_plan,
    find_changed_nodes,
    list_member_names,
    resume_advice,
)
from harness.report.status import IncompleteChange
from harness.util.phrases import join_names
from harness.util.quoting import clean, quote_path

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor

RUN, MEMBERS = "RUN", "MEMBERS"

_UNRECORDED = "runbooks and printed commands record no run"


def find_recorded_change(executor: KubernetesExecutor, view: ClusterView) -> IncompleteChange | None:
    """Return the change that ``status`` shows for the unfinished run, or None if no run has work left."""
    record = view.unfinished_run
    if record is None:
        return None
    change = unfinished_change(executor, view)
    # A reservation for a reboot takes precedence in the status, and does not show whether the run has work left.
    if change is not None and change.is_reservation:
        return change if classify_run(record, view, executor.files) is RunState.OPEN else None
    return change


def check_last_run(view: ClusterView, change: IncompleteChange | None) -> list[Check]:
    """Check that no run has work left, and that the members and the backups match the last change."""
    record = view.unfinished_run
    if record is not None and (change is not None or record.replaced_databases):
        return [_report_unfinished(record, view, change)]
    last = next((run for run in reversed(view.runs) if run.state not in (ABORTED, CONTINUED)), None)
    if last is None:
        return [Check(RUN, OK, "no run is unfinished" if view.runs else "no runs are recorded in this cluster")]
    if last.is_open:
        state = classify_without_plan(last, view)
        # An open run only gets here if a later run has superseded it.
        result = (RunState.COMPLETED if state is None or state is RunState.OPEN else state).value
        return [Check(RUN, WARN, f"{describe_run(last)}: the run did not finish, but {result}", _UNRECORDED)]
    members = _check_members(view, last) if last.verb in MEMBERSHIP_VERBS else []
    runs = next(runs for runs in group_changes(view.runs) if last in runs)
    return [*members, *(check for run in runs for check in _check_backups(run))]


def _report_unfinished(record: RunRecord, view: ClusterView, change: IncompleteChange | None) -> Check:
    if change is not None and change.live:
        return Check(RUN, REFUSED, f"{describe_run(record)}: the run is in progress", todo=change.command)
    # A restore that has not changed any data is closed instead of resumed. A lost new node needs a rollback.
    todo = resume_advice(record, view)
    if change is not None and (record.verb == PlanVerb.RESTORE or change.fallback):
        todo = change.next_command
    return Check(RUN, REFUSED, f"{describe_run(record)}: the run is unfinished", todo=todo)


def _check_members(view: ClusterView, last: RunRecord) -> list[Check]:
    """Check that each database has the members from before the run, minus the old node and plus the new node."""
    old, new = find_changed_nodes(last)
    differences = {}
    for database in DATABASES:
        names = list_member_names(view, database)
        before = set(last.members) or names  # plan.sh does not record the members.
        expected = (before - {old}) | ({new} - {""})
        if not names:
            differences[database] = f"no server of {database} reports its members"
        elif names != expected:
            differences[database] = clean(
                f"{database} has members {', '.join(sorted(names))}, but expected {', '.join(sorted(expected))} after "
                f"{last.description}"
            )
    if not differences:
        return [Check(MEMBERS, OK, f"the members are as expected after {last.description}")]
    if _is_membership_consistent(view):
        members = join_names(sorted(list_member_names(view, DATABASES[0])))
        seen = clean(
            f"the members have changed since the last recorded run, {last.description}: they are now {members}"
        )
        why = f"nb, sb, NODE_IPS, the labels and the replicas agree, and {_UNRECORDED}"
        return [Check(MEMBERS, WARN, seen, why, "if you did not intend this change, find out who made it")]
    why = "a later change is incomplete, or the run failed"
    todo = "run ovnswap status, and fix the problems that it reports"
    return [Check(MEMBERS, REFUSED, seen, why, todo) for seen in differences.values()]


def _is_membership_consistent(view: ClusterView) -> bool:
    """Check that nb, sb, NODE_IPS and the labels have the same addresses, and that there is one replica for each."""
    listed, central = sorted(view.node_ips), view.workload(CENTRAL)
    if central is None or central.replicas != len(listed):
        return False
    if sorted(node.address for node in view.labelled()) != listed:
        return False
    return all(list(health.member_hosts(view, database)) == listed for database in DATABASES)


def _check_backups(run: RunRecord) -> list[Check]:
    """Check each backup of the run, and report either its problem or the command that restores it."""
    checks = []
    for name in run.backups:
        database = next((db for db in DATABASES if db.file in name), None)
        if database is None:
            continue
        if not Path(name).exists():
            checks.append(Check("BACKUP", WARN, f"{name} not found on this machine", f"it was written on {run.host}"))
        elif damage := backup_file.find_damage(Path(name), database):
            checks.append(
                Check("BACKUP", REFUSED, f"{name}: {damage}", "the backup cannot be restored", "create a new backup")
            )
        elif backup_file.is_clustered(Path(name)):
            convert = f"before a restore: ovnswap convert {quote_path(name)} NEW_FILE"
            checks.append(Check("BACKUP", WARN, f"{name} is intact, but is a clustered file", todo=convert))
        elif not has_ovsdb_tool():
            seen = f"{name} has intact checksums, but was not loaded"
            checks.append(Check("BACKUP", WARN, seen, "ovsdb-tool not found", "install it, then rerun this command"))
        elif (partial := diagnose_loading(read_records(Path(name)))) is not None:
            error = partial.to_error(Path(name))
            checks.append(Check("BACKUP", REFUSED, error.seen, error.why, error.todo))
        else:
            fallback = f"if {database} is lost on all nodes, first follow the advice of ovnswap plan recover"
            why = f"to restore it: ovnswap apply restore {quote_path(name)}; {fallback}"
            checks.append(Check("BACKUP", OK, f"{name} loads completely", why))
    return checks
