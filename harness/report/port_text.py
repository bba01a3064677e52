"""Format the result of a run's check for outdated ports."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from harness.cluster.recording import RecordedStep
from harness.procedures.plan import Plan
from harness.procedures.steps.ports import RemoveOutdatedPorts
from harness.runner.runner import StepOutcome
from harness.util.quoting import clean


def format_port_lines(plan: Plan, results: Sequence[RecordedStep | StepOutcome]) -> Iterator[str]:
    """Yield the lines for the summary of a run. There are none if the run did not complete the check."""
    for step, result in zip(plan.steps, results, strict=False):
        if isinstance(step, RemoveOutdatedPorts) and result.outcome == "done":
            yield from (f"ports:   {clean(line)}" for line in result.reply.splitlines())


def serialize_ports(results: Sequence[RecordedStep]) -> dict[str, Any]:
    """Return the key ``ports`` of a run's JSON, or no key if the run did not complete the check."""
    for result in reversed(results):
        if result.ports is not None:
            return {"ports": result.ports}
    return {}
