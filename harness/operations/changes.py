"""The public operations: apply, resume and abort a change on a real cluster.

An error before a plan starts is raised, such as :class:`BadInput`, :class:`Locked` or :class:`PlanStale`. An error of a
running plan, including a refusal by its preflight checks, is returned in the result.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import StrEnum
from pathlib import Path

from harness.cluster import ClusterView, health
from harness.cluster.backups.restore_records import find_unfinished_restore, has_changed_cluster
from harness.cluster.client_ports import find_port_problems
from harness.cluster.database_copy import with_backups
from harness.cluster.preflight import REFUSED, Check
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.run_record import ABORTED, DONE, RunRecord, current_user, unfinished, utc_now
from harness.errors import BadInput, ExitCode, NothingToDo, StepFailed, StoppedSafe, WaitTimeout
from harness.executor import Executor
from harness.operations.apply import DryRunFinished, LockedCluster, lock_cluster
from harness.operations.callbacks import Callbacks
from harness.operations.connection import ClusterRef
from harness.operations.custom.own_steps import Cleanup, explain_pending_steps, find_author
from harness.operations.history import (
    RunClosed,
    describe_run,
    find_run_to_resume,
    last_unfinished_run,
    with_recorded_address,
)
from harness.operations.journals import read_run_record
from harness.operations.run_progress import REBUILD_VERBS
from harness.operations.settings import RunSettings
from harness.operations.unfinished_runs import (
    find_deleted_new_node,
    resume_advice,
    update_record,
)
from harness.procedures.custom.own_steps import PendingSteps
from harness.procedures.custom.python_procedure import ProcedureNotNamed, PythonProcedure, infer_verb
from harness.procedures.notes import describe_finished_run
from harness.procedures.plan import Plan, is_python_procedure
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.rules.client_ports import probe_until_open
from harness.report.run_outcome import RunOutcome
from harness.runner.rollback import require_old_node, roll_back, rollback_request
from harness.runner.transient_checks import SETTLE_TIMEOUT
from harness.util.quoting import word

AT_SAFE_POINT = "the cluster is at a safe point"
VERBS = ("remove", "add", "replace", "readdress", "repair", "restore", "recover")
_DEFAULT_SETTINGS = RunSettings()


class ResultKind(StrEnum):
    """The ways in which an operation can return."""

    PLAN_RAN = "plan-ran"
    """A plan was passed to the runner. Its outcome shows whether it finished, stopped, failed or was refused."""
    DRY_RUN = "dry-run"
    NOTHING_TO_DO = "nothing-to-do"
    """The recorded run had no work left, and is now recorded as done."""
    SAFE_POINT = "safe-point"
    """An abort left the change incomplete, but in a state in which the cluster can safely stay."""
    STOP_REQUESTED = "stop-requested"
    """Another run holds the lock and was asked to stop. It may still be running."""


@dataclass(frozen=True, slots=True)
class ChangeResult:
    """The result of an operation. Check :attr:`exit_code`, because a plan that fails does not raise an exception."""

    kind: ResultKind
    outcome: RunOutcome | None = None
    """The steps, error, end state and journal of the last plan that ran, if any."""
    checks: tuple[Check, ...] = ()
    """The checks of a dry run."""

    @property
    def exit_code(self) -> ExitCode:
        """The exit code of the corresponding command."""
        if self.kind is ResultKind.PLAN_RAN and self.outcome is not None:
            return self.outcome.exit_code
        return ExitCode.REFUSED if any(check.verdict == REFUSED for check in self.checks) else ExitCode.OK


def apply_change(
    cluster: ClusterRef,
    request: PlanRequest | Plan,
    callbacks: Callbacks,
    settings: RunSettings = _DEFAULT_SETTINGS,
    *,
    expected: Callable[[Executor], Plan | None] | None = None,
) -> ChangeResult:
    """Plan ``request`` for the cluster's current state and run it, like ``ovnswap apply``.

    If ``request`` is a saved plan, it must still match the cluster. For any other request, the callback ``expected`` is
    called once the lock is held. If it returns a plan, the new plan must match it. A mismatch raises
    :class:`PlanStale`.
    """
    plan_request = replace(PlanRequest.from_plan(request), saved=request) if isinstance(request, Plan) else request
    validate_request(plan_request)
    try:
        with lock_cluster(cluster, settings, callbacks) as locked:
            locked.pause_delayed_rollout()
            plan_request = with_recorded_address(plan_request, locked)
            outcome = locked.run_plan(
                plan_request, plan_request.saved or (expected(locked.executor) if expected else None)
            )
    except DryRunFinished as dry_run:
        return ChangeResult(ResultKind.DRY_RUN, checks=dry_run.checks)
    return ChangeResult(ResultKind.PLAN_RAN, outcome)


def validate_request(request: PlanRequest) -> None:
    """Reject a request from a library caller that the command line would not accept.

    Without this check, the planner would treat an unknown operation as ``replace``.
    """
    if request.given is not None:
        why = "it would skip the preflight checks"
        raise BadInput("a request cannot contain a fixed plan", why=why, todo="pass the plan itself as the request")
    if request.saved is not None:
        return
    if request.verb not in VERBS:
        raise BadInput(f"invalid verb {request.verb!r}", todo=f"use one of {', '.join(VERBS)}")
    if request.verb == PlanVerb.REPLACE and not request.spare:
        raise BadInput(f"no replacement for {request.node} is specified", todo="set spare to the new node")


def resume_change(
    cluster: ClusterRef,
    callbacks: Callbacks,
    settings: RunSettings = _DEFAULT_SETTINGS,
    *,
    journal: Path | None = None,
    procedure: str | None = None,
    accept_stall: bool = False,
    reconcile: bool = False,
) -> ChangeResult:
    """Finish the interrupted or stopped run that the cluster or ``journal`` records, like ``ovnswap resume``.

    ``procedure``, ``accept_stall`` and ``reconcile`` correspond to ``--procedure``, ``--accept-stall`` and
    ``--reconcile``. Raises :class:`NothingToDo` if no such run is recorded.
    """
    notify = callbacks.on_message
    journal_record = read_run_record(journal, cluster.uid) if journal is not None else None
    try:
        with lock_cluster(cluster, settings, callbacks) as locked:
            locked.pause_delayed_rollout()
            record, view = journal_record or find_run_to_resume(locked), locked.executor.view()
            if journal_record is not None and record.verb == PlanVerb.RESTORE:
                record = _find_current_record(locked, record)
            _require_new_node(record, view)
            record = _update_record(record, view, notify)
            record = replace(
                record, accept_stall=accept_stall or record.accept_stall, reconcile=reconcile or record.reconcile
            )
            request = request_to_continue(
                record, procedure, f"resume {word(str(journal))}" if journal_record else "resume"
            )
            notify(f"resuming: {describe_run(record)}")
            if find_author(record) and record.is_open and all(run.run_id != record.run_id for run in locked.lock.runs):
                request = replace(request, pending=PendingSteps.from_record(record))  # Only the journal has the run.
            result = _resume(locked, record, request, notify)
            if record.back:
                return _clean_up(locked, record, result, procedure, settings, notify, back=True)
            if result.kind is ResultKind.NOTHING_TO_DO:
                mark_done(locked, record)
            return result
    except DryRunFinished as dry_run:
        return ChangeResult(ResultKind.DRY_RUN, checks=dry_run.checks)


def _update_record(record: RunRecord, view: ClusterView, notify: Callable[[str], None]) -> RunRecord:
    """Return the record with which the run continues, and report each option that no longer applies."""
    updated = update_record(record, view)
    for name in record.gone:
        if name not in updated.gone:
            notify(f"note: --gone {word(name)} no longer applies, because that node may have returned since the run")
    if record.node and not updated.node:
        notify(
            "note: a lost node has returned, so the copies are compared again; "
            "to choose one yourself: ovnswap apply recover --copy NODE"
        )
    return updated


def _resume(
    locked: LockedCluster, record: RunRecord, request: PlanRequest, notify: Callable[[str], None]
) -> ChangeResult:
    if find_author(record) and not record.steps_from and request.function is None:
        notify(f"warning: the remaining steps of {record.procedure} are unknown, and are not run")
    try:
        return ChangeResult(ResultKind.PLAN_RAN, locked.run_plan(request, timeout=SETTLE_TIMEOUT, back=record.back))
    except NothingToDo as done:
        return _report_final_members(locked, record, done, notify)


def _report_final_members(
    locked: LockedCluster, record: RunRecord, done: NothingToDo, notify: Callable[[str], None]
) -> ChangeResult:
    notify(f"{'the members need no change' if record.pending_steps else 'nothing to do'}: {done.seen}")
    locked.restore_election_timers()
    for task in describe_finished_run(locked.executor.view(), record):
        notify(f"next: {task}")
    return ChangeResult(ResultKind.NOTHING_TO_DO)


def abort_change(
    cluster: ClusterRef,
    callbacks: Callbacks,
    settings: RunSettings = _DEFAULT_SETTINGS,
    *,
    back: bool = False,
    procedure: str | None = None,
    accept_stall: bool = False,
    reconcile: bool = False,
) -> ChangeResult:
    """Continue the last run until it is safe to stop, or roll it back if ``back`` is set, like ``ovnswap abort``.

    A run that still holds the lock is only asked to stop. ``procedure``, ``accept_stall`` and ``reconcile`` correspond
    to ``--procedure``, ``--accept-stall`` and ``--reconcile``. Raises :class:`NothingToDo` if no unfinished run is
    recorded.
    """
    if request_stop(cluster, callbacks.on_message, back=back):
        return ChangeResult(ResultKind.STOP_REQUESTED)
    return abort_inactive_run(
        cluster, callbacks, settings, back=back, procedure=procedure, accept_stall=accept_stall, reconcile=reconcile
    )


def request_stop(cluster: ClusterRef, notify: Callable[[str], None], *, back: bool) -> bool:
    """Ask the run that holds the lock to stop at its next safe point. Return False if no run is in progress."""
    with cluster.connect() as executor:
        from harness.executors.kube import lease

        holder = lease.read(executor.api, executor.installation.namespace)
        if holder is None or not holder.is_active or holder.stopping:
            return False
        lease.request_stop(executor.api, executor.installation.namespace, holder.run_id, current_user())
    notify(f"asked the active run to stop: {holder.describe()}")
    rollback_hint = "; after it has stopped, roll back: ovnswap abort --rollback" if back else ""
    notify(
        "the run checks for this every 15 s, then stops at its next safe point; "
        f"to follow it: ovnswap status{rollback_hint}"
    )
    return True


def abort_inactive_run(
    cluster: ClusterRef,
    callbacks: Callbacks,
    settings: RunSettings,
    *,
    back: bool,
    procedure: str | None,
    accept_stall: bool,
    reconcile: bool,
) -> ChangeResult:
    """Take the lock and abort a run that is no longer in progress. See :func:`abort_change`."""
    notify = callbacks.on_message
    try:
        with lock_cluster(cluster, settings, callbacks) as locked:
            locked.pause_delayed_rollout()
            record, current = last_unfinished_run(locked), locked.executor.view()
            current = with_backups(current, locked.lock.runs)
            if record.verb in REBUILD_VERBS and (
                result := _abort_rebuild(locked, current, settings, notify, back=back)
            ):
                return result
            if back and not record.back:
                require_old_node(record, current)
            record = _update_record(record, current, notify)
            recorded = request_to_continue(record, procedure, "abort --rollback" if back else "abort")
            result = _abort(locked, record, recorded, notify, back=back, accept_stall=accept_stall, reconcile=reconcile)
            return _clean_up(locked, record, result, procedure, settings, notify, back=back or record.back)
    except RunClosed as closed:
        if back and not closed.has_rollback:
            raise
        notify(f"nothing to do: {closed.seen} ({closed.why})")
        return ChangeResult(ResultKind.NOTHING_TO_DO)
    except DryRunFinished as dry_run:
        return ChangeResult(ResultKind.DRY_RUN, checks=dry_run.checks)


def _abort(
    locked: LockedCluster,
    record: RunRecord,
    recorded: PlanRequest,
    notify: Callable[[str], None],
    *,
    back: bool,
    accept_stall: bool,
    reconcile: bool,
) -> ChangeResult:
    """Continue the run ``record`` to a safe point, or roll it back. ``recorded`` is the request that continues it."""
    is_rollback = back and record.back
    action = "resuming the rollback" if is_rollback else "rolling back" if back else "continuing to a safe point"
    notify(f"{action}: {describe_run(record)}")
    try:
        if is_rollback:
            request = replace(recorded, accept_stall=accept_stall or record.accept_stall, reconcile=reconcile)
            outcome = locked.run_plan(request, timeout=SETTLE_TIMEOUT, back=True)
        elif back:
            rollback = replace(rollback_request(record, accept_stall), reconcile=reconcile)
            outcome = roll_back(locked, recorded, rollback, notify)
        elif _is_at_safe_point(locked, recorded):
            locked.restore_election_timers()
            locked.warn_about_stopped_monitor(view := locked.executor.view(), record)
            notify(f"{AT_SAFE_POINT}; {resume_advice(record, view)}")
            return ChangeResult(ResultKind.SAFE_POINT)
        else:
            outcome = locked.run_plan(
                recorded,
                should_stop=lambda view, plan: plan.is_safe_to_leave(view),
                until=AT_SAFE_POINT,
                timeout=SETTLE_TIMEOUT,
                back=record.back,
            )
    except NothingToDo as done:
        return _report_final_members(locked, record, done, notify)
    if isinstance(outcome.error, StoppedSafe):
        notify(f"{outcome.error.seen}; {resume_advice(record, locked.executor.view())}")
        return ChangeResult(ResultKind.SAFE_POINT, outcome)
    return ChangeResult(ResultKind.PLAN_RAN, outcome)


def _clean_up(
    locked: LockedCluster,
    record: RunRecord,
    result: ChangeResult,
    procedure: str | None,
    settings: RunSettings,
    notify: Callable[[str], None],
    *,
    back: bool,
) -> ChangeResult:
    """Run the procedure's cleanup steps after a successful abort or rollback, and close a run that has no work left."""
    if result.kind is ResultKind.PLAN_RAN and result.outcome is not None and result.outcome.error is not None:
        return result
    if settings.dry_run:
        return result
    is_final = result.kind is not ResultKind.SAFE_POINT
    pending = PendingSteps.from_record(record)
    others = PendingSteps(tuple(step for step in pending.steps if step not in pending.select_cleanup().steps))
    if is_final and others.steps:
        notify(f"warning: these steps of {find_author(record)} are not run: {others.describe()}")
    cleanup = Cleanup(locked, record)
    if find_author(record):
        cleanup.load(procedure)
    is_closed = cleanup.run(is_final=is_final, is_rolled_back=back and is_final)
    if result.kind is not ResultKind.NOTHING_TO_DO:
        return result
    if not is_closed:
        notify(f"{AT_SAFE_POINT}; {resume_advice(record, locked.executor.view())}")
        return ChangeResult(ResultKind.SAFE_POINT)
    require_health(locked)
    return result


