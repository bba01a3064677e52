"""Record in the cluster how far a run has got.

The record shows whether a killed run must be resumed. It also keeps a restore or recovery from replacing the data
twice.
"""

from collections.abc import Callable
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView
from harness.cluster.backups.restore_records import (
    UNKNOWN,
    InstalledCluster,
    find_unfinished_restore,
    has_changed_cluster,
)
from harness.cluster.procedure_names import MEMBERSHIP_VERBS, PlanVerb
from harness.cluster.run_record import ABORTED, KICKED, NO_EFFECT, OFFLINE, ONLINE, PREPARED, STARTED, RunRecord
from harness.errors import Inconclusive, OvnswapError, Refused, StepFailed
from harness.executor import LabExecutor
from harness.procedures.plan import Plan
from harness.procedures.steps import ClearFiles, Remove, RestoreBackup, RunCommand, StageBackup, Step
from harness.runner import Progress
from harness.runner.executor_wrapper import ExecutorCall, ExecutorWrapper
from harness.util.quoting import quote_path

REBUILD_VERBS = (PlanVerb.RESTORE, PlanVerb.RECOVER)


class EffectRecorder(ExecutorWrapper):
    """An executor that calls ``save`` with the run's new effect before its first change, and after the old node's kick.

    Before the first change, ``save`` must store the effect durably, or raise an error, which prevents the change.
    """

    def __init__(self, inner: LabExecutor, plan: Plan, effect: str, save: Callable[[str], None]) -> None:
        super().__init__(inner)
        self._plan = plan
        self._effect = effect
        self._save = save
        self._is_preparing_new_node = False

    def perform[T](self, action: ExecutorCall[T]) -> T:
        if not self._is_preparing_new_node:
            self._record_start()
        elif self._effect == NO_EFFECT:
            self._record(PREPARED)
        return super().perform(action)

    def watch(self, progress: Progress) -> None:
        """Record the effects that the calls of the executor do not show."""
        step, old = progress.step, self._plan.old
        # Renaming leftover files on a node that is not a member leaves nothing to finish or to roll back.
        self._is_preparing_new_node = isinstance(step, ClearFiles) and self._plan.verb in MEMBERSHIP_VERBS
        if progress.kind == "started" and isinstance(step, RunCommand):
            self._record_start()
        is_old_node_kicked = isinstance(step, Remove) and old is not None and step.address == old.address
        if progress.kind == "done" and is_old_node_kicked and self._effect != KICKED:
            self._record(KICKED)

    def _record_start(self) -> None:
        if self._effect in (NO_EFFECT, PREPARED):
            self._record(STARTED)

    def _record(self, effect: str) -> None:
        self._save(effect)
        self._effect = effect


def add_initial_progress(record: RunRecord, plan: Plan, view: ClusterView, *, is_resumed: bool) -> RunRecord:
    """Return ``record`` with the backup that ``plan`` restores, or with the progress of the run that it continues."""
    for step in plan.steps:
        if isinstance(step, RestoreBackup | StageBackup):
            method = OFFLINE if isinstance(step, StageBackup) else ONLINE
            old_cluster_id = view.cluster_id(step.database) or ""
            if (leader := view.leader(step.database)) is not None:
                record = replace(record, old_log_index=leader[1].log_end - 1)
            return replace(record, backup_digest=step.digest, method=method, old_cluster_id=old_cluster_id)
    earlier = find_unfinished_restore(view) or view.unfinished_run
    if earlier is None or plan.verb not in REBUILD_VERBS:
        return record
    if is_resumed or plan.verb == PlanVerb.RESTORE:
        return record.with_progress_of(earlier)
    # A new recovery may keep another cluster, but it inherits the duty to update the clients.
    return replace(record, unconfirmed=earlier.replaced_databases)


class ProgressRecorder(ExecutorWrapper):
    """An executor that updates ``record`` before each call that replaces data, and after the step has succeeded.

    ``save`` must store the record durably, or raise an error, which prevents the call.
    """

    def __init__(self, inner: LabExecutor, record: RunRecord, save: Callable[[RunRecord], None]) -> None:
        super().__init__(inner)
        self.record = record
        self._save = save
        self._step: Step | None = None
        self._has_scaled = False

    def perform[T](self, action: ExecutorCall[T]) -> T:
        record, method = self.record, action.method_name
        if method == "set_aside" and record.verb == PlanVerb.RESTORE:
            self._update(replace(record, has_changed_files=True))
        elif method in ("found_cluster", "restore", "restore_rows"):
            databases = dict.fromkeys((*record.unconfirmed, str(action.arguments[0])))
            self._update(replace(record, unconfirmed=tuple(databases)))
        elif method == "scale" and action.arguments[0] == CENTRAL:
            # Both directions count, because a run only scales down if the servers have been running.
            self._update(replace(record, has_restarted=bool(record.replaced_databases)))
            self._has_scaled = True
        return super().perform(action)

    def watch(self, progress: Progress) -> None:
        """Record the result of a step that has replaced a database."""
        self._step = step = progress.step
        if progress.kind != "done":
            return
        if progress.reply is not None and (installed := progress.reply.installed) is not None:
            self.record = self.record.with_installed_cluster(installed.database.value, installed.cluster_id)
        elif isinstance(step, RestoreBackup):
            self.record = self.record.with_installed_cluster(step.database.value, self.record.old_cluster_id)
        else:
            return
        self._save(self.record)

    def _update(self, record: RunRecord) -> None:
        if record != self.record and record.verb in REBUILD_VERBS:
            self._save(record)
            self.record = record

    def conclude(self, error: OvnswapError | None, view: ClusterView) -> OvnswapError | None:
        """Return the error of the ended run, and mark its record as aborted if a ``resume`` would have no purpose.

        ``view`` is the last view of the run.
        """
        if isinstance(self._step, RestoreBackup) and isinstance(error, Refused | StepFailed):
            self.record = replace(self.record, unconfirmed=())  # The step raises these only if no row has changed.
        if error is None:
            error = _check_result(self.record, view)
            is_aborted = error is not None
        else:
            has_changed = self._has_scaled or has_changed_cluster(self.record, view)
            is_aborted = self.record.verb == PlanVerb.RESTORE and not has_changed
        if is_aborted:
            self.record = replace(self.record, state=ABORTED)
        return error


def _check_result(record: RunRecord, view: ClusterView) -> OvnswapError | None:
    """Return an error unless the servers are known to have the data that the finished run ``record`` installed."""
    if record.unconfirmed and record.method in (ONLINE, UNKNOWN):
        return Inconclusive(
            f"it is unknown whether the interrupted run restored {record.spare}",
            why="the backup was not written again, because that would discard newer writes; the run is now closed",
            todo=f"check which rows still differ: ovnswap plan restore {quote_path(record.node)}",
        )
    for database in DATABASES:
        cluster = record.find_installed_cluster(database.value)
        if cluster in ("", UNKNOWN) or database.value in record.unconfirmed:
            continue
        if problem := InstalledCluster(database, cluster).describe_mismatch(view):
            why = "the servers do not have the data of this run, which is now closed"
            return StepFailed(problem, why=why, todo="list the copies of the data: ovnswap status -v")
    return None
