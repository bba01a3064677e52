"""Decide whether a failed run is inherited, which means that the base fails the same case about as badly.

Two versions rarely have the same timing, so their durations may differ within a margin. Their problems may not differ,
because a failure of the base would otherwise hide every new bug in that case.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from harness.cluster.event_tags import EventKind
from harness.gate.comparison import MAX_STALL_INCREASE, MAX_ZERO_TOLERANCE_INCREASE
from harness.invariants import CATALOGUE
from harness.invariants.base import (
    Reason,
)
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import classify_problem, normalize_reason
from harness.rehearsal.verdict import Verdict

MAX_DURATION_FACTOR = 1.25
"""The factor by which an inherited outage may grow, in addition to a fixed margin."""
_LOST_WRITE_PROPERTIES = frozenset(invariant.id for invariant in CATALOGUE if invariant.reports_lost_writes)
"""The properties that report a lost committed entry or row, or a second cluster, whose writes cannot be merged."""
_SUCCESSFUL_ENDS = ("done", "0")
"""The outcome of a plan that finished, and the exit code of a script that did."""


def has_lost_writes(run: RunSummary) -> bool:
    return any(violation.invariant in _LOST_WRITE_PROPERTIES for violation in run.violations)


def has_finished(run: RunSummary) -> bool:
    """Return whether the procedure ran to its end and reported success, whatever happened to the cluster."""
    return bool(run.ends) and run.ends[-1] in _SUCCESSFUL_ENDS


def explain_new_failure(run: RunSummary, base: RunSummary) -> str:
    """Return how the failed ``run`` is worse than the base's run of the same case, or "" if it is inherited."""
    is_refused_too = run.verdict is base.verdict is Verdict.REFUSED
    if not (base.has_failed or is_refused_too):
        return "the base passes this case"
    difference = next(_list_differences(run, base), "")
    return difference and f"the base also fails this case, but {difference}"


def find_new_problem(run: RunSummary, base: RunSummary) -> Reason | None:
    """Return the first problem of ``run`` that ``base`` does not have, or has less often. Otherwise return None."""
    unmatched = Counter(_identify_problem(problem, base) for problem in (*base.problems, *base.leftovers))
    for problem in (*run.problems, *run.leftovers):
        identity = _identify_problem(problem, run)
        if not unmatched[identity]:
            return problem
        unmatched[identity] -= 1
    return None


def _list_differences(run: RunSummary, base: RunSummary) -> Iterator[str]:
    if problem := find_new_problem(run, base):
        yield f"this problem is new: {problem}"
    # A run reports equal violations only once, so count the losses too. With a fault, their number depends on whether
    # they happen to overlap the fault's own outage.
    if not run.case.planned_faults and _count_quorum_losses(run) > _count_quorum_losses(base):
        yield f"the number of quorum losses rose from {_count_quorum_losses(base)} to {_count_quorum_losses(run)}"
    if run.ends_without_quorum and not base.ends_without_quorum:
        yield "it ends with quorum"
    if run.verdict is Verdict.STUCK and has_finished(run) and not has_finished(base):
        yield "it does not report success"
    if base.lowest >= 0 and run.lowest < base.lowest:  # Without quorum, a further stopped member changes nothing.
        yield f"the lowest fault tolerance fell from {base.lowest} to {run.lowest}"
    for label, now, before, margin in _list_durations(run, base):
        if now > before * MAX_DURATION_FACTOR + margin:
            yield f"{label} rose from {before:.0f} s to {now:.0f} s"
    if run.case.planned_faults or run.switch_restarts is None or base.switch_restarts is None:
        return
    if run.switch_restarts.without_handover > base.switch_restarts.without_handover:
        yield "it has fewer ovs-ovn restarts without flow handover"


def _count_quorum_losses(run: RunSummary) -> int:
    return sum(event.kind is EventKind.NO_QUORUM for event in run.story)


def _list_durations(run: RunSummary, base: RunSummary) -> Iterator[tuple[str, float, float, float]]:
    """Yield the label of each duration, its value in both runs, and its fixed margin."""
    yield "the time without quorum", run.without, base.without, MAX_STALL_INCREASE
    # A long stall of sb must not hide a shorter new stall of nb.
    yield "the write stall of nb", run.stalls[0], base.stalls[0], MAX_STALL_INCREASE
    if run.case.max_stall is None or run.case.planned_faults:
        yield "the write stall", run.stall_without_backoff, base.stall_without_backoff, MAX_STALL_INCREASE
    else:
        yield "the write stall", max(run.stalls), max(base.stalls), MAX_STALL_INCREASE
    if not run.case.planned_faults:
        now, before = run.at_zero + run.without, base.at_zero + base.without
        yield "the time without fault tolerance", now, before, MAX_ZERO_TOLERANCE_INCREASE


def _identify_problem(problem: Reason, run: RunSummary) -> tuple[str, str]:
    """Return the property and the symptom of ``problem``. Unlike its text, they contain no times or line numbers."""
    return classify_problem(problem) or ("", normalize_reason(str(problem), run.case.spec.node_names()))
