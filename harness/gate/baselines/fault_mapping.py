"""Move a fault from its position in a procedure to the same position in the baseline."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from difflib import SequenceMatcher
from itertools import product

from harness.rehearsal.case import Case, PlannedFault, Position


def map_faults(
    faults: Sequence[PlannedFault],
    steps: Sequence[str],
    baseline_steps: Sequence[str],
    *,
    first_step: int,
    times: Sequence[float] = (),
) -> list[tuple[PlannedFault, ...]]:
    """Return each placement of ``faults`` in the baseline that corresponds to their placement in the procedure.

    ``steps`` and ``baseline_steps`` describe the steps of a plan, or the changes of a script. ``first_step`` is the
    step number of a fault that precedes the whole procedure. ``times`` has the time of each of a script's changes.
    """
    return list(
        product(*(_map_fault(fault, steps, baseline_steps, first_step=first_step, times=times) for fault in faults))
    )


def group_cases(pairs: Iterable[tuple[Case, Case]]) -> dict[Case, list[Case]]:
    """Group (baseline's case, procedure's case) pairs by the former. Several faults can map to the same position."""
    groups: dict[Case, list[Case]] = {}
    for baseline_case, case in pairs:
        groups.setdefault(baseline_case, []).append(case)
    return groups


def _map_fault(
    fault: PlannedFault, steps: Sequence[str], baseline_steps: Sequence[str], *, first_step: int, times: Sequence[float]
) -> list[PlannedFault]:
    if fault.step == first_step and fault.position is Position.BEFORE:
        return [fault]
    index = fault.step - 1
    for _, start, end, old_start, old_end in SequenceMatcher(a=steps, b=baseline_steps, autojunk=False).get_opcodes():
        if not start <= index < end:
            continue
        if end - start == old_end - old_start:  # The step is unchanged, or was edited in place.
            return [replace(fault, step=old_start + index - start + 1)]
        # The step may be an edited one, counted from either end of the edit.
        counterparts = (old_start + (index - start), old_end - (end - index))
        candidates = [replace(fault, step=old + 1) for old in counterparts if old_start <= old < old_end]
        # It may also be new. Its place in the baseline is then a gap, which can contain a check or a wait.
        if old_start == 0:
            candidates.append(PlannedFault(first_step, Position.BEFORE, fault.fault_name, fault.node))
        else:
            delay = times[index] - times[start - 1] if times and fault.node else 0.0
            candidates.append(PlannedFault(old_start, Position.AFTER, fault.fault_name, fault.node, delay=delay))
        if old_end < len(baseline_steps):
            candidates.append(PlannedFault(old_end + 1, Position.BEFORE, fault.fault_name, fault.node))
        return list(dict.fromkeys(candidates))
    # A script can make more changes after a fault than in its fault-free run.
    return [replace(fault, step=fault.step - len(steps) + len(baseline_steps))]
