"""Find the edits that turn one list of steps into another, and select the lint rule that covers each edit."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, fields
from difflib import SequenceMatcher

from harness.cluster import CENTRAL
from harness.cluster.procedure_names import PlanVerb
from harness.procedures.steps import (
    AwaitInOrder,
    Label,
    RolloutStatus,
    Scale,
    ScaleIn,
    SetEnv,
    SetMinReadySeconds,
    Sleep,
    Step,
    Unlabel,
)
from harness.procedures.steps.projection import explain_swappable
from harness.runbooks.lint.base import MEMBERSHIP_VERBS, LintContext

MISSING, MOVED, NEW, CHANGED = "missing", "moved", "new", "changed"
FALLBACK_RULE = Step.changed
"""The rule that reports an edited step if no specific rule covers it, or if the plan does not change membership."""
_TARGET_FIELDS = ("database", "kind", "workload", "app", "variable", "node", "address", "key", "file", "number")
"""The fields that identify the object on which a step acts. All other fields are the step's arguments."""


@dataclass(frozen=True, slots=True)
class StepEdit:
    """A step that is missing, moved or new, or whose arguments were changed. All indexes start at 0.

    Attributes:
        original_index: The step's index in the original list, or None if the step is new.
        index: The step's index in the edited list. For a missing step, it is the index of the next original step, or
            the length of the list if there is none.
        has_effect: Whether the edit can change the behavior of the plan.
        crossed: For a moved step, the indexes in the edited list of the dependent steps that it passed.
        previous: For a changed step, its original version.
    """

    kind: str
    step: Step
    original_index: int | None
    index: int
    has_effect: bool
    crossed: tuple[int, ...] = ()
    previous: Step | None = None

    def describe_arguments(self) -> str:
        """Return the old and the new value of each changed argument, such as ``at_once: 1 -> 2``."""
        changes = _find_changed_arguments(self.previous or self.step, self.step)
        return "; ".join(
            f"{name}: {_format_value(old)} -> {_format_value(new)}" for name, (old, new) in changes.items()
        )

    def describe(self, original_name: str) -> str:
        """Return a message about the edit. ``original_name`` names the original list, such as "the baseline"."""
        if self.original_index is None:
            return f"this step is not in {original_name}: {self.step.title}"
        if self.kind == CHANGED:
            return f"this step differs from {original_name} ({self.describe_arguments()}): {self.step.title}"
        if self.kind == MISSING:
            return f"a step of {original_name} is missing here: {self.step.title}"
        return f"step {self.original_index + 1} of {original_name} was moved here: {self.step.title}"


def find_step_edits(original: Sequence[Step], edited: Sequence[Step]) -> Iterator[StepEdit]:
    """Yield the missing and moved steps in their original order, then the new steps, and then the changed steps.

    Steps of the same class that act on the same target are two versions of one step.
    """
    changes = list(_find_changed_steps(original, edited))
    previous = {change.index: change.previous for change in changes}
    yield from _find_order_edits(original, [previous.get(index) or step for index, step in enumerate(edited)])
    yield from changes


def _find_changed_steps(original: Sequence[Step], edited: Sequence[Step]) -> Iterator[StepEdit]:
    kept, moved = _match_steps(original, edited)
    positions = {**kept, **moved}
    unmatched = [index for index in range(len(edited)) if index not in positions.values()]
    for number, step in enumerate(original):
        if number in positions:
            continue
        index = next((index for index in unmatched if _identify_target(edited[index]) == _identify_target(step)), None)
        if index is not None:
            unmatched.remove(index)
            has_effect = not _is_harmless_change(step, edited[index])
            yield StepEdit(CHANGED, edited[index], number, index, has_effect, previous=step)


def _identify_target(step: Step) -> tuple[object, ...]:
    # A value of 0 restores minReadySeconds, so that step has another purpose than one that raises it.
    restores = isinstance(step, SetMinReadySeconds) and not step.seconds
    return type(step), restores, *(getattr(step, name, None) for name in _TARGET_FIELDS)


def _find_changed_arguments(old: Step, new: Step) -> dict[str, tuple[object, object]]:
    values = {
        field.name: (getattr(old, field.name), getattr(new, field.name)) for field in fields(old) if field.compare
    }
    return {name: (before, after) for name, (before, after) in values.items() if before != after}


def _format_value(value: object) -> str:
    return (",".join(map(str, value)) if isinstance(value, tuple) else str(value)) or "none"


