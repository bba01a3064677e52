"""``ovnswap abort``: stop a run at a safe point, or roll it back."""

import click

from harness.cli.commands.resume import cluster_run_options
from harness.cli.help_text import SectionCommand
from harness.cli.options.common import acceptance_options
from harness.cli.options.procedure import continue_with_option
lazy from harness.cli.change_output import print_result, terminal_callbacks
lazy from harness.cli.inputs import kubeconfig
lazy from harness.cli.options.run_values import RunOptions
lazy from harness.cli.options.values import ClusterOptions
lazy from harness.cli.output import print_message
lazy from harness.operations.changes import abort_inactive_run, request_stop


@click.command(cls=SectionCommand)
@click.option("--rollback", is_flag=True, help="Restore the membership from before the run.")
@continue_with_option
@acceptance_options
@cluster_run_options
def abort(
    context: click.Context, /, rollback: bool, procedure: str | None, accept_stall: bool, reconcile: bool, **_: object
) -> None:
    """Stop a run on a real cluster at its next safe point, or roll it back.

    If the run is still in progress, on any machine, it is asked to stop. If it was interrupted, abort runs the steps up
    to the next safe point. To finish an interrupted rollback, rerun the same command.
    """
    target = kubeconfig.cluster_ref(ClusterOptions.from_params(context.params))
    # Request the stop before validating the output options, so that an invalid path cannot prevent it.
    if request_stop(target, print_message, back=rollback):
        return
    run_options = RunOptions.from_context(context)
    result = abort_inactive_run(
        target,
        terminal_callbacks(run_options),
        run_options.settings("kube"),
        back=rollback,
        procedure=procedure,
        accept_stall=accept_stall,
        reconcile=reconcile,
    )
    print_result(context, result, run_options)
