"""Tests for deriving acknowledged writes and stalls from a client's history."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.cluster import DATABASES, Database
from harness.cluster.client_history import History, Write

NB, SB = DATABASES


def history(*writes: Write, started: float = 0.0, stopped: float = 10.0) -> History:
    return History(started, stopped, writes)


def write(at: float, acknowledged: float | None, database: Database = NB, row: str = "") -> Write:
    return Write(database, row or f"{database}-{at:g}", at, acknowledged)


def test_acknowledged_rows_exclude_unconfirmed_writes_and_other_database() -> None:
    recorded = history(write(1, 1.1), write(2, None), write(1, 3.0, SB), write(3, 3.2))
    assert recorded.acknowledged(NB) == ("nb-1", "nb-3")
    assert recorded.acknowledged(SB) == ("sb-1",)


def test_history_without_acknowledgement_is_one_stall() -> None:
    recorded = history(write(1, None), started=2.0, stopped=9.5)
    assert recorded.longest_stall(NB) == 7.5
    assert recorded.stalls(NB, 7.4) == ((2.0, 9.5),)
    assert recorded.stalls(NB, 7.5) == ()


def test_stalls_include_time_before_first_and_after_last_acknowledgement() -> None:
    assert history(write(1, 6.0), write(6, 6.5)).longest_stall(NB) == 6.0
    assert history(write(0, 0.5), write(1, 1.5)).longest_stall(NB) == 8.5


def test_stalls_are_computed_per_database() -> None:
    recorded = history(write(0, 1.0), write(1, 9.0), write(0, 5.0, SB))
    assert recorded.stalls(NB, 2.0) == ((1.0, 9.0),)
    assert recorded.stalls(SB, 2.0) == ((0.0, 5.0), (5.0, 10.0))


def test_out_of_order_acknowledgements_cause_no_negative_gap() -> None:
    recorded = history(write(1, 8.0), write(2, 3.0), write(3, 5.0))
    assert recorded.stalls(NB, 0.0) == ((0.0, 3.0), (3.0, 5.0), (5.0, 8.0), (8.0, 10.0))


@given(st.lists(st.floats(0, 100), max_size=20), st.floats(0, 100))
def test_stalls_are_gaps_above_limit_and_include_longest(times: list[float], limit: float) -> None:
    recorded = history(*(write(0, at, row=str(n)) for n, at in enumerate(times)), stopped=100.0)
    longest = recorded.longest_stall(NB)
    stalls = recorded.stalls(NB, limit)
    assert bool(stalls) == (longest > limit)
    assert all(b - a > limit for a, b in stalls)
    assert max((b - a for a, b in stalls), default=longest) == longest
    inside = [at for at in times if any(a < at < b for a, b in stalls)]
    assert not inside


def test_write_is_immutable() -> None:
    with pytest.raises(AttributeError):
        write(1, None).acknowledged = 2.0  # type: ignore[misc]


def test_stall_is_attributed_to_interval_in_which_acknowledgement_was_due() -> None:
    recorded = history(write(0, 2.5), write(3, 9.0))
    assert recorded.longest_stall_starting_within(NB, 3.0, 4.0) == 6.5, "the next acknowledgement was due at 3.5"
    assert recorded.longest_stall_starting_within(NB, 2.0, 3.0) == 0.0
    assert recorded.longest_stall_starting_within(NB, 0.0, 3.5) == 2.5, "the wait for the first acknowledgement counts"
