"""Run a plan on an executor. For each step: query the cluster, act, wait for completion and write to the journal.

Every decision is based on the cluster's current state. A step that is already satisfied is skipped. If a precondition
does not hold, the runner waits for it and then fails. A run that was killed at any point can therefore be resumed by
rebuilding the plan and running it.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Protocol

from harness.cluster import CENTRAL, DATABASES, ClusterView, rollout_order, rollouts
from harness.cluster.backups.restore_records import InstalledCluster
from harness.cluster.preflight import Advice
from harness.cluster.problems import HealthProblem, Symptom, find_unlabeled_member
from harness.cluster.procedure_names import MEMBERSHIP_VERBS, PlanVerb, ProcedureName
from harness.cluster.raft_status import KICK_ACCEPTED_PREFIXES
from harness.cluster.sizes import extend_timeout
from harness.errors import Inconclusive, Interrupted, OvnswapError, Refused, StepFailed, StoppedSafe, WaitTimeout
from harness.executor import Executor, Reply
from harness.procedures.advice.search import RemedyFinder
from harness.procedures.custom.delayed_stops import find_delayed_stops
from harness.procedures.diagnosis import blocking_findings, findings
from harness.procedures.plan import Plan, find_members_unknown_to_clients, is_python_procedure, is_run_as_written
from harness.procedures.rules.base import Problem
from harness.procedures.safe_points import find_list_hazard
from harness.procedures.steps import Backup, ConfirmEnd, Kick, PauseRollout, Remove, ResumeRollout, RolloutStatus, Step
from harness.procedures.steps.command import CommandFailed, RunCommand
from harness.procedures.steps.leadership import transfer_leadership_away
from harness.procedures.steps.rollout_control import pause_rollout
from harness.procedures.steps.transfer import is_between_kicks
from harness.procedures.steps.waits import POLL_INTERVAL, receive_wait_reasons, sleep_for, waiting_for
from harness.procedures.steps.warnings import receive_warnings
from harness.runner.bootstrap_snapshots import compact_bootstrap_snapshots
from harness.runner.election_timers import TimerOverride
from harness.runner.guards import ClientPortGuard, LockGuard, RebuildGuard, SuspensionGuard
from harness.runner.journal import Journal
from harness.runner.resumed_rollout import ResumedRolloutGuard
from harness.runner.start_guard import StartGuard, end_stall_before_stop
from harness.runner.unlisted_leader import RevertGuard, is_stalled_by_lists
from harness.runner.unplanned_stops import RestartWatcher

PRECONDITION_TIMEOUT = 90.0
"""The timeout for a precondition, in seconds on the executor's clock. It allows for elections and readiness probes."""

SPLIT_BRAIN_TIMEOUT = 60.0
"""The seconds on the executor's clock for which a step keeps waiting after a second Raft cluster has appeared.

The step then fails, because clients write to both clusters in the meantime.
"""

REVERT_SETTLE_TIME = 10.0
"""The seconds for which a stopping run waits for Kubernetes to act on a revert, such as by deleting the leader."""

MAX_ATTEMPTS = 3
"""The maximum number of attempts for a repeatable step. The cluster is polled before each retry."""


@dataclass(frozen=True, slots=True)
class StepOutcome:
    """The result of one step. ``outcome`` is done, skipped or failed. Times are seconds on the executor's clock."""

    number: int
    step: Step
    outcome: str
    started: float
    ended: float
    reply: str = ""
    installed: InstalledCluster | None = None
    """The Raft cluster that the step has bootstrapped, if any."""


DEFAULT_RESUME_ADVICE = "run `ovnswap status`, fix the problems it reports, then rerun this command to resume"
"""The default advice for an incomplete run, used if the step has no specific advice."""


@dataclass(frozen=True, slots=True)
class RunResult:
    """A finished run: every step with its outcome, in order."""

    plan: Plan
    outcomes: tuple[StepOutcome, ...]
    started: float
    ended: float

    @property
    def kicks(self) -> int:
        """The number of kicks that servers accepted. If it is 0 after a replacement, no member was removed."""
        removals = [o for o in self.outcomes if o.outcome == "done" and isinstance(o.step, Kick | Remove)]
        return sum(not outcome.reply or outcome.reply.startswith(KICK_ACCEPTED_PREFIXES) for outcome in removals)


