"""Run a plan on a real cluster: check permissions, take the lock, build the plan and request confirmation.

If ovnswap runs in a pod, it refuses to remove the node of that pod.
"""

import os
import socket
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field, replace
from functools import cache
from typing import TYPE_CHECKING, cast

from harness.cluster import CENTRAL, ClusterView, preflight
from harness.cluster.database_copy import FileInspector, with_backups
from harness.cluster.preflight import OK, REFUSED, Check
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.run_record import DONE, KICKED, NO_EFFECT, STARTED, STOPPED, RunRecord, link_to_change, unfinished
from harness.errors import BadInput, Interrupted, OvnswapError, Refused, StepFailed, StoppedSafe
from harness.executor import LabExecutor, Reply
from harness.operations import connection
from harness.operations.backups.restore_checks import with_comparison
from harness.operations.callbacks import Callbacks, Proposal, ignore
from harness.operations.capabilities import check_capabilities, helper_nodes, helper_pods, stops_central
from harness.operations.connection import ClusterRef
from harness.operations.custom.local_commands import allow_commands
from harness.operations.custom.own_steps import Cleanup, StepRecorder, with_pending_steps
from harness.operations.execution import RunJournal, RunTarget, create_run_record, run
from harness.operations.inspection import add_evidence
from harness.operations.replan import replan, require_rehearsal
from harness.operations.run_progress import EffectRecorder, ProgressRecorder, add_initial_progress
from harness.operations.settings import RunSettings
from harness.operations.stop_control import RunControl, stop_gracefully_on_signals
from harness.operations.verify.ports import add_port_preview
from harness.procedures.custom.own_steps import StepsNotRun
from harness.procedures.diagnosis import blocking_findings, plan_checks
from harness.procedures.diagnosis.conditions import access
from harness.procedures.notes import describe_stopped_monitor
from harness.procedures.plan import Plan
from harness.procedures.planning.assumptions import check_assumptions
from harness.procedures.planning.validation import check_reserved_label
from harness.procedures.request import PlanRequest
from harness.procedures.steps import Kick, Label, PauseRollout, Remove, Scale, SetEnv, SetMinReadySeconds, Step, Unlabel
from harness.report.plan_text import format_ranges
from harness.report.run_outcome import RunOutcome
from harness.runner import Progress
from harness.runner.election_timers import TimerOverride
from harness.runner.executor_wrapper import ExecutorWrapper
from harness.runner.transient_checks import find_restart_backoff, is_refused_temporarily
from harness.runner.write_probe import WriteProbe

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor
    from harness.executors.kube.lease import LeaseLock

_MAX_VIEW_SECONDS = 60.0
"""The time spent on planning after which the cluster is queried again."""
_SAVE_ATTEMPTS = 3

REQUIRED_ROLES = ("observe", "operate", "clean")

NODE_NAME_VARIABLE = "OVNSWAP_NODE_NAME"
"""The environment variable that a pod sets to its ``spec.nodeName`` through the downward API."""


class DryRunFinished(Exception):
    """Ends an operation after its dry run, before any plan is confirmed."""

    def __init__(self, checks: Sequence[Check]) -> None:
        super().__init__("the dry run is finished")
        self.checks = tuple(checks)


