"""Record the fault tolerance, leaders and events of a run over time. Reports build their traces from this data."""

from collections.abc import Callable

from harness.cluster import DATABASES, ClusterView, Database
from harness.cluster.forecast import Forecast
from harness.cluster.runs.events import Event, EventKind, StepReference
from harness.cluster.runs.lab_state import with_lab_reports
from harness.cluster.runs.recording import MarkKind
from harness.invariants.procedure.quorum import WorstMargin
from harness.procedures.steps import RestartOutdated
from harness.rehearsal.workers import RolloutTimer
from harness.runner import Progress
from harness.runner.recorder import RunRecorder
from harness.runner.session import Observer


class Timeline:
    """The event log of a run. It forwards each cluster view to the observer and to the optional ``recorder``."""

    def __init__(self, observer: Observer, recorder: RunRecorder | None = None) -> None:
        self._observer = observer
        self._recorder = recorder
        self._meter = observer.monitor.get_property(WorstMargin).meter
        self._view: ClusterView | None = None
        self._leaders: dict[Database, str | None] = {}
        self._has_fault = False
        self._rollout: RolloutTimer | None = None
        self._omitted_seconds_at_zero = 0.0
        """The time without fault tolerance that the rollout on the omitted workers would add."""
        self.events: list[Event] = []
        self.on_view: Callable[[ClusterView], None] | None = None
        """A further observer of each view."""
        observer.monitor.context.hear = lambda event: self.add_event(event, MarkKind.BAD)
        if recorder is not None:
            observer.send_quorum_to(recorder)

    @property
    def seconds_at_zero_tolerance(self) -> float:
        """Return the time during which the weaker database had quorum, but could not tolerate a failure."""
        return self._meter.seconds_at_zero_tolerance + self._omitted_seconds_at_zero

    @property
    def seconds_without_quorum(self) -> float:
        """Return the time during which at least one database had no quorum."""
        return self._meter.seconds_without_quorum

    @property
    def seconds_unobserved(self) -> float:
        """Return the time during which it is unknown whether both databases had quorum."""
        return self._meter.seconds_unobserved

    @property
    def lowest_tolerance(self) -> int:
        """Return the lowest number of server failures that either database could tolerate during the run."""
        return min(self._meter.lowest.values(), default=99)

    def log_event(self, at: float, description: str, kind: MarkKind = MarkKind.RUN) -> None:
        self.add_event(Event(at, description), kind)

    def add_event(self, event: Event, kind: MarkKind = MarkKind.RUN) -> None:
        self.events.append(event)
        self._has_fault |= kind is MarkKind.FAULT
        if kind is MarkKind.OPERATOR and self._observer.trace is not None:
            self._observer.trace.interference.append(event)
        if self._recorder is not None:
            is_step_start = event.kind is EventKind.STEP_STARTED
            self._recorder.record_event(event.at, kind, event.text, is_step_start=is_step_start)

    def log_progress(self, progress: Progress) -> None:
        """Log the start or failure of a step, and forward the event to the recorder."""
        if self._recorder is not None:
            self._recorder.record_progress(progress)
        self._time_omitted_rollout(progress)
        if progress.kind == "started":
            kind, text = EventKind.STEP_STARTED, f"step {progress.number}: {progress.step.title}"
        elif progress.kind == "failed":
            kind, text = EventKind.STEP_FAILED, f"step {progress.number} failed: {progress.text}"
        else:
            return
        self.add_event(Event(progress.at, text, kind, step=StepReference(progress.number, progress.step.title)))

    def _time_omitted_rollout(self, progress: Progress) -> None:
        """Count the time that a rollout without fault tolerance would need for the workers that the lab omits."""
        view = self._view
        if view is None or view.omitted_workers is None or not isinstance(progress.step, RestartOutdated):
            return
        if progress.kind == "started":
            self._rollout = RolloutTimer(progress.step, progress.at)
        elif progress.kind == "done" and self._rollout is not None:
            # An injected fault may end long before the whole rollout would.
            if not self._has_fault and Forecast.from_view(view).worst_margin == 0:
                self._omitted_seconds_at_zero += self._rollout.derive_omitted_seconds(view)
            self._rollout = None

    def observe(self, view: ClusterView) -> None:
        """Record a polled view, and log leader changes."""
        if view is self._view:
            return
        self._view = view
        self._observer.look(view)
        if self._rollout is not None:
            self._rollout.observe(view)
        view = with_lab_reports(view)
        if self._recorder is not None:
            self._recorder.observe(view)
        if self.on_view is not None:
            self.on_view(view)
        for database in DATABASES:
            pair = view.leader(database)
            leader = pair[0] if pair is not None else None
            if database in self._leaders and leader != self._leaders[database]:
                if leader:
                    event = Event(view.at, f"{database}: new leader {leader}", EventKind.NEW_LEADER, database=database)
                else:
                    event = Event(view.at, f"{database}: no leader", EventKind.NO_LEADER)
                self.add_event(event, MarkKind.RAFT)
            self._leaders[database] = leader
