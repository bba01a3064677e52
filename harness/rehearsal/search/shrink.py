"""Shrinks a failing case: fewest faults, then fewest differences from the usual schedule, then fewest nodes.

Everything tried is an ordinary case, so the result can be replayed. It must fail in the same way: with the same verdict
for the same kind of reason, or as ``same`` says.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from itertools import combinations
from typing import TypeVar

from harness.errors import BadInput
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, Position
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import kind_of
from harness.rehearsal.worker_pool import Halt, never
from harness.tape import Edit, Source

T = TypeVar("T")
Same = Callable[[RunSummary], bool]

RUNS = 200
"""Runs that shrinking one failure may take, unless the caller says otherwise."""


@dataclass(frozen=True, slots=True)
class Shrunk:
    """The result: ``summary`` of the smallest case found, after ``runs`` runs; ``whole`` if nothing was left to try."""

    summary: RunSummary
    runs: int
    whole: bool

    @property
    def case(self) -> Case:
        return self.summary.case


def alike(failed: RunSummary) -> Same:
    """A test for runs that fail as ``failed`` did."""
    words = kind_of(failed.reasons[0]) if failed.reasons else ""
    return lambda s: s.verdict is failed.verdict and bool(s.reasons) and kind_of(s.reasons[0]) == words


def shrink(failed: RunSummary, same: Same | None = None, runs: int = RUNS, halt: Halt = never) -> Shrunk:
    """The smallest case that fails as ``failed`` does, as far as ``runs`` runs in the simulator find one before
    ``halt`` says to stop."""
    work = _Work(failed, same or alike(failed), runs, halt)
    try:
        work.faults()
        work.earlier()
        work.core()
        work.schedule()
        work.core()
        work.nodes()
    except _Spent:
        return Shrunk(work.best, work.runs, whole=False)
    return Shrunk(work.best, work.runs, whole=True)


class _Spent(Exception):
    """The allowed runs, or the time, are used up."""


class _Work:
    """The state of one shrinking; ``best`` is the smallest case that still fails."""

    def __init__(self, failed: RunSummary, same: Same, most: int, halt: Halt) -> None:
        self.best = failed
        self.runs = 0
        self._same = same
        self._most = most
        self._halt = halt
        self._edits: tuple[Edit, ...] = ()

    @property
    def _case(self) -> Case:
        return self.best.case

    def _fails(self, case: Case) -> bool:
        """Run ``case``, and keep it if it fails in the same way."""
        if self.runs >= self._most or self._halt():
            raise _Spent
        self.runs += 1
        try:
            summary, edits = single_run.traced(case)
        except BadInput:  # the procedure can't be planned on so small a cluster
            return False
        if not self._same(summary):
            return False
        self.best, self._edits = summary, edits
        return True

    def faults(self) -> None:
        """Try no fault, then one, then two...: the fewest that fail, with the usual schedule first."""
        hits = self._case.hits
        for count in range(len(hits)):
            for some in combinations(hits, count):
                fewer = replace(self._case, hits=some)
                if self._fails(fewer.under(Source())) or (self._drawn and self._fails(fewer)):
                    return

    def earlier(self) -> None:
        """Move a fault that comes during a step to before that step, where it does not depend on the exact instant."""
        for number, hit in enumerate(self._case.hits):
            if hit.position is Position.BEFORE and hit.step > 1:
                moved = replace(hit, step=hit.step - 1)
            elif hit.position is Position.DURING:
                moved = replace(hit, position=Position.BEFORE)
            elif hit.position is Position.ELECTED and hit.step > self._case.hits[0].step:
                moved = replace(hit, step=self._case.hits[0].step)
            else:
                continue
            hits = self._case.hits
            self._fails(replace(self._case, hits=(*hits[:number], moved, *hits[number + 1 :])))

    def core(self) -> None:
        """Try faults that end by themselves, with everything healed at the end, in place of a core."""
        if self._case.core:
            self._fails(replace(self._case, core=False))

    @property
    def _drawn(self) -> bool:
        return self._case.source != Source()

    def schedule(self) -> None:
        """Try the usual schedule, then as few other choices as possible: whole kinds of choices are dropped first, then
        halves."""
        if not self._drawn or self._fails(self._case.under(Source())):
            return
        self._fails(self._case)  # run once, to record the choices
        if not self._fails(self._case.under(Source(edits=self._edits))):
            return
        for kind in dict.fromkeys(kind_of_choice(edit) for edit in self._case.edits):
            self._without([edit for edit in self._case.edits if kind_of_choice(edit) == kind])
        for name in dict.fromkeys(edit.name for edit in self._case.edits):
            self._without([edit for edit in self._case.edits if edit.name == name])
        minimal(self._case.edits, lambda edits: self._fails(self._case.under(Source(edits=tuple(edits)))))
        for edit in self._case.edits:
            others = tuple(other for other in self._case.edits if other != edit)
            for value in (value for value in (1, edit.value // 2) if 0 < value < edit.value):
                if self._fails(self._case.under(Source(edits=(*others, replace(edit, value=value))))):
                    break

    def _without(self, edits: Sequence[Edit]) -> None:
        rest = tuple(edit for edit in self._case.edits if edit not in edits)
        if len(rest) < len(self._case.edits):
            self._fails(self._case.under(Source(edits=rest)))

    def nodes(self) -> None:
        """Leave out spare nodes, then members. A lab like somebody's cluster stays as it is."""
        if self._case.spec.nodes:
            return
        needed = {self._case.wanted.node, self._case.wanted.spare, *single_run.affected_nodes(self._case)}
        while self._case.spec.spares and self._case.spec.node_names()[-1] not in needed:
            if not self._fails(replace(self._case, spec=replace(self._case.spec, spares=self._case.spec.spares - 1))):
                break
        while self._case.spec.members > 1 and not self._case.spec.spares:
            if self._case.spec.node_names()[-1] in needed:
                break
            if not self._fails(replace(self._case, spec=replace(self._case.spec, members=self._case.spec.members - 1))):
                break


def kind_of_choice(edit: Edit) -> str:
    """What is chosen, without the node that it is chosen for."""
    return edit.name.partition(": ")[0]


def minimal(items: Sequence[T], fails: Callable[[Sequence[T]], bool]) -> list[T]:
    """A part of ``items`` that still ``fails`` and of which nothing more can be left out, one at a time (ddmin: Zeller
    and Hildebrandt, IEEE TSE 28(2), 2002). ``items`` are known to fail."""
    kept, parts = list(items), 2
    while len(kept) >= 2:
        size = -(-len(kept) // parts)
        for first in range(0, len(kept), size):
            if fails(rest := kept[:first] + kept[first + size :]):
                kept, parts = rest, max(parts - 1, 2)
                break
        else:
            if parts >= len(kept):
                break
            parts = min(2 * parts, len(kept))
    return [] if kept and fails([]) else kept
