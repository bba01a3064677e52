"""Supervise a running script: report its changes to the properties, follow the fault tolerance, and inject faults.

A script has no steps, so each of its changes to the cluster counts as a step that lasts until the next change.
"""

import math
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import zip_longest

from harness.cluster import CENTRAL, DATABASES, Database, health
from harness.cluster.faults import CLEARING_FAULTS, FAULT_PROPERTIES, Fault, FaultKind, FaultPlan, TimedFault
from harness.cluster.forecast import Standing
from harness.emulator.change_log import ChangeLog
from harness.emulator.clock import LabClock
from harness.emulator.helm.upgrade import Assumption
from harness.emulator.kube.objects import LabObjects
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.nodes.containers import CallSite
from harness.emulator.practice import PracticeResult, PracticeSession
from harness.emulator.sandbox.unsupported import assess_unsupported
from harness.errors import WaitTimeout
from harness.executors.sim.executor import SimulatedExecutor
from harness.invariants import Grade
from harness.invariants.run_context import REACTION_SECONDS
from harness.rehearsal.case import PlannedFault, Position
from harness.rehearsal.faults.catalogue import OperatorFault, bridge_peer, get_fault
from harness.rehearsal.faults.initial import faulty_nodes
from harness.rehearsal.tolerance import CHECK_INTERVAL, Period, ToleranceWatch
from harness.runbooks.command_table import installs_database_file
from harness.runbooks.execution.attribution import RecoveryObserver, ScriptEvidence
from harness.runbooks.execution.observed_changes import (
    ActionReporter,
    StepObserver,
    list_executed_commands,
    list_stub_calls,
)
from harness.runbooks.execution.plan_executor import PLAN_CLIENT, PlanExecutor, resume_stopped_change
from harness.runbooks.execution.program import PreparedProgram
from harness.runbooks.execution.result import ScriptRun
from harness.runbooks.execution.sandbox_lab import SandboxLab
from harness.runbooks.formats.source_file import decode_placeholders
from harness.runner.evaluation import NO_STALL_LIMIT, StallLimit
from harness.runner.explain.known_issues import find_known_issues
from harness.shell.errors import KnownHarm, MissingProgram, SkippedWorkload, UnsupportedRequest

MAX_SCRIPT_SECONDS = 3600.0
"""The time limit for a script, in simulated seconds."""

DURING_DELAY_SECONDS = 2.0
"""The delay between a change and a fault that is injected "during" it, in simulated seconds."""
DETECTION_SECONDS = 60.0
"""The time allowed for Kubernetes to detect a fault, in simulated seconds. It exceeds the node grace period."""

SHORT_RUN_SECONDS = 300.0
"""The time limit for a run that only needs to observe the first changes, in simulated seconds."""
SERVER_STOP_SECONDS = 1.0
"""The time that a change usually takes to stop a server, in simulated seconds."""

RECOVERY_SECONDS = 300.0
"""The time allowed for pods to become Ready after a fault ends, in simulated seconds."""

_WRITES_DATABASE_FILE = re.compile(r"""ovn[ns]b_db\.db['"]?$|\bof=\S*ovn[ns]b_db\.db\b""")
"""A command whose destination is a database file, such as rsync or dd."""


def format_unsupported_command(text: str) -> str:
    """Return the description of an unsupported command on one line, with its placeholders as the file has them."""
    return " ".join(decode_placeholders(text).split())


