"""``ovnswap status``: show both Raft clusters alongside their state in Kubernetes."""

import os
import time
from pathlib import Path

import click

from harness.cli.help_text import SectionCommand
from harness.cli.options.common import accept_option, details_option, files_argument, output_options, source_options
from harness.errors import BadInput, ExitCode
lazy from harness.cli.inputs.cluster_source import ClusterSource
lazy from harness.cli.inputs.snapshot import ClusterSnapshot, print_assumptions, source_lines, take_snapshot
lazy from harness.cli.metrics_output import export_metrics
lazy from harness.cli.output import check_writable, show, write
lazy from harness.cli.suggestions import add_cluster_arguments
lazy from harness.report import json_data, status_text
lazy from harness.report.status import StatusReport, build_status_report

WATCH_INTERVAL = 5
"""The polling interval of ``--watch``, in seconds."""


@click.command(cls=SectionCommand)
@files_argument
@source_options
@output_options("text", "wide", "json", "prometheus")
@details_option
@accept_option
@click.option(
    "--exit-code",
    "judge",
    is_flag=True,
    help="Exit with code 3 if it is not safe to work. Useful for scripts and alerts.",
)
@click.option("-w", "--watch", is_flag=True, help=f"Refresh every {WATCH_INTERVAL} seconds until you press Ctrl-C.")
@click.pass_context
def status(
    context: click.Context,
    /,
    form: str | None,
    path: Path | None,
    details: bool,
    judge: bool,
    watch: bool,
    **_: object,
) -> None:
    """Report whether it is safe to work on a cluster, and what to do next.

    The output shows the Raft status of the northbound (nb) and southbound (sb) databases, every node, and any problems.
    A capitalized YES or NO marks a value that conflicts with the Raft membership. Use -v or -o wide to see all columns.

    This command is read-only. Without --exit-code, it exits with code 0 even if it finds problems. If no cluster is
    specified, it reads stdin, or shows an example if there is no input.

    -o prometheus prints metrics for monitoring. If the cluster cannot be read, it prints ovnswap_collection_success 0
    and exits with the error's code. With -f, it replaces the file atomically, for node-exporter's textfile collector.
    """
    check_writable(path)
    if form == "prometheus":
        if watch:
            todo = "remove --watch, and run the command periodically, for example from a CronJob"
            raise BadInput(
                "--watch cannot be combined with -o prometheus", why="each series must appear once", todo=todo
            )

        report = export_metrics(context, path, skips_damaged_files=not judge)
        context.exit(ExitCode.REFUSED if judge and not report.is_safe_to_change else ExitCode.OK)
    form = "wide" if details and form != "json" else form
    source = ClusterSource.from_context(context, pipes=not watch)
    if judge:
        source.require_cluster()
    if watch and path is not None:
        raise BadInput("--watch cannot write to a file", todo="remove -f")
    if watch and source.lab_description:
        todo = "use --backend kube, or pass files that are updated regularly"
        raise BadInput("--watch cannot watch a lab", why="each refresh would create a new lab", todo=todo)
    snapshot = take_snapshot(source, partly=True, whole=judge)
    # No cluster was specified, so this is an example. Omit the verdict, which could be mistaken for a real one.
    if source.unnamed:
        report = build_status_report(snapshot.view, snapshot.files)
        if form == "json":
            write(
                json_data.dump(
                    {
                        **json_data.status_data(report, snapshot.source_description, snapshot.assumptions),
                        "example": True,
                    }
                ),
                path,
            )
        else:
            lines = [
                *source.example_lines(),
                "",
                *status_text.table_lines(report, wide=form == "wide"),
                "",
                *source_lines(snapshot),
            ]
            write("\n".join(lines), path, folds=True)
        return
    shown = _show(snapshot, form, path)
    while not (judge and not shown.is_safe_to_change):
        if not watch:
            return
        try:
            time.sleep(WATCH_INTERVAL)
            snapshot = take_snapshot(source, partly=True, whole=judge)
            if os.isatty(1):
                click.clear()
            if os.isatty(1) or build_status_report(snapshot.view, snapshot.files, snapshot.change) != shown:
                shown = _show(snapshot, form, None)
        except KeyboardInterrupt:
            return
    context.exit(ExitCode.REFUSED)


def _show(snapshot: ClusterSnapshot, output_format: str | None, path: Path | None) -> StatusReport:
    report = build_status_report(snapshot.view, snapshot.files, snapshot.change)
    if output_format == "json":
        write(json_data.dump(json_data.status_data(report, snapshot.source_description, snapshot.assumptions)), path)
        print_assumptions(snapshot)
        return report
    lines = add_cluster_arguments(
        "\n".join([*status_text.status_lines(report, wide=output_format == "wide"), "", *source_lines(snapshot)])
    ).split("\n")
    if snapshot.age and not status_text.has_unsafe_verdict(report):
        lines[0] = f"{snapshot.age} ago: {lines[0]}"
    show(lines, path)
    return report
