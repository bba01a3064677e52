"""Check a fix against the run, so that it does not advise a precaution that the procedure already takes."""

from collections.abc import Sequence

from harness.cluster import CENTRAL
from harness.cluster.runs.quorum import QuorumSample
from harness.invariants import OperatorAction
from harness.invariants.actions import kicked_host
from harness.procedures.steps import MakeRoom, RollNextPod, ScaleIn, Step
from harness.runner.explain import remedies
from harness.runner.explain.remedies import Remedy
from harness.runner.explain.trace import Change, Stall

HANDOVER_SECONDS = 30.0
"""The seconds before a change within which a leadership transfer counts as a preparation for that change."""


class Precautions:
    """The precautions that the ``changes`` of one run show. ``samples`` are the run's changes of quorum."""

    def __init__(self, changes: Sequence[Change], samples: Sequence[QuorumSample]) -> None:
        self._changes = changes
        self._samples = samples

    def revise(self, remedy: Remedy | None, change: Change | None) -> Remedy | None:
        """Return the part of ``remedy`` that the procedure did not follow when ``change`` stopped a member, if any."""
        if change is None:
            return remedy
        if remedy == remedies.ROLL_ONE_POD:
            return self._revise_for_rollout(change)
        if remedy == remedies.SCALE_IN:
            return self._revise_for_scale_down(change)
        if remedy in (remedies.DELETE_ONE_POD, remedies.KICK_WHILE_DOWN):
            is_followed = _is_made_by(change, RollNextPod) or self._were_others_running(change.action)
            return None if is_followed else remedy
        return remedy

    def select_stall_remedy(self, stall: Stall, change: Change | None) -> Remedy:
        """Return the fix for a stall without a quorum loss. ``change`` started the stall, if that is known."""
        if change is None or _is_made_by(change, RollNextPod, MakeRoom):  # These steps transfer leadership.
            return remedies.RAISE_STALL_LIMIT
        for other in self._changes:
            is_transfer = other.action.what == "move_leadership" and other.action.database is stall.database
            if is_transfer and change.action.at - HANDOVER_SECONDS <= other.action.at <= change.action.at:
                return remedies.RAISE_STALL_LIMIT
        return remedies.SHORTEN_STALL

    def is_early_scale_down(self, change: Change | None) -> bool:
        """Return whether ``change`` scaled ovn-central after a kick, while the kicked member's pod was still Ready."""
        if change is None or change.action.what != "scale" or _is_made_by(change, ScaleIn, MakeRoom):
            return False
        kicks = [other.action for other in self._changes if other.action.what == "kick"]
        kicked = {kicked_host(kick) for kick in kicks if kick.at <= change.action.at}
        return any(pod.active and pod.ready and pod.address in kicked for pod in change.action.view.pods_of(CENTRAL))

    def _revise_for_rollout(self, change: Change) -> Remedy | None:
        action = change.action
        if action.what != "resume":
            central = action.view.workload(CENTRAL)
            return None if central is not None and central.paused else remedies.ROLL_ONE_POD
        # The rollout was paused. A procedure that pauses it again replaces the pods one at a time.
        pauses_again = any(other.action.what == "pause" and other.action.at > action.at for other in self._changes)
        if _is_made_by(change, RollNextPod) or (pauses_again and self._were_others_running(action)):
            return None
        return remedies.RESUME_FOR_ONE_POD

    def _revise_for_scale_down(self, change: Change) -> Remedy | None:
        if _is_made_by(change, ScaleIn, MakeRoom):
            return None
        return remedies.AWAIT_KICKED_POD if self.is_early_scale_down(change) else remedies.SCALE_IN

    def _were_others_running(self, action: OperatorAction) -> bool:
        """Return whether every member that ``action`` does not stop had running servers and a pod that was to stay."""
        pods = action.view.pods_of(CENTRAL)
        stopped = {pod.address for pod in pods if pod.name == action.arguments[0]}
        if action.what == "kick":
            stopped = {kicked_host(action)}
        # The servers of a deleted pod keep running for a moment.
        staying = {pod.address for pod in pods if pod.active}
        latest = {sample.database: sample for sample in self._samples if sample.at <= action.at}
        return all(set(sample.members) - stopped <= (sample.running & staying) for sample in latest.values())


def _is_made_by(change: Change, *classes: type[Step]) -> bool:
    return change.step is not None and isinstance(change.step.step, classes)
