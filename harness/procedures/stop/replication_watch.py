"""Find the servers that acknowledge log entries slowly, from a series of views.

A follower behind a slow link or disk lags by only a few entries, so one status shows it as caught up. It can still fail
to elect a leader in time once its vote is needed. A leader acknowledges its own entries when it has synced them, so
the same test shows whether its disk works.
"""

from __future__ import annotations

from collections import Counter

from harness.cluster import DATABASES, ClusterView, Database, MemberStatus
from harness.cluster.addresses import host_of

INTERVAL = 0.5
"""The minimum time between two views, in seconds. A follower must acknowledge an entry within that time."""

_TOLERATED_DELAYS = 1
"""The number of late acknowledgements that a follower may have, for example during a compaction."""


class ReplicationWatch:
    """A comparison of each view with the previous one. It detects nothing while no client writes."""

    def __init__(self) -> None:
        self._leaders: dict[Database, MemberStatus] = {}
        self._delays: Counter[str] = Counter()

    @property
    def slow_hosts(self) -> frozenset[str]:
        return frozenset(host for host, count in self._delays.items() if count > _TOLERATED_DELAYS)

    def add(self, view: ClusterView) -> None:
        """Count the servers that have not yet stored an entry which their leader had in the previous view."""
        for database in DATABASES:
            previous, pair = self._leaders.pop(database, None), view.leader(database)
            if pair is None:
                continue
            leader = self._leaders[database] = pair[1]
            if previous is None or previous.term != leader.term:
                continue
            for entry in leader.servers:
                if entry.match_index is not None and entry.match_index < previous.log_end - 1:
                    self._delays[host_of(entry.address)] += 1
