"""Build the sections at the top of a rehearsal's HTML report: the worst write stalls and the exempt runs."""

from __future__ import annotations

from collections.abc import Iterator

from harness.rehearsal.campaign import Rehearsal
from harness.report.page import Table
from harness.report.page.document import PageSection
from harness.report.rehearsal_parts.results import describe_fault, describe_planned_fault
from harness.report.rehearsal_parts.stalls import (
    ENDED_BY_RERUN,
    STALL_EFFECT,
    StallRow,
    describe_step,
    format_stall,
    list_stall_rows,
    name_faults,
)
from harness.report.rehearsal_text import replay_command, stall_replay_command
from harness.report.wording import format_violation
from harness.util.quoting import clean


def build_summary_sections(rehearsal: Rehearsal) -> Iterator[PageSection]:
    """Yield the section with the worst stalls, and the one with the exempt runs if there are any."""
    yield _build_stalls_section(rehearsal)
    if rehearsal.tally.exempt_runs:
        yield _build_exempt_section(rehearsal)


def _build_stalls_section(rehearsal: Rehearsal) -> PageSection:
    rows = list_stall_rows(rehearsal)
    note = f"{STALL_EFFECT.capitalize()}. These times are from the lab, and real pods can take longer to restart."
    if rehearsal.tally.exempt_runs:
        note += " They do not count the exempt runs below."
    if rehearsal.backend != "sim":
        note += " The times without a fault and without a change in progress are simulated."
    headings = ("case", "longest wait", "same fault on an idle cluster (worst member)", "fault", "injected at")
    long_rows = frozenset(index for index, row in enumerate(rows) if row.is_long)
    table = Table("", headings, tuple(_format_cells(rehearsal, row) for row in rows), long_rows, note)
    commands = tuple(
        (f"Replay command for {name_faults(row.stall)}", stall_replay_command(rehearsal, row.stall.case))
        for row in rows
        if row.stall.case.planned_faults
    )
    return PageSection("How long new pods may wait for a network", tables=(table,), commands=commands)


def _format_cells(rehearsal: Rehearsal, row: StallRow) -> tuple[str, ...]:
    wait = format_stall(row.stall)
    if row.stall.needs_repair:
        wait += f" (the lab ended it after {row.stall.seconds:,.0f} s)"
    elif row.stall.needs_rerun:
        wait += f" ({ENDED_BY_RERUN})"
    idle = "-" if row.idle is None else format_stall(row.idle)
    planned_faults = row.stall.case.planned_faults
    faults = "; ".join(map(describe_planned_fault, planned_faults))
    steps = "; ".join(describe_step(rehearsal, fault) for fault in planned_faults)
    return row.condition, wait, idle, faults or "-", steps or "-"


def _build_exempt_section(rehearsal: Rehearsal) -> PageSection:
    rows, commands = [], []
    for number, failure in enumerate(rehearsal.tally.attributed_failures, start=1):
        names = dict.fromkeys(name for key in failure.fault_counts for name in key.split(", "))
        faults = "; ".join(f"{name} ({describe_fault(name)})" for name in names)
        damage = format_violation(failure.shortest_run.reasons[1])  # The first reason is the exemption.
        rows.append((str(failure.count), faults, damage, clean(failure.attribution_reason)))
        command = replay_command(failure.shortest_run.case, rehearsal.options, rehearsal.backend)
        commands.append((f"Replay the example in row {number}", command))
    note = "The plan does not protect against these faults. The waits above leave out these runs."
    table = Table("", ("runs", "faults", "example of the damage", "why they are exempt"), tuple(rows), note=note)
    return PageSection("Remaining risks: exempt runs", tables=(table,), commands=tuple(commands), folds_commands=True)
