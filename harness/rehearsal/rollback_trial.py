"""Roll back one killed run in a lab, as ``ovnswap abort --rollback`` does, and check the result."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from enum import Enum, auto

from harness.cluster import DATABASES, ClusterView, health
from harness.cluster.client_history import Client, History
from harness.cluster.run_record import RunRecord
from harness.errors import BadInput, Interrupted, NothingToDo, OvnswapError, Refused, WaitTimeout
from harness.executor import LabExecutor
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import PlanPhase
from harness.runner.election_timers import TimerOverride
from harness.runner.executor_wrapper import ExecutorWrapper
lazy from harness.runner.end_check import check_end_state, wait_until_settled
lazy from harness.runner.evaluation import StallLimit, await_service
lazy from harness.runner.rollback import NodeCannotRejoin, require_old_node, roll_back, rollback_request
lazy from harness.runner.session import AttemptResult, MonitoredExecutor
lazy from harness.runner.transient_checks import find_restart_backoff, is_refused_temporarily

REACTION_SECONDS = 20.0
"""The simulated seconds between the end of the run and the operator's ``abort``."""


class RollbackOutcome(Enum):
    NOT_NEEDED = auto()
    """The run had not changed anything."""
    RESTORED = auto()
    REFUSED = auto()
    """The command changed nothing, and reported why."""
    FAILED = auto()
    NOT_SIMULATED = auto()


@dataclass(frozen=True, slots=True)
class RollbackTrial:
    """The result of a rollback after the step ``number``, which belongs to ``phase``. Times are simulated seconds.

    Attributes:
        reason: Why the rollback was refused, failed or was not simulated.
        has_continued: Whether the run first had to continue to a state that allows a rollback.
        longest_stall: The longest write stall that lasted into the rollback.
    """

    number: int
    phase: PlanPhase
    outcome: RollbackOutcome
    reason: str = ""
    has_continued: bool = False
    seconds: float = 0.0
    longest_stall: float = 0.0

    @property
    def has_passed(self) -> bool:
        return self.outcome in (RollbackOutcome.NOT_NEEDED, RollbackOutcome.RESTORED)


@dataclass(frozen=True, slots=True)
class KilledRun:
    """A run of ``plan`` that started in the state ``before``, while ``client`` was writing.

    ``record`` is the run record that ``abort`` would read, and ``forward`` is the request that continues the run.
    """

    lab: LabExecutor
    client: Client
    plan: Plan
    before: ClusterView
    record: RunRecord
    forward: PlanRequest


def try_rollback(run: KilledRun, number: int, phase: PlanPhase) -> RollbackTrial:
    """Roll back ``run``, whose last finished step is ``number``. The lab cannot be used afterwards."""
    run.lab.sleep(REACTION_SECONDS)
    cluster, started = _LabCluster(run), run.lab.now()
    error = _abort(cluster, run)
    if isinstance(error, Interrupted):  # The real user pressed Ctrl-C.
        raise KeyboardInterrupt
    trial = RollbackTrial(
        number, phase, RollbackOutcome.FAILED, has_continued=cluster.has_continued, seconds=run.lab.now() - started
    )
    if error is not None:
        is_refused = isinstance(error, Refused | BadInput) and not cluster.has_acted
        return replace(
            trial, outcome=RollbackOutcome.REFUSED if is_refused else trial.outcome, reason=_describe_error(error)
        )
    wait_until_settled(cluster.session)
    await_service(cluster.session, run.client, run.before)
    history = run.client.stop()
    if problem := _find_problem(cluster, run.before, history, started):
        return replace(trial, reason=problem)
    stalls = (end - start for database in DATABASES for start, end in history.stalls(database, 0.0) if end > started)
    return replace(trial, outcome=RollbackOutcome.RESTORED, longest_stall=max(stalls, default=0.0))


def _abort(cluster: _LabCluster, run: KilledRun) -> OvnswapError | WaitTimeout | None:
    """Return the error with which ``ovnswap abort --rollback`` would end, or None."""
    try:
        require_old_node(run.record, run.lab.view())
        return roll_back(cluster, run.forward, rollback_request(run.record), notify=lambda _message: None).error
    except NothingToDo:
        timers = TimerOverride(ExecutorWrapper(run.lab), lambda _message: None)
        timers.adopt(run.lab.view())
        timers.restore()
        return None
    except (OvnswapError, WaitTimeout) as error:
        return error


def _describe_error(error: OvnswapError | WaitTimeout) -> str:
    if isinstance(error, NodeCannotRejoin):
        return error.obstacle
    return error.seen if isinstance(error, OvnswapError) else str(error)


def _find_problem(cluster: _LabCluster, before: ClusterView, history: History, started: float) -> str:
    """Describe the worst damage or difference from ``before`` that a finished rollback has left, or return ""."""
    view = cluster.executor.view()
    for database in DATABASES:
        members = sorted(health.member_hosts(view, database))
        if members != sorted(health.member_hosts(before, database)):
            return f"it ended with the members {', '.join(members) or 'unknown'} in {database}"
    cluster.session.before = before  # A workload that the killed run has stopped must run again too.
    end = check_end_state(cluster.session, cluster.plan, history, StallLimit(), finished=True)
    # A stall alone does not fail the rollback, because it still restores the members. The trial reports its length.
    losses = (outage.violation for outage in end.outages if outage.lost_quorum_at is not None and outage.at >= started)
    return next(map(str, (*end.lost, *end.violations, *end.problems, *losses)), "")


@dataclass(frozen=True, slots=True)
class _StopWhen:
    """A :class:`harness.runner.runner.StopControl`. It must not inherit from that class, which can be compiled."""

    plan: Plan
    should_stop: Callable[[ClusterView, Plan], bool]
    reason: str

    def before(self, number: int, view: ClusterView) -> str:
        return self.reason if self.should_stop(view, self.plan) else ""

    def before_first_change(self, view: ClusterView, *, is_ready: bool) -> str:
        return ""


class _LabCluster:
    """The lab as a :class:`harness.runner.rollback.RollbackTarget`. ``session`` has observed the last ``plan``."""

    was_stopped_on_request = False

    def __init__(self, run: KilledRun) -> None:
        self.executor = run.lab
        # If the rollback has nothing to do, the end state is checked against this reverse plan without steps.
        self.plan = replace(run.plan, old=run.plan.new, new=run.plan.old, steps=())
        self.session = MonitoredExecutor(run.lab, plan=self.plan)
        self.has_continued = False
        self.has_acted = False

    def run_plan(
        self,
        request: PlanRequest,
        *,
        should_stop: Callable[[ClusterView, Plan], bool] | None = None,
        until: str = "",
        timeout: float = 0.0,
        back: bool = False,
    ) -> AttemptResult:
        self.has_continued |= not back
        self.plan = self._build_plan(request, timeout)
        self.session = MonitoredExecutor(self.executor, plan=self.plan)
        control = _StopWhen(self.plan, should_stop, until) if should_stop is not None else None
        attempt = self.session.attempt(self.plan, control=control)
        self.session.ended(attempt.outcome, attempt.reason)
        self.has_acted |= self.session.acts > 0
        return attempt

    def _build_plan(self, request: PlanRequest, timeout: float) -> Plan:
        lab = self.executor
        deadline = lab.now() + timeout
        while True:
            plan = build_plan(request, view := lab.view(), lab.files)
            backoff = find_restart_backoff(plan, view) if timeout else 0.0
            if not is_refused_temporarily(plan, view) or lab.now() >= deadline + backoff:
                return plan
            lab.sleep(lab.timing.poll)
