"""Record the random choices of a fault, so that a stored state does not depend on the generator that found it."""

import random
from collections.abc import Sequence
from typing import Any


class FaultChoices:
    """A substitute for ``rng`` that first uses the comma-separated values in ``stored``, and records each choice."""

    def __init__(self, rng: random.Random, stored: str = "") -> None:
        self._rng = rng
        self._stored = stored.split(",") if stored else []
        self.recorded: list[str] = []

    def _take(self, sampled: object) -> str:
        self.recorded.append(self._stored.pop(0) if self._stored else str(sampled))
        return self.recorded[-1]

    def choice(self, options: Sequence[Any]) -> Any:
        names = [_name_option(option, index) for index, option in enumerate(options)]
        return dict(zip(names, options, strict=True))[self._take(self._rng.choice(names))]

    def randint(self, low: int, high: int) -> int:
        return int(self._take(self._rng.randint(low, high)))

    def random(self) -> float:
        return float(self._take(int(self._rng.random() * 100) / 100))


def _name_option(option: Any, index: int) -> str:
    """Return the value of a simple option, or else its position."""
    value = getattr(option, "value", option)
    if isinstance(value, int | float):
        return f"{value:g}"
    return value.replace(" ", "-") if isinstance(value, str) else f"#{index}"
