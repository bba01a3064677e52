"""An operator's session on a cluster, which reports every mutation to an observer before applying it.

``apply``, rehearsals, scenarios and the search for lost writes all use this module. :class:`MonitoredExecutor` creates
its own observer, which checks every property in :data:`harness.invariants.CATALOGUE`.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.cluster.addresses import host_of
from harness.cluster.client_history import History
from harness.cluster.faults import FAULT_PROPERTIES, Fault, FaultKind
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.rejected_files import rejects_zero_tail
from harness.cluster.runs.lab_state import with_lab_reports
from harness.errors import OvnswapError, Refused, StepFailed
from harness.executor import MUTATING_METHODS, Capability, LabExecutor, Reply
from harness.invariants import CATALOGUE, EndState, Invariant, Monitor, OperatorAction, RunContext
from harness.invariants.actions import OPERATOR, Ending
from harness.invariants.outages import StopMethod, StopRequest
from harness.invariants.procedure.quorum import WorstMargin
from harness.invariants.run_context import REACTION_SECONDS
from harness.procedures.plan import Plan, is_guarded
from harness.procedures.request import PlanRequest
from harness.procedures.steps import Backup, SetEnv, Step, StopCentral
from harness.runner.executor_wrapper import ExecutorCall, ExecutorWrapper
from harness.runner.explain.trace import RunTrace
from harness.runner.journal import Journal
from harness.runner.recorder import RunRecorder
from harness.runner.runner import Pace, Progress, Runner, RunResult, StopControl


def end_state(
    executor: LabExecutor,
    history: History | None,
    expected: frozenset[str] = frozenset(),
    retired: tuple[str, ...] = (),
    before: ClusterView | None = None,
) -> EndState:
    """Return the state that the end-of-run checks need. This also works after an incomplete procedure.

    It includes the test client's rows on each live member, and the files on each ``retired`` node that still exists.
    ``expected`` holds the addresses that should be members, and ``before`` is the initial state of the cluster.
    """
    view = with_lab_reports(executor.view())
    rows = {
        (database, node): executor.rows(database, node)
        for database in DATABASES
        for node, status in view.statuses(database)
        if status.is_member and host_of(status.address) in health.live_hosts(view, database)
    }
    files = {name: executor.files(name) for name in retired if view.node(name) is not None}
    return EndState(view, expected, retired, history and history.without_backoff(), rows, files, before)


def check_files(executor: LabExecutor) -> dict[Database, str]:
    """Return the errors of ``ovsdb-tool check-cluster`` by database. Backends without real files report none."""
    replies = {database: executor.check_files(database) for database in DATABASES}
    return {database: reply.text for database, reply in replies.items() if reply is not None and not reply.ok}


def last_copies(executor: LabExecutor, view: ClusterView) -> dict[Database, frozenset[str]]:
    """Return the names of the test client's rows that still exist in each database without a leader.

    The result combines the rows of all responding servers. Without quorum, these rows cannot be replicated, so a
    recovery must not destroy them (property P14). The leader of a cluster that has displaced the data does not count.
    """
    copies = {}
    for database in DATABASES:
        if view.leader(database) is None:
            server_rows = [executor.rows(database, node) for node, _ in view.statuses(database)]
            copies[database] = frozenset[str]().union(*(rows for rows in server_rows if rows is not None))
        elif rows := _find_displaced_rows(executor, view, database):
            copies[database] = rows
    return copies


def _find_displaced_rows(executor: LabExecutor, view: ClusterView, database: Database) -> frozenset[str]:
    """Return the rows of the servers whose fellow members lost their disks and bootstrapped the leading cluster."""
    leader = view.leader(database)
    assert leader is not None
    leader_node, leading = leader
    leading_members = {server.address for server in leading.servers}
    displaced: frozenset[str] = frozenset()
    for node, status in view.statuses(database):
        if status.cluster_id != leading.cluster_id and leading_members < {server.address for server in status.servers}:
            displaced |= executor.rows(database, node) or frozenset()
    # A cluster that a recovery has rebuilt also consists of former members, but it has their rows.
    if displaced and displaced.isdisjoint(executor.rows(database, leader_node) or ()):
        return displaced
    return frozenset()


CLOCK_RESOLUTION = 1e-6
"""The shortest sleep, in seconds on the executor's clock, that advances the simulator's clock."""


class OperatorDied(BaseException):
    """Simulates the sudden death of the operator's process.

    It derives from BaseException so that a step's ``except Exception`` does not catch it.
    """


@dataclass(frozen=True, slots=True)
class AttemptResult:
    """The result of running a plan once.

    ``outcome`` is done, refused, stopped or died, and ``reason`` explains it. ``result`` is set if the run is done, and
    ``error`` if the runner raised one.
    """

    outcome: str
    reason: str = ""
    result: RunResult | None = None
    error: OvnswapError | None = None


class Observer:
    """An adapter that forwards the cluster views, faults and Raft events of ``lab`` to the invariant ``monitor``."""

    def __init__(self, lab: LabExecutor, monitor: Monitor) -> None:
        self.lab = lab
        self.monitor = monitor
        self._reads_files = Capability.RAFT_EVENTS in lab.capabilities
        self._has_ordered_events = Capability.ORDERED_EVENTS in lab.capabilities
        self._reports_faults = Capability.FAULTS in lab.capabilities
        before = lab.fired() if self._reports_faults else ()
        self._forwarded_faults = len(before)  # Skip the faults that were injected before the run.
        pod_stops = lab.pod_stops()
        self._forwarded_pod_stops = len(pod_stops or ())
        self.last: ClusterView | None = None
        self.trace: RunTrace | None = None
        """The record from which a failure can be explained. Set it before the run to enable tracing."""
        self.read_switch_restarts = lab.watch_switches()
        self._read_quorum = lab.watch_quorum()
        self._recorder: RunRecorder | None = None
        self._forwarded_samples = 0
        monitor.context.has_quorum_events = self._read_quorum is not None
        if pod_stops is not None and self._read_quorum is not None:
            monitor.context.outages.has_pod_stops = True
        monitor.context.ordered = self._has_ordered_events
        for at, fault, had_effect in before:  # An earlier fault can still take a server down during the run.
            if had_effect:
                monitor.context.fault_history.record(at, fault, self._find_addresses(fault.nodes))
        for _, fault, _ in before:
            self._record_data_loss(fault)

    def _record_data_loss(self, fault: Fault) -> None:
        """Mark the nodes of fault if it can cost them data that they have acknowledged."""
        # A file that ends in zeros has all its data, but the start script of some releases discards it.
        is_zero_tail = fault.kind is FaultKind.ZERO_TAIL
        is_discarded = is_zero_tail and rejects_zero_tail((self.last or self.lab.view()).versions.kube_ovn)
        if is_discarded or FAULT_PROPERTIES[fault.kind].loses_acknowledged_data:
            self.monitor.context.forgetful.update(fault.nodes)
            self.monitor.context.forgetful_hosts.update(self._find_addresses(fault.nodes))

    def send_quorum_to(self, recorder: RunRecorder) -> None:
        """Also forward the changes of quorum to ``recorder``, if the backend reports them."""
        self._recorder = recorder
        recorder.has_quorum_events = self._read_quorum is not None

    def look(self, view: ClusterView) -> None:
        """Forward ``view`` to the monitor, after forwarding all faults and Raft events that preceded it."""
        self.catch_up()
        self.last = view
        view = with_lab_reports(view)
        if self.trace is not None:
            self.trace.record_poll(view)
        self.monitor.observe(view, tells_raft=not self._has_ordered_events)
        self._forward_quorum()

    def current_view(self) -> ClusterView:
        """Return the current state of the cluster.

        On backends where querying the cluster takes real time, return the most recent view instead. Another query
        would delay the operator's next change, which can be urgent, such as pausing a rollout.
        """
        view = self.last if self.last is not None and not self._has_ordered_events else self.lab.view()
        return with_lab_reports(view)

    def catch_up(self) -> None:
        """Forward to the monitor the faults, Raft events and changes of quorum since the previous call."""
        world = self.monitor.context
        for at, fault, changed in self.lab.fired()[self._forwarded_faults :] if self._reports_faults else ():
            self._forwarded_faults += 1
            if changed:
                world.disturbed, world.first_fault_at = at, min(at, world.first_fault_at)
                world.fault_history.record(at, fault, self._find_addresses(fault.nodes))
                self._record_data_loss(fault)
                if fault.kind is FaultKind.STALE_DISK:
                    world.put_back.update(dict.fromkeys(fault.nodes, at))
        if self._reads_files:
            self.monitor.record_raft_events(self.lab.raft_events())
        if self._read_quorum is not None and (samples := self._read_quorum()):
            self._forward_pod_stops()
            self.monitor.record_quorum(samples)
            self._forward_quorum()

    def _forward_quorum(self) -> None:
        if self._recorder is not None and self._recorder.has_quorum_events:
            for sample in self.monitor.get_property(WorstMargin).meter.samples[self._forwarded_samples :]:
                self._forwarded_samples += 1
                self._recorder.record_quorum(sample)

    def _forward_pod_stops(self) -> None:
        for stop in (self.lab.pod_stops() or ())[self._forwarded_pod_stops :]:
            self._forwarded_pod_stops += 1
            if stop.reason.is_requested:
                request = StopRequest(stop.at, StopMethod.CONTROLLER)
                self.monitor.context.outages.record_request(self._find_addresses([stop.node]), request)

    def _find_addresses(self, names: Sequence[str]) -> list[str]:
        view = self.last or self.lab.view()
        return [node.address for node in view.nodes if node.name in names]

    def ended(self, how: str, reason: str, acts: int) -> None:
        """Report to the monitor that one execution of a plan has ended.

        ``how`` is done, refused, stopped or died. ``acts`` is the number of changes that were sent to the cluster.
        """
        self.catch_up()
        view, world = with_lab_reports(self.lab.view()), self.monitor.context
        self.monitor.record_ending(Ending(self.lab.now(), how, acts, view, world.leaves, world.comes, reason))


class ObservedExecutor(ExecutorWrapper):
    """An executor that reports each change by ``actor`` to ``observer``. ``acts`` is the number of changes so far."""

    def __init__(self, executor: LabExecutor, observer: Observer, actor: str = OPERATOR) -> None:
        super().__init__(executor)
        self.observer = observer
        self.acts = 0
        self._actor = actor

    def perform[T](self, action: ExecutorCall[T]) -> T:
        """Report the mutation, apply it and report its response.

        Raise :class:`TypeError` for a kind of mutation that the properties do not support.
        """
        if action.method_name not in MUTATING_METHODS:
            raise TypeError(
                f"the invariants do not support {action.method_name!r}: see harness.executor.MUTATING_METHODS"
            )
        lab, monitor = self.observer.lab, self.observer.monitor
        self.observer.catch_up()
        act = OperatorAction(lab.now(), self._actor, action.method_name, action.arguments, self.observer.current_view())
        earlier_violations = len(monitor.violations)
        monitor.act(act)
        violations = monitor.violations[earlier_violations:]
        self.acts += 1
        text: str | None = None
        was_rejected = False
        try:
            result = action.apply_to(self.inner)
            text = result.text if isinstance(result, Reply) and result.ok else ""
            was_rejected = isinstance(result, Reply) and not result.ok
        # For a kick, StepFailed means that it was never sent, because the run lost its lock. A kick whose response was
        # lost raises Inconclusive instead.
        except StepFailed:
            text = "" if action.method_name == "kick" else None
            was_rejected = True
            raise
        finally:  # The mutation may have been applied even if the run ends here or the operator dies.
            if was_rejected:
                violations = [monitor.mark_rejected(violation, act) for violation in violations]
            earlier_violations = len(monitor.violations)
            monitor.record_response(act, text)
            violations += monitor.violations[earlier_violations:]
            if self.observer.trace is not None and (violations or not was_rejected):
                self.observer.trace.record_change(act, violations, was_rejected=was_rejected)
        return result

    def sleep(self, seconds: float) -> None:
        """Sleep, and keep watching the cluster, because a rollout that an earlier step started can lose quorum now."""
        if self.observer.monitor.context.has_quorum_events:
            self.inner.sleep(seconds)
            self.observer.catch_up()
        else:
            self._poll_while_sleeping(seconds)

    def _poll_while_sleeping(self, seconds: float) -> None:
        until = self.now() + seconds
        while (remaining := until - self.now()) >= CLOCK_RESOLUTION:
            self.inner.sleep(min(remaining, self.timing.poll))
            last = self.observer.last
            if last is not None and self.now() - last.at < self.timing.poll - CLOCK_RESOLUTION:
                continue
            # A pause does not depend on the API server. If it is still unreachable afterwards, the next step fails.
            with suppress(OvnswapError):
                self._poll()

    def _poll(self) -> None:
        view = self.view()
        if self.observer.last is not view:
            self.observer.look(view)

    def attempt(
        self,
        plan: Plan,
        *,
        watch: Callable[[Progress], None] | None = None,
        pace: Pace = Pace(),  # noqa: B008
        journal: Journal | None = None,
        control: StopControl | None = None,
        watch_action: Callable[[Progress], None] | None = None,
    ) -> AttemptResult:
        """Run ``plan`` once, and return the result or the error as an :class:`AttemptResult`."""
        trace = self.observer.trace if self._actor == OPERATOR else None
        if trace is not None:
            trace.record_plan(plan)
            watch = trace.start_attempt(watch)
        if self._actor == OPERATOR and plan.author != ProcedureName.GUARDED:
            watch = partial(self._allow_reaction_time, watch)
        try:
            result = Runner(
                self, plan, journal=journal, watch=watch, pace=pace, control=control, watch_action=watch_action
            ).run()
        except OperatorDied:
            return AttemptResult("died")
        except OvnswapError as error:
            if trace is not None:
                trace.record_stop(self.now(), error, self.observer.last)
            return AttemptResult("refused" if isinstance(error, Refused) else "stopped", str(error), error=error)
        if trace is not None:
            trace.has_finished = True
        return AttemptResult("done", result=result)

    def _allow_reaction_time(self, watch: Callable[[Progress], None] | None, progress: Progress) -> None:
        """Check a step without a precondition like the same command in a script, and then call ``watch``."""
        if progress.kind == "started":
            # SetEnv checks only that its workload exists, so it cannot notice a failed member either.
            has_precondition = type(progress.step).blocked not in (Step.blocked, SetEnv.blocked)
            self.observer.monitor.context.reaction_seconds = 0.0 if has_precondition else REACTION_SECONDS
            if not (has_precondition or progress.step.read_only):
                self.observer.look(self.observer.current_view())  # Record the live members before a fault is injected.
        if watch is not None:
            watch(progress)

    def ended(self, how: str, reason: str = "") -> None:
        """Report to the observer that one execution of a plan has ended."""
        self.observer.ended(how, reason, self.acts)


def create_context(plan: Plan) -> RunContext:
    """Return the initial state of the properties for a run of ``plan``."""
    if plan.old is None and plan.new is None:
        return RunContext(gated=is_guarded(plan.procedure))
    old_address = plan.old.address if plan.old is not None else ""
    is_joining = plan.verb not in (PlanVerb.REPAIR, PlanVerb.RECOVER)
    new_address = plan.new.address if plan.new is not None and is_joining else ""
    waived = PlanRequest.from_plan(plan).accepts_outage
    stops = [step for step in plan.steps if isinstance(step, StopCentral)]
    discarded = frozenset(cluster_id for stop in stops for cluster_id in stop.founded)
    return RunContext(old_address, new_address, gated=is_guarded(plan.procedure), waived=waived, discarded=discarded)


def _find_second_cluster_node(plan: Plan | None) -> str:
    """Return the node whose second cluster the repair ``plan`` backs up and abandons, or ""."""
    if plan is None or plan.verb != PlanVerb.REPAIR:
        return ""
    return next((step.source for step in plan.steps if isinstance(step, Backup) and step.source), "")


class MonitoredExecutor(ObservedExecutor):
    """An executor that checks the invariants itself, by passing every change and every polled view to a monitor.

    ``lowest_tolerance`` has the lowest fault tolerance of each database so far. The callback ``tell`` receives the
    current fault tolerance after each poll, without the databases that the poll did not observe. ``plan`` defines the
    intended change, ``recorder`` receives every view, and ``own`` lists properties to check besides the built-in ones.
    """

    def __init__(
        self,
        executor: LabExecutor,
        tell: Callable[[Mapping[str, int]], None] = lambda _margins: None,
        plan: Plan | None = None,
        recorder: RunRecorder | None = None,
        own: Sequence[type[Invariant]] = (),
    ) -> None:
        context = RunContext() if plan is None else create_context(plan)  # Without a plan, only the state is checked.
        self.monitor = Monitor((*CATALOGUE, *own), context)
        super().__init__(executor, Observer(executor, self.monitor))
        self._second_cluster_node = _find_second_cluster_node(plan)
        self._on_margins = tell
        self._recorder = recorder
        if recorder is not None:
            self.observer.send_quorum_to(recorder)
        self._meter = self.monitor.get_property(WorstMargin).meter
        self.before: ClusterView | None = None
        # This session also runs on real clusters, where an unexpected node failure cannot be distinguished from a bug.
        # Quorum loss is therefore logged, but never counts as a violation.
        self.monitor.context.exempt_quorum_loss(math.inf)

    @property
    def lab(self) -> LabExecutor:
        """This session, for code that expects an executor."""
        return self

    @property
    def lowest_tolerance(self) -> dict[str, int]:
        return {database.value: margin for database, margin in self._meter.lowest.items()}

    def record_initial_state(self, view: ClusterView) -> None:
        """Record the initial state of the cluster."""
        world = self.monitor.context
        self.before = view
        files = self.inner.files(self._second_cluster_node) if self._second_cluster_node else None
        world.record_initial_state(view, files)
        world.set_aside = self.inner.rows_aside
        world.last_copies = last_copies(self.inner, view)
        world.copies = self.inner.copies if Capability.SIMULATED_SERVERS in self.inner.capabilities else None

    def view(self) -> ClusterView:
        """Poll the cluster, and pass the view to the monitor and the recorder."""
        view = self.inner.view()
        if self.before is None:
            self.record_initial_state(view)
        self.observer.look(view)
        if self._recorder is not None:
            self._recorder.observe(with_lab_reports(view))
        self._on_margins({database.value: margin for database, margin in self._meter.current_margins.items()})
        return view

    def sleep(self, seconds: float) -> None:
        """Sleep, and poll the cluster on every backend, so that the stop conditions and the display stay current."""
        self._poll_while_sleeping(seconds)

    def wait[T](self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        """Wait like the inner executor, but poll the cluster on every iteration even if ``condition`` does not."""

        def poll() -> T | None:
            before, result = self.observer.last, condition()
            if self.observer.last is before:
                self.view()
            return result

        return self.inner.wait(poll, timeout, reason)

    def ended(self, how: str, reason: str = "") -> None:
        self.view()
        super().ended(how, reason)
