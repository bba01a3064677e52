"""Apply a membership change under a supervisor that reruns the same command until it succeeds, such as a Job.

Each attempt starts without local state, so the cluster's run records determine whether it starts, resumes or only
confirms the change. The exit code tells the supervisor whether to retry. It must not retry after ``FAILED``, ``USAGE``,
``REFUSED`` or ``STOPPED_SAFE``. A retry would hide a failed final check, repeat an invalid or refused request, or
override a requested stop.
"""

from dataclasses import replace

from harness.cluster import run_record
from harness.cluster.procedure_names import MEMBERSHIP_VERBS, ProcedureName, can_roll_back
from harness.cluster.run_record import DONE, RunRecord
from harness.errors import BadInput, ExitCode, Interrupted, NothingToDo, OvnswapError, Refused, StepFailed, StoppedSafe
from harness.operations.apply import LockedCluster, lock_cluster
from harness.operations.callbacks import Callbacks
from harness.operations.changes import ChangeResult, ResultKind, mark_done, require_health, validate_request
from harness.operations.connection import ClusterRef
from harness.operations.history import describe_run, with_recorded_address
from harness.operations.settings import RunSettings
from harness.procedures.request import PlanRequest
from harness.report.run_outcome import RunOutcome
from harness.runner.rollback import rollback_request
from harness.runner.transient_checks import SETTLE_TIMEOUT


def apply_unattended(
    cluster: ClusterRef, request: PlanRequest, callbacks: Callbacks, settings: RunSettings
) -> ChangeResult:
    """Start, resume or confirm the change ``request``, like ``ovnswap apply --unattended``.

    Errors are raised or returned as in :func:`harness.operations.changes.apply_change`. An error that another attempt
    can overcome never has an exit code that stops the supervisor.
    """
    validate_request(request)
    _require_repeatable(request, settings)
    is_resuming = False
    try:
        with lock_cluster(cluster, settings, callbacks, outwait_holder=True) as locked:
            locked.pause_delayed_rollout()
            _refuse_after_rollback(request, locked.lock.runs)
            record = run_record.unfinished(locked.lock.runs)
            if record is not None and (is_resuming := _is_same_change(record, request)):
                callbacks.on_message(f"resuming: {describe_run(record)}")
            result = _attempt(locked, request, record if is_resuming else None, callbacks)
    except OvnswapError as error:
        if (retryable := _as_retryable(error, is_resuming=is_resuming)) is error:
            raise
        raise retryable from error
    if result.outcome is None or (failure := result.outcome.error) is None:
        return result
    if isinstance(failure, StoppedSafe) and locked.was_stopped_by_signal:
        failure = Interrupted(failure.seen, why=failure.why, todo=failure.todo)
    return replace(result, outcome=replace(result.outcome, error=_as_retryable(failure, is_resuming=is_resuming)))


def _attempt(
    locked: LockedCluster, request: PlanRequest, unfinished: RunRecord | None, callbacks: Callbacks
) -> ChangeResult:
    """Run the remaining steps of the change. If there are none, check that the databases are healthy.

    ``unfinished`` is the record of an earlier, interrupted attempt at the same change, or None.
    """
    if unfinished is None and _was_node_deleted_after_change(locked, request):
        reason = f"an earlier run completed this change, and node {request.node} no longer exists"
    else:
        request = with_recorded_address(request, locked)
        try:
            outcome = locked.run_plan(request, timeout=SETTLE_TIMEOUT if unfinished is not None else 0.0)
        except NothingToDo as done:
            reason = done.seen
        else:
            return ChangeResult(ResultKind.PLAN_RAN, _retry_if_old_node_was_deleted(locked, outcome))
    callbacks.on_message(f"nothing to do: {reason}")
    if unfinished is not None:
        mark_done(locked, unfinished)
    else:
        require_health(locked)
    return ChangeResult(ResultKind.NOTHING_TO_DO)


def _retry_if_old_node_was_deleted(locked: LockedCluster, outcome: RunOutcome) -> RunOutcome:
    """Make the error retryable if a step failed to find the old node. The next attempt uses the recorded address."""
    error, old = outcome.error, outcome.plan.old
    if not isinstance(error, BadInput) or old is None or locked.executor.view().node(old.node) is not None:
        return outcome
    return replace(outcome, error=StepFailed(error.seen, why=error.why, todo="rerun this command to resume"))


def _require_repeatable(request: PlanRequest, settings: RunSettings) -> None:
    """Raise :class:`BadInput` if the command would be unsafe or invalid when it is repeated after an interruption."""
    conflicts = {
        request.verb: request.verb not in MEMBERSHIP_VERBS,
        "a saved plan": request.saved is not None,
        f"--procedure {request.procedure}": request.procedure != ProcedureName.GUARDED,
        "--from-kubernetes": request.from_kubernetes,
        "--require-rehearsal": settings.rehearsal is not None,
        "--dry-run": settings.dry_run,
        "--step": settings.conditions.ask,
    }
    if conflict := next((name for name, is_used in conflicts.items() if is_used), ""):
        raise BadInput(
            f"--unattended cannot be combined with {conflict}",
            why="each attempt must be able to plan the rest of a remove, add or replace from the cluster's state",
            todo="run the command without --unattended",
        )


def _is_same_change(record: RunRecord, request: PlanRequest) -> bool:
    return (record.verb, record.node, record.spare) == (request.verb, request.node, request.spare)


def _was_node_deleted_after_change(locked: LockedCluster, request: PlanRequest) -> bool:
    """Check whether the change is recorded as done and its Node is gone, in which case no plan can be built."""
    done = [record for record in locked.lock.runs if record.state == DONE and _is_same_change(record, request)]
    return bool(done) and not done[-1].is_address_only and locked.executor.view().node(request.node) is None


def _refuse_after_rollback(request: PlanRequest, runs: tuple[RunRecord, ...]) -> None:
    """Raise :class:`Refused` if the latest run is a rollback of this change, which a retry must not override."""
    if not runs or not runs[-1].back or not can_roll_back(runs[-1].verb, runs[-1]):
        return
    original = rollback_request(runs[-1])
    if (original.verb, original.node, original.spare) == (request.verb, request.node, request.spare):
        raise Refused(
            f"an operator rolled this change back: {describe_run(runs[-1])}",
            why="an unattended run does not override a rollback",
            todo="to make the change anyway, run the command without --unattended",
        )


def _as_retryable(error: OvnswapError, *, is_resuming: bool) -> OvnswapError:
    """Convert ``error`` to :class:`StepFailed` if its exit code would wrongly stop the supervisor from retrying.

    This applies to operational failures, such as an unreachable API server. It also applies to a failed preflight check
    while resuming an earlier attempt. The problem may be temporary, and the change must not stay incomplete.
    """
    if error.exit_code is ExitCode.FAILED or (is_resuming and error.exit_code is ExitCode.REFUSED):
        return StepFailed(error.seen, why=error.why, todo=error.todo)
    return error
