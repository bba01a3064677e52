"""Check that each step acts only while its precondition holds (C1) and is reported done only when complete (C2).

The runner performs the same checks. This module repeats them against the cluster's actual state, which detects skipped
checks, shortened waits and stale views. Conditions that a step itself omits are caught by the checks at the end of the
run and by the step's tests.
"""

from harness.cluster import ClusterView
from harness.procedures.steps import Step

PRECONDITION_ID, COMPLETION_ID = "C1", "C2"
"""The IDs under which reports show a step that acted too early (C1) or was reported done too early (C2)."""


class StepContracts:
    """A monitor that checks each step's precondition and completion against the cluster's actual state.

    ``violations`` lists each violation once, as ``C1: ...`` (acted too early) or ``C2: ...`` (reported done too early).
    ``sent`` lists the changes that the steps made, in order and without timestamps.
    """

    def __init__(self) -> None:
        self.violations: list[str] = []
        self.sent: list[str] = []
        self._step: Step | None = None

    def start_step(self, step: Step) -> None:
        self._step = getattr(step, "plain", step)

    def check_precondition(self, view: ClusterView) -> None:
        """Check the current step's precondition. Call this before the step's first change."""
        if self._step is not None and (problem := self._step.blocked(view)) is not None:
            self._report(
                f"{PRECONDITION_ID}: step '{self._step.title}' ran although its precondition failed: {problem.seen}"
            )

    def check_completion(self, view: ClusterView) -> None:
        if self._step is not None and (waiting := self._step.pending(view)) is not None:
            self._report(f"{COMPLETION_ID}: step '{self._step.title}' was reported done too early: {waiting}")

    def _report(self, message: str) -> None:
        if message not in self.violations:
            self.violations.append(message)
