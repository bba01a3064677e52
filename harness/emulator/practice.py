"""Set up a practice session in a lab, inject faults, and evaluate the result."""

import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health, run_record
from harness.cluster.client_history import History
from harness.cluster.database_copy import FileInspector
from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault
from harness.cluster.file_checks import find_members_without_file, with_missing_files
from harness.cluster.problems import HealthProblem, Symptom
from harness.cluster.runs.lab_state import with_lab_reports
from harness.cluster.runs.recording import MarkKind, Recording
from harness.cluster.switches import SwitchRestarts
from harness.emulator.clock import LabClock
from harness.emulator.machine_events import Infrastructure
from harness.emulator.protocols import LabCluster
from harness.errors import BadInput, WaitTimeout
from harness.executors.sim.executor import SimulatedExecutor
from harness.invariants import CATALOGUE, Grade
from harness.invariants.actions import OPERATOR, OperatorAction
from harness.invariants.base import Violation
from harness.procedures.diagnosis.northd_query import add_northd_report
from harness.procedures.plan import Plan
from harness.procedures.rules.client_ports import add_port_probes
from harness.report.status import IncompleteChange, build_status_report
from harness.report.status_text import status_lines
from harness.report.wording import TOLERANCE, format_margins
from harness.runner.end_check import EndCheckResult, check_end_state, wait_until_settled
from harness.runner.evaluation import NO_STALL_LIMIT, StallLimit, await_service
from harness.runner.recorder import RunRecorder
from harness.runner.session import MonitoredExecutor, Observer
from harness.tape import Tape
from harness.util.quoting import clean

POLL_INTERVAL = 2.0
"""The interval between status checks, in simulated seconds."""

WRITE_DURATION = 5.0
"""The time in simulated seconds during which the client writes the rows that a recovery must preserve."""

ROLLOUT_TIMEOUT = 300.0
"""The timeout for rollouts to finish after the session ends, in simulated seconds."""

EARLIEST_FAULT, LATEST_FAULT = 120, 900
"""The time range for the surprise fault of a game day, in simulated seconds after the fault is scheduled."""

GAME_DAY_FAULTS = (
    FaultKind.CRASH,
    FaultKind.NODE_DOWN,
    FaultKind.PAUSE,
    FaultKind.PARTITION,
    FaultKind.DISK_FULL,
    FaultKind.SLOW_DISK,
    FaultKind.SAYS_UNREADY,
    FaultKind.WIPE,
    FaultKind.DELAY,
)
"""The faults from which a game day's surprise fault is chosen. The lab does not revert them automatically."""

NO_PLAN = Plan("practice", "practice", None, None, ())

type RunDescriber = Callable[[Sequence[run_record.RunRecord], ClusterView, FileInspector], IncompleteChange | None]
"""The rule by which ``ovnswap status`` describes a stopped run. It belongs to a package that this one cannot import."""


@dataclass(frozen=True, slots=True)
class PracticeResult:
    """The result of a session. ``lowest_tolerance`` is the lowest observed fault tolerance of each database."""

    end: EndCheckResult
    history: History
    recording: Recording
    lowest_tolerance: Mapping[str, int]
    switch_restarts: SwitchRestarts | None = None
    """The restarts of the ovs-ovn pods, or None if they were not measured."""


