"""Decide which gaps a pull request inherits: those that its base has too, if the untested code is unchanged."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

from harness.gate.baselines.read_files import find_shared_change, has_same_code
from harness.gate.result import GateResult
from harness.gate.settings import PullRequest
from harness.gate.subject import Subject
from harness.runbooks.formats.program_files import is_program


def inherit_gaps(result: GateResult, baseline: Subject, pull_request: PullRequest) -> GateResult:
    """Return ``result`` with the gaps that it inherits from ``baseline``."""
    if not result.gaps:
        return result
    if pull_request.base_directory and find_shared_change(baseline, pull_request.base_directory):
        return result  # The base reads the new code, so it would seem to have every new gap.
    if _is_unchanged(result.subject, baseline):
        return replace(result, inherited_gaps=result.gaps)
    # After a command that was not simulated, the checks would miss a new bug. Only unreached commands remain.
    unmatched, inherited = Counter(result.base_unreached_commands), []
    for gap in result.gaps:
        if gap.unreached_command and unmatched[gap.unreached_command]:
            unmatched[gap.unreached_command] -= 1
            inherited.append(gap)
    return replace(result, inherited_gaps=tuple(inherited))


def _is_unchanged(subject: Subject, baseline: Subject) -> bool:
    if baseline.cluster_change is not None:
        return False
    if (subject.arguments, subject.stubs, subject.new_nodes) != (
        baseline.arguments,
        baseline.stubs,
        baseline.new_nodes,
    ):
        return False
    if subject.file and not is_program(subject.file):
        # In a document, a line that starts with "#" may be a command after a root prompt.
        return subject.data.splitlines() == baseline.data.splitlines()
    return has_same_code(subject, baseline)
