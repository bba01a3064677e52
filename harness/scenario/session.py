"""The executor through which a scenario changes and polls its cluster, with its timeouts and waits."""

import threading
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace

from _ovnswap_pytest import step_times
from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health
from harness.cluster.client_history import History
from harness.cluster.faults import CLEARING_FAULTS, Fault, FaultPlan
from harness.cluster.procedure_names import ProcedureName
from harness.cluster.runs.explanation import Explanation
from harness.cluster.runs.recording import MarkKind, Recording
from harness.executor import LabExecutor
from harness.invariants import Invariant, Violation
from harness.invariants.base import Reason
from harness.invariants.liveness import WriteOutage
from harness.procedures.plan import Plan
from harness.report.pytest_summary import current_log
from harness.runner import Progress
from harness.runner.executor_wrapper import ExecutorCall
from harness.runner.explain.failure import FailureExplainer
from harness.runner.explain.trace import RunTrace
from harness.runner.recorder import RunRecorder
from harness.runner.session import MonitoredExecutor, create_context
from harness.util.durations import format_clock

HEALTHY_TIMEOUT = 300.0
"""The timeout for a cluster to become healthy after a scenario's setup or fault, in seconds on the executor's clock."""

NORTHD_TIMEOUT = 900.0
"""The time, in seconds on the executor's clock, allowed for rows to reach sb again after a leadership change.

ovn-northd tries the servers in turn and pauses for up to eight real seconds, which the time scale does not shorten.
"""

REPLICATION_DELAY = 5.0
"""The time, in seconds on the executor's clock, for the last acknowledged write to reach every follower.

Heartbeats are under 2 s apart.
"""

MIN_WRITES = 11
"""The number of writes that nb must acknowledge for the checks of ``assert_end`` to be meaningful."""


OBSERVED = "observed"
"""The name in the summary of a run that has no plan of its own."""


def wait_until_healthy(executor: LabExecutor, down: tuple[str, ...] = ()) -> None:
    """Wait until both databases are healthy on every member, apart from the addresses in ``down``."""
    reason = "both databases to be healthy on every member"
    executor.wait(lambda: not health.all_problems(executor.view(), ignore=down), HEALTHY_TIMEOUT, reason)


def has_recovered(view: ClusterView) -> bool:
    """Check that the databases are healthy and all pods are Ready at the same time, because readiness lags behind."""
    central = view.workload(CENTRAL)
    ready = sum(pod.ready for pod in view.pods_of(CENTRAL) if pod.active)
    return central is not None and ready >= central.replicas and not health.all_problems(view)


@dataclass(frozen=True, slots=True)
class QuorumLoss:
    """The start of a period in which fewer than a majority of a database's voters were running and connected.

    ``at`` is in seconds on the executor's clock, and ``step`` is the number of the most recently started step, counted
    from 1. It is 0 if no plan is running.
    """

    database: Database
    at: float
    step: int
    step_title: str
    running: int
    voters: int
    partitioned: int = 0

    def __str__(self) -> str:
        step = f"in step {self.step} ({self.step_title})" if self.step else self.step_title
        counts = f"{self.running} of {self.voters} voters were running"
        if self.partitioned:
            counts += f", {self.partitioned} of them partitioned"
        return f"{self.database} lost quorum at {format_clock(self.at)}, {step}: {counts}"


