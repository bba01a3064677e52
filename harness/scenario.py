"""The API for writing scenarios: choose a node by its role, run a plan while a client writes, and check the outcome.

See ``docs/how-to/write-a-scenario.md`` for a guide. ``ovnswap init`` writes a first scenario that uses this module.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, TypeVar

from _ovnswap_pytest import _step_times
from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health
from harness.cluster._commands import CommandCall, require_command_log
from harness.cluster._explanation import Explanation
from harness.cluster._switch_restarts import SwitchRestarts
from harness.cluster.client_history import History
from harness.cluster.event_tags import StepEvent
from harness.cluster.faults import CLEARING_FAULTS, FAULT_PROPERTIES, Fault, FaultKind, FaultPlan
from harness.cluster.procedure_names import ProcedureName
from harness.cluster.recording import MarkKind, Recording
from harness.cluster.spec import ClusterSpec
from harness.errors import NothingToDo, WaitTimeout
from harness.executor import Capability, LabExecutor
from harness.executors._setup_transfers import transfer_for_setup
from harness.invariants import CATALOGUE, EndState, Invariant, Monitor, Violation
from harness.procedures._handover import drop_finished_steps, plan_final_steps
from harness.procedures._node_stop import check_live_stop
from harness.procedures._pending_steps import PendingSteps, StepTracker
from harness.procedures._stop_checks import is_allowed
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_reference_plan
from harness.rehearsal.verdict import FAILING_VERDICTS, RunFindings, give_verdict
from harness.report._switch_text import format_run_restarts
from harness.report.scenario_runs import ExemptedViolation, RunConditions, RunMetrics, current_log
from harness.runner import Pace, Progress, RunResult
from harness.runner._explain.failure import FailureExplainer
from harness.runner._explain.trace import RunTrace
from harness.runner._explain.tracebacks import hide_own_frames
from harness.runner.recorder import RunRecorder
from harness.runner.runner import MEMBERSHIP_VERBS
from harness.runner.session import CLOCK_RESOLUTION as CLOCK_RESOLUTION  # noqa: PLC0414
from harness.runner.session import AttemptResult, MonitoredExecutor
from harness.util.tagged_text import tag

if TYPE_CHECKING:
    from harness.executors.kind.applications import ApplicationImpact

HEALTHY_TIMEOUT = 300.0
"""The timeout for a cluster to become healthy after a scenario's setup or fault, in seconds on the executor's clock."""

NORTHD_TIMEOUT = 900.0
"""The time, in seconds on the executor's clock, allowed for rows to reach sb again after a leadership change.

ovn-northd tries the servers in turn and pauses for up to eight real seconds, which the time scale does not shorten.
"""

CAREFUL_PACE = Pace(between=15.0)
"""A pause of 15 s between steps, which imitates a careful operator.

That is long enough for Kubernetes to notice that a kicked server's pod is not Ready.
"""

MAX_RESUMES = 3
"""The number of times that :func:`swap_with_faults` resumes a run that has stopped."""

RESUME_DELAY = 120.0
"""The delay before resuming a stopped run, in seconds on the executor's clock.

It gives Kubernetes and Raft time to react to the fault.
"""

REPLICATION_DELAY = 5.0
"""The time, in seconds on the executor's clock, for the last acknowledged write to reach every follower.

Heartbeats are under 2 s apart.
"""

_MIN_WRITES = 11
"""The number of writes that nb must acknowledge for the checks of :func:`assert_end` to be meaningful."""

_NORMAL_STALL = 5.0
"""The longest write stall, in seconds on the executor's clock, that one leader election normally causes."""

ClusterFactory = Callable[..., LabExecutor]
T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class QuorumLoss:
    """The start of a period in which fewer than a majority of a database's voters were running.

    ``at`` is in seconds on the executor's clock, and ``step`` is the number of the most recently started step, counted
    from 1.
    """

    database: Database
    at: float
    step: int
    step_title: str
    running: int
    voters: int

    def __str__(self) -> str:
        return (
            f"{self.database} lost quorum at {self.at:.0f} s, in step {self.step} ({self.step_title}): "
            f"{self.running} of {self.voters} voters were running"
        )


