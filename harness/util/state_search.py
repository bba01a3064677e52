"""Looks at every state of a small model, the nearest first."""

from __future__ import annotations

from collections.abc import Iterator
from heapq import heappop, heappush
from itertools import count
from typing import Any, Generic, TypeVar

S = TypeVar("S")


class Explorer(Generic[S]):
    """Yields each state with its distance from the ``first`` one; the caller adds the states that can follow it.

    ``known`` has every state that was added, with its distance and the state before it. Of states that are equally far
    the one that was added first comes first.
    """

    def __init__(self, first: S, distance: Any = 0) -> None:
        self.known: dict[S, tuple[Any, S]] = {}
        self._ahead: list[tuple[Any, int, S]] = []
        self._numbers = count()
        self.add(first, distance, first)

    def add(self, state: S, distance: Any, before: S) -> None:
        if state not in self.known or distance < self.known[state][0]:
            self.known[state] = distance, before
            heappush(self._ahead, (distance, next(self._numbers), state))

    def __iter__(self) -> Iterator[tuple[S, Any]]:
        while self._ahead:
            distance, _, state = heappop(self._ahead)
            if distance == self.known[state][0]:  # otherwise a shorter way was found since
                yield state, distance

    def way(self, state: S) -> list[S]:
        """The states on the shortest way from the first one to ``state``, both included."""
        way = [state]
        while (before := self.known[way[-1]][1]) != way[-1]:
            way.append(before)
        return way[::-1]
