"""Tests for the quorum size and the number of tolerated failures."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.cluster.health import majority, margin

sizes = st.integers(1, 1000)


@pytest.mark.parametrize(("members", "needed"), [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (6, 4), (7, 4)])
def test_majority_is_correct_for_common_cluster_sizes(members: int, needed: int) -> None:
    assert majority(members) == needed


@given(sizes)
def test_majority_is_smallest_size_whose_sets_always_overlap(members: int) -> None:
    assert 2 * majority(members) > members
    assert 2 * (majority(members) - 1) <= members


def test_failure_tolerance_is_negative_once_quorum_is_lost() -> None:
    assert [margin(live, 3) for live in (3, 2, 1, 0)] == [1, 0, -1, -2]


@pytest.mark.parametrize("members", [0, -1])
def test_majority_and_margin_reject_empty_configuration(members: int) -> None:
    for count in (majority, lambda n: margin(0, n)):
        with pytest.raises(ValueError, match=rf"(?<![\d-]){members}\b"):
            count(members)
