"""Reconstruct finished and interrupted runs from the cluster's run records, a journal, or the cluster's state."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path
from types import MappingProxyType
from typing import TYPE_CHECKING, Any

from harness.cluster import CENTRAL, DATABASES, ClusterView, NodeFiles, run_record
from harness.cluster.backups.restore_records import find_unfinished_restore, has_changed_cluster
from harness.cluster.database_copy import FileInspector, all_copies, copies_ahead, with_backups
from harness.cluster.logs.acceptance import Acceptance
from harness.cluster.missing_files import find_members_without_file, with_missing_files
from harness.cluster.preflight import Advice
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.reversible import MEMBERSHIP_VERBS, can_roll_back
from harness.cluster.run_record import ABORTED, DONE, NO_EFFECT, RUNNING, STOPPED, RunRecord
from harness.errors import BadInput, NeedsAccess, NothingToDo, OvnswapError, PlanStale
from harness.operations import connection
from harness.operations._deleted_nodes import find_deleted_old_node, with_inferred_address
from harness.operations._logs.evidence import add_evidence, find_started_unready_pods
from harness.operations._unfinished_runs import RunState, classify_run, classify_without_plan, update_record
from harness.operations.custom.step_records import find_author
from harness.procedures.advice.bootstrap import compact_before_start
from harness.procedures.advice.remedy import Remedy, describe_impasse
from harness.procedures.custom.pending_steps import PendingSteps
from harness.procedures.remedies import RemedyFinder
from harness.procedures.request import PlanRequest, build_plan, build_reference_plan
from harness.report.status import IncompleteChange
from harness.runner import journal
from harness.runner.runner import procedure_option
from harness.util.phrases import join_names
from harness.util.quoting import clean, word

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor
    from harness.operations.apply import LockedCluster

Event = Mapping[str, Any]

SCRIPT_COMMAND = "sh plan.sh"
"""The ``command`` value of a run record that was written by an exported shell script (``plan -f plan.sh``)."""


def rollback_request(record: RunRecord, accept_stall: bool = False) -> PlanRequest:
    """Return the request that restores the previous membership. Raise :class:`BadInput` if there is no rollback."""
    if not can_roll_back(record.verb, record):
        why = "it repairs a database, and does not add or remove a node"
        if record.verb in MEMBERSHIP_VERBS:
            why = f"no node has the address {record.node} anymore"
        raise BadInput(f"cannot roll back {record.description}", why=why, todo="finish the run: ovnswap resume")
    verb = {"remove": "add", "add": "remove"}.get(record.verb, record.verb)
    node, spare = (record.spare, record.node) if record.spare else (record.node, "")
    return PlanRequest(
        ProcedureName.GUARDED,
        verb,
        node,
        spare,
        accept_stall or record.accept_stall,
        at_once=record.at_once,
        defer_ovs_restart=record.defer_ovs_restart,
        fewest_restarts=record.fewest_restarts,
        node_address=record.spare_address if record.spare else record.node_address,
    )


def describe_run(record: RunRecord) -> str:
    """Format a run's request, origin and last step as one line."""
    origin = f", run {record.run_id} by {record.who} on {record.host}, since {record.began}" if record.run_id else ""
    last_step = f", at step {record.step}" if record.step else ""
    return clean(f"{record.description}{origin}{last_step}")


def inspect_cluster(
    executor: KubernetesExecutor, accepted: tuple[Acceptance, ...] = ()
) -> tuple[ClusterView, dict[str, NodeFiles]]:
    """Return a view of the cluster that includes its recorded backups and missing files, and the files on its nodes."""
    view = executor.view()
    files = connection.inspect_files(executor, view)
    without_file = find_members_without_file(view, files)
    if without_file or any(copies_ahead(view, database, all_copies(view, files)) for database in DATABASES):
        # The files were read later than the view. The leader may have advanced since, or a member may have left.
        view = executor.view()
        view = with_missing_files(view, without_file & find_members_without_file(view, files))
    return with_backups(add_evidence(executor, view, accepted=accepted), connection.read_lock(executor)[1]), files


