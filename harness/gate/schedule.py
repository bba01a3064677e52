"""List the cases that the gate runs at each depth.

A list depends neither on the time, nor on the number of workers, nor on the baseline. The *first round* is each fault
type at each step, on each cluster size.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, islice

from harness.gate.cluster_matrix import ClusterVariant
from harness.gate.settings import GateSettings
from harness.gate.stages import Combination, GateStage, StageCase, round_robin
from harness.rehearsal.case import Position
from harness.rehearsal.depth import Depth

STANDARD_SCHEDULE_COUNT = 16
"""The number of runs with random delays in the standard list, over all shards."""


class CaseSchedule:
    """The cases of ``stages`` that ``settings`` select, in the order in which they run.

    Every list starts with the *opening*, which is one fault-free case for each Kube-OVN release and each known hazard.
    Neither a shard nor a limit on the runs omits these cases.
    """

    def __init__(self, stages: Sequence[GateStage], settings: GateSettings) -> None:
        self._stages, self._settings = {stage.name: stage for stage in stages}, settings
        self._sizes: dict[str, int] = {}
        """The number of selected cases of each stage whose cases have all been generated."""
        self._started: list[StageCase] = []
        self._alternatives: list[StageCase] = []
        """The single faults that the first round leaves out."""
        self._corpus: Iterable[StageCase] = ()
        self.opening_count = 0
        self.combination_counts: dict[int, int] = {}
        """The number of (fault type, step) combinations for each cluster size, or 0 if it is not known yet."""
        self.ineffective_combinations: set[Combination] = set()
        """The combinations that were tried at every position and on every node of a cluster, without any effect."""

    @property
    def is_at_run_limit(self) -> bool:
        return self._count_remaining_runs() == 0

    def is_complete(self, stage: str) -> bool:
        """Return whether every selected case of ``stage`` was started, including those beyond the depth."""
        return sum(case.stage == stage for case in self._started) == self._sizes.get(stage)

    def generate_phases(self, covered: set[Combination]) -> Iterator[Iterator[StageCase]]:
        """Yield the cases in phases. The first phase has no faults, and each one must finish before the next.

        The caller adds each combination to ``covered`` when one of its faults has had an effect.
        """
        opening, fault_free = _split_opening(list(self._generate_selected("calm")))
        self.opening_count = len(opening)
        cases = self._list_depth(list(self._settings.selection.shard.select(fault_free)))
        if (limit := self._settings.run_limit) is not None:
            cases = _take_first(cases, limit)
        self._corpus = cases["corpus"]
        yield map(self._start, chain(opening, cases["calm"], cases["schedules"]))
        yield map(self._start, chain(cases["faults"], cases["corpus"], cases["pairs"]))
        # A second try on another node usually has an effect. Only the remaining combinations need all their cases.
        for tries in (1, None):
            if retries := self._select_retries(covered, tries)[: self._count_remaining_runs()]:
                yield map(self._start, retries)
        if not self.is_at_run_limit:
            self.ineffective_combinations = {case.combination for case in self._list_started_faults()} - covered

    def generate_fault_free_corpus(self) -> Iterator[StageCase]:
        """Return the known failures that need no fault. Call this after the first phase, instead of the others."""
        return (self._start(case) for case in self._corpus if not case.case.planned_faults)

    def _list_depth(self, fault_free: Sequence[StageCase]) -> Mapping[str, Iterable[StageCase]]:
        """Return this shard's cases of each stage, except for the opening. They are generated when they are needed."""
        self._sizes["calm"] = self.opening_count + len(fault_free)
        shard, is_full = self._settings.selection.shard, self._settings.depth is Depth.FULL
        schedules, corpus, pairs = (
            self._record_size(stage, shard.select(self._generate_selected(stage)))
            for stage in ("schedules", "corpus", "pairs")
        )
        schedule_count = len(list(shard.select(range(STANDARD_SCHEDULE_COUNT))))
        return {
            "calm": fault_free,
            "schedules": schedules if is_full else islice(schedules, schedule_count),
            "faults": self._generate_faults(),
            "corpus": corpus,
            "pairs": pairs if is_full else (),
        }

    def _generate_selected(self, stage: str) -> Iterator[StageCase]:
        cases = self._stages[stage].cases() if stage in self._stages else ()
        yield from (case for case in cases if self._settings.selection.has_fault_types(case.case.planned_faults))

    def _record_size(self, stage: str, cases: Iterable[StageCase]) -> Iterator[StageCase]:
        size = 0
        for case in cases:
            size += 1
            yield case
        self._sizes[stage] = size

    def _generate_faults(self) -> Iterator[StageCase]:
        """Yield the revealing faults, then the rest of the first round, and at full depth all other single faults.

        The first round lacks the revealing faults, because it prefers the lowest tolerance. That is too late to test a
        health check.
        """
        # The generators of single faults apply the shard themselves, because they also count its combinations.
        cases = self._record_size("faults", self._generate_selected("faults"))
        revealing: list[StageCase] = []
        for case in cases:
            if not case.is_revealing:
                cases = chain([case], cases)
                break
            revealing.append(case)
            yield case
        first_round, others = split_first_round([*revealing, *cases])
        for case in first_round:  # The gate may stop before a cluster size has had any fault.
            self._count_combinations(case)
        self._alternatives = _subtract(others, revealing)
        yield from _subtract(first_round, revealing)
        if self._settings.depth is Depth.FULL:
            yield from self._alternatives

    def _select_retries(self, covered: set[Combination], limit: int | None) -> list[StageCase]:
        """Return up to ``limit`` other cases on the same cluster for each combination that has had no effect yet."""
        clusters = {case.combination: case.variant for case in self._list_started_faults()}
        retries = {combination: list[StageCase]() for combination in clusters if combination not in covered}
        for case in _subtract(self._alternatives, self._started):
            if case.combination in retries and case.variant == clusters[case.combination]:
                retries[case.combination].append(case)
        return [case for cases in retries.values() for case in cases[:limit]]

    def _list_started_faults(self) -> list[StageCase]:
        return [case for case in self._started if case.stage == "faults"]

    def _count_remaining_runs(self) -> int | None:
        limit = self._settings.run_limit
        return None if limit is None else limit + self.opening_count - len(self._started)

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


