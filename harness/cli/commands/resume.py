"""``ovnswap resume``: resume an interrupted run from any machine."""

from pathlib import Path

import click

from harness.cli.help_text import SectionCommand
from harness.cli.options.common import PATH, accept_option, acceptance_options, cluster_options, combine_options
from harness.cli.options.procedure import continue_with_option
from harness.cli.options.run import control_options, run_output_options
lazy from harness.cli.change_output import print_result, terminal_callbacks
lazy from harness.cli.inputs import kubeconfig
lazy from harness.cli.options.run_values import RunOptions
lazy from harness.cli.options.values import ClusterOptions
lazy from harness.operations.changes import resume_change

cluster_run_options = combine_options(
    click.pass_context, accept_option, cluster_options, control_options, run_output_options
)
"""The options of a command that changes a real cluster."""


@click.command(cls=SectionCommand)
@click.argument("journal_file", metavar="[JOURNAL]", required=False, type=PATH)
@continue_with_option
@acceptance_options
@cluster_run_options
def resume(
    context: click.Context,
    /,
    journal_file: Path | None,
    procedure: str | None,
    accept_stall: bool,
    reconcile: bool,
    **_: object,
) -> None:
    """Resume an interrupted or stopped run on a real cluster.

    Recent runs are recorded in the cluster, so any user with the required permissions can resume from any machine. If
    the cluster has no record of the run, pass the run's JOURNAL.
    """
    run_options, options = RunOptions.from_context(context), ClusterOptions.from_params(context.params)
    result = resume_change(
        kubeconfig.cluster_ref(options),
        terminal_callbacks(run_options),
        run_options.settings("kube"),
        journal=journal_file,
        procedure=procedure,
        accept_stall=accept_stall,
        reconcile=reconcile,
    )
    print_result(context, result, run_options)
