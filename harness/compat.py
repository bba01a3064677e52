"""Keep the modules and names of earlier releases importable. ``released_names.txt`` lists their current locations.

Every alias stays forever. Do not rename importable names, and re-export them when you split a module
(see "Public API" in docs/architecture.md). The line format is:

    old.module new.module OLD=:NEW OLD=other.module:NEW !instead OLD OLD

``new.module`` provides every name that the line does not mention. Write ``-`` if there is no such module. ``:NEW``
refers to ``new.module``, or to the old module if that still exists. Comma-separated names form a tuple, and a Python
literal is also accepted. Names after ``!`` have no successor. They can be imported, but calling them raises an error
that names the alternative. ``old.* new.* a b`` moves several modules, and ``old.* new a b`` merges them into one.

``Class.old=new`` keeps a renamed method or attribute. It belongs on the line of the module that now defines the class.

``function(old)=new``, ``Class.method(old)=new`` and ``Class(old)=new`` keep a renamed keyword argument, and belong on
the same line. A renamed dataclass field needs both ``Class.old=new`` and ``Class(old)=new``. Each such call goes
through a wrapper, so do not rename released parameters or fields in the modules that ``bench/compile.py`` compiles.
"""

from __future__ import annotations

import sys
from ast import literal_eval
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache, partial, reduce, wraps
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec
from pathlib import Path
from types import CodeType, ModuleType
from typing import Any, NamedTuple

PACKAGES = ("harness", "fake_raft", "fake_kube")
TABLE = Path(__file__).with_name("released_names.txt")


class Released(NamedTuple):
    """The current locations of the names that one module exported in an earlier release."""

    module: str
    """The module that now provides the names, or "" if there is none."""
    names: dict[str, str]
    """Maps an old name to its current ``module:name``, or to a literal."""
    gone: dict[str, str]
    """Maps an old name without a successor to the suggested alternative."""
    members: dict[str, str]
    """Maps ``Class.old`` to the current name of that method or attribute."""
    keywords: dict[str, dict[str, str]]
    """Maps a function, ``Class.method`` or class to the current names of its renamed keyword arguments."""


@cache
def table() -> dict[str, Released]:
    """Return the modules of earlier releases that have since been removed, or from which names have moved."""
    return dict(entry for line in TABLE.read_text(encoding="utf-8").splitlines() for entry in _parse_line(line.split()))


def _parse_line(fields: list[str]) -> Iterator[tuple[str, Released]]:
    old, new, *rest = fields
    if old.endswith("*"):
        keeps_names = new.endswith("*")
        for name in rest:
            yield old[:-1] + name, Released(new[:-1] + name if keeps_names else new, {}, {}, {}, {})
        return
    module = new.strip("-")
    names, gone, members, instead = {}, {}, {}, ""
    keywords: dict[str, dict[str, str]] = {}
    for word in rest:
        name, has_target, target = word.partition("=")
        if word.startswith("!"):
            instead = word[1:]
        elif has_target and name.endswith(")"):
            function, _, keyword = name[:-1].partition("(")
            keywords.setdefault(function, {})[keyword] = target
        elif has_target and "." in name:
            members[name] = target
        elif has_target:
            names[name] = (module or old) + target if target.startswith(":") else target
        else:
            gone[name] = instead
    yield old, Released(module, names, gone, members, keywords)


def released(module: str, name: str) -> object:
    """Return the object that ``module.name`` referred to in an earlier release. Raise AttributeError if unknown."""
    entry = None if name.startswith("__") else table().get(module)
    if f"{module}.{name}" in table():
        return import_module(f"{module}.{name}")
    if entry is not None and name in entry.gone:
        return partial(_raise_removed, f"{module}.{name}", entry.gone[name])
    if entry is None or not (entry.module or name in entry.names):
        raise AttributeError(f"module {module!r} has no attribute {name!r}")
    target = entry.names.get(name, f"{entry.module}:{name}")
    target_module, is_name, paths = target.partition(":")
    if not is_name:
        return literal_eval(target)
    values = tuple(reduce(_attribute, path.split("."), import_module(target_module)) for path in paths.split(","))
    return values if len(values) > 1 else values[0]


def _attribute(value: Any, name: str) -> Any:
    return value[name] if isinstance(value, dict) else getattr(value, name)


def _raise_removed(old: str, alternative: str, *_: object, **__: object) -> None:
    raise NotImplementedError(f"{old} was removed; use {alternative} instead")


def cells(places: Sequence[Any], faults: Sequence[Any]) -> frozenset[tuple[int, str]]:
    """Return every (step number, fault name) pair for the injection points ``places`` and the faults ``faults``.

    This function exists only for code that was written for an earlier release.
    """
    return frozenset((place.step, fault.name) for place in places for fault in faults)


def takes_part(view: Any, node: Any) -> bool:
    """Check whether ``node`` runs a live member of either database."""
    live_hosts = import_module("harness.cluster.health").live_hosts
    return any(node.address in live_hosts(view, database) for database in import_module("harness.cluster").DATABASES)


# -- imports ----------------------------------------------------------------------------------------------------------


