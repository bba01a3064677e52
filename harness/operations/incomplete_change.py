"""Describe the change that is in progress or unfinished on a cluster, and how to resume it or roll it back."""

from collections.abc import Sequence
from dataclasses import replace
from functools import cache
from typing import TYPE_CHECKING

from harness.cluster import CENTRAL, DATABASES, ClusterView, run_record
from harness.cluster.backups.restore_records import find_unfinished_restore, has_changed_cluster
from harness.cluster.database_copy import FileInspector, with_backups
from harness.cluster.preflight import Advice
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.run_record import RunRecord
from harness.errors import NeedsAccess, NothingToDo, OvnswapError
from harness.operations import connection
from harness.operations.custom.own_steps import find_author
from harness.operations.history import SCRIPT_COMMAND, describe_run, is_script_running
from harness.operations.unfinished_runs import RunState, classify_run, update_record
from harness.procedures.advice.remedy import Remedy, describe_impasse
from harness.procedures.advice.returning_members import compact_before_start
from harness.procedures.advice.search import RemedyFinder
from harness.procedures.custom.own_steps import PendingSteps
from harness.procedures.request import PlanRequest, build_plan, build_reference_plan
from harness.report.status import IncompleteChange
from harness.runner.rollback import can_offer_rollback, is_rollback_allowed, rollback_request
from harness.runner.runner import procedure_option
from harness.util.phrases import join_names
from harness.util.quoting import word

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor


def unfinished_change(executor: KubernetesExecutor, view: ClusterView) -> IncompleteChange | None:
    """Return the change that is in progress or unfinished on this cluster, or None."""
    holder, runs = connection.read_lock(executor)
    if holder is not None and holder.stopping:
        seen, release = f"locked by {holder.describe()}", f"ovnswap lock release --run-id {word(holder.run_id)}"
        return IncompleteChange(seen, holder.release_advice, live=True, nodes=holder.stopping, release=release)
    if holder is not None and holder.is_active:
        current = next((record for record in runs if record.run_id == holder.run_id), None)
        prefix = f"{current.description}, by " if current is not None else "no changes yet, started by "
        return IncompleteChange(
            prefix + holder.describe(), "wait for the run, or stop it at its next safe point: ovnswap abort", live=True
        )
    return describe_unfinished_run(runs, view, executor.files)


def describe_unfinished_run(
    runs: Sequence[RunRecord], view: ClusterView, inspect_files: FileInspector
) -> IncompleteChange | None:
    """Return the open run among ``runs``, or None. No run may hold the lock."""
    record = run_record.unfinished(runs)
    if record is None:
        return None
    if is_script_running(record):
        step = record.step.partition("/")[0]
        alternative = f"or, if the script was killed:  {SCRIPT_COMMAND} {step}"
        return IncompleteChange(
            describe_run(record), f"check the terminal in which {SCRIPT_COMMAND} is running", (alternative,), live=True
        )
    view, read_files = with_backups(view, runs), cache(inspect_files)
    if classify_run(record, view, read_files) is not RunState.OPEN:
        return None
    if (restore := find_unfinished_restore(view)) is not None:
        return _describe_stopped_restore(restore, view)
    return _describe_stopped_change(update_record(record, view), view, read_files)


def _describe_stopped_restore(record: RunRecord, view: ClusterView) -> IncompleteChange:
    """Return how to close or finish the restore ``record``."""
    seen = f"{describe_run(record)}; " + (f"stopped: {record.stop_reason}" if record.stop_reason else "interrupted")
    # No failed node needs a repair first, because both commands work without it.
    nodes = tuple(node.name for node in view.nodes)
    if has_changed_cluster(record, view):
        return IncompleteChange(seen, "ovnswap resume", nodes=nodes)
    alternative = ("or restore the backup now:  ovnswap resume",)
    return IncompleteChange(f"{seen}; no data was changed", "ovnswap abort", alternative, nodes=nodes)


