"""Fit the limits and warnings of a verdict into the few lines of a short report."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from harness.invariants.liveness import MAX_STALL_SECONDS
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import SkippedHandovers
from harness.rehearsal.verdict import Verdict
from harness.report.wording import format_violation
from harness.util.phrases import count_noun
from harness.util.quoting import clean

WIDTH = 100
MAX_REMARK_LINES = 5
"""The number of lines between the verdict and the next command of a pass."""


@dataclass(frozen=True, slots=True)
class Remark:
    """A phrase that qualifies a verdict. ``abbreviation`` replaces ``text`` if the report would be too long."""

    label: str
    text: str
    abbreviation: str = ""


def format_remarks(remarks: Sequence[Remark]) -> list[str]:
    """Return ``remarks`` as labeled lines. Abbreviate the longest remarks until the lines fit, but never drop one."""
    texts = {remark: clean(remark.text) for remark in remarks}
    for remark in sorted(remarks, key=lambda remark: -len(remark.text)):
        lines = _join_by_label(texts)
        if len(lines) <= MAX_REMARK_LINES and max(map(len, lines)) <= WIDTH:
            break
        texts[remark] = remark.abbreviation or texts[remark]
    return _join_by_label(texts)


def _join_by_label(texts: Mapping[Remark, str]) -> list[str]:
    lines_by_label: dict[str, list[str]] = {}
    for remark, text in texts.items():
        lines = lines_by_label.setdefault(remark.label, [])
        if lines and len(joined := f"{lines[-1]}; {text}") <= WIDTH:
            lines[-1] = joined
        else:
            lines.append(f"{remark.label}: {text}")
    return [line for lines in lines_by_label.values() for line in lines]


def describe_command_steps(count: int) -> str:
    return f"{count_noun(count, 'command step')} not executed"


def list_omissions(stubs: Sequence[str], command_steps: int, skipped_steps: Sequence[str]) -> Iterator[Remark]:
    """Yield a remark for each part of a procedure that the lab did not execute."""
    if stubs:
        yield Remark("limits", f"stubbed: {', '.join(stubs)}", count_noun(len(stubs), "stub"))
    if command_steps:
        yield Remark("limits", describe_command_steps(command_steps))
    if skipped_steps:
        count = count_noun(len(skipped_steps), "skipped step")
        yield Remark("limits", f"a takeover skipped: {', '.join(skipped_steps)}", count)


def list_disruptions(fault_free_stall: float, handovers: SkippedHandovers) -> Iterator[Remark]:
    """Yield a warning for each disruption that users would notice, although it does not fail a run."""
    if fault_free_stall > MAX_STALL_SECONDS:
        yield Remark("warning", f"writes stop for {fault_free_stall:.0f} s without a fault")
    if handovers.runs:
        problem = "ovs-ovn skipped the flow handover"
        yield Remark("warning", f"{problem}, so pods can lose traffic", problem)


def describe_cause(run: RunSummary) -> str:
    """Describe the problem of a failed run in one line, with the responsible step if it is known."""
    explanation = run.explanation
    if explanation is not None and explanation.stopped_step is not None and run.verdict is Verdict.STUCK:
        return clean(f"{explanation.stopped_step}, did not finish")
    if explanation is None or not explanation.problem:
        return clean(format_violation(run.reasons[0]))
    step = f"{explanation.causing_step}: " if explanation.causing_step is not None else ""
    return clean(step + explanation.problem)


def format_first_failure(number: int, run: RunSummary) -> str:
    """Return the progress line that announces the first failure, which is in run ``number``."""
    faults = ", ".join(map(str, run.case.planned_faults)) or "no fault"
    return clean(f"first failure: run {number} ({faults}): {run.outcome}: {run.reasons[0]}")
