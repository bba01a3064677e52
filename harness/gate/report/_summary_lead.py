"""Format the visible part of a job summary: the verdict, the line, the fix and the replay command, as Markdown."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from html import escape

from harness.gate.baselines.approvals import ComparisonFinding
from harness.gate.report._pull_request import count_failed_runs, list_accepted_failures, list_accepted_gaps
from harness.gate.report._verdict import describe_outcome
from harness.gate.report.text import (
    conclusion_lines,
    describe_problem,
    format_approval,
    format_replay_command,
    format_verdict,
    locate_failure,
    locate_finding,
    suggest_next_command,
)
from harness.gate.result import FAILED, INCONCLUSIVE, PASSED, FailureMode, GateResult
from harness.util.quoting import clean

_MAX_STEP_CHANGES = 5
"""The length of the longest difference that is shown outside the collapsed sections."""
_UNKNOWN_FIX = "ovnswap knows no standard fix for this failure. Replay the run to see its events"


def format_lead(result: GateResult) -> Iterator[str]:
    yield from (f"### {_escape_text(result.subject.label)}: {format_verdict(result.verdict)}", "")
    source = "ovnswap gate (simulated)" if result.runs else "ovnswap gate"
    yield from (f"{source}: {_escape_text(describe_outcome(result))}", "")
    if result.verdict == FAILED:
        yield from _format_cause(result)
        if 0 < len(result.step_changes) <= _MAX_STEP_CHANGES:
            yield from ("", "Changed steps:", *_format_code([*map(clean, result.step_changes)], "diff"))
    elif result.verdict == INCONCLUSIVE:
        yield f"- {_escape_text(suggest_next_command(result))}"
    else:
        yield from (f"- {_escape_text(line)}" for line in conclusion_lines(result))
    if result.verdict != PASSED and (approval := format_approval(result)):
        yield from _format_code(approval, "text")
    for label, failures in list_accepted_failures(result):
        heading = f"**{count_failed_runs(failures)} {label}.** This does not block the change. The worst failure:"
        yield ""
        yield from (f"> {line}".rstrip() for line in ("[!WARNING]", heading, "", *_format_failure(result, failures[0])))
    for heading, gaps in list_accepted_gaps(result):
        yield from ("", "> [!WARNING]", f"> **{heading}.** This does not block the change.", ">")
        yield from (f"> - {_escape_text(gap.description)}" for gap in gaps)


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
            yield f"- {_escape_text(suggest_next_command(result))}"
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
    yield _format_item("Fix", fix or _UNKNOWN_FIX)
    yield _format_item("Replay", failure.lab_nodes)
    yield from _format_code([format_replay_command(result, run.case)], "sh")


def _format_item(label: str, text: str) -> str:
    return f"- **{label}:** {_escape_text(text)}".rstrip()


def _format_code(lines: Sequence[str], language: str) -> list[str]:
    """Return a code block. Its fence is longer than any in ``lines``, so a command can be copied unchanged."""
    text = "\n".join(lines)
    fence = max(["``", *re.findall(r"`+", text)], key=len) + "`"
    return ["", fence + language, *text.splitlines(), fence]


def _escape_text(text: str) -> str:
    """Escape HTML and Markdown. An underscore inside a word has no meaning in Markdown."""
    return re.sub(r"[\\`*\[\]~$]|\b_|_\b", r"\\\g<0>", escape(clean(text), quote=False)).replace("\n", " ")
