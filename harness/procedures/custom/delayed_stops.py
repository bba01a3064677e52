"""Decide where a run stops if one of the author's own steps fails between two safe points.

A cluster that stays between two safe points can stall or lose data in an ordinary election. The run therefore continues
to the next safe point, as it does after Ctrl-C, so the failed step cannot prevent the steps before that point.
"""

from dataclasses import replace

from harness.cluster import ClusterView
from harness.cluster.procedure_names import MEMBERSHIP_VERBS
from harness.procedures.custom.own_steps import RETIREMENT_STEPS, find_own_steps, is_independent, is_users_plan
from harness.procedures.plan import Plan, is_run_as_written
from harness.procedures.steps import Backup


def find_delayed_stops(plan: Plan, view: ClusterView) -> dict[int, int]:
    """Map the position of each own step between two safe points to the position after which its failure stops the run.

    Positions count from 1, and ``view`` is the state before the first step. A step that precedes every change of the
    members is not included, because its failure leaves the cluster as it was.
    """
    if plan.verb not in MEMBERSHIP_VERBS or is_run_as_written(plan.procedure) or not is_users_plan(plan):
        return {}
    optional = _find_optional_steps(plan, view)
    has_changed = _has_finished_change(plan, view)
    is_safe = plan.find_safe_points(view)[0]
    waiting: list[int] = []
    stops: dict[int, int] = {}
    for position, row in enumerate(plan.forecast(view), start=1):
        if position in optional:
            if has_changed and not is_safe:
                waiting.append(position)
            continue
        has_changed = has_changed or not row.step.read_only
        is_safe = row.is_safe_point and min(row.after.values()) >= 0
        if is_safe:
            stops |= dict.fromkeys(waiting, position)
            waiting.clear()
    return stops


def _find_optional_steps(plan: Plan, view: ClusterView) -> set[int]:
    """Return the positions of the steps that the change of the members does not depend on."""
    own = find_own_steps(plan, view)
    positions = set()
    for index, step in enumerate(plan.steps):
        leaves_members_alone = index in own and is_independent(step, plan) and not isinstance(step, RETIREMENT_STEPS)
        if leaves_members_alone or isinstance(step, Backup):
            positions.add(index + 1)
    return positions


def _has_finished_change(plan: Plan, view: ClusterView) -> bool:
    """Return whether ``plan`` is the rest of a reviewed plan whose finished steps have changed the cluster."""
    if plan.reviewed is None:
        return False
    omitted = {*plan.step_numbers, *_find_optional_steps(plan.reviewed, view)}
    return any(number not in omitted and not step.read_only for number, step in enumerate(plan.reviewed.steps, start=1))


def add_delayed_stop_notes(plan: Plan, view: ClusterView) -> Plan:
    """Return ``plan`` with a note for each own step whose failure does not stop the run immediately."""
    notes = []
    for position, stop in find_delayed_stops(plan, view).items():
        failed, last = (f"step {plan.to_step_number(n)} ({plan.steps[n - 1].title})" for n in (position, stop))
        notes.append(
            f"{failed} cannot veto the next steps, because it is not at a safe point. If it fails, ovnswap continues "
            f"without your commands, and stops after {last}. With an exported script or runbook, continue yourself"
        )
    new_notes = [note for note in notes if note not in plan.notes]  # A saved plan already has them.
    return replace(plan, notes=(*plan.notes, *new_notes)) if new_notes else plan
