"""Checks that rehearsals are deterministic: every failure and a sample of the passes are run again in new processes.

These draw another hash seed, so that the order of their sets differs (unless PYTHONHASHSEED sets it for all).
"""

from __future__ import annotations

import hashlib
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from harness.rehearsal import single_run, worker_pool
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.worker_pool import Halt, WorkerKilled

PASS_SAMPLE = 100
"""One of this many passes is run again."""
MAX_SAMPLE = 5000
"""The most cases that are kept for another run: more than there is ever time for."""
FOREVER = 1e9

Known = tuple[Case, str]
"""A case and the digest of its run."""


@dataclass(frozen=True, slots=True)
class Mismatch:
    """A case that gave another result the second time: a fault of the simulator, whatever the run showed."""

    case: Case
    first: str
    second: str


@dataclass(frozen=True, slots=True)
class DeterminismCheck:
    """The result of the check. ``chosen`` runs were to be repeated, ``run`` were (fewer if time ran out, and then a
    fair sample), and ``differing`` gave another result."""

    chosen: int = 0
    run: int = 0
    differing: tuple[Mismatch, ...] = ()

    @property
    def alike(self) -> int:
        return self.run - len(self.differing)


class Sample:
    """Collects the runs that are to be repeated. ``chosen`` counts them; :meth:`known` lists them in a random but fixed
    order, so that the first ones are a fair sample."""

    def __init__(self) -> None:
        self.chosen = 0
        self._held: list[tuple[bytes, Known]] = []

    def hear(self, summary: RunSummary) -> None:
        if not chosen(summary):
            return
        self.chosen += 1
        self._held.append((_order(summary.case), (summary.case, summary.digest)))
        if len(self._held) > 2 * MAX_SAMPLE:
            self._held = self._sorted()[:MAX_SAMPLE]

    def known(self) -> list[Known]:
        return [known for _, known in self._sorted()]

    def _sorted(self) -> list[tuple[bytes, Known]]:
        return sorted(self._held, key=lambda one: one[0])


def _order(case: Case) -> bytes:
    return hashlib.sha256(repr(case).encode()).digest()


def chosen(summary: RunSummary) -> bool:
    """Whether this run is to be repeated: every failure, and a share of the passes that depends on the case alone."""
    return summary.bad or int.from_bytes(_order(summary.case)[-4:], "big") % PASS_SAMPLE == 0


def rerun(
    known: Sequence[Known], *, seconds: float = FOREVER, jobs: int = 1, halt: Halt = worker_pool.never
) -> tuple[int, tuple[Mismatch, ...]]:
    """Run ``known`` again in ``jobs`` new processes, for about ``seconds`` or until ``halt`` says so, but one of them
    however little time there is, or until a process is killed. Returns how many were run and which of them gave another
    digest."""
    first, ends = dict(known), time.monotonic() + seconds
    found: list[RunSummary] = []

    def over() -> bool:
        return halt() or (bool(found) and time.monotonic() >= ends)

    with suppress(WorkerKilled):
        for summary in worker_pool.ordered_map(single_run.run, first, jobs, over, apart=True):
            found.append(summary)
    differing = (one for one in found if one.digest != first[one.case])
    return len(found), tuple(Mismatch(one.case, first[one.case], one.digest) for one in differing)


def digests(cases: Sequence[Case]) -> list[str]:
    """The digest of each case, from a new process."""
    return [summary.digest for summary in worker_pool.ordered_map(single_run.run, cases, 1, apart=True)]
