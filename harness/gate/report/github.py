"""Format the gate's results as GitHub Actions annotations and a job summary.

The escaping rules and the size limit come from GitHub's "Workflow commands for GitHub Actions". GitHub does not show a
step summary that exceeds 1 MiB.
"""

import os
import re
from collections.abc import Iterator, Sequence
from html import escape
from pathlib import Path

from harness.cluster.runs.events import OUTAGE_EVENTS
from harness.gate.baselines.approvals import ComparisonFinding
from harness.gate.exposure import format_exposures
from harness.gate.report.text import (
    MAX_SHOWN_FAILURES,
    conclusion_lines,
    describe_base_failure,
    describe_exempt_runs,
    describe_problem,
    explain_failure,
    format_accepted_failures,
    format_approval,
    format_exemptions,
    format_failure_headline,
    format_metrics_line,
    format_not_run,
    format_other_releases,
    format_real_replay,
    format_step_changes,
    format_switch_metrics,
    format_verdict,
    list_verdict_limits,
    locate_failure,
    locate_finding,
    suggest_next_command,
    suggest_revert,
)
from harness.gate.report.verdict import (
    count_failed_runs,
    describe_outcome,
    list_accepted_failures,
    list_accepted_gaps,
    list_run_warnings,
)
from harness.gate.result import FAILED, INCONCLUSIVE, PASSED, FailureMode, GateResult
from harness.rehearsal.replay import format_replay
from harness.report.rehearsal.text import condense_events, event_log_lines, explanation_lines, format_event
from harness.report.switch_text import describe_skipped_handovers
from harness.runbooks.lint import ERROR, WARNING, LintFinding
from harness.util.markdown_text import escape_markdown, format_code_block
from harness.util.phrases import count_noun
from harness.util.quoting import clean

SUMMARY_LIMIT = 1024 * 1024
"""The maximum size of a step summary, in bytes."""
TRUNCATION_NOTE = "\n\n(Truncated, because GitHub limits a step summary to 1 MiB. See the full report for the rest.)\n"
ANNOTATION_EVENT_LINES = 3
"""The number of event log lines in the annotation of a failure that has no explanation."""
MAX_MESSAGE_LENGTH = 4000
"""The number of characters that GitHub shows in an annotation. The job summary has the full text."""

_MAX_STEP_CHANGES = 5
"""The length of the longest difference that is shown outside the collapsed sections."""
_UNKNOWN_FIX = "ovnswap knows no standard fix for this failure. Replay the run to see its events"


