"""Types for conditions and findings. A condition is a kind of cluster problem, with a function that detects it.

``manual/catalogue.md`` describes each condition for users.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from harness.cluster import ClusterView, NodeFiles
from harness.cluster.preflight import REFUSED, WARN, Check

type Files = Mapping[str, NodeFiles]
"""The contents of the inspected database directories, by node."""

Observation = partial(Check, "", "")
"""A constructor for a :class:`Check` without an ID and a verdict. :meth:`Condition.detect` fills them in."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Condition:
    """A kind of cluster problem, with the function that detects it.

    Attributes:
        find: A function that yields an :data:`Observation` for each occurrence of the condition.
        blocks_plans: Whether the condition's findings get the verdict ``refused`` instead of ``warn``.
        suppressed_ids: The IDs of less specific findings. A finding of this condition hides them if they concern the
          same hosts and databases.
        has_plan_check: Whether plans skip this condition, because their own preflight checks (:mod:`.plan_checks`)
          cover it and take the plan's target nodes into account.
    """

    id: str
    find: Callable[[ClusterView, Files], Iterable[Check]]
    blocks_plans: bool = True
    suppressed_ids: tuple[str, ...] = ()
    has_plan_check: bool = False

    def detect(self, view: ClusterView, files: Files | None = None) -> list[Check]:
        """Detect this condition in ``view``. Each result gets the condition's ID and verdict unless it has its own."""
        verdict = REFUSED if self.blocks_plans else WARN
        checks = self.find(view, files or {})
        return [replace(check, id=check.id or self.id, verdict=check.verdict or verdict) for check in checks]


def condition(name: str, **settings: Any) -> Callable[[Callable[[ClusterView, Files], Iterable[Check]]], Condition]:
    """Return a decorator that turns a ``find`` function into a :class:`Condition` with the ID ``name``."""
    return lambda find: Condition(id=name, find=find, **settings)


@dataclass(frozen=True, slots=True)
class Finding:
    """A problem that was found in a cluster: one occurrence of a :class:`Condition`."""

    condition: Condition
    check: Check

    def explains(self, other: Check) -> bool:
        """Return whether this finding makes the more general check ``other`` redundant for its hosts and databases."""
        if other is self.check or other.id not in self.condition.suppressed_ids:
            return False
        hosts, databases = self.check.hosts, self.check.databases
        same_hosts = not hosts or (bool(other.hosts) and set(other.hosts) <= set(hosts))
        return same_hosts and (not databases or set(other.databases) <= set(databases))