class PracticeSession:
    """A session that records and checks ``cluster`` while an operator works on it and a test client writes.

    Call its methods only between two requests (:meth:`harness.emulator.server.app.ApiServer.call_between_requests`)
    or after the server is closed. With real database servers, several threads may call them.
    """

    def __init__(self, cluster: LabCluster, times: LabClock) -> None:
        self.game_day_fault: Fault | None = None
        self._cluster = cluster
        self._lock = threading.Lock()
        self._recorder = RunRecorder()
        self._margins: dict[str, int] = {}
        self._monitored = MonitoredExecutor(cluster, self._margins.update, None, self._recorder)
        self._client = cluster.client()
        self._client.start()
        self._stopped_history: History | None = None
        self._last_poll = cluster.now()
        self._earlier_fault_count = len(cluster.fired())
        self.infrastructure = Infrastructure(cluster)
        times.step = POLL_INTERVAL
        times.query_callbacks.append(self._poll_cluster)
        self._monitored.view()

    @property
    def observer(self) -> Observer:
        """The observer that checks the session's properties."""
        return self._monitored.observer

    def _poll_cluster(self) -> None:
        if self._cluster.now() - self._last_poll >= POLL_INTERVAL:
            self._last_poll = self._cluster.now()
            with self._lock:
                view = self._monitored.view()
                if not view.pods_of(CENTRAL) and not isinstance(self._cluster, SimulatedExecutor):
                    # An operator who has stopped all servers may bootstrap the databases again. With real servers, the
                    # monitor cannot see this: their files do not show that they stopped, and manual commands are not
                    # reported to it. So report a bootstrap to the monitor now, or invariant S16 would treat the new
                    # cluster as a violation.
                    for database in DATABASES:
                        self._monitored.monitor.act(
                            OperatorAction(view.at, OPERATOR, "found_cluster", (database,), view)
                        )

    def stop_writes(self) -> None:
        """Let the test client write some rows and then stop it, as a loss of quorum would."""
        self._cluster.sleep(WRITE_DURATION)
        self._stopped_history = self._client.stop()

    def accept_data_loss(self, database: Database, until: float) -> None:
        """Exempt the rows written before ``until`` from the data loss check, because the operator discarded them."""
        self._monitored.monitor.context.restored[database] = until

    # -- faults -------------------------------------------------------------------------------------------------------

    def schedule_game_day_fault(self, seed: int) -> None:
        """Schedule the surprise fault of a game day. ``seed`` determines its kind, node and time."""
        tape = Tape(seed=seed)
        possible = [kind for kind in GAME_DAY_FAULTS if kind in self._cluster.faults]
        kind = possible[tape.choose("game day: fault", len(possible))]
        nodes = self._cluster.spec.node_names()[: self._cluster.spec.members]
        node = nodes[tape.choose("game day: node", len(nodes))]
        after = EARLIEST_FAULT + tape.choose("game day: time", LATEST_FAULT - EARLIEST_FAULT)
        self.game_day_fault = Fault(kind, (node,))
        self._cluster.arm(FaultPlan((TimedFault(float(after), self.game_day_fault),)))

    def inject_fault(self, request: Any) -> Any:
        """Handle an ``ovnswap lab fault`` request. Raise :class:`BadInput` for an unknown fault or node."""
        kinds = {kind.value: kind for kind in FaultKind}
        kind = kinds.get(str(request.get("fault")))
        if kind is None:
            raise BadInput(f"unknown fault {request.get('fault')!r}", todo=f"choose from: {', '.join(sorted(kinds))}")
        nodes = tuple(map(str, request.get("nodes") or ()))
        if not nodes and kind is not FaultKind.HEAL:
            raise BadInput(
                f"the fault {kind.value} requires a node",
                todo=f"choose from: {', '.join(self._cluster.machines.hosts)}",
            )
        return {"changed": self._cluster.inject(Fault(kind, nodes))}

    # -- status and result --------------------------------------------------------------------------------------------

    def _read_run_records(self) -> tuple[run_record.RunRecord, ...]:
        lease = self._cluster.kube.store.find("Lease", self._cluster.spec.namespace, run_record.LEASE)
        annotations = (lease["metadata"].get("annotations") or {}) if lease is not None else {}
        return run_record.load(annotations.get(run_record.ANNOTATION, ""))

    def status(self, describe_stopped_run: RunDescriber) -> Any:
        """Return the output lines of ``ovnswap lab status``."""
        with self._lock:
            view = self._monitored.view()
            # On real servers, each blocked port would freeze the lab until its connection times out.
            if self._cluster.name == "sim":
                view = add_northd_report(self._cluster, add_port_probes(self._cluster, view))
        files = {node.name: self._cluster.files(node.name) for node in view.nodes}
        view = with_missing_files(view, find_members_without_file(view, files))
        history = self._client.history()
        last = {db: ([history.started, *history.acknowledgement_times(db)])[-1] for db in DATABASES}
        writes = ", ".join(f"{db} {history.stopped - at:.0f} s ago" for db, at in last.items())
        runs = self._read_run_records()
        record = run_record.unfinished(runs)
        change: IncompleteChange | None
        if record is not None and record.state == run_record.RUNNING:
            seen = clean(f"{record.description}, by {record.who}" + f", at step {record.step}" * bool(record.step))
            change = IncompleteChange(seen, "wait for the run to finish, or if it has died: ovnswap status", live=True)
        else:
            change = describe_stopped_run(run_record.close_unchanged_runs(runs), view, self._cluster.files)
        lines = status_lines(build_status_report(view, files, change))
        tolerance = f"{TOLERANCE} of nb/sb: {format_margins(self._margins)}"
        return {"lines": [*lines, f"client:  last write acknowledged: {writes}; {tolerance}"]}

    def end(self, limit: StallLimit = NO_STALL_LIMIT, *, finished: bool = True) -> PracticeResult:
        """Wait for the cluster to settle, stop the client, and evaluate the session.

        If ``finished`` is false, the cluster is not required to be in a clean final state.
        """

        def are_rollouts_done() -> bool:
            rolling = (
                workload
                for workload in self._monitored.view().workloads
                if not workload.paused and workload.strategy != "OnDelete"
            )
            return all(workload.updated == workload.available == workload.replicas for workload in rolling)

        with self._lock:
            self._monitored.sleep(POLL_INTERVAL)  # A workload's status does not reflect the last command at first.
            with suppress(WaitTimeout):
                self._cluster.wait(are_rollouts_done, ROLLOUT_TIMEOUT, "rollouts to finish")
            wait_until_settled(self._monitored)
            history, later_history = self._stop_client()
            # Skip the final tidiness checks if the cluster is unhealthy. They would report the same problems again.
            is_final = finished and not health.all_problems(self._cluster.view())
            end = check_end_state(
                self._monitored,
                NO_PLAN,
                history,
                limit,
                later_history=later_history,
                finished=is_final,
                defers_ovs_restart=any(record.defer_ovs_restart for record in self._read_run_records()),
            )
            # A server keeps using a deleted file until it exits, so a healthy status does not prove that the file
            # exists.
            for database in DATABASES:
                for node, status in self._cluster.view().statuses(database):
                    names = self._cluster.files(node).names if status.is_member else None
                    if names is not None and database.file not in names:
                        lost = f"the {database} file on {node} is missing, so this member cannot survive a restart"
                        problem = HealthProblem(lost, Symptom.on("missing file", node))
                        end = replace(end, problems=(*end.problems, problem))
            if finished:
                end = replace(end, problems=(*end.problems, *self._find_stopped_kubelets()))
            for at, fault, changed in self._cluster.fired()[self._earlier_fault_count :]:
                self._recorder.record_event(at, MarkKind.FAULT, str(fault) + ("" if changed else " (no effect)"))
            for at, description in self.infrastructure.log:
                self._recorder.record_event(at, MarkKind.FAULT, f"infrastructure event: {description}")
            reasons = (*(lost.text for lost in end.lost), *map(str, end.all_violations), *map(str, end.problems))
            verdict = "failed" if reasons else "done"
            recording = self._recorder.recording(self._cluster.name, verdict, reasons, history)
            # A tolerance of None means that no server responded. In a lab, this can only mean that none was running, so
            # count it as a loss of quorum.
            lines = {
                db.value: [sample.tolerated_failures for sample in line]
                for db, line in recording.margins.items()
                if line
            }
            lowest = {name: min(-1 if servers is None else servers for servers in line) for name, line in lines.items()}
            return PracticeResult(end, history, recording, lowest, self.observer.read_switch_restarts())

    def _stop_client(self) -> tuple[History, History | None]:
        """Return the client's history, and that of the final write if :meth:`stop_writes` had stopped the client."""
        if not health.all_problems(self._cluster.view()):
            if self._stopped_history is not None:
                self._client.start()
            await_service(self._monitored, self._client, self._monitored.before)
        if self._stopped_history is None:
            return self._client.stop(), None
        return self._stopped_history, self._client.stop()

    def _find_stopped_kubelets(self) -> list[HealthProblem]:
        """Return a problem for each member without a kubelet. Raft is healthy, but nothing would restart its pod."""
        members = health.all_member_hosts(with_lab_reports(self._cluster.view()))
        return [
            HealthProblem(
                f"the kubelet on member {machine.name} is still stopped", Symptom.on("kubelet stopped", machine.name)
            )
            for machine in self._cluster.machines
            if machine.address in members and self._cluster.kube.is_kubelet_stopped(machine.name)
        ]


def is_tidiness_violation(violation: Violation) -> bool:
    """Return whether ``violation`` belongs to a property whose violation can mean unfinished work.

    An example is a rollout that was left paused. Such a property has the grade ``Grade.ORDER``, either throughout the
    run or for the end state.
    """
    return any(
        invariant.id == violation.invariant and Grade.ORDER in (invariant.grade, invariant.end_grade)
        for invariant in CATALOGUE
    )
