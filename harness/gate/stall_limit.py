"""Find the value of ``max-stall`` that accepts the write stalls of all runs without a fault."""

import math
from collections.abc import Sequence
from dataclasses import replace

from harness.cluster.problems import WRITE_STALL
from harness.cluster.runs.explanation import Explanation
from harness.gate.result import FailureMode
from harness.project.config import MAX_STALL_LIMIT
from harness.rehearsal.single_run import RunSummary
from harness.util.phrases import count_noun


def has_only_stalled(run: RunSummary) -> bool:
    """Check whether ``run`` failed only because of the limit on write stalls."""
    symptoms = {problem.symptom for problem in run.problems}
    return run.has_failed and not run.case.planned_faults and symptoms == {WRITE_STALL}


def add_stall_limit(failure: FailureMode, runs: Sequence[RunSummary]) -> FailureMode:
    """Return ``failure``. If it is a write stall, add the limit that all ``runs`` need to its fix."""
    run = failure.shortest_run
    if not has_only_stalled(run):
        return failure
    # A stated limit includes ovn-northd's back-off, so it can also fail a run that passes the default limit.
    limited = [
        other for other in runs if has_only_stalled(other) or not (other.has_failed or other.case.planned_faults)
    ]
    longest = max(max(other.stalls) for other in limited)
    if longest > MAX_STALL_LIMIT:
        return failure
    advice = (
        f"the longest stall in {count_noun(len(limited), 'run')} without a fault, including ovn-northd's back-off, "
        f"needs max-stall = {math.ceil(longest)}"
    )
    explanation = run.explanation or Explanation(run.reasons[0])
    fix = f"{explanation.fix}; {advice}" if explanation.fix else advice
    return replace(failure, shortest_run=replace(run, explanation=replace(explanation, fix=fix)))