def _describe_stopped_change(record: RunRecord, view: ClusterView, read_files: FileInspector) -> IncompleteChange:
    """Return how to resume or roll back the open run ``record``."""
    option = procedure_option(find_author(record))
    try:
        obstacle = _find_obstacle(record, view, read_files)
    except NothingToDo:  # The members are final, so only the user's own steps can remain.
        obstacle = None
        if (pending := PendingSteps.from_record(record)).steps:
            record = replace(record, stop_reason=f"these steps were not run: {pending.describe()}")
    except OvnswapError as error:
        needs_only_files = _reads_files_itself(record) and isinstance(error.needs, NeedsAccess)
        obstacle = None if needs_only_files else Remedy(error.todo or describe_impasse(view))
    # A recovery that has stopped ovn-central must start the pods in its own order. Started together, a node whose files
    # were set aside could bootstrap an empty database. The plan above may have failed only because it cannot read the
    # files without a helper pod, which ``resume`` creates.
    central = view.workload(CENTRAL)
    if record.verb == PlanVerb.RECOVER and central is not None and central.replicas == 0:
        obstacle = None
    stop = "stopped at a safe point" if record.safe else "stopped"
    state = f"{stop}: {record.stop_reason}" if record.stop_reason else "interrupted"
    state += _describe_cleanup(record)
    if obstacle is not None and (first := _advise_on_failed_nodes(record, view)):
        all_nodes = tuple(node.name for node in view.nodes)
        fix = compact_before_start(view, Remedy(first))
        seen = f"{describe_run(record)}; {state}"
        return IncompleteChange(seen, "ovnswap resume", nodes=all_nodes, first=fix.text, commands=fix.commands)
    rollback = (f"or roll back:  ovnswap abort --rollback{option}",) if can_offer_rollback(record, view) else ()
    nodes = tuple(name for name in (record.node, record.spare) if name)
    change = IncompleteChange(f"{describe_run(record)}; {state}", f"ovnswap resume{option}", rollback, nodes=nodes)
    if obstacle is None:
        return change
    fallback = _find_fallback(record, view, read_files)
    return replace(change, first=obstacle.text, commands=obstacle.commands, goes_on=False, fallback=fallback)


def _find_fallback(record: RunRecord, view: ClusterView, read_files: FileInspector) -> str:
    """Return the rollback command if the run has lost its new node and a rollback works without it, or else ""."""
    if not (_is_new_node_lost(record, view) and can_offer_rollback(record, view)):
        return ""
    if not is_rollback_allowed(rollback_request(record), view, read_files):
        return ""
    return f"ovnswap abort --rollback{procedure_option(find_author(record))}"


def _is_new_node_lost(record: RunRecord, view: ClusterView) -> bool:
    """Check whether the node that ``record`` adds is NotReady or deleted. A rollback is never reversed again."""
    if record.back or record.verb not in (PlanVerb.ADD, PlanVerb.REPLACE):
        return False
    node = view.node(record.spare or record.node)
    return node is None or not node.ready


def _describe_cleanup(record: RunRecord) -> str:
    cleanup = PendingSteps.from_record(record).select_cleanup()
    if not cleanup.steps:
        return ""
    return (
        f"; {'an abort has attempted the cleanup' if record.is_cleaned_up else 'pending cleanup'}: {cleanup.describe()}"
    )


def _reads_files_itself(record: RunRecord) -> bool:
    """Check whether resuming ``record`` reads the database files in a helper pod."""
    return record.verb == PlanVerb.RECOVER


def _advise_on_failed_nodes(record: RunRecord, view: ClusterView) -> str:
    """Return the advice for a recovery whose new cluster has lost quorum to a failed node, or else "".

    The other findings would advise starting the remaining pods, whose files the recovery has set aside.
    """
    down = [node.name for node in view.labelled() if not node.ready]
    if not (down and record.replaced_databases) or all(view.leader(database) for database in DATABASES):
        return ""
    gone = " ".join(f"--gone {word(name)}" for name in down)
    return f"start {join_names(down)} again; if it is permanently lost: ovnswap apply recover {gone}"


def _find_obstacle(record: RunRecord, view: ClusterView, read_files: FileInspector) -> Remedy | None:
    """Return the fix for the check that would refuse to resume ``record``, or None if the run can continue.

    The fix is empty if the plan passes its checks, but may time out at the same step.
    """
    # Do not import a user's Python procedure just to show the status. Plan with the built-in procedure instead, which
    # has the same preflight checks.
    build = build_reference_plan if procedure_option(record.procedure) else build_plan
    plan = build(PlanRequest.from_record(record), view, read_files)
    for check in plan.refusals:
        if not (_reads_files_itself(record) and check.advice is Advice.READ_FILES):
            return Remedy.from_check(RemedyFinder(view, read_files, begun=True).add_remedy(check))
    if plan.refusals:
        return None
    timed_out = (step for step in plan.steps if step.read_only and f"{step.title}: " in record.stop_reason)
    return Remedy("") if any(step.pending(view) for step in timed_out) else None
