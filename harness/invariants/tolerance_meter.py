"""Measure the fault tolerance of nb and sb over time, from the running servers and the injected partitions."""

from collections.abc import Callable

from harness.cluster import Database
from harness.cluster.forecast import Standing
from harness.cluster.runs.quorum import QuorumSample
from harness.invariants.outages import FaultHistory


class ToleranceMeter:
    """The fault tolerance of each database, and the time that the weaker one has spent without tolerance or quorum.

    A partitioned server does not count, although it is running. A backend reports only which servers run, so the
    partitions are taken from ``faults``.
    """

    def __init__(self, faults: FaultHistory) -> None:
        self.samples: list[QuorumSample] = []
        """Each change of a database's members, or of which of them are running or partitioned, in order."""
        self.margins: dict[Database, int] = {}
        self.lowest: dict[Database, int] = {}
        self.seconds_at_zero_tolerance = 0.0
        self.seconds_without_quorum = 0.0
        self.seconds_unobserved = 0.0
        """The time during which a database's quorum was unknown. The other two totals do not include it."""
        self._faults = faults
        self._applied_changes = 0
        """The number of entries of ``faults.link_changes`` that the samples reflect."""
        self._latest: dict[Database, QuorumSample] = {}
        self._measured_until = 0.0

    @property
    def current_margins(self) -> dict[Database, int]:
        """The part of ``margins`` that the latest samples show. The other values are the last known ones."""
        return {database: margin for database, margin in self.margins.items() if self._latest[database].is_observed}

    def record(self, sample: QuorumSample) -> None:
        """Record a change of quorum that a backend has reported or a poll has shown."""
        self.advance_to(sample.at)
        self._add(sample._replace(partitioned=self._find_partitioned(sample)))

    def advance_to(self, at: float) -> None:
        """Measure the time until ``at``, including the partitions that have started or ended by then."""
        for changed_at in self._faults.link_changes[self._applied_changes :]:
            if changed_at > at:
                break
            self._applied_changes += 1
            self._measure_until(changed_at)
            for latest in list(self._latest.values()):
                sample = latest._replace(at=max(changed_at, latest.at))
                if (partitioned := self._find_partitioned(sample)) != latest.partitioned:
                    self._add(sample._replace(partitioned=partitioned))
        self._measure_until(at)

    def _add(self, sample: QuorumSample) -> None:
        self.samples.append(sample)
        self._latest[sample.database] = sample
        if sample.is_observed:
            self.margins[sample.database] = margin = sample.margin
            self.lowest[sample.database] = min(margin, self.lowest.get(sample.database, margin))

    def _find_partitioned(self, sample: QuorumSample) -> frozenset[str]:
        if not self._faults.link_changes:
            return frozenset()

        def are_connected(host: str, other: str) -> bool:
            return not self._faults.is_link_cut(host, other, sample.database, sample.at)

        return sample.running - _find_connected(sample.members, sample.running, are_connected)

    def _measure_until(self, at: float) -> None:
        """Add the time since the last measurement to the total for the weaker database's current margin."""
        if self.margins:
            if at <= self._measured_until:
                return
            unobserved = [database for database, sample in self._latest.items() if not sample.is_observed]
            worst = min((margin for db, margin in self.margins.items() if db not in unobserved), default=0)
            if worst < 0:
                self.seconds_without_quorum += at - self._measured_until
            elif unobserved:
                self.seconds_unobserved += at - self._measured_until
            elif worst == 0:
                self.seconds_at_zero_tolerance += at - self._measured_until
        self._measured_until = at


def _find_connected(
    members: tuple[str, ...], running: frozenset[str], are_connected: Callable[[str, str], bool]
) -> frozenset[str]:
    """Return the running servers that count towards the fault tolerance.

    Quorum needs one server that can reach a majority, even if the others cannot reach each other. The failure of that
    server is also the worst one, so any tolerance depends on the servers that would remain.
    """
    reachable = {host: frozenset(other for other in running if are_connected(host, other)) for host in sorted(running)}
    if not reachable:
        return frozenset()
    best = max(reachable, key=lambda host: len(reachable[host]))
    if Standing(members, reachable[best]).margin <= 0:
        return reachable[best]
    return _find_connected(members, running - {best}, are_connected) | {best}
