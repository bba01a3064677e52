"""Aggregate the results of many runs by fault, and keep the shortest trace of each distinct failure.

Each combination of step and fault type keeps its worst run, in memory that does not grow with the runs. The worst write
stalls are kept separately for failures and for the actions of another actor. The runs in which a switch restarted
without a flow handover, although its DaemonSet surges, are collected too.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field

from harness.cluster.addresses import find_addresses
from harness.cluster.problems import QUOTED_ERROR, TEMPLATES
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.switches import SwitchRestarts
from harness.invariants import rate_damage
from harness.invariants.base import Reason, find_invariant_id, find_violation
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.damage import ControlResult
from harness.rehearsal.exposure import FailureCost
from harness.rehearsal.fault_damage import DamageByFault
from harness.rehearsal.faults import catalogue
from harness.rehearsal.faults.catalogue import Interference
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import Verdict

WORST_FIRST = (Verdict.UNSAFE, Verdict.STUCK, Verdict.RISK, Verdict.LAID, Verdict.REFUSED, Verdict.DONE, Verdict.VOID)
"""The verdicts by severity. ``VOID`` is last, so that a run that tested nothing never hides a result."""

type FaultStepCombination = tuple[int, str]
"""One combination to test: a step number and a fault name."""


@dataclass(frozen=True, slots=True)
class RunResult:
    """The result of a run without its event log. ``stall`` is its longest write stall in nb or sb, in seconds."""

    case: Case
    verdict: Verdict
    stall: float
    reason: Reason | None
    digest: str

    @classmethod
    def from_summary(cls, summary: RunSummary) -> RunResult:
        # The first reason of an exempt run is the exemption, and the second is the damage.
        reasons = summary.problems[1:] if summary.verdict is Verdict.LAID else summary.problems
        return cls(summary.case, summary.verdict, max(summary.stalls), reasons[0] if reasons else None, summary.digest)

    @property
    def rank(self) -> tuple[int, int, float, str, str]:
        """The sort key that puts the worst run first: by verdict, then by damage, then by stall."""
        damage = rate_damage(self.reason) if self.verdict is Verdict.UNSAFE and self.reason else 0
        # Parallel runs finish in any order, so the case decides a tie.
        faults = " ".join(map(str, self.case.planned_faults))
        return WORST_FIRST.index(self.verdict), damage, -self.stall, faults, str(self.case.source)


@dataclass(slots=True)
class CellResults:
    """The results of one combination of step and fault type.

    ``longest_stall`` leaves out the runs without effect. It can come from another run than ``worst``.
    """

    worst: RunResult
    verdicts: Counter[Verdict] = field(default_factory=Counter)
    longest_stall: float = 0.0

    def add(self, run: RunResult) -> None:
        self.verdicts[run.verdict] += 1
        if run.verdict is not Verdict.VOID:
            self.longest_stall = max(self.longest_stall, run.stall)
        if run.rank < self.worst.rank:
            self.worst = run


@dataclass(slots=True)
class SkippedHandovers:
    """The number of runs that skipped a flow handover, and the faults of the simplest such run."""

    runs: int = 0
    faults: tuple[PlannedFault, ...] = ()

    def add(self, restarts: SwitchRestarts | None, faults: tuple[PlannedFault, ...] = ()) -> None:
        """Add the measurement of a run in which ``faults`` were injected."""
        if restarts is None or not restarts.skipped_handovers:
            return
        # Parallel runs finish in any order, so break ties by the faults themselves.
        if not self.runs or (len(faults), str(faults)) < (len(self.faults), str(self.faults)):
            self.faults = faults
        self.runs += 1


@dataclass(frozen=True, slots=True)
class Stall:
    """The longest write stall of one run, in nb or sb.

    ``needs_repair`` is true if quorum or the writes did not return by themselves. The lab then ended the stall by
    undoing a permanent fault or by ending the run, so ``seconds`` is only a lower bound. ``needs_rerun`` is true if the
    stall ended only after the simulated operator had rerun the command.
    """

    seconds: float
    case: Case
    needs_repair: bool = False
    needs_rerun: bool = False
    control: ControlResult | None = None

    @classmethod
    def from_summary(cls, summary: RunSummary) -> Stall:
        needs_repair = summary.ends_without_quorum or summary.stalls_until_repair
        return cls(
            max(summary.stalls),
            summary.case,
            needs_repair=needs_repair,
            needs_rerun=summary.stalls_until_rerun,
            control=summary.control,
        )

    @property
    def idle(self) -> Stall | None:
        """The stall that the same faults cause without the change, or None if that was not measured."""
        if self.control is None:
            return None
        return Stall(self.control.stall, self.case, needs_repair=self.control.damage.is_lasting)

    @property
    def rank(self) -> tuple[bool, float, str, str]:
        """The sort key that puts the worst stall last."""
        # Parallel runs finish in any order, so the case decides a tie.
        return self.needs_repair, self.seconds, " ".join(map(str, self.case.planned_faults)), str(self.case.source)


@dataclass(slots=True)
class WorstStalls:
    """The worst stall of the runs in which another actor interfered, and the worst of all other runs with faults."""

    with_fault: Stall | None = None
    with_other_actor: Stall | None = None

    def add(self, summary: RunSummary) -> None:
        """Consider the run, unless it is exempt or its fault had no effect. Reports list exempt runs as risks."""
        if not summary.case.planned_faults or summary.verdict in (Verdict.LAID, Verdict.VOID):
            return
        stall = Stall.from_summary(summary)
        if any(
            catalogue.get_fault(fault.fault_name).interference is not Interference.NONE
            for fault in summary.case.planned_faults
        ):
            self.with_other_actor = select_worse(self.with_other_actor, stall)
        else:
            self.with_fault = select_worse(self.with_fault, stall)


def select_worse(previous: Stall | None, stall: Stall) -> Stall:
    """Return the worse of two stalls."""
    return stall if previous is None or stall.rank > previous.rank else previous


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
        damage: The worst result of each fault name, apart from the failures.
        exposure_cost: The results of the runs whose fault hit a member while no failure could be tolerated.
        skipped_handovers: The runs that deleted the pods of a surging ovs-ovn DaemonSet.
        skipped_steps: The procedure's own steps that a takeover by the guarded procedure skipped in any run.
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
        self.damage = DamageByFault()
        self.exposure_cost = FailureCost()
        self.skipped_handovers = SkippedHandovers()
        self.skipped_steps: set[str] = set()
        self._failures: dict[tuple[str, str], FailureGroup] = {}
        self._attributed_failures: dict[tuple[str, str], FailureGroup] = {}

    @property
    def failed_runs(self) -> int:
        """Return the number of failed runs, excluding the exempt ones."""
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
        if summary.verdict in (Verdict.DONE, Verdict.REFUSED, Verdict.RISK) and _has_lost_quorum(summary):
            self.passed_with_quorum_loss += 1
        self.damage.add(name, summary)
        if summary.has_failed:
            self.by_invariant.update(violated_invariants(summary))
            self._add_failure(summary, name, summary.problems[0], "", self._failures)
        elif summary.verdict is Verdict.LAID:
            explanation, first = summary.problems[:2]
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
    varying details needs a template in :mod:`harness.cluster.problems`.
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
