"""Record how far a run has changed the cluster, so that its record shows whether a killed run must be resumed."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from harness.cluster.reversible import MEMBERSHIP_VERBS
from harness.cluster.run_record import KICKED, NO_EFFECT, PREPARED, STARTED
from harness.executor import LabExecutor
from harness.procedures.plan import Plan
from harness.procedures.steps import ClearFiles, Remove, RunCommand
from harness.runner import Progress
from harness.runner.executor_wrapper import ExecutorCall, ExecutorWrapper

T = TypeVar("T")


class EffectRecorder(ExecutorWrapper):
    """An executor that calls ``save`` with the run's new effect before its first change, and after the old node's kick.

    Before the first change, ``save`` must store the effect durably, or raise an error, which prevents the change.
    """

    def __init__(self, inner: LabExecutor, plan: Plan, effect: str, save: Callable[[str], None]) -> None:
        super().__init__(inner)
        self._plan = plan
        self._effect = effect
        self._save = save
        self._is_preparing_new_node = False

    def perform(self, action: ExecutorCall[T]) -> T:
        if not self._is_preparing_new_node:
            self._record_start()
        elif self._effect == NO_EFFECT:
            self._record(PREPARED)
        return super().perform(action)

    def watch(self, progress: Progress) -> None:
        """Record the effects that the calls of the executor do not show."""
        step, old = progress.step, self._plan.old
        # Renaming leftover files on a node that is not a member leaves nothing to finish or to roll back.
        self._is_preparing_new_node = isinstance(step, ClearFiles) and self._plan.verb in MEMBERSHIP_VERBS
        if progress.kind == "started" and isinstance(step, RunCommand):
            self._record_start()
        is_old_node_kicked = isinstance(step, Remove) and old is not None and step.address == old.address
        if progress.kind == "done" and is_old_node_kicked and self._effect != KICKED:
            self._record(KICKED)

    def _record_start(self) -> None:
        if self._effect in (NO_EFFECT, PREPARED):
            self._record(STARTED)

    def _record(self, effect: str) -> None:
        self._save(effect)
        self._effect = effect