def format_annotations(results: Sequence[GateResult]) -> Iterator[str]:
    """Yield the GitHub workflow commands that annotate the results.

    GitHub shows only ten annotations of a step, so the worst failure of each procedure comes first. The lint
    findings follow.
    """
    for result in results:
        for failure in result.failures[:1]:
            events = list(condense_events(failure.shortest_run.story))
            first = next((index for index, event in enumerate(events) if event.kind in OUTAGE_EVENTS), len(events) - 1)
            more = len(result.failures) - 1
            shown = events[max(0, first + 1 - ANNOTATION_EVENT_LINES) : first + 1]
            excerpt = [format_event(event).strip() for event in shown]
            lines = [format_failure_headline(failure), *(explanation_lines(failure.shortest_run) or excerpt)]
            lines += [f"fix: {revert}"] if (revert := suggest_revert(result, failure)) else []
            lines += [f"see the job summary for {count_noun(more, 'more failure mode')}"] if more else []
            lines += [
                f"replay: {format_replay(failure.shortest_run)}",
                *filter(None, [failure.lab_nodes]),
            ]
            message = "\n".join(lines)[:MAX_MESSAGE_LENGTH]
            yield _annotation(
                "error",
                result,
                failure.line or result.subject.line,
                failure.shortest_run.outcome,
                message,
                failure.file,
            )
        if result.regressions and not result.failures:
            title = f"worse than {result.baseline_name}"
            file, line = result.edit or ("", result.subject.line)
            yield _annotation("error", result, line, title, "\n".join(result.regressions), file)
        for label, (worst, *_) in list_accepted_failures(result):
            message = f"{describe_problem(result, worst)}\nreplay: {format_replay(worst.shortest_run)}"
            if base := describe_base_failure(worst):
                message += f"\nbase: {base}"
            yield _annotation(
                "warning", result, worst.line, f"{label} failure", message[:MAX_MESSAGE_LENGTH], worst.file
            )
        for heading, gaps in list_accepted_gaps(result):
            message = "\n".join(clean(gap.description) for gap in gaps)[:MAX_MESSAGE_LENGTH]
            yield _annotation("warning", result, gaps[0].line, heading, message, gaps[0].file)
        if result.waived_steps:
            level = "error" if result.has_unaccepted_waiver else "warning"
            yield _annotation(level, result, result.subject.line, "waiver", result.waiver_description)
        if warning := describe_skipped_handovers(result.metrics.skipped_handovers):
            yield _annotation("warning", result, result.subject.line, "flow handover", warning)
        for remark in list_run_warnings(result):
            yield _annotation("warning", result, result.subject.line, "warning", remark.text)
        if result.approval:
            yield _annotation("notice", result, result.subject.line, "approved", clean(result.approval))
        elif result.approval_digest and not result.baseline_name:
            yield _annotation("notice", result, result.subject.line, "approval", "\n".join(format_approval(result)))
        if result.step_changes or (result.approval_digest and result.baseline_name):
            message = "\n".join(format_step_changes(result))[:MAX_MESSAGE_LENGTH]
            yield _annotation("notice", result, result.subject.line, "changed steps", message)
        if result.not_run_reason:
            yield _annotation("notice", result, result.subject.line, "only analyzed, not run", format_not_run(result))
    for result in results:
        yield from (_finding_annotation(result, finding) for finding in result.findings)


def _finding_annotation(result: GateResult, finding: LintFinding) -> str:
    level = "error" if finding in result.errors else "warning" if finding.level in (ERROR, WARNING) else "notice"
    message = f"{finding.seen} ({finding.why}) -> {finding.fix} (see {finding.fact})"
    file, line = (finding.file, finding.line) if result.subject.file else finding.source or ("", 0)
    return _annotation(level, result, line, finding.rule, message, file)


def format_program_annotation(name: str, lines: Sequence[str], *, failed: bool) -> str:
    """Return the annotation for a program that the gate ran or tried to run."""
    where = f"file={_format_path(name)},line=1,title={_escape_property('ovnswap gate: program run')}"
    return f"::{'error' if failed else 'notice'} {where}::{_escape_message(chr(10).join(lines)[:MAX_MESSAGE_LENGTH])}"


def format_error_annotation(name: str, message: str) -> str:
    """Return the annotation for a file or procedure that could not be evaluated."""
    where = f"file={_format_path(name)},line=1," if os.path.isfile(name) else ""
    title = _escape_property("ovnswap gate: not evaluated")
    return f"::error {where}title={title}::{_escape_message(message[:MAX_MESSAGE_LENGTH])}"


def _annotation(level: str, result: GateResult, line: int, title: str, message: str, file: str = "") -> str:
    file = file or result.subject.file
    where = [f"file={_format_path(file)}", f"line={max(line, 1)}"] if file else []
    properties = ",".join([*where, f"title={_escape_property(f'ovnswap gate: {title}')}"])
    return f"::{level} {properties}::{_escape_message(message)}"


def _format_path(file: str) -> str:
    """Format a file's path for an annotation. GitHub resolves it from the checkout, not from the current directory."""
    workspace = os.environ.get("GITHUB_WORKSPACE")
    if workspace and Path(file).resolve().is_relative_to(Path(workspace).resolve()):
        file = os.path.relpath(file, Path(workspace).resolve())
    return _escape_property(file)


def _escape_message(text: str) -> str:
    return text.replace("%", "%25").replace("\r", "%0D").replace("\n", "%0A")


def _escape_property(text: str) -> str:
    return _escape_message(text).replace(":", "%3A").replace(",", "%2C")