def _find_current_record(locked: LockedCluster, journal_record: RunRecord) -> RunRecord:
    """Return the record with which to resume the restore in a journal. The journal does not know about later runs.

    Raise :class:`NothingToDo` if the restore is no longer unfinished.
    """
    if not locked.lock.runs and journal_record.is_open:  # The Lease was deleted.
        locked.lock.save_record(journal_record)
    record = unfinished(locked.lock.runs)
    if record is None or record.description != journal_record.description:
        raise NothingToDo(f"the cluster has no unfinished run to {journal_record.description}", todo="ovnswap history")
    return record


def _abort_rebuild(
    locked: LockedCluster, view: ClusterView, settings: RunSettings, notify: Callable[[str], None], *, back: bool
) -> ChangeResult | None:
    """Close an unfinished restore that has changed nothing, or finish a restore or recovery that has replaced data.

    Return None in any other case.
    """
    record = find_unfinished_restore(view) or view.unfinished_run
    if record is None or record.procedure != ProcedureName.GUARDED:
        return None
    if record.verb == PlanVerb.RESTORE and not has_changed_cluster(record, view):
        if settings.dry_run:
            raise DryRunFinished(())
        locked.lock.save_record(replace(record, state=ABORTED, ended=utc_now(), safe=True))
        notify(f"closed without restoring anything: {describe_run(record)}")
        return ChangeResult(ResultKind.SAFE_POINT)
    if back or not has_changed_cluster(record, view):
        return None
    notify(f"finishing the run, because it has no safe point left: {describe_run(record)}")
    request = PlanRequest.from_record(_update_record(record, view, notify))
    return ChangeResult(ResultKind.PLAN_RAN, locked.run_plan(request, timeout=SETTLE_TIMEOUT))


