"""Check a restore against the running cluster: an unfinished change of the members, and the difference of the rows."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, cast

from harness.cluster import CENTRAL, ClusterView, health
from harness.cluster.addresses import split_list
from harness.cluster.backups.backup_file import BackupFile
from harness.cluster.backups.row_difference import RowDifference
from harness.cluster.database_copy import FileInspector
from harness.cluster.preflight import REFUSED, WARN, Check
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.run_record import RunRecord, unfinished
from harness.executor import Capability, Executor
from harness.operations.capabilities import stops_central
from harness.operations.custom.own_steps import find_author
from harness.operations.unfinished_runs import RunState, classify_run, resume_advice
from harness.procedures.plan import Plan
from harness.procedures.recovery.resume_restore import RESUMED
from harness.procedures.request import PlanRequest
from harness.procedures.steps.restore import compare_with_backup
from harness.runner.end_check import UnfinishedChange, UnfinishedChangeWarning
from harness.runner.runner import procedure_option
from harness.util.quoting import clean

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor

_CHECK_ID = "UNFINISHED-CHANGE"


def check_unfinished_change(plan: Plan, view: ClusterView, inspect_files: FileInspector) -> Plan:
    """Return ``plan`` with a warning or a refusal if it is a restore, and a change of the members is unfinished.

    A repair only gets the warning, because the change cannot continue without it.
    """
    if plan.verb not in (PlanVerb.RESTORE, PlanVerb.REPAIR):
        return plan
    record = unfinished(run for run in view.runs if run.verb not in (PlanVerb.RESTORE, plan.verb))
    if record is None or record.verb == PlanVerb.RECOVER:
        return plan
    if classify_run(record, view, inspect_files) is not RunState.OPEN:
        return plan
    change = UnfinishedChange(clean(record.description), resume_advice(record, view))
    seen = f"the run to {change.description} is unfinished"
    if plan.verb == PlanVerb.RESTORE and (obstacle := _find_obstacle(plan, record, view)):
        # This refusal replaces the others, whose advice does not take the unfinished run into account.
        others = (check for check in plan.checks if check.verdict != REFUSED)
        return replace(plan, checks=(Check(_CHECK_ID, REFUSED, seen, obstacle, _advise_finishing(record)), *others))
    why = f"the {plan.verb} does not continue that run, and checks only its own result"
    todo = f"after the {plan.verb}, {change.advice}"
    warning = UnfinishedChangeWarning(_CHECK_ID, WARN, seen, why, todo, change=change)
    return replace(plan, checks=(*plan.checks, warning))


def _advise_finishing(record: RunRecord) -> str:
    return f"finish that run: ovnswap resume{procedure_option(find_author(record))}; then rerun this command"


def _find_obstacle(plan: Plan, record: RunRecord, view: ClusterView) -> str:
    """Return why the restore cannot start at this point of the change, or "" if the change does not prevent it."""
    if any(check.id == RESUMED for check in plan.checks):
        return ""  # A restore that has changed the cluster must be finished.
    if not all(_is_caused_by_change(check, record) for check in plan.refusals):
        return ""  # The refusal has its own advice, and its cause may also block the change.
    if problems := health.all_problems(view):
        return f"a restore can finish only if both databases are healthy, but {problems[0]}"
    if plan.refusals:
        return plan.refusals[0].seen
    if stops_central(plan) and _may_start_outdated_pods(view):
        return f"{CENTRAL} is paused, so an offline restore would start its pods with the previous NODE_IPS"
    return ""


def _is_caused_by_change(check: Check, record: RunRecord) -> bool:
    """Check whether the refusal ``check`` concerns only the settings or the nodes that the run ``record`` changes."""
    if check.id == "DRIFT":
        return True
    return bool(check.hosts) and {*check.hosts} <= {record.node_address, record.spare_address}


def _may_start_outdated_pods(view: ClusterView) -> bool:
    """Check whether the newest ReplicaSet may have another NODE_IPS. A paused Deployment does not create one."""
    central = view.workload(CENTRAL)
    if central is None or not central.paused:
        return False
    return all(tuple(split_list(pod.env.get("NODE_IPS", ""))) != view.node_ips for pod in view.pods_of(CENTRAL))


def with_comparison(request: PlanRequest, executor: Executor) -> PlanRequest:
    """Return ``request`` with a function that compares its backup with the database, if it is a restore.

    The function reuses its result, because a plan may be built several times, and a large copy takes minutes.
    """
    if request.verb != PlanVerb.RESTORE or Capability.REAL_ROWS not in executor.capabilities:
        return request
    differences: dict[str, RowDifference] = {}

    def compare(view: ClusterView, backup: BackupFile) -> RowDifference:
        if backup.digest not in differences:
            with _discard_backups(executor):
                differences[backup.digest] = compare_with_backup(
                    executor, view, backup.database, str(backup.path.absolute()), backup.digest
                )
        return differences[backup.digest]

    return replace(request, compare_backup=compare)


@contextmanager
def _discard_backups(executor: Executor) -> Iterator[None]:
    """Delete the backups of a real cluster that are taken in this block. A lab deletes its own files."""
    if executor.name != "kube":
        yield
        return
    cluster = cast("KubernetesExecutor", executor)
    original = cluster.backup_directory
    with TemporaryDirectory(prefix="ovnswap-compare-") as directory:
        cluster.backup_directory = Path(directory)
        try:
            yield
        finally:
            cluster.backup_directory = original
