"""Read a cluster's run records, and select the run to resume or roll back."""

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from harness.cluster import run_record
from harness.cluster.database_copy import with_backups
from harness.cluster.procedure_names import MEMBERSHIP_VERBS, PlanVerb
from harness.cluster.run_record import ABORTED, NO_EFFECT, RUNNING, RunRecord
from harness.errors import NothingToDo, OvnswapError
from harness.operations import connection
from harness.operations.unfinished_runs import RunState, classify_run, classify_without_plan, with_inferred_address
from harness.procedures.request import PlanRequest
from harness.util.quoting import clean

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor
    from harness.operations.apply import LockedCluster

SCRIPT_COMMAND = "sh plan.sh"
"""The ``command`` value of a run record that was written by an exported shell script (``plan -f plan.sh``)."""


def describe_run(record: RunRecord) -> str:
    """Format a run's request, origin and last step as one line."""
    origin = f", run {record.run_id} by {record.who} on {record.host}, since {record.began}" if record.run_id else ""
    last_step = f", at step {record.step}" if record.step else ""
    return clean(f"{record.description}{origin}{last_step}")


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
            if is_script_running(record):  # The script stops once its record is closed.
                work.lock.save_record(replace(record, state=ABORTED, ended=run_record.utc_now()))
            raise _report_closed_run(record, "was rolled back", why=RunState.REVERSED.value)
        # The latest run needs no plan here. Planning can start helper pods, which would delay an urgent resume.
        if record in latest or classify_run(record, view, work.executor.files) is RunState.OPEN:
            return record
    if runs and (runs[-1].state, runs[-1].effect) == (ABORTED, NO_EFFECT):
        raise _report_closed_run(runs[-1], "is closed", why="it ended before its first change")
    raise NothingToDo("no unfinished run found on this cluster", todo="ovnswap status")


def is_script_running(record: RunRecord) -> bool:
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
    if is_script_running(record):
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
