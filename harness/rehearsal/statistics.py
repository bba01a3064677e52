"""Aggregate the results of many runs by fault, and keep the shortest trace of each distinct failure."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field

from harness.cluster.addresses import find_addresses
from harness.cluster.failure_templates import TEMPLATES
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.runs.symptom import QUOTED_ERROR
from harness.invariants.base import (
    Reason,
    find_invariant_id,
    find_violation,
)
from harness.rehearsal.case import Case
from harness.rehearsal.cell_results import CellResults, RunResult
from harness.rehearsal.exempt_damage import ExemptDamage, classify_damage
from harness.rehearsal.exposure import FailureCost
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.skipped_handovers import SkippedHandovers
from harness.rehearsal.verdict import Verdict
from harness.rehearsal.worst_stalls import Stall, WorstStalls, select_worse

FaultStepCombination = tuple[int, str]
"""One combination to test: a step number and a fault name."""


def fault_step_combinations(cases: Iterable[Case]) -> frozenset[FaultStepCombination]:
    """Return the (step number, fault type) combinations that ``cases`` test."""
    return frozenset((fault.step, fault.fault_name) for case in cases for fault in case.planned_faults)


@dataclass(frozen=True, slots=True)
class WorstValue:
    """The maximum of a metric across all runs, in simulated seconds, and the case that produced it."""

    seconds: float
    case: Case


@dataclass(slots=True)
class FailureGroup:
    """A group of runs that failed in the same way.

    ``words`` is their failure message without names and IDs. ``shortest_run`` is the run with the shortest event log,
    and ``fault_counts`` counts the runs by fault name. ``attribution_reason`` explains why the failure is attributed to
    the fault. It is "" if the failure counts against the procedure. ``ovs_bug`` describes the known OVS bug that caused
    ``shortest_run`` to fail, if any.
    """

    verdict: Verdict
    words: str
    shortest_run: RunSummary
    count: int = 0
    fault_counts: Counter[str] = field(default_factory=Counter)
    attribution_reason: str = ""
    ovs_bug: str = ""

    @property
    def example(self) -> str:
        """The failure message of ``shortest_run``, with its names and IDs."""
        return self.shortest_run.reasons[1 if self.attribution_reason else 0]


class RehearsalTally:
    """The running totals of a rehearsal's results.

    Attributes:
        verdicts: The number of runs with each verdict.
        by_fault: The same counts for each fault name, or each comma-separated pair of names.
        stalls: The longest nb and sb write stalls, with the same keys as ``by_fault``.
        tried: The (step number, fault name) combinations that were tested.
        by_cell: The worst run and the verdicts of each of those combinations.
        by_invariant: The number of failed runs that violated each invariant.
        worst: The worst value of each metric, such as the time without quorum. Exempt runs and runs whose fault had
            no effect are left out.
        worst_stalls: The worst write stalls, with and without the interference of another actor.
        passed_with_quorum_loss: The number of runs that passed although a fault caused quorum loss.
        worst_quorum_loss: The longest time without quorum in those runs.
        exempt_damage: The names of the faults of the exempt runs, by the worst damage of each run.
        exposure_cost: The results of the runs whose fault hit a member while no failure could be tolerated.
        skipped_handovers: The runs that deleted the pods of a surging ovs-ovn DaemonSet.
        skipped_steps: The procedure's own steps that a handover to the guarded procedure skipped in any run.
    """

    def __init__(self) -> None:
        self.runs = 0
        self.verdicts: Counter[Verdict] = Counter()
        self.by_fault: dict[str, Counter[Verdict]] = {}
        self.stalls: dict[str, tuple[float, float]] = {}
        self.tried: set[FaultStepCombination] = set()
        self.by_cell: dict[FaultStepCombination, CellResults] = {}
        self.by_invariant: Counter[str] = Counter()
        self.worst: dict[str, WorstValue] = {}
        self.worst_stalls = WorstStalls()
        self.passed_with_quorum_loss = 0
        self.worst_quorum_loss: Stall | None = None
        self.exempt_damage: dict[ExemptDamage, set[str]] = {}
        self.exposure_cost = FailureCost()
        self.skipped_handovers = SkippedHandovers()
        self.skipped_steps: set[str] = set()
        self._failures: dict[tuple[str, str], FailureGroup] = {}
        self._attributed_failures: dict[tuple[str, str], FailureGroup] = {}

    @property
    def failed_runs(self) -> int:
        """Return the number of failed runs, excluding those whose fault also breaks an idle cluster."""
        return sum(group.count for group in self._failures.values())

    @property
    def exempt_runs(self) -> int:
        """Return the number of failed runs that are attributed to their fault instead of the procedure."""
        return self.verdicts[Verdict.LAID]

    @property
    def effective_runs(self) -> int:
        """Return the number of runs in which the fault had an effect."""
        return self.runs - self.verdicts[Verdict.VOID]

    @property
    def failures(self) -> list[FailureGroup]:
        """Return the procedure's distinct failures, most frequent first. Ties are ordered by verdict and message."""
        return sorted(self._failures.values(), key=_sort_key)

    @property
    def attributed_failures(self) -> list[FailureGroup]:
        """Return the failures attributed to faults (:mod:`harness.rehearsal.control_run`), most frequent first."""
        return sorted(self._attributed_failures.values(), key=_sort_key)

    def add(self, summary: RunSummary) -> None:
        self.runs += 1
        self.exposure_cost.add(summary)
        self.worst_stalls.add(summary)
        self.skipped_handovers.add(summary.switch_restarts, summary.case.planned_faults)
        self.skipped_steps.update(summary.skipped_steps or ())
        self.verdicts[summary.verdict] += 1
        name = ", ".join(fault.fault_name for fault in summary.case.planned_faults) or "none"
        self.by_fault.setdefault(name, Counter())[summary.verdict] += 1
        nb, sb = self.stalls.get(name, (0.0, 0.0))
        self.stalls[name] = max(nb, summary.stalls[0]), max(sb, summary.stalls[1])
        combinations = fault_step_combinations([summary.case])
        self.tried |= combinations
        result = RunResult.from_summary(summary)
        for combination in sorted(combinations):
            self.by_cell.setdefault(combination, CellResults(result)).add(result)
        if summary.verdict not in (Verdict.LAID, Verdict.VOID):
            self._update_worst(summary)
        if summary.verdict in (Verdict.DONE, Verdict.REFUSED) and _has_lost_quorum(summary):
            self.passed_with_quorum_loss += 1
            loss = Stall(summary.without, summary.case, needs_repair=summary.ends_without_quorum)
            self.worst_quorum_loss = select_worse(self.worst_quorum_loss, loss)
        if summary.has_failed:
            self.by_invariant.update(violated_invariants(summary))
            self._add_failure(summary, name, summary.problems[0], "", self._failures)
        elif summary.verdict is Verdict.LAID:
            explanation, first = summary.problems[:2]
            self.exempt_damage.setdefault(classify_damage(summary), set()).add(name)
            self._add_failure(summary, name, first, str(explanation), self._attributed_failures)

    def _update_worst(self, summary: RunSummary) -> None:
        metrics = {"stall": max(summary.stalls), "tolerance 0": summary.at_zero, "no quorum": summary.without}
        for metric, seconds in metrics.items():
            if metric not in self.worst or seconds > self.worst[metric].seconds:
                self.worst[metric] = WorstValue(seconds, summary.case)

    @staticmethod
    def _add_failure(
        summary: RunSummary, name: str, reason: Reason, explanation: str, groups: dict[tuple[str, str], FailureGroup]
    ) -> None:
        nodes = summary.case.spec.node_names()
        new = FailureGroup(
            summary.verdict, normalize_reason(str(reason), nodes), summary, attribution_reason=explanation
        )
        group = groups.setdefault((explanation or summary.verdict.value, identify_problem(reason, nodes)), new)
        group.count += 1
        group.fault_counts[name] += 1
        if len(summary.story) < len(group.shortest_run.story):
            group.shortest_run = summary