@dataclass(frozen=True, slots=True)
class Outcome:
    """A finished run: the result of each step, the client's history, the end state and the observations on the way.

    ``worst_margin`` is the lowest number of further server failures that a database could have survived. It is
    negative if a database lost quorum, and ``quorum_losses`` then lists each loss.
    """

    result: RunResult
    history: History
    end: EndState
    worst_margin: int
    monitor: Monitor
    quorum_losses: tuple[QuorumLoss, ...] = ()
    _session: ScenarioExecutor | None = field(default=None, repr=False, compare=False)
    switch_restarts: SwitchRestarts | None = None
    """The restarts of the ovs-ovn pods, or None if they were not measured."""

    def stall(self, database: Database = Database.NB) -> float:
        """Return the longest time, in seconds on the executor's clock, for which ``database`` acknowledged no write."""
        return self.history.longest_stall(database)


class ScenarioExecutor(MonitoredExecutor):
    """An executor wrapper that checks the invariants and records quorum losses, also during pauses between steps.

    Nodes that are already down at the start are treated as faults, so they are not blamed on the procedure.
    """

    def __init__(self, executor: LabExecutor, plan: Plan, own: Sequence[type[Invariant]] = ()) -> None:
        recorder = RunRecorder() if current_log().records_timelines else None
        super().__init__(executor, lambda _margins: self._record_quorum_losses(), plan, recorder, own)
        self.observer.trace = self._trace = RunTrace(executor.now())
        self._explainer: FailureExplainer | None = None
        self._explanation: Explanation | None = None
        self._history: History | None = None
        if recorder is not None:
            self.monitor.context.hear = lambda at, message: recorder.record_event(at, MarkKind.BAD, message)
            current_log().build_timeline = self._build_timeline
        self.worst = 99
        self.quorum_losses: list[QuorumLoss] = []
        self._margins: dict[Database, int] = {}
        self._recorded_samples = 0
        self._step = 0, "before the first step"
        self._procedure = _procedure_label(plan)
        self.record_initial_state(before := executor.view())
        current_log().versions.add(before.versions)
        # A production run exempts every quorum loss, because an unknown fault may have caused it. Turn that exemption
        # off, because a scenario knows all its faults.
        self.monitor.context.excused_until = -1.0
        self.monitor.context.forgiven = frozenset(node.address for node in before.nodes if not node.ready)

    def note_progress(self, progress: Progress) -> None:
        """Remember the current step, so that a quorum loss can name it."""
        self.observer.catch_up()
        self._record_quorum_losses()
        self._step = progress.number, progress.step.title
        _step_times.record_progress(self._procedure, progress)
        if self._recorder is not None:
            self._recorder.record_progress(progress)
            if progress.kind == "started":
                text = tag(f"step {progress.number}: {progress.step.title}", StepEvent(progress.number))
                self._recorder.record_event(progress.at, MarkKind.RUN, text)

    def ended(self, how: str, reason: str = "") -> None:
        super().ended(how, reason)
        if self._recorder is not None:
            self._recorder.end_attempt(how)

    def _finish(self) -> None:
        """Collect the remaining evidence, because the cluster may be closed before an assertion fails."""
        self.observer.catch_up()
        self._record_quorum_losses()
        self._explainer = FailureExplainer(self.observer, names_step_classes=True)

    def _explain(self, violations: Sequence[Violation], problems: Sequence[str]) -> Explanation:
        assert self._explainer is not None
        self._explanation = self._explainer.explain(violations, problems)
        return self._explanation

    def _explain_quorum_loss(self) -> Explanation:
        assert self._explainer is not None
        self._explanation = self._explainer.explain_first_quorum_loss()
        return self._explanation

    def _explain_stall(self, history: History) -> Explanation:
        assert self._explainer is not None
        self._explanation = self._explainer.explain_stall(history)
        return self._explanation

    def _build_timeline(self) -> Recording:
        assert self._recorder is not None
        for at, description in self._explainer.list_faults() if self._explainer is not None else ():
            self._recorder.record_event(at, MarkKind.FAULT, description)
        verdict = "failed" if self._explanation is not None else "done"
        return replace(self._recorder.recording(self.name, verdict, (), self._history), explanation=self._explanation)

    def _record_quorum_losses(self) -> None:
        for sample in self._margin.samples[self._recorded_samples :]:
            self._recorded_samples += 1
            if sample.margin < 0 <= self._margins.get(sample.database, 0):
                counts = len(sample.running), len(sample.members)
                self.quorum_losses.append(QuorumLoss(sample.database, sample.at, *self._step, *counts))
            self._margins[sample.database] = sample.margin
            self.worst = min(self.worst, sample.margin)