@dataclass
class LockedCluster:
    """A cluster whose lock this process holds."""

    executor: KubernetesExecutor
    lock: LeaseLock
    _journal: RunJournal
    _settings: RunSettings
    _callbacks: Callbacks
    _pods: ExitStack = field(default_factory=ExitStack)
    """The cleanup stack that deletes the helper pods, through which a plan accesses the nodes' database files."""

    @property
    def was_stopped_by_signal(self) -> bool:
        """Whether a signal, rather than a stop condition or ``ovnswap abort``, asked the last plan to stop."""
        return self._journal.control is not None and self._journal.control.was_signaled

    @property
    def was_stopped_on_request(self) -> bool:
        """Whether a signal, a stop condition or an operator stopped the last plan, as opposed to ``should_stop``."""
        return self._journal.control is not None and self._journal.control.has_stopped_on_request

    def has_unfinished_run(self, request: PlanRequest) -> bool:
        """Return whether the cluster records an unfinished run of the same change with the same procedure."""
        if (record := unfinished(self.lock.runs)) is None:
            return False
        return record.description == request.description and request.procedure in (record.procedure, record.steps_from)

    def pause_delayed_rollout(self) -> None:
        """Pause a rollout that a killed run has left delayed by ``minReadySeconds``.

        Call this first, because any later check can refuse.
        """
        if not self._settings.dry_run and self.executor.pause_delayed_rollout():
            self._callbacks.on_message(f"paused the rollout of {CENTRAL}, which an interrupted run had left resumed")

    def restore_election_timers(self) -> None:
        """Restore the timers that a killed run has left raised. A plan does that itself when it ends."""
        if not self._settings.dry_run:
            timers = TimerOverride(ExecutorWrapper(cast(LabExecutor, self.executor)), self._callbacks.on_message)
            timers.adopt(self.executor.view())
            timers.restore()

    def warn_about_stopped_monitor(self, view: ClusterView, record: RunRecord) -> None:
        """Report how to start kube-ovn-monitor, if the run ``record`` is a repair that leaves it stopped."""
        if note := describe_stopped_monitor(view, record):
            self._callbacks.on_message(note)

    def run_plan(
        self,
        request: PlanRequest,
        saved_plan: Plan | None = None,
        should_stop: Callable[[ClusterView, Plan], bool] | None = None,
        until: str = "",
        timeout: float = 0.0,
        back: bool = False,
    ) -> RunOutcome:
        """Build the plan for ``request``, have the operator confirm it, and run it.

        Raises :class:`DryRunFinished` in a dry run.

        Args:
            saved_plan: A plan that the new plan must match.
            should_stop: A callback that decides before each step whether to stop.
            until: A human-readable description of the condition that ``should_stop`` checks.
            timeout: Seconds to wait for preflight checks that fail temporarily, as during an election. It is set when
                continuing an interrupted run.
            back: Whether to record the run as a rollback.
        """
        from harness.executors.kube import ovsdb_commands, pod_exec

        executor, settings, journal = self.executor, self._settings, self._journal
        notify = self._callbacks.on_message
        _check_stall_limit(settings, request)
        skips_probe = settings.no_writes or request.verb == PlanVerb.RESTORE
        has_started = bool(timeout or until or back) or self.has_unfinished_run(request)
        request = with_pending_steps(with_comparison(request, executor), self.lock.runs, ignore if back else notify)
        has_started |= request.pending is not None
        with executor.directories.share_pods():
            view, plan, control, nodes = self._plan_and_confirm(request, saved_plan, timeout, until, has_started)
            self._pods.enter_context(helper_pods(executor, plan, nodes, notify))
        journal.control, control.is_continuation = control, has_started
        if should_stop is not None:
            control.custom_stop_condition = lambda now: until if should_stop(now, plan) else ""
        record = replace(
            create_run_record(settings, plan, view), back=back, effect=_select_initial_effect(has_started=has_started)
        )
        record = link_to_change(record, unfinished(self.lock.runs))
        record = add_initial_progress(record, plan, view, is_resumed=request.is_resumed)
        own_steps = StepRecorder(record, plan, view, request.pending, self._save_pending_steps, lambda: control.view)
        record = own_steps.update(record)
        self._describe_run_in_journal(record, plan)
        earlier_runs = self.lock.runs
        if not plan.refusals:
            self.lock.save_record(record)

        def run_in(pod: str, command: Sequence[str], seconds: float) -> Reply:
            container = pod_exec.ContainerRef(executor.installation.namespace, pod, executor.installation.container)
            return ovsdb_commands.to_reply(pod_exec.run(executor.api, container, command, seconds))

        with stop_gracefully_on_signals(control):
            reporter = self._callbacks.reporter(plan, control, view, journal.path)
            writes = WriteProbe(cast(LabExecutor, executor), self.lock.run_id, run_in, self.lock.check)
            inner = cast(LabExecutor, executor) if skips_probe else writes
            effects = EffectRecorder(inner, plan, record.effect, self._save_effect)
            progress = ProgressRecorder(effects, record, self._save_progress)

            def watch(event: Progress) -> None:
                effects.watch(event)
                progress.watch(event)
                own_steps.watch(event)

            target = RunTarget(progress, "kube", connection.describe_cluster(executor), self.lock, watch)
            try:
                outcome = run(target, plan, journal, reporter, settings.pace, control)
            finally:
                for command in writes.remove_key():
                    notify(f"note: failed to remove the write probe's key, which is harmless; to remove it: {command}")
        has_effect = executor.api.has_sent_change or own_steps.has_run_command or outcome.error is None
        last_view = (outcome.recorder.view if outcome.recorder is not None else None) or view
        outcome = replace(outcome, error=progress.conclude(outcome.error, last_view))
        self.warn_about_stopped_monitor(last_view, record)
        if not has_effect:  # The run changed nothing, so restore the records of the earlier runs.
            self.lock.save_runs(earlier_runs)
            return outcome
        checked = replace(outcome, error=outcome.error or own_steps.check_end(last_view))
        checked = self._record_end(own_steps.update(progress.record), checked)
        return outcome if back else checked  # The caller of a rollback runs the cleanup steps that are still pending.

    def _describe_run_in_journal(self, record: RunRecord, plan: Plan) -> None:
        """Set the fields of the journal's ``run`` event."""
        fields = {**record.as_dict(), "cluster": self.executor.installation.uid, "plan": plan.as_dict()}
        if self._settings.accepted:
            fields["accepted"] = [str(item) for item in self._settings.accepted]
        self._journal.run_fields = fields

    def _record_end(self, record: RunRecord, outcome: RunOutcome) -> RunOutcome:
        """Store the final record. If ``ovnswap abort`` has stopped the run, also run the plan's cleanup steps."""
        self.lock.save_record(record := _final_record(record, outcome))
        if isinstance(outcome.error, StoppedSafe) and self.lock.stop_requested_by:
            try:
                Cleanup(self, record, outcome.plan).run()
            except StepFailed as error:
                return replace(outcome, error=error)
        return outcome

    def run_cleanup(self, plan: Plan) -> Iterator[tuple[Step, str]]:
        """Run the commands of ``plan``, to which the operator has consented. Yield each failed one with its error."""
        notify = self._callbacks.on_message
        allow_commands(self.executor, plan, notify, has_consent=True, has_started=True)
        for step in plan.steps:
            notify(f"cleanup: {step.title}")
            self._journal.record("cleanup", step=step.as_dict())
            try:
                reply = step.act(self.executor, self.executor.view())
            except StepFailed as error:
                self._journal.record("cleanup-failed", seen=error.seen)
                yield step, error.seen
            else:
                notify(f"cleanup: {step.title}: {reply.text if reply and reply.text else 'done'}")

    def _save_pending_steps(self, record: RunRecord) -> None:
        """Store the pending steps. If the Lease is not updated, a resumed run only repeats a step."""
        progress = {"pending_steps": record.pending_steps, "checkpoint": record.checkpoint, "backups": record.backups}
        self._journal.record("progress", progress=progress)
        self.lock.save_record(record)

    def _save_effect(self, effect: str) -> None:
        """Store the run's effect. Raise :class:`StepFailed` if the Lease does not show the start of a change."""
        record = replace(next(run for run in self.lock.runs if run.run_id == self.lock.run_id), effect=effect)
        self._journal.record("progress", progress={"effect": effect})
        if effect == KICKED:  # The run stays open without this value, so do not stop it between two kicks.
            self.lock.save_record(record)
        else:
            why = "without it, an interrupted run could not be resumed"
            self._save_durably(record, lambda stored: stored.effect in (effect, STARTED, KICKED), why)

    def _save_progress(self, record: RunRecord) -> None:
        """Store ``record`` in the journal and the Lease. Raise :class:`StepFailed` if the Lease is not updated."""
        self._journal.record("progress", progress=record.progress)
        if record.effect == NO_EFFECT:  # Progress is saved just before a change, and must never be in a closed record.
            record = replace(record, effect=STARTED)
        why = "without it, a resumed run could replace the data twice"
        self._save_durably(record, lambda stored: stored.progress == record.progress, why)

    def _save_durably(self, record: RunRecord, is_current: Callable[[RunRecord], bool], why: str) -> None:
        """Write ``record`` until the Lease has a version that ``is_current`` accepts, or raise :class:`StepFailed`."""
        for _ in range(_SAVE_ATTEMPTS):
            self.lock.save_record(record)
            stored = connection.read_lock(self.executor)[1]
            if any(run.run_id == record.run_id and is_current(run) for run in stored):
                return
            self.lock.check()
        raise StepFailed("failed to record the progress in the Lease", why=why, todo="rerun this command")

    def _plan_and_confirm(
        self, request: PlanRequest, saved_plan: Plan | None, timeout: float, until: str, has_started: bool
    ) -> tuple[ClusterView, Plan, RunControl, list[str]]:
        """Build the plan and request confirmation.

        After an interrupted run, the rollout may continue to delete pods while the operator reads the plan. If
        ``timeout`` is set, the plan is therefore rebuilt after confirmation, and confirmed again if it has changed.
        """
        from harness.executors.kube.kubeconfig import IN_CLUSTER

        callbacks, notify = self._callbacks, self._callbacks.on_message
        while True:
            view, plan, files = self._plan_with_retries(request, saved_plan, timeout, has_started)
            check_own_node(plan, find_own_node(in_cluster=self.executor.api.connection.context == IN_CLUSTER))
            if self._settings.rehearsal is not None:
                require_rehearsal(plan, self._settings.rehearsal, read=callbacks.read_receipt)
            check_release(plan.reviewed or plan, view)
            has_consent = self._has_consent(request)
            allow_commands(self.executor, plan, notify, has_consent=has_consent, has_started=has_started)
            # Test in advance that exec and helper pods work. Skip this when continuing an earlier run, because a
            # partially applied change should get as far as it can. A plan that stops ovn-central is always tested.
            is_probed = not plan.refusals and (stops_central(plan) or not (timeout or until))
            probes = check_capabilities(self.executor, plan, view, files) if is_probed else []
            if self._settings.dry_run:
                raise DryRunFinished([*plan.refusals, *probes, *dry_run_patches(self.executor, plan)])
            plan = replace(plan, checks=(*plan.checks, *(check for check in probes if check.verdict == REFUSED)))
            plan = add_port_preview(plan, view, self.executor)
            control = RunControl(plan, self._settings.conditions, notify, callbacks.confirm_step)
            self._confirm(plan, until, is_continued=bool(timeout))
            if (
                not timeout
                or plan.refusals
                or self._plan_with_retries(request, saved_plan, timeout, has_started)[1].digest == plan.digest
            ):
                return view, plan, control, helper_nodes(plan, view, files) if is_probed and not plan.refusals else []
            notify("the cluster changed while waiting for confirmation, so the plan is being rebuilt")

    def _confirm(self, plan: Plan, until: str, *, is_continued: bool) -> None:
        """Show ``plan``, and raise :class:`Interrupted` if the operator declines it."""
        # The remaining steps fix the drift that an interrupted run left, so do not warn about it.
        shown = [check for check in plan.checks if not is_continued or check.id != "DRIFT"]
        if plan.reviewed is not None:
            self._callbacks.on_message(
                f"continuing the reviewed plan (digest {plan.digest}) with steps {format_ranges(plan.step_numbers)}"
            )
        is_confirmed = self._callbacks.confirm(Proposal(replace(plan, checks=tuple(shown)), self.executor, until))
        # A plan that failed its preflight checks is still passed to the runner, which rejects it with the reasons.
        if not is_confirmed and not plan.refusals:
            raise Interrupted("not confirmed", why="nothing was changed", todo="rerun the command to try again")

    def _has_consent(self, request: PlanRequest) -> bool:
        """Return whether the plan may have commands. An operator who names a function already runs its code."""
        return request.function is not None or self._settings.allow_commands or self._settings.dry_run

    def _wait_for_known_state(self, request: PlanRequest, deadline: float) -> ClusterView:
        """Return a cluster view once the servers can be queried, or at ``deadline``. Exec can fail during restarts."""
        view = self.executor.view()
        if (unknown := access.unknown_state(view, request.gone)) is not None and self.executor.now() < deadline:
            self._callbacks.on_message(
                f"waiting up to {deadline - self.executor.now():.0f} s: {unknown.seen} ({unknown.why})"
            )
        while access.unknown_state(view, request.gone) is not None and self.executor.now() < deadline:
            self.executor.sleep(2.0)
            view = self.executor.view()
        return view

    def _plan_with_retries(
        self, request: PlanRequest, saved_plan: Plan | None, timeout: float, has_started: bool
    ) -> tuple[ClusterView, Plan, FileInspector]:
        deadline, has_notified = self.executor.now() + timeout, False
        while True:
            files = cache(self.executor.files)
            # The LAST-COPY check fails if a file is ahead of the leader. Files are read after the leader's status, so
            # new writes can cause a false failure. Plan a second time in that case, and also if the view is old. A
            # helper pod times out on a node that has just failed, and the view then still shows that node as Ready.
            for _ in range(2):
                view = self.executor.verify_files(self._wait_for_known_state(request, deadline))
                viewed_at = self.executor.now()
                view = add_evidence(self.executor, view, has_started=has_started, accepted=self._settings.accepted)
                view = with_backups(view, self.lock.runs)
                uid, pace = self.executor.installation.uid, self._settings.pace
                max_stall = self._settings.conditions.accepted_stall
                plan = replan(
                    request, saved_plan, view, files, uid, pace=pace, max_stall=max_stall, has_started=has_started
                )
                is_current = self.executor.now() - viewed_at < _MAX_VIEW_SECONDS
                if is_current and all(check.id != "LAST-COPY" for check in plan.refusals):
                    break
            backoff = find_restart_backoff(plan, view) if timeout else 0.0
            if not is_refused_temporarily(plan, view) or self.executor.now() >= deadline + backoff:
                return view, plan, files
            if not has_notified:
                self._callbacks.on_message(f"waiting up to {timeout + backoff:.0f} s: {plan.refusals[0].seen}")
            has_notified = True
            self.executor.sleep(2.0)


