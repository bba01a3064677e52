"""Continue a user's reviewed plan. ``resume``, the gate, rehearsals and scenarios share this rule."""

from collections.abc import Callable
from dataclasses import replace

from harness.cluster import ClusterView
from harness.cluster.preflight import WARN, Check
from harness.cluster.procedure_names import ProcedureName
from harness.errors import OvnswapError
from harness.procedures.custom.own_steps import PendingSteps
from harness.procedures.plan import TAKEOVER, Plan, is_in_digest
from harness.procedures.planning.validation import applies_to_other_steps


class CannotContinue(Exception):
    """The rest of the reviewed plan cannot run. ``reason`` is empty if the run has no reviewed steps left."""

    def __init__(self, reason: str = "") -> None:
        super().__init__(reason)
        self.reason = reason


def continue_reviewed_plan(
    view: ClusterView,
    pending: PendingSteps,
    build_guarded_plan: Callable[[ClusterView], Plan],
    build_own_plan: Callable[[ClusterView], Plan],
) -> Plan:
    """Return the unfinished steps of the reviewed plan, with the current preflight checks.

    Raise :class:`CannotContinue` unless the cluster is healthy and as the last finished step left it, and
    ``build_own_plan`` still returns the reviewed plan for the state from before the change.
    """
    checkpoint = pending.checkpoint
    if checkpoint is None:
        raise CannotContinue
    if obstacle := checkpoint.find_obstacle(view):
        raise CannotContinue(obstacle)
    initial_view = checkpoint.initial.rebuild_view(view)
    if initial_view is None:
        raise CannotContinue("the Node of a former member was deleted")
    try:
        reviewed = build_own_plan(initial_view)
    except OvnswapError as error:
        raise CannotContinue(f"the reviewed plan cannot be generated again: {error.seen}") from None
    if reviewed.digest != checkpoint.digest or reviewed.refusals:
        raise CannotContinue(f"the procedure no longer returns the reviewed plan (digest {checkpoint.digest})")
    if pending.is_cleaned_up:
        checkpoint = checkpoint.repeat_commands(reviewed)
    remaining = checkpoint.select_remaining(reviewed)
    if not any(map(is_in_digest, remaining.steps)):
        raise CannotContinue
    reference = build_guarded_plan(replace(view, has_final_steps=True))
    return replace(remaining, checks=tuple(filter(applies_to_other_steps, reference.checks)))


def label_replacement(plan: Plan, reason: str = "") -> Plan:
    """Return ``plan`` under the name of its real procedure. ``reason`` says why it replaces a reviewed plan."""
    takeover = plan.takeover
    if takeover is None:
        note = f"this plan replaces the reviewed plan, because {reason}"
        return replace(plan, notes=(*plan.notes, note)) if reason else plan
    checks = plan.checks
    if reason:
        seen = f"the guarded procedure takes over from {plan.author}, because {reason}"
        warning = Check(TAKEOVER, WARN, seen, takeover.why, takeover.todo, evidence=takeover.evidence)
        checks = tuple(warning if check is takeover else check for check in checks)
    return replace(plan, procedure=ProcedureName.GUARDED, taken_over_from=plan.author, checks=checks)