def swap(
    executor: LabExecutor,
    plan: Plan,
    *,
    pace: Pace = Pace(),  # noqa: B008
    settle: bool = True,
    own: Sequence[type[Invariant]] = (),
) -> Outcome:
    """Run ``plan`` while a client writes, wait until the cluster is healthy, and return the outcome.

    The plan starts once the client has seen a row arrive in sb. ``own`` lists your own invariants, which
    :func:`assert_end` checks in addition to the built-in ones. With ``settle=False``, do not wait for the cluster to
    become healthy. If the run stops, the runner's error is raised, with an explanation of the failure as a note.
    """
    __tracebackhide__ = True
    session = ScenarioExecutor(executor, plan, own)
    return _observe(session, plan, lambda: session.attempt(plan, pace=pace, watch=session.note_progress), settle)


def swap_with_faults(
    executor: LabExecutor,
    create_plan: Callable[[ClusterView], Plan],
    faults: FaultPlan,
    *,
    from_step: int = 1,
    own: Sequence[type[Invariant]] = (),
) -> Outcome:
    """Run a procedure as :func:`swap` does, and inject ``faults``, timed from the start of step ``from_step``.

    A procedure may stop because of a fault. It is then resumed as ``ovnswap resume`` would do it: ``create_plan`` is
    called again with the current state of the cluster. The runner's error is raised if the run still stops after
    ``MAX_RESUMES`` tries.

    If ``faults`` does not end a lasting fault, such as a power loss, that fault is ended before the last try. On a
    member, it is also ended once the run has finished.
    """
    __tracebackhide__ = True
    view = executor.view()
    plan = create_plan(view)
    if not 1 <= from_step <= len(plan.steps):
        raise ValueError(f"from_step must be between 1 and {len(plan.steps)}, the length of the plan, not {from_step}")
    session = ScenarioExecutor(executor, plan, own)
    injected = [timed.fault for timed in faults.faults]
    faulty = {name for fault in injected for name in fault.nodes}
    last_fault_at: float | None = None

    tracker = StepTracker(plan if plan.verb in MEMBERSHIP_VERBS else replace(plan, steps=()), view, None)

    def watch(progress: Progress) -> None:
        nonlocal last_fault_at
        session.note_progress(progress)
        if progress.kind in ("done", "skipped"):
            tracker.finish(progress.number)
        if last_fault_at is None and progress.number == from_step:
            last_fault_at = executor.now() + max((timed.after for timed in faults.faults), default=0.0)
            session.monitor.context.forgiven |= {node.address for node in view.nodes if node.name in faulty}
            if _has_lasting_fault(injected):
                session.monitor.context.faults_end_at = math.inf
            executor.arm(faults)

    def run_and_resume() -> AttemptResult:
        nonlocal tracker
        attempt = session.attempt(plan, watch=watch)
        if last_fault_at is None:  # The run stopped before any fault, so resuming it would hide a bug.
            return attempt
        for number in range(1, MAX_RESUMES + 1):
            if attempt.error is None:
                break
            session.ended(attempt.outcome, attempt.reason)
            session.sleep(max(RESUME_DELAY, last_fault_at - executor.now()))
            if number == MAX_RESUMES:
                _end_faults(session, injected)
            remaining = _plan_resumption(executor, create_plan, plan, tracker.pending)
            if plan.verb in MEMBERSHIP_VERBS:
                tracker = StepTracker(remaining, executor.view(), tracker.pending)
            attempt = session.attempt(remaining, watch=watch)
        if attempt.error is None and (error := tracker.check_end(executor.view())) is not None:
            session._trace.record_planning_error(executor.now(), error)
            raise error
        # A fault may be due after the plan has finished, so wait for the last fault and for the recovery from it.
        if attempt.error is None:
            session.sleep(last_fault_at + executor.timing.poll - executor.now())
            members = {node.name for node in executor.view().labelled()}
            _end_faults(session, (fault for fault in injected if members.intersection(fault.nodes)))
            session.wait(
                lambda: _has_recovered(session.view()), HEALTHY_TIMEOUT, "the cluster to recover from the faults"
            )
        return attempt

    return _observe(session, plan, run_and_resume, settle=True)


