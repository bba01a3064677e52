"""One state of a search, and the files in which states are stored."""

import copy
import json
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Any

from ci.searches.choices import RecordedRandom, StateDoesNotLoad, name_options

DIRECTORY = "tests/data/states"
"""Each search has a file ``NAME.jsonl`` in this directory, with one state per line."""

type State = dict[str, Any]


def load_states(root: Path, search: str) -> list[State]:
    path = root / DIRECTORY / f"{search}.jsonl"
    if not path.exists():
        return []
    states = []
    for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), start=1):
        try:
            state = json.loads(line)
        except json.JSONDecodeError:
            state = None
        if not isinstance(state, dict) or "seed" not in state:
            raise StateDoesNotLoad(f"line {number} of {DIRECTORY}/{path.name} is not a JSON object with a seed")
        states.append(state)
    return states


def append_states(root: Path, search: str, states: Iterable[State]) -> None:
    """Append the states that the search's file does not have yet. Existing states keep their test IDs."""
    known = {_format(state) for state in load_states(root, search)}
    path = root / DIRECTORY / f"{search}.jsonl"
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("a", encoding="utf-8") as file:
        file.writelines(f"{line}\n" for line in map(_format, states) if line not in known)


def _format(state: State) -> str:
    return json.dumps(state, separators=(",", ":"))


class SearchCase:
    """The value of the ``search`` fixture. A new state is empty at first, and collects the test's inputs."""

    def __init__(self, seed: int, stored: State | None = None) -> None:
        self.seed = seed
        """The seed of the simulator's schedule. Derive other inputs from it only inside :meth:`keep`."""
        self.is_stored = stored is not None
        self.state: State = {"seed": seed}
        self.other_failures: list[str] = []
        self.labels: set[str] = set()
        self._stored = stored
        self._rng: RecordedRandom | None = None

    @property
    def rng(self) -> RecordedRandom:
        """A random generator whose choices are part of the state."""
        if self._rng is None:
            self._rng = RecordedRandom(self.seed, self._load("choices") if self.is_stored else None)
            self.state["choices"] = self._rng.recorded
        return self._rng

    def keep(self, name: str, create: Callable[[], Any]) -> Any:
        """Return the JSON value ``name`` of the state. Call ``create`` for it if the state is new."""
        self.state[name] = self._load(name) if self.is_stored else json.loads(json.dumps(create()))
        return copy.deepcopy(self.state[name])

    def cycle(self, name: str, options: Sequence[Any]) -> Any:
        """Return one of ``options``. Consecutive new states take them in turn, so that a search covers all."""
        names = name_options(options)
        chosen = self.keep(name, lambda: names[self.seed % len(names)])
        if chosen not in names:
            raise StateDoesNotLoad(f"{name} is {chosen!r}, which the test does not offer")
        return options[names.index(chosen)]

    def expect(self, condition: object, failure: str) -> bool:
        """Record ``failure`` unless ``condition`` is true. Return the condition, so that the test can stop.

        Use ``assert`` instead for lost rows and for a false "safe" verdict.
        """
        if not condition:
            self.other_failures.append(failure)
        return bool(condition)

    def count(self, **labels: object) -> None:
        """Count this state under each true label. The marker's ``at_least`` bounds their shares in the whole search."""
        self.labels |= {label for label, applies in labels.items() if applies}

    def check_regression(self) -> None:
        """Fail if a stored state had any failure, or if the test did not use exactly the stored inputs."""
        if self._stored is None:
            return
        assert not self.other_failures, "\n".join(self.other_failures)
        for name in sorted(self._stored.keys() | self.state.keys()):
            if self._stored.get(name) != self.state.get(name):
                raise StateDoesNotLoad(
                    f"{name} is {self._stored.get(name)!r}, but the test used {self.state.get(name)!r}"
                )

    def _load(self, name: str) -> Any:
        if self._stored is None or name not in self._stored:
            raise StateDoesNotLoad(f"the state has no {name}")
        return copy.deepcopy(self._stored[name])
