"""Run a plan in a lab or on a real cluster and record its progress. In a lab, a client writes throughout the run."""

import socket
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from harness.cluster import ClusterView
from harness.cluster.client_history import Client
from harness.cluster.health import list_cluster_ids
from harness.cluster.procedure_names import MEMBERSHIP_VERBS
from harness.cluster.run_record import RunRecord, current_user, utc_now
from harness.errors import BadInput, Interrupted, OvnswapError
from harness.executor import Capability, LabExecutor
from harness.operations.journals import AuditTrail
from harness.operations.settings import RunSettings
from harness.operations.stop_control import RunControl
from harness.operations.unfinished_runs import select_ready_nodes
from harness.procedures.plan import Plan
from harness.procedures.request import record_fields_for_plan
from harness.report.run_live import Reporter
from harness.report.run_outcome import RunOutcome
from harness.runner import Pace, Progress
from harness.runner.end_check import check_end_state, wait_until_settled
from harness.runner.evaluation import NO_STALL_LIMIT, StallLimit, await_service
from harness.runner.journal import FileJournal
from harness.runner.recorder import RunRecorder
from harness.runner.session import MonitoredExecutor
from harness.runner.unplanned_stops import StopDetector, TransferRecorder

if TYPE_CHECKING:
    from harness.executors.kube.lease import LeaseLock


@dataclass(frozen=True, slots=True)
class RunTarget:
    """The target of a run: its executor, backend name, human-readable description and, for a real cluster, lock."""

    executor: LabExecutor
    backend: str
    description: str
    lock: LeaseLock | None = None
    watch: Callable[[Progress], None] | None = None
    """A further observer of the run's steps."""


def run(
    lab: RunTarget, plan: Plan, journal: FileJournal, reporter: Reporter, pace: Pace, control: RunControl
) -> RunOutcome:
    """Run ``plan`` and check the end state. An error that ends the run is returned in the outcome's ``error``.

    The end state is not checked if the plan failed its preflight checks. On a real cluster, it is only checked if the
    plan completed.
    """
    start_time, started = utc_now(), lab.executor.now()
    recorder, stop_detector = RunRecorder(journal.record_without_timestamp), StopDetector()
    client = lab.executor.client() if Capability.CLIENT in lab.executor.capabilities and not plan.refusals else None

    control.poll_stop_requests = lambda: _forward_stop_request(lab.lock, control, refresh=True)

    def on_poll(margins: Mapping[str, int]) -> None:
        _forward_stop_request(lab.lock, control, refresh=False)
        reporter.margins(margins)
        control.check_quorum(margins)
        control.view = recorder.view
        if recorder.view is not None:
            stop_detector.observe(recorder.view)
        if client is not None:
            control.check_write_stalls(client)

    session = MonitoredExecutor(TransferRecorder(lab.executor, stop_detector), on_poll, plan, recorder)
    audit = AuditTrail(lab.executor, journal.record_without_timestamp)

    def watch(progress: Progress) -> None:
        recorder.record_progress(progress)
        if progress.kind == "started":
            stop_detector.start_step(plan.to_step_number(progress.number), progress.step)
        control.record_progress(progress)
        if lab.watch is not None:
            lab.watch(progress)
        audit.record_progress(progress, recorder.view)
        if lab.lock is not None and progress.kind == "started":
            lab.lock.current_step = f"{plan.format_position(progress.number)} {progress.step.title}"
        reporter(progress)

    error, history, end, seconds = None, None, None, 0.0
    with reporter:
        try:
            if client is not None:
                client.start()
            error = session.attempt(
                plan, journal=journal, watch=watch, pace=pace, control=control, watch_action=reporter
            ).error
            seconds = lab.executor.now() - started
            if error is None:
                _await_end_state(session, client, plan, reporter)
            if not isinstance(error, Interrupted):
                audit.record_statuses("after", recorder.view)
        except OvnswapError as failed:  # The client failed to start, or the final poll failed.
            error = failed
        finally:
            session.observer.catch_up()  # The run may have ended because the cluster could no longer be polled.
            unobserved = recorder.unobserved_periods(lab.executor.now())
            history = client.stop() if client is not None else None
        is_lab = Capability.FAULTS in lab.executor.capabilities
        if error is None or (is_lab and history is not None and not isinstance(error, Interrupted)):
            limit = _select_stall_limit(lab.executor, plan, control) if error is None else NO_STALL_LIMIT
            end = check_end_state(session, plan, history, limit, finished=error is None)
            journal.record(
                "judged",
                lost=tuple(lost.text for lost in end.lost),
                violations=tuple(map(str, end.all_violations)),
                problems=tuple(map(str, end.problems)),
            )
    return RunOutcome(
        plan=plan,
        cluster_description=lab.description,
        backend=lab.backend,
        steps=recorder.steps,
        seconds=seconds,
        began=start_time,
        ended=utc_now(),
        journal=str(journal.path),
        error=error,
        history=history,
        end=end,
        lowest_tolerance=_find_lowest_tolerance(session),
        forecast_tolerance=plan.lowest_tolerance(session.before) if session.before is not None else {},
        recorder=recorder,
        unobserved=unobserved,
        switch_restarts=session.observer.read_switch_restarts(),
        unplanned_stops=tuple(stop_detector.stops),
        unlisted_periods=tuple(recorder.unlisted_log.periods),
    )