def _plan_resumption(
    executor: LabExecutor, create_plan: Callable[[ClusterView], Plan], first_plan: Plan, pending: PendingSteps
) -> Plan:
    """Return the plan that ``ovnswap resume`` would run after ``first_plan`` has stopped."""
    view = executor.view()

    def build_guarded_plan(current: ClusterView) -> Plan:
        return build_reference_plan(PlanRequest.from_plan(first_plan), current, executor.files)

    try:
        if pending.steps:
            build_guarded_plan(view)  # A plain list of steps does not notice that the members are final.
        return drop_finished_steps(create_plan(view), view, pending)
    except NothingToDo:
        final = (
            plan_final_steps(view, pending, build_guarded_plan, create_plan, executor.files) if pending.steps else None
        )
        return final or replace(first_plan, steps=())


def command_calls(executor: LabExecutor) -> tuple[CommandCall, ...]:
    """Return each start of a command step so far, with its ``title``, its ``arguments`` and the time ``at``."""
    return tuple(require_command_log(executor).calls)


def set_command_results(executor: LabExecutor, title: str, exit_codes: Sequence[int], *, seconds: float = 0.0) -> None:
    """Choose the exit codes of the next calls of the command step ``title``. The last code repeats.

    Each call takes ``seconds``, so a value above the step's timeout makes it time out.
    """
    if not exit_codes or not all(isinstance(code, int) for code in exit_codes):
        raise ValueError(f"exit_codes must have at least one integer, such as [1, 0], not {exit_codes!r}")
    require_command_log(executor).set_results(title, exit_codes, seconds)


def _has_lasting_fault(faults: Sequence[Fault]) -> bool:
    """Return whether one of ``faults`` lasts until it is ended, and no later one ends it."""
    for index, fault in enumerate(faults):
        ending = FAULT_PROPERTIES[fault.kind].ended_by
        endings = (later for later in faults[index + 1 :] if later.kind is ending)
        if ending is not None and not any(later.nodes in ((), fault.nodes) for later in endings):
            return True
    return False


def _end_faults(session: ScenarioExecutor, faults: Iterable[Fault]) -> None:
    """End those ``faults`` that are still active, and give the cluster time to recover from them."""
    endings = [(FAULT_PROPERTIES[fault.kind].ended_by, fault.nodes) for fault in faults]
    was_active = False
    for kind in CLEARING_FAULTS:
        for ending, nodes in endings:
            if ending is kind:
                was_active |= session.inject(Fault(kind, () if kind is FaultKind.HEAL else nodes))
    context = session.monitor.context
    context.faults_end_at = min(context.faults_end_at, session.now())
    if was_active:
        session.sleep(RESUME_DELAY)
        with suppress(WaitTimeout):  # An incomplete change can keep the cluster unhealthy.
            session.wait(lambda: _has_recovered(session.view()), HEALTHY_TIMEOUT, "the end of the faults")


def _observe(session: ScenarioExecutor, plan: Plan, run: Callable[[], AttemptResult], settle: bool) -> Outcome:
    """Call ``run`` while a client writes, collect the outcome, and record it for pytest's summary.

    Every error gets the explanation of the failure as a note.
    """
    __tracebackhide__ = True
    try:
        return _run_with_client(session, plan, run, settle)
    except Exception as error:
        session._trace.record_crash(session.now(), error, session.observer.last)
        session._finish()
        error.add_note(f"\n{session._explain(session.monitor.violations, [str(error) or repr(error)])}")
        if session.acts and session._history is not None:
            _record_metrics(session, plan, RunConditions.STOPPED, session._history)
        hide_own_frames(error)
        raise


