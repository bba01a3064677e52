"""``ovnswap resume``: go on with a run that was cut off, on any machine."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import click

from harness.cli.help_text import SectionCommand
from harness.cli.options.common import PATH, acceptance_options, cluster_options, together
from harness.cli.options.procedure import continue_with_option, request_to_continue
from harness.cli.options.run import Run, control_options, traces_options
from harness.cli.options.values import ClusterOptions
from harness.cli.output import say
from harness.cluster import health
from harness.cluster.run_record import DONE, RunRecord, utc_now
from harness.errors import NothingToDo, StepFailed
from harness.executor import WaitTimeout
from harness.operations import apply as operate
from harness.operations.execution import conclude
from harness.operations.history import describe, last_left, record_in
from harness.util.quoting import word

on_a_cluster = together(click.pass_context, cluster_options, control_options, traces_options)
"""The options of a command that carries something out on a cluster of a kubeconfig."""


@click.command(cls=SectionCommand)
@click.argument("journal_file", metavar="[JOURNAL]", required=False, type=PATH)
@continue_with_option
@acceptance_options
@on_a_cluster
def resume(
    context: click.Context,
    /,
    journal_file: Path | None,
    procedure: str | None,
    accept_stall: bool,
    mend: bool,
    **_: object,
) -> None:
    """Go on with the run that was cut off, or has stopped, on a real cluster.

    What it was is told by the cluster, which remembers its last runs: this works on any machine, for anybody who may
    work on the cluster. Where it does not know, name the run's JOURNAL.
    """
    how, options = Run.of(context), ClusterOptions.of(context.params)
    given = record_in(journal_file, options.allow_cluster) if journal_file is not None else None
    with operate.session(options, how) as work:
        record = given or last_left(work)
        record = replace(record, accept_stall=accept_stall or record.accept_stall, mend=mend or record.mend)
        wanted = request_to_continue(record, procedure, f"resume {word(str(journal_file))}" if given else "resume")
        say(f"goes on with: {describe(record)}")
        try:
            outcome = work.carry_out(wanted, patience=operate.SETTLES_IN, back=record.back)
        except NothingToDo as done:
            say(f"nothing is left to do: {done.seen}")
            close(work, record)
            return
    conclude(context, outcome, how)


def close(work: operate.Session, record: RunRecord) -> None:
    """Let the cluster forget a run that has left nothing to do, also if it was finished by hand.

    Raises :class:`StepFailed` if the databases are not in order all the same.
    """
    if record.run_id:
        work.lock.note(replace(record, state=DONE, ended=utc_now()))
    with suppress(WaitTimeout):
        work.executor.wait(lambda: not health.all_problems(work.executor.view()), operate.SETTLES_IN, "order")
    if wrong := health.all_problems(work.executor.view()):
        raise StepFailed(wrong[0], why="the run is finished, but something else is wrong", todo="ovnswap status")
