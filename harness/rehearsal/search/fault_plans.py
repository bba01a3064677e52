"""Fault plans: every single fault, pairs of faults as a covering array, or all pairs.

A plan is a case with hits. All functions are pure: the same survey gives the same plans, in the same order.
"""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from math import comb, isqrt

from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.faults.catalogue import NamedFault
from harness.rehearsal.search.covering_array import covering_rows
from harness.rehearsal.search.single_faults import Place, single_faults, spread
from harness.tape import Source

DEPTHS = (0, 2, 3, 4)
"""Schedules are drawn evenly (0), or with priorities that change this many less one times (PCT)."""
PAIRS = ("covering", "all")
"""Ways to try two faults in one run: few runs in which any two values meet, or every pair there is."""

ROUNDS = 4
"""Rounds of the network in which :func:`shuffled` mixes a number."""


def schedules(count: int, seed: int | None = None) -> list[Source]:
    """``count`` schedules: that of ``seed`` (None: the happy one), then others that are drawn evenly or with priorities
    (PCT), in turn."""
    return [Source(seed), *(Source((seed or 0) + n, DEPTHS[n % len(DEPTHS)]) for n in range(1, count))]


def under(cases: Sequence[Case], sources: Sequence[Source]) -> Iterator[Case]:
    """Each case under each schedule, schedule by schedule: the first ``len(cases)`` are all cases under the first.
    Under every other one only a core is healed at the end (:mod:`harness.rehearsal.faults.partial_heal`)."""
    for number, source in enumerate(sources):
        yield from (_nth(case, number, source) for case in cases)


def _nth(case: Case, number: int, source: Source) -> Case:
    """The case under ``source``. From the second schedule on only a core is healed at the end."""
    return replace(case.under(source), core=case.core or number > 0)


def in_rounds(cases: Sequence[Case], changing: Collection[int] = ()) -> list[Case]:
    """``cases`` in an order that shows the whole procedure early: the first round has one case for each cell of the
    step x fault matrix, the second another one for each, and so on. Each round begins with the steps ``changing``, and
    goes along the diagonals of the matrix, so that its first few dozen cases have each of these steps and each kind of
    fault."""
    kinds = {name: number for number, name in enumerate(sorted({hit.trouble for case in cases for hit in case.hits}))}
    seen: Counter[tuple[tuple[int, str], ...]] = Counter()
    placed: list[tuple[int, bool, int, Case]] = []
    for case in spread(cases):
        cell = tuple((hit.step, hit.trouble) for hit in case.hits)
        diagonal = sum(kinds[hit.trouble] - hit.step for hit in case.hits[:1])
        # Steps of two: every second kind of fault first, then the others, so that all of them come early.
        reads = all(hit.step not in changing for hit in case.hits)
        placed.append((seen[cell], reads, 2 * diagonal % max(1, len(kinds)), case))
        seen[cell] += 1
    return [case for *_, case in sorted(placed, key=lambda one: one[:3])]


def shuffled(count: int) -> Iterator[int]:
    """Each number below ``count`` once, in a random order that is always the same, without a list of them.

    A Feistel network of four rounds over the next power of four; results beyond the range are sent through once more
    (cycle walking: Black and Rogaway, CT-RSA 2002).
    """
    half = max(1, ((count - 1).bit_length() + 1) // 2)
    for number in range(count):
        value = _sent(number, half)
        while value >= count:
            value = _sent(value, half)
        yield value


def _sent(value: int, half: int) -> int:
    left, right = value >> half, value & ((1 << half) - 1)
    for turn in range(ROUNDS):
        mixed = hashlib.blake2b(b"%d %d" % (turn, right), digest_size=8).digest()
        left, right = right, left ^ (int.from_bytes(mixed, "big") & ((1 << half) - 1))
    return left << half | right


class AllPairs:
    """``case`` with any two single faults, the earlier first, under each of ``sources``: millions, which are made as
    they are asked for, in an order of no pattern, so that the first of them are a fair sample."""

    def __init__(self, case: Case, hits: Sequence[PlannedFault], sources: Sequence[Source]) -> None:
        self._case = case
        self._hits = hits
        self._sources = sources

    def __len__(self) -> int:
        return comb(len(self._hits), 2) * len(self._sources)

    def __iter__(self) -> Iterator[Case]:
        for index in shuffled(len(self)):
            pair, number = divmod(index, len(self._sources))
            second = (1 + isqrt(1 + 8 * pair)) // 2  # if it is fault n, n(n-1)/2 pairs have a smaller second fault
            hits = self._hits[pair - comb(second, 2)], self._hits[second]
            yield _nth(replace(self._case, hits=hits), number, self._sources[number])


def all_pairs(
    case: Case, places: Sequence[Place], troubles: Sequence[NamedFault], sources: Sequence[Source] = ()
) -> AllPairs:
    """``case`` with any two single faults, under its own schedule if no ``sources`` are given. There are some millions:
    many nights' work."""
    hits = [single.hits[0] for single in single_faults(case, places, troubles)]
    return AllPairs(case, hits, sources or (case.source,))


@dataclass(frozen=True, slots=True)
class _Factors:
    """The six factors of a pair: place, fault and node of the first fault, then of the second. Node 0 stands for the
    operator."""

    places: Sequence[Place]
    troubles: Sequence[NamedFault]
    nodes: tuple[str, ...]

    @property
    def sizes(self) -> tuple[int, ...]:
        one = len(self.places), len(self.troubles), len(self.nodes)
        return (*one, *one)

    def meets(self, a: int, b: int, c: int, d: int) -> bool:
        kinds = a % 3, c % 3
        if kinds == (0, 0):
            return b <= d  # the first fault does not come after the second
        if a // 3 != c // 3:
            return True
        if kinds == (1, 2):
            return (self.troubles[b].hands is not None) == (d == 0)
        if kinds == (0, 2):
            return d == 0 or any(name == self.nodes[d] for name, _ in self.places[b].nodes)
        return True

    def another(self, trouble: int) -> int:
        """The next fault that hits the same: a node, or the operator."""
        order: list[int] = [*range(trouble + 1, len(self.troubles)), *range(trouble + 1)]
        return next(n for n in order if (self.troubles[n].hands is None) == (self.troubles[trouble].hands is None))

    def hit(self, place: int, trouble: int, node: int) -> PlannedFault:
        here = self.places[place]
        return PlannedFault(here.step, here.position, self.troubles[trouble].name, self.nodes[node])


def pairs(case: Case, places: Sequence[Place], troubles: Sequence[NamedFault]) -> Iterator[Case]:
    """``case`` with two faults, in few plans: any two places, any two troubles, any trouble and any place, any two
    nodes and so on meet in some plan, as far as they can meet.

    Where both faults would be the same, the second is another trouble.
    """
    names = dict.fromkeys(name for place in places for name, _ in place.nodes)
    factors = _Factors(places, troubles, ("", *names))
    for row in covering_rows(factors.sizes, factors.meets):
        first, second = factors.hit(*row[:3]), factors.hit(*row[3:])
        if first == second:
            second = factors.hit(row[3], factors.another(row[4]), row[5])
        if first != second:
            yield replace(case, hits=(first, second))