def _run_with_client(session: ScenarioExecutor, plan: Plan, run: Callable[[], AttemptResult], settle: bool) -> Outcome:
    executor = session.inner
    earlier_faults = _count_faults(executor)
    client = executor.client()
    client.start()
    try:
        executor.wait(
            lambda: client.history().acknowledged(Database.SB), NORTHD_TIMEOUT, "ovn-northd to write a row to sb"
        )
        attempt = run()
        if attempt.error is not None:
            raise attempt.error
        assert attempt.result is not None
        session.ended(attempt.outcome)
        if settle:
            # A rollout that outlasts the plan can still cause quorum loss, so keep monitoring.
            wait_until_healthy(session)
    finally:
        history = session._history = client.stop()
    if settle:
        session.sleep(REPLICATION_DELAY)
    end = replace(read_end_state(executor, plan, history), before=session.before)
    session.observer.look(end.view)
    conditions = _classify_conditions(session, had_faults=_count_faults(executor) > earlier_faults)
    session._finish()
    _record_metrics(session, plan, conditions, history)
    losses, restarts = tuple(session.quorum_losses), session.observer.read_switch_restarts()
    return Outcome(attempt.result, history, end, session.worst, session.monitor, losses, session, restarts)


def _record_metrics(session: ScenarioExecutor, plan: Plan, conditions: RunConditions, history: History) -> None:
    stall = max(history.longest_stall(database) for database in DATABASES)
    current_log().runs.append(RunMetrics(session.name, _procedure_label(plan), conditions.value, session.worst, stall))


def _has_recovered(view: ClusterView) -> bool:
    """Check that the databases are healthy and all pods are Ready at the same time, because readiness lags behind."""
    central = view.workload(CENTRAL)
    ready = sum(pod.ready for pod in view.pods_of(CENTRAL) if pod.active)
    return central is not None and ready >= central.replicas and not health.all_problems(view)


def _count_faults(executor: LabExecutor) -> int:
    """Count the injected faults that had an effect."""
    return sum(had_effect for _, _, had_effect in executor.fired()) if Capability.FAULTS in executor.capabilities else 0


def _classify_conditions(session: ScenarioExecutor, *, had_faults: bool) -> RunConditions:
    assert session.before is not None
    if any(session.before.leader(database) is None for database in DATABASES):
        return RunConditions.NO_QUORUM
    if session.monitor.context.waived:
        return RunConditions.STALL_ACCEPTED
    return RunConditions.FAULTS if had_faults else RunConditions.NO_FAULTS


def _procedure_label(plan: Plan) -> str:
    """Return the plan's name in the summary. A built-in plan to which the user has added steps is a custom plan."""
    has_own_steps = any(getattr(step, "origin", None) for step in plan.steps)  # A mutant wraps a step.
    if has_own_steps and plan.procedure in (ProcedureName.GUARDED, ProcedureName.DOCUMENTED):
        return f"custom {plan.verb}"
    return f"{plan.procedure or 'custom'} {plan.verb}"


def read_end_state(executor: LabExecutor, plan: Plan, history: History | None) -> EndState:
    """Read the end state that :func:`assert_end` checks."""
    view = executor.view()
    expected = expected_addresses(view, plan)
    rows = {
        (database, node.name): executor.rows(database, node.name)
        for database in DATABASES
        for node in view.nodes
        if node.address in expected
    }
    retired = (plan.old.node,) if plan.old is not None and view.node(plan.old.node) is not None else ()
    files = {name: executor.files(name) for name in retired}
    return EndState(
        view,
        expected,
        retired,
        history and history.without_backoff(),
        rows,
        files,
        defers_ovs_restart=plan.defers_ovs_restart,
    )


def expected_addresses(view: ClusterView, plan: Plan) -> frozenset[str]:
    """Return the addresses that should be members after ``plan``, which are those in NODE_IPS."""
    central = view.workload("ovn-central")
    assert central is not None, "the Deployment ovn-central was not found"
    listed = frozenset(central.env["NODE_IPS"].split(","))
    if plan.old is not None:
        assert plan.old.address not in listed, "the old node is still in NODE_IPS"
    if plan.new is not None:
        assert plan.new.address in listed, "the new node is not in NODE_IPS"
    return listed