class RunSupervisor:
    """Reports the program's changes to the properties, and injects each fault at the change that it is planned for.

    The constructor injects the faults for step 0, so call it immediately before the program starts. If ``last`` is not
    0, the program is terminated after the change with that number. In a fault-free run, the supervisor also converts
    each change to steps. ``lab`` is set if the program runs in a sandbox. ``operator_pause`` is the time for which a
    runbook's operator waits before each command.
    """

    def __init__(
        self,
        changes: ChangeLog,
        practice: PracticeSession,
        planned_faults: Sequence[PlannedFault],
        last: int,
        stopped: Callable[[], bool],
        lab: SandboxLab | None = None,
        *,
        operator_pause: float,
    ) -> None:
        assert isinstance(changes.cluster, SimulatedExecutor), "scripts run only on the sim backend"
        self._cluster, self._changes, self._planned_faults, self._stopped = (
            changes.cluster,
            changes,
            planned_faults,
            stopped,
        )
        self._practice, self._last, self._lab = practice, last, lab
        spec = self._cluster.spec
        self._context = practice.observer.monitor.context
        self._context.excused_until = -1.0  # In a practice session, quorum loss is not a violation.
        self._context.forgiven = frozenset(map(spec.address, (*spec.down, *faulty_nodes(spec))))
        self._context.reaction_seconds = REACTION_SECONDS if planned_faults else 0.0
        # No runbook can check the members during the pause before a command. Its first check can see an earlier fault.
        if any(fault.step for fault in planned_faults):
            self._context.reaction_seconds += operator_pause
        self.read_output: Callable[[], str] = str if lab is None else lab.read_output
        self._output_before_damage = ""
        self._faults: list[Fault] = []
        early = [fault for fault in planned_faults if not fault.step]
        for fault in early:
            self._inject(fault)
        changes.clock.skip(max(map(_lead_time, early), default=0.0))
        self._observer = StepObserver(self._cluster)
        self.deadline = SHORT_RUN_SECONDS + self._cluster.now() if last else MAX_SCRIPT_SECONDS
        self._recovery = RecoveryObserver(self._cluster)
        self._tolerance = ScriptTolerance(self._cluster)
        self._actions = ActionReporter(self._cluster, practice.observer, changes.power)
        changes.power.watch_shutdown = self._actions.watch_shutdown
        changes.clock.query_callbacks.append(self._actions.poll)
        changes.history = None if planned_faults else []
        changes.plan_executor = PlanExecutor(changes, practice.observer)
        changes.before_change, changes.after_change = self._before_change, self._after_change

    def _before_change(self, request: RecordedRequest) -> None:
        self._tolerance.start_change(request.number)
        # Show the properties the state that the program's own checks saw, before a fault changes it.
        self._practice.observer.look(self._cluster.view())
        for fault in self._planned_faults:
            if (fault.step, fault.position) == (request.number, Position.BEFORE):
                self._inject(fault)
            elif (fault.step, fault.position) == (request.number, Position.TOLERANCE):
                self._tolerance.inject_at(fault.tolerance, partial(self._inject, fault))
        self._practice.observer.catch_up()
        if not self._changes.fails_next_call and request.client_name != PLAN_CLIENT:  # A plan reports its own actions.
            self._actions.start(request)
        if not self._planned_faults:
            self._observer.before(request)
            if not self._has_safety_violation():
                self._output_before_damage = self.read_output()

    def _has_safety_violation(self) -> bool:
        return bool(self._practice.observer.monitor.violations_with_grade(Grade.SAFETY))

    def _after_change(self, request: RecordedRequest) -> None:
        self._recovery.after(request)
        self._actions.finish(request)
        for fault in self._planned_faults:
            if fault.step == request.number and fault.position in (Position.DURING, Position.AFTER):
                self._inject(fault, DURING_DELAY_SECONDS if fault.position is Position.DURING else fault.delay)
        if not self._planned_faults:
            self._observer.after(request)
        if request.number == self._last:
            self.deadline = -math.inf
            for box in self._lab.sandboxes if self._lab else ():
                box.kill()

    def _inject(self, planned_fault: PlannedFault, wait: float = 0.0) -> None:
        if self._lab is not None:
            # Signal the fault to inside/person.sh, which simulates the operator in the sandbox.
            (self._lab.folder / "hurt").write_bytes(b"!")
        fault = get_fault(planned_fault.fault_name)
        if fault.operator_fault is OperatorFault.FAILED_CALL:
            self._changes.fails_next_call = True
            return
        faults = [_build_fault(self._cluster, planned_fault, kind) for kind in fault.kinds]
        self._faults += faults
        targets = {name for injected in faults for name in injected.nodes}
        self._context.forgiven |= {machine.address for machine in self._cluster.machines if machine.name in targets}
        schedule_fault(self._cluster, planned_fault, wait)

    def is_over(self) -> bool:
        return self._stopped() or self._cluster.now() > self.deadline

    def result(
        self,
        program: PreparedProgram,
        objects: LabObjects,
        code: int | None,
        output: str,
        noted: Mapping[UnsupportedRequest, Mapping[CallSite, float]],
        *,
        helm_assumptions: tuple[Assumption, ...],
        max_stall: float | None,
    ) -> ScriptRun:
        """End the remaining faults and evaluate the run.

        ``noted`` maps each unsupported command that the lab refused to its call sites, each with the time of the call.
        """
        change_log, planned_faults, first = self._changes, self._planned_faults, self._observer.initial_view
        practice = self._practice
        self._wait_for_shutdowns()
        if code == 0:
            practice.observer.ended("done", "", sum(bool(request.number) for request in change_log.requests))
        needs_lost_node = _needs_lost_node(
            self._cluster, planned_faults
        )  # Check this before the lost nodes are powered on.
        periods = self._tolerance.finish()
        repaired_at = end_faults(self._cluster, change_log.clock, planned_faults)
        if planned_faults and code:
            resume_stopped_change(change_log, practice.observer)
        if self._recovery.sb_discarded_at is not None:
            practice.accept_data_loss(Database.SB, self._recovery.sb_discarded_at)
        changes = tuple(
            program.to_display_location(program.locate_request(request))
            for request in change_log.requests
            if request.number
        )
        calls = {
            call: program.to_display_location(program.locate_request(RecordedRequest(0.0, "", "", 0, *call)))
            for call in change_log.calls
        }
        missing = [
            (program.locate_request(RecordedRequest(at, format_unsupported_command(str(what)), "", 0, *by)), what)
            for what in noted
            for by, at in noted[what].items()
        ]
        harmful = [request for request, what in missing if isinstance(what, KnownHarm)]
        missing = [(request, what) for request, what in missing if not isinstance(what, KnownHarm)]
        refused, misled = [], math.inf
        missing_programs = list(change_log.missing_programs)
        # If the lab could not install a database file, the state of the databases says nothing about the script.
        skipped_copies = [
            request
            for request, _ in missing
            if _WRITES_DATABASE_FILE.search(request.typed) and assess_unsupported(request, (), shell=False).changes
        ]
        for request, what in missing:
            unsupported = assess_unsupported(
                request, program.file_contents[request.file].splitlines(), shell=program.command[0] == "bash"
            )
            # Check whether the refused command never returned, or ended the script, for example because of set -e.
            is_last_call = request.typed == change_log.call[0]
            ended = is_last_call if code is None else bool(code) and (is_last_call or not planned_faults)
            where = program.to_display_location(request)
            decides = unsupported.decides or ended or request in skipped_copies
            refused.append(
                replace(
                    unsupported,
                    decides=decides,
                    line=where.line,
                    file=where.file,
                    is_skipped_workload=isinstance(what, SkippedWorkload),
                )
            )
            if decides or unsupported.changes:
                misled = min(misled, request.at)
                if isinstance(what, MissingProgram):
                    missing_programs.append(what)
        # After an unsupported command, such as `helm get values`, an upgrade may lack values that it has in production.
        harmful = [program.to_display_location(request) for request in harmful if request.at < misled]
        # A script that restores database files must stop the servers, so a loss of quorum is expected.
        rebuilds = program.rebuilds_databases or any(
            installs_database_file(request.typed.split() or [""]) for request in changes
        )
        rebuilds = rebuilds or self._recovery.has_installed_files or bool(skipped_copies)
        frames = (frame for _, lines, files in change_log.calls for frame in zip_longest(lines, files[: len(lines)]))
        lines_run = frozenset(
            (name, line) for line, file in frames if (name := program.find_file_name(file or "")) is not None
        )
        leaderless = tuple(str(database) for database in DATABASES if rebuilds or first.leader(database) is None)
        limit = NO_STALL_LIMIT if planned_faults or leaderless else StallLimit(max_stall, until=misled)
        practice_result = practice.end(limit, finished=not planned_faults or code == 0)
        members = {pod.node for pod in first.pods_of(CENTRAL) if pod.node}
        return ScriptRun(
            *(
                code,
                output,
                changes,
                practice_result,
                bool(planned_faults),
                code is None and self._stopped(),
                first,
                leaderless,
            ),
            *(
                tuple(refused),
                misled,
                tuple(calls.values()),
                calls.get(change_log.call),
                tuple(self._observer.observed_steps),
            ),
            container_actions=self._cluster.list_events(),
            lines_run=lines_run,
            unmatched_hosts=tuple(change_log.unmatched_hosts),
            mistake=self._recovery.mistake,
            needs_lost_node=needs_lost_node,
            periods=periods,
            pod_stops=self._cluster.pod_stops(),
            unknown_objects=objects.list_unknown_objects(),
            stopped_nodes=tuple(self._actions.stopped_nodes),
            has_failed_call=change_log.failed_calls > 0,
            missing_programs=tuple(dict.fromkeys(missing_programs)),
            overlapping_shutdowns=change_log.power.list_overlapping(members),
            has_initial_fault=bool(self._cluster.spec.down or faulty_nodes(self._cluster.spec)),
            is_cut_short=self.deadline == -math.inf,
            repaired_at=repaired_at,
            has_stopped_machine=self._actions.has_stopped_machine,
            evidence=self._collect_evidence(changes, tuple(calls.values()), practice_result),
            commands=list_executed_commands(change_log.history or (), program, self._observer),
            stub_calls=list_stub_calls(change_log.stub_calls, program),
            known_issues=find_known_issues(practice.observer),
            helm_assumptions=helm_assumptions,
            harmful_upgrade=next(iter(harmful), None),
            final_node_ips=self._cluster.view().node_ips,
            output_before_damage=self._output_before_damage
            if not planned_faults and self._has_safety_violation()
            else None,
        )

    def _wait_for_shutdowns(self) -> None:
        """Let the shutdowns start that the script has left pending. :func:`end_faults` waits for their nodes."""
        if self.deadline == -math.inf or self._stopped():
            return  # The script was terminated early, and its remaining commands might have cancelled them.
        for shutdown in self._changes.power.list_pending():
            self._changes.clock.skip(max(0.0, shutdown.due_at + SERVER_STOP_SECONDS - self._cluster.now()))

    def _collect_evidence(
        self, changes: Sequence[RecordedRequest], calls: Sequence[RecordedRequest], result: PracticeResult
    ) -> ScriptEvidence | None:
        is_healthy = not (result.end.lost or result.end.violations or result.end.problems or result.end.unserved)
        if self._planned_faults and is_healthy:
            return None
        return ScriptEvidence(
            self._practice.observer,
            changes,
            self._actions.request_numbers,
            calls=calls,
            faults=self._faults,
            delayed_actions=self._actions.delayed_actions,
        )


