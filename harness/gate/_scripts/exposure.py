"""Derive a script's exposure, and its faults at the lowest fault tolerance, from its fault-free run."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from harness.rehearsal.case import PlannedFault, Position
from harness.rehearsal.exposure import Exposure, summarize_periods
from harness.rehearsal.faults.tolerance import CHECK_INTERVAL
from harness.rehearsal.search.tolerance_log import find_tolerance_drops
from harness.runbooks.execution.evidence import describe_change
from harness.runbooks.execution.script_run import ScriptRun


def find_lowest_tolerance_faults(baseline: ScriptRun, fault_names: Sequence[str]) -> list[PlannedFault]:
    """Return each fault on each running member, for every change after which the fault tolerance falls."""
    planned = []
    for period in find_tolerance_drops(baseline.periods, min_seconds=CHECK_INTERVAL):
        # The initial view does not know the address of a node that the script has created.
        nodes = [node.name for node in baseline.first.nodes if node.address in period.critical_hosts]
        for name in fault_names:
            planned += [PlannedFault(period.step, Position.TOLERANCE, name, node, period.tolerance) for node in nodes]
    return planned


def measure_script_exposure(baseline: ScriptRun) -> Exposure | None:
    """Return the exposure of the fault-free run ``baseline``, or None if it failed or changed nothing."""
    if baseline.failures or baseline.stopped or not baseline.periods:
        return None
    exposure = summarize_periods(baseline.periods, has_finished=True, is_rebuilt=bool(baseline.leaderless_databases))
    steps = tuple(replace(step, title=describe_change(baseline.changes[step.number - 1])) for step in exposure.steps)
    return replace(exposure, steps=steps, step_noun="change")
