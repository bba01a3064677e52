"""Schedules (tapes): the sequences of choices that make simulated runs reproducible.

A choice is an integer that decides something random, such as the delay of a message. The value 0 always means no delay
or fault. An empty or all-zero schedule is therefore fault-free, and a shorter schedule or smaller values give a
simpler run. A :class:`Tape` records the values that it returns, so any run can be replayed from ``Tape.taken``.

Every choice has a name of the form ``DECISION: COMPONENT``. Names make a schedule readable, and allow one choice to be
edited without shifting the others.
"""

import random
import re
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from harness.errors import BadInput
from harness.migrations import FIXED_TIES, upgrade_schedule

VERSION = 2
"""The version of the schedule format.

Increment it when the names, order or meaning of choices change, because saved schedules then replay differently.
"""
TYPICAL_CHOICE_COUNT = 8000
"""The approximate number of random choices in a simulated run that replaces one of three members.

A priority-based schedule (see :class:`ScheduleSource`) changes its priorities at random points within this range.
"""
PRIORITY_JITTER = 0.25
"""The share of uniform noise in each choice of a priority-based schedule. Without it, some elections never finish."""

_NUMBER_PATTERN = r"\d{1,4000}"  # Python limits the number of digits that int() accepts.
_HEADER_PATTERN = re.compile(rf"tape/({_NUMBER_PATTERN})")
_RELEASES_PATTERN = re.compile(r"releases ([0-9]{1,2}\.[0-9]{1,3}),([^,]*),([^,]*)")
_SOURCE_PATTERN = re.compile(
    rf"happy|random (?P<seed>{_NUMBER_PATTERN})|pct(?P<depth>[1-9]\d?) (?P<of>{_NUMBER_PATTERN})"
)
_TURN_PATTERN = re.compile(rf"turn (?P<at>{_NUMBER_PATTERN}) (?P<seed>{_NUMBER_PATTERN})")
_EDIT_PATTERN = re.compile(rf"(?P<name>[^;#=]+)#(?P<nth>{_NUMBER_PATTERN})=(?P<value>{_NUMBER_PATTERN})")


@dataclass(frozen=True, slots=True, order=True)
class Edit:
    """An override for one random choice of a simulated run, such as the delay of one message.

    It sets the ``nth`` choice called ``name`` to ``value``. ``nth`` counts from 1.
    """

    name: str
    nth: int
    value: int

    def __str__(self) -> str:
        return f"{self.name}#{self.nth}={self.value}"


@dataclass(frozen=True, slots=True)
class Turn:
    """A point at which a schedule switches to a new seed. All choices after the first ``at`` are sampled uniformly."""

    at: int
    seed: int

    def __str__(self) -> str:
        return f"turn {self.at} {self.seed}"


@dataclass(frozen=True, slots=True)
class ScheduleSource:
    """The parameters that generate a schedule, which is the sequence of a simulation's random choices.

    If ``seed`` is None, every choice is 0. If ``depth`` is 0, choices are sampled uniformly. With a depth d above 0,
    each choice name gets a priority that makes it consistently slow or fast, and priorities change at d-1 points. This
    is probabilistic concurrency testing (PCT; Burckhardt et al., ASPLOS 2010), applied to delays instead of threads.

    ``turns`` switch to a new seed at given points, and ``edits`` override individual choices.
    """

    seed: int | None = None
    depth: int = 0
    edits: tuple[Edit, ...] = ()
    turns: tuple[Turn, ...] = ()
    releases: tuple[str, ...] = field(default=(), compare=False)
    """The Kubernetes, Kube-OVN and OVS releases of the run, if known. Other releases make other choices."""

    def __str__(self) -> str:
        """Return the one-line form that :func:`parse` accepts."""
        sampled = f"pct{self.depth} {self.seed}" if self.depth else f"random {self.seed}"
        base = "happy" if self.seed is None else sampled
        releases = [f"releases {','.join(self.releases)}"] if self.releases else []
        return "; ".join([f"tape/{VERSION}", *releases, base, *map(str, self.turns), *map(str, self.edits)])


