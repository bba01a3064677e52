"""The result of gating the procedures of a directory, and the rules for its overall verdict."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from harness.errors import ExitCode, OvnswapError
from harness.gate.result import FAILED, INCONCLUSIVE, PASSED, GateResult


@dataclass(frozen=True, slots=True)
class DirectoryResult:
    """The gate's result for all procedures of a directory, or for those that a pull request has changed.

    Attributes:
        directory: The directory as the user named it.
        merge_base: The abbreviated ID of the commit that the procedures were compared with, or None.
        results: The result of each procedure that has a verdict.
        errors: The error for each file or procedure that could not be evaluated, by its name.
        is_interrupted: Whether the user stopped the gate, so that procedures may be missing.
    """

    directory: str
    merge_base: str | None
    results: Sequence[GateResult]
    errors: Mapping[str, OvnswapError]
    is_interrupted: bool = False

    @property
    def verdict(self) -> str:
        """The overall verdict. It is a pass only if every procedure was evaluated and has passed."""
        verdicts = {result.verdict for result in self.results}
        if FAILED in verdicts:
            return FAILED
        if INCONCLUSIVE in verdicts or self.errors or self.is_interrupted:
            return INCONCLUSIVE
        return PASSED

    @property
    def exit_code(self) -> ExitCode:
        if self.is_interrupted:
            return ExitCode.INTERRUPTED
        if self.verdict == FAILED:
            return ExitCode.FAILED
        if any(error.exit_code is not ExitCode.INCONCLUSIVE for error in self.errors.values()):
            return ExitCode.USAGE
        return ExitCode.OK if self.verdict == PASSED else ExitCode.INCONCLUSIVE
