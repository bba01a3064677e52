"""Run one case from start to finish. In the simulator, the result is a pure function of the case.

The plan runs while a client writes and the case's faults are injected. With ovnswap's own (guarded) procedure, the
operator then waits and reruns a command that did not complete, as the runner's errors advise. Finally, the faults are
healed and the cluster is checked. Safety properties must always hold. The other properties must hold at the end, when
no fault is active.
"""

import hashlib
import json
import math
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health, pod_network
from harness.cluster.client_history import History
from harness.cluster.forecast import Standing
from harness.cluster.problems import HealthProblem
from harness.cluster.procedure_names import MEMBERSHIP_VERBS, PlanVerb, ProcedureName
from harness.cluster.runs.events import Event, EventKind
from harness.cluster.runs.explanation import Explanation
from harness.cluster.runs.recording import Recording
from harness.cluster.switches import SwitchRestarts
from harness.errors import BadInput, Interrupted, NothingToDo, Refused, WaitTimeout
from harness.executor import LabExecutor
from harness.invariants import Violation
from harness.invariants.base import (
    Reason,
    find_violation,
)
from harness.invariants.liveness import describe_blocked_ports, describe_missing_writes
from harness.invariants.outages import Server
from harness.invariants.procedure.quorum import WorstMargin
from harness.procedures import mutations
from harness.procedures.custom.own_steps import PendingSteps, StepTracker
from harness.procedures.plan import Plan, is_guarded, is_python_procedure
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.rules.client_ports import probe_members
from harness.procedures.steps.nodes import add_file_damage
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.damage import MAX_UNNOTICED_STALL, ControlResult, DamageLevel, has_lost_rows
from harness.rehearsal.faults import catalogue, partial_heal
from harness.rehearsal.faults.catalogue import MISCONFIGURATIONS, FaultContext, OperatorFault
from harness.rehearsal.faults.initial import faulty_nodes
from harness.rehearsal.faults.injection import DuePredicate, FaultInjector, NoEffect
from harness.rehearsal.faults.operator_log import compute_fingerprint
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.timeline import Timeline
from harness.rehearsal.verdict import (
    CONVERGENCE_TIMEOUT,
    FAILING_VERDICTS,
    Oracle,
    Verdict,
    departing_and_joining_nodes,
    name_outcome,
)
from harness.rehearsal.waiver import StallWaiver
from harness.runner import Pace, Progress
from harness.runner.evaluation import await_service, await_write
from harness.runner.explain.failure import FailureExplainer
from harness.runner.explain.trace import RunTrace
from harness.runner.recorder import RunRecorder
from harness.runner.session import ObservedExecutor
from harness.tape import Edit, Tape

__all__ = [
    "CONVERGENCE_TIMEOUT",
    "FAILING_VERDICTS",
    "RehearsalRun",
    "RunState",
    "RunSummary",
    "Trace",
    "Verdict",
    "affected_nodes",
    "has_lasting_outage",
    "role_abbreviations",
    "run",
    "run_recorded",
    "run_traced",
]

MAX_RETRIES = 3
"""The maximum number of times that the operator reruns a stopped command."""
RETRY_DELAY = 120.0
"""The simulated seconds before a retry, which give Kubernetes and Raft time to detect the fault."""
SECOND_OPERATOR_TIMEOUT = 3600.0
"""The timeout in simulated seconds for a concurrent operator.

It allows for several attempts, each of which may wait.
"""
_MAX_RESTART_BACKOFF = 330.0
"""The kubelet's longest delay before it restarts a container, in seconds, with a margin for its sync period."""
_SERVER_START_SECONDS = 10.0

FALLBACK_SEED = 1
"""The seed for the random delays that are used if no leader is elected with the case's own delays."""
POLL_BACKOFF = 0.05
"""The interval between polls of an unhealthy cluster, as a fraction of the time waited so far."""
REPLICATION_DELAY = 10.0
"""The simulated seconds allowed for the last acknowledged row to reach the followers."""

WRITE_TIMEOUT = 20.0
"""The simulated seconds allowed for a write to succeed once there is a leader. ovn-northd pauses for up to 8 s."""

SELF_RECOVERY_SECONDS = 60.0
"""The simulated seconds in which writes normally resume after a fault, which can take several elections.

This excludes the waits for ovn-northd's back-off and for the lock of an unresponsive instance, which end by themselves.
"""


