"""Write the report files and the job summary of ``ovnswap gate``."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path

from harness.cli.replay_records import RECORDS_FILE, save_records
from harness.errors import BadInput
lazy from harness.cli.options.gate import GateOptions
lazy from harness.cli.output import print_message
lazy from harness.gate.report.github import SUMMARY_LIMIT
lazy from harness.gate.report.text import build_replay_arguments
lazy from harness.gate.result import GateResult
lazy from harness.report.page import Page, render
lazy from harness.util.output_files import append_text, write_atomically

REPORT_FILES = ("gate.txt", "gate.json", "junit.xml", "summary.md", "gate.html", RECORDS_FILE)


def save_failures(results: Sequence[GateResult], report: Path | None) -> None:
    """Store the runs that have an ID. Those that fail the gate come first, because the first is replayed by default."""
    runs = [(result, failure.shortest_run) for result in results for failure in result.failures]
    for result in results:
        accepted = (*result.inherited_failures, *result.approved_failures, *result.unresumable_failures)
        runs += [(result, failure.shortest_run) for failure in accepted]
        runs += [(result, run.summary) for run in result.other_releases if run.problem]
    save_records([(run, build_replay_arguments(result, run.case)) for result, run in runs], report)


def write_reports(
    results: Sequence[GateResult],
    options: GateOptions,
    *,
    format_report: Callable[[str], str],
    format_summary: Callable[[int], str],
    build_page: Callable[[], Page],
) -> None:
    """Write the report files, and append as much to the job summary as its size limit allows.

    ``format_report`` receives an output format, and ``format_summary`` receives the maximum size in bytes.
    """
    directory, job_summary = options.report, options.job_summary
    save_failures(results, directory)
    try:
        if directory is not None:
            for name, form in (("gate.txt", "text"), ("gate.json", "json"), ("junit.xml", "junit")):
                write_atomically(directory / name, format_report(form).rstrip("\n") + "\n")
            write_atomically(directory / "summary.md", format_summary(SUMMARY_LIMIT))
            write_atomically(directory / "gate.html", render(build_page()))
            print_message(f"report written to {directory}")
        if job_summary is not None:
            existing_size = job_summary.stat().st_size if job_summary.exists() else 0
            append_text(job_summary, format_summary(SUMMARY_LIMIT - existing_size))
    except OSError as error:
        raise BadInput(f"cannot write {error.filename}: {error.strerror}", todo="choose another path") from None