def _select_initial_effect(*, has_started: bool) -> str:
    """Return the effect of a new record. A run that continues a change is open, even before it changes anything."""
    return STARTED if has_started else NO_EFFECT


def _check_stall_limit(settings: RunSettings, request: PlanRequest) -> None:
    """Raise :class:`BadInput` if ``--max-stall`` is set for a run without a write probe."""
    if settings.conditions.stall and settings.no_writes:
        raise BadInput(
            "--max-stall and --no-write-probe cannot be combined",
            why="the probe measures the stalls",
            todo="remove one of them",
        )
    if settings.conditions.stall and request.verb == PlanVerb.RESTORE:
        raise BadInput(
            "--max-stall is not supported with restore",
            why="the restore would overwrite the probe's writes",
            todo="remove the option",
        )


@contextmanager
def lock_cluster(
    cluster: ClusterRef, settings: RunSettings, callbacks: Callbacks, *, outwait_holder: bool = False
) -> Iterator[LockedCluster]:
    """Open the journal, connect to the cluster, check permissions, and hold the lock until the block ends.

    With ``outwait_holder``, wait for one lease duration if the lock is held, and take it over unless it is renewed.
    """
    settings, notify = settings.with_run_id(), callbacks.on_message
    path = settings.journal_path
    with (
        closing(RunJournal(path, notify)) as journal,
        cluster.connect(backups=settings.backups or path.parent / "backups", changes=True) as executor,
        ExitStack() as pods,
    ):
        notify(f"on: {connection.describe_cluster(executor)}")
        lock = acquire_lock(executor, settings.run_id, notify, outwait_holder=outwait_holder)
        executor.accepted = settings.accepted
        if not settings.dry_run:
            executor.directories.delete_abandoned_pods()
        yield LockedCluster(executor, lock, journal, settings, callbacks, pods)
    notify(f"journal: {path}")


