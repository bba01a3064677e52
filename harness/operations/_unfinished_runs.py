"""Check whether an unfinished run has work left, and name the commands that end it."""

from __future__ import annotations

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health, rollout_order
from harness.cluster.database_copy import FileInspector, with_backups
from harness.cluster.preflight import OK
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.run_record import RunRecord
from harness.cluster.saved_fields import has_temporary_min_ready
from harness.errors import NothingToDo, OvnswapError
from harness.operations._deleted_nodes import with_inferred_address
from harness.operations.custom.step_records import find_author
from harness.procedures.custom.pending_steps import PendingSteps
from harness.procedures.diagnosis.plan_checks import check_drift
from harness.procedures.request import PlanRequest, build_reference_plan
from harness.runner.runner import MEMBERSHIP_VERBS, can_roll_back, procedure_option


def resume_advice(record: RunRecord) -> str:
    """Return the commands that resume or roll back an incomplete run."""
    option = procedure_option(find_author(record))
    rollback = f"; to roll back: ovnswap abort --rollback{option}" if can_roll_back(record.verb, record.node) else ""
    return f"to resume: ovnswap resume{option}{rollback}"


def find_changed_nodes(record: RunRecord) -> tuple[str, str]:
    """Return the names of the node that a membership change removes and of the node that it adds. Either may be ""."""
    return ("", record.node) if record.verb == PlanVerb.ADD else (record.node, record.spare)


def list_member_names(view: ClusterView, database: Database) -> set[str]:
    """Return the node names of the members. A member without a Node is named by its address."""
    return {view.name_at(host) for host in health.member_hosts(view, database)}


def is_undone(record: RunRecord, view: ClusterView) -> bool:
    """Check whether nothing of the unfinished membership change ``record`` is in effect.

    An undo command or an older runbook that reverses the change does not close the record. Resuming that run would
    make the whole change again. Health is not required, so that a later failure does not bring the run back.
    """
    if record.verb not in MEMBERSHIP_VERBS or PendingSteps.from_record(record).has_work(view):
        return False
    old, new = find_changed_nodes(record)
    # The built-in replacement has both nodes as members only while the rollout is paused. Otherwise, the new node was
    # added by a later change.
    if old and record.procedure == ProcedureName.GUARDED:
        new = ""
    for database in DATABASES:
        members = list_member_names(view, database)
        if not members or new in members or (old and old not in members):
            return False
    central = view.workload(CENTRAL)
    if central is None or central.paused or has_temporary_min_ready(central):
        return False
    if rollout_order.outdated_pods(view, central):
        return False
    return [check.verdict for check in check_drift(view)] == [OK]


def is_reversed(record: RunRecord, view: ClusterView, inspect_files: FileInspector) -> bool:
    """Check whether the run ``record`` had changed the cluster, and none of its changes is in effect anymore.

    A run that stopped during its checks and backups is not reversed, and can be resumed.
    """
    number = record.step.partition("/")[0]
    if not number.isdecimal() or not is_undone(record, view):
        return False
    try:
        # The cluster is in its original state, so this plan starts like that of the run.
        plan = build_reference_plan(PlanRequest.from_record(record), view, inspect_files)
    except OvnswapError:
        return False
    finished_steps = plan.steps[: int(number) - 1]
    return any(not (step.read_only or step.on_node) for step in finished_steps)


def has_work_left(record: RunRecord, view: ClusterView, inspect_files: FileInspector) -> bool:
    """Check whether the unfinished run ``record`` may still have steps to run."""
    if is_undone(record, view):
        return False
    try:
        view = with_backups(view, [record])
        build_reference_plan(PlanRequest.from_record(with_inferred_address(record, view)), view, inspect_files)
    except OvnswapError as error:
        return not isinstance(error, NothingToDo) or bool(record.pending_steps)
    return True