def parse(text: str, *, plan_releases: Sequence[str] = ()) -> ScheduleSource:
    """Parse ``tape/2; releases K8S,KUBE_OVN,OVS; happy|random SEED|pctDEPTH SEED; turn AT SEED; NAME#NTH=VALUE; ...``.

    The releases are optional. The text may contain any number of turns and edits, on one or more lines.
    ``plan_releases`` are the releases of the saved plan that the schedule belongs to, which a migration may need.

    Raise :class:`BadInput` if the text is invalid or has an unknown version.
    """
    stored = [part.strip() for part in re.split(r"[;\n]", text) if part.strip()]
    head, *parts = upgrade_schedule(stored, plan_releases) or [""]
    version = _HEADER_PATTERN.fullmatch(head)
    if version is None:
        raise BadInput(
            f"invalid schedule {head[:40]!r}", todo=f'copy it from a report; it must start with "tape/{VERSION};"'
        )
    if int(version[1]) != VERSION:
        raise BadInput(
            f"unsupported schedule version {version[1]}: this ovnswap release reads version {VERSION}",
            why="the names or order of the choices changed, so it would not reproduce the run",
            todo="replay it with the ovnswap release that recorded it, or rehearse again with this release",
        )
    releases = _parse_releases(parts.pop(0)) if parts and parts[0].startswith("releases") else ()
    source = _SOURCE_PATTERN.fullmatch(parts[0]) if parts else None
    if source is None:
        problem = f"invalid schedule source {''.join(parts[:1])[:40]!r}"
        raise BadInput(problem, todo="use happy, random SEED or pctDEPTH SEED")
    turns, edits = [], []
    for part in parts[1:]:
        if turn := _TURN_PATTERN.fullmatch(part):
            turns.append(Turn(int(turn["at"]), int(turn["seed"])))
        elif (edit := _EDIT_PATTERN.fullmatch(part)) and int(edit["nth"]):
            edits.append(Edit(edit["name"].strip(), int(edit["nth"]), int(edit["value"])))
        else:
            raise BadInput(f"invalid schedule choice {part[:40]!r}", todo="use NAME#NTH=VALUE, where NTH starts at 1")
    seed = source["seed"] or source["of"]
    return ScheduleSource(int(seed) if seed else None, int(source["depth"] or 0), tuple(edits), tuple(turns), releases)


def _parse_releases(part: str) -> tuple[str, ...]:
    match = _RELEASES_PATTERN.fullmatch(part)
    if match is None:
        raise BadInput(f"invalid schedule releases {part[:40]!r}", todo="use releases KUBERNETES,KUBE_OVN,OVS")
    return match.groups()


