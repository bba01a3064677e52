"""Build the sections of a rehearsal's HTML report that describe the change: its plan and its rollback."""

from __future__ import annotations

from harness.cluster import ClusterView
from harness.cluster.procedure_names import ProcedureName
from harness.cluster.recording import Recording
from harness.procedures.plan import Plan
from harness.procedures.steps import Backup
from harness.rehearsal.campaign import Rehearsal
from harness.rehearsal.single_run import RunSummary
from harness.report.page import Table
from harness.report.page.document import PageSection
from harness.report.plan_impact import format_rollback, format_workload_impact
from harness.report.plan_text import format_ranges, format_tolerance
from harness.report.rehearsal_plan import step_rows
from harness.util.durations import format_clock_with_hours, format_minutes
from harness.util.phrases import count_noun
from harness.util.quoting import clean

_HEADINGS = ("step", "title", "takes", "failures tolerated", "fault types tried")
_LEGEND = (
    '"Takes" is minutes and seconds in the simulated run without faults. "Failures tolerated" is the forecast number '
    "of server failures that nb/sb can survive (worst case > at the end of the step). The forecast is cautious, "
    "so it can be lower than in the simulated run, which determines the exposure below."
)


def build_plan_section(rehearsal: Rehearsal, plan: Plan, view: ClusterView, baseline: Recording | None) -> PageSection:
    """Return the section that lists the steps. ``view`` shows the lab, and ``baseline`` is the fault-free run."""
    seconds = _measure_steps(baseline)
    summary = f"The plan has {count_noun(len(plan.steps), 'step')}."
    if seconds and len(seconds) == len(plan.steps):
        summary += (
            f" Without faults, it takes about {format_minutes(sum(seconds.values()))} in the simulator."
            " It can take longer on a real cluster, especially with many nodes."
        )
    rows, without_quorum = list[tuple[str, ...]](), set[int]()
    for index, (forecast, cells) in enumerate(zip(plan.forecast(view), step_rows(rehearsal, plan.steps), strict=True)):
        number, tried, title = cells
        takes = format_clock_with_hours(seconds[index + 1]) if index + 1 in seconds else "-"
        rows.append((number, title, takes, format_tolerance(forecast), tried))
        if min(*forecast.during.values(), *forecast.after.values()) < 0:
            without_quorum.add(index)
    table = Table("Steps of the plan", _HEADINGS, tuple(rows), frozenset(without_quorum), _LEGEND)
    points = [summary]
    # Other procedures may restart the clients in ways whose impact has not been measured.
    if plan.procedure == ProcedureName.GUARDED:
        # The lab may have fewer nodes than the real cluster, so do not give their number.
        points += format_workload_impact(plan, view, counts_nodes=False)
    return PageSection("Plan", points=tuple(map(clean, points)), tables=(table,))


def _measure_steps(baseline: Recording | None) -> dict[int, float]:
    """Return the duration of each step that succeeded in the first attempt of ``baseline``, by step number."""
    if baseline is None or not baseline.attempts:
        return {}
    return {
        step.number: step.ended - step.started
        for step in baseline.attempts[0].steps
        if step.ended is not None and step.outcome in ("done", "skipped")
    }


def build_rollback_section(plan: Plan, view: ClusterView, fault_free: RunSummary) -> PageSection:
    """Return the section that explains how to stop or undo the change. ``view`` shows the lab."""
    rows = enumerate(plan.forecast(view), start=1)
    unsafe = [number for number, row in rows if not row.is_safe_point or min(row.after.values()) < 0]
    exceptions = f" except {format_ranges(unsafe)}" if unsafe else ""
    stop = f"The change can be stopped after any step{exceptions}."
    if fault_free.has_failed:
        stop = "The plan fails even without faults, so stopping it may not be safe. A rollback requires quorum."
    points = [stop, *format_rollback(plan)]
    if not any(isinstance(step, Backup) for step in plan.steps):
        points.append("The plan has no backup step. Run `ovnswap backup` before the change.")
    points += [
        "`ovnswap abort` and `ovnswap resume` require a run that was started with `ovnswap apply`.",
        "An exported script or runbook states its own rollback for each step.",
        "The rehearsal did not test the rollback.",
    ]
    return PageSection("Rollback", points=tuple(map(clean, points)))
