"""List the parts of a procedure that the gate cannot test, which are called gaps.

A gap makes the verdict inconclusive. Unlike a timeout, it belongs to the procedure, so running the gate again does not
help. A pull request can therefore inherit or approve a gap, as it can a failure.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.emulator.sandbox.unsupported import UnsupportedCommand
from harness.runbooks.lint import LintFinding
from harness.runbooks.lint.rules import NOT_REACHED, NOT_TRIED

if TYPE_CHECKING:
    from harness.gate.subject import Subject

_NOT_SUPPORTED = "not supported by the lab"


@dataclass(frozen=True, slots=True)
class Gap:
    """A part of a procedure that was not tested.

    Attributes:
        description: A description that includes the location.
        line: The line in ``file``, or 0 if it is unknown or the gap has no single line.
        unreached_command: The command that did not run, if only that command is untested. Any other gap also leaves
            the rest of the run unchecked.
    """

    description: str
    file: str = ""
    line: int = 0
    unreached_command: str = ""
    fix: str = ""


def describe_unsupported(command: UnsupportedCommand) -> str:
    """Return the description of ``command``, which states exactly once that the lab does not support it."""
    text = command.what.removesuffix(f": {_NOT_SUPPORTED}")
    return text if _NOT_SUPPORTED in text else f"{_NOT_SUPPORTED}: {text}"


def advise_without_stub(commands: Iterable[UnsupportedCommand]) -> str:
    """Return the next step for unsupported ``commands`` that a stub cannot replace."""
    if any(command.is_skipped_workload for command in commands):
        return "to test the pod's command, run it directly in a copy of the script, or with kubectl exec or ssh"
    return "remove these lines to get a verdict on the rest, or test them on a disposable cluster"


def list_command_gaps(findings: Sequence[LintFinding], refused: Iterable[UnsupportedCommand], file: str) -> list[Gap]:
    """Return the commands of the procedure ``file`` that were not simulated, and then those that did not run."""
    gaps = []
    for command in refused:
        if command.changes or command.decides:
            name = command.file or file
            location = f"{name}:{command.line or '?'}" if name else f"line {command.line or '?'}"
            gaps.append(Gap(f"the lab cannot run {location}: {command.what}", name, command.line))
    for finding in findings:
        if finding.rule == NOT_TRIED:
            description = f"{finding.file}:{finding.line} cannot be simulated: {finding.seen} ({finding.why})"
            gaps.append(Gap(description, finding.file, finding.line))
    for finding in findings:
        if finding.rule == NOT_REACHED:
            description = f"{finding.file}:{finding.line} did not run: {finding.seen}"
            gaps.append(Gap(description, finding.file, finding.line, unreached_command=finding.seen, fix=finding.fix))
    return gaps


def list_procedure_gaps(
    subject: Subject, *, unexecuted_export: str, is_idle: bool, not_run_reason: str
) -> Iterator[Gap]:
    """Yield the gaps that concern the whole procedure. The keyword arguments are fields of the gate's result."""
    if subject.verb == PlanVerb.RECOVER and subject.procedure != ProcedureName.SCRIPT:
        yield Gap("the gate cannot simulate a plan that rebuilds a database from a single copy")
    if unexecuted_export:
        yield Gap(f"only the steps were tested, as ovnswap apply runs them ({unexecuted_export})")
    if is_idle:
        yield Gap(
            "the program changes only a broken cluster, so no faults were injected; to inject some, run "
            f"ovnswap rehearse {subject.file} --as-is --initial-fault FAULT@NODE --runs N"
        )
    if not_run_reason:
        yield Gap("no fault-free run was completed, because the file was only analyzed")


def explain_gaps(gaps: Sequence[Gap]) -> str:
    """Describe the first of ``gaps``, or return "" if there is none. Commands that did not run are named together."""
    if not gaps:
        return ""
    if not gaps[0].unreached_command:
        return gaps[0].description
    locations = dict.fromkeys(f"{gap.file}:{gap.line}" for gap in gaps if gap.unreached_command)
    return f"commands that change the cluster did not run ({', '.join(locations)}); {gaps[0].fix}"
