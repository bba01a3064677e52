"""Record which step made each change to the cluster and how each attempt ended, and find a run's write stalls."""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import NamedTuple

from harness.cluster import DATABASES, ClusterView, Database
from harness.cluster.addresses import host_of, split_list
from harness.cluster.client_history import History
from harness.cluster.names import CONTROLLER
from harness.cluster.runs.events import Event, StepReference
from harness.errors import NothingToDo, OvnswapError
from harness.invariants import OperatorAction, Violation
from harness.invariants.liveness import WriteOutage
from harness.procedures.plan import Plan, is_python_procedure
from harness.procedures.steps import Step
from harness.runner.runner import Progress, ProgressCallback
from harness.util.durations import format_clock

LEADER_CHECK_INTERVAL = 2.0
"""The minimum seconds on the executor's clock between two checks for an unlisted leader. The limit saves CPU time."""


@dataclass(frozen=True, slots=True)
class StartedStep:
    """A step with its number in the plan. ``attempt`` is the number of earlier executions of the command."""

    number: int
    step: Step
    attempt: int

    @property
    def reference(self) -> StepReference:
        origin = self.step.origin
        if origin is None:
            return StepReference(self.number, self.step.title)
        file, _, _ = str(origin).rpartition(":")  # The formatted path is relative to the working directory.
        return StepReference(self.number, self.step.title, file, origin.line)


@dataclass(frozen=True, slots=True)
class Change:
    """A change to the cluster, and the violations that it caused immediately. ``step`` is None for other actors."""

    action: OperatorAction
    step: StartedStep | None
    violations: tuple[Violation, ...]
    was_rejected: bool = False


@dataclass(frozen=True, slots=True)
class Stop:
    """An attempt that ended with ``error``. ``step`` is None if no step had started. ``view`` is the last poll."""

    at: float
    error: OvnswapError
    step: StartedStep | None
    view: ClusterView | None


def _has_lone_leader(view: ClusterView) -> bool:
    """Return whether a leader lists only itself, while another server of its cluster lists it among several."""
    for database in DATABASES:
        for _, leader in view.leaders(database):
            if len(leader.servers) != 1:
                continue
            peers = (status for _, status in view.statuses(database) if status.cluster_id == leader.cluster_id)
            listed = (entry.sid4 for status in peers if len(status.servers) > 1 for entry in status.servers)
            if leader.server_id[:4] in listed:
                return True
    return False


