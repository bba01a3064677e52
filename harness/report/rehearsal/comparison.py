"""Format the runs on a real lab next to the simulator's predictions, as text and as JSON."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from harness.cluster import Versions
from harness.cluster.running_releases import describe_unexamined
from harness.procedures.plan import API_VERSION
from harness.rehearsal.campaign import ReplayArguments
from harness.rehearsal.case import Case
from harness.rehearsal.comparison import Aspect, Comparison
from harness.rehearsal.faults.catalogue import LEADER, MEMBER, OUT, FaultContext
from harness.rehearsal.receipt import FAILED, INCOMPLETE
from harness.rehearsal.single_run import RunSummary
from harness.report.layout import align_columns
from harness.report.rehearsal.json_data import summary_data
from harness.report.rehearsal.lab import serialize_releases
from harness.report.rehearsal.text import event_log_lines, explanation_lines, replay_command
from harness.report.wording import format_count
from harness.util.quoting import clean

INCONCLUSIVE = "inconclusive"

DISAGREEMENT_FLAG = "DISAGREES"


@dataclass(frozen=True, slots=True)
class ComparisonReport:
    """The result of a rehearsal on a real lab.

    Attributes:
        lab: A description of what was installed in the lab.
        node_names: The name that each of the user's nodes has in the lab.
        planned: The number of cases to run. There are fewer ``comparisons`` if the rehearsal stopped early.
        versions: The releases that the lab reported, or None if no case was started.
    """

    backend: str
    lab: str
    node_names: Mapping[str, str]
    planned: int
    comparisons: Sequence[Comparison]
    replay_arguments: ReplayArguments
    versions: Versions | None = None

    @property
    def verdict(self) -> str:
        if any(comparison.has_failed for comparison in self.comparisons):
            return FAILED
        if len(self.comparisons) < self.planned or any(comparison.is_inconclusive for comparison in self.comparisons):
            return INCONCLUSIVE
        return INCOMPLETE  # A real lab has time for only a few of the cases.


def describe_case(case: Case) -> str:
    return " and ".join(map(str, case.planned_faults)) or "no faults"


def describe_result(comparison: Comparison) -> str:
    """Return a one-line summary of a case, for the progress output."""
    if comparison.actual is None:
        return f"not run: {clean(comparison.error)}"
    aspects = ", ".join(aspect.value for aspect in comparison.disagreements)
    agreement = f"{DISAGREEMENT_FLAG} with the prediction ({aspects})" if aspects else "as predicted"
    return f"{comparison.actual.outcome}, {agreement}"


def comparison_lines(report: ComparisonReport, *, details: bool) -> list[str]:
    """Return the text report. ``details`` adds the event logs of all runs, and not only of the failed ones."""
    lines = [f"lab: {report.backend} with {report.lab}"]
    if report.node_names:
        lines.append("nodes in the lab:")
        lines += [f"  {name} is {lab_name}" for name, lab_name in report.node_names.items()]
    for number, comparison in enumerate(report.comparisons, 1):
        lines += ["", f"case {number} of {report.planned}: {describe_case(comparison.case)}"]
        lines += [f"  {line}" for line in _case_lines(comparison, report, details=details)]
    lines.append("")
    if report.versions is not None and (unexamined := describe_unexamined([report.versions])):
        lines.append(f"warning: {clean(unexamined)}")
    return [*lines, _verdict_line(report)]


def _case_lines(comparison: Comparison, report: ComparisonReport, *, details: bool) -> list[str]:
    lines = [
        f"step {fault.step}: {clean(title)}"
        for fault, title in zip(comparison.case.planned_faults, comparison.step_titles, strict=True)
    ]
    lines += _table_lines(comparison, report.backend)
    if Aspect.PLAN in comparison.disagreements:
        lines.append(f"{DISAGREEMENT_FLAG}: the plan on {report.backend} has other steps than the simulated plan")
    if comparison.error:
        lines.append(f"not run: {clean(comparison.error)}")
    if not comparison.has_same_leaders:
        lines.append("note: the two runs started with different leaders, because OVSDB chooses the leader")
    if comparison.actual is not None:
        lines += _fault_context_notes(comparison.predicted, comparison.actual, report.backend)
    for label, summary in (("the simulator", comparison.predicted), (report.backend, comparison.actual)):
        if summary is not None and (details or summary.has_failed):
            lines += [f"events in {label}:", *event_log_lines(summary), *explanation_lines(summary)]
        elif summary is not None and summary.reasons:
            lines.append(f"reason in {label}: {clean(summary.reasons[0])}")
    return [*lines, f"replay: {replay_command(comparison.case, report.replay_arguments, report.backend)}"]


_TARGET_DESCRIPTIONS = {LEADER: "a leader", MEMBER: "a follower", OUT: "a node without a running member", "": "the run"}


def _fault_context_notes(predicted: RunSummary, actual: RunSummary, backend: str) -> list[str]:
    """Return a note for each fault that hit the two labs in different states, which often explains a disagreement."""
    return [
        f"note: the fault hit {_describe_context(simulated)} in the simulator, "
        f"but {_describe_context(real)} in {backend}"
        for simulated, real in zip(predicted.moments, actual.moments, strict=False)
        if _describe_context(simulated) != _describe_context(real)
    ]


def _describe_context(context: FaultContext) -> str:
    return f"{_TARGET_DESCRIPTIONS[context.role]} at fault tolerance {context.tolerance}"


_ROW_LABELS = {
    Aspect.OUTCOME: "outcome",
    Aspect.FIRST_ATTEMPT: "attempts",
    Aspect.NB_STALL: "longest stall in nb",
    Aspect.SB_STALL: "longest stall in sb",
    Aspect.NO_QUORUM: "time without quorum",
}


def _table_lines(comparison: Comparison, backend: str) -> list[str]:
    predicted = _format_cells(comparison.predicted)
    actual = _format_cells(comparison.actual) if comparison.actual is not None else {}
    rows = [("", "PREDICTED", backend.upper(), "")]
    for aspect, label in _ROW_LABELS.items():
        flag = DISAGREEMENT_FLAG if aspect in comparison.disagreements else ""
        rows.append((label, predicted[aspect], actual.get(aspect, "-"), flag))
    return align_columns(rows)


def _format_cells(summary: RunSummary) -> dict[Aspect, str]:
    unobserved = f" (and {summary.unobserved:.1f} s not observed)" if summary.unobserved else ""
    return {
        Aspect.OUTCOME: summary.outcome,
        Aspect.FIRST_ATTEMPT: ", ".join(summary.ends) or "-",
        Aspect.NB_STALL: f"{summary.stalls[0]:.1f} s",
        Aspect.SB_STALL: f"{summary.stalls[1]:.1f} s",
        Aspect.NO_QUORUM: f"{summary.without:.1f} s{unobserved}",
    }


def _verdict_line(report: ComparisonReport) -> str:
    comparisons = report.comparisons
    ran = sum(comparison.actual is not None for comparison in comparisons)
    failed = sum(comparison.has_failed for comparison in comparisons)
    disagreeing = sum(bool(comparison.disagreements) for comparison in comparisons)
    return (
        f"verdict: {report.verdict}: {ran} of {format_count(report.planned, 'case')} ran on {report.backend}, "
        f"{failed or 'none'} failed, {disagreeing or 'none'} disagreed with the prediction"
    )


def comparison_data(report: ComparisonReport) -> dict[str, Any]:
    return {
        "apiVersion": API_VERSION,
        "kind": "ComparedRehearsal",
        "backend": report.backend,
        "lab": report.lab,
        **serialize_releases(report.versions),
        "nodes": dict(report.node_names),
        "verdict": report.verdict,
        "plannedCases": report.planned,
        "cases": [_case_data(comparison, report) for comparison in report.comparisons],
    }


def _case_data(comparison: Comparison, report: ComparisonReport) -> dict[str, Any]:
    return {
        "faults": list(map(str, comparison.case.planned_faults)),
        "steps": list(comparison.step_titles),
        "predicted": _run_data(comparison.predicted, report),
        "actual": _run_data(comparison.actual, report) if comparison.actual is not None else None,
        "error": comparison.error or None,
        "disagreements": [aspect.value for aspect in comparison.disagreements],
        "sameLeaders": comparison.has_same_leaders,
        "replay": replay_command(comparison.case, report.replay_arguments, report.backend),
    }


def _run_data(summary: RunSummary, report: ComparisonReport) -> dict[str, Any]:
    fields = summary_data(summary, report.replay_arguments)
    # These commands would contain the lab's node names, which the command line does not accept.
    del fields["replay"], fields["replayOvsdb"]
    fields["secondsUnobserved"] = summary.unobserved
    fields["faultTargets"] = [{"role": item.role or None, "tolerance": item.tolerance} for item in summary.moments]
    return fields