def find_unread_logs(view: ClusterView) -> list[str]:
    """Return the names of the failing pods whose logs :func:`inspect_cluster` failed to read."""
    return [pod.name for pod in find_started_unready_pods(view) if pod.node not in {log.node for log in view.logs}]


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
    record = run_record.unfinished(runs)
    if record is None:
        return None
    if _is_script_running(record):
        step = record.step.partition("/")[0]
        alternative = f"or, if the script was killed:  {SCRIPT_COMMAND} {step}"
        return IncompleteChange(
            describe_run(record), f"check the terminal in which {SCRIPT_COMMAND} is running", (alternative,), live=True
        )
    view, read_files = with_backups(view, runs), cache(executor.files)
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
    rollback = (f"or roll back:  ovnswap abort --rollback{option}",) if _is_reversible(record, view) else ()
    nodes = tuple(name for name in (record.node, record.spare) if name)
    change = IncompleteChange(f"{describe_run(record)}; {state}", f"ovnswap resume{option}", rollback, nodes=nodes)
    if obstacle is None:
        return change
    return replace(change, first=obstacle.text, commands=obstacle.commands, goes_on=False)


def _is_reversible(record: RunRecord, view: ClusterView) -> bool:
    """Check whether ``record`` can be rolled back now. An old node that is down or deleted cannot rejoin."""
    old = view.node(record.node) if record.verb != PlanVerb.ADD and not record.back else None
    if old is not None and not old.ready:
        return False
    return can_roll_back(record.verb, record) and not find_deleted_old_node(record, view)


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


class RunClosed(NothingToDo):
    """The last run did not finish, but has left no change to resume or to roll back."""

    has_rollback = True
    """Whether runs of that verb can be rolled back at all."""


def last_unfinished_run(work: LockedCluster) -> RunRecord:
    """Return the run to resume or roll back. Raises :class:`NothingToDo` if the cluster has recorded none."""
    return _select_run(work, work.lock.runs[-1:])


def find_run_to_resume(work: LockedCluster) -> RunRecord:
    """Return the run that ``resume`` continues. Raise :class:`NothingToDo` if there is none, or it was reversed.

    A restore advises resuming the change that preceded it. That must succeed even if Kubernetes has meanwhile
    completed the change's last rollout.
    """
    return _select_run(work, [run for run in work.lock.runs if run.verb != PlanVerb.RESTORE][-1:])


def _select_run(work: LockedCluster, latest: Sequence[RunRecord]) -> RunRecord:
    """Return the open run, or a run in ``latest`` that is completed or only prepared.

    ``ovnswap status`` shows neither of the latter, so the operator can mean such a run only if it is the latest.
    """
    runs = work.lock.runs
    if (record := run_record.unfinished(runs)) is not None:
        view = with_backups(work.executor.view(), runs)
        if classify_without_plan(record, view) is RunState.REVERSED:
            if _is_script_running(record):  # The script stops once its record is closed.
                work.lock.save_record(replace(record, state=ABORTED, ended=run_record.utc_now()))
            raise _report_closed_run(record, "was rolled back", why=RunState.REVERSED.value)
        # The latest run needs no plan here. Planning can start helper pods, which would delay an urgent resume.
        if record in latest or classify_run(record, view, work.executor.files) is RunState.OPEN:
            return record
    if runs and (runs[-1].state, runs[-1].effect) == (ABORTED, NO_EFFECT):
        raise _report_closed_run(runs[-1], "is closed", why="it ended before its first change")
    raise NothingToDo("no unfinished run found on this cluster", todo="ovnswap status")


def _is_script_running(record: RunRecord) -> bool:
    """Check whether ``record`` may be a live script's. A script holds no lock, so a killed one also counts."""
    return record.command == SCRIPT_COMMAND and record.state == RUNNING


def _report_closed_run(record: RunRecord, result: str, *, why: str) -> RunClosed:
    # The operator must decide again which nodes are gone, and which copy to keep.
    request = PlanRequest.from_record(record)
    if record.verb == PlanVerb.RECOVER:
        request = replace(request, node="", gone=())
    request = replace(request, offline=record.method == run_record.OFFLINE)
    todo = f"if you still need that change, repeat it: ovnswap apply {request.quoted_arguments}"
    error = RunClosed(f"the run to {clean(record.description)} {result}", why=why, todo=todo)
    error.has_rollback = record.verb in MEMBERSHIP_VERBS
    return error


