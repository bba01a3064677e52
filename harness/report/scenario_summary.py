"""Formats the table of procedure runs that pytest prints after a session."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from harness.report.scenario_runs import RunConditions, RunLog, RunMetrics

HEADINGS = ("procedure", "conditions", "examples", "worst quorum margin", "longest write stall")
TEXT_COLUMNS = 2
LEGEND = "quorum margin: how many more servers could fail; below 0, a database had no quorum"
FAULT_LEGEND = (
    "faults injected: while a procedure restarts or removes one of three members, the margin is 0.",
    "  A fault on a second member then takes it to -1, even for a guarded procedure. No order of steps",
    "  can prevent that, so assert_end accepts a quorum loss that would not have happened without the fault.",
)


def format_summary(log: RunLog) -> dict[str, list[str]]:
    """Return the lines of each section of the summary, by title. There is one table for each backend."""
    sections = {}
    for backend in sorted({run.backend for run in log.runs}):
        runs = [run for run in log.runs if run.backend == backend]
        lines = sections[f"procedures on {backend}"] = [*_format_table(runs), LEGEND]
        if any(run.conditions == RunConditions.FAULTS and run.worst_margin < 0 for run in runs):
            lines += FAULT_LEGEND
    return sections


def _format_table(runs: Sequence[RunMetrics]) -> list[str]:
    groups: dict[tuple[str, str], list[RunMetrics]] = defaultdict(list)
    for run in sorted(runs, key=lambda run: (list(RunConditions).index(RunConditions(run.conditions)), run.procedure)):
        groups[run.procedure, run.conditions].append(run)
    rows: list[Sequence[str]] = [HEADINGS]
    for key, group in groups.items():
        margin, stall = min(run.worst_margin for run in group), max(run.longest_stall for run in group)
        rows.append((*key, str(len(group)), str(margin), f"{stall:.1f} s"))
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return [
        "  ".join(
            cell.ljust(width) if index < TEXT_COLUMNS else cell.rjust(width)
            for index, (cell, width) in enumerate(zip(row, widths, strict=True))
        )
        for row in rows
    ]
