"""Runs a plan in a lab or on a cluster; in a lab a client writes all the time."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from harness.cluster.run_record import utc_now
from harness.commands.control import RunControl
from harness.errors import Interrupted, OvnswapError
from harness.executor import Capability, LabExecutor
from harness.procedures.plan import Plan
from harness.report.judging import judge, settle
from harness.report.live import Reporter
from harness.report.outcome import Outcome
from harness.runner import Pace, Progress
from harness.runner.evidence import Evidence
from harness.runner.journal import FileJournal
from harness.runner.recorder import Recorder
from harness.runner.session import JudgedSession

if TYPE_CHECKING:
    from harness.executors.kube.lease import Lock


@dataclass(frozen=True, slots=True)
class Target:
    """Where a plan runs: the executor, the backend's name, a description for people, and a real cluster's lock."""

    executor: LabExecutor
    backend: str
    where: str
    lock: Lock | None = None


def run(lab: Target, plan: Plan, journal: FileJournal, reporter: Reporter, pace: Pace, control: RunControl) -> Outcome:
    """Run ``plan`` and judge the end; an error that ends it is in the outcome's ``error``.

    After a refused plan nothing is judged, and a real cluster only when the plan is done.
    """
    began, started, recorder = utc_now(), lab.executor.now(), Recorder(journal.note)
    client = lab.executor.client() if Capability.CLIENT in lab.executor.capabilities and not plan.refusals else None

    def look(margins: Mapping[str, int]) -> None:
        if lab.lock is not None and lab.lock.asked_to_stop:
            control.ask(f"{lab.lock.asked_to_stop} wants it")
        reporter.margins(margins)
        control.margins(margins)
        control.view = recorder.view
        if client is not None:
            control.waits(client)

    session = JudgedSession(lab.executor, look, plan, recorder)
    evidence = Evidence(lab.executor, journal.note)

    def watch(progress: Progress) -> None:
        recorder.told(progress)
        evidence.told(progress, recorder.view)
        if lab.lock is not None and progress.kind == "started":
            lab.lock.step = f"{progress.number}/{progress.total} {progress.step.title}"
        reporter(progress)

    error, history, end, seconds = None, None, None, 0.0
    with reporter:
        try:
            if client is not None:
                client.start()
            error = session.attempt(plan, journal=journal, watch=watch, pace=pace, control=control).error
            seconds = lab.executor.now() - started
            if error is None:
                session.ended("done")
                settle(session)
            if not isinstance(error, Interrupted):
                evidence.statuses("after", recorder.view)
        except OvnswapError as failed:  # the client could not begin, or the last look failed
            error = failed
        finally:
            history = client.stop() if client is not None else None
        is_lab = Capability.FAULTS in lab.executor.capabilities
        judged = history is not None and not isinstance(error, Interrupted) if is_lab else error is None
        if judged:
            end = judge(lab.executor, plan, history, session.monitor, session.before, finished=error is None)
            journal.record("judged", lost=end.lost, violations=end.violations, problems=end.problems)
    return Outcome(
        plan=plan,
        where=lab.where,
        backend=lab.backend,
        steps=recorder.steps,
        seconds=seconds,
        began=began,
        ended=utc_now(),
        journal=str(journal.path),
        error=error,
        history=history,
        end=end,
        lowest=session.lowest,
        announced=plan.lowest(session.before) if session.before is not None else {},
        recorder=recorder,
    )
