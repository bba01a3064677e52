"""The gate's HTML report: findings, stages, and timelines of each failure and of its replay on real servers."""

from collections.abc import Iterator, Sequence

from harness.gate.exposure import format_exposures
from harness.gate.report.json_data import overall_verdict
from harness.gate.report.text import (
    MAX_SHOWN_FAILURES,
    conclusion_lines,
    format_accepted_failures,
    format_approval,
    format_exemptions,
    format_frequency,
    format_location,
    format_metrics_line,
    format_other_releases,
    format_stall,
    format_switch_metrics,
    format_verdict,
    list_verdict_limits,
    max_over_clusters,
    replay_result,
    suggest_next_command,
)
from harness.gate.report.verdict import describe_outcome
from harness.gate.result import PASSED, FailureMode, GateResult, StageResult
from harness.rehearsal import single_run
from harness.rehearsal.replay import format_replay
from harness.report.page import DisplayedRecording, Page, ReportRun, Table
from harness.report.page.document import PASSED_SAMPLE
from harness.report.wording import format_violation
from harness.runbooks.lint import ERROR, NOTE, WARNING
from harness.util.phrases import count_noun
from harness.util.quoting import clean

_OUTCOMES = ("passed", "failed", "exempt", "without effect")


def gate_page(results: Sequence[GateResult]) -> Page:
    """Build the HTML report. If a displayed failure has no timeline yet, rerun its shortest case to record one."""
    lines = [format_replay(failure.shortest_run) for result in results for failure in result.failures[:1]]
    several = len(results) > 1
    notes, runs = [], []
    for result in results:
        label = f"{result.subject.label}: " if several else ""
        if len(result.failures) > MAX_SHOWN_FAILURES:
            notes.append(
                f"{label}See gate.json for "
                f"{count_noun(len(result.failures) - MAX_SHOWN_FAILURES, 'more failure mode')}."
            )
        if result.incomplete_reason:
            notes.append(f"{label}The gate stopped early: {result.incomplete_reason}")
        notes += [f"{label}{clean(limit)}" for limit in (*result.regressions, *list_verdict_limits(result))]
        notes += [f"{label}{line}" for line in (*format_other_releases(result), *format_exemptions(result))]
        notes += [f"{label}{line.strip()}" for line in format_approval(result)]
        for failure in result.failures[:MAX_SHOWN_FAILURES]:
            line = f"line {failure.line}{failure.file and f' of {failure.file}'}: " * bool(
                result.subject.file and failure.line
            )
            title = f"{label}{line}{failure.shortest_run.outcome}: {format_violation(failure.shortest_run.reasons[0])}"
            details = (format_frequency(failure), failure.ovs_bug, failure.lab_nodes, failure.replay_skip_reason)
            runs.append(
                ReportRun(
                    title,
                    _failure_timelines(result, failure),
                    "; ".join(filter(None, details)),
                )
            )
    first = 0 if several else 1  # Omit the first column if there is only one subject.
    changes = [(result.subject.label, clean(line))[first:] for result in results for line in result.step_changes]
    changes_table = Table("Steps that differ from the baseline", ("subject", "change")[first:], tuple(changes))
    tables = (_findings_table(results, first), changes_table, _stages_table(results, first))
    return Page(
        title="gate: " + ", ".join(result.subject.label for result in results),
        verdict=_format_banner(results),
        summary="; ".join((f"{f.subject.label}: " if several else "") + describe_outcome(f) for f in results),
        conclusion=tuple(_conclude(results)),
        facts=tuple(_summary_fields(results)),
        replay=tuple(line for line in lines if line),
        tables=tuple(table for table in tables if table.rows),
        runs=tuple(runs),
        notes=tuple(notes),
        backend="sim" if any(stage.total_runs for result in results for stage in result.stages) else "",
    )


def _conclude(results: Sequence[GateResult]) -> Iterator[str]:
    for result in results:
        lines = [*conclusion_lines(result), *map(str.strip, format_accepted_failures(result))]
        if result.errors and not result.failures:  # A failed run has a replay command instead.
            lines.append(suggest_next_command(result))
        label = f"{result.subject.label}: " if len(results) > 1 else ""
        yield from (label + line for line in lines)


def _format_banner(results: Sequence[GateResult]) -> str:
    verdict = overall_verdict(results)
    return (
        PASSED_SAMPLE if verdict == PASSED and any(result.is_sample for result in results) else format_verdict(verdict)
    )


