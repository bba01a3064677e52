"""The result of running a script or a controller, and the verdict for each exit code."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from harness.errors import ExitCode

VERDICTS = {
    ExitCode.OK: "passed",
    ExitCode.INCONCLUSIVE: "inconclusive",
    ExitCode.FAILED: "failed",
    ExitCode.INTERRUPTED: "interrupted",
}
"""The verdict for each exit code, in order of increasing precedence."""


@dataclass(frozen=True, slots=True)
class ControllerReport:
    """The result of testing a controller: its exit code, and the report as text ``lines`` and as JSON ``data``."""

    name: str
    code: ExitCode
    lines: tuple[str, ...]
    data: Mapping[str, object]
    logs: Mapping[Path, str] = field(default_factory=dict)
    """The controller's output in each failed run, by the path that the report names. The caller writes these files."""


def overall_exit_code(codes: Iterable[ExitCode]) -> ExitCode:
    """Return the exit code that takes precedence among ``codes``."""
    return max(codes, key=list(VERDICTS).index)
