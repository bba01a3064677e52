"""The history of a test client: its writes, their acknowledgements and the stalls between them.

The client writes numbered marker rows to nb, one at a time, using the addresses currently in OVN_DB_IPS. It then waits
for the corresponding row that ovn-northd creates in sb. An unacknowledged write may still take effect, because OVSDB
has at-least-once semantics (ovsdb(7), Understanding Cluster Consistency). Only acknowledged rows are guaranteed to
exist.
"""

import math
from dataclasses import dataclass, field
from enum import Enum
from itertools import pairwise
from typing import Protocol

from harness.cluster import DATABASES, Database

WRITE_INTERVAL = 1.0
"""The time, in seconds on the executor's clock, between an acknowledgement and the client's next write."""


@dataclass(frozen=True, slots=True)
class Write:
    """The test client's write of one numbered row. ``acknowledged`` is None until there is a response.

    ``invoked`` and ``acknowledged`` are seconds on the executor's clock. The client writes only to nb, where the
    server acknowledges the write. For sb, the write counts as acknowledged once the client can read the row that
    ovn-northd has derived from it.
    """

    database: Database
    row: str
    invoked: float
    acknowledged: float | None


@dataclass(frozen=True, slots=True)
class Regression:
    """A row that a client read at the time ``seen``, but that was missing in a later read at the time ``missed``."""

    database: Database
    row: str
    seen: float
    missed: float


class Obstacle(Enum):
    """A reason why new pods get no network although the test client can write. The value describes it."""

    NO_CONTROLLER = "kube-ovn-controller did not run"
    NO_SWITCH = "its ovn-controller did not run"
    SB_NOT_LISTED = "its ovn-controller listed no running member of sb"
    HUNG_CONTROLLER = "kube-ovn-controller waited for a lost leader of nb"


@dataclass(frozen=True, slots=True)
class Blockage:
    """A period with ``obstacle`` on ``node``, or on all nodes if that is "". ``end`` is infinite while it lasts."""

    obstacle: Obstacle
    node: str
    start: float
    end: float
    expires_at: float = math.inf
    """The time at which the blockage ends by itself at the latest."""

    @property
    def is_upstream_hang(self) -> bool:
        """Whether a bug of Kube-OVN turned a fault into this blockage. No procedure can prevent that."""
        return self.obstacle is Obstacle.HUNG_CONTROLLER


@dataclass(frozen=True, slots=True)
class History:
    """One client's writes, and the rows that vanished from its reads, between the times ``started`` and ``stopped``.

    ``writes`` is in chronological order. To save time, a simulated client skips writes that are certain to succeed.
    ``rests`` has one item for each skipped write: the time at which nb would have acknowledged the row, and the time
    at which it would have appeared in sb.
    """

    started: float
    stopped: float
    writes: tuple[Write, ...]
    regressions: tuple[Regression, ...] = ()
    rests: tuple[tuple[float, float], ...] = ()
    undelayed: History | None = field(default=None, kw_only=True, repr=False, compare=False)
    blockages: tuple[Blockage, ...] = field(default=(), kw_only=True, repr=False, compare=False)
    """The periods in which one of Kube-OVN's own clients did not work. Only the simulator records them."""

    @property
    def is_measured(self) -> bool:
        """Whether the client was able to try writes at all."""
        return True

    def without_backoff(self) -> History:
        """Return the history as it would be if a simulated ovn-northd reconnected and got its lock immediately.

        Verdicts use this history. The back-off depends on which leader OVSDB chooses, so no procedure can limit it.
        The lock is only delayed by a fault that makes its holder unresponsive, as in an idle cluster.
        """
        return self.undelayed or self

    def acknowledged(self, database: Database, since: float = 0.0) -> tuple[str, ...]:
        """Return the rows that ``database`` acknowledged at or after ``since``."""
        return tuple(
            w.row
            for w in self.writes
            if w.database is database and w.acknowledged is not None and w.acknowledged >= since
        )

    def longest_stall(self, database: Database) -> float:
        """Return the longest time, in seconds on the executor's clock, for which ``database`` acknowledged no write."""
        return max(b - a for a, b in self._list_whole_gaps(database))

    def stalls(self, database: Database, longer_than: float) -> tuple[tuple[float, float], ...]:
        """Return the (start, end) of each gap between acknowledgements that exceeds ``longer_than`` seconds."""
        return tuple((a, b) for a, b in self._list_whole_gaps(database) if b - a > longer_than)

    def _list_whole_gaps(self, database: Database) -> list[tuple[float, float]]:
        """Return :meth:`gaps`, with each one extended to the start that it has without ovn-northd's back-off.

        The back-off can postpone the last write before a stall. That splits the stall, but does not shorten it.
        """
        gaps = self.gaps(database)
        if self.undelayed is None:
            return gaps
        starts = {end: start for start, end in self.undelayed.gaps(database) if start < end}
        return [(min(start, starts.get(end, start)), end) if start < end else (start, end) for start, end in gaps]

    def longest_stall_starting_within(self, database: Database, since: float, until: float) -> float:
        """Return the length of the longest write stall that started in the interval [``since``, ``until``).

        A stall starts when the first unacknowledged write was due.
        """
        return max((b - a for a, b in self.gaps(database) if since <= a + WRITE_INTERVAL < until), default=0.0)

    def acknowledgement_times(self, database: Database) -> list[float]:
        """Return the sorted acknowledgement times of ``database``, including those of skipped writes."""
        index, stopped = DATABASES.index(database), self.stopped
        times = [w.acknowledged for w in self.writes if w.database is database and w.acknowledged is not None]
        return sorted(times + [rest[index] for rest in self.rests if rest[index] <= stopped])

    def last_acknowledgement(self, database: Database) -> float:
        """Return the time at which ``database`` last acknowledged a write, or minus infinity if it never did."""
        return max(self.acknowledgement_times(database), default=-math.inf)

    @property
    def pause(self) -> float:
        """The seconds for which the client waits on purpose after each write."""
        return WRITE_INTERVAL

    def gaps(self, database: Database) -> list[tuple[float, float]]:
        """Return the (start, end) of each interval without an acknowledgement from ``database``, in order."""
        return [*pairwise([self.started, *self.acknowledgement_times(database), self.stopped])]


class Client(Protocol):
    """A running client workload."""

    def start(self, *, skips_idle_writes: bool = False) -> None:
        """Start writing. With ``skips_idle_writes``, the client may skip writes that are certain to succeed."""

    def write_now(self) -> None:
        """Send a real write as soon as possible, instead of pausing or skipping it."""

    def stop(self) -> History:
        """Stop writing and return the whole history."""

    def history(self) -> History:
        """Return the history so far."""
