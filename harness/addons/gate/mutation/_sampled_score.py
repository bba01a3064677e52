"""Implement the released module ``harness.search.power``, which runs each mutant on a small sample of cases.

It compares each run with the same run of the original plan, and does not use lint. The gate uses :mod:`.scoring`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from functools import partial

from harness.addons.gate.mutation.runs import describe_regression
from harness.procedures.mutations import list_mutations
from harness.procedures.request import build_plan
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.faults.catalogue import get_fault
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.search.single_faults import find_injection_points, pseudorandom_order, single_faults
from harness.rehearsal.worker_pool import ordered_map

SEEDS = (None, 1, 2)
FAULTS = 9
SAMPLED = (
    *("crash", "restart", "node-loss", "partition", "one-way", "pause"),
    *("operator-dies", "operator-pauses", "lost-answer", "stale-view"),
)


@dataclass(frozen=True, slots=True)
class Fate:
    """The outcome for one mutant after ``runs`` runs. ``killed_by`` is "" if it survived."""

    mutation: str
    killed_by: str
    runs: int
    replay: Case


def cases(case: Case, faults: int = FAULTS) -> list[Case]:
    """Return the fault-free variants of ``case``, followed by ``faults`` variants with a single fault."""
    with_fault = single_faults(case, find_injection_points(case), [get_fault(name) for name in SAMPLED])
    return [*(replace(case, seed=seed) for seed in SEEDS), *pseudorandom_order(with_fault)[:faults]]


def all_mutations(case: Case) -> list[str]:
    """Return the mutations of the initial plan of ``case``."""
    with closing(open_lab(case)) as lab:
        view = lab.view()
        return list(list_mutations(build_plan(case.wanted, view, lab.files), view))


def fate(mutation: str, healthy: Sequence[single_run.RunSummary]) -> Fate:
    """Repeat the original runs ``healthy`` with ``mutation``, until one of them has a worse result."""
    for count, original in enumerate(healthy, start=1):
        mutant = replace(original.case, mutation=mutation)
        if reason := describe_regression(single_run.run(mutant), original):
            return Fate(mutation, reason, count, mutant)
    return Fate(mutation, "", len(healthy), replace(healthy[0].case, mutation=mutation))


def score(case: Case, jobs: int = 1, faults: int = FAULTS) -> Iterator[Fate]:
    """Yield the outcome for each mutant, in the order of the plan's steps."""
    originals = list(ordered_map(single_run.run, cases(case, faults), jobs))
    yield from ordered_map(partial(fate, healthy=originals), all_mutations(case), jobs)
