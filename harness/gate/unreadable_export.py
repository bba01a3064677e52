"""The gate's verdict for an exported plan with an edit that cannot be simulated."""

from __future__ import annotations

from harness.gate.result import GateResult, compute_metrics
from harness.gate.subject import Subject
from harness.runbooks.command_table import UnrecognizedLine
from harness.runbooks.formats import exported_plans, source_file
from harness.runbooks.lint.rules import unrecognized_line_findings


def reject_unreadable_export(data: bytes, name: str) -> GateResult | None:
    """Fail an exported plan that was edited in a way that ovnswap does not understand.

    Return a failed result with one finding for each such edit, or None if there is none. The plan is not run, because a
    run that ignored the edit would say nothing about the edited file.
    """
    text = source_file.decode(data, name)
    if (export := exported_plans.read_export(text, None)) is not None:
        verb, unclear = export[0].verb, export[2]
    elif mark := exported_plans.PLAN_MARKER_PATTERN.search(text):
        line = text.count("\n", 0, mark.start()) + 1
        verb, unclear = "", [UnrecognizedLine(line, mark[0], "this comment exactly as ovnswap plan wrote it")]
    else:
        return None
    if not unclear:
        return None
    return GateResult(
        subject=Subject(name, verb, file=name, line=1, data=data),
        digest="",
        findings=tuple(unrecognized_line_findings(name, unclear)),
        variants=(),
        skipped_variants=(),
        stages=(),
        failures=(),
        tolerated_failures=(),
        metrics=compute_metrics(()),
        seconds=0.0,
        not_run_reason=f"the effect of line {unclear[0].line} is not known",
    )