def acquire_lock(
    executor: KubernetesExecutor, run_id: str, notify: Callable[[str], None] = ignore, *, outwait_holder: bool = False
) -> LeaseLock:
    """Check every permission that a run can need, and take the lock.

    Raises :class:`Refused` with the missing permissions, or :class:`Locked` with the holder of the lock.
    """
    executor.api.notify = notify
    executor.require(*REQUIRED_ROLES)
    previous_holder = executor.acquire(run_id, outwait_holder=outwait_holder)
    notify(f"lock: acquired by this run ({run_id})")
    if previous_holder is not None:
        notify(
            f"lock: taken over from {previous_holder.describe()}; "
            "any changes from that run are detected from the cluster's state"
        )
    assert executor.lock is not None, "acquire() sets the lock"
    return executor.lock


def check_release(plan: Plan, view: ClusterView) -> None:
    """Raise :class:`Refused` if ``plan`` is unsafe for this real cluster, even if it has no preflight checks.

    Kube-OVN's documented procedure has no checks of its own. Such a plan is refused if ``ovnswap status`` would report
    a blocking problem, other than on the nodes being changed. Any plan is refused in these cases:

    - It kicks a member before updating NODE_IPS, on a Kube-OVN release that then deletes the database.
    - It removes a node label that the platform would restore.
    - The cluster does not meet one of its assumptions.
    """
    target_addresses = [target.address for target in (plan.old, plan.new) if target is not None]
    # Exempt a recovery, because its purpose is to fix the problems that block other plans.
    unchecked = not plan.checks and plan.verb != PlanVerb.RECOVER
    for finding in blocking_findings(view, target_addresses) if unchecked else ():
        check = finding.check
        raise Refused(f"{check.id}: {check.seen}", why=check.why, todo=check.one_line_fix)
    kicks = [number for number, step in enumerate(plan.steps) if isinstance(step, Kick | Remove)]
    node_ips_updates = [
        number
        for number, step in enumerate(plan.steps)
        if isinstance(step, SetEnv) and (step.workload, step.variable) == (CENTRAL, "NODE_IPS")
    ]
    kick_first = bool(kicks) and (not node_ips_updates or kicks[0] < node_ips_updates[0])
    for check in (
        *plan_checks.check_version(view, kick_first),
        *check_reserved_label(view, plan),
        *check_assumptions(view, plan),
    ):
        if check.verdict == preflight.REFUSED:
            raise Refused(f"{check.id}: {check.seen}", why=check.why, todo=check.todo)


