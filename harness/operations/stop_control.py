"""Stop a run at its next safe point because of a signal, a stop condition, ``--until`` or the operator's request.

A safe point is a point between two steps at which the cluster can safely stay indefinitely. A run that has not
changed anything yet can also stop at any other point, because it leaves the cluster as it found it.
"""

import signal
import time
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from types import FrameType

from harness.cluster import DATABASES, ClusterView
from harness.cluster.client_history import Client
from harness.cluster.forecast import Forecast
from harness.cluster.procedure_names import PlanVerb
from harness.errors import BadInput, Interrupted, StepFailed
from harness.procedures.diagnosis import blocking_findings
from harness.procedures.plan import ClusterFingerprint, Plan
from harness.procedures.safe_points import find_list_hazard
from harness.procedures.steps import FoundCluster, SetOldAside, Step
from harness.runner import Progress
from harness.runner.runner import is_change
from harness.runner.write_probe import probe_failure
from harness.util.quoting import clean
from harness.util.signals import handle_signals

STOP_SIGNALS = {
    signal.SIGINT: "Ctrl-C",
    signal.SIGTERM: "received SIGTERM",
    signal.SIGHUP: "the terminal was closed",
}
"""The signals that stop a run at its next safe point, and the reason to display for each."""

HISTORY_POLL_INTERVAL = 0.5
"""The minimum interval between calculations of the longest write stall, in seconds.

With ``--max-stall``, the stall is calculated at every status check instead.
"""


@dataclass(frozen=True, slots=True)
class StopConditions:
    """The conditions that stop a run early.

    Attributes:
        until: The last step to run, given as its number or as part of its title.
        ask: Whether to request confirmation before each step that changes the cluster.
        stall: The longest acceptable write stall in seconds, or 0 for no limit.
        no_majority: Whether to stop if a database loses quorum.
        finding: Whether to stop if ``ovnswap status`` would report a new problem that blocks changes.
        project_stall: The value of ``max-stall`` in ovnswap.toml. It applies only to simulated runs.
    """

    until: str = ""
    ask: bool = False
    stall: float = 0.0
    no_majority: bool = False
    finding: bool = False
    project_stall: float | None = None

    @property
    def accepted_stall(self) -> float | None:
        """The longest write stall that a simulated run may have, or None for the default limit."""
        return self.stall or self.project_stall


