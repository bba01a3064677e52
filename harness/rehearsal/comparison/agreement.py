"""Decide in which respects a real run disagrees with its prediction."""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum

from harness.procedures.steps import MoveMonitor, ScaleMonitor, Step
from harness.rehearsal.comparison.binding import list_step_types
from harness.rehearsal.single_run import RunSummary

MAX_DIFFERENCE_SECONDS = 8.0
"""The largest difference between two durations that still counts as timing noise. It is about one election."""

MAX_RATIO = 1.5
"""The largest ratio between two long durations that still counts as noise. Real pods restart at varying speeds."""


class Aspect(Enum):
    """A property of a run that is compared. The values appear in the JSON output."""

    PLAN = "plan"
    OUTCOME = "outcome"
    FIRST_ATTEMPT = "first-attempt"
    NB_STALL = "nb-stall"
    SB_STALL = "sb-stall"
    NO_QUORUM = "no-quorum"


def find_disagreements(predicted: RunSummary, actual: RunSummary) -> tuple[Aspect, ...]:
    """Return the aspects in which the runs differ by more than their timing explains."""
    # The real time without quorum can be longer than the measured one by the time that was not observed.
    closest_without = min(max(predicted.without, actual.without), actual.without + actual.unobserved)
    differs = {
        Aspect.OUTCOME: predicted.verdict is not actual.verdict,
        Aspect.FIRST_ATTEMPT: predicted.ends[:1] != actual.ends[:1],
        Aspect.NB_STALL: _are_far_apart(predicted.stalls[0], actual.stalls[0]),
        Aspect.SB_STALL: _are_far_apart(predicted.stalls[1], actual.stalls[1]),
        Aspect.NO_QUORUM: _are_far_apart(predicted.without, closest_without),
    }
    return tuple(aspect for aspect, is_different in differs.items() if is_different)


def have_same_steps(simulated: Sequence[Step], real: Sequence[Step]) -> bool:
    """Check whether both plans have the same steps, except for kube-ovn-monitor, which only a real lab has."""
    return list_step_types(_omit_monitor(simulated)) == list_step_types(_omit_monitor(real))


def _omit_monitor(steps: Sequence[Step]) -> list[Step]:
    return [step for step in steps if not isinstance(step, MoveMonitor | ScaleMonitor)]


def _are_far_apart(first: float, second: float) -> bool:
    shorter, longer = sorted((first, second))
    return longer - shorter > MAX_DIFFERENCE_SECONDS and longer > shorter * MAX_RATIO