def format_job_summary(
    results: Sequence[GateResult], max_size: int = SUMMARY_LIMIT, programs: Sequence[str] = ()
) -> str:
    """Return the job summary as Markdown of at most ``max_size`` bytes. ``programs`` holds report lines to append."""
    lines = [] if results else ["## ovnswap gate"]
    for result in sorted(results, key=lambda result: (FAILED, INCONCLUSIVE, PASSED).index(result.verdict)):
        lines += [*format_lead(result), "", *_format_details(result), ""]
    text = "\n".join([*lines, *(format_code_block(programs) if programs else ())]) + "\n"
    return text if len(text.encode()) <= max_size else _truncate_summary(text, max_size)


def _truncate_summary(text: str, max_size: int) -> str:
    """Return the first lines of ``text`` and a note, in at most ``max_size`` bytes. Close an open code block."""
    available = max_size - len(TRUNCATION_NOTE.encode())
    if available < 0:
        return ""
    kept, fence = list[str](), ""
    for line in text.split("\n"):
        next_fence = "" if line == fence else fence
        if not fence and (opening := re.match("```+", line)):
            next_fence = opening[0]
        available -= len(line.encode()) + 1
        if available < len(next_fence):
            break
        kept.append(line)
        fence = next_fence
    return "\n".join([*kept, fence]).rstrip("\n") + TRUNCATION_NOTE


def _format_details(result: GateResult) -> Iterator[str]:
    """Yield the collapsed sections: one for the metrics and findings, and one for each failure."""
    yield from ("<details><summary>Metrics, limits and lint findings</summary>", "")
    other_reasons = result.reasons[len(result.failures) :]
    yield from (f"- {escape_markdown(reason)}" for reason in (*other_reasons, *list_verdict_limits(result)))
    if result.runs:
        yield f"- metrics: {format_metrics_line(result.metrics)}"
    yield from (f"- {label}: {escape_markdown(text)}" for label, text in format_exposures(result.exposures))
    yield from (f"- {label}: {escape_markdown(text)}" for label, text in format_switch_metrics(result))
    yield from (f"- {escape_markdown(line.strip())}" for line in format_other_releases(result))
    if result.baseline_metrics is not None:
        cases = count_noun(result.compared_runs, "fault-free case" if result.pull_request else "case")
        metrics = format_metrics_line(result.baseline_metrics)
        yield f"- baseline ({escape_markdown(result.baseline_name)}), in {cases}: {metrics}"
    if result.incomplete_reason:
        yield f"- stopped early: {escape_markdown(result.incomplete_reason)}"
    if result.exempt_runs:
        yield f"- {escape_markdown(describe_exempt_runs(result))}"
        yield from (f"  - {escape_markdown(line)}" for line in format_exemptions(result))
    if result.baseline_name:
        yield from format_code_block(format_step_changes(result))
    if accepted := list(format_accepted_failures(result)):
        yield from format_code_block(accepted)
    if result.findings:
        yield from ("", "| line | rule | level | problem | fix |", "|---|---|---|---|---|")
        for finding in result.findings:
            yield (
                f"| {_locate_in_table(result, finding)} | `{finding.rule}` | {finding.level} | "
                f"{escape_markdown(finding.seen)} | {escape_markdown(finding.fix)} |"
            )
    yield from ("", "</details>")
    for failure in result.failures[:MAX_SHOWN_FAILURES]:
        yield from (
            "",
            f"<details><summary>{escape(clean(format_failure_headline(failure)), quote=False)}</summary>",
            "",
            f"On {escape_markdown(failure.variant.description)}:",
        )
        yield from (
            *format_code_block(
                [
                    *explain_failure(result, failure),
                    *event_log_lines(failure.shortest_run),
                    *format_real_replay(failure),
                    f"replay: {format_replay(failure.shortest_run)}",
                ]
            ),
            "",
            "</details>",
        )
    if hidden := result.failures[MAX_SHOWN_FAILURES:]:
        yield from ("", f"See gate.json for {count_noun(len(hidden), 'more failure mode')}.")
    yield from ("", f"verdict: {format_verdict(result.verdict)}")


