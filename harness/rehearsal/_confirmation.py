"""Confirm each failure that a rehearsal reports in a fresh run, as its replay command would run it."""

from __future__ import annotations

from dataclasses import replace

from harness.rehearsal import single_run
from harness.rehearsal.determinism import DeterminismCheck, NondeterministicRun
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import failure_key
from harness.rehearsal.verdict import Verdict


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