def _lead_time(fault: PlannedFault) -> float:
    """Return how long before the start of a script to inject ``fault``, so that it is visible and not yet over."""
    duration = get_fault(fault.fault_name).duration
    return REACTION_SECONDS + 1 if 0 < duration <= DETECTION_SECONDS else DETECTION_SECONDS


def _needs_lost_node(cluster: SimulatedExecutor, planned_faults: Sequence[PlannedFault]) -> bool:
    """Return whether a database has no quorum without the nodes that ``planned_faults`` powered off permanently."""
    powered_off = {name for _, fault, _ in cluster.fired() if fault.kind is FaultKind.NODE_DOWN for name in fault.nodes}
    lost = {
        cluster.spec.address(planned_fault.node)
        for planned_fault in planned_faults
        if planned_fault.fault_name == "node-loss" and planned_fault.node in powered_off
    }
    if not lost:
        return False
    memberships = [set(health.member_hosts(cluster.view(), database)) for database in DATABASES]
    return any(members and 2 * len(members - lost) <= len(members) for members in memberships)


def schedule_fault(cluster: SimulatedExecutor, planned_fault: PlannedFault, wait: float) -> None:
    """Schedule the fault ``planned_fault`` to start in ``wait`` simulated seconds."""
    for after, kind in get_fault(planned_fault.fault_name).faults:
        fault = _build_fault(cluster, planned_fault, kind)
        if not all(fault.nodes):
            continue  # The fault needs a second node, but no suitable one exists.
        if wait + after:
            cluster.arm(FaultPlan((TimedFault(wait + after, fault),)))
        else:
            cluster.inject(fault)


