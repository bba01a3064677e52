"""``ovnswap abort``: stop a run at a safe point, or roll it back."""

from __future__ import annotations

import click

from harness.cli.change_output import print_result, terminal_callbacks
from harness.cli.commands.resume import on_a_cluster
from harness.cli.help_text import SectionCommand
from harness.cli.inputs import kubeconfig as cluster
from harness.cli.options.common import acceptance_options
from harness.cli.options.procedure import continue_with_option
from harness.cli.options.run import Run
from harness.cli.options.values import ClusterOptions
from harness.cli.output import say
from harness.operations.changes import abort_inactive_run, request_stop


@click.command(cls=SectionCommand)
@click.option("--back", is_flag=True, help="Go back to the members that there were before the run.")
@continue_with_option
@acceptance_options
@on_a_cluster
def abort(
    context: click.Context, /, back: bool, procedure: str | None, accept_stall: bool, mend: bool, **_: object
) -> None:
    """Bring a run on a real cluster to its nearest safe point; with --back, undo it.

    A run that is under way, on whatever machine, is asked to stop there. One that was cut off is carried on until the
    cluster may be left as it is. A way back that was cut off is finished by the same command.
    """
    target = cluster.reference(ClusterOptions.of(context.params))
    if request_stop(target, say, back=back):  # This comes first, so that an invalid output path cannot prevent a stop.
        return
    how = Run.of(context)
    result = abort_inactive_run(
        target,
        terminal_callbacks(how),
        how.settings("kube"),
        back=back,
        procedure=procedure,
        accept_stall=accept_stall,
        mend=mend,
    )
    print_result(context, result, how)
