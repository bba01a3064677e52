"""Check that rehearsals are deterministic by repeating failures and a sample of passes in new processes.

Each new process has a different hash seed, and so a different set iteration order, unless PYTHONHASHSEED is set.

Each failure that a rehearsal reports is also confirmed in a fresh run, as its replay command would run it.
"""

import hashlib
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
MAX_RERUNS = 60
"""The maximum number of runs that are repeated. A full rehearsal without failures selects about as many."""

type CaseDigest = tuple[Case, str]
"""A case and the digest of its run, which is a hash of the run's random choices, events and client writes."""


@dataclass(frozen=True, slots=True)
class DeterminismCheck:
    """The result of the determinism check.

    ``selected_runs`` runs were selected and ``repeated_runs`` were repeated. If time ran out, the repeated runs are an
    unbiased subset. ``differing`` lists the cases with a different result, which is a simulator bug.
    """

    selected_runs: int = 0
    repeated_runs: int = 0
    differing: tuple[Case, ...] = ()

    @property
    def identical_runs(self) -> int:
        return self.repeated_runs - len(self.differing)


class RerunSample:
    """The runs that the determinism check will repeat.

    :meth:`selected_cases` returns them in a fixed pseudorandom order, so that any prefix is an unbiased sample.
    """

    def __init__(self) -> None:
        self._candidates: list[tuple[bytes, CaseDigest]] = []

    def consider_run(self, summary: RunSummary) -> None:
        if not should_repeat(summary):
            return
        self._candidates.append((_sort_key(summary.case), (summary.case, summary.digest)))
        self._candidates.sort(key=lambda candidate: candidate[0])
        del self._candidates[MAX_RERUNS:]

    def selected_cases(self) -> list[CaseDigest]:
        return [entry for _, entry in self._candidates]


def _sort_key(case: Case) -> bytes:
    return hashlib.sha256(case.identity.encode()).digest()


def should_repeat(summary: RunSummary) -> bool:
    """Return whether this run is a candidate for repetition. All failures are, and passes are sampled by a hash."""
    return summary.has_failed or int.from_bytes(_sort_key(summary.case)[-4:], "big") % PASSED_RUN_SAMPLE == 0


def rerun(
    finished_runs: Sequence[CaseDigest],
    *,
    jobs: int = 1,
    is_stopped: StopPredicate = worker_pool.never,
) -> tuple[int, tuple[Case, ...]]:
    """Repeat ``finished_runs`` in ``jobs`` new processes. Return how many were repeated, and those that differed.

    Stop when ``is_stopped`` returns true, or when a worker is killed.
    """
    first_digests = dict(finished_runs)
    summaries: list[RunSummary] = []
    with suppress(WorkerKilled):
        for summary in worker_pool.ordered_map(single_run.run, first_digests, jobs, is_stopped, use_processes=True):
            summaries.append(summary)
    return len(summaries), tuple(run.case for run in summaries if run.digest != first_digests[run.case])


class Confirmations:
    """The fresh runs of one rehearsal.

    A report shows the shortest run of each distinct failure, so only a new failure or a shorter run is repeated.
    """

    def __init__(self) -> None:
        self._shortest: dict[tuple[Verdict, str], int] = {}
        self._differing: list[Case] = []

    def confirm(self, failed: RunSummary) -> RunSummary:
        """Return ``failed``, or the result of a fresh run of its case if that result is different."""
        key = failure_key(failed)
        if key in self._shortest and self._shortest[key] <= len(failed.story):
            return failed
        fresh = single_run.run(failed.case)
        if (fresh.verdict, fresh.reasons) != (failed.verdict, failed.reasons):
            self._differing.append(failed.case)
            return fresh
        self._shortest[key] = len(failed.story)
        return failed

    def add_differences(self, check: DeterminismCheck) -> DeterminismCheck:
        """Return ``check`` with the unconfirmed failures added. They make the other results unreliable too."""
        added = [case for case in self._differing if case not in check.differing]
        repeated = check.repeated_runs + len(added)
        return replace(
            check,
            selected_runs=max(check.selected_runs, repeated),
            repeated_runs=repeated,
            differing=(*check.differing, *added),
        )