def _require_new_node(record: RunRecord, view: ClusterView) -> None:
    """Raise :class:`BadInput` if the run cannot finish because the node that it adds was deleted."""
    if name := find_deleted_new_node(record, view):
        todo = "ovnswap status" if record.back else "roll the run back: ovnswap abort --rollback"
        raise BadInput(
            f"cannot resume {record.description}: node {name} not found", why="its Node was deleted", todo=todo
        )


def _is_at_safe_point(locked: LockedCluster, request: PlanRequest) -> bool:
    view = locked.executor.view()
    plan = build_plan(request, view, locked.executor.files)
    return not plan.refusals and plan.is_safe_to_leave(view)


def mark_done(locked: LockedCluster, record: RunRecord) -> None:
    """Record a run that has no work left as done, even if it was finished manually.

    Raises :class:`StepFailed` if a user's procedure has pending steps, or if the databases do not become healthy.
    """
    stored = next((run for run in locked.lock.runs if run.run_id == record.run_id), record)
    if PendingSteps.from_record(stored).has_work(locked.executor.view()):
        raise explain_pending_steps(stored)
    if record.run_id:
        locked.lock.save_record(replace(record, state=DONE, ended=utc_now(), pending_steps=()))
    require_health(locked)


def require_health(locked: LockedCluster) -> None:
    """Wait until the databases are healthy after a finished run. Raises :class:`StepFailed` on a timeout."""
    with suppress(WaitTimeout):
        locked.executor.wait(
            lambda: not health.all_problems(locked.executor.view()), SETTLE_TIMEOUT, "a healthy cluster"
        )
    if problems := health.all_problems(locked.executor.view()):
        raise StepFailed(
            problems[0].text, why="the run has finished, but the cluster is not healthy", todo="ovnswap status"
        )
    probes = probe_until_open(locked.executor)
    for problem in find_port_problems(locked.executor.view(), probes):
        raise StepFailed(problem.seen, why=problem.why, todo=f"{problem.todo}, then run ovnswap verify")