class RunControl:
    """Decides before each step whether the run continues.

    Any thread can call :meth:`request_stop`, which takes effect before the first change, or else at the next safe
    point.
    """

    def __init__(
        self,
        plan: Plan,
        conditions: StopConditions,
        say: Callable[[str], None],
        confirm_step: Callable[[str], bool] | None = None,
    ) -> None:
        """Validate the conditions.

        Raise :class:`BadInput` unless ``conditions.until`` matches exactly one step, or if ``conditions.ask`` is set
        without ``confirm_step``.
        """
        if conditions.ask and confirm_step is None:
            raise BadInput("cannot ask before each step", why="no confirm_step callback is set", todo="set one")
        self._confirm_step = confirm_step
        self.plan = plan
        self.conditions = conditions
        self._notify = say
        self._until = select_last_step(plan, conditions.until)
        self._safe_points: tuple[bool, ...] = ()
        self._has_quorum_after: tuple[bool, ...] = ()
        """Whether both databases are forecast to have quorum at the start and after each step."""
        self._skipped: set[int] = set()
        self._is_deciding = False
        """Whether :meth:`before` is running, so that step :attr:`number` has not started."""
        self._is_checking_first_change = False
        """Whether step :attr:`number` has started, and will make the run's first change after its checks."""
        self._announced_step: int | None = None
        self.is_continuation = False
        """Whether the run continues or rolls back an earlier run, which may have left a change partially applied."""
        self.has_stopped_on_request = False
        """Whether a stop request or ``--until`` has stopped the run, as opposed to :attr:`custom_stop_condition`."""
        self.poll_stop_requests: Callable[[], None] = lambda: None
        """A callback that calls :meth:`request_stop` if another operator has asked the run to stop."""
        self._known_findings: frozenset[str] | None = None
        self.reason = ""
        """The reason for the requested stop, or "" if no stop was requested."""
        self.was_signaled = False
        """Whether the stop was requested by a signal, such as Ctrl-C."""
        self.number = 1
        """The number of the current step."""
        self._fingerprint = ClusterFingerprint({}, {})
        self._first_view: ClusterView | None = None
        self.view: ClusterView | None = None
        """The latest view of the cluster."""
        self.writes = ""
        """A summary of the client's write stalls, or "" if there is no client."""
        self._history_read_at = 0.0
        self.stops_gracefully = False
        """Whether the first Ctrl-C only requests a stop at a safe point, as it does on a real cluster."""
        self.custom_stop_condition: Callable[[ClusterView], str] | None = None
        """An optional callback that can stop the run before any step. It returns the reason to stop, or ""."""

    def request_stop(self, reason: str) -> None:
        """Request a stop at the next safe point. Only the first reason is kept."""
        if not self.reason:
            self.reason = reason
            if not self._is_deciding:  # Otherwise, the run may still stop before the current step.
                self._announce_stop()

    def record_progress(self, progress: Progress) -> None:
        """Record which steps had no work to do, and therefore did not change the cluster."""
        if progress.kind == "skipped":
            self._skipped.add(progress.number)

    def _is_unchanged_after(self, number: int) -> bool:
        """Check whether the first ``number`` steps leave the cluster as the run found it."""
        steps = enumerate(self.plan.steps[:number], start=1)
        return not any(is_change(step) and position not in self._skipped for position, step in steps)

    def _announce_stop(self) -> None:
        self._announced_step = self.next_safe_point() or len(self.plan.steps)
        self._notify(f"stopping: {self.reason}; {self.describe_stop_point()}")

    def describe_stop_point(self) -> str:
        """Describe where the run would stop if a stop were requested now."""
        if not self._safe_points:
            return "the run stops before its first step"
        if self._is_checking_first_change:
            return f"the run stops after step {self.plan.to_step_number(self.number - 1)}, without changing anything"
        if self._is_unchanged_after(self.number):
            return f"the run stops after step {self.plan.to_step_number(self.number)}, without changing anything"
        safe_point = self.next_safe_point()
        if safe_point is None:
            return "the next safe point is the end of the run"
        steps = self.plan.steps[self.number - 1 : safe_point]
        number = self.plan.to_step_number(safe_point)
        return f"the next safe point is after step {number}, {clean(steps[-1].title)} ({len(steps)} remaining)"

    def next_safe_point(self) -> int | None:
        """Return the number of the next step after which the run can stop, or None if only the end is safe."""
        if self._safe_points and (self._is_checking_first_change or self._is_unchanged_after(self.number)):
            return self.number
        # The run does not stop while a database has no leader, so do not promise a point without quorum.
        candidates = range(self.number, len(self._safe_points))
        return next((n for n in candidates if self._safe_points[n] and self._has_quorum_after[n]), None)

    def stop_status(self) -> str:
        """Describe briefly where the run would stop. The text must fit next to the step in a narrow terminal."""
        safe_point = self.next_safe_point()
        stop_point = (
            f"after step {self.plan.to_step_number(safe_point)}, {safe_point - self.number + 1} remaining"
            if safe_point is not None
            else "at the end"
        )
        if self.reason:
            return f"stopping {stop_point}: {self.reason}"
        if not self.stops_gracefully:
            return "Ctrl-C stops immediately and removes the lab"
        if not self._safe_points or self._is_checking_first_change:
            return "Ctrl-C stops the run without a change"
        if safe_point == self.number:
            return "Ctrl-C stops the run after this step"
        return f"not safe yet: Ctrl-C stops {stop_point}"

    def members_summary(self) -> str:
        """Format the number of live members of each database in the latest cluster view."""
        if self.view is None:
            return ""
        standings = [(db.value, Forecast.from_view(self.view).standing(db)) for db in DATABASES]
        return "alive: " + "  ".join(
            f"{name} {len(standing.live.intersection(standing.members))} of {len(standing.members)}"
            for name, standing in standings
        )

    def check_quorum(self, values: Mapping[str, int]) -> None:
        """Request a stop if a database has lost quorum and the ``no_majority`` stop condition is set.

        ``values`` maps each database to the number of failures that it tolerates, which is negative without quorum.
        """
        without_quorum = [name for name, value in values.items() if value < 0]
        if without_quorum and self.conditions.no_majority:
            self.request_stop(f"{' and '.join(without_quorum)} lost quorum")

    def check_write_stalls(self, client: Client) -> None:
        """Update the summary of write stalls, and request a stop if they exceed the limit."""
        if time.monotonic() - self._history_read_at < HISTORY_POLL_INTERVAL and not self.conditions.stall:
            return
        self._history_read_at, history = time.monotonic(), client.history()
        if reason := probe_failure(history):
            self.writes = "not measured"
            if self.conditions.stall:
                self.request_stop(f"cannot measure write stalls for --max-stall: {reason}")
            return
        stalls = {database: history.longest_stall(database) for database in DATABASES}
        self.writes = "longest stall so far: " + "  ".join(f"{db} {stall:.1f} s" for db, stall in stalls.items())
        for database, stall in stalls.items():
            if 0 < self.conditions.stall < stall:
                self.request_stop(f"a write to {database} stalled for {stall:.0f} s")

    def _check_cluster_ids(self, view: ClusterView) -> None:
        """Raise :class:`StepFailed` if a database has another cluster ID than the first one seen in this run."""
        if self.plan.verb == PlanVerb.RECOVER:  # A recovery replaces a database on purpose.
            return
        if self.plan.verb == PlanVerb.REPAIR and (target := self.plan.new) is not None:
            # The node may run a second cluster, and be the only one that responds while the other members restart.
            view = replace(view, reports=tuple(report for report in view.reports if report.node != target.node))
        if mismatch := self._fingerprint.describe_cluster_id_change(view):
            todo = "find out which cluster has the data: ovnswap status"
            raise StepFailed(mismatch, why="the Raft cluster was replaced after the first step", todo=todo)
        clusters = {**ClusterFingerprint.from_view(view).clusters, **self._fingerprint.clusters}
        self._fingerprint = replace(self._fingerprint, clusters=clusters)

    def _forget_replaced_cluster(self, step: Step, first_view: ClusterView) -> None:
        """Stop expecting a database's cluster ID if ``step`` of an offline restore has replaced that cluster."""
        if not isinstance(step, FoundCluster | SetOldAside):
            return
        clusters = dict(self._fingerprint.clusters)
        if isinstance(step, SetOldAside):
            # A resumed restore may have seen only the old cluster, because the leader checker stops one of two leaders.
            report = first_view.report(step.database, step.node)
            if report is None or report.status is None or report.status.cluster_id != clusters.get(step.database.value):
                return
        clusters.pop(step.database.value, None)
        self._fingerprint = replace(self._fingerprint, clusters=clusters)

    def before(self, number: int, view: ClusterView) -> str:
        """Return the reason to stop before step ``number``, or "". See :class:`harness.runner.runner.StopControl`."""
        self._first_view = self._first_view or view
        if number > 1:
            self._forget_replaced_cluster(self.plan.steps[number - 2], self._first_view)
        self._check_cluster_ids(view)
        if not self._safe_points:
            after = (min(row.after.values()) >= 0 for row in self.plan.forecast(view))
            self._has_quorum_after = (_has_leaders(view), *after)
            self._safe_points = self.plan.find_safe_points(view)
        self._is_deciding, self.number = True, number
        self._is_checking_first_change = self._is_unchanged_after(number - 1) and is_change(self.plan.steps[number - 1])
        try:
            reason = self._decide(view)
        finally:
            self._is_deciding = False
        if reason or not self.reason:
            return reason
        if self._announced_step is None:
            self._announce_stop()
        elif self._announced_step < number:
            previous_number = self.plan.to_step_number(number - 1)
            self._notify(f"cannot stop after step {previous_number}, because {_describe_obstacle(view)}")
            self._announce_stop()
        return ""

    def before_first_change(self, view: ClusterView, *, is_ready: bool) -> str:
        """Return the reason to stop although the current step has started, or "". The run has changed nothing yet."""
        self.poll_stop_requests()
        self._is_checking_first_change = not is_ready
        return self._decide(view) if self.reason else ""

    def _decide(self, view: ClusterView) -> str:
        """Return the reason to stop before the current step, or "".

        Raise :class:`Interrupted` if the run stops, but an earlier run has left the cluster in an unsafe state.
        """
        number = self.number
        is_safe_point = self._safe_points[number - 1] and not _describe_obstacle(view)
        is_unchanged = self._is_unchanged_after(number - 1)
        if self.conditions.finding:
            self._stop_on_new_finding(view)
        goal = self.custom_stop_condition(view) if self.custom_stop_condition is not None else ""
        if not goal and not (number > self._until and (is_safe_point or is_unchanged)):
            self._confirm_current_step(is_safe_point=is_safe_point, is_unchanged=is_unchanged)
        if is_unchanged and is_change(self.plan.steps[number - 1]):
            self.poll_stop_requests()  # The periodic check could be too late for the first change.
        request = self.reason
        if number > self._until:
            request = f"--until requested a stop after step {self.plan.to_step_number(self._until)}"
        if not request:
            return goal
        # The goal may only be a state from which a rollback can start, and no rollback follows a requested stop.
        is_safe = is_safe_point or (bool(goal) and self.plan.is_safe_to_leave(view))
        if not is_safe and not is_unchanged:
            return ""
        self.has_stopped_on_request = True
        if not is_safe and self.is_continuation:
            raise Interrupted(
                f"stopped after step {self.plan.format_position(number - 1, ' of ')}: {request}",
                why="nothing was changed, but the earlier run is not at a safe point",
                todo="rerun this command soon",
            )
        return request

    def _confirm_current_step(self, *, is_safe_point: bool, is_unchanged: bool) -> None:
        """With ``--step``, request a stop unless the operator confirms the current step."""
        step = self.plan.steps[self.number - 1]
        if not self.conditions.ask or self.reason or not is_change(step):
            return
        if is_safe_point:
            safety_note = "safe to stop here"
        elif is_unchanged:
            safety_note = "this run has not changed anything yet"
        else:
            safety_note = "not safe to stop here"
        position = self.plan.format_position(self.number, " of ")
        question = f"step {position}: {clean(step.title)} ({safety_note}). Continue?"
        if self._confirm_step is None or not self._confirm_step(question):
            self.request_stop("the step was not confirmed")

    def _stop_on_new_finding(self, view: ClusterView) -> None:
        """Request a stop if ``view`` has a blocking finding that no earlier step has seen."""
        target_addresses = [target.address for target in (self.plan.old, self.plan.new) if target is not None]
        findings = {
            f"{finding.check.id}: {finding.check.seen}" for finding in blocking_findings(view, target_addresses)
        }
        new = sorted(findings - self._known_findings) if self._known_findings is not None else []
        self._known_findings = (self._known_findings or frozenset()) | findings
        if new:
            self.request_stop(f"new blocking finding: {new[0]}")