def _select_stall_limit(executor: LabExecutor, plan: Plan, control: RunControl) -> StallLimit:
    """Return the limit for a run without a fault. A real cluster may have unknown faults, and a repair has one."""
    is_lab = Capability.FAULTS in executor.capabilities
    is_fault_free = is_lab and (plan.verb in MEMBERSHIP_VERBS or not executor.fired())
    return StallLimit(control.conditions.accepted_stall) if is_fault_free else NO_STALL_LIMIT


def _forward_stop_request(lock: LeaseLock | None, control: RunControl, *, refresh: bool) -> None:
    """Stop the run if ``ovnswap abort`` has asked for that. With ``refresh``, read the Lease first."""
    if lock is None:
        return
    if refresh:
        lock.refresh()
    if lock.stop_requested_by:
        control.request_stop(f"requested by {lock.stop_requested_by}")


def _await_end_state(session: MonitoredExecutor, client: Client | None, plan: Plan, reporter: Reporter) -> None:
    """After the last step, wait until the cluster is healthy and serves its clients."""
    session.ended("done")
    wait_until_settled(session)

    def report(text: str) -> None:
        if plan.steps:
            reporter(Progress("note", len(plan.steps), len(plan.steps), plan.steps[-1], session.now(), text))

    await_service(session, client, session.before, on_wait=report)


def _find_lowest_tolerance(session: MonitoredExecutor) -> dict[str, int]:
    """Return the lowest tolerance of each database. The monitor misses an outage that started before the run."""
    if session.before is not None and not session.before.reports:
        return {name: min(margin, -1) for name, margin in session.lowest_tolerance.items()}
    return session.lowest_tolerance


_JOURNAL_HINT = "choose another location with --journal PATH"


class RunJournal(FileJournal):
    """A journal that stops the run if it cannot be written.

    Before the first step, the run stops immediately. Afterwards, it stops at the next safe point.
    """

    control: RunControl | None = None

    def __init__(self, path: Path, say: Callable[[str], None]) -> None:
        """Open the journal. Raise :class:`BadInput` if it is not writable."""
        self._notify = say
        try:
            super().__init__(path, self._request_stop)
        except OSError as error:
            raise BadInput(f"cannot write the journal {path}: {error.strerror or error}", todo=_JOURNAL_HINT) from None

    def record(self, event: str, **values: object) -> None:
        try:
            super().record(event, **values)
        except OSError as error:
            problem = f"cannot write the journal {self.path}: {error.strerror or error}"
            raise OvnswapError(
                problem, why="ovnswap does not start a run that it cannot record", todo=_JOURNAL_HINT
            ) from None

    def _request_stop(self, error: OSError) -> None:
        if self.control is not None:
            self.control.request_stop(f"cannot write the journal {self.path}: {error.strerror or error}")

    def close(self) -> None:
        """Close the file, and report each line that could not be written to it."""
        for line in self.unwritten_lines:
            self._notify(f"not written to the journal: {line}")
        super().close()


def create_run_record(settings: RunSettings, plan: Plan, view: ClusterView) -> RunRecord:
    """Return the record of a run that is about to start."""
    request_fields = record_fields_for_plan(plan)
    # After a takeover, the request names the user's procedure. The record has that name in ``steps_from``.
    request_fields["procedure"] = plan.procedure
    return RunRecord(
        run_id=settings.run_id,
        **request_fields,
        gone_but_ready=select_ready_nodes(request_fields["gone"], view),
        command=settings.command,
        digest=plan.digest,
        who=current_user(),
        host=socket.gethostname(),
        journal=str(settings.journal_path.absolute()),
        members=tuple(node.name for node in view.nodes if node.address in view.node_ips),
        cluster_ids=list_cluster_ids(view),
        began=utc_now(),
    )
