"""Tests for the client's monotonic reads: rejecting stale servers and detecting rows that disappear."""

from harness.cluster import Database
from harness.cluster.client_history import Regression
from harness.cluster.client_reads import MonotonicReads


def test_client_rejects_index_below_highest_index_that_it_has_read() -> None:
    reads = MonotonicReads(Database.SB)
    assert reads.is_fresh(0)
    reads.record_read(("a", "b"), 7, 1.0)
    assert [reads.is_fresh(index) for index in (6, 7, 8)] == [False, True, True]
    reads.record_read(("a", "b"), 5, 2.0)
    assert not reads.is_fresh(6), "a read at a lower index should not lower the threshold"


def test_added_and_reordered_rows_are_not_regressions() -> None:
    reads = MonotonicReads(Database.NB)
    for index, rows in enumerate(((), ("a",), ("a", "b"), ("b", "a", "c")), 1):
        reads.record_read(rows, index, float(index))
    assert reads.regressions == []


def test_missing_row_is_reported_once_with_last_seen_and_missing_times() -> None:
    reads = MonotonicReads(Database.NB)
    reads.record_read(("a", "b", "c"), 4, 1.0)
    reads.record_read(("a", "d"), 5, 2.5)
    expected = [Regression(Database.NB, row, 1.0, 2.5) for row in ("b", "c")]
    assert reads.regressions == expected
    reads.record_read(("a", "b", "d"), 6, 3.0)
    reads.record_read(("a",), 7, 4.0)
    assert reads.regressions == [*expected, Regression(Database.NB, "d", 3.0, 4.0)], "b should not be reported again"
