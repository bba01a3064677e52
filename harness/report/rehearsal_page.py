"""Build the HTML report of a rehearsal, with the outcomes for each fault and timelines of the failures."""

from __future__ import annotations

from collections.abc import Sequence

from harness.cluster.recording import Recording
from harness.procedures.steps import Step
from harness.rehearsal.campaign import Rehearsal
from harness.rehearsal.faults.catalogue import FAULTS
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.report._exposure_text import exposure_facts
from harness.report._lab_origin import UNKNOWN_ORIGIN, LabOrigin
from harness.report.page import DisplayedRecording, Page, ReportRun, Table
from harness.report.rehearsal_plan import STEP_HEADINGS, step_rows
from harness.report.rehearsal_text import (
    METRIC_NAMES,
    VERDICT_NAMES,
    describe_coverage,
    replay_command,
    subject,
    verdict_line,
)
from harness.report.wording import format_violation
from harness.util.quoting import clean


def rehearsal_page(
    rehearsal: Rehearsal,
    recordings: Sequence[Recording],
    steps: Sequence[Step] = (),
    baseline: Recording | None = None,
    *,
    fault_free: RunSummary | None = None,
    origin: LabOrigin = UNKNOWN_ORIGIN,
) -> Page:
    """Return the HTML report of the rehearsal result ``rehearsal``.

    ``recordings`` show its first failures. ``steps`` are the rehearsed plan, and ``baseline`` is its fault-free run.
    """
    tally = rehearsal.tally
    is_complete = rehearsal.complete and FAULTS.keys() <= set(rehearsal.troubles)
    result = (
        "failed"
        if rehearsal.verdict == "failed"
        else "passed"
        if rehearsal.verdict == "passed" and is_complete
        else "partial"
    )
    facts = [
        ("procedure", rehearsal.case.wanted.procedure),
        ("plan digest", rehearsal.digest),
        ("environment", rehearsal.where),
        ("seed", "none (default schedule)" if rehearsal.case.seed is None else str(rehearsal.case.seed)),
        ("runs", f"{tally.runs} of {rehearsal.total}"),
        ("exempt runs", f"{tally.exempt_runs} (left out of the longest times)"),
        ("coverage", describe_coverage(tally, rehearsal.cells)),
    ]
    if origin.collected_at is not None:
        facts.append(("collected", f"{origin.collected_at:%Y-%m-%d %H:%M:%S} UTC"))
    facts += [("assumed", clean(assumption)) for assumption in origin.assumptions]
    if fault_free is not None:
        facts.append(("longest write stall without faults", f"{max(fault_free.stalls):.0f} s"))
    facts += [(f"longest {METRIC_NAMES[name]}", f"{worst.seconds:.0f} s") for name, worst in tally.worst.items()]
    other_failures = tuple(
        (failure.verdict.value, str(failure.count), clean(failure.words))
        for failure in tally.failures[len(recordings) :]
    )
    failure_table = Table(
        "Other failures", ("outcome", "runs", "description"), other_failures, frozenset(range(len(other_failures)))
    )
    outcomes = [verdict for verdict in Verdict if tally.verdicts[verdict]]
    rows, bad = list[tuple[str, ...]](), set[int]()
    for name, counts in sorted(tally.by_fault.items()):
        nb, sb = tally.stalls[name]
        if counts[Verdict.UNSAFE] or counts[Verdict.STUCK]:
            bad.add(len(rows))
        rows.append((name, *(str(counts[verdict] or "-") for verdict in outcomes), f"{nb:.0f} s", f"{sb:.0f} s"))
    headings = ("fault", *(VERDICT_NAMES[outcome] for outcome in outcomes), "longest nb stall", "longest sb stall")
    faults = Table("Outcomes by fault type", headings, tuple(rows), frozenset(bad))
    runs = []
    for group, recording in zip(tally.failures, recordings, strict=False):
        fault_counts = ", ".join(f"{name} {count}" for name, count in group.fault_counts.most_common())
        times = "once" if group.count == 1 else f"{group.count} times"
        shown = DisplayedRecording(
            recording, rehearsal.where, replay_command(group.shortest_run.case, rehearsal.options)
        )
        runs.append(
            ReportRun(
                f"{group.verdict.value}: {format_violation(group.shortest_run.reasons[0])}",
                (shown,),
                f"{times} ({fault_counts})" + (f"; OVS bug: {group.ovs_bug}" if group.ovs_bug else ""),
            )
        )
    if baseline is not None:
        shown = DisplayedRecording(baseline, "simulated", replay_command(rehearsal.case, rehearsal.options))
        runs.append(ReportRun("Baseline run without faults", (shown,)))
    plan = Table("Steps of the plan", STEP_HEADINGS, tuple(step_rows(rehearsal, steps)))
    return Page(
        title=f"{subject(rehearsal.case)}, {rehearsal.case.wanted.procedure} procedure",
        verdict=result,
        summary=verdict_line(rehearsal).removeprefix("verdict: "),
        facts=(*facts, *exposure_facts(rehearsal.exposure, tally.exposure_cost)),
        replay=(rehearsal.options.command_line or replay_command(rehearsal.case, rehearsal.options),),
        tables=tuple(table for table in (failure_table, plan, faults) if table.rows),
        runs=tuple(runs),
        notes=(f"The rehearsal stopped early: {rehearsal.stopped}",) if rehearsal.stopped else (),
    )
