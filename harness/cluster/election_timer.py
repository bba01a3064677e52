"""Choose an election timer that is long enough for the size of a database."""

from __future__ import annotations

import math

from harness.cluster import CENTRAL, ClusterView, Database, saved_fields
from harness.cluster.costs import cluster_costs
from harness.cluster.sizes import database_sizes

TIMER_MARGIN = 2.0
"""The suggested election timer, as a multiple of the expected pause.

A pause can start a third of the timer after the last heartbeat. The rest of the margin is for slower machines.
"""

MAX_TIMER_MS = 600_000
"""The longest election timer that ovsdb-server accepts (ovsdb/raft.c)."""


def expected_pause(view: ClusterView, database: Database) -> float:
    """Return the seconds for which the leader is expected to send no heartbeats when a pod starts, or 0 if unknown."""
    if (sizes := database_sizes(view)) is None:
        return 0.0
    return cluster_costs(view).longest_block(sizes.of(database))


def suggested_timer_ms(view: ClusterView, database: Database) -> int | None:
    """Return a longer timer if the leader's is shorter than its expected pause, or else None."""
    pause = expected_pause(view, database)
    if not pause or (leader := view.leader(database)) is None or pause * 1000 <= leader[1].election_timer:
        return None
    return min(math.ceil(pause * TIMER_MARGIN) * 1000, MAX_TIMER_MS)


def next_timer_ms(current: int, target: int) -> int:
    """Return the next value on the way to ``target``. ovsdb-server lets each change at most double the timer."""
    return min(2 * current, target)


def saved_timer_ms(view: ClusterView, database: Database) -> int | None:
    """Return the timer from before a run raised it, or None if no run has to restore it."""
    central = view.workload(CENTRAL)
    return central.saved.get(saved_fields.ELECTION_TIMERS[database]) if central is not None else None
