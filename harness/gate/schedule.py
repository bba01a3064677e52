"""Decide which of the gate's cases runs next, and when a stage has used its share of the budget.

The first round consists of the cases that ``--at-least first-round`` requires: each fault type at each step, on each
cluster size.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import chain, islice

from harness.gate.cluster_matrix import ClusterVariant
from harness.gate.settings import CaseSelection
from harness.gate.stages import Combination, GateStage, StageCase
from harness.rehearsal.case import Position
from harness.rehearsal.receipt import ALL

OPENING_SHARE = 0.25
"""The share of the budget for the faults that directly follow the first fault-free run of each release."""
FIXED_SCHEDULE_COUNT = 16
"""The number of runs with random delays in the list for pull requests, over all shards."""
_RUN_ORDER = ("calm", "faults", "corpus", "schedules", "pairs")


class _Queue:
    """The cases of a stage that have not been started. They are generated only when they are needed."""

    def __init__(self, cases: Iterable[StageCase]) -> None:
        self._cases = iter(cases)
        self._next: list[StageCase] = []
        self.is_exhausted = False

    def peek(self) -> StageCase | None:
        self._next = self._next or list(islice(self._cases, 1))
        self.is_exhausted = not self._next
        return self._next[0] if self._next else None

    def __iter__(self) -> Iterator[StageCase]:
        return self

    def __next__(self) -> StageCase:
        if self.peek() is None:
            raise StopIteration
        return self._next.pop()


class CaseSchedule:
    """The order of the cases in ``stages``.

    Each Kube-OVN release and each known hazard first gets one fault-free case. These count as one case, so that a small
    limit on the runs leaves room for faults. They are followed by the opening faults, and then by each stage until it
    has used its share.

    Unused budget carries over to the next stage. If ``min_coverage`` is set, the first round of single faults follows
    the fault-free stage, and may use the whole budget. The shares apply to what remains.

    ``measure_budget`` takes the number of started cases, and returns the fraction of the budget that is used.
    """

    def __init__(
        self,
        stages: Sequence[GateStage],
        selection: CaseSelection,
        min_coverage: str | None,
        measure_budget: Callable[[int], float],
    ) -> None:
        self._stages = sorted(stages, key=lambda stage: _RUN_ORDER.index(stage.name))
        self._min_coverage, self._measure_budget = min_coverage, measure_budget
        self._queues = {stage.name: _Queue(_select(stage, selection)) for stage in stages}
        self._shard = selection.shard
        self._started: list[StageCase] = []
        self._uncounted_cases = 0
        self._is_first_round_done = False
        self._alternatives: list[StageCase] = []
        """The single faults that are not part of the first round, if that round is required."""
        self.combination_counts: dict[int, int] = {}
        """The number of (fault type, step) combinations for each cluster size, or 0 if it is not known yet."""
        self.ineffective_combinations: set[Combination] = set()
        """The combinations that were tried at every position and on every node of a cluster, without any effect."""

    def is_complete(self, stage: str) -> bool:
        return self._queues[stage].is_exhausted and not (stage == "faults" and self._alternatives)

    def generate_phases(self, covered: set[Combination]) -> Iterator[Iterator[StageCase]]:
        """Yield the cases in phases. Each phase must finish before the next, which depends on its results.

        The caller adds each combination to ``covered`` when one of its faults has had an effect.
        """
        if not self._stages:
            return
        yield self._take_releases()
        if not self._min_coverage:
            yield chain(self._take_opening(), self._take_stages(self._stages))
            return
        yield chain(self._take_opening(), self._take_stages(self._stages[:1]), self._take_first_round())
        yield from self._generate_retries(covered)
        if self._is_first_round_done:
            others, self._alternatives = self._alternatives, []
            self._queues["faults"] = _Queue(others)
            yield self._take_stages(self._stages[1:])

    def generate_fixed_phases(self, covered: set[Combination]) -> Iterator[Iterator[StageCase]]:
        """Yield the list for pull requests in phases, like :meth:`generate_phases`. The budget must be unlimited."""
        schedule_count = len(list(self._shard.select(range(FIXED_SCHEDULE_COUNT))))
        schedules = islice(self._queues.get("schedules", ()), schedule_count)
        yield map(self._start, chain(self._queues["calm"], schedules))
        corpus = map(self._start, self._queues.get("corpus", ()))
        yield chain(self._take_revealing(), self._take_first_round(), corpus)
        yield from self._generate_retries(covered)

    def _take_revealing(self) -> Iterator[StageCase]:
        """Yield the revealing faults, which are the first of their stage.

        The first round lacks them, because it prefers the lowest tolerance. That is too late to test a health check.
        """
        faults = self._queues["faults"]
        while (case := faults.peek()) is not None and case.is_revealing:
            yield self._start(next(faults))

    def _generate_retries(self, covered: set[Combination]) -> Iterator[Iterator[StageCase]]:
        # A second try on another node usually has an effect. Only the remaining combinations need all their cases.
        for tries in (1, None):
            if self._is_first_round_done and (retries := self._select_retries(covered, tries)):
                yield self._take_required(retries)
        if self._is_first_round_done:
            self.ineffective_combinations = {case.combination for case in self._list_started_faults()} - covered

    def _take_releases(self) -> Iterator[StageCase]:
        fault_free = self._queues["calm"]
        while (case := fault_free.peek()) is not None and case.is_opening:
            self._uncounted_cases = len(self._started)
            yield self._start(next(fault_free))

    def _take_opening(self) -> Iterator[StageCase]:
        faults = self._queues["faults"]
        # The time that the releases took must not reduce the share of these faults.
        limit = min(1.0, self._measure_budget(0) + OPENING_SHARE)
        while self._has_budget(limit) and (case := faults.peek()) is not None and case.is_opening:
            yield self._start(next(faults))

    def _take_stages(self, stages: Sequence[GateStage]) -> Iterator[StageCase]:
        """Yield the cases of each stage until it has used its share. Each stage gets at least one run."""
        reserved = min(1.0, self._measure_used_budget())
        share = 0.0
        for stage in stages:
            share += stage.budget_share
            # After the fault-free stage has had its turn, the other stages divide the whole remainder.
            total = 1.0 if stages[0].name == "calm" else sum(item.budget_share for item in stages)
            # The faults of a program have no share of their own, and get whatever the fault-free stage has left.
            is_unlimited = self._min_coverage == ALL or not total
            limit = 1.0 if is_unlimited else reserved + (1.0 - reserved) * share / total
            queue, has_run = self._queues[stage.name], any(case.stage == stage.name for case in self._started)
            while queue.peek() is not None and (not has_run or self._has_budget(limit)):
                has_run = True
                yield self._start(next(queue))

    def _take_first_round(self) -> Iterator[StageCase]:
        started = self._list_started_faults()
        first_round, others = split_first_round([*started, *self._queues["faults"]])
        for case in first_round:  # The budget may end before a cluster size has had any run.
            self._count_combinations(case)
        self._alternatives = _subtract([*first_round, *others], started)
        yield from self._take_required(_subtract(first_round, started))

    def _take_required(self, cases: Sequence[StageCase]) -> Iterator[StageCase]:
        """Yield ``cases``, which may use the whole budget, and remove them from the alternatives."""
        self._is_first_round_done = False
        for case in cases:
            if not self._has_budget(1.0):
                return
            yield self._start(case)
        self._alternatives = _subtract(self._alternatives, cases)
        self._is_first_round_done = True

    def _select_retries(self, covered: set[Combination], limit: int | None) -> list[StageCase]:
        """Return up to ``limit`` other cases on the same cluster for each combination that has had no effect yet."""
        clusters = {case.combination: case.variant for case in self._list_started_faults()}
        retries = {combination: list[StageCase]() for combination in clusters if combination not in covered}
        for case in self._alternatives:
            if case.combination in retries and case.variant == clusters[case.combination]:
                retries[case.combination].append(case)
        return [case for cases in retries.values() for case in cases[:limit]]

    def _list_started_faults(self) -> list[StageCase]:
        return [case for case in self._started if case.stage == "faults"]

    def _has_budget(self, limit: float) -> bool:
        return self._measure_used_budget() < limit

    def _measure_used_budget(self) -> float:
        return self._measure_budget(len(self._started) - self._uncounted_cases)

    def _start(self, case: StageCase) -> StageCase:
        self._started.append(case)
        self._count_combinations(case)
        return case

    def _count_combinations(self, case: StageCase) -> None:
        if not case.variant.known_failure:
            members = case.variant.members
            self.combination_counts[members] = max(
                case.fault_step_combinations, self.combination_counts.get(members, 0)
            )


def _subtract(cases: Iterable[StageCase], removed: Iterable[StageCase]) -> list[StageCase]:
    identities = set(map(id, removed))  # There are up to 100,000 cases, and hashing one is slow.
    return [case for case in cases if id(case) not in identities]


def _select(stage: GateStage, selection: CaseSelection) -> Iterator[StageCase]:
    """Yield the selected cases of ``stage``. Every shard starts with a fault-free case of each release and hazard."""
    cases: Iterator[StageCase] = (case for case in stage.cases() if selection.has_fault_types(case.case.planned_faults))
    if stage.name == "calm":
        fault_free = list(cases)
        first_cases: dict[str, StageCase] = {}
        for case in fault_free:
            first_cases.setdefault(case.variant.versions.kube_ovn, case)
            if case.variant.hazard:
                first_cases.setdefault(case.variant.hazard, case)
        opening = list({id(case): case for case in first_cases.values()}.values())
        yield from (replace(case, is_opening=True) for case in opening)
        cases = iter(_subtract(fault_free, opening))
    # The generators of single faults apply the shard themselves, because they also count its combinations.
    yield from cases if stage.name == "faults" else selection.shard.select(cases)


def split_first_round(cases: Iterable[StageCase]) -> tuple[list[StageCase], list[StageCase]]:
    """Split single-fault ``cases`` into a smallest set that covers the first round, and all other cases.

    The first round starts with the faults at changed steps. It is otherwise ordered by cluster, because adjacent cases
    on the same cluster share the simulation up to their fault. Step numbers differ between clusters, so a node fault
    is taken from a cluster on which the step lowers the fault tolerance, if there is one.
    """
    first_round: dict[Combination, StageCase] = {}
    others: list[StageCase] = []
    for stage_case in cases:
        combination = stage_case.combination
        chosen = first_round.setdefault(combination, stage_case)
        if _rank_case(stage_case) > _rank_case(chosen):
            first_round[combination] = stage_case
            others.append(chosen)
        elif chosen is not stage_case:
            others.append(stage_case)
    ranks: dict[ClusterVariant, int] = {}
    for stage_case in first_round.values():
        ranks.setdefault(stage_case.variant, len(ranks))
    return sorted(first_round.values(), key=lambda item: (not item.is_at_changed_step, ranks[item.variant])), others


def _rank_case(stage_case: StageCase) -> tuple[bool, bool]:
    (fault,) = stage_case.case.planned_faults
    return stage_case.is_at_changed_step, fault.position is Position.TOLERANCE and bool(fault.node)
