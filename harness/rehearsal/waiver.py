"""Limit ``--accept-stall`` to the steps that need it. It waives P1, P2 and the limit on write stalls (L2)."""

from collections.abc import Sequence

from harness.procedures.steps import RemoveStale, RollNextPod, Step
from harness.procedures.steps.base import Removal
from harness.runner.runner import Progress
from harness.runner.session import Observer


def find_waived_steps(steps: Sequence[Step]) -> tuple[int, ...]:
    """Return the 1-based numbers of the steps to which ``--accept-stall`` applies.

    In a plan that controls its rollout, these are the steps that set ``accept_stall``. In any other plan, any change
    may restart a member, so only the kicks are excluded.
    """
    numbered = list(enumerate(steps, 1))
    if any(isinstance(step, RollNextPod) for step in steps):
        return tuple(number for number, step in numbered if isinstance(step, RollNextPod) and step.accept_stall)
    return tuple(number for number, step in numbered if not (step.read_only or isinstance(step, Removal | RemoveStale)))


class StallWaiver:
    """Turns the waiver on and off as a run moves from step to step.

    A read-only step keeps the previous state, because it may be waiting for the effect of the last change.
    """

    def __init__(self, observer: Observer, *, is_accepted: bool) -> None:
        self._observer, self._is_accepted = observer, is_accepted
        self._waived_steps: tuple[int, ...] = ()
        observer.monitor.context.waived = False

    def start_attempt(self, steps: Sequence[Step]) -> None:
        self._waived_steps = find_waived_steps(steps) if self._is_accepted else ()

    def watch(self, progress: Progress) -> None:
        context, is_waived = self._observer.monitor.context, progress.number in self._waived_steps
        if progress.kind == "started" and not progress.step.read_only and is_waived != context.waived:
            self._observer.catch_up()  # The effects of the previous step are checked under its own rules.
            context.set_waiver(progress.at, is_waived=is_waived)