@dataclass(frozen=True, slots=True)
class Progress:
    """An event for observers: ``kind`` is started, waiting, acting, restarted, note, done, skipped or failed.

    A ``waiting`` event reports each new reason why the step cannot start or is not complete. An ``acting`` event
    replaces that reason. Its ``text`` is the condition that the step's action or a guard waits for, or "" if nothing is
    waiting. It can also follow the end of its step, because the guards run between steps and before the run ends.
    Only the callback ``watch_action`` gets these events, because ``watch`` may assume that no action is under way.

    A ``restarted`` event reports an ovn-central pod that restarted during the step. Its ``text`` is a heading followed
    by the last lines of the pod's log. A ``note`` reports a change that is not a step, such as a longer election timer.
    It also reports a warning, such as a check that could not run.
    """

    kind: str
    number: int
    total: int
    step: Step
    at: float
    text: str = ""
    symptom: Symptom | None = None
    """The symptom of the problem that a ``waiting`` event reports, if it has one."""
    reply: Reply | None = None
    """The reply of the step's action, in a ``done`` event."""
    label: str = ""
    """The step's place in the reviewed plan, such as ``12/37``, if this run has only the rest of that plan."""


type ProgressCallback = Callable[[Progress], None]


class StopControl(Protocol):
    """Decides between steps whether a run continues."""

    def before(self, number: int, view: ClusterView) -> str:
        """Return the reason to stop before step ``number``, or "" to continue. ``view`` is the current cluster state.

        Raise an error if the run must stop even though it is not at a safe point.
        """

    def before_first_change(self, view: ClusterView, *, is_ready: bool) -> str:
        """Return the reason to stop a step that has started but has not changed anything yet, or "" to continue.

        If ``is_ready``, the step acts next.
        """
        return ""


class _StoppedBeforeChange(Exception):
    """Carries the ``error`` of a requested stop past the handlers that would record the step as failed."""

    def __init__(self, error: OvnswapError) -> None:
        self.error = error


@dataclass(frozen=True, slots=True)
class _DelayedStop:
    """The ``error`` of a user's step, which the run raises at the safe point after step ``number``."""

    error: OvnswapError
    number: int


@dataclass(frozen=True, slots=True)
class Pace:
    """A simulated operator's speed. ``between`` is the pause between two steps, in seconds on the executor's clock."""

    between: float = 0.0


def is_change(step: Step) -> bool:
    """Check whether ``step`` can change anything. The effect of a user's command is unknown, so it always counts."""
    return isinstance(step, RunCommand) or not step.read_only


def _is_paused_or_delayed(view: ClusterView) -> bool:
    central = view.workload(CENTRAL)
    return central is not None and central.paused


