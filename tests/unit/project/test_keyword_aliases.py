"""Check that renamed keyword arguments and dataclass fields keep working under their released names."""

from __future__ import annotations

import dataclasses
import inspect
import pickle
import runpy
from functools import reduce
from importlib import import_module

from harness import compat
from harness.rehearsal.faults.context import FaultContext
from harness.rehearsal.search.covering_array import value_pairs
from tests.support.paths import ROOT

ALIASES = [
    (module, path, new_names) for module, entry in compat.table().items() for path, new_names in entry.keywords.items()
]


def test_function_accepts_old_keyword() -> None:
    def is_compatible(_factor: int, value: int, _other_factor: int, other_value: int) -> bool:
        return value == other_value

    pairs = list(value_pairs((2, 2), meets=is_compatible))
    assert pairs == list(value_pairs((2, 2), is_compatible=is_compatible)) == [(0, 0, 1, 0), (0, 1, 1, 1)]


def test_dataclass_accepts_old_field_names() -> None:
    context = FaultContext(running=3, role="", first=True, over=False)
    assert context == FaultContext(running_members=3, role="", is_first_in_node_ips=True, is_after_last_step=False)
    assert (context.running, context.first, context.over) == (3, True, False)
    assert dataclasses.replace(context, running=2).running_members == 2
    assert dataclasses.replace(context, running_members=1).running == 1


def test_wrapped_function_and_dataclass_can_be_sent_to_workers() -> None:
    values = value_pairs, FaultContext(3, "", True, False)
    assert pickle.loads(pickle.dumps(values)) == values


def test_every_alias_refers_to_existing_parameter() -> None:
    assert ALIASES
    for module, path, new_names in ALIASES:
        target = reduce(getattr, path.split("."), import_module(module))
        parameters = inspect.signature(target).parameters
        assert set(new_names.values()) <= parameters.keys(), (module, path)
        assert not new_names.keys() & parameters.keys(), (module, path)
        if inspect.isclass(target):
            assert all(f"{path}.{old_name}" in compat.table()[module].members for old_name in new_names), (module, path)


def test_compiled_modules_have_no_keyword_aliases() -> None:
    """The wrappers would slow down the simulator, and compiled code would bypass them."""
    sources = runpy.run_path(str(ROOT / "bench" / "compile.py"))["_sources"](ROOT)
    compiled = {source.removesuffix(".py").replace("/", ".") for source in sources}
    assert "fake_raft.server" in compiled
    assert not compiled & {module for module, _, _ in ALIASES}