class _MemberAlias:
    """A descriptor that forwards reads and writes of a renamed class member to its current name."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __get__(self, instance: object, owner: type | None = None) -> object:
        return getattr(owner if instance is None else instance, self._name)

    def __set__(self, instance: object, value: object) -> None:
        setattr(instance, self._name, value)


def _add_member_aliases(module: ModuleType) -> None:
    members = table()[module.__name__].members if module.__name__ in table() else {}
    for old_path, new_name in members.items():
        class_name, _, old_name = old_path.partition(".")
        setattr(vars(module)[class_name], old_name, _MemberAlias(new_name))


def _accept_old_keywords(function: Callable[..., object], new_names: Mapping[str, str]) -> Callable[..., object]:
    """Wrap ``function`` so that it also accepts old keyword names. ``new_names`` maps them to the current names.

    If a call has both keywords, the old one takes precedence. ``dataclasses.replace`` relies on this, because it adds
    the current value of every field that the caller did not name.
    """

    @wraps(function)
    def call(*arguments: object, **keywords: object) -> object:
        if keywords:
            for old_name in new_names.keys() & keywords.keys():
                keywords[new_names[old_name]] = keywords.pop(old_name)
        return function(*arguments, **keywords)

    return call


def _add_keyword_aliases(module: ModuleType) -> None:
    keywords = table()[module.__name__].keywords if module.__name__ in table() else {}
    for path, new_names in keywords.items():
        class_name, _, name = path.rpartition(".")
        owner = vars(module)[class_name] if class_name else module
        if isinstance(vars(owner)[name], type):
            owner, name = vars(owner)[name], "__init__"
        function = vars(owner)[name]
        if isinstance(function, classmethod | staticmethod):
            setattr(owner, name, type(function)(_accept_old_keywords(function.__func__, new_names)))
        else:
            setattr(owner, name, _accept_old_keywords(function, new_names))


def _install_getattr(module: ModuleType) -> None:
    """Add a ``__getattr__`` to ``module`` that resolves its released names, and aliases for members and keywords."""

    def look_up(name: str) -> object:
        if PathFinder.find_spec(f"{module.__name__}.{name}", vars(module).get("__path__", [])) is not None:
            raise AttributeError(name)  # This submodule is not imported yet, so let the import system load it.
        return released(module.__name__, name)

    vars(module).setdefault("__getattr__", look_up)
    _add_member_aliases(module)
    _add_keyword_aliases(module)
    # If the module used to be a package, give it a __path__, so that its former submodules can be imported.
    if any(old.startswith(f"{module.__name__}.") for old in table()):
        vars(module).setdefault("__path__", [])


def _list_exported_names(removed: str) -> list[str]:
    """Return the names that ``from removed import *`` binds: those of its successor, and its own old names."""
    entry = table()[removed]
    current = vars(import_module(entry.module)) if entry.module else {}
    exported = current.get("__all__", [name for name in current if not name.startswith("_")])
    return [*exported, *entry.names]


class _RemovedModuleLoader:
    """A loader for removed modules. It creates an empty module that forwards to the new locations."""

    def create_module(self, spec: ModuleSpec) -> None:
        """Use the default module creation."""

    def exec_module(self, module: ModuleType) -> None:
        def look_up(name: str) -> object:
            return _list_exported_names(module.__name__) if name == "__all__" else released(module.__name__, name)

        module.__getattr__ = look_up  # type: ignore[method-assign]
        _install_getattr(module)

    def get_code(self, name: str) -> CodeType | None:
        """Return the code of the successor module, so that ``python -m`` works with the old name."""
        spec = find_spec(table()[name].module or "harness")
        return spec.loader.get_code(spec.name) if spec and spec.loader and hasattr(spec.loader, "get_code") else None


class _AliasingLoader:
    """A wrapper around the loader of an existing module. It adds the module's released names after loading."""

    def __init__(self, loader: Any) -> None:
        self._loader = loader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: ModuleType) -> None:
        self._loader.exec_module(module)
        _install_getattr(module)


class Finder:
    """An import hook that keeps code written for earlier ovnswap releases working.

    If a module listed in ``released_names.txt`` no longer exists, the hook creates a substitute that forwards to the
    new locations. If a module still exists, the hook loads it normally and adds aliases for its moved or renamed names.
    """

    @classmethod
    def find_spec(
        cls, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        # The pytest plugin's current modules need no aliases, so leave them to pytest's own import hook.
        is_former_plugin_module = name.startswith("_ovnswap_pytest.") and name in table()
        if name.partition(".")[0] not in PACKAGES and not is_former_plugin_module:
            return None
        for finder in sys.meta_path:
            spec = None if finder is cls else finder.find_spec(name, path, target)
            if spec is not None and spec.loader is not None and spec.origin is not None:  # Skip plain directories.
                spec.loader = _AliasingLoader(spec.loader)  # type: ignore[assignment]
                return spec
        return ModuleSpec(name, _RemovedModuleLoader(), is_package=True) if name in table() else None  # type: ignore[arg-type]


def install() -> None:
    """Register :class:`Finder` and patch the modules that are already imported. ``import harness`` calls this once."""
    sys.meta_path.insert(0, Finder)
    for name, module in list(sys.modules.items()):
        if name.partition(".")[0] in PACKAGES and name != "harness":
            _install_getattr(module)


# -- type checkers ----------------------------------------------------------------------------------------------------


def stubs() -> Iterator[tuple[str, str]]:
    """Yield (path, content) of a stub for each removed module, because type checkers do not run import hooks."""
    for old, entry in table().items():
        path = old.replace(".", "/")
        if old.startswith("harness.") and not list(TABLE.parents[1].glob(f"{path}*")):
            lines = ["from typing import Any", *([f"from {entry.module} import *"] if entry.module else [])]
            renamed = table()[entry.module].names if entry.module in table() else {}
            for name, target in {**renamed, **entry.names, **dict.fromkeys(entry.gone, "")}.items():
                module, _, new = target.partition(":")
                is_single_name = new.isidentifier()
                lines += (
                    [f"from {module} import {new} as _{name}", f"{name} = _{name}"]
                    if is_single_name
                    else [f"{name}: Any"]
                )
            yield f"{path.removeprefix('harness/')}.pyi", "\n".join(lines) + "\n"
