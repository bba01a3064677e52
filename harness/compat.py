"""Lets modules and names of earlier releases go on working. ``released_names.txt`` says where they are now.

To move or rename something that was released, add it there, and change all other code to the new name. A line is

    old.module new.module OLD=:NEW OLD=other.module:NEW !instead OLD OLD

``new.module`` has all names that the line does not mention; it is ``-`` if there is none. ``:NEW`` is in
``new.module``, or in the old one if that still exists; commas make a tuple; a Python literal can stand there, too.
Names behind ``!`` have no successor: they can be imported, and a call says what does their work instead.
``old.* new.* a b`` moves modules, and ``old.* new a b`` makes one of them.
"""

from __future__ import annotations

import sys
from ast import literal_eval
from collections.abc import Iterator, Sequence
from functools import cache, partial, reduce
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec
from pathlib import Path
from types import CodeType, ModuleType
from typing import Any, NamedTuple

PACKAGES = ("harness", "fake_raft", "fake_kube")
TABLE = Path(__file__).with_name("released_names.txt")


class Released(NamedTuple):
    """What became of a released module."""

    module: str
    """Where its names are now; "" if nowhere."""
    names: dict[str, str]
    """Old name -> ``module:name`` of today, or a literal."""
    gone: dict[str, str]
    """Old name without a successor -> what does its work."""


@cache
def table() -> dict[str, Released]:
    """All released modules that are gone, or have lost names."""
    return dict(entry for line in TABLE.read_text(encoding="utf-8").splitlines() for entry in _read(line.split()))


def _read(words: list[str]) -> Iterator[tuple[str, Released]]:
    old, new, *rest = words
    if old.endswith("*"):
        each = new.endswith("*")
        yield from ((old[:-1] + name, Released(new[:-1] + name if each else new, {}, {})) for name in rest)
        return
    module = new.strip("-")
    names, gone, instead = {}, {}, ""
    for word in rest:
        name, is_there, place = word.partition("=")
        if word.startswith("!"):
            instead = word[1:]
        elif is_there:
            names[name] = (module or old) + place if place.startswith(":") else place
        else:
            gone[name] = instead
    yield old, Released(module, names, gone)


def released(module: str, name: str) -> object:
    """What ``name`` was in the released ``module``. Raises AttributeError if it had no such name."""
    there = None if name.startswith("__") else table().get(module)
    if f"{module}.{name}" in table():
        return import_module(f"{module}.{name}")
    if there is not None and name in there.gone:
        return partial(_refuse, f"{module}.{name}", there.gone[name])
    if there is None or not (there.module or name in there.names):
        raise AttributeError(f"module {module!r} has no attribute {name!r}")
    place = there.names.get(name, f"{there.module}:{name}")
    home, is_name, paths = place.partition(":")
    if not is_name:
        return literal_eval(place)
    values = tuple(reduce(_attribute, path.split("."), import_module(home)) for path in paths.split(","))
    return values if len(values) > 1 else values[0]


def _attribute(value: Any, name: str) -> Any:
    return value[name] if isinstance(value, dict) else getattr(value, name)


def _refuse(old: str, instead: str, *_: object, **__: object) -> None:
    raise NotImplementedError(f"{old} is gone; {instead} does its work")


def cells(places: Sequence[Any], faults: Sequence[Any]) -> frozenset[tuple[int, str]]:
    """The matrix of steps and faults that ``places`` and ``faults`` make."""
    return frozenset((place.step, fault.name) for place in places for fault in faults)


def takes_part(view: Any, node: Any) -> bool:
    """Whether a server runs on ``node`` that raft counts as alive, in either database."""
    live_hosts = import_module("harness.cluster.health").live_hosts
    return any(node.address in live_hosts(view, database) for database in import_module("harness.cluster").DATABASES)


# -- imports ----------------------------------------------------------------------------------------------------------


def _look_up_in(module: ModuleType) -> None:
    """Let ``module`` answer for the names that it had."""

    def look_up(name: str) -> object:
        if PathFinder.find_spec(f"{module.__name__}.{name}", vars(module).get("__path__", [])) is not None:
            raise AttributeError(name)  # a module that was not imported yet: the import goes on and does it
        return released(module.__name__, name)

    vars(module).setdefault("__getattr__", look_up)
    if any(old.startswith(f"{module.__name__}.") for old in table()):  # it was a package
        vars(module).setdefault("__path__", [])


class _Gone:
    """Makes a module that only knows where its names are now."""

    def create_module(self, spec: ModuleSpec) -> None:
        """The usual one."""

    def exec_module(self, module: ModuleType) -> None:
        _look_up_in(module)

    def get_code(self, name: str) -> CodeType | None:
        """For ``python -m``."""
        spec = find_spec(table()[name].module or "harness")
        return spec.loader.get_code(spec.name) if spec and spec.loader and hasattr(spec.loader, "get_code") else None


class _Present:
    """Loads a module of today as its own ``loader`` does, and lets it answer for the names that it had."""

    def __init__(self, loader: Any) -> None:
        self._loader = loader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: ModuleType) -> None:
        self._loader.exec_module(module)
        _look_up_in(module)


class Finder:
    """Finds released modules that are gone, and adds to the others the names that they had."""

    @classmethod
    def find_spec(
        cls, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if name.partition(".")[0] not in PACKAGES:
            return None
        for finder in sys.meta_path:
            spec = None if finder is cls else finder.find_spec(name, path, target)
            if spec is not None and spec.loader is not None and spec.origin is not None:  # no mere folder
                spec.loader = _Present(spec.loader)  # type: ignore[assignment]
                return spec
        return ModuleSpec(name, _Gone(), is_package=True) if name in table() else None  # type: ignore[arg-type]


def install() -> None:
    """Called once, by ``import harness``."""
    sys.meta_path.insert(0, Finder)
    for name, module in list(sys.modules.items()):
        if name.partition(".")[0] in PACKAGES and name != "harness":
            _look_up_in(module)


# -- type checkers ----------------------------------------------------------------------------------------------------


def stubs() -> Iterator[tuple[str, str]]:
    """(path, text) of a stub for each released module that is gone: type checkers run no code to find names."""
    for old, there in table().items():
        path = old.replace(".", "/")
        if old.startswith("harness.") and not list(TABLE.parents[1].glob(f"{path}*")):
            lines = ["from typing import Any", *([f"from {there.module} import *"] if there.module else [])]
            for name, place in {**there.names, **dict.fromkeys(there.gone, "")}.items():
                module, _, new = place.partition(":")
                is_one = new.isidentifier()
                lines += [f"from {module} import {new} as _{name}", f"{name} = _{name}"] if is_one else [f"{name}: Any"]
            yield f"{path.removeprefix('harness/')}.pyi", "\n".join(lines) + "\n"