@dataclass(frozen=True, slots=True)
class RunSummary:
    """The result of one rehearsal run. Times are simulated seconds, except for ``cpu``, which is CPU time.

    Attributes:
        problems: Why the run failed or was refused.
        ends: The outcome of each attempt to run the command, such as ``done`` or ``stopped``.
        stalls: The longest periods in which nb and sb acknowledged no writes.
        at_zero: The time during which the weaker database could not tolerate a failure.
        without: The time during which a database had no quorum.
        lowest: The lowest number of server failures that either database could tolerate.
        story: The event log. By default, it is kept only if the run failed or did lasting damage.
        digest: A fingerprint of the run. The same case gives the same digest in every process.
        states, elections: Empty, except in runs of ``bench/hunt.py``.
        broken: A message for each step that acted although its precondition failed, or was reported done too early.
        sent: A hash of the sequence of changes that the procedure made.
        moments: The cluster state at the time each fault was injected.
        unused: The overrides of random choices that the run never reached.
    """

    case: Case
    verdict: Verdict
    problems: tuple[Reason, ...]
    ends: tuple[str, ...]
    stalls: tuple[float, float]
    at_zero: float
    without: float
    lowest: int
    story: tuple[Event, ...]
    digest: str
    cpu: float
    states: tuple[str, ...] = ()
    elections: tuple[int, ...] = ()
    broken: tuple[str, ...] = ()
    sent: str = ""
    moments: tuple[FaultContext, ...] = ()
    unused: tuple[str, ...] = ()
    recovers: bool = False
    """Whether the tested program recovers databases that have no leader, so writes cannot succeed until it has."""
    ends_without_quorum: bool = False
    """Whether nb or sb had no quorum at the end, or regained it only because the lab undid a permanent fault."""
    explanation: Explanation | None = None
    """The explanation of a failed run. A refused run has one if its event log was kept."""
    northd_backoff: float = 0.0
    """The part of the longest write stall that is due to the simulated ovn-northd's reconnection back-off."""
    unobserved: float = 0.0
    """The time during which the quorum of a real cluster was unknown. ``at_zero`` and ``without`` do not include it."""
    skipped_steps: tuple[str, ...] | None = None
    """The procedure's own steps that a takeover by the guarded procedure skipped, or None if there was no takeover."""
    switch_restarts: SwitchRestarts | None = None
    """The restarts of the ovs-ovn pods, or None if they were not measured."""
    leftovers: tuple[Violation, ...] = ()
    """The problems in the final state of an unsafe plan run, whose ``problems`` are only the safety violations."""
    repaired_at: float | None = None
    """The time at which the lab undid a permanent fault, for example by powering on a lost node."""
    stalls_until_repair: bool = False
    """Whether writes had not resumed by themselves at ``repaired_at``, so ``stalls`` is only a lower bound."""
    stalls_until_rerun: bool = False
    """Whether the longest stall ended only after the operator had rerun the command and changed the cluster."""
    skipped_command: str = ""
    """The location and text of the first command that the lab skipped although the result may depend on it, or ""."""
    new_pod_wait: float = 0.0
    """The longest time in which a new pod could get no network (:mod:`harness.cluster.pod_network`)."""
    ends_without_service: bool = False
    """Whether new pods got no network at the end, or only after a rerun or after the lab undid a permanent fault."""
    control: ControlResult | None = None
    """The result of the same faults without the change, or None if the run was not compared with it."""

    @property
    def damage(self) -> DamageLevel:
        if has_lost_rows(self.problems):
            return DamageLevel.LOST_ROWS
        if self.ends_without_quorum:
            return DamageLevel.LASTING_QUORUM_LOSS
        if self.ends_without_service or self.stalls_until_repair or self.stalls_until_rerun:
            return DamageLevel.LASTING_STALL
        has_stalled = max(self.stalls) > MAX_UNNOTICED_STALL or self.new_pod_wait > pod_network.MAX_RESTART_SECONDS
        return DamageLevel.STALL if has_stalled else DamageLevel.NONE

    @property
    def is_inconclusive(self) -> bool:
        """Whether the run did not fail, but proves nothing because the lab skipped a command."""
        return bool(self.skipped_command) and self.verdict in (Verdict.DONE, Verdict.REFUSED)

    @property
    def stall_without_backoff(self) -> float:
        """The longest write stall, without :attr:`northd_backoff`. The default limit applies to this value."""
        return max(self.stalls) - self.northd_backoff

    @property
    def reasons(self) -> tuple[str, ...]:
        """The :attr:`problems`, formatted for reports."""
        return tuple(map(str, self.problems))

    @property
    def violations(self) -> tuple[Violation, ...]:
        """The property violations among :attr:`problems`."""
        return tuple(filter(None, map(find_violation, self.problems)))

    @property
    def outcome(self) -> str:
        """The verdict as human-readable output names it."""
        return name_outcome(self.verdict, self.problems)

    @property
    def has_failed(self) -> bool:
        return self.verdict in FAILING_VERDICTS

    @property
    def is_unacceptable_refusal(self) -> bool:
        """Whether a Python procedure or an export refused to run although the cluster had no fault."""
        case = self.case
        is_fault_free = not (case.planned_faults or case.spec.down or faulty_nodes(case.spec))
        must_complete = is_python_procedure(case.request.procedure) or case.export is not None
        return self.verdict is Verdict.REFUSED and is_fault_free and must_complete


