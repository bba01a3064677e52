"""``ovnswap history``: list the recent runs on this machine or a cluster, and report on any past run."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

import click

from harness.cli.help_text import SectionCommand
from harness.cli.options.common import FILE, cluster_options, output_options
from harness.errors import BadInput, parsing_file
from harness.util.quoting import clean
lazy from harness.cli.inputs import kubeconfig
lazy from harness.cli.options.values import ClusterOptions
lazy from harness.cli.output import check_writable, print_message, write
lazy from harness.cli.protected_files import check_different_files
lazy from harness.cluster.run_record import NO_EFFECT, RunRecord, group_changes
lazy from harness.operations.history import read_current_runs
lazy from harness.operations.journals import last_record, read_events
lazy from harness.operations.settings import state_directory
lazy from harness.procedures.plan import API_VERSION
lazy from harness.report import json_data
lazy from harness.report.layout import wrap_text
lazy from harness.report.page import render
lazy from harness.report.run_history import is_lab_run, past_run_lines, past_run_page
lazy from harness.runner.journal import read

MAX_LISTED_RUNS = 20
"""The number of recent runs to list, in addition to any older unfinished change. The most recent run is listed last."""

UNKNOWN_RUN_DEFAULTS = {"verb": "run", "node": "(node not recorded in the journal)"}


@click.command(cls=SectionCommand)
@click.argument("run", metavar="[RUN|JOURNAL]", required=False)
@click.option("--report", type=FILE, metavar="FILE.html", help="Create an HTML report from the run's journal.")
@cluster_options
@output_options("text", "json")
def history(run: str | None, report: Path | None, form: str | None, path: Path | None, **values: object) -> None:
    """List recent runs, or show the steps of one run with timestamps.

    By default, this lists the runs on this machine. With --context, it adds the runs that are recorded in the cluster,
    from any machine. To show one run, pass its ID (RUN) or the path of its JOURNAL.
    """
    for output_path in (path, report):
        check_writable(output_path)
    if run is None:
        if report is not None:
            raise BadInput("--report needs a run ID or a journal", todo="ovnswap history RUN --report FILE.html")
        _list_runs(ClusterOptions.from_params(values), form, path)
        return
    journal_file = Path(run) if Path(run).is_file() or "/" in run else state_directory() / run / "journal.jsonl"
    if not journal_file.is_file():
        problem = f"no journal found for run {run} on this machine"
        raise BadInput(
            problem,
            why="a journal is stored on the machine that started the run",
            todo="list the runs: ovnswap history",
        )
    for output_path in filter(None, (path, report)):
        check_different_files(output_path, journal_file)
    with parsing_file(str(journal_file)):
        events, invalid_lines = read_events(journal_file)
        if invalid_lines:
            print_message(
                f"note: skipped {invalid_lines} truncated or invalid line{'s' * (invalid_lines > 1)} in {journal_file}"
            )
        if report is not None:
            write(render(past_run_page(events, journal_file)), report, is_private=True)
        if form == "json":
            write(json_data.dump({"apiVersion": API_VERSION, "kind": "Journal", "events": events}), path)
        else:
            write("\n".join(past_run_lines(events)), path)


def _list_runs(options: ClusterOptions, output_format: str | None, path: Path | None) -> None:
    runs_by_id = {record.run_id: record for record in _read_local_runs()}
    if options.kube_context:
        with kubeconfig.open_cluster(options) as executor:
            runs_by_id |= {entry.run_id: entry for entry in read_current_runs(executor)}
    all_records = sorted(runs_by_id.values(), key=lambda record: record.began or record.run_id)
    unfinished = {run.run_id for runs in group_changes(all_records) if _is_unfinished(runs[-1]) for run in runs}
    listed = unfinished | {record.run_id for record in all_records[-MAX_LISTED_RUNS:]}
    records = [record for record in all_records if record.run_id in listed]
    if output_format == "json":
        write(
            json_data.dump({"apiVersion": API_VERSION, "kind": "Runs", "items": [r.as_dict() for r in records]}), path
        )
    elif records:
        write("\n\n".join("\n".join(_format_change(runs)) for runs in group_changes(records)), path)
        if unfinished and not options.kube_context:
            print_message(
                "note: an unfinished run may have been completed from another machine; add --context NAME to check"
            )
    else:
        write(
            "no runs found on this machine or in the cluster"
            if options.kube_context
            else "no runs found on this machine; add --context NAME to list the runs recorded in a cluster",
            path,
        )


def _read_local_runs() -> Iterator[RunRecord]:
    """Yield the recent runs on this machine, and every run on a real cluster, because it may be unfinished."""
    journals = sorted(state_directory().glob("*/journal.jsonl"), key=lambda entry: entry.stat().st_mtime)
    older, recent = journals[:-MAX_LISTED_RUNS], journals[-MAX_LISTED_RUNS:]
    for journal in [*(entry for entry in older if not is_lab_run(entry.parent.name)), *recent]:
        with suppress(OSError, BadInput):
            if (record := last_record(read(journal)[0], journal, UNKNOWN_RUN_DEFAULTS)) is not None:
                yield record


def _is_unfinished(record: RunRecord) -> bool:
    """Check whether the run may have left work on a real cluster. A lab ends with its run."""
    return record.is_open and record.effect != NO_EFFECT and not is_lab_run(record.run_id)


def _format_change(runs: Sequence[RunRecord]) -> list[str]:
    """Format a change with its current state, followed by each of its runs and their backups."""
    lines = [*wrap_text(clean(runs[-1].description), f"{clean(runs[-1].state)}: ")]
    for run in runs:
        origin = f"by {run.who}@{run.host}" if run.host else ""
        location = "in a lab" if is_lab_run(run.run_id) else ""
        last_step = f", last step {run.step}" if run.step else ""
        lines += wrap_text(clean(f"{run.run_id} ({run.procedure} procedure){last_step}"), "  ")
        lines += wrap_text(clean(", ".join(filter(None, (run.began, origin, location)))), "    ")
        lines += [f"    backup: {clean(str(path))}" for path in run.backups]
    return lines
