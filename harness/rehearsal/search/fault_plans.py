"""Generate and order fault plans: single faults, a covering array of pairs, or all pairs.

A fault plan is a case with ``hits``. All functions are pure, so the same survey gives the same plans in the same order.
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
"""The schedule depths. 0 samples uniformly; depth d uses priorities that change d - 1 times (PCT)."""
PAIRS = ("covering", "all")
"""The strategies for two faults per run: a pairwise covering array, or every possible pair."""

ROUNDS = 4
"""The number of rounds in the Feistel network of :func:`shuffled`."""


def schedules(count: int, seed: int | None = None) -> list[Source]:
    """Return ``count`` schedules. The first uses ``seed``, where None selects the default schedule.

    The others cycle through :data:`DEPTHS`, so they are sampled either uniformly or with priorities (PCT).
    """
    return [Source(seed), *(Source((seed or 0) + n, DEPTHS[n % len(DEPTHS)]) for n in range(1, count))]


def under(cases: Sequence[Case], sources: Sequence[Source]) -> Iterator[Case]:
    """Yield all cases under the first schedule, then all cases under the second, and so on.

    Every schedule after the first uses partial healing (:mod:`harness.rehearsal.faults.partial_heal`).
    """
    for number, source in enumerate(sources):
        yield from (_nth(case, number, source) for case in cases)


def _nth(case: Case, number: int, source: Source) -> Case:
    """Return ``case`` under the schedule ``source``, with partial healing for every schedule after the first."""
    return replace(case.under(source), core=case.core or number > 0)


def in_rounds(cases: Sequence[Case], changing: Collection[int] = ()) -> list[Case]:
    """Order ``cases`` so that the early runs cover the whole procedure.

    Each round contains one case for each cell of the step x fault matrix. A round starts with the steps in ``changing``
    and follows the diagonals of the matrix. Its first few dozen cases therefore include each of these steps and each
    fault type.
    """
    kinds = {name: number for number, name in enumerate(sorted({hit.trouble for case in cases for hit in case.hits}))}
    seen: Counter[tuple[tuple[int, str], ...]] = Counter()
    placed: list[tuple[int, bool, int, Case]] = []
    for case in spread(cases):
        cell = tuple((hit.step, hit.trouble) for hit in case.hits)
        diagonal = sum(kinds[hit.trouble] - hit.step for hit in case.hits[:1])
        # Use a stride of two (every second fault type, then the rest), so that all types appear early.
        reads = all(hit.step not in changing for hit in case.hits)
        placed.append((seen[cell], reads, 2 * diagonal % max(1, len(kinds)), case))
        seen[cell] += 1
    return [case for *_, case in sorted(placed, key=lambda one: one[:3])]


def shuffled(count: int) -> Iterator[int]:
    """Yield each number below ``count`` once, in a fixed pseudorandom order and in constant memory.

    This uses a four-round Feistel network over the next power of four. Results outside the range are fed through the
    network again (cycle walking: Black and Rogaway, CT-RSA 2002).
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
    """All variants of ``case`` with two faults, the earlier one first, under each schedule in ``sources``.

    There can be millions, so they are generated lazily. The order is pseudorandom, so any prefix is an unbiased sample.
    """

    def __init__(self, case: Case, hits: Sequence[PlannedFault], sources: Sequence[Source]) -> None:
        self._case = case
        self._hits = hits
        self._sources = sources

    def __len__(self) -> int:
        return comb(len(self._hits), 2) * len(self._sources)

    def __iter__(self) -> Iterator[Case]:
        for index in shuffled(len(self)):
            pair, number = divmod(index, len(self._sources))
            second = (1 + isqrt(1 + 8 * pair)) // 2  # For second fault n, n(n-1)/2 pairs have a smaller second fault.
            hits = self._hits[pair - comb(second, 2)], self._hits[second]
            yield _nth(replace(self._case, hits=hits), number, self._sources[number])


def all_pairs(
    case: Case, places: Sequence[Place], troubles: Sequence[NamedFault], sources: Sequence[Source] = ()
) -> AllPairs:
    """Return the variants of ``case`` for all pairs of faults. ``sources`` defaults to the case's own schedule.

    There are typically millions of pairs, which take many nights to run.
    """
    hits = [single.hits[0] for single in single_faults(case, places, troubles)]
    return AllPairs(case, hits, sources or (case.source,))


@dataclass(frozen=True, slots=True)
class _Factors:
    """The six factors of a pair: injection point, fault type and node for each fault. Node 0 is the operator."""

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
            return b <= d  # The first fault must not occur after the second.
        if a // 3 != c // 3:
            return True
        if kinds == (1, 2):
            return (self.troubles[b].hands is not None) == (d == 0)
        if kinds == (0, 2):
            return d == 0 or any(name == self.nodes[d] for name, _ in self.places[b].nodes)
        return True

    def another(self, trouble: int) -> int:
        """Return the index of the next fault with the same kind of target (node or operator)."""
        order: list[int] = [*range(trouble + 1, len(self.troubles)), *range(trouble + 1)]
        return next(n for n in order if (self.troubles[n].hands is None) == (self.troubles[trouble].hands is None))

    def hit(self, place: int, trouble: int, node: int) -> PlannedFault:
        here = self.places[place]
        return PlannedFault(here.step, here.position, self.troubles[trouble].name, self.nodes[node])


def pairs(case: Case, places: Sequence[Place], troubles: Sequence[NamedFault]) -> Iterator[Case]:
    """Yield a small set of two-fault variants of ``case`` that covers the factors pairwise.

    Every allowed combination of two factor values (injection points, fault types and nodes) appears in some row of the
    array. If a row has two identical faults, the second is replaced with another fault type.
    """
    names = dict.fromkeys(name for place in places for name, _ in place.nodes)
    factors = _Factors(places, troubles, ("", *names))
    for row in covering_rows(factors.sizes, factors.meets):
        first, second = factors.hit(*row[:3]), factors.hit(*row[3:])
        if first == second:
            second = factors.hit(row[3], factors.another(row[4]), row[5])
        if first != second:
            yield replace(case, hits=(first, second))