def _build_fault(cluster: SimulatedExecutor, planned_fault: PlannedFault, kind: FaultKind) -> Fault:
    if kind is FaultKind.HEAL:
        return Fault(kind)
    nodes = (
        (planned_fault.node, bridge_peer(planned_fault.node, cluster.view()))
        if kind is FaultKind.BRIDGE
        else (planned_fault.node,)
    )
    return Fault(kind, nodes)


def end_faults(cluster: SimulatedExecutor, clock: LabClock, planned_faults: Sequence[PlannedFault]) -> float | None:
    """Wait for all scheduled faults, end those that would persist, and wait for nodes and pods to recover.

    Return the time at which the first fault was ended that would have persisted, or None.
    """
    repairs = []
    for fault in planned_faults:
        clock.skip(DURING_DELAY_SECONDS + fault.delay + get_fault(fault.fault_name).duration)
        lasting = [FAULT_PROPERTIES[kind].ended_by for _, kind in get_fault(fault.fault_name).faults]
        for end in CLEARING_FAULTS:
            if end in lasting and cluster.inject(_build_fault(cluster, fault, end)):
                repairs.append(cluster.now())
    if planned_faults:
        clock.skip(DETECTION_SECONDS)

    def has_recovered() -> bool:
        pods = [pod for pod in cluster.view().pods if planned_faults or pod.node is not None]
        return all(machine.powered for machine in cluster.machines) and all(pod.ready for pod in pods)

    with suppress(WaitTimeout):
        cluster.wait(has_recovered, RECOVERY_SECONDS, "pods to be Ready")
    return min(repairs, default=None)


