"""JSON recordings of random scripts on real servers, for checking the simulator without servers."""

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.support.conformance.backends.protocol import RaftBackend
from tests.support.conformance.language import Outcome, Script, View, Views, script, server_numbers, to_json


@dataclass(frozen=True, slots=True)
class Recording:
    """A real run, with the servers' addresses and IDs. The simulator needs them to list servers in the same order."""

    seed: int
    release: str
    script: Script
    real: Outcome
    addresses: dict[int, str]
    sids: dict[int, tuple[str, ...]]

    def address(self, number: int) -> str:
        return self.addresses[number]

    def sid(self, number: int, life: int = -1) -> str:
        return self.sids[number][life]


def record(backend: RaftBackend, seed: int, release: str, script: Script, real: Outcome) -> Recording:
    numbers = server_numbers(script)
    sids = {number: tuple(backend.sid(number, life) for life in range(backend.lives(number))) for number in numbers}
    return Recording(seed, release, script, real, {number: backend.address(number) for number in numbers}, sids)


def save(recorded: Recording, directory: Path) -> Path:
    directory.mkdir(parents=True, exist_ok=True)
    count = len(list(directory.glob(f"{recorded.seed}*.json")))
    path = directory / f"{recorded.seed}{f'-{count}' if count else ''}.json"
    path.write_text(json.dumps(to_json(recorded), indent=1) + "\n", encoding="utf-8")
    return path


def load(path: Path) -> Recording:
    """Load a recording. Raise OSError, ValueError or KeyError if the file is not a valid recording."""
    value: dict[str, Any] = json.loads(path.read_text(encoding="utf-8"))
    real = value["real"]
    settled = tuple((index, _views(views)) for index, views in real.get("settled", ()))
    return Recording(
        value["seed"],
        value["release"],
        script(value["script"]),
        Outcome(tuple(real["replies"]), _views(real["servers"]), settled),
        {int(number): address for number, address in value["addresses"].items()},
        {int(number): tuple(sids) for number, sids in value["sids"].items()},
    )


def _views(values: list[Any]) -> Views:
    return tuple((name, _view(view)) for name, view in values)


def _view(value: dict[str, Any]) -> View:
    lists = {name: tuple(value[name]) for name in ("members", "pending")}
    rows = None if value["rows"] is None else tuple(value["rows"])
    return View(**{**value, **lists, "rows": rows})
