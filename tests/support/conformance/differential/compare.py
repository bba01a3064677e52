"""Search for a simulator run that matches a real run.

Each attempt reuses a prefix of the best sequence of choices so far and randomizes the rest. The search can therefore
resolve several races one at a time.
"""

import random
from collections.abc import Sequence
from dataclasses import dataclass

from tests.support.conformance.backends.fake import FakeRaftBackend
from tests.support.conformance.backends.protocol import Names
from tests.support.conformance.interpreter import Interpreter
from tests.support.conformance.language import Outcome, Script, Views

PAUSES = (0.01, 0.0, 0.001, 0.002, 0.003, 0.004, 0.006, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0)
"""Possible delays in seconds between two simulated operations.

Real operations always take some time, and starting a process can take seconds on a busy machine.
"""

SHORT_PAUSES = PAUSES[:4]

MAX_RUNS = 1000
"""The number of simulator runs to try before reporting a difference."""

RARE_PROBABILITY = 0.15
"""The probability of a random choice in the "rare" strategy."""


class ReplayedChoices:
    """A choice source that replays the given choices, then makes new ones according to a strategy.

    * ``random``: every choice is random.
    * ``fixed-latency``: network and disk delays keep their defaults.
    * ``short-pauses``: like ``fixed-latency``, with only the shortest pauses between operations.
    * ``rare``: most choices keep their defaults.
    * ``default``: every choice keeps its default.
    """

    def __init__(self, given: Sequence[int], seed: int, strategy: str) -> None:
        self.given = given
        self.choices: list[int] = []
        self._random = random.Random(seed)
        self._strategy = strategy

    def choose(self, name: str, n: int) -> int:
        index = len(self.choices)
        if index < len(self.given):
            choice = self.given[index] % n
        elif self._uses_default(name):
            choice = 0
        elif self._strategy == "short-pauses" and name == "pause":
            choice = self._random.randrange(len(SHORT_PAUSES))
        else:
            choice = self._random.randrange(n)
        self.choices.append(choice)
        return choice

    def _uses_default(self, name: str) -> bool:
        if self._strategy == "rare":
            return self._random.random() > RARE_PROBABILITY
        return self._strategy == "default" or name.partition(": ")[0] in FIXED_CHOICES.get(self._strategy, ())


FIXED_CHOICES = {"fixed-latency": ("delay", "fsync"), "short-pauses": ("delay", "fsync")}
STRATEGIES = ("random", "fixed-latency", "short-pauses", "fixed-latency", "short-pauses", "rare")


@dataclass(frozen=True, slots=True)
class Difference:
    """The first operation at which the closest simulator run differs, with the real and simulated results.

    The index equals the length of the script if only the final state differs.
    """

    index: int
    real: str
    fake: tuple[str, ...]
    runs: int

    def __str__(self) -> str:
        return f"operation {self.index}: real {self.real}, fake {' | '.join(self.fake)} ({self.runs} runs)"


@dataclass(slots=True)
class Attempt:
    """The result of one simulator run.

    ``agreed`` counts the matching operations, then the matching server views at the first mismatch. ``made`` lists the
    choices, and ``marks`` has the index in it at which each operation started. ``instead`` and ``real`` describe the
    simulated and real results at the mismatch.
    """

    agreed: tuple[int, int]
    marks: list[int]
    choices: list[int]
    instead: str
    real: str


def attempt(names: Names, release: str, script: Script, real: Outcome, choices: ReplayedChoices) -> Attempt:
    """Run the script on the simulator until a reply or a settled server view differs from the real run."""
    backend = FakeRaftBackend(names, release, choices)
    interpreter = Interpreter(backend)
    marks: list[int] = []
    settled = dict(real.settled)
    for index, operation in enumerate(script):
        marks.append(len(choices.choices))
        backend.run(PAUSES[choices.choose("pause", len(PAUSES))])
        reply, real_value = interpreter.do(operation), real.replies[index]
        if reply != real_value:
            return Attempt((index, 0), marks, choices.choices, repr(reply), repr(real_value))
        if index in settled and interpreter.settled is not None and interpreter.settled != settled[index]:
            return view_mismatch(index, interpreter.settled, settled[index], marks, choices)
    views = interpreter.views()
    marks.append(len(choices.choices))
    if views != real.servers:
        return view_mismatch(len(script), views, real.servers, marks, choices)
    return Attempt((len(script) + 1, 0), marks, choices.choices, "", "")


def view_mismatch(index: int, views: Views, real: Views, marks: list[int], choices: ReplayedChoices) -> Attempt:
    return Attempt(
        (index, count_equal_views(views, real)),
        marks,
        choices.choices,
        describe_differing_views(views, real),
        describe_differing_views(real, views),
    )


def count_equal_views(views: Views, real: Views) -> int:
    return sum(view == real_value for view, real_value in zip(views, real, strict=True))


def describe_differing_views(views: Views, real: Views) -> str:
    """Describe the entries of ``views`` that differ from ``real``."""
    return "; ".join(
        f"{name} {view}" for (name, view), (_, real_view) in zip(views, real, strict=True) if view != real_view
    )


def find_difference(
    names: Names, release: str, script: Script, real: Outcome, max_runs: int = MAX_RUNS
) -> Difference | None:
    """Return the difference of the closest simulator run, or None if a run matches the real one."""
    rng = random.Random(len(script))
    end = (len(script) + 1, 0)
    best = attempt(names, release, script, real, ReplayedChoices((), 0, "default"))
    instead = {best.instead: None}
    for seed in range(max_runs):
        if best.agreed == end:
            return None
        candidate = attempt(
            names, release, script, real, ReplayedChoices(prefix(best, rng), seed, STRATEGIES[seed % len(STRATEGIES)])
        )
        if candidate.agreed > best.agreed:
            best, instead = candidate, {candidate.instead: None}
        elif candidate.agreed == best.agreed:
            best = candidate  # Switch to an equally good run, to vary the starting point of the search.
            instead[candidate.instead] = None
    if best.agreed == end:
        return None
    return Difference(best.agreed[0], best.real, tuple(instead)[:6], max_runs + 1)


def prefix(best: Attempt, rng: random.Random) -> Sequence[int]:
    """Choose how many of the best run's choices to reuse.

    The prefix usually ends shortly before the mismatch. Sometimes it ends anywhere or is empty, because a much earlier
    choice can cause the mismatch.
    """
    roll = rng.random()
    if roll < 0.1:
        return ()
    steps_back = rng.randrange(len(best.marks)) if roll < 0.3 else min(len(best.marks) - 1, int(rng.expovariate(0.4)))
    mark = best.marks[-1 - steps_back]
    return best.choices[: mark if rng.random() < 0.5 else rng.randint(mark, len(best.choices))]