def _has_lost_quorum(summary: RunSummary) -> bool:
    """Return whether a run with faults lost quorum. A recovery does not count, because it starts without quorum."""
    if not summary.case.planned_faults or summary.case.request.verb == PlanVerb.RECOVER:
        return False
    return summary.without > 0 or summary.ends_without_quorum


def _sort_key(group: FailureGroup) -> tuple[int, str, str, str]:
    return -group.count, group.verdict.value, group.words, group.attribution_reason


def violated_invariants(summary: RunSummary) -> list[str]:
    """Return the unique IDs of the invariants that a failed run violated, or its verdict if there are none."""
    ids = filter(None, map(find_invariant_id, summary.problems))
    return list(dict.fromkeys(ids)) or [summary.verdict.value]


def failure_key(summary: RunSummary) -> tuple[Verdict, str]:
    """Return the identity of a run's failure. Runs with the same key fail in the same way."""
    if not summary.problems:
        return summary.verdict, ""
    return summary.verdict, identify_problem(summary.problems[0], summary.case.spec.node_names())


def describe_failure(summary: RunSummary) -> str:
    """Return the first reason of a failed run, without the details that differ between runs."""
    return normalize_reason(summary.reasons[0], summary.case.spec.node_names())


def classify_problem(reason: Reason) -> tuple[str, str] | None:
    """Return the property ID and the symptom's name, either of which can be empty. Return None if both are unknown."""
    violation, symptom = find_violation(reason), reason.symptom
    if violation is None and symptom is None:
        return None
    return violation.invariant if violation else "", symptom.name if symptom else ""


def identify_problem(reason: Reason, nodes: Collection[str]) -> str:
    """Return the property and the symptom of ``reason``. If it has no symptom, return its normalized text."""
    symptom = reason.symptom
    if symptom is None or symptom == QUOTED_ERROR:
        return normalize_reason(str(reason), nodes)
    violation = find_violation(reason)
    return f"{violation.invariant}: {symptom.name}" if violation is not None else symptom.name


def normalize_reason(reason: str, nodes: Collection[str] = ()) -> str:
    """Remove names, numbers and IDs from ``reason``, so that the same failure has the same text in every run.

    ``nodes`` has the names of the cluster's nodes. The lab's default names are always recognized.

    Server IDs and pod names are only recognized in the forms ``server ID`` and ``pod NAME``. A message with other
    varying details needs a template in :mod:`harness.cluster.failure_templates`.
    """
    for name in sorted(nodes, key=len, reverse=True):
        reason = re.sub(rf"(?<![\w.-]){re.escape(name)}(?![\w-])", "NODE", reason)
    reason = re.sub(r"\b(nb|sb)\b", "DB", reason)
    reason = re.sub(r"\b[0-9a-f]{8}-[0-9a-f-]{27}\b|\b\d+\.\d+\.\d+\.\d+\b", "X", reason)
    for address in find_addresses(reason):  # Only IPv6 addresses remain at this point.
        reason = reason.replace(address, "X")
    reason = re.sub(r"(?<=server )[0-9a-f]{4}\b", "X", reason)
    for template in TEMPLATES:
        reason = template.summarize(reason)
    reason = re.sub(
        r"\b\d+ s: |kube-ovn-control-plane\d*|(?<=pod )\S+", lambda m: "" if "s:" in m[0] else "NODE", reason
    )
    return re.sub(r"(?<=kick DB NODE )[0-9a-f]{4}\b", "X", reason)
