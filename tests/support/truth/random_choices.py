"""Named random choices, which come from a seed or from the stored state of a search."""

from collections import Counter
from collections.abc import Sequence
from typing import Any

from ci.searches.choices import StateDoesNotLoad, name_options
from ci.searches.state import SearchCase
from harness.tape import Tape


class RandomChoices:
    """A source of named random choices for one seed.

    With ``search``, each choice becomes part of the state under ``prefix`` and its name, and a stored choice takes
    precedence over the seed. A new state makes the same choices as its seed alone.
    """

    def __init__(self, number: int, search: SearchCase | None = None, prefix: str = "") -> None:
        self.search = search
        self._tape = Tape(seed=number)
        self._prefix = prefix
        self._uses: Counter[str] = Counter()

    def choice[T](self, name: str, among: Sequence[T]) -> T:
        return self._keep_option(name, among, self._tape.choose(name, len(among)))

    def sample[T](self, name: str, among: Sequence[T], count: int) -> list[T]:
        """Return up to ``count`` distinct items in random order."""
        return [self._keep_option(name, among, position) for position in self._sample_positions(name, among, count)]

    def percent(self, name: str, percent: int, *, applies: bool = True) -> bool:
        """Return True with a probability of ``percent`` in 100, or False unless the choice ``applies``.

        Use ``applies`` for a condition that depends on the simulator's timing, so that the state loads either way.
        """
        is_chosen = self._keep(name, applies and self._tape.choose(name, 100) < percent)
        return applies and is_chosen

    def number(self, name: str, low: int, high: int) -> int:
        return self._keep(name, low + self._tape.choose(name, high - low + 1))

    def choose_by_position[T](self, name: str, among: Sequence[T]) -> T:
        """Choose among options that depend on the simulator's timing, such as the followers. Store the position."""
        return among[self._keep(name, self._tape.choose(name, len(among))) % len(among)]

    def shuffle[T](self, name: str, among: Sequence[T]) -> list[T]:
        """Return the items in random order. The order is not stored, so use this only for formatting."""
        return [among[position] for position in self._sample_positions(name, among, len(among))]

    def _sample_positions[T](self, name: str, among: Sequence[T], count: int) -> list[int]:
        left, selected = list(range(len(among))), []
        while left and len(selected) < count:
            selected.append(left.pop(self._tape.choose(name, len(left))))
        return selected

    def _keep_option[T](self, name: str, among: Sequence[T], position: int) -> T:
        if self.search is None:
            return among[position]
        names = name_options(among)
        chosen = self._keep(name, names[position])
        if chosen not in names:
            raise StateDoesNotLoad(f"{name} is {chosen!r}, which the generator does not offer")
        return among[names.index(chosen)]

    def _keep(self, name: str, sampled: Any) -> Any:
        if self.search is None:
            return sampled
        self._uses[name] += 1
        suffix = f" {self._uses[name]}" if self._uses[name] > 1 else ""
        return self.search.keep(f"{self._prefix}{name}{suffix}", lambda: sampled)
