"""Runs a plan in a lab or on a cluster, and keeps its traces. In a lab a client writes all the time."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

import click

from harness.cli.options.run import Run
from harness.cli.output import ReaderGone, deliver, may_redraw, progress_console, say, write
from harness.cli.suggestions import completed
from harness.cluster import ClusterView
from harness.cluster.run_record import RunRecord, user, utc_now
from harness.errors import BadInput, ExitCode, Interrupted, OvnswapError
from harness.executor import Capability, LabExecutor
from harness.operations.stop_control import RunControl
from harness.procedures.plan import Plan
from harness.procedures.request import Wanted
from harness.rehearsal.durations import durations
from harness.report import json_data as data
from harness.report.page import render
from harness.report.run_live import LiveReporter, PlainReporter, Reporter
from harness.report.run_outcome import Outcome, outcome_data, outcome_lines, outcome_page
from harness.runner import Pace, Progress
from harness.runner.audit import Evidence
from harness.runner.end_check import judge, settle
from harness.runner.journal import FileJournal
from harness.runner.recorder import Recorder
from harness.runner.session import JudgedSession
from harness.util.quoting import word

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


# -- what a run leaves for people: its journal, its result, its page ---------------------------------------------------

_ELSEWHERE = "--journal PATH writes it elsewhere"


class RunJournal(FileJournal):
    """A journal that stops the run when it can't be written: at once before the first step, later at the next safe
    point."""

    control: RunControl | None = None

    def __init__(self, path: Path) -> None:
        """Raises :class:`BadInput` if it can't be written."""
        try:
            super().__init__(path, self._complain)
        except OSError as error:
            raise BadInput(f"can't write the journal {path}: {error.strerror or error}", todo=_ELSEWHERE) from None

    def record(self, event: str, **values: object) -> None:
        try:
            super().record(event, **values)
        except OSError as error:
            seen = f"can't write the journal {self.path}: {error.strerror or error}"
            raise OvnswapError(seen, why="a run that nobody can follow is not gone on with", todo=_ELSEWHERE) from None

    def _complain(self, error: OSError) -> None:
        if self.control is not None:
            self.control.ask(f"can't write the journal {self.path}: {error.strerror or error}")

    def close(self) -> None:
        """Print the lines that never got onto the disk, so that nothing is lost."""
        for line in self.missing:
            say(f"not in the journal: {line}")
        super().close()


def record_of(how: Run, backend: str, plan: Plan, view: ClusterView) -> RunRecord:
    """The run as it begins."""
    return RunRecord(
        run_id=how.run_id(backend),
        **Wanted.like(plan).recorded(),
        command=how.command,
        digest=plan.digest,
        who=user(),
        host=socket.gethostname(),
        journal=str(how.journal_path(backend).absolute()),
        members=tuple(node.name for node in view.nodes if node.address in view.node_ips),
        began=utc_now(),
    )


def reporter_of(plan: Plan, control: RunControl, view: ClusterView, log: Path) -> Reporter:
    """A picture on a terminal, lines elsewhere."""
    console = progress_console()
    if not may_redraw(console) or control.conditions.ask:  # nothing may be drawn over a question
        return PlainReporter(say)
    awaited = [step.done_when(view) for step in plan.steps]
    return LiveReporter(console, plan, control, durations(plan, view).seconds, awaited, str(log))


def conclude(context: click.Context, outcome: Outcome, how: Run) -> None:
    """Print the result, draw the page, and end with the run's own error or exit code."""
    text = data.dump(outcome_data(outcome)) if how.form == "json" else completed("\n".join(outcome_lines(outcome)))
    with contextlib.suppress(ReaderGone):  # what became of the run counts for more than a reader that is gone
        deliver(text, how.path, folds=how.form != "json")
    if how.report is not None:
        try:
            write(render(outcome_page(outcome, how.command)), how.report)
        except BadInput as error:
            say(f"note: {error.seen}; ovnswap history {word(outcome.journal)} --report FILE.html draws the page anew")
    if outcome.error is not None:
        raise outcome.error
    if outcome.exit_code is not ExitCode.OK:
        found = (*outcome.broken, *(outcome.end.problems if outcome.end is not None else ()))
        end = "there was an outage" if outcome.end is None or found[0] in outcome.outages else "the end is not in order"
        say(f"ovnswap: failed: every step was done, and {end}: {found[0]} -> ovnswap status")
        context.exit(outcome.exit_code)
