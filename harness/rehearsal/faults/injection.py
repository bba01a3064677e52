"""Inject the faults of a case through an executor that sits between the runner and the lab.

The wrapper is transparent to the runner. It tracks the current step and intercepts every change sent to the lab. It
delegates node faults to the lab and simulates operator faults by dropping or delaying responses. It also drives
concurrent operators and automation.
"""

import math
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import NoReturn, cast

from harness.cluster import DATABASES, ClusterView, Database
from harness.cluster.faults import CLEARING_FAULTS, LATENT_FAULTS, Fault, FaultKind, FaultPlan, TimedFault
from harness.cluster.health import member_hosts
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.runs.commands import require_command_log
from harness.cluster.runs.recording import MarkKind
from harness.errors import BadInput, Inconclusive, StepFailed, WaitTimeout
from harness.executor import MUTATING_METHODS, LabExecutor
from harness.executors.base import ROLLOUT_STATUS_TIMEOUT, is_rolling
from harness.invariants.actions import AUTOMATION
from harness.procedures.plan import is_guarded
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import RunCommand
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults import catalogue, partial_heal, second_operator
from harness.rehearsal.faults.catalogue import (
    FaultContext,
    NamedFault,
    OperatorFault,
    bridge_peer,
    find_role,
    resolve_role,
)
from harness.rehearsal.faults.operator_log import OperatorLog
from harness.rehearsal.faults.second_operator import SecondOperator
from harness.rehearsal.step_contracts import StepContracts
from harness.rehearsal.timeline import Timeline
from harness.rehearsal.tolerance import ToleranceWatch
from harness.runner import Progress
from harness.runner.executor_wrapper import ExecutorCall, ExecutorWrapper
from harness.runner.session import ObservedExecutor, Observer, OperatorDied
from harness.runner.start_guard import is_transfer_outside_action

EXEC_METHODS = (
    *("kick", "move_leadership", "remove_directory", "set_aside", "found_cluster", "restore", "reset_agents"),
    *("remove_chassis", "restore_rows", "stage_backup", "compact_log", "reconnect_agents"),
)
"""The executor methods that change the cluster by running a command in a pod or on a node."""

OPERATOR_PAUSE_SECONDS = 600.0
STALE_POLLS = 3
SLOW_RESPONSE_SECONDS, SLOW_PERIOD_SECONDS = 15.0, 120.0
CLOCK_JUMP_SECONDS = 3600.0
AUTOMATION_KICK_SECONDS = 60.0
"""The simulated seconds for which the ``auto-kick`` fault keeps kicking the servers that were not members initially."""

type DuePredicate = Callable[[PlannedFault], bool]
"""A predicate that returns whether a fault is due now."""
type Chooser = Callable[[str, int], int]
"""A source of random choices. It takes the name of a choice and a limit, and returns a number below the limit."""


class NoEffect(BaseException):
    """Raised to end a run early, because none of its faults has had an effect or can still have one.

    The rest of the run would equal the fault-free run. Like :class:`harness.runner.session.OperatorDied`, this is a
    BaseException so that steps do not catch it.
    """


class InjectedFault:
    """An injected fault and whether it had an effect. Some faults, such as a full disk, take effect only later."""

    def __init__(self, lab: LabExecutor, planned_fault: PlannedFault, moment: FaultContext) -> None:
        self.planned = planned_fault
        self.context = moment
        self.at = lab.now()
        self.changed = False
        self._lab = lab
        self._latent: list[tuple[Fault, int]] = []

    def inject(self, fault: Fault) -> None:
        """Inject ``fault`` and track whether it has an effect."""
        if fault.kind in LATENT_FAULTS:
            self._latent.append((fault, self._lab.count_fault_effects(fault)))
            self._lab.inject(fault)
        else:
            self.changed |= self._lab.inject(fault)

    @property
    def has_no_effect(self) -> bool:
        """Return whether the fault has had no effect and can no longer have one.

        The result is always False for an operator fault other than instant interference, because it can take effect
        until the run ends.
        """
        fault = catalogue.get_fault(self.planned.fault_name)
        return not (self.changed or self._latent) and (fault.operator_fault is None or fault.interference.is_instant)

    def had_effect(self) -> bool:
        return self.changed or any(self._lab.count_fault_effects(fault) > before for fault, before in self._latent)