class RunTrace:
    """The changes and stops of one run, in order.

    Each change keeps a cluster view in memory, so only runs in a lab have a trace. ``interference`` has an event
    for each injected fault that affects the operator instead of a node. ``has_finished`` is true if the last
    attempt ran to the end of its plan. ``unlisted_leaders`` has the time and node of each poll at which the write
    clients did not list nb's leader.
    """

    def __init__(self, started: float) -> None:
        self.started = started
        self.changes: list[Change] = []
        self.stops: list[Stop] = []
        self.interference: list[Event] = []
        self.steps: list[tuple[float, StartedStep]] = []
        self.unlisted_leaders: list[tuple[float, str]] = []
        self.has_finished = False
        self.had_lone_leader = False
        """Whether a poll showed a leader that had dropped all other members from its own configuration."""
        self._next_leader_check = started
        self._attempt = -1
        self._has_own_steps = self._was_taken_over = False
        self._step: StartedStep | None = None

    @property
    def lacks_takeover(self) -> bool:
        """Whether a user's code created steps, and the guarded procedure never took over from it."""
        return self._has_own_steps and not self._was_taken_over

    def has_passed_earlier(self, started: StartedStep) -> bool:
        """Return whether an earlier attempt got past a step with the same title as ``started``."""
        for (_, step), (_, following) in pairwise(self.steps):
            if step.attempt == following.attempt < started.attempt and step.step.title == started.step.title:
                return True
        return False

    def record_plan(self, plan: Plan) -> None:
        self._has_own_steps |= is_python_procedure(plan.author) or any(step.origin for step in plan.steps)
        self._was_taken_over |= plan.takeover is not None

    def start_attempt(self, watch: ProgressCallback | None) -> ProgressCallback:
        """Return the runner's callback for a new attempt. It notes the current step, and then calls ``watch``."""
        self._attempt += 1
        self._step = None
        self.has_finished = False

        def record_progress(progress: Progress) -> None:
            if progress.kind == "started":
                self._step = StartedStep(progress.number, progress.step, self._attempt)
                self.steps.append((progress.at, self._step))
            if watch is not None:
                watch(progress)

        return record_progress

    def leave_step(self) -> None:
        """Record that later changes are not made by a step."""
        self._step = None

    def record_poll(self, view: ClusterView) -> None:
        if view.at < self._next_leader_check:
            return
        self._next_leader_check = view.at + LEADER_CHECK_INTERVAL
        self.had_lone_leader = self.had_lone_leader or _has_lone_leader(view)
        if (node := find_unlisted_leader(view)) is not None:
            self.unlisted_leaders.append((view.at, node))

    def record_change(
        self, action: OperatorAction, violations: Sequence[Violation], *, was_rejected: bool = False
    ) -> None:
        step = self._step if action.is_own else None
        self.changes.append(Change(action, step, tuple(violations), was_rejected))

    def record_planning_error(self, at: float, error: OvnswapError) -> None:
        """Record an attempt for which no plan could be built, possibly because the change is complete."""
        self.start_attempt(None)
        self.has_finished = isinstance(error, NothingToDo)
        if not self.has_finished:
            self.record_stop(at, error, None)

    def record_stop(self, at: float, error: OvnswapError, view: ClusterView | None) -> None:
        self.stops.append(Stop(at, error, self._step, view))
        self._step = None

    def record_crash(self, at: float, error: Exception, view: ClusterView | None) -> None:
        """Record an error that escaped from the runner, such as a bug in a user's step. Ignore any other error."""
        if self._step is not None and not self.has_finished:
            self.record_stop(at, OvnswapError(f"{type(error).__name__}: {error}"), view)


class Stall(NamedTuple):
    """A period in which ``database`` acknowledged no writes. ``sb_seconds`` is the length of sb's longest stall."""

    database: Database
    start: float
    end: float
    sb_seconds: float

    def __str__(self) -> str:
        seconds = self.end - self.start
        in_sb = f" (sb: {self.sb_seconds:.0f} s)" if round(self.sb_seconds) > round(seconds) else ""
        return f"{self.database} acknowledged no writes for {seconds:.0f} s{in_sb}, from {format_clock(self.start)}"


def find_longest_stall(history: History) -> Stall:
    """Return the longest stall. Rows reach sb through nb, so return nb's stall if it covers most of sb's."""
    sb_start, sb_end = max(history.gaps(Database.SB), key=lambda gap: gap[1] - gap[0])
    sb_seconds = sb_end - sb_start
    for start, end in sorted(history.gaps(Database.NB), key=lambda gap: gap[0] - gap[1]):
        overlap = min(end, sb_end) - max(start, sb_start)
        if end - start >= sb_seconds or overlap > sb_seconds / 2:
            return Stall(Database.NB, start, end, sb_seconds)
    return Stall(Database.SB, sb_start, sb_end, sb_seconds)


def select_stall(history: History, outage: WriteOutage | None) -> Stall:
    """Return the stall that explains ``outage``, or else the longest one."""
    longest = find_longest_stall(history.without_backoff())
    if outage is None:
        return longest
    end = outage.start + outage.seconds
    # The longest stall may be another one, which a fault caused or the operator accepted.
    is_same_stall = longest.start < end and outage.start < longest.end
    if is_same_stall and longest.end - longest.start > outage.limit:
        return longest
    return Stall(outage.database, outage.start, end, 0.0)


def find_unlisted_leader(view: ClusterView) -> str | None:
    """Return the node of nb's leader if kube-ovn-controller's OVN_DB_IPS does not list it, or else None."""
    leader, controller = view.leader(Database.NB), view.workload(CONTROLLER)
    if leader is None or controller is None:
        return None
    running = (pod.env for pod in view.pods_of(CONTROLLER) if pod.ready and pod.active)
    listed = split_list(next(running, controller.env).get("OVN_DB_IPS", ""))
    node, status = leader
    return node if listed and host_of(status.address) not in listed else None
