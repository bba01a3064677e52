"""Generate pairwise covering arrays, which are small sets of test inputs for pairwise testing.

Each input (row) has one value for each variable (factor). Every allowed pair of values appears in at least one row.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import combinations

CompatibilityCheck = Callable[[int, int, int, int], bool]
"""A function of (a, b, c, d) that returns whether value b of factor a may share a row with value d of factor c.

It is always called with a < c.
"""

Pair = tuple[int, int, int, int]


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