def request_to_continue(record: RunRecord, procedure: str | None, command: str) -> PlanRequest:
    """Return the plan request that continues the run in ``record``.

    ``procedure`` is the value of ``--procedure``, and ``command`` is the subcommand to suggest in error messages.

    A custom procedure named in the record is never imported. Otherwise, anyone who can edit the Lease or the journal
    could run code on this machine.
    """
    request = PlanRequest.from_record(record)
    if procedure is None:
        if is_python_procedure(author := find_author(record)):
            raise ProcedureNotNamed(
                f"the run used the Python procedure {author}",
                why="ovnswap imports only code that you name on the command line",
                todo=f"ovnswap {command} --procedure {author}; "
                f"to use the built-in procedure instead: ovnswap {command} --procedure guarded",
            )
        return request
    if not is_python_procedure(procedure):
        return replace(request, procedure=procedure)
    function = PythonProcedure.from_argument(procedure)
    if record.back and record.procedure == ProcedureName.GUARDED:
        return request  # A rollback takes only its cleanup steps from the procedure.
    if procedure != record.procedure and infer_verb(function.function) not in ("", record.verb):
        raise BadInput(
            f"{procedure} cannot continue {record.description}",
            todo=f"specify a procedure that implements {record.verb}",
        )
    function.accepts_options(function.resolve_verb(record.verb))
    return replace(request, procedure=procedure, function=function)
