"""The quorum of each database over time, recorded at the moments when it changes."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from harness.cluster import DATABASES, ClusterView, Database, MemberStatus, Report, health
from harness.cluster.addresses import host_of
from harness.cluster.forecast import Standing


class QuorumSample(NamedTuple):
    """The members of ``database`` and the hosts of the running ones, from the time ``at`` until the next sample."""

    at: float
    database: Database
    members: tuple[str, ...]
    running: frozenset[str]

    @property
    def margin(self) -> int:
        """The number of further server failures that the database can tolerate. It is negative without quorum."""
        return Standing(self.members, self.running).margin


QuorumReader = Callable[[], Sequence[QuorumSample]]
"""A function that returns the samples since its previous call. The first call starts with the current state."""


def watch_quorum(executor: object) -> QuorumReader | None:
    """Return a reader for the changes of quorum from now on, or None if the executor's quorum must be polled.

    Executors provide this through an optional ``watch_quorum`` method. The ``sim`` and ``ovsdb`` backends have it.
    """
    watch: Callable[[], QuorumReader | None] | None = getattr(executor, "watch_quorum", None)
    return watch() if watch is not None else None


def sample_from_view(view: ClusterView, database: Database) -> QuorumSample | None:
    """Return the quorum that a poll shows, or None if no server has responded, so that it is unknown."""
    members = health.member_hosts(view, database)
    if not members:
        return None
    return QuorumSample(view.at, database, members, health.running_hosts(view, database).intersection(members))


class QuorumLog:
    """The changes of quorum in a lab, which knows whether each of its servers is running.

    One thread at a time may call :meth:`record`. Readers may run in other threads.
    """

    def __init__(self) -> None:
        self._samples: list[QuorumSample] = []
        self._latest: dict[Database, QuorumSample] = {}

    def record(self, at: float, database: Database, reports: Sequence[Report]) -> None:
        """Add a sample if the quorum has changed. ``reports`` has the status of every running server."""
        previous = self._latest.get(database)
        statuses = _find_participants(database, reports)
        if statuses:
            # Without a leader, the longest log has the newest configuration. The highest term does not indicate that,
            # because a server that has missed its own removal keeps starting elections.
            leaders = [status for status in statuses if status.is_leader]
            if leaders:
                authority = max(leaders, key=lambda status: (status.term, status.log_end))
            else:
                authority = max(statuses, key=lambda status: (status.log_end, status.term))
            alive = {(status.server_id[:4], status.address) for status in statuses}
            members = tuple(sorted(host_of(entry.address) for entry in authority.servers))
            running = frozenset(
                host_of(entry.address) for entry in authority.servers if (entry.sid4, entry.address) in alive
            )
        elif previous is not None:
            members, running = previous.members, frozenset()
        else:
            return
        if previous is None or (previous.members, previous.running) != (members, running):
            self._latest[database] = QuorumSample(at, database, members, running)
            self._samples.append(self._latest[database])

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