class Tape:
    """The source of a simulation's random choices. It returns explicitly given choices first, then generated ones."""

    __slots__ = ("_counts", "_draw", "_edits", "_given", "_has_fixed_ties", "_turns", "names", "seed", "taken")

    def __init__(
        self,
        given: Sequence[int] = (),
        *,
        seed: int | None = None,
        depth: int = 0,
        edits: Iterable[Edit] = (),
        turns: Iterable[Turn] = (),
        length: int = TYPICAL_CHOICE_COUNT,
    ) -> None:
        """Use the ``given`` choices first, then generate choices as described in :class:`ScheduleSource`.

        ``length`` is the expected number of choices.
        """
        self._given = given
        self._draw: Callable[[str, int], int] = _choose_zero
        if seed is not None:
            generator = random.Random(seed)
            self._draw = _PrioritySampler(generator, depth, length).draw if depth else _UniformSampler(generator).draw
        self._edits = {(edit.name, edit.nth): edit.value for edit in edits}
        self._has_fixed_ties = bool(self._edits.pop((FIXED_TIES, 1), 0))
        self._turns = sorted(turns, key=lambda turn: turn.at, reverse=True)
        self._counts: Counter[str] = Counter()
        self.seed = seed
        self.taken: list[int] = []
        self.names: list[str] = []

    @classmethod
    def of(cls, source: ScheduleSource) -> Tape:
        return cls(seed=source.seed, depth=source.depth, edits=source.edits, turns=source.turns)

    def choose(self, name: str, n: int) -> int:
        """Return a value in ``range(n)`` for the decision ``name``. Explicit values are reduced modulo ``n``.

        Raise ValueError if ``n`` is not positive.
        """
        if n <= 0:
            raise ValueError(f"choice {name!r} needs at least one option, but has {n}")
        taken = self.taken
        if self._turns and len(taken) >= self._turns[-1].at:
            self._draw = _UniformSampler(random.Random(self._turns.pop().seed)).draw
        value = self._given[len(taken)] % n if len(taken) < len(self._given) else self._draw(name, n)
        return self._record(name, n, value)

    def break_tie(self, name: str, n: int) -> int:
        """Return a value like :meth:`choose`, but leave the values that a seed generates for other choices the same."""
        if self._has_fixed_ties:
            return 0
        position, value = len(self.taken), 0
        if position < len(self._given):
            value = self._given[position] % n
        elif self._draw is not _choose_zero:
            value = int(random.Random(f"{self.seed} {position}").random() * n)
        return self._record(name, n, value)

    def _record(self, name: str, n: int, value: int) -> int:
        """Record and return the result of a choice, which is ``value`` unless an edit overrides it."""
        if self._edits:
            self._counts[name] += 1
            override = self._edits.pop((name, self._counts[name]), None)
            value = value if override is None else override % n
        self.taken.append(value)
        self.names.append(name)
        return value

    @property
    def is_fault_free(self) -> bool:
        """Whether all further choices are 0."""
        return self._draw is _choose_zero and not (self._edits or self._turns) and len(self.taken) >= len(self._given)

    def happy(self, names: Sequence[str]) -> bool:
        """Make the default choice (0) for all decisions in ``names`` at once, if no random choices remain.

        Return whether the choices were made.
        """
        if self.is_fault_free:
            self.taken.extend(bytes(len(names)))
            self.names.extend(names)
        return self.is_fault_free

    def randomize_remaining(self, seed: int) -> None:
        """Sample all further generated choices uniformly, using ``seed``."""
        self._draw = _UniformSampler(random.Random(seed)).draw

    @property
    def unused(self) -> tuple[str, ...]:
        """The edits that have not been applied, as ``NAME#NTH``. The run has not reached those choices."""
        return tuple(f"{name}#{nth}" for name, nth in self._edits)

    def deviations(self) -> tuple[Edit, ...]:
        """Return the nonzero choices so far. Applied to the fault-free schedule, these edits reproduce this run."""
        counts: Counter[str] = Counter()
        edits = []
        for name, value in zip(self.names, self.taken, strict=True):
            counts[name] += 1
            if value:
                edits.append(Edit(name, counts[name], value))
        return tuple(edits)


def _choose_zero(name: str, n: int) -> int:
    return 0


class _UniformSampler:
    """Samples choices uniformly."""

    __slots__ = ("_random",)

    def __init__(self, generator: random.Random) -> None:
        self._random = generator.random

    def draw(self, name: str, n: int) -> int:
        return int(self._random() * n)


class _PrioritySampler:
    """A sampler that makes the choices with some names consistently large (slow) and others consistently small.

    At ``depth - 1`` random points among the first ``length`` choices, the current choice's name becomes the slowest.
    """

    __slots__ = ("_at", "_points", "_random", "_slowness")

    def __init__(self, generator: random.Random, depth: int, length: int) -> None:
        self._random = generator
        self._points = sorted((int(generator.random() * length) for _ in range(depth - 1)), reverse=True)
        self._slowness: dict[str, float] = {}
        self._at = 0

    def draw(self, name: str, n: int) -> int:
        slowness = self._slowness.get(name)
        if slowness is None:
            slowness = self._slowness[name] = self._random.random()
        if self._points and self._at >= self._points[-1]:
            self._points.pop()
            slowness = self._slowness[name] = 1.0
        self._at += 1
        return min(int((slowness * (1 - PRIORITY_JITTER) + self._random.random() * PRIORITY_JITTER) * n), n - 1)