@dataclass(frozen=True, slots=True)
class Trace:
    """The random choices, events and client writes of a run. An event is a time and a text."""

    choices: list[int]
    events: list[tuple[float, str]]
    lab_events: list[tuple[float, str]]
    writes: list[tuple[str, str, float, float | None]]

    @property
    def digest(self) -> str:
        events = sorted([*self.events, *self.lab_events], key=lambda event: event[0])
        return hashlib.sha256(json.dumps([self.choices, events, self.writes]).encode()).hexdigest()[:16]


@dataclass(frozen=True, slots=True)
class RunState:
    """The state of a run. Runs of the same fault with the same state continue identically."""

    fingerprint: str
    ignored_outages: tuple[Server, ...] | None
    """The servers that were down when the procedure made a change, or None to match any such servers.

    They decide only who is responsible for a later quorum loss.
    """


def run_traced(case: Case) -> tuple[RunSummary, tuple[Edit, ...]]:
    """Simulate ``case``, and return its summary and every random choice that differed from the default."""
    tape = case.tape()
    summary, _ = _run_in_new_lab(case, "sim", tape, tell=True)
    return summary, tape.deviations()


def run(case: Case, backend: str = "sim", *, tell: bool = False, recorder: RunRecorder | None = None) -> RunSummary:
    """Run ``case`` once and return its summary.

    ``tell`` keeps the event log even if the run passes. ``recorder`` receives events as they occur. Raises
    :class:`BadInput` if the procedure does not apply to the cluster or the backend is unavailable.
    """
    return _run_in_new_lab(case, backend, case.tape(), recorder, tell=tell)[0]


def run_recorded(case: Case, backend: str = "sim") -> tuple[RunSummary, Recording]:
    """Run ``case`` like :func:`run`, and also return a recording of its events.

    Recording is slower but does not affect the run. Raises the same errors as :func:`run`.
    """
    recorder = RunRecorder()
    summary, history = _run_in_new_lab(case, backend, case.tape(), recorder, tell=True)
    recording = recorder.recording(backend, summary.outcome, summary.reasons, history)
    return summary, replace(recording, explanation=summary.explanation)


def _run_in_new_lab(
    case: Case, backend: str, tape: Tape, recorder: RunRecorder | None = None, *, tell: bool
) -> tuple[RunSummary, History | None]:
    """Run ``case`` in a new lab and return the summary and the client's write history."""
    cpu_start = time.process_time()
    with closing(open_lab(case, backend, tape)) as lab:
        if recorder is not None:
            lab.subscribe_to_messages(recorder.record_message)
        trial = RehearsalRun(case, lab, tape, recorder)
        trial.execute()
        return trial.summary(cpu_start, tell=tell), trial.history