def exempted_violations(outcome: Outcome) -> list[Violation]:
    """Return the violations that :func:`assert_end` ignores.

    Kube-OVN's documented procedure is known to lose quorum. While it runs, it is only held to Raft's safety properties
    (the IDs that start with S) and to your own properties. There are no exemptions for its end state, or for any
    other procedure.
    """
    if outcome.result.plan.procedure != ProcedureName.DOCUMENTED:
        return []
    excused_ids = {invariant.id for invariant in CATALOGUE if not invariant.id.startswith("S")}
    return [violation for violation in outcome.monitor.violations if violation.invariant in excused_ids]


def non_exempt_violations(outcome: Outcome) -> list[Violation]:
    """Return the violations during the run and in the end state, except those from :func:`exempted_violations`."""
    ignored = exempted_violations(outcome)
    return outcome.monitor.at_end(outcome.end) + [
        violation for violation in outcome.monitor.violations if violation not in ignored
    ]


def assert_end(outcome: Outcome) -> None:
    """Assert that no invariant was violated, and that the client made enough writes for the checks to be meaningful.

    This does not assert that quorum was kept. Use :func:`assert_quorum_never_lost` for that. A quorum loss is accepted
    here if the plan used ``accept_stall``, or if an injected fault caused it. It is also accepted in Kube-OVN's
    documented procedure, and pytest's summary then lists it (see :func:`exempted_violations`).
    """
    __tracebackhide__ = True
    first_messages = {violation.invariant: violation.text for violation in reversed(exempted_violations(outcome))}
    current_log().excused += [
        ExemptedViolation(_procedure_label(outcome.result.plan), *item) for item in first_messages.items()
    ]
    violations = non_exempt_violations(outcome)
    verdict, reasons = give_verdict(RunFindings.from_problems([str(violation) for violation in violations]))
    if verdict in FAILING_VERDICTS:
        lines = list(reasons)
        if outcome._session is not None:
            during_run = [violation for violation in violations if violation.at is not None]
            explanation = outcome._session._explain(during_run, lines)
            lines = [*explanation.lines(), "", "all violations:", *(f"  {line}" for line in lines)]
        raise AssertionError("\n".join(lines))
    if len(outcome.history.acknowledged(Database.NB)) < _MIN_WRITES:
        raise AssertionError(_explain_too_few_writes(outcome))
    assert outcome.history.acknowledged(Database.SB), "none of the client's rows reached sb through ovn-northd"


def _explain_too_few_writes(outcome: Outcome) -> str:
    """Explain the write stall that kept the client from writing, or else how to make the run longer."""
    history = outcome.history
    count, seconds = len(history.acknowledged(Database.NB)), history.stopped - history.started
    problem = f"nb acknowledged too few writes to check anything: {count} in {seconds:.0f} s, minimum {_MIN_WRITES}"
    if outcome._session is not None and outcome.stall() > _NORMAL_STALL:
        return "\n".join([*outcome._session._explain_stall(history).lines(), "", f"as a result, {problem}"])
    return (
        f"{problem} (the client writes once per second) -> make the run longer: pass pace=scenario.CAREFUL_PACE to "
        "swap, or append steps.Sleep(15) to the plan in this test"
    )


def assert_quorum_never_lost(outcome: Outcome) -> None:
    """Assert that a majority of the voters of nb and sb was always running. No procedure or fault is exempt."""
    __tracebackhide__ = True
    if outcome.worst_margin >= 0:
        return
    lines = [str(loss) for loss in outcome.quorum_losses]
    if outcome._session is not None and lines:
        explanation = outcome._session._explain_quorum_loss()
        lines = [*explanation.lines(), "", "all quorum losses:", *(f"  {line}" for line in lines)]
    raise AssertionError("\n".join(lines))


def assert_flows_handed_over(outcome: Outcome) -> None:
    """Assert that no ovs-ovn pod of a surging DaemonSet restarted without a flow handover.

    Nodes that were down are not counted. The assertion also fails if the restarts were not measured.
    """
    __tracebackhide__ = True
    if outcome.switch_restarts is None or outcome.switch_restarts.skipped_handovers:
        raise AssertionError("\n".join(format_run_restarts(outcome.switch_restarts)))