class ScenarioExecutor(MonitoredExecutor):
    """An executor wrapper that checks the invariants and records quorum losses, also during pauses between steps.

    Nodes that are already down at the start are treated as faults, so they are not blamed on the procedure.
    """

    def __init__(self, executor: LabExecutor, plan: Plan | None, own: Sequence[type[Invariant]] = ()) -> None:
        self._lock = threading.RLock()
        """The lock that keeps a change in one of the scenario's threads from interleaving with a poll in another."""
        self._changing_thread: int | None = None
        recorder = RunRecorder() if current_log().records_timelines else None
        super().__init__(executor, lambda _margins: self._record_quorum_losses(), plan, recorder, own)
        self.observer.trace = self.trace = RunTrace(executor.now())
        self._explainer: FailureExplainer | None = None
        self._explanation: Explanation | None = None
        self.history: History | None = None
        if recorder is not None:
            self.monitor.context.hear = lambda event: recorder.record_event(event.at, MarkKind.BAD, event.text)
            current_log().build_timeline = self._build_timeline
        self.worst = 99
        self.has_accepted_outage = self.monitor.context.waived
        """Whether one of the plans so far was allowed to lose quorum."""
        self._is_plan_waiving = self.monitor.context.waived
        self.defers_ovs_restart = False
        """Whether one of the plans so far has deferred the update of ovs-ovn."""
        self.quorum_losses: list[QuorumLoss] = []
        self._margins: dict[Database, int] = {}
        self._recorded_samples = 0
        self._step = 0, "before the first step" if plan is not None else "outside a plan"
        self.procedure = _label_procedure(plan) if plan is not None else OBSERVED
        self.record_initial_state(before := executor.view())
        current_log().versions.add(before.versions)
        # A production run exempts every quorum loss, because an unknown fault may have caused it. Turn that exemption
        # off, because a scenario knows all its faults.
        self.monitor.context.excused_until = -1.0
        self.monitor.context.forgiven = frozenset(node.address for node in before.nodes if not node.ready)
        if plan is None:  # An incident may have started before the observation.
            for database in DATABASES:
                stopped = set(health.member_hosts(before, database)) - health.running_hosts(before, database)
                self.monitor.context.forgiven |= stopped

    @contextmanager
    def following(self, plan: Plan) -> Iterator[None]:
        """Check the changes in the block against the purpose of ``plan``, and label them with its steps."""
        context, planned = self.monitor.context, create_context(plan)
        before = context.leaves, context.comes, context.gated
        context.leaves, context.comes, context.gated = planned.leaves, planned.comes, planned.gated
        if planned.waived:  # The waiver outlasts the plan, like the restarts that the plan has started.
            context.set_waiver(self.now(), is_waived=True)
        self.has_accepted_outage |= planned.waived
        was_waiving, self._is_plan_waiving = self._is_plan_waiving, planned.waived
        self.defers_ovs_restart |= plan.defers_ovs_restart
        try:
            yield
        finally:
            context.leaves, context.comes, context.gated = before
            self._is_plan_waiving = was_waiving
            if self.procedure == OBSERVED:  # Later changes come from the scenario's own code.
                self._step = 0, "outside a plan"
                self.trace.leave_step()
                context.reaction_seconds = 0.0

    @property
    def is_changing(self) -> bool:
        """Whether the current thread is in the middle of a change that this session has reported."""
        return self._changing_thread == threading.get_ident()

    def perform[T](self, action: ExecutorCall[T]) -> T:
        with self._lock:
            outer, self._changing_thread = self._changing_thread, threading.get_ident()
            try:
                self._end_expired_waiver()
                return super().perform(action)
            finally:
                self._changing_thread = outer

    def _end_expired_waiver(self) -> None:
        """Check quorum again if the plan that accepted an outage has ended, and the cluster has recovered from it."""
        if self.monitor.context.waived and not self._is_plan_waiving and has_recovered(self.view()):
            self.monitor.context.set_waiver(self.now(), is_waived=False)

    def view(self) -> ClusterView:
        with self._lock:
            return super().view()

    def inject(self, fault: Fault) -> bool:
        self.expect_faults([fault])
        return self.inner.inject(fault)

    def arm(self, plan: FaultPlan) -> None:
        self.expect_faults(timed.fault for timed in plan.faults)
        self.inner.arm(plan)

    def expect_faults(self, faults: Iterable[Fault]) -> None:
        """Do not blame the scenario's changes for a quorum loss that ``faults`` explain."""
        assert self.before is not None
        names = {name for fault in faults if fault.kind not in CLEARING_FAULTS for name in fault.nodes}
        self.monitor.context.forgiven |= {node.address for node in self.before.nodes if node.name in names}

    def note_progress(self, progress: Progress) -> None:
        """Remember the current step, so that a quorum loss can name it."""
        self.observer.catch_up()
        self._record_quorum_losses()
        self._step = progress.number, progress.step.title
        step_times.record_progress(self.procedure, progress)
        if self._recorder is not None:
            self._recorder.record_progress(progress)
            if progress.kind == "started":
                text = f"step {progress.number}: {progress.step.title}"
                self._recorder.record_event(progress.at, MarkKind.RUN, text, is_step_start=True)

    def ended(self, how: str, reason: str = "") -> None:
        super().ended(how, reason)
        if self._recorder is not None:
            self._recorder.end_attempt(how)

    def finish(self) -> None:
        """Collect the remaining evidence, because the cluster may be closed before an assertion fails."""
        self.observer.catch_up()
        self._record_quorum_losses()
        self._explainer = FailureExplainer(self.observer, names_step_classes=True)

    def explain(self, violations: Sequence[Violation], problems: Sequence[Reason]) -> Explanation:
        assert self._explainer is not None
        self._explanation = self._explainer.explain(violations, problems)
        return self._explanation

    def explain_quorum_loss(self) -> Explanation:
        assert self._explainer is not None
        self._explanation = self._explainer.explain_first_quorum_loss()
        return self._explanation

    def explain_stall(self, history: History, outage: WriteOutage | None = None) -> Explanation:
        assert self._explainer is not None
        self._explanation = self._explainer.explain_stall(history, outage)
        return self._explanation

    def _build_timeline(self) -> Recording:
        assert self._recorder is not None
        for fault in self._explainer.list_faults() if self._explainer is not None else ():
            self._recorder.record_event(fault.at, MarkKind.FAULT, fault.text)
        verdict = "failed" if self._explanation is not None else "done"
        return replace(self._recorder.recording(self.name, verdict, (), self.history), explanation=self._explanation)

    def _record_quorum_losses(self) -> None:
        for sample in self._meter.samples[self._recorded_samples :]:
            self._recorded_samples += 1
            if not sample.is_observed:
                continue
            if sample.margin < 0 <= self._margins.get(sample.database, 0):
                counts = len(sample.running), len(sample.members), len(sample.partitioned)
                self.quorum_losses.append(QuorumLoss(sample.database, sample.at, *self._step, *counts))
            self._margins[sample.database] = sample.margin
            self.worst = min(self.worst, sample.margin)


def _label_procedure(plan: Plan) -> str:
    """Return the plan's name in the summary. A built-in plan to which the user has added steps is a custom plan."""
    has_own_steps = any(getattr(step, "origin", None) for step in plan.steps)  # A mutant wraps a step.
    if has_own_steps and plan.procedure in (ProcedureName.GUARDED, ProcedureName.DOCUMENTED):
        return f"custom {plan.verb}"
    return f"{plan.procedure or 'custom'} {plan.verb}"