class RehearsalRun:
    """One run of a rehearsal case. Call :meth:`execute`, then :meth:`evaluate` or :meth:`summary`.

    ``tape`` must be the source of random choices with which the lab was created.
    """

    def __init__(
        self,
        case: Case,
        lab: LabExecutor,
        tape: Tape,
        recorder: RunRecorder | None = None,
        reached: Callable[[DuePredicate], None] | None = None,
    ) -> None:
        self._case = case
        self._lab = lab
        self._tape = tape
        self._recorder = recorder
        self._oracle = Oracle(case, lab)
        observer = self._oracle.observer
        observer.trace = self._trace = RunTrace(lab.now())
        self._waiver = StallWaiver(observer, is_accepted=case.request.accepts_outage)
        self._timeline = Timeline(observer, recorder)
        self._injector = FaultInjector(lab, observer, self._timeline, case, reached)
        self._request = case.request
        self._export_operator = case.export.create_operator(lab) if case.export is not None else None
        self._outcomes: list[str] = []
        self._history: History | None = None
        self._has_healed = False
        self._skipped_steps: tuple[str, ...] | None = None
        self._tracker: StepTracker | None = None
        """The pending steps of a user's procedure, while its run is unfinished."""
        self._has_lost_quorum_permanently = False
        self._repaired_at: float | None = None
        self._rerun_times: list[float] = []
        """The start of each rerun that was not refused."""
        self._problem_cache: tuple[ClusterView, tuple[str, ...], list[HealthProblem]] | None = None
        """A cache of the last view, the nodes that were left broken at that time, and the problems found."""

    def switch_case(self, case: Case) -> None:
        """Continue this run with the faults of ``case``. Call this before the first of those faults is due."""
        self._case = case
        self._injector.switch_case(case)

    def send_state_to(self, receiver: Callable[[RunState], None]) -> None:
        """Pass the run's state to ``receiver`` before time first advances after the only fault.

        Not every run has such a moment.
        """

        def send(operator_state: tuple[object, ...]) -> None:
            tape, trace = self._tape, self.trace()
            # The order of the choices so far matters only if they have different values.
            choices = len(tape.names) if tape.is_fault_free and not any(tape.taken) else (tape.names, tape.taken)
            violations = self._oracle.observer.monitor.violations, self._injector.monitor.violations
            state = operator_state, choices, sorted(trace.events), trace.lab_events, self._lab.fired(), violations
            outages = self._oracle.context.outages.current
            ignored = tuple(server for server, outage in outages.items() if outage.ignored_at < math.inf)
            receiver(RunState(compute_fingerprint(state), ignored))

        self._injector.on_first_wait = send

    def send_views_to(self, observer: Callable[[ClusterView], None]) -> None:
        """Pass each view that the run polls to ``observer``."""
        self._timeline.on_view = observer

    @property
    def history(self) -> History | None:
        """Return the client's write history, or None until :meth:`execute` has finished."""
        return self._history

    @property
    def has_checked_quorum_loss(self) -> bool:
        """Whether too few servers were running at some time, so that P2 had to decide who was responsible."""
        return any(sample.margin < 0 for sample in self._oracle.monitor.get_property(WorstMargin).samples)

    # -- Execution --

    def execute(self) -> None:
        client = self._lab.client()
        client.start(skips_idle_writes=True)
        try:
            self._attempt()
            self._injector.prepare_for_retry()
            self._check_misconfigured_cluster()
            if self._may_retry:
                self._retry()
            self._end_faults_and_settle()
            if self._may_retry:
                self._retry_refused()
            if self._has_leaders():
                await_service(self._lab, client, self._oracle.before)
        except NoEffect:
            return
        finally:
            self._history = client.stop()
            self._injector.stop_other_actors()
        self._lab.sleep(REPLICATION_DELAY)

    def _check_misconfigured_cluster(self) -> None:
        """Check the cluster that the first attempt has left, before the operator fixes a misconfigured node.

        The final check cannot find these problems, because the rehearsal ends every fault before it.
        """
        planned_faults = [
            fault for fault in self._case.planned_faults if catalogue.get_fault(fault.fault_name) in MISCONFIGURATIONS
        ]
        if len(planned_faults) != 1 or len(self._case.planned_faults) != 1 or not any(self._injector.effects):
            return
        client, problems = self._lab.client(), []
        if is_done := self._outcomes[-1] == "done":
            problems += describe_blocked_ports(view := self._lab.view(), probe_members(self._lab, view))
        # If the misconfigured node was already a leader, the fault alone stops the writes.
        if is_done or self._case.new_node in self._injector.affected_nodes:
            await_write(self._lab, client)
            problems += describe_missing_writes(client.history().without_backoff(), self._oracle.context.disturbed)
        self._oracle.interim_violations += problems

    @property
    def _may_retry(self) -> bool:
        """Whether the operator reruns a command that did not complete.

        Without a fault, a user's procedure or an export must complete in one run, as a saved plan must. A rerun would
        hide that it stops every time.
        """
        case = self._case
        if is_python_procedure(case.request.procedure) or (case.export and is_guarded(case.request.procedure)):
            return bool(case.planned_faults or case.spec.down or faulty_nodes(case.spec))
        return is_guarded(case.request.procedure)

    @property
    def _pending(self) -> PendingSteps | None:
        return self._tracker.pending if self._tracker is not None else None

    def _attempt(self) -> None:
        """Create the plan, run it once and record the outcome."""
        if self._export_operator is not None:
            if self._request.accept_stall and not self._outcomes:
                self._waiver.start_attempt(self._plan().steps)
            session = ObservedExecutor(self._injector, self._oracle.observer)
            attempt = self._export_operator.attempt(session, self._watch, self._case.pace)
            self._record_outcome(attempt.outcome, attempt.reason, session.acts)
            return
        try:
            plan = self._plan()
        except BadInput as error:
            if not self._outcomes:
                raise
            self._trace.record_planning_error(self._lab.now(), error)
            # On a retry, an error from planning means that the work is complete or that the command cannot be rerun.
            self._record_outcome("done" if isinstance(error, NothingToDo) else "stopped", str(error))
            return
        session = ObservedExecutor(self._injector, self._oracle.observer)
        if (takeover := plan.takeover) is not None and not plan.refusals:
            self._add_skipped_steps(takeover.evidence, f"{takeover.seen} ({takeover.why})")
        if is_python_procedure(plan.author) and not plan.refusals:
            self._tracker = StepTracker(plan, self._lab.view(), self._pending)
        self._waiver.start_attempt(plan.steps)
        attempt = session.attempt(plan, watch=self._watch, pace=Pace(self._case.pace))
        if isinstance(attempt.error, Interrupted):  # The real user interrupted the run, not the simulated operator.
            raise KeyboardInterrupt from None
        self._record_outcome(attempt.outcome, attempt.reason, session.acts)

    def _add_skipped_steps(self, skipped: tuple[str, ...], event: str) -> None:
        self._skipped_steps = tuple(dict.fromkeys((*(self._skipped_steps or ()), *skipped)))
        self._timeline.log_event(self._lab.now(), event)

    def _watch(self, progress: Progress) -> None:
        if self._tracker is not None:
            self._tracker.record_event(progress.kind, progress.number, self._oracle.observer.last)
        self._waiver.watch(progress)
        self._injector.watch(progress)

    def _plan(self) -> Plan:
        view = self._lab.view()
        is_rerun = bool(self._outcomes) and self._outcomes[-1] != "done"
        if is_rerun and is_guarded(self._request.procedure) and self._request.verb in MEMBERSHIP_VERBS:
            view = add_file_damage(self._lab, view)  # A fault may have damaged a file, and `apply` would detect that.
        # A real rerun finds the address of a deleted Node in the run record.
        request = replace(self._request, node_address=self._injector.deleted_address, pending=self._pending)
        try:
            plan = build_plan(request, view, self._lab.files)
        except Refused as error:
            if not self._outcomes:
                raise
            # The run has left the cluster in this state. That is a result of the run, and must not end the rehearsal.
            raise BadInput(error.seen, why=error.why, todo=error.todo) from error
        return mutations.apply_mutation(plan, self._case.mutation, view) if self._case.mutation else plan

    def _record_outcome(self, outcome: str, reason: str, action_count: int = 0) -> None:
        if outcome == "done" and self._tracker is not None:
            if (error := self._tracker.check_end(self._lab.view())) is None:
                self._tracker = None
            else:
                outcome, reason = "stopped", str(error)
                self._trace.record_planning_error(self._lab.now(), error)
        self._outcomes.append(outcome)
        if self._recorder is not None:
            self._recorder.end_attempt(outcome)
        message = f"attempt ended: {outcome}" + (f": {reason}" if reason else "")
        self._timeline.add_event(Event(self._lab.now(), message, EventKind.ATTEMPT_ENDED))
        self._oracle.record_outcome(outcome, reason, action_count)

    def _retry(self) -> None:
        for attempt in range(MAX_RETRIES):
            # Do not retry after two leaders were elected in one term (S1). They keep sending conflicting entries to the
            # same servers, and no command can fix that.
            has_two_leaders = any(violation.invariant == "S1" for violation in self._oracle.observer.monitor.violations)
            if self._outcomes[-1] == "done" or has_two_leaders:
                return
            self._lab.sleep(RETRY_DELAY)
            if attempt == 1:
                # Before the second retry, end the faults. The plan may be waiting for a machine that is down.
                self._heal()
            action = "runs the same command again"
            if self._request.reconcile and not self._case.request.reconcile:
                action = "runs the command again with --reconcile"
            if self._export_operator is not None and self._export_operator.resume_command:
                action = f"runs {self._export_operator.resume_command}"
            elif self._export_operator is not None:
                self._export_operator = None
                self._request = replace(self._request, procedure=ProcedureName.GUARDED, given=None, saved=None)
                action = "finishes the change with ovnswap apply"
            elif replace(self._request, pending=self._pending).resumes_stored_plan:
                action = "applies the saved plan again"
            elif (
                self._case.planned_faults
                and is_python_procedure(self._request.procedure)
                and self._request.function is None
            ):
                # Only the saved steps of this Python procedure are available, not its code. They cannot adapt to a
                # partially applied change, so resume with the built-in procedure.
                self._request = replace(self._request, procedure=ProcedureName.GUARDED, given=None, saved=None)
                action = "runs ovnswap resume --procedure guarded"
            started = self._lab.now()
            self._timeline.log_event(started, f"the operator {action}")
            self._attempt()
            if self._outcomes[-1] != "refused":
                self._rerun_times.append(started)

    def _retry_refused(self) -> None:
        """Rerun a refused command if it is allowed now that faults and other operators have stopped.

        Add ``--reconcile`` if the plan is still refused without it.
        """
        if self._outcomes[-1] != "refused":
            return
        with suppress(BadInput):
            for request in (self._request, replace(self._request, reconcile=True)):
                self._request = request
                if not self._plan().refusals:
                    self._timeline.log_event(
                        self._lab.now(), f"interference has ended: {self._request.quoted_arguments} is allowed"
                    )
                    self._retry()
                    self._await_healthy()
                    return

    def _end_faults_and_settle(self) -> None:
        """End the faults, then wait until the cluster is healthy or the timeout expires."""
        # Wait for temporary faults to expire. With partial healing, they last until _heal instead.
        if not self._case.core:
            self._lab.sleep(
                max(
                    (catalogue.get_fault(fault.fault_name).duration for fault in self._case.planned_faults), default=0.0
                )
            )
        self._heal()
        self._injector.await_other_actors(SECOND_OPERATOR_TIMEOUT)
        self._await_foreign_rollout()
        faults_ended = self._lab.now()
        if not self._await_healthy() and not self._has_leaders():
            # Fixed election timers can collide forever, whereas real ones are randomized each time.
            self._timeline.log_event(self._lab.now(), "no leader was elected, so timers and delays are now randomized")
            self._tape.randomize_remaining(FALLBACK_SEED)
            self._await_healthy()
        if self._lab.now() > faults_ended:
            self._lab.sleep(WRITE_TIMEOUT)  # Give a client that was waiting for a leader time to write again.
        self._await_servers_in_backoff()

    def _await_servers_in_backoff(self) -> None:
        """Wait until each crash-looping server runs again, if the plan bootstraps a cluster.

        Only the statuses of running servers then show a second cluster (property S15). The kubelet's back-off would
        otherwise decide whether the final check finds it.
        """
        if self._case.request.verb not in (PlanVerb.RECOVER, PlanVerb.RESTORE):
            return

        def has_none_waiting() -> bool:
            return all(pod.reason != "CrashLoopBackOff" for pod in self._lab.view().pods_of(CENTRAL))

        if has_none_waiting():
            return
        with suppress(WaitTimeout):
            self._lab.wait(has_none_waiting, _MAX_RESTART_BACKOFF, "the crash-looping containers to start")
            self._lab.sleep(_SERVER_START_SECONDS)

    def _await_foreign_rollout(self) -> None:
        """Wait for the rollout that an injected change of ovn-central's pod template started.

        A health check is not enough, because the cluster looks healthy between two pod restarts.
        """
        if not any(
            catalogue.get_fault(fault.fault_name).operator_fault is OperatorFault.TEMPLATE
            for fault in self._case.planned_faults
        ):
            return

        def has_finished() -> bool:
            self._timeline.observe(view := self._lab.view())
            central = view.workload(CENTRAL)
            if central is None or central.paused:
                return True
            return central.updated == central.current == central.ready == central.replicas

        self._lab.sleep(self._lab.timing.poll)  # The Deployment's status does not reflect the new template at first.
        with suppress(WaitTimeout):  # The verdict reports a rollout that is stuck.
            self._lab.wait(has_finished, CONVERGENCE_TIMEOUT, f"the rollout of {CENTRAL} to finish")

    def _heal(self) -> None:
        """End all faults. If the case allows it, a random subset of the nodes stays broken."""
        # Healing also powers on a node that is lost permanently. A real cluster would stay as it is now.
        ends_permanent_fault = not self._has_healed and any(map(is_permanent, self._case.planned_faults))
        if ends_permanent_fault:
            self._has_lost_quorum_permanently = not _has_running_majority(self._lab.view())
        self._has_healed = True
        self._injector.heal(self._tape.choose)
        self._oracle.unhealed_nodes = self._injector.unhealed_nodes
        if ends_permanent_fault and set(self._injector.affected_nodes).difference(self._injector.unhealed_nodes):
            self._repaired_at = self._lab.now()

    def _await_healthy(self) -> bool:
        """Poll with backoff until the cluster is healthy. Return False on timeout."""
        start = self._lab.now()
        while self._health_problems():
            waited = self._lab.now() - start
            if waited >= CONVERGENCE_TIMEOUT:
                problems = "; ".join(map(str, self._health_problems()[:3]))
                self._timeline.log_event(self._lab.now(), f"still unhealthy: {problems}")
                return False
            pause = min(waited * POLL_BACKOFF, CONVERGENCE_TIMEOUT - waited)
            self._lab.sleep(max(self._lab.timing.poll, pause))  # The lower bound ensures that time advances.
            self._timeline.observe(self._lab.view())
        return True

    def _has_leaders(self) -> bool:
        view = partial_heal.without_broken_nodes(self._lab.view(), self._injector.unhealed_nodes)
        return all(view.leader(database) is not None for database in DATABASES)

    def _health_problems(self) -> list[HealthProblem]:
        key = self._lab.view(), self._injector.unhealed_nodes
        if self._problem_cache is None or self._problem_cache[0] is not key[0] or self._problem_cache[1] != key[1]:
            self._problem_cache = *key, partial_heal.problems(*key)
        return self._problem_cache[2]

    # -- Evaluation --

    def evaluate(self) -> tuple[Verdict, tuple[Reason, ...]]:
        """Return the verdict and its reasons. The verdict is ``VOID`` if no fault was injected or had an effect."""
        effects = self._injector.effects or [False] * len(self._case.planned_faults)
        return self._oracle.verdict(effects, self._history, self._plan)

    # -- Summary --

    def summary(self, began: float, *, tell: bool = False) -> RunSummary:
        """Evaluate and summarize the run after :meth:`execute`. ``began`` is the process's CPU time at its start.

        ``tell`` keeps the event log even if the run passed.
        """
        verdict, reasons = self.evaluate()
        assert self._history is not None, "the run must finish before it is summarized"
        nb, sb = (self._history.longest_stall(database) for database in (Database.NB, Database.SB))
        needs_explanation = verdict in FAILING_VERDICTS or (tell and verdict is Verdict.REFUSED)
        undelayed = self._history.without_backoff()
        stall = max(undelayed.longest_stall(database) for database in Database)
        summary = RunSummary(
            case=self._case,
            verdict=verdict,
            problems=reasons,
            ends=tuple(self._outcomes),
            stalls=(nb, sb),
            at_zero=self._timeline.seconds_at_zero_tolerance,
            without=self._timeline.seconds_without_quorum,
            lowest=self._timeline.lowest_tolerance,
            story=(),
            digest=self.trace().digest,
            cpu=time.process_time() - began,
            broken=tuple(self._injector.monitor.violations),
            moments=self._injector.fault_contexts,
            unused=self._tape.unused,
            ends_without_quorum=self._oracle.ends_without_quorum or self._has_lost_quorum_permanently,
            sent=hashlib.sha256("\n".join(self._injector.monitor.sent).encode()).hexdigest()[:16],
            explanation=self._explain(reasons) if needs_explanation else None,
            northd_backoff=max(nb, sb) - stall,
            unobserved=self._timeline.seconds_unobserved,
            leftovers=self._oracle.leftovers,
            skipped_steps=self._skipped_steps,
            switch_restarts=self._oracle.observer.read_switch_restarts(),
            repaired_at=self._repaired_at,
            stalls_until_repair=self._repaired_at is not None and _has_lasting_stall(undelayed, self._repaired_at),
            stalls_until_rerun=_is_longest_stall_lasting(self._history, self._rerun_times),
            new_pod_wait=pod_network.find_longest_wait(self._history, self._repaired_at),
            ends_without_service=self._has_lost_service(self._history),
        )
        needs_story = tell or summary.has_failed or summary.damage.is_lasting
        return replace(summary, story=self._event_log()) if needs_story else summary

    def _has_lost_service(self, history: History) -> bool:
        """Return whether new pods got no network at some time, and would not have got one again without help."""
        if self._oracle.unserved or self._oracle.ends_without_quorum or self._has_lost_quorum_permanently:
            return True
        if self._repaired_at is not None and has_lasting_outage(history, self._repaired_at):
            return True
        is_blocked_at_rerun = any(pod_network.is_blocked_for_long(history, at) for at in self._rerun_times)
        return is_blocked_at_rerun or _is_longest_stall_lasting(history, self._rerun_times)

    def _explain(self, reasons: tuple[Reason, ...]) -> Explanation:
        if self._oracle.outage is not None and self._history is not None:
            return self._create_explainer().explain_stall(self._history, self._oracle.outage)
        observer = self._oracle.observer
        violations = [violation for violation in observer.monitor.violations if violation in reasons]
        return self._create_explainer().explain(violations, reasons)

    def _create_explainer(self) -> FailureExplainer:
        is_python = is_python_procedure(self._case.request.procedure)
        return FailureExplainer(self._oracle.observer, names_step_classes=is_python)

    def trace(self) -> Trace:
        """Return the trace so far. It has no writes until :meth:`execute` has finished."""
        writes = self._history.without_backoff().writes if self._history is not None else ()
        return Trace(
            choices=self._tape.taken,
            events=[(event.at, event.text) for event in self._timeline.events],
            lab_events=[(action.at, action.event.text) for action in self._lab.list_events()],
            writes=[(write.database.value, write.row, write.invoked, write.acknowledged) for write in writes],
        )

    def _event_log(self) -> tuple[Event, ...]:
        events = [*self._timeline.events, *(action.event for action in self._lab.list_events())]
        return tuple(sorted(events, key=lambda event: event.at))


