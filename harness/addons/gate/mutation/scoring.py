"""The mutation score of the gate: which mutants of a procedure it kills, by what, in how many runs, and which live.

Each mutant is first read by lint, and killed by a rule that finds something new. Then it is run on the clusters of
:mod:`harness.addons.gate.mutation.clusters` and judged (:mod:`harness.addons.gate.mutation.runs`). One that lives is
either equivalent, or a hole in the gate.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import TypeVar

from harness.addons.gate.engine import Settings
from harness.addons.gate.mutation.clusters import MutantCluster, mutant_clusters
from harness.addons.gate.mutation.runs import (
    EQUIVALENT,
    LINT,
    LIVES,
    MONITOR,
    RUN,
    MutantResult,
    confirmed,
    first,
    rest,
)
from harness.addons.gate.subject import Subject, as_book
from harness.addons.runbooks import lint
from harness.cluster import CENTRAL, ClusterView
from harness.procedures import mutations
from harness.procedures.plan import Plan
from harness.procedures.steps import CheckDirectory, CheckStatus, ClearFiles, ConfirmEnd, Label, Remove, SetEnv, Step
from harness.procedures.steps.projection import interchangeable
from harness.rehearsal import worker_pool
from harness.rehearsal.worker_pool import Halt

T = TypeVar("T")


def equivalent(plan: Plan, mutation: str, members: int) -> str:
    """Why the mutant does the same as the procedure; "" if no argument says so. ``members`` is the size of the cluster
    at the beginning.

    Two neighbours may change places if neither writes what the other reads or writes. A step may be done twice if it
    looks first, and has just waited for what it looks for. A check may be left out if it only asks whether an object
    exists, since the API server refuses the same. An argument is no proof: each such mutant is also run, and a run that
    ends worse refutes the argument (:func:`harness.addons.gate.mutation.runs.confirmed`).
    """
    kind, _, key = mutation.partition(" ")
    at = mutations.keys(plan).index(key)
    step = plan.steps[at]
    if kind == mutations.LATER:
        return interchangeable(step, plan.steps[at + 1])
    if kind == "twice" and type(step).satisfied is not Step.satisfied:
        return "a step that is satisfied is skipped, and the first has just seen to it: the second sends nothing"
    if kind == "unchecked" and isinstance(step, SetEnv):
        return "the check asks whether the workload is there; the API server refuses a change of one that is not"
    if kind == "twice" and isinstance(step, ClearFiles):
        return "it looks first: where nothing is left it sends nothing, and what is left should be gone"
    if kind == "leader-only" and isinstance(step, Remove) and plan.verb == "remove" and members == 3:
        return "a removal from three is committed when both survivors have it: the leader's word is everybody's"
    if kind == "reversed" and isinstance(step, SetEnv) and step.workload != CENTRAL:
        # ConfirmEnd compares the value, in its order, with the wanted one, unless it was set again before.
        sets = [one for one in plan.steps if isinstance(one, SetEnv) and one.workload == step.workload]
        ends = (one for one in plan.steps[at + 1 :] if isinstance(one, ConfirmEnd) or one in sets)
        if not isinstance(next(ends, None), ConfirmEnd):
            return "clients try the addresses in random order (ovsdb-client(1), ovn-nbctl(8))"
    if kind == "drop" and isinstance(step, SetEnv):
        before = {(one.workload, one.variable): one.addresses for one in plan.steps[:at] if isinstance(one, SetEnv)}
        if before.get((step.workload, step.variable)) == step.addresses:
            return "the same value was set before, and nothing of the procedure has changed it since"
    return ""


ENOUGH = 95.0
"""Percent of the mutants that are not equivalent that a gate has to kill, and of all that must be tried to say so."""


@dataclass(frozen=True, slots=True)
class Score:
    """``there_are`` mutants of a subject, and the ``results`` of the mutants that there was time for. ``cut``: there
    was no time for all runs of the mutants that live; ``few``: not even for one of enough mutants, so the score says
    nothing.
    """

    label: str
    there_are: int
    fates: tuple[MutantResult, ...]
    cut: bool = False
    few: bool = False

    def count(self, *hows: str) -> int:
        return sum(fate.how in hows for fate in self.fates)

    @property
    def percent(self) -> float:
        """The share of mutants that were killed, equivalent ones not counted."""
        real = len(self.fates) - self.count(EQUIVALENT)
        return 100.0 * self.count(LINT, RUN, MONITOR) / real if real else 100.0


def results(
    where: tuple[MutantCluster, ...], jobs: int = 1, some: int | None = None, halt: Halt = worker_pool.never
) -> Iterator[MutantResult]:
    """The result of every mutant, or of a fair sample of ``some``. The longest work comes last, so that ``halt`` can
    cut it off: a mutant that survives its first runs comes again at the end, and an argument for equivalence is
    believed until it was tried."""
    usual = where[0]
    left: list[tuple[tuple[MutantCluster, ...], str]] = []
    claims: list[tuple[tuple[MutantCluster, ...], MutantResult]] = []
    for mutation in sample([*mutations.mutations(usual.plan, usual.view)], some):
        fate = read(usual, mutation)
        if fate is None:
            left.append((where, mutation))
            continue
        claims += [(where, fate)] if fate.how == EQUIVALENT else []
        yield fate
    living = []
    for fate in worker_pool.ordered_map(first, left, jobs, halt=halt):
        living += [(where, fate)] if fate.how in (LIVES, EQUIVALENT) else []
        yield fate
    yield from worker_pool.ordered_map(confirmed, claims, jobs, halt=halt)
    yield from worker_pool.ordered_map(rest, living, jobs, halt=halt)


def read(usual: MutantCluster, mutation: str) -> MutantResult | None:
    """The result without any run: killed by lint, or equivalent by argument; None if runs are needed."""
    view = usual.view
    plan = replace(usual.plan, exported_steps=usual.plan.steps)
    mutant = mutations.written(mutations.mutated(plan, mutation, view))
    before, after = (_rules(one, view) for one in (plan, mutant))
    more = [rule for rule in after if after[rule] > before[rule]]
    tried = replace(usual.case, mutation=mutation)
    if more:
        return MutantResult(mutation, LINT, ", ".join(sorted(more)), 0, tried)
    reason = equivalent(plan, mutation, len(view.labelled()))
    return MutantResult(mutation, EQUIVALENT, reason, 0, tried) if reason else None


def _rules(plan: Plan, view: ClusterView) -> Counter[str]:
    parts = [plan]
    if (plan.procedure, plan.verb) == ("documented", "replace"):  # two procedures for lint: a removal, an addition
        entries = (at for at, step in enumerate(plan.steps) if isinstance(step, CheckDirectory | CheckStatus | Label))
        middle = next(entries, len(plan.steps))
        out, into = plan.steps[:middle], plan.steps[middle:]
        parts = [replace(plan, verb="remove", new=None, steps=out), replace(plan, verb="add", old=None, steps=into)]
    books = [as_book(part, view, "plan") for part in parts if part.steps]
    return Counter(finding.rule for book in books for finding in lint.lint(book, view))


Tell = Callable[[tuple[MutantResult, ...], int], None]
"""Called after each mutant with all results so far, and the number of mutants."""


def score(
    subject: Subject, settings: Settings, stopped: Halt = worker_pool.never, tell: Tell = lambda _found, _of: None
) -> Score:
    """The results of a subject's mutants, as far as there is time."""
    where = mutant_clusters(subject)
    there_are = sum(1 for _ in mutations.mutations(where[0].plan, where[0].view))
    over = partial(replace(settings, stopped=stopped).over, settings.clock())
    return counted(subject.label, results(where, settings.jobs, settings.runs, over), there_are, settings, over, tell)


def counted(
    label: str, fates: Iterable[MutantResult], there_are: int, settings: Settings, over: Halt, tell: Tell
) -> Score:
    """The score of the ``fates`` that come until the time is ``over``. The last result for a mutant counts."""
    found = dict[str, MutantResult]()
    for fate in fates:
        found[fate.mutation] = fate
        tell(tuple(found.values()), there_are)
        if over():
            break
    cut, asked = over(), min(settings.runs or there_are, there_are)
    return Score(label, there_are, tuple(found.values()), cut, cut and 100 * len(found) < ENOUGH * asked)


def sample(mutants: Sequence[T], some: int | None) -> Sequence[T]:
    """``some`` of the mutants, evenly spread; all for None."""
    return mutants[:: max(1, len(mutants) // some)][:some] if some else mutants
