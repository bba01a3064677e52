"""Build the grid of a rehearsal's HTML report, which shows the worst run for each step and fault type."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from harness.procedures.steps import RunCommand, Step
from harness.rehearsal.campaign import Rehearsal
from harness.rehearsal.cell_results import WORST_FIRST, CellResults
from harness.rehearsal.faults.catalogue import COMMAND_FAULTS, FAULTS, MISCONFIGURATIONS, SELECTABLE_FAULTS, NamedFault
from harness.rehearsal.verdict import Verdict
from harness.report.page.grid import Grid, GridCell, GridRow
from harness.report.rehearsal_parts.results import OUTCOME_NAMES, describe_planned_fault
from harness.report.rehearsal_text import replay_command
from harness.report.wording import format_violation
from harness.util.durations import format_seconds
from harness.util.phrases import count_noun
from harness.util.quoting import clean

_LONG_STALL_SECONDS = 10
_VERY_LONG_STALL_SECONDS = 60
_MAX_SHOWN_SECONDS = 999
"""The longest stall whose digits fit in a cell. A longer stall is shown in minutes."""

_DONE = GridCell("done", "2", "done, with the longest write stall in seconds")
_LONG_STALL = GridCell("long-stall", "25", f"done, stall of {_LONG_STALL_SECONDS} s or more")
_VERY_LONG_STALL = GridCell("very-long-stall", "90", f"done, stall of {_VERY_LONG_STALL_SECONDS} s or more")
_OTHER_OUTCOMES = {
    Verdict.UNSAFE: GridCell("unsafe", "✕", "failed: unsafe"),
    Verdict.STUCK: GridCell("stuck", "S", "failed: stuck"),
    Verdict.LAID: GridCell("exempt", "E", "exempt: the fault alone breaks the cluster"),
    Verdict.REFUSED: GridCell("refused", "R", "refused: stopped safely"),
    Verdict.VOID: GridCell("no-effect", "–", "the fault had no effect"),
}
_NOT_TRIED = GridCell("not-tried", "?", "not tried")
_NOT_APPLICABLE = GridCell("not-applicable", "", "does not apply to the step")


def build_grid(rehearsal: Rehearsal, steps: Sequence[Step], *, fails_without_faults: bool = False) -> Grid:
    """Return the grid for the plan ``steps``. Default fault types that were not selected appear as not tried."""
    faults = [fault for name, fault in SELECTABLE_FAULTS.items() if name in FAULTS or name in rehearsal.fault_names]
    on_nodes = [fault for fault in faults if fault.faults]
    others = [fault for fault in faults if not fault.faults]
    rows = tuple(_build_row(rehearsal, number, step, on_nodes + others) for number, step in enumerate(steps, start=1))
    groups = (
        ("faults on a node", tuple(fault.name for fault in on_nodes)),
        ("operator faults and interference", tuple(fault.name for fault in others)),
    )
    legend = [_OTHER_OUTCOMES[verdict] for verdict in WORST_FIRST if verdict not in (Verdict.DONE, Verdict.VOID)]
    legend += [_DONE, _LONG_STALL, _VERY_LONG_STALL, _OTHER_OUTCOMES[Verdict.VOID], _NOT_TRIED]
    if any(_NOT_APPLICABLE in row.cells for row in rows):
        legend.append(_NOT_APPLICABLE)
    note = _describe_grid(rehearsal)
    if fails_without_faults:
        note += " The plan fails even without faults, so a failure in a cell may not be due to its fault."
    return Grid(groups, rows, tuple(legend), note)


def _describe_grid(rehearsal: Rehearsal) -> str:
    note = "Each cell shows the worst of its runs."
    if rehearsal.tally.runs < rehearsal.total:
        note += f" The grid covers {rehearsal.tally.runs:,} of {rehearsal.total:,} runs, and the others can be worse."
    if rehearsal.pairs:
        note += " Each run has two faults and counts in the cells of both, even if only one caused its result."
    if rehearsal.backend != "sim":
        note += " The timing of real servers varies, so a replay can have a different result."
    return note


def _build_row(rehearsal: Rehearsal, number: int, step: Step, faults: Sequence[NamedFault]) -> GridRow:
    cells, ranked = [], []
    for fault in faults:
        results = rehearsal.tally.by_cell.get((number, fault.name))
        if results is not None:
            cells.append(_build_cell(rehearsal, results))
            ranked.append((results.worst.rank, cells[-1]))
        elif (fault in COMMAND_FAULTS and not isinstance(step, RunCommand)) or (
            fault in MISCONFIGURATIONS and number > 1
        ):
            cells.append(_NOT_APPLICABLE)
        else:
            cells.append(_NOT_TRIED)
    worst = min(ranked, key=lambda entry: entry[0])[1] if ranked else None
    return GridRow(number, clean(step.title), tuple(cells), worst)


def _build_cell(rehearsal: Rehearsal, results: CellResults) -> GridCell:
    worst = results.worst
    result = OUTCOME_NAMES[worst.verdict]
    details = [f"Fault: {describe_planned_fault(fault)}" for fault in worst.case.planned_faults]
    if worst.verdict is not Verdict.VOID:
        result += f", write stall {format_seconds(worst.stall)}"
        if worst.reason:
            details.append(f"Reason: {format_violation(str(worst.reason))}")
    if results.verdicts.total() > 1:
        details.append(_describe_runs(results))
    symbol = _mark_stall(worst.stall) if worst.verdict is Verdict.DONE else _OTHER_OUTCOMES[worst.verdict]
    replay = replay_command(worst.case, rehearsal.options, rehearsal.backend)
    return replace(symbol, result=result, details=tuple(details), replay=replay)


def _describe_runs(results: CellResults) -> str:
    verdicts = results.verdicts
    counts = ", ".join(
        f"{verdicts[verdict]:,} {OUTCOME_NAMES[verdict]}" for verdict in WORST_FIRST if verdicts[verdict]
    )
    text = f"Worst of {count_noun(verdicts.total(), 'run')}: {counts}."
    if results.longest_stall > results.worst.stall:
        text += f" The longest write stall among them is {format_seconds(results.longest_stall)}."
    return text


def _mark_stall(stall: float) -> GridCell:
    """Return the style and the mark of a run that finished the change with a write stall of ``stall`` seconds."""
    seconds = round(stall)
    if seconds > _MAX_SHOWN_SECONDS:
        return replace(_VERY_LONG_STALL, mark=f"{seconds / 60:.0f}m")
    if seconds >= _VERY_LONG_STALL_SECONDS:
        return replace(_VERY_LONG_STALL, mark=str(seconds))
    return replace(_LONG_STALL if seconds >= _LONG_STALL_SECONDS else _DONE, mark=str(seconds))