class Runner:
    """Runs one plan once."""

    def __init__(
        self,
        executor: Executor,
        plan: Plan,
        *,
        journal: Journal | None = None,
        watch: ProgressCallback | None = None,
        pace: Pace = Pace(),
        control: StopControl | None = None,
        watch_action: ProgressCallback | None = None,
    ) -> None:
        # Runbooks and the documented procedure get no leadership transfers, so that a rehearsal reveals their defects.
        protected = not is_run_as_written(plan.procedure)
        self._suspension_guard = SuspensionGuard()
        self._revert_guard = RevertGuard()
        self._executor = StartGuard(
            executor,
            self._on_poll,
            enabled=protected,
            avoids_bootstrap=plan.verb in MEMBERSHIP_VERBS,
            on_wait=self._on_action_wait,
            on_view=self._observe,
        )
        self._watched: tuple[int, Step, RestartWatcher] | None = None
        self._wait_reason = ""
        self._wait_symptom: Symptom | None = None
        """The reason in the latest progress event of the current step."""
        self._plan = plan
        self._journal = journal
        self._watch = watch
        self._watch_action = watch_action
        self._pace = pace
        self._control = control
        self._outcomes: list[StepOutcome] = []
        self._first_view: ClusterView | None = None
        self._number = 0
        """The number of the latest step that has started."""
        self._has_acted = False
        self._error: Exception | None = None
        """The error that has ended the steps, if any."""
        self._delayed_stop: _DelayedStop | None = None
        self._is_disturbed = False
        """Whether a guard has found that the plan's next steps are no longer safe."""
        self._database_size = 0
        self._step_in_progress: Step | None = None
        changes_members = plan.verb in MEMBERSHIP_VERBS or plan.verb == PlanVerb.REPAIR
        self._is_guarded_change = protected and changes_members and plan.procedure != ProcedureName.GUIDED
        self._cluster_ids: set[str | None] = set()
        self._initial_pause: Step | None = None
        self._timers = TimerOverride(self._executor, self._report_timer)
        self._rebuild_guard = RebuildGuard(self._executor)
        self._warnings: set[tuple[int, str]] = set()
        self._checks_ports = protected and plan.verb in MEMBERSHIP_VERBS
        self._port_guard = ClientPortGuard(self._executor, plan)
        self._lock_guard = LockGuard(executor)
        self._rollout_guard = ResumedRolloutGuard(executor)

    @property
    def _has_changed_cluster(self) -> bool:
        return self._has_acted or self._executor.transfers > 0

    @property
    def _can_protect_writes(self) -> bool:
        """Whether the guards may act for the clients. A run that reports "nothing was changed" must not act."""
        return self._is_guarded_change and self._has_changed_cluster

    def _observe(self, view: ClusterView) -> None:
        self._first_view = self._first_view or view
        self._suspension_guard.observe(view)
        self._revert_guard.observe(view)

    def _on_poll(self, view: ClusterView) -> None:
        self._report_restarts(view)
        if self._can_protect_writes:
            self._lock_guard.check(view)
        if self._can_stop_for_revert:
            self._check_for_revert(view)

    def _check_for_revert(self, view: ClusterView) -> None:
        # The rollout comes first, because it may be about to delete the next pod.
        self._run_guard(self._rollout_guard.check, view)
        self._run_guard(self._revert_guard.check, view)

    def _run_guard(self, check: Callable[[ClusterView], None], view: ClusterView) -> None:
        try:
            check(view)
        except OvnswapError:
            self._is_disturbed = True
            raise

    def _on_action_wait(self) -> None:
        # This step polls only the workload's status, so the guards need a view of their own.
        is_awaiting_rollout = self._watched is not None and isinstance(self._watched[1], RolloutStatus)
        if is_awaiting_rollout and self._can_protect_writes:
            self._on_poll(self._executor.inner.view())

    @property
    def _can_stop_for_revert(self) -> bool:
        """Whether a step is running in a guarded membership change that has already changed the cluster."""
        is_membership_change = self._is_guarded_change and self._plan.verb in MEMBERSHIP_VERBS
        return is_membership_change and self._has_changed_cluster and self._watched is not None

    def run(self) -> RunResult:
        """Run every step. Each of the errors below includes the suggested next action.

        Raises:
            Refused: The plan has a failed preflight check, or its first mutation is blocked. Nothing was changed.
            StepFailed: A step did not complete.
            Inconclusive: The outcome of a mutation is unknown.
            Interrupted: The operator pressed Ctrl-C.
            StoppedSafe: The :class:`StopControl` stopped the run between two steps.
        """
        with receive_warnings(self._report_warning), receive_wait_reasons(self._report_action):
            return self._run_plan()

    def _run_plan(self) -> RunResult:
        if refusals := self._plan.refusals:
            more = f" (and {len(refusals) - 1} more)" if len(refusals) > 1 else ""
            self._write_journal("refused", checks=[check.as_dict() for check in refusals])
            first = refusals[0]
            raise Refused(f"{first.id}: {first.seen}{more}", why=first.why, todo=first.one_line_fix)
        started = self._executor.now()
        takeover = {"handover": check.as_dict()} if (check := self._plan.takeover) is not None else {}
        numbering = {}
        if self._plan.reviewed is not None:
            numbering = {"reviewed_numbers": self._plan.step_numbers, "reviewed_steps": len(self._plan.reviewed.steps)}
        self._write_journal(
            "run", digest=self._plan.digest, steps=len(self._plan.steps), at=started, **takeover, **numbering
        )
        try:
            self._run_steps()
        except KeyboardInterrupt:  # The operator has asked for an immediate stop, so do not wait for other guards.
            self._restore_rollout_pause()
            self._timers.restore()
            why = self._explain_unsafe_stop()
            self._write_journal("interrupted", after=len(self._outcomes), safe=not why)
            seen = f"stopped after step {self._plan.format_position(len(self._outcomes), ' of ')}"
            raise Interrupted(seen, why=why, todo=self._resume_advice()) from None
        ended = self._executor.now()
        self._write_journal("finished", at=ended)
        return RunResult(self._plan, tuple(self._outcomes), started, ended)

    def _run_steps(self) -> None:
        """Run the steps, and then the guards that leave the cluster usable, regardless of how the steps have ended."""
        try:
            for number, step in enumerate(self._plan.steps, start=1):
                self._run_or_delay_stop(number, step)
                self._rebuild_guard.check_after(step, self._outcomes[-1].installed)
                if self._pace.between and number < len(self._plan.steps):
                    sleep_for(self._executor, self._pace.between, "the pause between two steps to end")
            self._rebuild_guard.check_end()
        except Exception as error:
            self._error = error
            if isinstance(error, CommandFailed):
                error.todo = f"fix the cause; {self._resume_advice()}"
            if isinstance(error, OvnswapError):
                name = type(error).__name__
                self._write_journal("stopped", error=name, seen=error.seen, why=error.why, todo=error.todo)
            # If this fails, the operator must pause the rollout immediately, so no guard may delay that error.
            self._restore_rollout_pause()
            self._guard_exit()
            raise
        self._guard_exit()

    def _run_or_delay_stop(self, number: int, step: Step) -> None:
        """Run ``step``. If a user's step fails between two safe points, raise its error at the next safe point."""
        if self._delayed_stop is not None and isinstance(step, RunCommand):
            # The command may rely on the step that has failed. It stays pending, so a resumed run has both in order.
            self._report_note(f"not running {step.title!r}, because an earlier step has failed")
            now = self._executor.now()
            self._outcomes.append(StepOutcome(number, step, "failed", now, now))
            return
        try:
            self._run_step(number, step)
        except (StepFailed, Inconclusive) as error:
            if (last := self._find_delayed_stop(number)) is None:
                raise
            self._delayed_stop = self._delayed_stop or _DelayedStop(error, last)
            self._report_note(f"continuing to the next safe point, after step {self._plan.to_step_number(last)}")
        if self._delayed_stop is not None and number == self._delayed_stop.number:
            failure = self._delayed_stop.error
            continued = f"the run continued to the safe point after step {self._plan.to_step_number(number)}"
            failure.why = f"{failure.why}; {continued}" if failure.why else continued
            raise failure

    def _find_delayed_stop(self, number: int) -> int | None:
        """Return the step after which the failure of step ``number`` stops the run, or None to stop immediately."""
        has_step_failed = len(self._outcomes) == number  # Otherwise, a check before the step has stopped the run.
        if not has_step_failed or self._is_disturbed or not self._is_guarded_change or self._first_view is None:
            return None
        return find_delayed_stops(self._plan, self._first_view).get(number)

    def _guard_exit(self) -> None:
        """End the stalls that would outlast the run, and restore the election timers.

        The executor rejects these changes if the run has lost its lock.
        """
        if self._can_protect_writes:
            self._lock_guard.check_before_stop()
            with suppress(OvnswapError):  # This must not replace the error that stopped the run.
                if self._needs_leader_check():
                    self._move_leaders_for_clients()
                    end_stall_before_stop(self._executor.inner)
        self._timers.restore()

    def _needs_leader_check(self) -> bool:
        """Return whether a run that ends now has to move the leaders to members that the clients can use."""
        if self._error is None:
            return False  # The plan has set the address lists. If they are wrong, the final check must see that.
        if isinstance(self._error, StepFailed):
            return True
        # A rollback may follow, or a kick may be in flight, so only a current stall justifies a transfer.
        return is_stalled_by_lists(self._executor.view())

    def _explain_unsafe_stop(self) -> str:
        """Return why an interrupted run is not at a safe point, or "" if it is."""
        if self._step_in_progress is not None:
            return f"step {self._step_in_progress.title!r} started but did not finish, so this is not a safe point"
        if self._error is not None and not isinstance(self._error, StoppedSafe):
            return f"the run had already failed: {self._error}"
        if self._first_view is None:
            return ""
        rows = self._plan.forecast(self._first_view)[: len(self._outcomes)]
        if hazard := rows[-1].hazard if rows else find_list_hazard(self._first_view):
            return f"this is not a safe point: {hazard.value}"
        last = next((row.step for row in reversed(rows) if not row.step.read_only), None)
        if last is not None and not rows[-1].is_safe_point:
            return f"step {last.title!r} left a change partially applied, so this is not a safe point"
        return ""

    def _move_leaders_for_clients(self) -> None:
        """Before the run stops, transfer leadership away from each member that a client cannot use.

        A client can write only if its OVN_DB_IPS lists the leader, and it can connect to it. A member may be missing
        from that list, for example because another tool has reverted it.
        """
        try:
            view = self._executor.view()
            self._move_unusable_leaders(view)
            if self._revert_guard.has_dropped_member(view):
                # The same revert usually stops a pod, and the resulting election can choose the unlisted member.
                sleep_for(self._executor, REVERT_SETTLE_TIME, "Kubernetes to act on the reverted address lists")
                self._move_unusable_leaders(self._executor.view())
        except StepFailed as error:
            self._report_warning(f"failed to move a leader that the clients may be unable to use: {error}")
        except OvnswapError:
            pass  # This must not replace the error that stopped the run.

    def _move_unusable_leaders(self, view: ClusterView) -> None:
        for host in sorted({*find_members_unknown_to_clients(view), *self._port_guard.blocked_hosts}):
            transfer_leadership_away(self._executor, view.name_at(host), is_required=True)

    def _restore_rollout_pause(self) -> None:
        """Pause the rollout again if another client resumed it while it was supposed to stay paused.

        The pause may come from this run, or from the interrupted run that this one continues.
        """
        done = [self._initial_pause, *(outcome.step for outcome in self._outcomes if outcome.outcome != "failed")]
        last = next((step for step in reversed(done) if isinstance(step, PauseRollout | ResumeRollout)), None)
        if not isinstance(last, PauseRollout):
            return
        try:
            view = self._executor.view()
        except OvnswapError:
            return
        if (
            (workload := view.workload(last.workload))
            and workload.is_resumed
            and rollout_order.outdated_pods(view, workload)
        ):
            pause_rollout(self._executor, view, workload.name)

    def _poll_between_steps(self) -> ClusterView:
        """Return the current view, after freeing ovn-northd's lock if it is stuck. Many steps never wait."""
        with waiting_for("the status of the servers"):
            view = self._executor.view()
        # Nothing may delay the second kick (see the rule KICKS-TOGETHER).
        if not self._can_protect_writes or is_between_kicks(view):
            return view
        started = self._executor.now()
        self._lock_guard.check(view)
        is_outdated = self._executor.now() - started >= POLL_INTERVAL
        return self._executor.view() if is_outdated else view

    def _run_step(self, number: int, step: Step) -> None:
        if self._control is not None and (reason := self._control.before(number, view := self._poll_between_steps())):
            raise self._build_stop_error(number, reason, view)
        started = self._executor.now()
        self._number, self._wait_reason, self._wait_symptom = number, "", None
        self._report_progress("started", number, step)
        self._suspension_guard.start_step()
        self._revert_guard.start_step(step)
        # Poll again, because the operator may have taken a long time to confirm the step.
        view = self._poll_between_steps()
        if number == 1 and self._is_guarded_change:
            self._cluster_ids = {status.cluster_id for db in DATABASES for _, status in view.statuses(db)}
            self._initial_pause = PauseRollout(CENTRAL) if _is_paused_or_delayed(view) else None
            self._timers.adopt(view)
        self._rebuild_guard.check_before(step, view)
        self._rollout_guard.start_step(step, view)
        view = self._compact_before_end(step, view)
        if step.satisfied(view):
            self._finish(number, step, "skipped", started, "")
            return
        if self._journal is not None:  # Build the step's commands only if there is a journal to record them.
            self._write_journal(
                "step", number=number, step=step.as_dict(), commands=list(step.commands(view)), at=started
            )
        restarts = RestartWatcher(self._executor, view)
        self._watched = number, step, restarts
        try:
            if self._can_stop_for_revert:
                self._run_guard(self._rollout_guard.check, view)
            if self._is_guarded_change and not step.read_only:
                view = self._timers.raise_if_needed(view)
            reply = self._perform_step(number, step, view if step.read_only else self._executor.settle(view))
        except _StoppedBeforeChange as stop:
            raise stop.error from None
        except (WaitTimeout, OvnswapError) as error:
            self._finish(number, step, "failed", started, str(error))
            if isinstance(error, OvnswapError):
                raise
            raise self._build_timeout_error(step, error, restarts) from error
        finally:
            self._watched = None
        text = reply.text if reply is not None else ""
        if isinstance(step, Backup):
            with suppress(OSError):  # A lab may have no real backup file.
                self._database_size = max(self._database_size, Path(text).stat().st_size)
        self._finish(number, step, "done", started, text, reply=reply)

    def _compact_before_end(self, step: Step, view: ClusterView) -> ClusterView:
        if isinstance(step, ConfirmEnd) and self._is_guarded_change and self._plan.verb in MEMBERSHIP_VERBS:
            return compact_bootstrap_snapshots(self._executor, view)
        return view

    def _build_timeout_error(self, step: Step, timeout: WaitTimeout, restarts: RestartWatcher) -> OvnswapError:
        seen, why, todo = str(timeout), f"step {step.title!r} did not finish", self._blocking_finding_advice()
        if restarts.latest is not None:
            seen += f"; {restarts.latest.summary}"
        member = find_unlabeled_member(self._wait_symptom)
        if not self._has_changed_cluster:
            return Refused(seen, why=f"{why}, and nothing was changed yet", todo=todo, unlabeled_member=member)
        if step.repeatable:
            return Inconclusive(seen, why="the change may still take effect", todo=todo, unlabeled_member=member)
        return StepFailed(seen, why=why, todo=todo, unlabeled_member=member)

    def _build_stop_error(self, number: int, reason: str, view: ClusterView) -> StoppedSafe:
        why = "the cluster is at a safe point"
        if not self._has_changed_cluster:
            why = "nothing was changed"
        elif hazard := find_list_hazard(view):  # A control may stop the run anywhere, such as to start a rollback.
            why = hazard.value
        seen = f"stopped after step {self._plan.format_position(number - 1, ' of ')}: {reason}"
        return StoppedSafe(seen, why=why, todo=self._resume_advice())

    def _stop_if_requested(self, number: int, step: Step, view: ClusterView, *, is_ready: bool) -> None:
        """Honor a request that has arrived during the checks of the run's first change, which can take minutes."""
        if self._control is None or self._has_acted or not is_change(step):
            return
        try:
            reason = self._control.before_first_change(view, is_ready=is_ready)
        except Interrupted as error:
            raise _StoppedBeforeChange(error) from None
        if reason:
            raise _StoppedBeforeChange(self._build_stop_error(number, reason, view))

    def _perform_step(self, number: int, step: Step, view: ClusterView) -> Reply | None:
        self._database_size = max(self._database_size, *(view.file_bytes(database) or 0 for database in DATABASES))
        attempt = 1
        while True:
            view = self._await_precondition(number, step, view)
            self._stop_if_requested(number, step, view, is_ready=True)
            self._has_acted |= is_change(step)
            if not step.read_only:
                self._step_in_progress = step
                view = self._release_rollout_hold(view)
            self._wait_reason, self._wait_symptom = "", None
            self._report_action("")
            with self._executor.acting():
                reply = step.act(self._executor, view)
            try:
                self._await_completion(number, step)
                return reply
            except WaitTimeout:
                view = self._executor.view()
                if not step.repeatable or attempt == MAX_ATTEMPTS or step.blocked(view) is not None:
                    raise
            self._write_journal("again", number=number, attempt=(attempt := attempt + 1), at=self._executor.now())

    def _release_rollout_hold(self, view: ClusterView) -> ClusterView:
        """Pause a rollout that an interrupted run left delayed by ``minReadySeconds``, and return the current view.

        The plan assumes a pause. Under a hold, a change of the template would restart a member.
        """
        if not rollouts.needs_release(view.workload(CENTRAL)):
            return view
        self._executor.pause(CENTRAL)
        return self._executor.view()

    def _await_precondition(self, number: int, step: Step, view: ClusterView) -> ClusterView:
        """Wait until the step's precondition holds, and return the view that satisfies it."""
        problem, view = self._check_precondition(step, view)
        if problem is None:
            return view
        self._report_wait(number, step, reason=problem.seen, symptom=problem.symptom)
        remaining: Problem | None = problem

        def ready() -> bool:
            nonlocal remaining, view
            remaining, view = self._check_precondition(step, self._executor.view())
            if remaining is None or remaining.fatal:
                return True
            self._stop_if_requested(number, step, view, is_ready=False)
            if self._has_changed_cluster:
                self._check_suspension(view)
            self._report_wait(number, step, reason=remaining.seen, symptom=remaining.symptom)
            return False

        with suppress(WaitTimeout):
            self._executor.poll_until(ready, extend_timeout(PRECONDITION_TIMEOUT, self._database_size), problem.seen)
        if remaining is None:
            return view
        if not self._has_changed_cluster:
            raise remaining.to_error(Refused)
        todo = (
            f"{remaining.todo}; to continue from the current state: ovnswap resume"
            if remaining.todo
            else self._blocking_finding_advice()
        )
        raise remaining.to_error(StepFailed, todo)

    def _check_precondition(self, step: Step, view: ClusterView) -> tuple[Problem | None, ClusterView]:
        """Return the problem that blocks ``step``, or None, together with the view on which the step can act."""
        if (problem := step.blocked(view)) is not None or not self._checks_ports:
            return problem, view
        started = self._executor.now()
        is_first_change = self._is_guarded_change and not self._has_acted
        if (problem := self._port_guard.check(step, view, is_first_change=is_first_change)) is not None:
            if self._has_changed_cluster:
                self._port_guard.move_leaders(view)
                problem = replace(problem, todo=f"{problem.todo}. Do so soon, because that member can still be elected")
            return problem, view
        if self._executor.now() - started > self._executor.timing.poll:  # A member may have failed in the meantime.
            view = self._executor.view()
        return step.blocked(view), view

    def _check_suspension(self, view: ClusterView) -> None:
        # A repair or a recovery can stop the writes on purpose.
        if self._is_guarded_change and self._plan.verb in MEMBERSHIP_VERBS:
            self._run_guard(self._suspension_guard.check, view)

    def _await_completion(self, number: int, step: Step) -> None:
        started = self._executor.now()
        last, single_cluster_at = "", started

        def done() -> bool:
            nonlocal last, single_cluster_at
            view = self._executor.view()
            if (waiting := step.pending(view)) is not None:
                symptom = waiting.symptom if isinstance(waiting, HealthProblem) else None
                self._report_wait(number, step, reason=str(waiting), symptom=symptom)
                self._rebuild_guard.check_waiting(step, view, view.at - started)
                self._check_suspension(view)
                step.while_waiting(self._executor, view)
                leaders = (pair for db in DATABASES for pair in view.leaders(db) if self._cluster_ids)
                if not (new := [name for name, status in leaders if status.cluster_id not in self._cluster_ids]):
                    single_cluster_at = view.at
                elif view.at - single_cluster_at > SPLIT_BRAIN_TIMEOUT:
                    seen, why = (
                        f"split brain: {new[0]} leads a second cluster that was bootstrapped during the run",
                        "clients write to both clusters",
                    )
                    self._is_disturbed = True
                    raise StepFailed(seen, why=why, todo=self._blocking_finding_advice())
            else:
                step.finish(self._executor, view)
            last = str(waiting or "")
            return waiting is None

        try:
            self._executor.poll_until(done, extend_timeout(step.deadline, self._database_size), step.title)
        except WaitTimeout as timeout:
            reason = f"{step.title}: {last}" if last else timeout.reason
            raise WaitTimeout(reason, timeout.timeout, is_step=True) from None

    def _report_wait(self, number: int, step: Step, *, reason: str, symptom: Symptom | None) -> None:
        """Report why ``step`` cannot start or is not complete, unless the reason is still the same."""
        if reason != self._wait_reason:
            self._wait_reason, self._wait_symptom = reason, symptom
            self._report_progress("waiting", number, step, reason, symptom=symptom)

    def _report_action(self, condition: str) -> None:
        """Report the condition that an action or a guard waits for. Without one, the step's own reason applies."""
        if self._watch_action is None or not self._number:
            return
        step = self._plan.steps[self._number - 1]
        # Observers already show the title, which some steps pass as their condition.
        if condition and condition != step.title:
            self._report_progress("acting", self._number, step, condition)
        elif self._watched is not None:
            self._report_progress("acting", self._number, step, self._wait_reason, symptom=self._wait_symptom)
        else:
            self._report_progress("acting", self._number, step)

    def _report_restarts(self, view: ClusterView) -> None:
        if self._watched is None:
            return
        number, step, restarts = self._watched
        for restart in restarts.new_restarts(view):
            self._write_journal("pod-restarted", number=number, seen=restart.heading, log=list(restart.log), at=view.at)
            self._report_progress("restarted", number, step, restart.text)

    def _report_timer(self, text: str) -> None:
        self._write_journal("election-timer", seen=text, at=self._executor.now())
        self._report_note(text)

    def _report_warning(self, text: str) -> None:
        """Report ``text`` once per step, because a step may repeat its checks at every poll."""
        if (key := (len(self._outcomes), text)) not in self._warnings:
            self._warnings.add(key)
            self._write_journal("warning", seen=text, at=self._executor.now())
            self._report_note(f"warning: {text}")

    def _report_note(self, text: str) -> None:
        number = min(len(self._outcomes) + 1, len(self._plan.steps))
        self._report_progress("note", number, self._plan.steps[number - 1], text)

    def _blocking_finding_advice(self) -> str:
        """Return the fix for the first blocking finding, as ``ovnswap status`` would, or else the default advice."""
        target_addresses = [target.address for target in (self._plan.old, self._plan.new) if target is not None]
        with suppress(OvnswapError):
            view = self._executor.view()
            if self._plan.verb == PlanVerb.RESTORE and not all(map(view.leader, DATABASES)):
                return DEFAULT_RESUME_ADVICE  # A recovery, which the findings suggest, would keep the old data.
            for finding in blocking_findings(view, target_addresses):
                fix = RemedyFinder(view, lambda _node: None).add_remedy(finding.check).one_line_fix
                return f"{fix}; then rerun this command to resume"
            for check in findings(view):  # These are omitted above if they concern only the new node.
                if check.advice is Advice.OPEN_PORTS:
                    return f"{check.one_line_fix}; then rerun this command to resume"
        return DEFAULT_RESUME_ADVICE

    def _resume_advice(self) -> str:
        """Return the commands that resume or roll back a stopped run, or "" if it changed nothing."""
        if not self._has_changed_cluster:
            return ""
        plan = self._plan
        rollback = (
            f"; to roll back: ovnswap abort --rollback{procedure_option(plan.author)}" if plan.has_rollback else ""
        )
        return f"to resume: ovnswap resume{procedure_option(plan.author)}{rollback}"

    def _finish(
        self, number: int, step: Step, outcome: str, started: float, text: str, *, reply: Reply | None = None
    ) -> None:
        ended = self._executor.now()
        installed = reply.installed if reply is not None else None
        self._outcomes.append(StepOutcome(number, step, outcome, started, ended, text, installed))
        self._step_in_progress = None
        self._write_journal("step-" + outcome, number=number, reply=text, at=ended)
        self._report_progress(outcome, number, step, text, reply=reply)

    def _write_journal(self, event: str, **values: Any) -> None:
        if self._journal is not None:
            self._journal.record(event, **values)

    def _report_progress(
        self,
        kind: str,
        number: int,
        step: Step,
        text: str = "",
        *,
        symptom: Symptom | None = None,
        reply: Reply | None = None,
    ) -> None:
        if (watch := self._watch_action if kind == "acting" else self._watch) is not None:
            label = "" if self._plan.reviewed is None else self._plan.format_position(number)
            watch(
                Progress(
                    kind,
                    number,
                    len(self._plan.steps),
                    step,
                    self._executor.now(),
                    text,
                    symptom,
                    reply=reply,
                    label=label,
                )
            )


def procedure_option(procedure: str) -> str:
    """Return the ``--procedure`` option that ``resume`` and ``abort`` need for a run of ``procedure``.

    The result has a leading space. It is "" unless ``procedure`` is written in Python by the user.
    """
    return f" --procedure {procedure}" if is_python_procedure(procedure) else ""


def run(executor: Executor, plan: Plan, **options: Any) -> RunResult:
    """Run ``plan`` on ``executor``. See :class:`Runner` for the options."""
    return Runner(executor, plan, **options).run()
