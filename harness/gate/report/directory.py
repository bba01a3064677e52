"""Format the result of a directory as one report, which adds the errors and the overall verdict to each format."""

import os
from dataclasses import replace

from harness.gate.directory_result import DirectoryResult
from harness.gate.report.github import format_annotations, format_error_annotation, format_job_summary
from harness.gate.report.json_data import gate_data
from harness.gate.report.junit import format_junit
from harness.gate.report.page import gate_page
from harness.gate.report.text import format_gate_report, format_verdict
from harness.gate.result import FAILED, INCONCLUSIVE, PASSED
from harness.report import json_data
from harness.report.page import Page
from harness.util.quoting import clean, escape_log_line
from harness.util.terminal_text import printable


def format_overall_verdict(result: DirectoryResult) -> str:
    return f"verdict: {format_verdict(result.verdict)}: {_describe_outcome(result)}"


def _describe_outcome(result: DirectoryResult) -> str:
    verdicts = [procedure.verdict for procedure in result.results]
    counts = {format_verdict(verdict): verdicts.count(verdict) for verdict in (FAILED, INCONCLUSIVE, PASSED)}
    counts["not evaluated"] = len(result.errors)
    parts = [f"{count} {label}" for label, count in counts.items() if count]
    if result.is_interrupted:
        parts.append("the gate was interrupted")
    directory = clean(os.path.join(result.directory, ""))
    if result.merge_base is None:
        return f"all procedures in {directory}: {', '.join(parts)}"
    if not parts:
        return f"no procedure in {directory} has changed since {result.merge_base}"
    return f"procedures in {directory} that changed since {result.merge_base}: {', '.join(parts)}"


def _list_errors(result: DirectoryResult) -> list[tuple[str, str]]:
    """Return the name and the message of each error, with unprintable characters escaped."""
    return [(printable(name), clean(str(error))) for name, error in result.errors.items()]


def _format_errors(result: DirectoryResult) -> list[str]:
    return [f"not evaluated: {name}: {error}" for name, error in _list_errors(result)]


def format_directory_report(result: DirectoryResult, output_format: str, *, details: bool = True) -> str:
    """Return the report in one of the formats of ``--output``."""
    if output_format == "json":
        errors = [{"subject": name, "error": error} for name, error in _list_errors(result)]
        overall = {"verdict": result.verdict, "mergeBase": result.merge_base, "notEvaluated": errors}
        return json_data.dump(gate_data(result.results) | overall)
    if output_format == "junit":
        return format_junit(result.results, errors=result.errors)
    annotations = []
    if output_format == "github":
        annotations = [format_error_annotation(name, error) for name, error in _list_errors(result)]
        annotations += format_annotations(result.results)
    sections = (
        [*annotations, *format_gate_report(result.results, details=details)],
        [*map(escape_log_line, _format_errors(result))],
        [escape_log_line(format_overall_verdict(result))],
    )
    return "\n\n".join("\n".join(lines) for lines in sections if lines)


def format_directory_summary(result: DirectoryResult, max_size: int) -> str:
    """Return at most ``max_size`` bytes of Markdown. The verdict comes first, because the end may be truncated."""
    # The indentation makes a code block, in which file names need no escaping.
    lines = [f"    {line}" for line in (format_overall_verdict(result), *_format_errors(result))]
    overview = "\n".join(["## ovnswap gate", "", *lines, "", ""]).encode()[: max(max_size, 0)]
    details = format_job_summary(result.results, max_size - len(overview)) if result.results else ""
    return overview.decode(errors="ignore") + details


def build_directory_page(result: DirectoryResult) -> Page:
    page = gate_page(result.results)
    return replace(
        page,
        title=f"gate: {clean(result.directory)}",
        # The banner of a pass also says whether it is only a sample.
        verdict=page.verdict if result.verdict == PASSED else format_verdict(result.verdict),
        summary="; ".join(filter(None, [_describe_outcome(result), page.summary])),
        conclusion=(*_format_errors(result), *page.conclusion),
    )
