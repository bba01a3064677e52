"""Describe the failures and gaps that do not block a pull request, because they are inherited or approved."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from harness.gate.gaps import Gap
from harness.gate.result import FAULT_FREE_STAGES, FailureMode, GateResult
from harness.util.phrases import count_noun


def list_accepted_failures(result: GateResult) -> Iterator[tuple[str, Sequence[FailureMode]]]:
    """Yield the label and the failures of each group that is not empty."""
    for label, failures in (("inherited", result.inherited_failures), ("approved", result.approved_failures)):
        if failures:
            yield label, failures


def list_accepted_gaps(result: GateResult) -> Iterator[tuple[str, Sequence[Gap]]]:
    """Yield a heading, such as "2 untested parts approved", and the gaps of each group that is not empty."""
    for label, gaps in (("inherited", result.inherited_gaps), ("approved", result.approved_gaps)):
        if gaps:
            yield f"{count_noun(len(gaps), 'untested part')} {label}", gaps


def count_failed_runs(failures: Sequence[FailureMode]) -> str:
    return count_noun(sum(failure.count for failure in failures), "failed run")


def describe_accepted_failures(result: GateResult) -> str:
    """Return a phrase such as "3 failed runs inherited", or "" if nothing is inherited or approved."""
    phrases = [f"{count_failed_runs(failures)} {label}" for label, failures in list_accepted_failures(result)]
    return ", ".join([*phrases, *(heading for heading, _ in list_accepted_gaps(result))])


def count_fault_free_failures(result: GateResult) -> int:
    """Return the number of runs without a fault that fail the gate."""
    if not result.failures:
        return 0
    return sum(stage.failed_runs - stage.inherited_runs for stage in result.stages if stage.name in FAULT_FREE_STAGES)