def _final_record(record: RunRecord, outcome: RunOutcome) -> RunRecord:
    done, last = outcome.error is None, outcome.steps[-1] if outcome.steps else None
    between_changes = isinstance(outcome.error, Interrupted) and not outcome.error.why
    return replace(
        record,
        state=(DONE if done else STOPPED) if record.is_open else record.state,
        ended=outcome.ended,
        pending_steps=() if done else record.pending_steps,
        checkpoint="" if done else record.checkpoint,
        step=f"{outcome.plan.format_position(last.number)} {last.title}" if last is not None else "",
        safe=done or isinstance(outcome.error, StoppedSafe | StepsNotRun) or between_changes,
        stop_reason="" if outcome.error is None else outcome.error.seen,
        backups=tuple(
            line.reply for line in outcome.steps if line.step == "Backup" and line.outcome == "done" and line.reply
        ),
    )


# -- --dry-run=server -------------------------------------------------------------------------------------------------
DRY_RUN_STEPS = (Label, Unlabel, Scale, SetEnv, SetMinReadySeconds, PauseRollout)
"""The steps that consist of one patch. Other steps delete pods or call ovsdb-server, and are not dry-run."""


def dry_run_patches(executor: KubernetesExecutor, plan: Plan) -> list[Check]:
    """Send the plan's patches as server-side dry runs, and return one check result for each step that was tried.

    The API server enforces admission control, quotas and RBAC.
    """
    checks = []
    with executor.dry_run():
        for number, step in zip(plan.step_numbers, plan.steps, strict=True):
            if type(step) not in DRY_RUN_STEPS:
                continue
            try:
                step.act(executor, executor.view())
            except OvnswapError as error:
                checks.append(Check(f"STEP {number}", REFUSED, f"{step.title}: {error.seen}", error.why, error.todo))
            else:
                checks.append(Check(f"STEP {number}", OK, f"{step.title}: accepted by the API server (dry run)"))
    return checks


def find_own_node(*, in_cluster: bool) -> str:
    """Return the name of the node on which this pod runs, or "" if ovnswap does not run in a pod.

    Without :data:`NODE_NAME_VARIABLE`, a pod that uses its service account (``in_cluster``) falls back to its host
    name. On the host network, that is usually the node's name, which the kubelet converts to lowercase.
    """
    return os.environ.get(NODE_NAME_VARIABLE) or (socket.gethostname().lower() if in_cluster else "")


def check_own_node(plan: Plan, own_node: str) -> None:
    """Raise :class:`Refused` if ``plan`` removes or replaces ``own_node``."""
    if plan.verb in (PlanVerb.REMOVE, PlanVerb.REPLACE) and plan.old is not None and plan.old.node == own_node:
        raise Refused(
            f"this pod runs on {own_node}, which the plan removes",
            why="draining or deleting that node would kill the run, and could destroy its backups",
            todo=f"exclude {own_node} with node affinity, then create the pod again",
        )
