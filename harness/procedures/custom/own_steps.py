"""Separate the author's own steps from those that change the members, and track which of them have not run yet.

The cluster's state does not show whether such a step has run. A pending step is only compared with the steps of a new
plan, and is never run. A pending command has no arguments, so a run record cannot supply a program.
"""

import json
import re
from collections import Counter
from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.run_record import RunRecord
from harness.errors import StepFailed
from harness.procedures import steps
from harness.procedures.custom.checkpoint import Checkpoint
from harness.procedures.plan import Plan, is_python_procedure
from harness.procedures.planning import lookup
from harness.procedures.steps import RunCommand, Sleep, Step, from_dict
from harness.procedures.steps.arguments import normalize_arguments
from harness.util.quoting import clean

_MEMBERSHIP_STEPS = (
    *(steps.AwaitInOrder, steps.AwaitNotReady, steps.AwaitPodOn, steps.AwaitVoter, steps.CheckStatus),
    *(steps.ConfirmAddresses, steps.ConfirmEnd, steps.ConfirmJoined, steps.ConfirmKicked),
    *(steps.SetMinReadySeconds, steps.PauseRollout, steps.ResumeRollout, steps.RolloutStatus, steps.RollNextPod),
    *(steps.KeepPodForLast, steps.KeepTogether, steps.Scale, steps.ScaleIn, steps.MakeRoom, steps.Label, steps.Unlabel),
    *(steps.Kick, steps.Remove, steps.ClearFiles, steps.SetEnv, steps.AwaitClients, steps.RestartOutdated),
    *(steps.CheckDirectory, steps.RemoveDirectory, steps.ListPods, steps.ShowStatus),
)
"""The steps whose work the guarded procedure does too, if they concern ovn-central or its addresses."""
_CLIENT_STEPS = (steps.SetEnv, steps.AwaitClients, steps.RestartOutdated, steps.RolloutStatus)
"""The membership steps that can also concern a client."""
RETIREMENT_STEPS = (
    *(steps.Drain, steps.DrainNode, steps.DeleteNode),
    *(steps.ForgetNode, steps.RemoveChassis, steps.StopMachine),
)
"""The steps that retire a node. They are safe for the old node once it is no longer a member."""

_NO_PROGRAM = ("false",)
_MAX_NAMED_STEPS = 10


def is_membership_step(step: Step, view: ClusterView) -> bool:
    """Return whether the guarded procedure does the work of ``step`` too."""
    clients = lookup.find_clients(view)
    if isinstance(step, steps.MoveMonitor):
        return True
    if isinstance(step, steps.DeletePods):
        return any(client.app == step.app for client in clients)
    workloads = [CENTRAL]
    if isinstance(step, _CLIENT_STEPS):
        workloads += [client.name for client in clients]
    return (
        isinstance(step, _MEMBERSHIP_STEPS)
        and getattr(step, "workload", CENTRAL) in workloads
        and getattr(step, "variable", "NODE_IPS") in ("NODE_IPS", "OVN_DB_IPS")
        and getattr(step, "key", view.label[0]) == view.label[0]
    )


def find_end_of_change(plan: Plan, view: ClusterView) -> int:
    """Return the index after the last membership step that changes the cluster."""
    numbered = enumerate(plan.steps, 1)
    return max(
        (number for number, step in numbered if not step.read_only and is_membership_step(step, view)), default=0
    )


def find_own_steps(plan: Plan, view: ClusterView) -> dict[int, Step]:
    """Return the author's steps that must run even if the guarded procedure changes the members, by index.

    Before the end of the change, a step that can stop a member does not count, because it is only safe in its author's
    order. Neither do the pauses and backups of that order.
    """
    end = find_end_of_change(plan, view)
    return {
        index: step
        for index, step in enumerate(plan.steps)
        if isinstance(step, Step)  # A mutant wraps a step.
        and not is_membership_step(step, view)
        and (index >= end or is_independent(step, plan))
    }


def is_independent(step: Step, plan: Plan) -> bool:
    """Return whether ``step``, which is not a membership step, is safe in any order of the membership steps."""
    if isinstance(step, RETIREMENT_STEPS):
        return plan.old is not None and step.node == plan.old.node
    if isinstance(step, steps.RunCommand | steps.Cordon | steps.Label | steps.Unlabel):
        return True
    return getattr(step, "workload", getattr(step, "app", CENTRAL)) != CENTRAL


def list_commands(plan: Plan) -> list[steps.RunCommand]:
    return [step for step in plan.steps if isinstance(step, steps.RunCommand)]


def is_users_plan(plan: Plan) -> bool:
    """Return whether a user wrote ``plan``, or has added steps to a built-in one."""
    return is_python_procedure(plan.author) or any(step.origin or isinstance(step, RunCommand) for step in plan.steps)


class StepsNotRun(StepFailed):
    """The run has ended, but some of the author's steps were not in its plan."""


