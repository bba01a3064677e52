"""Rules, findings, and what a rule can look at."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import TypeVar

from harness.addons.runbooks.reader import Runbook
from harness.cluster import CENTRAL, ClusterView
from harness.procedures.steps import SetEnv, Step
from harness.util.shipped import page_sections

S = TypeVar("S", bound=Step)

ERROR, WARNING, NOTE = "error", "warning", "note"
MEMBERSHIP = ("remove", "add", "replace")
REPAIR, RECOVERY = "repair", "recover"
_WRITES = re.compile(r"kubectl .*\b(?:apply|patch|edit|replace|create)\b|\bhelm\b|\bansible|^\S+\.(?:sh|bash|py)\b")
"""Commands that may write any object."""


@dataclass(frozen=True, slots=True)
class Finding:
    """``rule`` and ``level`` say what and how bad, ``seen`` what was found at ``line`` (from 1), ``why`` what comes of
    it, ``fact`` the address of a public page or file to read about it, ``fix`` what to write instead."""

    rule: str
    level: str
    file: str
    line: int
    seen: str
    why: str
    fact: str
    fix: str


@dataclass(frozen=True, slots=True)
class Looked:
    """A runbook and the cluster that it is bound to."""

    book: Runbook
    view: ClusterView

    @property
    def steps(self) -> tuple[Step, ...]:
        return tuple(written.step for written in self.book.steps)

    @property
    def removes(self) -> bool:
        return self.book.verb in ("remove", "replace")

    @property
    def leaver(self) -> str:
        """The address that leaves; "" if none does."""
        plan = self.book.exported
        if plan is not None:
            return plan.old.address if plan.old is not None else ""
        return self.book.node.address if self.removes or self.book.verb == REPAIR else ""

    @property
    def newcomer(self) -> str:
        """The address that comes in; "" if none does."""
        plan = self.book.exported
        if plan is not None:
            return plan.new.address if plan.new is not None else ""
        if self.book.newcomer is not None:
            return self.book.newcomer.address
        return "" if self.removes else self.book.node.address

    @property
    def end(self) -> int:
        """The line at which missing steps are reported: the last one."""
        return self.book.steps[-1].line if self.book.steps else self.book.line

    @property
    def writes_elsewhere(self) -> bool:
        """Whether some command writes objects in a way that can't be read from the file."""
        return any(
            map(_WRITES.search, [one.text for one in self.book.untried] + [one.text for one in self.book.unclear])
        )

    def of(self, *kinds: type[S]) -> Iterator[tuple[int, int, S]]:
        """(position, line, step) of every step of ``kinds``."""
        return ((at, one.line, one.step) for at, one in enumerate(self.book.steps) if isinstance(one.step, kinds))

    def before(self, at: int, *kinds: type[Step]) -> bool:
        """Whether any step of ``kinds`` comes before position ``at``."""
        return any(isinstance(step, kinds) for step in self.steps[:at])

    def node_ips(self) -> Iterator[tuple[int, int, SetEnv]]:
        """Every change of ovn-central's own list."""
        return (found for found in self.of(SetEnv) if (found[2].workload, found[2].variable) == (CENTRAL, "NODE_IPS"))


Found = Iterator[tuple[int, str]]
"""(line, what was seen)."""


@dataclass(frozen=True, slots=True)
class Rule:
    """A rule. ``check`` yields what it finds; the other texts are the same for every finding."""

    id: str
    level: str
    why: str
    fact: str
    fix: str
    check: Callable[[Looked], Found]
    verbs: tuple[str, ...] = MEMBERSHIP
    """The procedures that it speaks of."""
    hazards: tuple[int, ...] = ()
    """Numbers of the known mistakes that it finds (``scenarios/corpus``)."""

    def finding(self, file: str, line: int, seen: str) -> Finding:
        return Finding(self.id, self.level, file, line, seen, self.why, self.fact, self.fix)


AS_EXPORTED = "leave the steps as they were exported, or make the plan anew with `ovnswap plan`"
"""The fix for each rule about exported plans."""


TEXTS = page_sections(__package__, "rules.md")


def rule(
    name: str,
    check: Callable[[Looked], Found],
    *,
    level: str = ERROR,
    verbs: tuple[str, ...] = MEMBERSHIP,
    hazards: tuple[int, ...] = (),
) -> Rule:
    """The rule whose texts rules.md has."""
    told = TEXTS[name]
    return Rule(name, level, told["Why"], told["Source"], told.get("Fix", AS_EXPORTED), check, verbs, hazards)