def _locate_in_table(result: GateResult, finding: LintFinding) -> str:
    is_in_library = bool(result.subject.file) and finding.file != result.subject.file
    return escape_markdown(f"{finding.file}:{finding.line}") if is_in_library else str(finding.line)


def format_lead(result: GateResult) -> Iterator[str]:
    yield from (f"### {escape_markdown(result.subject.label)}: {format_verdict(result.verdict)}", "")
    source = "ovnswap gate (simulated)" if result.runs else "ovnswap gate"
    yield from (f"{source}: {escape_markdown(describe_outcome(result))}", "")
    if result.verdict == FAILED:
        yield from _format_cause(result)
        if 0 < len(result.step_changes) <= _MAX_STEP_CHANGES:
            yield from ("", "Changed steps:", *format_code_block([*map(clean, result.step_changes)], "diff"))
    elif result.verdict == INCONCLUSIVE:
        yield f"- {escape_markdown(suggest_next_command(result))}"
    else:
        yield from (f"- {escape_markdown(line)}" for line in conclusion_lines(result))
    if result.verdict != PASSED and (approval := format_approval(result)):
        yield from format_code_block(approval)
    for label, failures in list_accepted_failures(result):
        heading = f"**{count_failed_runs(failures)} {label}.** This does not block the change. The worst failure:"
        yield ""
        yield from (f"> {line}".rstrip() for line in ("[!WARNING]", heading, "", *_format_failure(result, failures[0])))
    for heading, gaps in list_accepted_gaps(result):
        yield from ("", "> [!WARNING]", f"> **{heading}.** This does not block the change.", ">")
        yield from (f"> - {escape_markdown(gap.description)}" for gap in gaps)


def _format_cause(result: GateResult) -> Iterator[str]:
    if failure := next(iter(result.failures), None):
        yield from _format_failure(result, failure)
        # A step that the base had, such as a wait, often explains a failure that shows only a symptom.
        for finding in result.errors:
            if isinstance(finding, ComparisonFinding):
                yield _format_item("Difference from the base", finding.seen)
    elif result.errors:
        finding = result.errors[0]
        yield _format_item("Line", locate_finding(result, finding))
        yield _format_item("Problem", f"{finding.rule}: {finding.seen}")
        yield _format_item("Fix", finding.fix)
    else:
        yield from (_format_item("Problem", reason) for reason in result.reasons)
        if result.has_unaccepted_waiver:
            yield f"- {escape_markdown(suggest_next_command(result))}"
        elif result.regressions:
            yield _format_item("Fix", "restore the behavior of the base, or approve the change")


def _format_failure(result: GateResult, failure: FailureMode) -> Iterator[str]:
    run = failure.shortest_run
    faults = [
        f"{fault.fault_name} on {fault.node}" if fault.node else fault.fault_name for fault in run.case.planned_faults
    ]
    fix = run.explanation.fix if run.explanation is not None else ""
    yield _format_item("Line", locate_failure(result, failure))
    yield _format_item("Problem", describe_problem(result, failure))
    yield _format_item("Injected fault", ", ".join(faults) or "none")
    if (
        result.subject.file
        and not result.subject.is_cluster_specific
        and run.case.request.node
        and not failure.lab_nodes
    ):
        yield _format_item("Target", f"{run.case.request.node}; the gate substitutes the lab's nodes for the file's")
    if failure.base_difference:
        yield _format_item("Why it is not inherited", failure.base_difference)
    if base := describe_base_failure(failure):
        yield _format_item("Base", base)
    yield _format_item("Fix", fix or suggest_revert(result, failure) or _UNKNOWN_FIX)
    yield _format_item("Replay", failure.lab_nodes)
    yield from format_code_block([format_replay(run)], "sh")


def _format_item(label: str, text: str) -> str:
    return f"- **{label}:** {escape_markdown(text)}".rstrip()