@dataclass(frozen=True, slots=True)
class PendingSteps:
    """The own steps that an unfinished run has left.

    ``is_known`` is false if the run did not record them, like an exported script.
    ``is_cleaned_up`` means that an abort has run the cleanup steps, so the finished steps must run again.
    ``checkpoint`` is None if the run did not follow a reviewed plan, or did not record its progress in it.
    """

    steps: tuple[Step, ...] = ()
    is_known: bool = True
    is_cleaned_up: bool = False
    checkpoint: Checkpoint | None = None

    @classmethod
    def from_record(cls, record: RunRecord) -> PendingSteps:
        return cls(
            tuple(map(_parse_step, record.pending_steps)),
            is_known=bool(record.steps_from),
            is_cleaned_up=record.is_cleaned_up,
            checkpoint=Checkpoint.parse(record.checkpoint) if record.steps_from else None,
        )

    def serialize(self) -> tuple[str, ...]:
        return tuple(map(_serialize_step, self.steps))

    def describe(self) -> str:
        titles = [clean(step.title) for step in self.steps[:_MAX_NAMED_STEPS]]
        if len(self.steps) > len(titles):
            titles.append(f"and {len(self.steps) - len(titles)} more")
        return "; ".join(titles)

    def select_cleanup(self) -> PendingSteps:
        return replace(self, steps=tuple(step for step in self.steps if isinstance(step, RunCommand) and step.cleanup))

    def match(self, plan: Plan, view: ClusterView, old_name: str = "") -> tuple[int, tuple[Step, ...]]:
        """Return the index of the first pending step in ``plan``, and the pending steps that the plan lacks.

        ``old_name`` is the old node's name, if ``plan`` knows only its address.
        """
        unmatched = Counter(_identify(step, plan, old_name) for step in self.steps)
        first = len(plan.steps)
        for index, step in reversed(find_own_steps(plan, view).items()):
            if unmatched[key := _identify(step, plan, old_name)]:
                unmatched[key] -= 1
                first = index
        missing = []
        for step in self.steps:
            if unmatched[key := _identify(step, plan, old_name)]:
                unmatched[key] -= 1
                missing.append(step)
        return first, tuple(missing)

    def has_work(self, view: ClusterView) -> bool:
        """Return whether any of the steps would still have an effect."""
        for step in self.steps:
            is_node_deleted = hasattr(step, "node") and view.node(step.node) is None
            if not (is_node_deleted or isinstance(step, Sleep) or step.satisfied(view)):
                return True
        return False


class StepTracker:
    """The pending steps of one run of ``plan``, including the ``earlier`` ones that the plan lacks."""

    def __init__(self, plan: Plan, view: ClusterView, earlier: PendingSteps | None) -> None:
        self._plan = plan
        self._own = find_own_steps(plan, view)
        self._missing = earlier.match(plan, view)[1] if earlier is not None else ()
        self._checkpoint = _select_checkpoint(plan, view, earlier)
        self._indexes = self._checkpoint.list_indexes(plan) if self._checkpoint is not None else {}

    @property
    def pending(self) -> PendingSteps:
        return PendingSteps((*self._missing, *self._own.values()), checkpoint=self._checkpoint)

    def record_event(self, kind: str, number: int, view: ClusterView | None) -> None:
        """Record a progress event of step ``number``. ``view`` is the last view that the runner has polled."""
        is_finished = kind in ("done", "skipped")
        if is_finished:
            self._own.pop(number - 1, None)
        if self._checkpoint is None:
            return
        if is_finished and view is None:
            self._checkpoint = None
        elif is_finished and view is not None and number in self._indexes:
            self._checkpoint = self._checkpoint.advance(self._indexes[number], view)
        elif kind == "failed" and not isinstance(self._plan.steps[number - 1], RunCommand):
            # The step would probably fail again. The cause of a failed command is outside the cluster.
            self._checkpoint = replace(self._checkpoint, has_failed=True)

    def check_end(self, view: ClusterView) -> StepsNotRun | None:
        """Return the error for a plan that has run to its end, if steps of an earlier plan are still pending."""
        if not self.pending.has_work(view):
            return None
        takeover = self._plan.takeover
        return StepsNotRun(
            f"the members are final, but these steps were not run: {self.pending.describe()}",
            why=takeover.why if takeover is not None and takeover.evidence else "the resumed plan does not have them",
            todo="make the procedure return these steps in every state of the change, with the same titles and values",
        )


def _select_checkpoint(plan: Plan, view: ClusterView, earlier: PendingSteps | None) -> Checkpoint | None:
    """Return the checkpoint with which a run of ``plan`` starts, or None if it does not run a user's reviewed plan."""
    if plan.reviewed is not None and earlier is not None and earlier.checkpoint is not None:
        return earlier.checkpoint.repeat_commands(plan.reviewed) if earlier.is_cleaned_up else earlier.checkpoint
    if earlier is None and is_users_plan(plan) and plan.takeover is None and not plan.refusals:
        return Checkpoint.start(plan, view)
    return None


def _identify(step: Step, plan: Plan, old_name: str) -> str:
    """Return a key for ``step`` that stays the same if the old node's Node is deleted, and its address names it."""
    text = _serialize_step(step)
    if plan.old is None:
        return text
    return re.sub(rf"(?<![-.\w]){re.escape(old_name or plan.old.node)}(?![-\w])", plan.old.address, text)


def _serialize_step(step: Step) -> str:
    data = {"title": step.name, "cleanup": step.cleanup} if isinstance(step, RunCommand) else step.as_dict()
    return json.dumps(data, ensure_ascii=False, separators=(",", ":"))


def _parse_step(text: str) -> Step:
    """Parse an entry of a run record. An invalid entry stays pending, because it does not show that a step has run."""
    try:
        data = json.loads(text)
        if "title" in data:
            return RunCommand(data["title"], _NO_PROGRAM, cleanup=data["cleanup"])
        normalize_arguments(step := from_dict(data))
    except ValueError, TypeError, LookupError, AttributeError, RecursionError:
        return RunCommand("a step whose record is invalid", _NO_PROGRAM)
    return replace(step, arguments=_NO_PROGRAM) if isinstance(step, RunCommand) else step