def _take_first(cases: Mapping[str, Iterable[StageCase]], limit: int) -> dict[str, list[StageCase]]:
    """Return the first ``limit`` of the stages' ``cases``. Two of every three are single faults."""
    faults = iter(cases["faults"])
    others = round_robin(own for stage, own in cases.items() if stage != "faults")
    taken = list(islice(round_robin([faults, others, faults]), limit))
    return {stage: [case for case in taken if case.stage == stage] for stage in cases}


def _subtract(cases: Iterable[StageCase], removed: Iterable[StageCase]) -> list[StageCase]:
    identities = set(map(id, removed))  # There are up to 100,000 cases, and hashing one is slow.
    return [case for case in cases if id(case) not in identities]


def _split_opening(fault_free: Sequence[StageCase]) -> tuple[list[StageCase], list[StageCase]]:
    """Split ``fault_free`` into the first case of each release and hazard, and all other cases."""
    first_cases: dict[str, StageCase] = {}
    for case in fault_free:
        first_cases.setdefault(case.variant.versions.kube_ovn, case)
        if case.variant.hazard:
            first_cases.setdefault(case.variant.hazard, case)
    opening = list({id(case): case for case in first_cases.values()}.values())
    return opening, _subtract(fault_free, opening)


def split_first_round(cases: Iterable[StageCase]) -> tuple[list[StageCase], list[StageCase]]:
    """Split single-fault ``cases`` into a smallest set that covers the first round, and all other cases.

    The first round is ordered by cluster, because adjacent cases on the same cluster share the simulation up to their
    fault. Step numbers differ between clusters, so a node fault is taken from a cluster on which the step lowers the
    fault tolerance, if there is one.
    """
    first_round: dict[Combination, StageCase] = {}
    others: list[StageCase] = []
    for stage_case in cases:
        combination = stage_case.combination
        chosen = first_round.setdefault(combination, stage_case)
        if _is_at_lowest_tolerance(stage_case) and not _is_at_lowest_tolerance(chosen):
            first_round[combination] = stage_case
            others.append(chosen)
        elif chosen is not stage_case:
            others.append(stage_case)
    ranks: dict[ClusterVariant, int] = {}
    for stage_case in first_round.values():
        ranks.setdefault(stage_case.variant, len(ranks))
    return sorted(first_round.values(), key=lambda item: ranks[item.variant]), others


def _is_at_lowest_tolerance(stage_case: StageCase) -> bool:
    (fault,) = stage_case.case.planned_faults
    return fault.position is Position.TOLERANCE and bool(fault.node)
