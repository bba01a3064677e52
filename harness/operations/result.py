"""The result of applying, resuming or aborting a change."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from harness.cluster.preflight import REFUSED, Check
from harness.errors import ExitCode
from harness.report.run_outcome import RunOutcome


class ResultKind(StrEnum):
    """The ways in which an operation can return."""

    PLAN_RAN = "plan-ran"
    """A plan was passed to the runner. Its outcome shows whether it finished, stopped, failed or was refused."""
    DRY_RUN = "dry-run"
    NOTHING_TO_DO = "nothing-to-do"
    """The recorded run had no work left, and is now recorded as done."""
    SAFE_POINT = "safe-point"
    """An abort left the change incomplete, but in a state in which the cluster can safely stay."""
    STOP_REQUESTED = "stop-requested"
    """Another run holds the lock and was asked to stop. It may still be running."""


@dataclass(frozen=True, slots=True)
class ChangeResult:
    """The result of an operation. Check :attr:`exit_code`, because a plan that fails does not raise an exception."""

    kind: ResultKind
    outcome: RunOutcome | None = None
    """The steps, error, end state and journal of the last plan that ran, if any."""
    checks: tuple[Check, ...] = ()
    """The checks of a dry run."""

    @property
    def exit_code(self) -> ExitCode:
        """The exit code of the corresponding command."""
        if self.kind is ResultKind.PLAN_RAN and self.outcome is not None:
            return self.outcome.exit_code
        return ExitCode.REFUSED if any(check.verdict == REFUSED for check in self.checks) else ExitCode.OK
