"""Check that rehearsals are deterministic by repeating every failure and a sample of passes in new processes.

Each new process has a different hash seed, and so a different set iteration order, unless PYTHONHASHSEED is set.

Each failure that a rehearsal reports is also confirmed in a fresh run, as its replay command would run it.
"""

from __future__ import annotations

import hashlib
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from harness.rehearsal import single_run, worker_pool
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import failure_key
from harness.rehearsal.verdict import Verdict
from harness.rehearsal.worker_pool import StopPredicate, WorkerKilled

PASSED_RUN_SAMPLE = 100
"""The sampling interval for passing runs: about one in this many is repeated."""
MAX_SAMPLE = 5000
"""The number of runs that are kept as candidates for repetition. This limits memory, and is more than time allows."""
FOREVER = 1e9

CaseDigest = tuple[Case, str]
"""A case and the digest of its run, which is a hash of the run's random choices, events and client writes."""


@dataclass(frozen=True, slots=True)
class NondeterministicRun:
    """A case whose second run gave a different result. This is a simulator bug, regardless of the verdict."""

    case: Case
    first_digest: str
    second_digest: str


@dataclass(frozen=True, slots=True)
class DeterminismCheck:
    """The result of the determinism check.

    ``selected_runs`` runs were selected and ``repeated_runs`` were repeated. If time ran out, the repeated runs are an
    unbiased subset. ``differing`` lists those with a different result.
    """

    selected_runs: int = 0
    repeated_runs: int = 0
    differing: tuple[NondeterministicRun, ...] = ()

    @property
    def identical_runs(self) -> int:
        return self.repeated_runs - len(self.differing)


class RerunSample:
    """The runs that the determinism check will repeat.

    ``chosen`` is their count. :meth:`selected_cases` returns them in a fixed pseudorandom order, so the check can stop
    early and still have an unbiased sample.
    """

    def __init__(self) -> None:
        self.chosen = 0
        self._candidates: list[tuple[bytes, CaseDigest]] = []

    def consider_run(self, summary: RunSummary) -> None:
        if not should_repeat(summary):
            return
        self.chosen += 1
        self._candidates.append((_sort_key(summary.case), (summary.case, summary.digest)))
        if len(self._candidates) > 2 * MAX_SAMPLE:
            self._candidates = self._sorted()[:MAX_SAMPLE]

    def selected_cases(self) -> list[CaseDigest]:
        return [entry for _, entry in self._sorted()]

    def _sorted(self) -> list[tuple[bytes, CaseDigest]]:
        return sorted(self._candidates, key=lambda candidate: candidate[0])


def _sort_key(case: Case) -> bytes:
    return hashlib.sha256(case.identity.encode()).digest()


def should_repeat(summary: RunSummary) -> bool:
    """Return whether to repeat this run. All failures are repeated; passes are sampled by a hash of the case."""
    return summary.has_failed or int.from_bytes(_sort_key(summary.case)[-4:], "big") % PASSED_RUN_SAMPLE == 0


def rerun(
    finished_runs: Sequence[CaseDigest],
    *,
    seconds: float = FOREVER,
    jobs: int = 1,
    is_stopped: StopPredicate = worker_pool.never,
) -> tuple[int, tuple[NondeterministicRun, ...]]:
    """Repeat ``finished_runs`` in ``jobs`` new processes. Return how many were repeated, and those that differed.

    Stop when ``is_stopped`` returns true, when a worker is killed, or after about ``seconds``. The time limit applies
    only after the first run has finished.
    """
    first_digests, deadline = dict(finished_runs), time.monotonic() + seconds
    summaries: list[RunSummary] = []

    def should_stop() -> bool:
        return is_stopped() or (bool(summaries) and time.monotonic() >= deadline)

    with suppress(WorkerKilled):
        for summary in worker_pool.ordered_map(single_run.run, first_digests, jobs, should_stop, use_processes=True):
            summaries.append(summary)
    differing = (result for result in summaries if result.digest != first_digests[result.case])
    return len(summaries), tuple(
        NondeterministicRun(result.case, first_digests[result.case], result.digest) for result in differing
    )


class Confirmations:
    """The fresh runs of one rehearsal.

    A report shows the shortest run of each distinct failure, so only a new failure or a shorter run is repeated.
    """

    def __init__(self) -> None:
        self._shortest: dict[tuple[Verdict, str], int] = {}
        self._differing: list[NondeterministicRun] = []

    def confirm(self, failed: RunSummary) -> RunSummary:
        """Return ``failed``, or the result of a fresh run of its case if that result is different."""
        key = failure_key(failed)
        if key in self._shortest and self._shortest[key] <= len(failed.story):
            return failed
        fresh = single_run.run(failed.case)
        if (fresh.verdict, fresh.reasons) != (failed.verdict, failed.reasons):
            self._differing.append(NondeterministicRun(failed.case, failed.digest, fresh.digest))
            return fresh
        self._shortest[key] = len(failed.story)
        return failed

    def add_differences(self, check: DeterminismCheck) -> DeterminismCheck:
        """Return ``check`` with the unconfirmed failures added. They make the other results unreliable too."""
        known = {run.case for run in check.differing}
        added = tuple(run for run in self._differing if run.case not in known)
        repeated = check.repeated_runs + len(added)
        return replace(
            check,
            selected_runs=max(check.selected_runs, repeated),
            repeated_runs=repeated,
            differing=(*check.differing, *added),
        )
