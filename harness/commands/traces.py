"""What a run leaves for people: its journal, its result, its page."""

from __future__ import annotations

import contextlib
import getpass
import os
import socket
from pathlib import Path

import click

from harness.cluster import ClusterView
from harness.cluster.run_record import RunRecord, utc_now
from harness.commands.control import RunControl
from harness.commands.output import ReaderGone, deliver, may_redraw, progress_console, say, write
from harness.commands.run_options import Run
from harness.commands.same_cluster import completed
from harness.errors import BadInput, ExitCode, OvnswapError
from harness.procedures.plan import Plan
from harness.procedures.wanted import Wanted
from harness.report import data
from harness.report.durations import durations
from harness.report.live import LiveReporter, PlainReporter, Reporter
from harness.report.outcome import Outcome, outcome_data, outcome_lines, outcome_page
from harness.report.page import render
from harness.runner.journal import FileJournal
from harness.util.shell import word

_ELSEWHERE = "--journal PATH writes it elsewhere"


class RunJournal(FileJournal):
    """Ends a run that has not begun its steps when it can't be written; one that has is to stop at its next safe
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
        """What never got onto the disk is said: nothing is lost."""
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


def user() -> str:
    """The name of the user who runs this."""
    try:
        return getpass.getuser()
    except (KeyError, OSError):
        return str(os.getuid())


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
