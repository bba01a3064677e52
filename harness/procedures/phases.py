"""Group the steps of a plan into phases, such as ``prepare`` and ``roll``."""

from collections.abc import Sequence
from itertools import groupby

from harness.cluster import CENTRAL
from harness.procedures.plan import Plan
from harness.procedures.steps import (
    AwaitVoter,
    PauseRollout,
    PlanPhase,
    RestartRollout,
    ResumeRollout,
    RolloutStatus,
    SetEnv,
    Step,
)


def group_by_phase(plan: Plan) -> list[tuple[PlanPhase, list[int]]]:
    """Return the phases in order, each with the indexes of its steps."""
    groups = groupby(enumerate(list_phases(plan)), key=lambda pair: pair[1])
    return [(phase, [index for index, _ in group]) for phase, group in groups]


def list_phases(plan: Plan) -> tuple[PlanPhase, ...]:
    """Return the phase of each step. The rest of a reviewed plan keeps the phases that the reviewer saw."""
    phases = assign_phases((plan.reviewed or plan).steps)
    return tuple(phases[number - 1] for number in plan.step_numbers)


def assign_phases(steps: Sequence[Step]) -> tuple[PlanPhase, ...]:
    """Return the phase of each step. The ``roll`` phase (restarting pods) can occur both before and after a kick."""
    recovery_steps = [number for number, step in enumerate(steps) if step.phase is PlanPhase.RECOVER]
    if any(not steps[number].read_only for number in recovery_steps):
        phase_ends = [
            (PlanPhase.CHECK, recovery_steps[0]),
            (PlanPhase.RECOVER, recovery_steps[-1] + 1),
            (PlanPhase.CLEAN_UP, len(steps)),
        ]
    else:
        phase_ends = _list_phase_ends(steps)
    return tuple(next(phase for phase, end in phase_ends if number < end) for number in range(len(steps)))


def _list_phase_ends(steps: Sequence[Step]) -> list[tuple[PlanPhase, int]]:
    """Return the phases of a membership change, each with the index after its last step, or 0 if it has none."""
    first_change = next((number for number, step in enumerate(steps) if not step.read_only), len(steps))
    roll_steps = _find_roll_steps(steps)
    kick_steps = [number for number, step in enumerate(steps) if step.phase is PlanPhase.KICK]
    rolls_before_kick = [number for number in roll_steps if not kick_steps or number < kick_steps[0]]
    end_of_kicks = kick_steps[-1] + 1 if kick_steps else 0
    # A new node that joins after the restarts has its own phase.
    joins = [number for number, step in enumerate(steps) if isinstance(step, AwaitVoter)]
    end_of_join = joins[-1] + 1 if joins and roll_steps and roll_steps[0] < joins[-1] else 0
    return [
        (PlanPhase.CHECK, first_change),
        (PlanPhase.KICK, 0 if rolls_before_kick else end_of_kicks),
        (PlanPhase.PREPARE, roll_steps[0] if roll_steps else 0),
        (PlanPhase.ROLL, rolls_before_kick[-1] + 1 if rolls_before_kick else 0),
        (PlanPhase.JOIN, min(end_of_join, end_of_kicks)),
        (PlanPhase.KICK, end_of_kicks),
        (PlanPhase.ROLL, roll_steps[-1] + 1 if roll_steps else 0),
        (PlanPhase.JOIN, end_of_join),
        (PlanPhase.CLEAN_UP, len(steps)),
    ]


def _find_roll_steps(steps: Sequence[Step]) -> list[int]:
    """Return the indexes of the steps that replace an ovn-central pod, start an unpaused rollout or wait for it."""
    indexes, is_paused, is_rolling = [], False, False
    for index, step in enumerate(steps):
        if step.phase is PlanPhase.ROLL:
            indexes.append(index)
        elif getattr(step, "workload", "") != CENTRAL:
            continue
        elif isinstance(step, PauseRollout | ResumeRollout):
            is_paused, is_rolling = isinstance(step, PauseRollout), False
        elif isinstance(step, SetEnv | RestartRollout) and not is_paused:
            indexes.append(index)
            is_rolling = True
        elif isinstance(step, RolloutStatus) and is_rolling:
            indexes.append(index)
    return indexes
