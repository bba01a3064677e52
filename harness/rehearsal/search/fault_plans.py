"""Generate the sets of faults to test: single faults, a covering array of pairs, or all pairs.

A fault plan is a case with its faults filled in. All functions are pure, so the same injection points give the same
fault plans in the same order.

A covering array is a small set of test inputs for pairwise testing. Each input (row) has one value for each variable
(factor). Every allowed pair of values appears in at least one row.
"""

import hashlib
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import combinations
from math import comb, isqrt

from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults.catalogue import NamedFault
from harness.rehearsal.search.single_faults import InjectionPoint, pseudorandom_order, single_faults
from harness.tape import ScheduleSource

PCT_DEPTHS = (0, 2, 3, 4)
"""The ways to sample random delays, as values for the ``depth`` of :class:`harness.tape.ScheduleSource`.

0 samples uniformly. A value d > 0 makes some components consistently slow, and changes them d - 1 times in a run.
"""
PAIR_STRATEGIES = ("covering", "all")
"""The strategies for two faults per run: a pairwise covering array, or every possible pair."""

FEISTEL_ROUNDS = 4
"""The number of rounds in the Feistel network of :func:`shuffled_indexes`."""

type CompatibilityCheck = Callable[[int, int, int, int], bool]
"""A function of (a, b, c, d) that returns whether value b of factor a may share a row with value d of factor c.

It is always called with a < c.
"""

type Pair = tuple[int, int, int, int]


def schedules(count: int, seed: int | None = None) -> list[ScheduleSource]:
    """Return ``count`` schedules, each of which is one variation of the simulator's delays and event order.

    The first uses ``seed``, where None selects the default schedule. The others cycle through :data:`PCT_DEPTHS`, so
    they are sampled either uniformly or with priorities (probabilistic concurrency testing, PCT).
    """
    return [
        ScheduleSource(seed),
        *(ScheduleSource((seed or 0) + n, PCT_DEPTHS[n % len(PCT_DEPTHS)]) for n in range(1, count)),
    ]


def with_schedules(cases: Sequence[Case], sources: Sequence[ScheduleSource]) -> Iterator[Case]:
    """Yield every case once for each schedule (variation of delays and event order), one schedule after another.

    From the second schedule on, some nodes may stay broken at the end of a run
    (:mod:`harness.rehearsal.faults.partial_heal`).
    """
    for number, source in enumerate(sources):
        yield from (_with_nth_schedule(case, number, source) for case in cases)


def _with_nth_schedule(case: Case, number: int, source: ScheduleSource) -> Case:
    """Return ``case`` with the delays of ``source``. If ``number`` is above 0, some nodes may stay broken."""
    return replace(case.with_schedule(source), core=case.core or number > 0)


def order_in_rounds(cases: Sequence[Case], changing: Collection[int] = ()) -> list[Case]:
    """Order ``cases`` so that a rehearsal that stops early has still covered the whole procedure.

    The result consists of rounds, each with one case for every (step, fault type) combination. A round starts with the
    steps that modify the cluster, whose numbers are in ``changing``. Both the step and the fault type vary from one
    case to the next, so the first few dozen cases include each of these steps and each fault type.

    If a step lowers the fault tolerance, the first round injects its node faults at the lowest tolerance.
    """
    kinds = {
        name: number
        for number, name in enumerate(sorted({fault.fault_name for case in cases for fault in case.planned_faults}))
    }
    counts: Counter[tuple[tuple[int, str], ...]] = Counter()
    ranked: list[tuple[int, bool, int, Case]] = []
    for case in sorted(pseudorandom_order(cases), key=_is_node_fault_at_lowest_tolerance, reverse=True):
        cell = tuple((fault.step, fault.fault_name) for fault in case.planned_faults)
        diagonal = sum(kinds[fault.fault_name] - fault.step for fault in case.planned_faults[:1])
        # Cases with the same diagonal pair each step with a different fault type. Take every second diagonal first, so
        # that all fault types appear early.
        is_read_only = all(fault.step not in changing for fault in case.planned_faults)
        ranked.append((counts[cell], is_read_only, 2 * diagonal % max(1, len(kinds)), case))
        counts[cell] += 1
    return [case for *_, case in sorted(ranked, key=lambda entry: entry[:3])]