def is_permanent(planned: PlannedFault) -> bool:
    """Return whether the fault lasts until the lab undoes it, as the loss of a node does."""
    fault = catalogue.get_fault(planned.fault_name)
    return partial_heal.is_lasting(fault.kinds) and not fault.duration


def _has_lasting_stall(history: History, at: float) -> bool:
    """Return whether nb or sb was in a write stall at the time ``at``, and had had enough time to recover by itself.

    The lab ends the faults right after the last step, so a younger stall may only be waiting for an election.
    """
    gaps = (gap for database in DATABASES for gap in history.stalls(database, SELF_RECOVERY_SECONDS))
    return any(start + SELF_RECOVERY_SECONDS <= at <= end for start, end in gaps)


def has_lasting_outage(history: History, at: float) -> bool:
    """Return whether new pods got no network at the time ``at``, although the cluster had had time to recover."""
    return _has_lasting_stall(history.without_backoff(), at) or pod_network.is_blocked_for_long(history, at)


def _is_longest_stall_lasting(history: History, times: list[float]) -> bool:
    """Return whether the longest stall still lasted at one of ``times``, after enough time to recover by itself."""
    if not times:
        return False
    gaps = (gap for database in DATABASES for gap in history.stalls(database, SELF_RECOVERY_SECONDS))
    start, end = max(gaps, key=lambda gap: gap[1] - gap[0], default=(0.0, 0.0))
    return any(start <= at <= end and _has_lasting_stall(history.without_backoff(), at) for at in times)


def _has_running_majority(view: ClusterView) -> bool:
    return all(
        Standing(health.member_hosts(view, database), health.running_hosts(view, database)).margin >= 0
        for database in DATABASES
    )


def affected_nodes(case: Case) -> tuple[str, ...]:
    """Return the target of each of the case's faults, without duplicates.

    A target is a node name or a description such as ``nb-leader``. Descriptions are returned as they are, because the
    node that they match is only known during the run.
    """
    return tuple(dict.fromkeys(fault.node for fault in case.planned_faults if fault.node))


def role_abbreviations(request: PlanRequest, view: ClusterView) -> dict[str, str]:
    """Map the address of each departing node to "L" and of each joining node to "N"."""
    departing, joining = departing_and_joining_nodes(request)
    letters = [(name, "L") for name in departing] + [(name, "N") for name in joining]
    return {node.address: letter for name, letter in letters if (node := view.node(name)) is not None}
