"""Tests for forecasting how many server failures each database tolerates after a step."""

import pytest

from harness.cluster import Database
from harness.cluster.forecast import Forecast
from tests.support.views import healthy, names_of

A, B, C = names_of(3)


@pytest.mark.parametrize(
    ("members", "dead", "margin"), [(3, 0, 1), (3, 1, 0), (2, 0, 0), (5, 0, 2), (5, 1, 1), (1, 0, 0)]
)
def test_failure_tolerance_is_live_members_minus_quorum_size(members: int, dead: int, margin: int) -> None:
    cluster = healthy(members)
    for name in names_of(members)[members - dead :]:
        cluster.kill(name)
    forecast = Forecast.from_view(cluster.view())
    assert (forecast.nb.margin, forecast.sb.margin) == (margin, margin)


def test_failure_tolerance_is_negative_without_quorum() -> None:
    cluster = healthy(3).kill(B).kill(C)
    assert Forecast.from_view(cluster.view()).worst_margin < 0


def test_stale_member_at_live_address_does_not_count_as_live() -> None:
    cluster = healthy(3).ghost(Database.NB, B)
    forecast = Forecast.from_view(cluster.view())
    assert forecast.nb.margin == 0, "4 members need a quorum of 3, and 3 are live"
    assert forecast.sb.margin == 1


def test_removing_address_also_removes_its_stale_member() -> None:
    forecast = Forecast.from_view(healthy(3).ghost(Database.NB, B).view()).with_member_removed(
        Database.NB, "172.18.0.4"
    )
    assert forecast.nb.margin == 0
    assert forecast.nb.needed == 2


def test_removal_changes_one_database_only() -> None:
    after = Forecast.from_view(healthy(3).view()).with_member_removed(Database.SB, "172.18.0.5")
    assert (after.nb.margin, after.sb.margin) == (1, 0)


def test_added_node_counts_once_in_both_databases() -> None:
    before = Forecast.from_view(healthy(2).view())
    after = before.with_member_added("172.18.0.5")
    assert (before.worst_margin, after.worst_margin) == (0, 1)
    assert after.with_member_added("172.18.0.5") == after


def test_added_node_that_is_down_raises_quorum() -> None:
    joined = Forecast.from_view(healthy(3).view()).with_member_added("172.18.0.6").with_host_down("172.18.0.6")
    assert joined.worst_margin == 0, "4 members need a quorum of 3, and 3 are live"


def test_worst_case_restart_assumes_that_live_member_goes_down() -> None:
    dead = Forecast.from_view(healthy(3).kill(C).view())
    assert dead.worst_margin == 0
    assert dead.worst_restart().worst_margin == -1
    assert dead.worst_restart(("172.18.0.5",)).worst_margin == 0


def test_worst_case_restart_changes_nothing_if_no_host_can_restart() -> None:
    forecast = Forecast.from_view(healthy(3).view())
    assert forecast.worst_restart(()) == forecast