def _stages_table(results: Sequence[GateResult], first: int) -> Table:
    """Return a table of the runs of each stage by outcome, with a total for each subject.

    ``first`` is the number of leading columns to omit.
    """
    rows, failed_rows = list[tuple[str, ...]](), set[int]()
    for result in results:
        for stage in result.stages:
            if stage.failed_runs:
                failed_rows.add(len(rows))
            is_complete = "yes" if stage.is_complete else "no"
            counts = map(str, _count_runs([stage]))
            rows.append((result.subject.label, f"{stage.name}: {stage.description}", *counts, is_complete))
        if result.stages:
            rows.append((result.subject.label, "total", *map(str, _count_runs(result.stages)), ""))
    heads = ("subject", "stage", "runs", *_OUTCOMES, "complete")
    note = ""
    if any(stage.exempt_runs or stage.ineffective_runs for result in results for stage in result.stages):
        note = (
            "The verdict counts only the runs that passed or failed. It leaves out the exempt runs, "
            "and the runs in which the fault had no effect."
        )
    return Table("Stages", heads[first:], tuple(row[first:] for row in rows), frozenset(failed_rows), note)


def _count_runs(stages: Sequence[StageResult]) -> tuple[int, ...]:
    """Return the number of runs in ``stages``, and how many of them passed, failed, are exempt and had no effect."""
    total = sum(stage.total_runs for stage in stages)
    failed = sum(stage.failed_runs for stage in stages)
    exempt = sum(stage.exempt_runs for stage in stages)
    ineffective = sum(stage.ineffective_runs for stage in stages)
    return total, total - failed - exempt - ineffective, failed, exempt, ineffective


def _failure_timelines(result: GateResult, failure: FailureMode) -> tuple[DisplayedRecording, ...]:
    """Return the timelines to show for ``failure``: its simulated run, and its replay on real servers if there is one.

    The replay is marked as failed only if it confirms the simulated failure.
    """
    case = failure.shortest_run.case
    recording = failure.simulated_recording or single_run.run_recorded(case)[1]
    simulated = DisplayedRecording(
        recording,
        failure.variant.description,
        format_replay(failure.shortest_run),
        (failure.shortest_run.outcome, "wrong"),
    )
    if failure.recording is None:
        return (simulated,)
    heading = (replay_result(failure), "wrong" if failure.is_confirmed else "open")
    return simulated, DisplayedRecording(failure.recording, "real servers", heading=heading)


def _summary_fields(results: Sequence[GateResult]) -> Iterator[tuple[str, str]]:
    if len(results) == 1:
        (result,) = results
        yield "procedure", result.subject.label
        if not result.runs:
            return
        yield "plan digest", result.digest
        yield "clusters tested", f"{result.tested_variant_count} of {len(result.variants)}"
        if result.verdict == PASSED or result.failures:
            yield "runs that passed", f"{result.metrics.pass_percent:.1f} %"
        total, *counts = _count_runs(result.stages)
        outcomes = (f"{count} {name}" for name, count in zip(_OUTCOMES, counts, strict=True) if count)
        yield "runs", f"{total} ({', '.join(outcomes)})"
        yield "fault-free runs: write stall", f"up to {format_stall(result.metrics)}"
        durations = {
            "no quorum": result.metrics.quorum_loss_seconds,
            "no fault tolerance": result.metrics.zero_tolerance_seconds,
        }
        for name, seconds in durations.items():
            yield f"fault-free runs: {name}", f"up to {max_over_clusters(seconds):.0f} s"
    else:
        for result in results:
            yield (
                result.subject.label,
                f"{format_verdict(result.verdict)}; plan {result.digest}; {format_metrics_line(result.metrics)}",
            )
    for result in results:
        prefix = f"{result.subject.label}: " if len(results) > 1 else ""
        yield from ((prefix + label, text) for label, text in format_exposures(result.exposures))
        yield from ((prefix + label, text) for label, text in format_switch_metrics(result))
        if result.baseline_metrics is not None:
            yield f"baseline: {result.baseline_name}", format_metrics_line(result.baseline_metrics)


def _findings_table(results: Sequence[GateResult], first: int) -> Table:
    """Return a table of the lint findings, ordered by severity.

    ``first`` is the number of leading columns to omit.
    """
    pairs = [(result, finding) for result in results for finding in result.findings]
    pairs.sort(key=lambda pair: (ERROR, WARNING, NOTE).index(pair[1].level))
    rows = []
    for result, finding in pairs:
        where = format_location(result, finding.line, finding.file)
        rows.append(
            (where, str(finding.line), f"{finding.level}: {finding.rule}", clean(finding.seen), clean(finding.fix))[
                first:
            ]
        )
    error_rows = frozenset(number for number, (_, finding) in enumerate(pairs) if finding.level == ERROR)
    # The findings for a procedure without a file have step numbers instead of line numbers.
    positions = sorted({"line" if result.subject.file else "step" for result, _ in pairs})
    heads = ("where", " or ".join(positions), "rule", "problem", "fix")
    return Table("Lint findings", heads[first:], tuple(rows), error_rows)
