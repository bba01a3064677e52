"""Choose the riskiest single faults for a lab on which there is only time for a few runs.

Simulating every single fault would take too long. A rule therefore shortlists a few cases for each fault type, and
their predicted damage determines the final order.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Hashable, Sequence
from typing import TypeVar

from harness.procedures.steps import Step
from harness.procedures.steps.base import Removal
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.comparison.runs import Prediction, predict, simulate_steps
from harness.rehearsal.control_run import Controls
from harness.rehearsal.faults.catalogue import NamedFault
from harness.rehearsal.search import single_faults
from harness.rehearsal.verdict import Verdict

T = TypeVar("T")

MIN_CANDIDATES_PER_FAULT = 3
"""The minimum number of cases that are simulated for each fault type."""


def list_candidates(
    case: Case, faults: Sequence[NamedFault], runs: int, is_allowed: Callable[[PlannedFault], bool]
) -> list[Case]:
    """Return the variants of ``case`` to simulate in order to choose ``runs`` of them. Each has one allowed fault."""
    points = single_faults.find_injection_points(case)
    steps = simulate_steps(case)
    count = max(MIN_CANDIDATES_PER_FAULT, math.ceil(2 * runs / len(faults)))
    candidates = []
    for fault in faults:
        variants = single_faults.pseudorandom_order(single_faults.single_faults(case, points, [fault]))
        variants = [variant for variant in variants if is_allowed(variant.planned_faults[0])]
        variants.sort(key=lambda variant: _rank_injection_point(variant.planned_faults[0], steps))
        candidates += _interleave(variants, lambda variant: variant.planned_faults[0].step)[:count]
    return candidates


def _rank_injection_point(fault: PlannedFault, steps: Sequence[Step]) -> tuple[int, int]:
    """Return a sort key that puts the lowest fault tolerance first, then the kicks, and then the other changes."""
    if fault.position is Position.TOLERANCE:
        return 0, fault.tolerance
    if fault.position is Position.DURING:
        return (1 if isinstance(steps[fault.step - 1], Removal) else 2), 0
    return 3, 0


def choose_riskiest(candidates: Sequence[Case], runs: int) -> list[Prediction]:
    """Simulate the candidates, and return up to ``runs`` of those whose fault has an effect, the riskiest first.

    Each fault type is chosen once before any type is repeated.
    """
    controls = Controls()
    predictions = [predict(candidate, controls) for candidate in candidates]
    effective = [prediction for prediction in predictions if prediction.summary.verdict is not Verdict.VOID]
    effective.sort(key=_measure_damage, reverse=True)
    return _interleave(effective, lambda prediction: prediction.summary.case.planned_faults[0].fault_name)[:runs]


def _measure_damage(prediction: Prediction) -> tuple[bool, bool, float, float]:
    """Return a sort key that is highest for the worst run.

    A failure that the fault also causes in an idle cluster ranks last, because it reveals little about the procedure.
    """
    summary = prediction.summary
    return summary.has_failed, summary.verdict is not Verdict.LAID, summary.without, max(summary.stalls)


def _interleave(items: Sequence[T], group_of: Callable[[T], Hashable]) -> list[T]:
    """Return the first item of each group, then the second of each, and so on. Otherwise, keep the order."""
    seen: Counter[Hashable] = Counter()
    ranked = []
    for item in items:
        ranked.append((seen[group_of(item)], item))
        seen[group_of(item)] += 1
    return [item for _, item in sorted(ranked, key=lambda pair: pair[0])]
