"""The interface through which a rehearsal executes the text of an exported plan instead of the plan's steps.

The implementation needs the lab's shell, so it is in :mod:`harness.runbooks.execution`.
"""

from __future__ import annotations

from typing import Protocol

from harness.executor import LabExecutor
from harness.runner.runner import ProgressCallback
from harness.runner.session import AttemptResult, ObservedExecutor


class ExportOperator(Protocol):
    """A simulated operator who follows one export on one lab."""

    @property
    def resume_command(self) -> str:
        """The command that continues the export after a stop, or "" if the operator must use ovnswap instead."""

    def attempt(self, session: ObservedExecutor, watch: ProgressCallback, pace: float) -> AttemptResult:
        """Execute the text from where the previous attempt stopped. ``pace`` is the pause between steps, in seconds."""


class Export(Protocol):
    """An exported script or runbook. It must be hashable and picklable, because it is part of a case."""

    @property
    def name(self) -> str:
        """The name of the file."""

    def create_operator(self, lab: LabExecutor) -> ExportOperator:
        """Return an operator for ``lab``, which is in its initial state."""