def wait_until_healthy(executor: LabExecutor, down: tuple[str, ...] = ()) -> None:
    """Wait until both databases are healthy on every member, apart from the addresses in ``down``."""
    reason = "both databases to be healthy on every member"
    executor.wait(lambda: not health.all_problems(executor.view(), ignore=down), HEALTHY_TIMEOUT, reason)


ROLES = ("leads-nb", "leads-sb", "leads-both", "leads-neither", "first", "dead")


def target(executor: LabExecutor, role: str) -> str:
    """Arrange for one member to have the given ``role`` (one of ``ROLES``), and return the name of its node.

    The ``leads-*`` roles state which databases the member leads. ``first`` is a follower that has the first address in
    NODE_IPS. ``dead`` is a follower whose node is powered off.
    """
    first, *_, last = labelled_nodes(executor)
    transfers = {"leads-nb": (Database.SB,), "leads-sb": (Database.NB,), "leads-both": (), "first": DATABASES}
    if role == "leads-both":
        assert all(leader(executor, database) == first for database in DATABASES), "the first node bootstrapped both"
    if role in transfers:
        for database in transfers[role]:
            move_leadership_away(executor, database, first)
        return first
    leaders = {leader(executor, database) for database in DATABASES}
    follower = last if last not in leaders else next(name for name in labelled_nodes(executor) if name not in leaders)
    if role == "dead":
        power_off(executor, follower)
    return follower


def labelled_nodes(executor: LabExecutor) -> tuple[str, ...]:
    return tuple(node.name for node in executor.view().labelled())


def leader(executor: LabExecutor, database: Database) -> str:
    """Wait until ``database`` has a leader, and return the name of its node."""

    def current_leader() -> str | None:
        pair = executor.view().leader(database)
        return pair[0] if pair is not None else None

    return executor.wait(current_leader, HEALTHY_TIMEOUT, f"a {database} leader")


def move_leadership_away(executor: LabExecutor, database: Database, node: str) -> None:
    """Move the leadership of ``database`` away from ``node``."""
    if leader(executor, database) == node:
        assert transfer_for_setup(executor, database, node).ok, "the leader refused to transfer leadership"
        executor.wait(
            lambda: leader(executor, database) != node, HEALTHY_TIMEOUT, f"{database} leadership to leave {node}"
        )
    wait_until_healthy(executor)


def power_off(executor: LabExecutor, name: str) -> None:
    """Power the node off, and wait until Kubernetes and Raft have noticed."""
    node = executor.view().node(name)
    assert node is not None, f"node {name} was not found"
    assert executor.inject(Fault(FaultKind.NODE_DOWN, (name,))), f"node {name} was already down"

    def is_not_ready() -> bool:
        lost = executor.view().node(name)
        return lost is not None and not lost.ready

    executor.wait(is_not_ready, HEALTHY_TIMEOUT, f"node {name} to be NotReady")
    wait_until_healthy(executor, down=(node.address,))


def may_stop(executor: LabExecutor, *names: str) -> bool:
    """Return whether these nodes may go down now, as ``ovnswap check stop`` decides it."""
    return is_allowed(check_live_stop(executor, names))


def has_data_plane() -> bool:
    """Return whether the kind backend installs real Kube-OVN from its chart, so that pods have a working network."""
    from harness.executors.kind import lab_script

    return lab_script.uses_chart()


def measure_applications(executor: LabExecutor, node: str) -> AbstractContextManager[ApplicationImpact]:
    """Measure how long new pods on ``node`` wait for an address, and gaps in pod traffic, during a ``with`` block.

    This requires the kind backend with a data plane (see :func:`has_data_plane`).
    """
    from harness.executors.kind import applications
    from harness.executors.kind.executor import KindExecutor

    if not isinstance(executor, KindExecutor):
        raise TypeError("measure_applications requires a cluster on the kind backend")
    return applications.measure_applications(executor, node)


def cluster(make: ClusterFactory, members: int, spares: int = 0, **options: object) -> LabExecutor:
    """Create a cluster with the ``ovn`` fixture. ``options`` are further fields of :class:`ClusterSpec`."""
    return make(ClusterSpec(members=members, spares=spares, **options))  # type: ignore[arg-type]