class ScriptTolerance:
    """The fault tolerance of ``cluster`` during one run of a script."""

    def __init__(self, cluster: SimulatedExecutor) -> None:
        self._cluster = cluster
        self._watch = ToleranceWatch(cluster)
        self._read_samples = cluster.watch_quorum()
        self._standings = dict.fromkeys(DATABASES, Standing((), frozenset()))
        self._periods: list[Period] = []
        self._change = 0

    def start_change(self, number: int) -> None:
        """Record that the script makes the change ``number``. Faults that wait for the previous one are discarded."""
        self._record_samples()
        self._change = number
        self._start_period(self._cluster.now())

    def inject_at(self, tolerance: int, inject: Callable[[], None]) -> None:
        """Call ``inject`` as soon as the fault tolerance is at most ``tolerance``, before the next change."""
        self._check(self._change, tolerance, inject)

    def finish(self) -> tuple[Period, ...]:
        """Discard the waiting faults and return the periods of the run. Their titles are empty."""
        self._record_samples()
        self._change = 0
        self._start_period(self._cluster.now())
        return tuple(self._periods)

    def _check(self, change: int, tolerance: int, inject: Callable[[], None]) -> None:
        if change != self._change:
            return
        if self._watch.tolerance() <= tolerance:
            inject()
        else:
            self._cluster.kube.clock.call_later(CHECK_INTERVAL, partial(self._check, change, tolerance, inject))

    def _record_samples(self) -> None:
        for sample in self._read_samples():
            self._standings[sample.database] = Standing(sample.members, sample.running)
            self._start_period(sample.at)

    def _start_period(self, at: float) -> None:
        """End the current period at the time ``at``, and start the next one unless the script has ended."""
        if self._periods:
            self._periods[-1].seconds = at - self._periods[-1].started_at
        if self._change:
            self._periods.append(Period(self._change, "", at, tuple(self._standings.values())))
