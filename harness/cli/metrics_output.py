"""The output of ``ovnswap status -o prometheus``, which is also written if the cluster cannot be read."""

import os
from datetime import UTC, datetime
from pathlib import Path

import click

from harness.errors import BadInput, OvnswapError
lazy from harness.cli.inputs.cluster_source import ClusterSource
lazy from harness.cli.inputs.snapshot import print_assumptions, take_snapshot
lazy from harness.cli.output import ReaderGone, print_message, write
lazy from harness.report.prometheus import format_failed_collection, format_metrics
lazy from harness.report.status import StatusReport, build_status_report
lazy from harness.util.output_files import write_atomically


def export_metrics(context: click.Context, path: Path | None, *, skips_damaged_files: bool) -> StatusReport:
    """Read the selected cluster, write its metrics to ``path`` or stdout, and return its status report.

    If reading fails for any reason, write metrics that report the failure, and then raise the original error. Without
    them, the previous file would stay in place and keep reporting a healthy cluster.
    """
    try:
        source = ClusterSource.from_context(context, pipes=True)
        source.require_cluster()  # Metrics of the example lab would look like those of a healthy cluster.
        snapshot = take_snapshot(source, partly=True, whole=not skips_damaged_files)
        report = build_status_report(snapshot.view, snapshot.files, snapshot.change)
        metrics = format_metrics(snapshot.view, report, snapshot.read_at)
    except Exception:
        try:
            _write_metrics(format_failed_collection(datetime.now(UTC)), path)
        except OvnswapError as write_error:
            print_message(f"note: {write_error.seen}")
        except ReaderGone:
            pass  # stdout was closed. Report why the cluster could not be read, which is the more useful error.
        raise
    _write_metrics(metrics, path)
    print_assumptions(snapshot)
    return report


def _write_metrics(metrics: str, path: Path | None) -> None:
    """Replace a regular file atomically, because node-exporter may read it at any time."""
    if path is None or (path.exists() and not path.is_file()):
        write(metrics, path)
        return
    try:
        write_atomically(Path(os.path.realpath(path)), metrics, mode=0o644)  # node-exporter runs as another user.
    except OSError as error:
        raise BadInput(
            f"cannot write {path}: {error.strerror or error}",
            why="the metrics are written to a temporary file in the same directory, which is then renamed",
            todo="make the directory writable; in a container, mount the directory instead of the file",
        ) from None
    print_message(f"written to {path}")
