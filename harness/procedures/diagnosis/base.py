"""The parts of a condition: one thing that can be wrong with a cluster, and how it is found; explanations.md
says the rest."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from harness.cluster import ClusterView, NodeFiles
from harness.cluster.preflight import REFUSED, WARN, Check

Files = Mapping[str, NodeFiles]
"""Content of the database directories by node, as far as they were looked at."""

Seen = partial(Check, "", "")
"""A finding: a :class:`Check` whose id and verdict are its condition's."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Condition:
    """One entry of the catalogue. ``forbids``: whether no plan is granted because of it.

    ``find`` gives a :data:`Seen` for each place where the condition is seen. ``explains`` are
    ids of more general findings that say the same of the same hosts and databases with less: they are left out where
    this one is seen. ``general`` ones are among a plan's own checks (:mod:`.plan_checks`), which know what
    the plan is about.
    """

    id: str
    find: Callable[[ClusterView, Files], Iterable[Check]]
    forbids: bool = True
    explains: tuple[str, ...] = ()
    general: bool = False

    def found(self, view: ClusterView, files: Files | None = None) -> list[Check]:
        """What :attr:`find` gives, with the condition's id, and refused if it forbids plans."""
        verdict = REFUSED if self.forbids else WARN
        found = self.find(view, files or {})
        return [replace(one, id=one.id or self.id, verdict=one.verdict or verdict) for one in found]


def condition(name: str, **settings: Any) -> Callable[[Callable[[ClusterView, Files], Iterable[Check]]], Condition]:
    """A decorator that makes the :class:`Condition` with this id of its ``find`` function."""
    return lambda find: Condition(id=name, find=find, **settings)


@dataclass(frozen=True, slots=True)
class Finding:
    """A condition, and what was seen of it in one place."""

    condition: Condition
    check: Check

    def explains(self, other: Check) -> bool:
        """Whether this finding makes the more general check ``other`` needless: same hosts, same databases."""
        if other is self.check or other.id not in self.condition.explains:
            return False
        hosts, databases = self.check.hosts, self.check.databases
        same_hosts = not hosts or (bool(other.hosts) and set(other.hosts) <= set(hosts))
        return same_hosts and (not databases or set(other.databases) <= set(databases))
