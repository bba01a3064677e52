"""The five phases of a plan, whatever its order: check, prepare, roll, kick, clean up."""

from __future__ import annotations

from collections.abc import Sequence

from harness.steps import Phase, Step


def phases_of(steps: Sequence[Step]) -> tuple[Phase, ...]:
    """The phase of each step, in order. Pods may restart before a kick and after it."""
    looks = next((number for number, step in enumerate(steps) if not step.read_only), len(steps))
    recovers = [number for number, step in enumerate(steps) if step.phase is Phase.RECOVER]
    if any(not steps[number].read_only for number in recovers):
        ends = {Phase.CHECK: recovers[0], Phase.RECOVER: recovers[-1] + 1, Phase.CLEAN_UP: len(steps)}
        return tuple(next(phase for phase, end in ends.items() if number < end) for number in range(len(steps)))
    rolls = [
        at for at, step in enumerate(steps) if step.phase is Phase.ROLL or getattr(step, "restarts_members", False)
    ]
    kicks = [number for number, step in enumerate(steps) if step.phase is Phase.KICK]
    first = [number for number in rolls if not kicks or number < kicks[0]]
    kicked = kicks[-1] + 1 if kicks else 0
    runs = [
        (Phase.CHECK, looks),
        (Phase.KICK, 0 if first else kicked),
        (Phase.PREPARE, rolls[0] if rolls else 0),
        (Phase.ROLL, first[-1] + 1 if first else 0),
        (Phase.KICK, kicked),
        (Phase.ROLL, rolls[-1] + 1 if rolls else 0),
        (Phase.CLEAN_UP, len(steps)),
    ]
    return tuple(next(phase for phase, end in runs if number < end) for number in range(len(steps)))
