"""The quorum of each database over time, recorded at the moments when it changes."""

from collections.abc import Callable, Collection, Sequence
from typing import NamedTuple

from harness.cluster import DATABASES, ClusterView, Database, MemberStatus, Report, health
from harness.cluster.addresses import host_of
from harness.cluster.forecast import Standing


class QuorumSample(NamedTuple):
    """The members of ``database`` and the hosts of the running ones, from the time ``at`` until the next sample.

    If ``is_observed`` is false, the quorum during that time is unknown. The other fields repeat the last sample.
    ``partitioned`` has the running servers that a partition separates from the others. Backends leave it empty.
    """

    at: float
    database: Database
    members: tuple[str, ...]
    running: frozenset[str]
    is_observed: bool = True
    partitioned: frozenset[str] = frozenset()

    @property
    def margin(self) -> int:
        """The number of further server failures that the database can tolerate. It is negative without quorum."""
        return Standing(self.members, self.running - self.partitioned).margin

    def with_running(self, hosts: Collection[str]) -> QuorumSample:
        """Return a copy in which the members at ``hosts`` are running too."""
        return self._replace(running=self.running.union(host for host in self.members if host in hosts))


type QuorumReader = Callable[[], Sequence[QuorumSample]]
"""A function that returns the samples since its previous call. The first call starts with the current state."""


def sample_from_view(view: ClusterView, database: Database) -> QuorumSample | None:
    """Return the quorum that a poll shows, or None if no server has responded, so that it is unknown."""
    members = health.member_hosts(view, database)
    if not members:
        return None
    return QuorumSample(view.at, database, members, health.running_hosts(view, database).intersection(members))


def sample_from_reports(
    at: float, database: Database, reports: Sequence[Report], previous: QuorumSample | None
) -> QuorumSample | None:
    """Return the quorum if exactly the servers with a status in ``reports`` are running.

    If there are none, the members are those of the ``previous`` sample. Without that sample, the result is None.
    """
    statuses = _find_participants(database, reports)
    if not statuses:
        return QuorumSample(at, database, previous.members, frozenset()) if previous is not None else None
    # Without a leader, the longest log has the newest configuration. The highest term does not indicate that, because a
    # server that has missed its own removal keeps starting elections.
    leaders = [status for status in statuses if status.is_leader]
    if leaders:
        authority = max(leaders, key=lambda status: (status.term, status.log_end))
    else:
        authority = max(statuses, key=lambda status: (status.log_end, status.term))
    alive = {(status.server_id[:4], status.address) for status in statuses}
    members = tuple(sorted(host_of(entry.address) for entry in authority.servers))
    running = frozenset(host_of(entry.address) for entry in authority.servers if (entry.sid4, entry.address) in alive)
    return QuorumSample(at, database, members, running)


class QuorumLog:
    """The changes of quorum in one cluster.

    One thread at a time may call :meth:`record`. Readers may run in other threads.
    """

    def __init__(self) -> None:
        self._samples: list[QuorumSample] = []
        self._latest: dict[Database, QuorumSample] = {}

    def record(self, at: float, database: Database, reports: Sequence[Report]) -> None:
        """Add a sample if the quorum has changed. ``reports`` has the status of every running server."""
        if (sample := sample_from_reports(at, database, reports, self._latest.get(database))) is not None:
            self.add(sample)

    def add(self, sample: QuorumSample) -> None:
        """Add ``sample``, unless it differs from the database's latest sample only in its time."""
        previous = self._latest.get(sample.database)
        if previous is None or previous._replace(at=sample.at) != sample:
            self._latest[sample.database] = sample
            self._samples.append(sample)

    def open_reader(self, at: float) -> QuorumReader:
        """Return a reader that starts at the time ``at``. Each reader has its own position in the log."""
        position = len(self._samples)
        initial = [self._latest[database]._replace(at=at) for database in DATABASES if database in self._latest]

        def read() -> Sequence[QuorumSample]:
            nonlocal position
            added = self._samples[position:]
            position += len(added)
            unread = [*initial, *added]
            initial.clear()
            return unread

        return read


def _find_participants(database: Database, reports: Sequence[Report]) -> list[MemberStatus]:
    """Return the statuses of the servers that take part in the database's main Raft cluster."""
    view = ClusterView(0.0, "", ("", ""), "", (), (), (), tuple(reports))
    statuses = [status for _, status in view.statuses(database) if not health.is_foreign(view, database, status)]
    return [status for status in statuses if _counts_towards_quorum(status)]


def _counts_towards_quorum(status: MemberStatus) -> bool:
    """Check whether a running server helps its cluster to commit entries.

    A joining server does so once it has received a configuration, and a leaving server until it has left
    (ovsdb/raft.c). Otherwise, a change between one and two members would look like a short outage. The last member
    cannot finish leaving, and serves no clients while it tries.
    """
    if status.status == "leaving cluster":
        return len(status.servers) > 1
    return bool(status.servers) and status.status not in ("left cluster", "failed")