def _is_harmless_change(old: Step, new: Step) -> bool:
    """Return whether the step only waits longer, or restarts the client pods in batches of another size."""
    if isinstance(old, Sleep | SetMinReadySeconds) and isinstance(new, Sleep | SetMinReadySeconds):
        return new.seconds > old.seconds
    return _find_changed_arguments(old, new).keys() == {"at_once"}


def _find_order_edits(original: Sequence[Step], edited: Sequence[Step]) -> Iterator[StepEdit]:
    kept, moved = _match_steps(original, edited)
    positions = {**kept, **moved}
    for number, step in enumerate(original):
        if number not in positions:
            index = min((positions[later] for later in positions if later > number), default=len(edited))
            is_already_set = isinstance(step, SetEnv) and step in original[:number]
            yield StepEdit(MISSING, step, number, index, has_effect=not is_already_set)
        elif number in moved:
            crossed = _find_crossed_steps(original, positions, number)
            yield StepEdit(MOVED, step, number, moved[number], has_effect=bool(crossed), crossed=crossed)
    for index, step in enumerate(edited):
        if index not in positions.values():
            neighbors = (*edited[max(index - 1, 0) : index], *edited[index + 1 : index + 2])
            yield StepEdit(NEW, step, None, index, has_effect=not step.read_only and step not in neighbors)


def _match_steps(original: Sequence[Step], edited: Sequence[Step]) -> tuple[dict[int, int], dict[int, int]]:
    """Map original indexes to edited ones, separately for the steps that kept their order and for the moved steps."""
    blocks = SequenceMatcher(None, edited, original, autojunk=False).get_matching_blocks()
    kept = {block.b + offset: block.a + offset for block in blocks for offset in range(block.size)}
    moved: dict[int, int] = {}
    for number, step in enumerate(original):
        taken = {*kept.values(), *moved.values()}
        free = [index for index, other in enumerate(edited) if other == step and index not in taken]
        if number not in kept and free:
            moved[number] = free[0]
    return kept, moved


def _find_crossed_steps(original: Sequence[Step], positions: dict[int, int], number: int) -> tuple[int, ...]:
    """Return the edited indexes of the steps that the original step ``number`` passed and is not independent of."""
    step, crossed = original[number], []
    for other_number, other_index in positions.items():
        other = original[other_number]
        if other == step or (other_number < number) == (other_index < positions[number]):
            continue
        # The plan's first step, a check, must not move past any change.
        if not explain_swappable(step, other) or (number == 0 and not other.read_only):
            crossed.append(other_index)
    return tuple(crossed)


def select_rule(edit: StepEdit, context: LintContext) -> str:
    """Return the ID of the rule that covers ``edit``."""
    kind, step = edit.kind, edit.step
    if context.book.verb not in MEMBERSHIP_VERBS:
        return FALLBACK_RULE
    if isinstance(step, AwaitInOrder) and edit.original_index == 0:
        return "UNSEEN"
    if isinstance(step, Label | Unlabel) and step.key != context.view.label[0]:
        return FALLBACK_RULE  # ovn-central does not select its nodes by this label.
    if isinstance(step, Label | Unlabel) and kind == NEW:
        return "LABEL-OTHER"
    if isinstance(step, Scale) and _is_scale_down(step, edit.index, context):
        return ScaleIn.changed
    if isinstance(step, SetEnv) and step.workload == CENTRAL:
        return "BRAKES"
    if isinstance(step, SetEnv) and (step.kind == "DaemonSet" or kind == MOVED):
        return "CLIENTS-UNAWAITED"
    ends_the_rollout = isinstance(step, RolloutStatus) and step.workload == CENTRAL
    if ends_the_rollout or (isinstance(step, SetMinReadySeconds) and not step.seconds):
        return "BRAKES-LEFT"
    if step.changed == Label.changed and context.book.verb == PlanVerb.REMOVE:
        return FALLBACK_RULE  # That rule is about the new node, and a removal has none.
    return step.changed


def _is_scale_down(step: Scale, index: int, context: LintContext) -> bool:
    """Return whether ``step`` lowers the replica count if it runs at the position ``index``."""
    earlier = [other for other in context.steps[:index] if isinstance(other, Scale) and other.workload == step.workload]
    replicas = earlier[-1].replicas if earlier else len(context.view.labelled())
    return step.replicas < replicas
