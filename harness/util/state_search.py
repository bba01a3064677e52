"""Explore all states of a small model in order of distance from the initial state."""

from collections.abc import Iterator
from heapq import heappop, heappush
from itertools import count
from typing import Any


class Explorer[S]:
    """A shortest-path search that yields each state with its distance from the initial state ``first``.

    While iterating, the caller adds each state's successors with :meth:`add`. ``known`` maps every added state to its
    distance and its predecessor. States at the same distance are yielded in insertion order.
    """

    def __init__(self, first: S, distance: Any = 0) -> None:
        self.known: dict[S, tuple[Any, S]] = {}
        self._queue: list[tuple[Any, int, S]] = []
        self._numbers = count()
        self.add(first, distance, first)

    def add(self, state: S, distance: Any, before: S) -> None:
        if state not in self.known or distance < self.known[state][0]:
            self.known[state] = distance, before
            heappush(self._queue, (distance, next(self._numbers), state))

    def __iter__(self) -> Iterator[tuple[S, Any]]:
        while self._queue:
            distance, _, state = heappop(self._queue)
            if distance == self.known[state][0]:  # Skip the entry if a shorter path has been found since.
                yield state, distance

    def path_to(self, state: S) -> list[S]:
        """Return the shortest path from the first state to ``state``, including both."""
        path = [state]
        while (before := self.known[path[-1]][1]) != path[-1]:
            path.append(before)
        return path[::-1]
