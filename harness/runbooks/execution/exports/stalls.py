"""Measure the write stall that printed commands may promise, by executing their text in the simulator."""

from dataclasses import replace
from functools import lru_cache

from harness.cluster import ClusterView
from harness.errors import WaitTimeout
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.durations import Durations, build_matching_spec
from harness.rehearsal.verdict import Verdict
from harness.runbooks.execution.exports.operators import UnsupportedExport
from harness.runbooks.execution.exports.text import ExportedText
from harness.runbooks.formats.exported_plans import read_export


def with_export_stalls(durations: Durations, text: str, plan: Plan, view: ClusterView) -> Durations:
    """Return ``durations``, which the runner achieved, with the stalls of the export ``text`` instead.

    The leaders may change before the export is used, so it runs twice: once with the first member as the leader, and
    once with another. The result has no stalls if a run does not complete.
    """
    spec, export = build_matching_spec(plan, view), read_export(text, None)
    unknown = replace(durations, longest_stalls=())
    if not durations.longest_stalls or spec is None or export is None or export[2]:
        return unknown
    exported = ExportedText(
        "the export", text, export[0], tuple(line for line, _ in export[1]), export[0], spec.members
    )
    case = Case(PlanRequest.from_fixed_plan(export[0]), spec, export=exported)
    placements = (False, True)[: spec.members - len(spec.down)]
    runs = [_measure_stalls(replace(case, moved=moved)) for moved in placements]
    return replace(durations, longest_stalls=tuple(map(max, zip(*runs, strict=True)))) if all(runs) else unknown


@lru_cache(maxsize=8)
def _measure_stalls(case: Case) -> tuple[float, ...]:
    """Return the longest stall of each database, or () unless the text completes the change by itself."""
    try:
        summary = single_run.run(case)
    except UnsupportedExport, WaitTimeout:
        return ()
    return summary.stalls if summary.ends == ("done",) and summary.verdict is Verdict.DONE else ()
