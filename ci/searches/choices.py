"""Record the random choices of a generator by value, and replay them.

A seed describes another input as soon as its generator gets a new option or weight. A recorded choice keeps its
meaning, or fails to load.
"""

import enum
import random
from collections import defaultdict
from collections.abc import Callable, MutableSequence, Sequence
from typing import Any

MAX_NAME_LENGTH = 80


class StateDoesNotLoad(BaseException):
    """A stored state does not match its generator. Code under test that catches ``Exception`` cannot hide this."""


class RecordedRandom(random.Random):
    """A generator that appends each choice to ``recorded``.

    Without ``stored`` choices, it returns the same values as ``random.Random(seed)``. Otherwise it returns exactly the
    stored choices, and never a random one.
    """

    def __init__(self, seed: int, stored: Sequence[Any] | None = None) -> None:
        super().__init__(seed)
        self._source = random.Random(seed)
        self._stored = stored
        self.recorded: list[Any] = []

    def _take(self, sampled: Any, is_valid: Callable[[Any], bool]) -> Any:
        if self._stored is None:
            self.recorded.append(sampled)
            return sampled
        position = len(self.recorded)
        if position == len(self._stored):
            raise StateDoesNotLoad(f"the generator needs more than the {position} stored choices")
        value = self._stored[position]
        if not is_valid(value):
            raise StateDoesNotLoad(f"choice {position + 1} is {value!r}, which the generator does not offer")
        self.recorded.append(value)
        return value

    def _take_options(self, options: Sequence[Any], positions: Sequence[int]) -> list[Any]:
        if isinstance(options, range):
            return [self._take(options[position], lambda value: _is_in(value, options)) for position in positions]
        names = name_options(options)
        by_name = dict(zip(names, options, strict=True))
        return [by_name[self._take(names[position], lambda name: name in names)] for position in positions]

    def random(self) -> float:
        return self._take(self._source.random(), lambda value: isinstance(value, float) and 0 <= value < 1)

    def getrandbits(self, k: int) -> int:
        return self._take(self._source.getrandbits(k), lambda value: _is_in(value, range(2**k)))

    def randrange(self, start: int, stop: int | None = None, step: int = 1) -> int:
        options = range(start) if stop is None else range(start, stop, step)
        return self._take(self._source.randrange(start, stop, step), lambda value: _is_in(value, options))

    def randint(self, a: int, b: int) -> int:
        return self.randrange(a, b + 1)  # The inherited method would record the random bits instead of the number.

    def choice(self, seq: Sequence[Any]) -> Any:
        return self._take_options(seq, [self._source.choice(range(len(seq)))])[0]

    def choices(self, population: Sequence[Any], weights: Any = None, **options: Any) -> list[Any]:
        return self._take_options(population, self._source.choices(range(len(population)), weights, **options))

    def sample(self, population: Sequence[Any], k: int, **options: Any) -> list[Any]:
        return self._take_options(population, self._source.sample(range(len(population)), k, **options))

    def shuffle(self, x: MutableSequence[Any]) -> None:
        positions = list(range(len(x)))
        self._source.shuffle(positions)
        x[:] = self._take_options(list(x), positions)


def _is_in(value: Any, options: range) -> bool:
    return type(value) is int and value in options


def name_options(options: Sequence[Any]) -> list[str]:
    """Return a name for each option. Different options with the same description are numbered."""
    variants: dict[str, list[Any]] = defaultdict(list)
    names = []
    for option in options:
        description = _describe(option)
        if len(description) > MAX_NAME_LENGTH:
            description = ""
        if option not in variants[description]:
            variants[description].append(option)
        position = variants[description].index(option)
        is_first_with_description = bool(description) and position == 0
        names.append(description if is_first_with_description else f"{description}#{position}")
    return names


def _describe(option: Any) -> str:
    """Return a description that is the same in every process, or an empty string."""
    if isinstance(option, enum.Enum):
        return str(option.value)
    if option is None or isinstance(option, str | int | float):
        return str(option)
    if isinstance(option, tuple | list):
        return f"({' '.join(map(_describe, option))})"
    name = getattr(option, "__name__", getattr(option, "name", ""))
    return name if isinstance(name, str) else ""
