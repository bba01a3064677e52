"""Derive the changes of quorum from the polls of a real cluster, and mark the periods that were not observed."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence

from harness.cluster import Database, Report
from harness.cluster.runs.quorum import QuorumLog, QuorumReader, QuorumSample, sample_from_reports

MAX_OBSERVATION_GAP = 6.0
"""The longest time between two observations that counts as observed, in seconds.

It allows for the poll interval and for the wait for an unresponsive node. A shorter outage can be missed.
"""


class PolledQuorum:
    """The quorum of each database over time. ``now`` returns the time on the executor's clock."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._log = QuorumLog()
        self._observed: dict[Database, QuorumSample] = {}

    def observe(
        self,
        at: float,
        database: Database,
        reports: Sequence[Report],
        in_contact: Collection[str],
        unknown: Collection[str],
        *,
        until: float = 0.0,
    ) -> None:
        """Record the quorum at the time ``at``, unless it depends on a server whose state is unknown.

        ``in_contact`` and ``unknown`` have the hosts of the servers without a report. Those ``in_contact`` are known to
        be running, because a peer receives their messages. ``until`` is the time at which the last report arrived.
        """
        sample = sample_from_reports(at, database, reports, self._observed.get(database))
        if sample is None:
            return
        sample = sample.with_running(in_contact)
        best_margin = sample.with_running(unknown).margin
        if best_margin < 0 or best_margin == sample.margin:
            self._mark_gaps(at)
            self._observed[database] = sample._replace(at=max(at, until))
            self._log.add(sample)

    def open_reader(self) -> QuorumReader:
        """Return a reader that starts now. It starts with the latest observations, if they are recent."""
        self._mark_gaps(self._now())
        read_log = self._log.open_reader(self._now())
        initial = [sample for sample in read_log() if sample.is_observed]

        def read() -> Sequence[QuorumSample]:
            self._mark_gaps(self._now())
            samples = [*initial, *read_log()]
            initial.clear()
            return samples

        return read

    def _mark_gaps(self, until: float) -> None:
        for last in self._observed.values():
            if until - last.at > MAX_OBSERVATION_GAP:
                self._log.add(last._replace(is_observed=False))
