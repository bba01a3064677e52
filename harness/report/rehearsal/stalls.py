"""Describe how long writes stall without a fault, with the worst fault, and if another actor interferes."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from harness.rehearsal.campaign import Rehearsal
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.faults import catalogue
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import Stall
from harness.report.layout import wrap_text
from harness.util.quoting import clean

LONG_STALL_MARGIN = 30.0
"""The seconds by which a stall with a fault may exceed that of an idle cluster before the report warns about it."""
STALL_EFFECT = "new pods wait for a network while writes stall; running pods keep theirs"
ENDED_BY_RERUN = "the stall ended only after the simulated operator reran the command"


@dataclass(frozen=True, slots=True)
class StallRow:
    """The worst stall under one condition. ``idle`` is the stall that the same fault causes on an idle cluster."""

    condition: str
    stall: Stall
    idle: Stall | None = None


def _is_long(stall: Stall, idle: Stall | None) -> bool:
    if stall.needs_repair:
        return True
    idle_seconds = idle.seconds if idle is not None else 0.0
    return stall.seconds > idle_seconds + LONG_STALL_MARGIN


def list_stall_rows(rehearsal: Rehearsal) -> list[StallRow]:
    """Return the row of the fault-free run, and a row for each kind of fault that the rehearsal has measured."""
    worst = rehearsal.tally.worst_stalls
    rows = [StallRow("without a fault", Stall(rehearsal.fault_free_stall, rehearsal.case))]
    if worst.with_fault is not None:
        condition = f"with the worst {'pair of accidental faults' if rehearsal.pairs else 'accidental fault'} tried"
        rows.append(StallRow(condition, worst.with_fault, worst.with_fault.idle))
    if worst.with_other_actor is not None:
        rows.append(StallRow("if another operator or tool interferes, which you can prevent", worst.with_other_actor))
    return rows


def format_stall(stall: Stall) -> str:
    """Format the length of ``stall``. A stall that only a repair ends has no meaningful length."""
    if stall.needs_repair:
        return "until repair"
    return f"{stall.seconds:,.0f} s"


def describe_step(rehearsal: Rehearsal, fault: PlannedFault) -> str:
    """Return the number of the step at which ``fault`` was injected, and its title if that is known."""
    title = rehearsal.step_titles.get(fault.step)
    return f"step {fault.step} ({clean(title)})" if title else f"step {fault.step}"


def name_faults(stall: Stall) -> str:
    """Return the names of the faults that caused ``stall``."""
    return " + ".join(fault.fault_name for fault in stall.case.planned_faults)


def stall_lines(rehearsal: Rehearsal, replay: Callable[[Case], str]) -> Iterator[str]:
    """Yield a heading and the worst stalls, each with its faults and the command that ``replay`` returns for it."""
    rows = list_stall_rows(rehearsal)
    width = max(len(format_stall(row.stall)) for row in rows)
    indent = " " * (width + 4)
    yield f"stalls: {STALL_EFFECT}"
    if rehearsal.tally.exempt_runs:
        yield "  the longest in the lab, not counting the exempt runs:"
    else:
        yield "  the longest in the lab:"
    for row in rows:
        suffix = f" (without the change: {format_stall(row.idle)})" if row.idle is not None else ""
        yield f"  {format_stall(row.stall):>{width}}  {row.condition}{suffix}"
        for planned_fault in row.stall.case.planned_faults:
            description = catalogue.get_fault(planned_fault.fault_name).description
            fault = f"{planned_fault.fault_name} at {describe_step(rehearsal, planned_fault)}: {description}"
            yield from wrap_text(fault, indent)
        if row.stall.needs_rerun and not row.stall.needs_repair:
            yield f"{indent}{ENDED_BY_RERUN}"
        if row.stall.case.planned_faults:
            yield f"{indent}replay: {replay(row.stall.case)}"


def stall_data(rehearsal: Rehearsal, replay: Callable[[Case], str]) -> dict[str, Any]:
    """Return the worst stalls as JSON data. A kind of fault that no run measured is None."""
    worst = rehearsal.tally.worst_stalls

    def serialize(stall: Stall, idle: Stall | None = None) -> dict[str, Any]:
        return {
            **_serialize_length(stall),
            "faults": [str(fault) for fault in stall.case.planned_faults],
            "needsRerun": stall.needs_rerun,
            "isLong": _is_long(stall, idle),
            "replay": replay(stall.case),
        }

    with_fault = None
    if worst.with_fault is not None:
        idle = worst.with_fault.idle
        with_fault = serialize(worst.with_fault, idle) | {"idleCluster": idle and _serialize_length(idle)}
    return {
        "withoutFault": {"seconds": round(rehearsal.fault_free_stall, 1), "replay": replay(rehearsal.case)},
        "withFault": with_fault,
        "withOtherActor": worst.with_other_actor and serialize(worst.with_other_actor),
    }


def _serialize_length(stall: Stall) -> dict[str, Any]:
    return {"seconds": round(stall.seconds, 1), "needsRepair": stall.needs_repair}


def format_run_stalls(summary: RunSummary) -> str:
    """Return the line that states the longest stalls of a single run."""
    nb, sb = summary.stalls
    line = f"stalls: writes stopped for up to {nb:,.0f} s in nb and {sb:,.0f} s in sb"
    if summary.ends_without_quorum:
        return f"{line}; quorum does not return without a repair"
    if round(summary.without):
        line += f"; {summary.without:,.0f} s without quorum"
    if summary.stalls_until_repair:
        return f"{line}; without the lab's help, the stall lasts until repair"
    if summary.stalls_until_rerun:
        return f"{line}; {ENDED_BY_RERUN}"
    return line
