"""Combine the guarded procedure's membership steps with the remaining steps of a user's procedure."""

from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import replace

from harness.cluster import ClusterView, NodeFiles
from harness.cluster.database_copy import FileInspector
from harness.cluster.preflight import WARN, Check
from harness.errors import NothingToDo, OvnswapError, Refused
from harness.procedures import steps
from harness.procedures.custom.own_steps import (
    RETIREMENT_STEPS,
    PendingSteps,
    find_end_of_change,
    find_own_steps,
    is_membership_step,
)
from harness.procedures.custom.python_procedure import ProcedureError
from harness.procedures.plan import TAKEOVER, Plan
from harness.procedures.steps import Step

_WAITS = (steps.AwaitClients, steps.RolloutStatus, steps.AwaitInOrder)
"""The membership steps that an author can also use to wait for a final step."""


def take_over(plan: Plan, build_own_plan: Callable[[], Plan], view: ClusterView, reason: str) -> Plan:
    """Return the guarded ``plan`` with the procedure's own checks and steps, and a warning about the takeover."""
    seen = f"the guarded procedure takes over from your procedure, because {reason}"
    try:
        own_plan = build_own_plan()
    except Exception as error:
        if isinstance(error, OvnswapError) and not isinstance(error, NothingToDo | ProcedureError):
            raise  # The procedure has declined the request on purpose.
        cause = error.seen if isinstance(error, ProcedureError) else f"the function raised {type(error).__name__}"
        unknown = f"all other steps, which are unknown because {cause} in this state"
        return replace(plan, checks=(*plan.checks, _build_warning(seen, (unknown,))))
    if own_plan.takeover is not None:
        return replace(own_plan, old=plan.old)
    own_plan = replace(own_plan, steps=tuple(own_plan.steps))
    own_checks = (check for check in own_plan.checks if check not in plan.checks)
    checks = (*plan.checks, *own_checks, _build_warning(seen, _list_skipped_steps(plan, own_plan, view)))
    return replace(plan, steps=_merge_steps(plan.steps, own_plan, view), checks=checks)


def _merge_steps(guarded: Sequence[Step], own_plan: Plan, view: ClusterView) -> tuple[Step, ...]:
    """Insert each own step after the guarded steps that correspond to the changes which precede it in ``own_plan``."""
    own, end = find_own_steps(own_plan, view), find_end_of_change(own_plan, view)
    inserted: dict[int, list[Step]] = defaultdict(list)
    position, has_final_step = 0, False
    for index, step in enumerate(own_plan.steps):
        if index in own:
            has_final_step = index >= end
            is_last = has_final_step or isinstance(step, RETIREMENT_STEPS)
            inserted[len(guarded) if is_last else position].append(step)
        elif has_final_step and isinstance(step, _WAITS):
            inserted[len(guarded)].append(step)
        elif not step.read_only or isinstance(step, steps.Backup):
            position = max(position, _find_position_after(step, guarded))
    merged: list[Step] = []
    replicas: dict[str, int] = {}
    for index, step in enumerate(guarded):
        merged += inserted[index]
        replicas |= {scale.workload: scale.replicas for scale in inserted[index] if isinstance(scale, steps.Scale)}
        # A client that the author has scaled to 0 has no pods to wait for.
        if not (isinstance(step, steps.AwaitClients) and replicas.get(step.workload) == 0):
            merged.append(step)
    return (*merged, *inserted[len(guarded)])


def _find_position_after(change: Step, guarded: Sequence[Step]) -> int:
    """Return the index at which the guarded plan has made ``change`` and waited for it, or 0 if it has no such step."""
    similar = [index for index, step in enumerate(guarded) if _classify(step) == _classify(change)]
    if not similar:
        return 0
    position = 1 + (guarded.index(change) if change in guarded else similar[-1])
    while position < len(guarded) and guarded[position].read_only:
        position += 1
    return position


def _classify(step: Step) -> tuple[object, ...]:
    kind = steps.Remove if isinstance(step, steps.Kick) else type(step)
    return kind, *(getattr(step, name, None) for name in ("workload", "node", "database"))


def _list_skipped_steps(plan: Plan, own_plan: Plan, view: ClusterView) -> tuple[str, ...]:
    own, unmatched, skipped = find_own_steps(own_plan, view), list(plan.steps), []
    for index, step in enumerate(own_plan.steps):
        if step in unmatched:
            unmatched.remove(step)
        elif not (index in own or is_membership_step(step, view) or step.satisfied(view)):
            skipped.append(f"{type(step).__name__} at {step.origin}" if step.origin else step.title)
    return tuple(skipped)


def _build_warning(seen: str, skipped: tuple[str, ...]) -> Check:
    if not skipped:
        return Check(TAKEOVER, WARN, seen, "it uses its own order for the membership steps, and skips no other step")
    why = f"it uses its own order for the membership steps, and skips: {'; '.join(skipped)}"
    return Check(TAKEOVER, WARN, seen, why, "check whether you still need these steps", evidence=skipped)


def drop_finished_steps(plan: Plan, view: ClusterView, pending: PendingSteps) -> Plan:
    """Return ``plan`` without the own steps that an earlier run has finished.

    Without a takeover, only commands are dropped. The procedure's other steps may rely on being checked again.
    """
    if not pending.is_known or pending.is_cleaned_up:
        return plan
    first, _ = pending.match(plan, view)
    finished = {
        index
        for index, step in find_own_steps(plan, view).items()
        if index < first and (plan.takeover is not None or isinstance(step, steps.RunCommand))
    }
    return replace(plan, steps=tuple(step for index, step in enumerate(plan.steps) if index not in finished))


def plan_final_steps(
    view: ClusterView,
    pending: PendingSteps,
    build_guarded_plan: Callable[[ClusterView], Plan],
    build_own_plan: Callable[[ClusterView], Plan],
    read_files: FileInspector,
) -> Plan | None:
    """Return the plan for an unfinished run whose members are already final, or None if no work is left.

    The author's membership steps are not used, because they were not written for this state.
    """
    view = replace(view, has_final_steps=True)
    plan = guarded = build_guarded_plan(view)
    if pending.steps or not pending.is_known:
        plan = take_over(guarded, lambda: build_own_plan(view), view, "the members are already final")
    if plan.refusals and not guarded.refusals:
        refusal = plan.refusals[0]
        raise Refused(f"{refusal.id}: {refusal.seen}", why=refusal.why, todo=refusal.todo)
    if not pending.is_known:
        end = find_end_of_change(plan, view)
        pending = PendingSteps(tuple(step for index, step in find_own_steps(plan, view).items() if index >= end))
    clearing = (step for step in guarded.steps if isinstance(step, steps.ClearFiles))
    if pending.steps or not all(
        step.idle(view, lambda node: read_files(node) or NodeFiles(node, None)) for step in clearing
    ):
        return drop_finished_steps(plan, view, pending)
    return None
