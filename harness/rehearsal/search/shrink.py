"""Shrink a failing case by minimizing its faults, then its random delays, then its nodes.

Every candidate is an ordinary case, so the result can be replayed. A candidate must fail with the same verdict and the
same kind of reason, unless the caller supplies its own predicate as ``is_same_failure``.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from itertools import combinations

from harness.errors import BadInput
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, Position
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import failure_key
from harness.rehearsal.worker_pool import StopPredicate, never
from harness.tape import Edit, ScheduleSource

type FailurePredicate = Callable[[RunSummary], bool]

DEFAULT_MAX_RUNS = 200
"""The default maximum number of runs for shrinking one failure."""


@dataclass(frozen=True, slots=True)
class ShrinkResult:
    """The smallest failure found after ``runs`` runs. ``is_complete`` is true if shrinking ran to completion."""

    summary: RunSummary
    runs: int
    is_complete: bool

    @property
    def case(self) -> Case:
        return self.summary.case


def same_failure_predicate(failed: RunSummary) -> FailurePredicate:
    """Return a predicate for runs that fail like ``failed``: the same verdict, and the same kind of first reason."""
    key = failure_key(failed)
    return lambda summary: bool(summary.reasons) and failure_key(summary) == key


def shrink(
    failed: RunSummary,
    is_same_failure: FailurePredicate | None = None,
    runs: int = DEFAULT_MAX_RUNS,
    should_stop: StopPredicate = never,
) -> ShrinkResult:
    """Search the simulator for the smallest case that fails like ``failed``.

    Stop after ``runs`` runs or when ``should_stop`` returns true.
    """
    shrinker = _Shrinker(failed, is_same_failure or same_failure_predicate(failed), runs, should_stop)
    try:
        shrinker.minimize_faults()
        shrinker.move_faults_earlier()
        shrinker.drop_partial_healing()
        shrinker.minimize_schedule()
        shrinker.drop_partial_healing()
        shrinker.minimize_nodes()
    except _Spent:
        return ShrinkResult(shrinker.best, shrinker.runs, is_complete=False)
    return ShrinkResult(shrinker.best, shrinker.runs, is_complete=True)


class _Spent(Exception):
    """Raised when the run limit is reached or a stop is requested."""


class _Shrinker:
    """The state of one shrink operation. ``best`` is the summary of the smallest case that still fails."""

    def __init__(self, failed: RunSummary, same: FailurePredicate, most: int, halt: StopPredicate) -> None:
        self.best = failed
        self.runs = 0
        self._is_same_failure = same
        self._max_runs = most
        self._halt = halt
        self._edits: tuple[Edit, ...] = ()

    @property
    def _case(self) -> Case:
        return self.best.case

    def _still_fails(self, case: Case) -> bool:
        """Run ``case``, and keep it if it fails in the same way."""
        if self.runs >= self._max_runs or self._halt():
            raise _Spent
        self.runs += 1
        try:
            summary, edits = single_run.run_traced(case)
        except BadInput:  # The procedure cannot be planned on such a small cluster.
            return False
        if not self._is_same_failure(summary):
            return False
        self.best, self._edits = summary, edits
        return True

    def minimize_faults(self) -> None:
        """Find the smallest subset of the faults that still fails. Try each subset without random delays first."""
        planned = self._case.planned_faults
        for count in range(len(planned)):
            for subset in combinations(planned, count):
                fewer = replace(self._case, planned_faults=subset)
                if self._still_fails(fewer.with_schedule(ScheduleSource())) or (
                    self._has_custom_schedule and self._still_fails(fewer)
                ):
                    return

    def move_faults_earlier(self) -> None:
        """Try to move each fault to an earlier injection point, in case the failure does not need exact timing."""
        for number, fault in enumerate(self._case.planned_faults):
            if fault.position is Position.BEFORE and fault.step > 1:
                moved = replace(fault, step=fault.step - 1)
            elif fault.position in (Position.DURING, Position.TOLERANCE):
                moved = replace(fault, position=Position.BEFORE, tolerance=0)
            elif fault.position is Position.ELECTED and fault.step > self._case.planned_faults[0].step:
                moved = replace(fault, step=self._case.planned_faults[0].step)
            else:
                continue
            planned = self._case.planned_faults
            self._still_fails(replace(self._case, planned_faults=(*planned[:number], moved, *planned[number + 1 :])))

    def drop_partial_healing(self) -> None:
        """Try to reproduce the failure with all nodes healed at the end, instead of leaving some broken."""
        if self._case.core:
            self._still_fails(replace(self._case, core=False))

    @property
    def _has_custom_schedule(self) -> bool:
        return self._case.source != ScheduleSource()

    def minimize_schedule(self) -> None:
        """Minimize the random delays and reorderings (deviations from the default schedule) that the failure needs.

        Try the default schedule first. Otherwise drop whole kinds of choices, then bisect the remaining ones.
        """
        if not self._has_custom_schedule or self._still_fails(self._case.with_schedule(ScheduleSource())):
            return
        self._still_fails(self._case)  # Run once to record the choices.
        if not self._still_fails(self._case.with_schedule(ScheduleSource(edits=self._edits))):
            return
        for kind in dict.fromkeys(kind_of_choice(edit) for edit in self._case.edits):
            self._try_without([edit for edit in self._case.edits if kind_of_choice(edit) == kind])
        for name in dict.fromkeys(edit.name for edit in self._case.edits):
            self._try_without([edit for edit in self._case.edits if edit.name == name])
        minimize(
            self._case.edits,
            lambda edits: self._still_fails(self._case.with_schedule(ScheduleSource(edits=tuple(edits)))),
        )
        for edit in self._case.edits:
            others = tuple(other for other in self._case.edits if other != edit)
            for value in (value for value in (1, edit.value // 2) if 0 < value < edit.value):
                if self._still_fails(
                    self._case.with_schedule(ScheduleSource(edits=(*others, replace(edit, value=value))))
                ):
                    break

    def _try_without(self, edits: Sequence[Edit]) -> None:
        rest = tuple(edit for edit in self._case.edits if edit not in edits)
        if len(rest) < len(self._case.edits):
            self._still_fails(self._case.with_schedule(ScheduleSource(edits=rest)))

    def minimize_nodes(self) -> None:
        """Remove spare nodes, then members. A lab that is modeled on a user's cluster is left unchanged."""
        if self._case.spec.nodes:
            return
        needed = {self._case.request.node, self._case.request.spare, *single_run.affected_nodes(self._case)}
        while self._case.spec.spares and self._case.spec.node_names()[-1] not in needed:
            if not self._still_fails(
                replace(self._case, spec=replace(self._case.spec, spares=self._case.spec.spares - 1))
            ):
                break
        while self._case.spec.members > 1 and not self._case.spec.spares:
            if self._case.spec.node_names()[-1] in needed:
                break
            if not self._still_fails(
                replace(self._case, spec=replace(self._case.spec, members=self._case.spec.members - 1))
            ):
                break


def kind_of_choice(edit: Edit) -> str:
    """Return the kind of random choice that ``edit`` overrides, such as ``fsync``, ``delay`` or ``kube``."""
    return edit.name.partition(": ")[0]


def minimize[T](items: Sequence[T], fails: Callable[[Sequence[T]], bool]) -> list[T]:
    """Return a subset of ``items`` that still ``fails`` and from which no single item can be removed.

    ``items`` must be known to fail. The algorithm is ddmin (Zeller and Hildebrandt, IEEE TSE 28(2), 2002).
    """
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