def _require_supported_faults(lab: LabExecutor, case: Case) -> None:
    for planned in case.planned_faults:
        missing = sorted(kind.value for kind in catalogue.get_fault(planned.fault_name).kinds - lab.faults)
        if missing:
            todo = "choose another fault, or use --backend sim"
            raise BadInput(f"{lab.name} cannot inject {', '.join(missing)} on this machine", todo=todo)


def _inject_setup_faults(lab: LabExecutor, view: ClusterView) -> None:
    for kind in dict.fromkeys(fault.setup_fault for fault in catalogue.FAULTS.values()):
        if kind is not None and kind in lab.faults:
            lab.inject(Fault(kind, tuple(node.name for node in view.nodes)))


class FaultInjector(ExecutorWrapper):
    """An executor wrapper that injects the faults of ``case`` into ``lab``.

    ``observer`` checks the invariants, including for the actions of other operators. It is notified of the exemptions
    that faults cause. ``reached`` is called at every injection point, before any fault is injected there.

    ``affected_nodes`` names the nodes that faults targeted, and ``unhealed_nodes`` names those that stay broken at the
    end. Raises :class:`BadInput` if the lab does not support one of the faults.
    """

    def __init__(
        self,
        lab: LabExecutor,
        observer: Observer,
        timeline: Timeline,
        case: Case,
        reached: Callable[[DuePredicate], None] | None = None,
    ) -> None:
        # Only a run that others are forked from needs the log, because only forked runs are merged.
        self._log = OperatorLog(lab) if reached is not None else None
        super().__init__(cast(LabExecutor, self._log or lab))
        self.on_first_wait: Callable[[tuple[object, ...]], None] | None = None
        """A receiver of the operator's state at the first wait after the fault, if no time has passed until then."""
        self._lab = lab
        self._observer = observer
        self._context = observer.monitor.context
        self._timeline = timeline
        self._watch = ToleranceWatch(lab)
        self.monitor = StepContracts()
        self._case = case
        self._pending_faults = list(case.planned_faults)
        self._on_injection_point = reached
        self._automation = second_operator.OutdatedAutomation(lab.view())
        self._step = 0
        self._command: RunCommand | None = None
        """The current step, if it is a command that has not finished."""
        self._has_faulty_command = False
        self._changed = False
        self._has_step_acted = False
        self._dead = False
        self._methods_losing_response: tuple[str, ...] = ()
        self._lost_response_fault: InjectedFault | None = None
        self._failing_call: InjectedFault | None = None
        self._stale_views: list[ClusterView] = []
        self._stale_view_fault: InjectedFault | None = None
        self._active_operator_faults: dict[OperatorFault, tuple[InjectedFault, float]] = {}
        """The active lost-lock, slow-response and clock faults, each with its start time."""
        self._rollout_resumed = False
        self._view_before_step: ClusterView | None = None
        self._view_before_previous_step: ClusterView | None = None
        self._awaiting_election: list[PlannedFault] = []
        self._awaiting_role: list[PlannedFault] = []
        """The faults that were due while no node had their role, for example during a leadership transfer."""
        self._second_operators: list[tuple[InjectedFault, SecondOperator, str]] = []
        self._kicks_until = -1.0
        self._auto_kick_fault: InjectedFault | None = None
        self._injected: list[InjectedFault] = []
        self.affected_nodes: dict[str, None] = {}
        self.unhealed_nodes: tuple[str, ...] = ()
        self.deleted_address = ""
        """The address of the old node, if a fault has deleted its Node object."""
        self._broken_nodes: dict[str, None] = {}
        self._healed = False
        self._faults_end_at = 0.0
        _require_supported_faults(lab, case)
        _inject_setup_faults(lab, self._automation.view)

    @property
    def effects(self) -> list[bool]:
        """Return whether each injected fault had an effect."""
        return [injected.had_effect() for injected in self._injected]

    @property
    def fault_contexts(self) -> tuple[FaultContext, ...]:
        """Return the cluster state at the time each fault was injected."""
        return tuple(injected.context for injected in self._injected)

    def watch(self, progress: Progress) -> None:
        """Record a progress event of the runner and inject the faults that are due."""
        self._timeline.log_progress(progress)
        if self._log is not None:
            self._log.record(progress.kind, progress.text, is_local_to_step=True)
        self._command = progress.step if isinstance(progress.step, RunCommand) and progress.kind == "started" else None
        if progress.kind == "started":
            self._step, self._changed = progress.number, False
            self._has_step_acted = False
            self.monitor.start_step(progress.step)
            self._view_before_previous_step, self._view_before_step = self._view_before_step, self._lab.view()
            self._inject_due_faults(Position.BEFORE)
            if self._injected and self._is_fault_free and not any(injected.had_effect() for injected in self._injected):
                self._end_without_effect()
            self._expect_election(getattr(progress.step, "database", None))
            if self._log is not None:
                self._log.start_step(progress.number)
        elif progress.kind in ("done", "skipped"):
            if self._log is not None:
                self._log.record(progress.kind, progress.number)
            if progress.kind == "done":
                self.monitor.check_completion(self._lab.view())
            self._inject_due_faults(Position.AFTER)

    def switch_case(self, case: Case) -> None:
        """Replace the planned faults with those of ``case``. Call this only before the first fault is injected."""
        self._case, self._pending_faults, self._on_injection_point = case, list(case.planned_faults), None

    def prepare_for_retry(self) -> None:
        """Prepare for the operator's retry: end the faults that affect the operator, and discard all pending faults."""
        if self._on_injection_point is not None:
            self._on_injection_point(lambda _fault: True)
        self._report_first_wait("the next attempt", 0.0)
        self._close_log()
        self._dead = False
        self._methods_losing_response = ()
        self._failing_call = None
        if self._has_faulty_command:
            require_command_log(self._lab.command_runner).clear_results()
        self._stale_views.clear()
        self._active_operator_faults.clear()
        self._pending_faults.clear()
        self._awaiting_election.clear()
        for planned in self._awaiting_role:
            self._log_missing_role(planned)
        self._awaiting_role.clear()

    def heal(self, choose: Chooser) -> None:
        """End all network, machine and disk faults.

        With partial healing (``case.core``), some nodes may stay broken. ``choose`` makes that random choice once.
        """
        if self._case.core and self._healed:
            return
        self._healed = True
        self._context.faults_end_at = min(self._context.faults_end_at, self._lab.now())
        fired = [fault for _, fault, _ in self._lab.fired()]
        if self._case.core and self._broken_nodes:
            # Only nodes whose loss leaves a quorum may stay broken.
            candidates = partial_heal.tolerable_failure_sets(self._lab.view(), [*self._broken_nodes])
            self.unhealed_nodes = candidates[choose(partial_heal.BROKEN_NODES_CHOICE, len(candidates))]
            message = (
                f"nodes left broken: {', '.join(self.unhealed_nodes)}"
                if self.unhealed_nodes
                else "all faults are healed"
            )
            self._timeline.log_event(self._lab.now(), message, MarkKind.FAULT)
        healing_faults = [Fault(FaultKind.HEAL)]
        for name in self.affected_nodes:
            if name not in self.unhealed_nodes:
                healing_faults += [Fault(kind, (name,)) for kind in CLEARING_FAULTS if kind is not FaultKind.HEAL]
        for fault in (*healing_faults, *partial_heal.partitions_to_restore(fired, self.unhealed_nodes)):
            if fault.kind in self._lab.faults:
                self._lab.inject(fault)

    def await_other_actors(self, seconds: float) -> None:
        """Wait up to ``seconds`` of cluster time for concurrent operators to finish or give up."""
        with suppress(WaitTimeout):
            self.wait(
                lambda: all(operator.has_ended for _, operator, _ in self._second_operators),
                seconds,
                "the second operator to finish",
            )

    def stop_other_actors(self) -> None:
        """Stop the threads of all concurrent operators."""
        for _, operator, _ in self._second_operators:
            operator.stop()

    # -- Intercepted executor calls --

    def perform[T](self, action: ExecutorCall[T]) -> T:
        if self._dead:
            raise OperatorDied
        is_pause_after_resume = self._rollout_resumed and action.method_name == "pause"
        self._rollout_resumed = action.method_name == "resume" or (self._rollout_resumed and not is_pause_after_resume)
        if OperatorFault.LOCK in self._active_operator_faults and not is_pause_after_resume:
            self._active_operator_faults[OperatorFault.LOCK][0].changed = True
            raise StepFailed("this run has lost its lock", todo="run the same command again")
        # The runner may move a leader before it has checked the step's precondition, which does not violate it.
        if not self._has_step_acted and not is_transfer_outside_action():
            self._has_step_acted = True
            self.monitor.check_precondition(self._lab.view())
        if self._failing_call is not None:
            self._failing_call.changed, self._failing_call = True, None
            raise Inconclusive("the request failed", why="the change may or may not have taken effect")
        self.monitor.sent.append(str(action))
        if self._log is not None:
            self._log.record_state_before(action)
            self._log.record(self._lost_response_fault is not None and self._lost_response_fault.changed)
        result = action.apply_to(self.inner)
        first, self._changed = not self._changed, True
        if first:
            self._inject_due_faults(Position.DURING)
        if action.method_name in self._methods_losing_response:
            self._methods_losing_response = ()
            if self._lost_response_fault is not None:
                self._lost_response_fault.changed = True
            raise Inconclusive("no response was received", why="the change may or may not have taken effect")
        return result

    def view(self) -> ClusterView:
        if self._dead:
            raise OperatorDied
        self._inject_at_tolerance()
        self._inject_awaiting_role()
        view = self._lab.view()
        self._timeline.observe(view)
        if self._active_operator_faults:
            view = self._apply_timing_faults(view)
        if not self._stale_views:
            return view
        if self._stale_view_fault is not None:
            self._stale_view_fault.changed = True
        return self._stale_views.pop()

    def _apply_timing_faults(self, view: ClusterView) -> ClusterView:
        """Apply the slow-response and clock faults by delaying ``view`` or shifting its pod timestamps."""
        slow, since = self._active_operator_faults.get(OperatorFault.SLOW, (None, 0.0))
        if slow is not None and view.at < since + SLOW_PERIOD_SECONDS:
            slow.changed = True
            self._lab.sleep(ROLLOUT_STATUS_TIMEOUT if is_rolling(view.workloads, view.pods) else SLOW_RESPONSE_SECONDS)
        clock, since = self._active_operator_faults.get(OperatorFault.CLOCK, (None, 0.0))
        if clock is None:
            return view

        def ahead(at: float | None) -> float | None:
            return at + CLOCK_JUMP_SECONDS if at is not None and at > since else at

        pods = tuple(replace(pod, created=ahead(pod.created), ready_since=ahead(pod.ready_since)) for pod in view.pods)
        clock.changed |= pods != view.pods
        return replace(view, pods=pods)

    def wait[T](self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        def poll() -> T | None:
            if self._dead:
                raise OperatorDied
            self._inject_awaiting_role()
            self._run_other_actors()
            self._timeline.observe(self._lab.view())
            if not (result := condition()):
                self._report_first_wait(reason, timeout)
            return result

        if self._is_awaiting_tolerance:
            return self._watch.wait(poll, timeout, reason, self._inject_at_tolerance)
        return self._lab.wait(poll, timeout, reason)

    def sleep(self, seconds: float) -> None:
        interval = self._lab.timing.poll
        while self._awaiting_role and seconds > interval:
            self._sleep(interval)
            seconds -= interval
            self._inject_awaiting_role()
        self._sleep(seconds)

    def _sleep(self, seconds: float) -> None:
        self._report_first_wait("sleep", seconds)
        if self._is_awaiting_tolerance:
            self._watch.sleep(seconds, self._inject_at_tolerance)
        else:
            self._lab.sleep(seconds)

    def _report_first_wait(self, reason: str, seconds: float) -> None:
        """Call :attr:`on_first_wait` if the fault was injected at this instant, and time is about to advance."""
        if (log := self._log) is None or not log.has_fault:
            return
        self._close_log()
        if self.on_first_wait is not None and self._injected[0].at == self._lab.now():
            log.record(reason, seconds, self._lab.view())
            self.on_first_wait((*log.entries, *log.step_entries, self.fault_contexts, self.effects))

    def _close_log(self) -> None:
        self._log, self.inner = None, self._lab

    def _run_other_actors(self) -> None:
        """Let concurrent operators and automation act."""
        for injected, operator, old_address in self._second_operators:
            self._run_second_operator(injected, operator, old_address)
        if self._auto_kick_fault is not None and self._lab.now() <= self._kicks_until:
            self._kick(self._auto_kick_fault)

    # -- Faults --

    @property
    def _is_awaiting_tolerance(self) -> bool:
        """Return whether a fault of this run, or of a run that is forked from it, can be due at a certain tolerance."""
        if self._on_injection_point is not None:
            return True
        return any(
            planned.step == self._step and planned.position is Position.TOLERANCE for planned in self._pending_faults
        )

    def _inject_at_tolerance(self) -> None:
        if self._is_awaiting_tolerance and not self._dead:
            self._inject_due_faults(Position.TOLERANCE)

    def _pop_due_faults(self, position: Position) -> list[PlannedFault]:
        """Return the faults that are planned for ``position`` in the current step, and remove them from the queue."""

        def is_due(planned: PlannedFault) -> bool:
            if planned.step != self._step or planned.position is not position:
                return False
            return position is not Position.TOLERANCE or self._watch.tolerance() <= planned.tolerance

        if self._on_injection_point is not None:
            self._on_injection_point(is_due)
        due = [planned for planned in self._pending_faults if is_due(planned)]
        self._pending_faults = [planned for planned in self._pending_faults if planned not in due]
        return due

    def _inject_due_faults(self, position: Position) -> None:
        due = self._pop_due_faults(position)
        for planned in due:
            self._inject(planned)
        if (
            due
            and not (self._pending_faults or self._awaiting_election or self._awaiting_role)
            and all(injected.has_no_effect for injected in self._injected)
        ):
            self._end_without_effect()

    @property
    def _is_fault_free(self) -> bool:
        """Return whether no fault is active or pending."""
        is_pending = (
            self._pending_faults
            or self._awaiting_election
            or self._awaiting_role
            or self._stale_views
            or self._methods_losing_response
            or self._failing_call
            or self._dead
            or self._active_operator_faults
        )
        now = self._lab.now()
        return (
            not is_pending
            and now > max(self._faults_end_at, self._kicks_until)
            and all(c.has_ended for _, c, _ in self._second_operators)
        )

    def _end_without_effect(self) -> NoReturn:
        self._timeline.log_event(self._lab.now(), "the fault had no effect, so the rest of the run is skipped")
        raise NoEffect

    def _inject(self, planned: PlannedFault) -> None:
        fault, node = catalogue.get_fault(planned.fault_name), self._resolve_node(planned)
        if fault.operator_fault is None and not node and planned.node in catalogue.RAFT_ROLES:
            self._timeline.log_event(self._lab.now(), f"{fault.name} waits until a node has the role {planned.node}")
            self._awaiting_role.append(planned)
            return
        context = FaultContext(node, find_role(self._lab.view(), node), self._watch.tolerance())
        injected = InjectedFault(self._lab, planned, context)
        self._injected.append(injected)
        if self._log is not None:
            self._log.has_fault = True
        self._faults_end_at = max(self._faults_end_at, self._lab.now() + fault.duration)
        if fault.operator_fault is None:
            self._inject_node_fault(fault, injected, node)
        elif fault.operator_fault is OperatorFault.NODE_DELETED:
            self._delete_old_node(injected)
        elif fault in catalogue.COMMAND_FAULTS:
            self._break_command(fault, injected)
        else:
            self._timeline.log_event(self._lab.now(), f"operator: {fault.description}", MarkKind.OPERATOR)
            self._inject_operator_fault(injected, fault.operator_fault)

    def _inject_awaiting_role(self) -> None:
        """Inject each delayed fault whose role a node has by now."""
        for planned in tuple(self._awaiting_role):
            if self._resolve_node(planned):
                self._awaiting_role.remove(planned)
                self._inject(planned)

    def _log_missing_role(self, planned: PlannedFault) -> None:
        message = f"{planned.fault_name} was not injected: no node has the role {planned.node}"
        self._timeline.log_event(self._lab.now(), message)

    def _resolve_node(self, planned: PlannedFault) -> str:
        """Return the name of the node that the fault targets, or "" for an operator fault or if no node matches."""
        return resolve_role(planned.node, self._lab.view(), old_node=self._case.old_node, new_node=self._case.new_node)

    def _expect_election(self, database: Database | None) -> None:
        """Schedule this step's election-time faults for the next election in ``database`` (None: in any database).

        The election may occur during a later step. The faults are discarded when the run ends.
        """
        for planned in self._pop_due_faults(Position.ELECTED):
            self._awaiting_election.append(planned)
            databases = (database,) if database is not None else DATABASES
            node = self._resolve_node(planned)
            self._lab.at_next_election(databases, (node,) if node else (), partial(self._on_election, planned))

    def _on_election(self, planned: PlannedFault) -> None:
        if planned in self._awaiting_election:
            self._awaiting_election.remove(planned)
            self._inject(planned)

    def _inject_node_fault(self, named_fault: NamedFault, injected: InjectedFault, node: str) -> None:
        if not node:
            self._log_missing_role(injected.planned)
            return
        targets: tuple[str, ...] = (node,)
        if FaultKind.BRIDGE in named_fault.kinds:
            targets = (node, bridge_peer(node, self._lab.view()))
            if not targets[1]:
                return
        self.affected_nodes.update(dict.fromkeys(targets))
        self._context.forgiven |= {item.address for item in self._lab.view().nodes if item.name in targets}
        if named_fault in catalogue.MISCONFIGURATIONS:
            self._context.faults_end_at = math.inf  # No procedure can make a join finish until the ports are open.
        if partial_heal.is_lasting(named_fault.kinds):
            self._broken_nodes.update(dict.fromkeys(targets))
        self._timeline.log_event(self._lab.now(), f"{' and '.join(targets)}: {named_fault.description}", MarkKind.FAULT)
        for delay, kind in named_fault.faults:
            fault = Fault(kind, () if kind is FaultKind.HEAL else targets)
            if kind is FaultKind.PARTITION and not delay:
                # Include the nodes that are already partitioned, so that all are on the same side.
                partitions = [item for _, item, _ in self._lab.fired() if item.kind in (kind, FaultKind.HEAL)]
                partitioned = partitions[-1].nodes if partitions and partitions[-1].kind is kind else ()
                fault = Fault(kind, tuple(dict.fromkeys((*partitioned, node))))
            if kind in CLEARING_FAULTS and self._case.core:
                # Do not schedule the end of the fault. With partial healing, faults last until the end of the run.
                continue
            if delay:
                self._lab.arm(FaultPlan((TimedFault(delay, fault),)))
            else:
                injected.inject(fault)

    def _inject_operator_fault(self, injected: InjectedFault, operator_fault: OperatorFault) -> None:
        match operator_fault:
            case OperatorFault.PAUSES:
                injected.changed = True
                self._pause_operator()
            case OperatorFault.LOST_ANSWER | OperatorFault.LOST_EXEC | OperatorFault.FAILED_CALL:
                self._disturb_next_call(injected, operator_fault)
            case OperatorFault.STALE:
                old = self._view_before_previous_step or self._view_before_step
                self._stale_view_fault = injected
                self._stale_views = [old] * STALE_POLLS if old is not None else []
            case OperatorFault.SECOND | OperatorFault.OTHER:
                self._start_second_operator(injected, operator_fault)
            case OperatorFault.KICKS:
                self._auto_kick_fault, self._kicks_until = injected, self._lab.now() + AUTOMATION_KICK_SECONDS
                self._kick(injected)
            case OperatorFault.RESET:
                self._revert(injected, self._automation.revert_node_ips)
            case OperatorFault.HELM:
                self._revert(injected, self._automation.revert_chart)
            case OperatorFault.REINSTALL:
                self._revert(injected, self._automation.reinstall)
            case OperatorFault.TEMPLATE:
                if second_operator.change_template(self._lab):
                    self._context.disturbed = self._lab.now()  # The rollout restarts members, as a fault would.
                    self._context.record_foreign_rollout(self._lab.now())
                injected.changed = True
            case OperatorFault.HOLDS:
                injected.changed = second_operator.set_rollout_paused(self._lab, paused=True)
            case OperatorFault.LETS_GO:
                self._revert(injected, partial(second_operator.set_rollout_paused, paused=False))
            case OperatorFault.LOCK | OperatorFault.SLOW | OperatorFault.CLOCK:
                # These faults model the behavior of ovnswap's executor for real clusters. Runbooks and scripts do not
                # use that executor, so the faults do not apply to them.
                if is_guarded(self._case.request.procedure) and self._case.export is None:
                    self._active_operator_faults[operator_fault] = injected, self._lab.now()
            case OperatorFault.DIES:
                injected.changed = self._dead = True
                raise OperatorDied

    def _break_command(self, fault: NamedFault, injected: InjectedFault) -> None:
        if self._command is None:
            return
        self._timeline.log_event(self._lab.now(), f"operator: {fault.description}", MarkKind.OPERATOR)
        seconds = math.inf if fault.operator_fault is OperatorFault.COMMAND_HANGS else 0.0
        require_command_log(self._lab.command_runner).set_results(self._command.title, [1], seconds)
        injected.changed = self._has_faulty_command = True

    def _disturb_next_call(self, injected: InjectedFault, operator_fault: OperatorFault) -> None:
        if operator_fault is OperatorFault.FAILED_CALL:
            self._failing_call = injected
            return
        self._lost_response_fault = injected
        self._methods_losing_response = (
            MUTATING_METHODS if operator_fault is OperatorFault.LOST_ANSWER else EXEC_METHODS
        )

    def _pause_operator(self) -> None:
        """Advance time for this operator while concurrent operators keep running."""
        until = self._lab.now() + OPERATOR_PAUSE_SECONDS
        while self._second_operators and self._lab.now() < until:
            self._lab.sleep(1.0)
            self._run_other_actors()
        self._lab.sleep(max(0.0, until - self._lab.now()))

    def _delete_old_node(self, injected: InjectedFault) -> None:
        """Power the old node off and delete its Node object. Healing does not bring the machine back."""
        node = self._lab.view().node(self._case.old_node)
        if node is None:
            return
        self._timeline.log_event(self._lab.now(), f"{node.name}: powered off, and its Node is deleted", MarkKind.FAULT)
        self._context.forgiven |= {node.address}
        self.affected_nodes.pop(node.name, None)
        self._broken_nodes.pop(node.name, None)
        injected.inject(Fault(FaultKind.NODE_DOWN, (node.name,)))
        self._lab.delete_node(node.name)
        injected.changed, self.deleted_address = True, node.address

    def _revert(self, injected: InjectedFault, action: Callable[[LabExecutor], bool]) -> None:
        injected.changed = action(self._lab)
        if injected.changed:
            # The revert starts an uncontrolled rollout, so do not blame the procedure for a quorum loss during it.
            self._context.record_foreign_rollout(self._lab.now())

    def _kick(self, injected: InjectedFault) -> None:
        # Exempt each kick immediately. If it costs quorum, the monitor learns of that before the next kick is sent.
        lab = ObservedExecutor(self._lab, self._observer, AUTOMATION)
        if self._automation.kick_unlisted_servers(lab, lambda: self._context.exempt_quorum_loss(self._lab.now())):
            injected.changed = True
            self._timeline.log_event(
                self._lab.now(), "automation kicked a server that is not in its list", MarkKind.OPERATOR
            )
        if lab.acts:
            self._close_log()  # The log has only the operator's calls, so it no longer determines the cluster's state.

    def _start_second_operator(self, injected: InjectedFault, operator_fault: OperatorFault) -> None:
        request, old_address = self._case.request, ""
        if operator_fault is OperatorFault.OTHER:
            targets, view = (request.node, request.spare), self._automation.view
            node_name = second_operator.pick_uninvolved_member(view, targets)
            request = PlanRequest(
                ProcedureName.GUARDED, PlanVerb.REMOVE, node_name, fewest_restarts=request.fewest_restarts
            )
            old_address = node.address if (node := view.node(request.node)) is not None else ""

        def log(message: str) -> None:
            self._timeline.log_event(self._lab.now(), f"the second operator: {message}", MarkKind.OPERATOR)

        lab = ObservedExecutor(self._lab, self._observer, "the second operator")
        operator = SecondOperator(lab, lambda: build_plan(request, self._lab.view(), self._lab.files), log)
        self._second_operators.append((injected, operator, old_address))
        self._run_second_operator(injected, operator, old_address)

    def _run_second_operator(self, injected: InjectedFault, operator: SecondOperator, old_address: str) -> None:
        operator.take_turn()
        injected.changed |= operator.changed
        if old_address and (operator.done or (operator.has_ended and self._is_removed(old_address))):
            self._context.taken_out.add(old_address)

    def _is_removed(self, address: str) -> bool:
        """Return whether ``address`` is absent from NODE_IPS and from both databases.

        This checks the cluster, because an operator that stopped before its last step may still have removed the
        member.
        """
        view = self._lab.view()
        hosts = [member_hosts(view, database) for database in DATABASES]
        return all(hosts) and not any(address in known for known in (view.node_ips, *hosts))
