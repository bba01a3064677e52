"""Format a rehearsal for an 80-column terminal. The decision comes last, so that it stays on the screen."""

from collections.abc import Iterator

from harness.rehearsal.campaign import Rehearsal
from harness.report.layout import WIDTH, wrap_text
from harness.report.plan_changes import change_lines
from harness.report.rehearsal.decision import Decision
from harness.report.rehearsal.text import detail_lines, evidence_lines, suggest_next_command

_INDENT = "  "


def rehearsal_lines(rehearsal: Rehearsal, decision: Decision, *, details: bool = False) -> list[str]:
    """Return the worst failure, or all results if ``details`` is set, and then the decision and the next command."""
    if details:
        evidence = [*detail_lines(rehearsal), ""]
    else:
        evidence = [part for line in evidence_lines(rehearsal) for part in _wrap(line)]
    return [*evidence, *decision_lines(decision), suggest_next_command(rehearsal)]


def _wrap(line: str) -> list[str]:
    if len(line) <= WIDTH:
        return [line]
    text = line.lstrip()
    indent = line.removesuffix(text)
    return wrap_text(text, indent, other=indent + _INDENT)


def decision_lines(decision: Decision) -> Iterator[str]:
    yield from change_lines(decision.changes)
    yield ""
    for label, text in decision.answers:
        yield from _format_answer(label, text)
    yield ""
    for risk in decision.risks:
        yield from _format_answer("added risk" if risk.is_added else "risk", risk.condition)
        yield from wrap_text(f"{risk.cost} {risk.outlook}", f"{_INDENT}-> ")
    if decision.risks:
        yield ""
    if decision.finding:
        yield from _format_answer("result", decision.finding)
    yield from _format_answer("advice", decision.recommendation)
    yield from _format_answer("verdict", f"{decision.verdict}: {decision.summary}")
    if decision.cause:
        yield from _format_answer("cause", decision.cause)


def _format_answer(label: str, text: str) -> list[str]:
    return wrap_text(text, f"{label}: ", other=_INDENT)