def read_current_runs(executor: KubernetesExecutor) -> tuple[RunRecord, ...]:
    """Return the cluster's records. An unfinished run that is not open has the state ``aborted``."""
    holder, runs = connection.read_lock(executor)
    record = run_record.unfinished(runs)
    if record is None or (holder is not None and holder.is_active and holder.run_id == record.run_id):
        return runs
    if _is_script_running(record):
        return runs
    try:
        state = classify_run(record, with_backups(executor.view(), runs), executor.files)
    except OvnswapError:  # The list of runs is also useful if the cluster cannot be inspected.
        return runs
    return tuple(replace(run, state=ABORTED) if run is record and state is not RunState.OPEN else run for run in runs)


def with_recorded_address(request: PlanRequest, locked: LockedCluster) -> PlanRequest:
    """Return ``request`` with the address of its old node, if it repeats the command of the unfinished run."""
    record = run_record.unfinished(locked.lock.runs)
    if record is None or record.description != request.description:
        return request
    address = record.node_address or with_inferred_address(record, locked.executor.view()).node_address
    return replace(request, node_address=address)


def read_run_record(path: Path, uid: str | None = None) -> RunRecord:
    """Return the record of the last run in a journal.

    Raise :class:`BadInput` if the journal is unreadable or does not identify the run's nodes. Raise :class:`PlanStale`
    if the run was on a cluster other than ``uid``.
    """
    events = read_events(path)[0]
    journal_uid = next((event.get("cluster") for event in reversed(events) if event["event"] == "run"), None)
    if uid and journal_uid and journal_uid != uid:
        todo = "select the cluster that the journal belongs to, or omit the journal"
        raise PlanStale(f"{path} belongs to cluster {journal_uid}, but this cluster is {uid}", todo=todo)
    record = last_record(events, path)
    if record is None:
        todo = "to find the command that finishes the change: ovnswap status"
        raise BadInput(f"{path} does not record the target nodes of its run", todo=todo)
    return record


_REQUIRED_KEYS = {
    "server": {"at", "database", "node", "host", "role", "term", "sid", "members"},
    "margin": {"at", "database", "servers"},
}
"""The keys that each type of journal event has. An event without them was truncated or edited."""


def read_events(path: Path) -> tuple[list[dict[str, Any]], int]:
    """Return a journal's events and its number of invalid lines. Raise :class:`BadInput` if it is not a journal."""
    try:
        events, invalid_lines = journal.read(path)
    except OSError as error:
        raise BadInput(
            f"cannot read {path}: {error.strerror or error}", todo="list the runs: ovnswap history"
        ) from None
    complete = [event for event in events if event.keys() >= _REQUIRED_KEYS.get(event["event"], frozenset())]
    events, invalid_lines = complete, invalid_lines + len(events) - len(complete)
    if not events:
        raise BadInput(f"{path} is not a run journal", todo="list the runs: ovnswap history")
    return events, invalid_lines


def last_record(events: Sequence[Event], path: Path, untold: Event = MappingProxyType({})) -> RunRecord | None:
    """Return the record of the last run in ``events``, which were read from the journal ``path``.

    ``untold`` supplies default values for the record fields that the journal lacks. Return None if no run started, or
    if required fields, such as the operation and its node, are still missing.
    """
    starts = [index for index, event in enumerate(events) if event["event"] == "run"]
    if not starts:
        return None
    start_event, after = events[starts[-1]], events[starts[-1] + 1 :]
    defaults = {"run_id": path.parent.name, "journal": str(path), "began": start_event.get("time", "")}
    values = {**defaults, **untold, **start_event}
    for event in after:
        if event["event"] == "progress" and isinstance(event.get("progress"), dict):
            values |= event["progress"]
    try:
        record = run_record.from_dict(values | _read_progress(start_event, after))
    except (TypeError, ValueError):
        return None
    return replace(record, unknown_fields={})  # The other keys belong to the event, and stay in the journal.


def _read_progress(start_event: Event, after: Sequence[Event]) -> dict[str, str]:
    """Return the record fields that describe how far the run got, from the events ``after`` its start."""
    steps = [event for event in after if str(event["event"]).startswith("step")]
    ends = [event for event in after if event["event"] in ("finished", "stopped", "interrupted")]
    state = DONE if ends and ends[-1]["event"] == "finished" else STOPPED if ends else RUNNING
    message = str(ends[-1].get("seen", "")) if ends else ""
    last_step = f"{steps[-1].get('number')}/{start_event.get('steps', '?')}" if steps else ""
    last = after[-1] if after else start_event
    return {"state": state, "step": last_step, "ended": str(last.get("time", "")), "said": message}