def _is_node_fault_at_lowest_tolerance(case: Case) -> bool:
    return (
        len(case.planned_faults) == 1
        and case.planned_faults[0].position is Position.TOLERANCE
        and bool(case.planned_faults[0].node)
    )


def shuffled_indexes(count: int) -> Iterator[int]:
    """Yield each number below ``count`` once, in a fixed pseudorandom order and in constant memory.

    This uses a four-round Feistel network over the next power of four. Results outside the range are fed through the
    network again (cycle walking: Black and Rogaway, CT-RSA 2002).
    """
    half = max(1, ((count - 1).bit_length() + 1) // 2)
    for number in range(count):
        value = _permute(number, half)
        while value >= count:
            value = _permute(value, half)
        yield value


def _permute(value: int, half: int) -> int:
    left, right = value >> half, value & ((1 << half) - 1)
    for turn in range(FEISTEL_ROUNDS):
        mixed = hashlib.blake2b(b"%d %d" % (turn, right), digest_size=8).digest()
        left, right = right, left ^ (int.from_bytes(mixed, "big") & ((1 << half) - 1))
    return left << half | right


class AllPairs:
    """All variants of ``case`` with two faults, the earlier one first, under each schedule in ``sources``.

    There can be millions, so they are generated lazily. The order is pseudorandom, so any prefix is an unbiased sample.
    """

    def __init__(self, case: Case, planned_faults: Sequence[PlannedFault], sources: Sequence[ScheduleSource]) -> None:
        self._case = case
        self._faults = planned_faults
        self._sources = sources

    def __len__(self) -> int:
        return comb(len(self._faults), 2) * len(self._sources)

    def __iter__(self) -> Iterator[Case]:
        for index in shuffled_indexes(len(self)):
            pair, number = divmod(index, len(self._sources))
            # Pairs are numbered in order of their second fault, and n(n-1)/2 pairs come before second fault n. Solve
            # for n.
            second = (1 + isqrt(1 + 8 * pair)) // 2
            faults = self._faults[pair - comb(second, 2)], self._faults[second]
            yield _with_nth_schedule(replace(self._case, planned_faults=faults), number, self._sources[number])


def all_pairs(
    case: Case,
    injection_points: Sequence[InjectionPoint],
    named_faults: Sequence[NamedFault],
    sources: Sequence[ScheduleSource] = (),
) -> AllPairs:
    """Return the variants of ``case`` for all pairs of faults. ``sources`` defaults to the case's own schedule.

    There are typically millions of pairs, which take days to run.
    """
    faults = [single.planned_faults[0] for single in single_faults(case, injection_points, named_faults)]
    return AllPairs(case, faults, sources or (case.source,))


@dataclass(frozen=True, slots=True)
class _FaultPairFactors:
    """The six variables of a pair of faults: the injection point, fault type and target node of each fault.

    Node number 0 stands for the operator.
    """

    points: Sequence[InjectionPoint]
    faults: Sequence[NamedFault]
    nodes: tuple[str, ...]

    @property
    def sizes(self) -> tuple[int, ...]:
        per_fault = len(self.points), len(self.faults), len(self.nodes)
        return (*per_fault, *per_fault)

    def are_compatible(self, a: int, b: int, c: int, d: int) -> bool:
        kinds = a % 3, c % 3
        if kinds == (0, 0):
            return b <= d  # The first fault must not occur after the second.
        if a // 3 != c // 3:
            return True
        if kinds == (1, 2):
            return (self.faults[b].operator_fault is not None) == (d == 0)
        if kinds == (0, 2):
            return d == 0 or any(name == self.nodes[d] for name, _ in self.points[b].nodes)
        return True

    def next_similar_fault(self, fault_index: int) -> int:
        """Return the index of the next fault with the same kind of target (node or operator)."""
        order: list[int] = [*range(fault_index + 1, len(self.faults)), *range(fault_index + 1)]
        return next(
            n
            for n in order
            if (self.faults[n].operator_fault is None) == (self.faults[fault_index].operator_fault is None)
        )

    def planned_fault(self, point_index: int, fault_index: int, node: int) -> PlannedFault:
        point = self.points[point_index]
        return PlannedFault(
            point.step, point.position, self.faults[fault_index].name, self.nodes[node], point.tolerance
        )


def covering_fault_pairs(
    case: Case, injection_points: Sequence[InjectionPoint], faults: Sequence[NamedFault]
) -> Iterator[Case]:
    """Yield a small set of two-fault variants of ``case``, chosen by pairwise (all-pairs) testing.

    Every allowed combination of two factor values (injection points, fault types and nodes) appears in some row of the
    array. If a row has two identical faults, the second is replaced with another fault type.
    """
    names = dict.fromkeys(name for point in injection_points for name, _ in point.nodes)
    factors = _FaultPairFactors(injection_points, faults, ("", *names))
    for row in covering_rows(factors.sizes, factors.are_compatible):
        first, second = factors.planned_fault(*row[:3]), factors.planned_fault(*row[3:])
        if first == second:
            second = factors.planned_fault(row[3], factors.next_similar_fault(row[4]), row[5])
        if first != second:
            yield replace(case, planned_faults=(first, second))


def always_compatible(a: int, b: int, c: int, d: int) -> bool:
    return True


def value_pairs(sizes: Sequence[int], is_compatible: CompatibilityCheck = always_compatible) -> Iterator[Pair]:
    """Yield (factor, value, other factor, other value) for every combination that ``is_compatible`` allows.

    Factor ``i`` has ``sizes[i]`` values.
    """
    for a, c in combinations(range(len(sizes)), 2):
        for b in range(sizes[a]):
            yield from ((a, b, c, d) for d in range(sizes[c]) if is_compatible(a, b, c, d))


def covering_rows(
    sizes: Sequence[int], is_compatible: CompatibilityCheck = always_compatible
) -> Iterator[tuple[int, ...]]:
    """Yield rows until every allowed pair of values is covered. Factor ``i`` has ``sizes[i]`` values.

    A pair is skipped if no complete row can contain it. Rows are built greedily, one at a time, as in AETG (Cohen and
    others, IEEE TSE 23(7), 1997). No randomness is used, so every process generates the same rows.
    """
    todo = dict.fromkeys(value_pairs(sizes, is_compatible))
    while todo:
        first = next(iter(todo))
        row = _complete_row({first[0]: first[1], first[2]: first[3]}, sizes, is_compatible, todo)
        if row is None:
            del todo[first]
            continue
        for a, c in combinations(range(len(sizes)), 2):
            todo.pop((a, row[a], c, row[c]), None)
        yield tuple(row[factor] for factor in range(len(sizes)))


def _complete_row(
    row: dict[int, int], sizes: Sequence[int], is_compatible: CompatibilityCheck, uncovered_pairs: dict[Pair, None]
) -> dict[int, int] | None:
    """Complete ``row``, preferring the values that cover the most new pairs. Return None if that is impossible."""
    if len(row) == len(sizes):
        return row
    factor = min(f for f in range(len(sizes)) if f not in row)
    allowed = [
        v for v in range(sizes[factor]) if all(is_compatible(*_ordered_pair(factor, v, f, w)) for f, w in row.items())
    ]
    gain = {v: sum(_ordered_pair(factor, v, f, w) in uncovered_pairs for f, w in row.items()) for v in allowed}
    for value in sorted(allowed, key=lambda v: (-gain[v], v)):
        completed = _complete_row({**row, factor: value}, sizes, is_compatible, uncovered_pairs)
        if completed is not None:
            return completed
    return None


def _ordered_pair(a: int, b: int, c: int, d: int) -> Pair:
    return (a, b, c, d) if a < c else (c, d, a, b)
