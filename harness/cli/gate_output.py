"""Store the failed runs of ``ovnswap gate``, and write its report files and its job summary."""

from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

from harness.cli.replay_records import RECORDS_FILE, save_records
lazy from harness.cli.ending import ReportWriter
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


def list_report_writers(
    options: GateOptions,
    *,
    format_report: Callable[[str], str],
    format_summary: Callable[[int], str],
    build_page: Callable[[], Page],
) -> list[ReportWriter]:
    """Return the functions that write the report files and the job summary, if ``options`` select them.

    ``format_report`` receives an output format, and ``format_summary`` receives the maximum size in bytes.
    """

    def write_files(directory: Path) -> None:
        for name, form in (("gate.txt", "text"), ("gate.json", "json"), ("junit.xml", "junit")):
            write_atomically(directory / name, format_report(form).rstrip("\n") + "\n")
        write_atomically(directory / "summary.md", format_summary(SUMMARY_LIMIT))
        write_atomically(directory / "gate.html", render(build_page()))
        print_message(f"report written to {directory}")

    def append_summary(path: Path) -> None:
        existing_size = path.stat().st_size if path.exists() else 0
        append_text(path, format_summary(SUMMARY_LIMIT - existing_size))

    outputs = ((write_files, options.report), (append_summary, options.job_summary))
    return [partial(write, path) for write, path in outputs if path is not None]
