"""Report the commands that a lab skipped in the run of a script, and that leave the run without a result."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from harness.emulator.sandbox.unsupported import UnsupportedCommand
from harness.errors import BadInput, ExitCode
from harness.gate.gaps import advise_without_stub, describe_unsupported, explain_gaps, list_command_gaps
from harness.runbooks.execution.script_run import ScriptRun
from harness.runbooks.stub_rules import suggest_stubs
from harness.util.quoting import clean


class OnlySkippedChanges(BadInput):
    """A program changed nothing in the lab, but it ran a command that the lab skipped and that may be a change."""

    exit_code = ExitCode.INCONCLUSIVE

    def __init__(self, path: Path, run: ScriptRun) -> None:
        super().__init__(
            f"{path} made no changes to the lab's cluster",
            why=explain_gaps(list_command_gaps((), run.refused, str(path))),
            todo=suggest_stubs(run.missing_programs) or "test this command on a disposable cluster",
        )
        self.run = run


def has_only_skipped_changes(run: ScriptRun) -> bool:
    return not run.changes and any(command.changes for command in run.refused)


def format_skipped_commands(name: str, commands: Iterable[UnsupportedCommand]) -> list[str]:
    """Return one line with the location of each of the ``commands`` of the script ``name``, without repetitions."""
    lines = (
        clean(f"SKIPPED: {command.file or name}:{command.line or '?'}: {describe_unsupported(command)}")
        for command in commands
    )
    return list(dict.fromkeys(lines))


def advise_on_skipped_commands(runs: Iterable[ScriptRun]) -> str:
    """Return the next step that can give ``runs`` a result, or "" if no skipped command affects them."""
    affected = [run for run in runs if run.skipped_commands]
    if not affected:
        return ""
    advice = suggest_stubs(call for run in affected for call in run.missing_programs)
    return advice or advise_without_stub(command for run in affected for command in run.skipped_commands)