def _has_leaders(view: ClusterView) -> bool:
    return all(view.leader(database) is not None for database in DATABASES)


def _describe_obstacle(view: ClusterView) -> str:
    """Return why the run cannot stop at a forecast safe point, because the cluster differs from the forecast, or ""."""
    if not _has_leaders(view):
        return "a database has no leader"
    hazard = find_list_hazard(view)
    return hazard.value if hazard else ""


def stop_gracefully_on_signals(control: RunControl) -> AbstractContextManager[None]:
    """Handle the signals in :data:`STOP_SIGNALS` by stopping the run at its next safe point.

    A second SIGTERM, or Ctrl-C while the run is already stopping, stops it immediately. SIGHUP never does, because a
    closed terminal can deliver it twice: once from the shell, and once from the kernel when the shell exits. A session
    that ends can also send SIGTERM and SIGHUP together (SendSIGHUP in systemd.kill(5)).
    """
    received = set[int]()

    def handle(number: int, _frame: FrameType | None) -> None:
        can_force = number != signal.SIGHUP
        if can_force and (number in received or (control.reason and number == signal.SIGINT)):
            raise KeyboardInterrupt
        received.add(number)
        if not control.reason:
            reason = STOP_SIGNALS[signal.Signals(number)]
            control.request_stop(f"{reason} (repeat to stop immediately)" if can_force else reason)
            control.reason, control.was_signaled = reason, True

    control.stops_gracefully = True
    return handle_signals(handle, tuple(STOP_SIGNALS))


def select_last_step(plan: Plan, until: str) -> int:
    """Return the position of the step that ``until`` gives as a number or as part of a title, or of the last step.

    Case is ignored, and a whole title takes precedence over part of a title. Raise :class:`BadInput` unless exactly one
    step matches, because another choice could run past the point at which the operator wants to stop.
    """
    if not until:
        return len(plan.steps)
    numbers = plan.step_numbers
    titles = {number: step.title for number, step in zip(numbers, plan.steps, strict=True)}
    if until.isdecimal():
        matches = [number for number in titles if number == int(until)]
    else:
        text = until.casefold()
        whole = [number for number, title in titles.items() if text == title.casefold()]
        matches = whole or [number for number, title in titles.items() if text in title.casefold()]
    if not matches:
        raise BadInput(
            f"--until {until}: the plan has no such step",
            todo=f"use a number from {min(numbers, default=1)} to {max(numbers, default=0)}, or part of a step's title",
        )
    if len(matches) > 1:
        raise BadInput(
            f"--until {until}: several steps match",
            why="; ".join(f"step {number}: {clean(titles[number])}" for number in matches),
            todo=f"use the step's number, such as --until {matches[0]}",
        )
    return numbers.index(matches[0]) + 1
