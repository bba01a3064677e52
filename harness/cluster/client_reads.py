"""Check that a client's reads are monotonic.

OVN clients remember the highest index that a server's ``_Server`` database has reported, and disconnect from a server
with a lower one (``min_index`` in the IDL: "clustered database server has stale data"). Each read must therefore
include every row from earlier reads.
"""

from collections.abc import Sequence

from harness.cluster import Database
from harness.cluster.client_history import Regression


class MonotonicReads:
    """A checker that detects rows which disappear between one client's reads of one database.

    ``regressions`` has one item for each row that disappeared.

    Call :meth:`is_fresh` before each read. Pass :meth:`record_read` a log index that is not older than the rows. With
    an older index, the next read could go to a server that does not have these rows yet, and they would be falsely
    reported as lost.
    """

    def __init__(self, database: Database) -> None:
        self.index = 0
        self.regressions: list[Regression] = []
        self._database = database
        self._rows: Sequence[str] = ()
        self._at = 0.0

    def is_fresh(self, index: int) -> bool:
        """Check whether a server at ``index`` is recent enough to read from."""
        return index >= self.index

    def reset(self) -> None:
        """Forget the earlier reads, as ``sb-cluster-state-reset`` does. The regressions so far are kept."""
        self.index, self._rows = 0, ()

    def record_read(self, rows: Sequence[str], index: int, at: float) -> None:
        """Record that the client read all ``rows`` at the time ``at``, from a server whose log index was ``index``."""
        before, last = self._rows, self._at
        self.index, self._rows, self._at = max(index, self.index), rows, at
        if rows is before or rows[: len(before)] == before:
            return
        here, known = frozenset(rows), {regression.row for regression in self.regressions}
        missed = [row for row in before if row not in here and row not in known]
        self.regressions += [Regression(self._database, row, last, at) for row in missed]
