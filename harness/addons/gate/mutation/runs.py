"""Runs mutants beside the procedure without the mistake, and judges them.

A mutant is killed by an end or a figure that the procedure itself does not have in the same case, or by a step that
broke its contract (:mod:`harness.rehearsal.step_contracts`), if that also happens under other schedules.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from functools import cache
from itertools import islice

from harness.addons.gate.mutation.clusters import USUAL, MutantCluster, cases, spoiled, there
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary, Verdict

LINT, RUN, MONITOR, EQUIVALENT, LIVES = "lint", "run", "monitor", "equivalent", "lives"


@dataclass(frozen=True, slots=True)
class MutantResult:
    """The result of one mutant: ``how`` it was killed (or that it lives), by what, and after how many runs. ``case`` is
    the last run, on the cluster ``ground``; its faults are numbered by the steps of the procedure without the
    mistake."""

    mutation: str
    how: str
    by: str
    runs: int
    case: Case
    ground: str = USUAL

    @property
    def killed(self) -> bool:
        return self.how in (LINT, RUN, MONITOR)


CONFIRMING = 6
"""Runs that an argument for equivalence must survive, most of them with a fault at the changed step or the next one."""
AGAIN, OTHERS = 2, (11, 12, 13)
"""A run kills a mutant only if the same happens in AGAIN of the runs with the seeds OTHERS: a changed procedure also
shifts delays, so that one run alone may show chance."""
SOON, FEW = 14, 4
"""Runs on the usual cluster, and on each other one, that are made first: they kill most mutants that runs kill at
all."""
STALL_GROWS = 18.0
"""Cluster seconds by which the longest stall must grow to kill a mutant: the longest election (ovsdb/raft.c)."""

Where = tuple[MutantCluster, ...]
"""The clusters that a mutant is tried on, the usual one first."""
Tried = tuple[MutantCluster, Case]
"""A case without the mistake."""


def run(item: tuple[Where, str]) -> MutantResult:
    """Put one mutant through its runs, until one kills it."""
    fate = first(item)
    return rest((item[0], fate)) if fate.how in (LIVES, EQUIVALENT) else fate


def first(item: tuple[Where, str]) -> MutantResult:
    """Only the few runs that kill most mutants."""
    where, mutation = item
    return _put_through(where, mutation, islice(_tried(where, mutation), SOON + 2 * FEW))


def rest(item: tuple[Where, MutantResult]) -> MutantResult:
    """All other runs, for a mutant that has survived the first ones."""
    where, before = item
    return _put_through(where, before.mutation, islice(_tried(where, before.mutation), before.runs, None), before)


def confirmed(item: tuple[Where, MutantResult]) -> MutantResult:
    """Run a mutant that an argument calls equivalent, in a fair sample of the cases. A run that ends worse refutes the
    argument."""
    where, claimed = item
    runs = sampled(list(_tried(where, claimed.mutation)), CONFIRMING)
    fate = _put_through(where, claimed.mutation, runs, claimed, compares=False)
    return replace(fate, how=EQUIVALENT, by=claimed.by) if fate.how in (LIVES, EQUIVALENT) else fate


def _put_through(
    where: Where, mutation: str, runs: Iterable[Tried], before: MutantResult | None = None, *, compares: bool = True
) -> MutantResult:
    """Judge the mutant by its runs; ``before`` is the result of earlier ones. ``compares``: a step that is done twice
    is equivalent if the same commands are sent."""
    usual, count = where[0], before.runs if before is not None else 0
    alike = compares and mutation.startswith("twice ") and (before is None or before.how == EQUIVALENT)
    for ground, base in runs:
        same = there(mutation, usual.plan, ground.plan)
        summary = single_run.run(spoiled(ground, base, same))
        count += 1
        how, by = judged(summary, base)
        if how and comes_again(ground, base, same):
            return MutantResult(mutation, how, by, count, replace(base, mutation=same), ground.name)
        alike = alike and summary.sent == _healthy(base).sent
    how, by = LIVES, ""
    if alike:
        how, by = EQUIVALENT, f"it sends the same commands in the same order in all {count} runs: it looks first"
    return MutantResult(mutation, how, by, count, replace(usual.case, mutation=mutation))


def _tried(where: Where, mutation: str) -> Iterator[Tried]:
    """The first runs of every cluster, then the rest."""
    places = [(ground, there(mutation, where[0].plan, ground.plan)) for ground in where]
    left = [(ground, cases(ground, same)) for ground, same in places if same]
    for ground, each in left:
        yield from ((ground, case) for case in islice(each, SOON if ground is where[0] else FEW))
    yield from ((ground, case) for ground, each in left for case in each)


def sampled(runs: list[Tried], some: int) -> list[Tried]:
    """``some`` of ``runs``, evenly spread. The first one, which has no fault, is among them."""
    return [runs[at * len(runs) // some] for at in range(some)] if some < len(runs) else runs


def tried(ground: MutantCluster, base: Case, mutation: str) -> tuple[str, str]:
    """What shows that the mutant is wrong in this case, and by what; "" if nothing does."""
    return judged(single_run.run(spoiled(ground, base, mutation)), base)


def comes_again(ground: MutantCluster, base: Case, mutation: str) -> bool:
    """Whether the mutant also fails ``base`` under other schedules (:data:`AGAIN`)."""
    found = 0
    for left, seed in zip(range(len(OTHERS), 0, -1), OTHERS, strict=True):
        if found + left < AGAIN:
            return False
        found += bool(tried(ground, replace(base, seed=seed), mutation)[0])
        if found == AGAIN:
            return True
    return False


def judged(summary: RunSummary, base: Case) -> tuple[str, str]:
    """What shows that something is wrong in the run of a mutant, and by what; ("", "") if it is no worse than the
    procedure's own run."""
    if base.hits and not (summary.bad or summary.broken or summary.lowest < 0):
        return "", ""  # it can't be worse than the procedure's own run, which costs as much to make
    theirs = _healthy(base)
    outcome = worse(summary, theirs)
    if outcome:
        return RUN, outcome
    broken = [words for words in summary.broken if not any(words[:3] == other[:3] for other in theirs.broken)]
    return (MONITOR, broken[0]) if broken else ("", "")


def worse(run: RunSummary, base: RunSummary) -> str:
    """Why ``run`` shows that something is wrong; empty if it is no worse than ``base``, the same case without the
    mistake."""
    if run.bad and not base.bad:
        return f"{run.verdict.value}: {run.reasons[0]}"
    if not run.case.hits and run.verdict is not Verdict.DONE and base.verdict is Verdict.DONE:
        return f"{run.verdict.value}: {run.reasons[0] if run.reasons else 'without a reason'}"
    if run.lowest < min(base.lowest, 0):
        return f"P2: {-run.lowest} servers short of a majority"
    if run.lowest < base.lowest and not run.case.hits:
        return f"P1: {run.lowest} servers may fail, {base.lowest} without the mistake"
    if not run.case.hits and max(run.stalls) > max(base.stalls) + STALL_GROWS:
        return f"L2: writes stop for {max(run.stalls):.0f} s, {max(base.stalls):.0f} s without the mistake"
    return ""


@cache
def _healthy(case: Case) -> RunSummary:
    """The run of the procedure without a mistake, made once in each process."""
    return single_run.run(case)
