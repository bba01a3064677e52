"""Tests for the selection of the members that ``ovnswap backup`` copies from."""

from dataclasses import replace

import pytest

from harness.cluster import Database, Report
from harness.cluster.backups.sources import can_block_server, select_sources
from harness.errors import ExitCode, OvnswapError, Refused
from tests.support.views import healthy, names_of

NB = Database.NB
A, B, C = names_of(3)


def led_by_a(members=3):
    return healthy(members).lead(NB, A)


@pytest.mark.parametrize(
    ("cluster", "expected"),
    [
        pytest.param(lambda: led_by_a(1), [A], id="single member"),
        pytest.param(led_by_a, [B, C, A], id="healthy"),
        pytest.param(lambda: led_by_a().kill(B), [C, A], id="member down"),
        pytest.param(lambda: led_by_a().lagging(NB, B, 100), [C, A], id="lagging"),
        pytest.param(lambda: led_by_a().tell(NB, B, leader="unknown"), [C, A], id="partitioned"),
        pytest.param(lambda: led_by_a().tell(NB, B, storage="I/O error"), [C, A], id="damaged"),
        pytest.param(lambda: led_by_a().ghost(NB, B), [B, C, A], id="stale member"),
    ],
)
def test_select_sources_returns_caught_up_members_with_leader_last(cluster, expected):
    assert list(select_sources(cluster().view(), NB)) == expected


@pytest.mark.parametrize(
    "cluster",
    [
        pytest.param(lambda: led_by_a().leaderless(NB), id="no leader"),
        pytest.param(lambda: led_by_a().tell(NB, B, leader="unknown").tell(NB, C, term=99), id="deposed leader"),
        pytest.param(lambda: led_by_a().tell(NB, C, cluster_id="f00d"), id="second cluster"),
        pytest.param(lambda: led_by_a().tell(NB, C, role="leader", leader="self"), id="two leaders in one term"),
        pytest.param(
            lambda: led_by_a(1).set_env("ovn-central", "NODE_IPS", "10.0.0.1,10.0.0.2,10.0.0.3"),
            id="bootstrapped alone",
        ),
        pytest.param(lambda: led_by_a(1).tell(NB, A, storage="I/O error"), id="no healthy storage"),
    ],
)
def test_select_sources_refuses_if_current_data_is_uncertain(cluster):
    with pytest.raises(Refused):
        select_sources(cluster().view(), NB)


def test_select_sources_reports_failed_query_instead_of_missing_leader():
    reports = tuple(Report(node, NB, None, "Forbidden", query_failed=True) for node in (A, B, C))
    with pytest.raises(OvnswapError, match="Forbidden") as raised:
        select_sources(replace(healthy(3).view(), reports=reports), NB)
    assert raised.value.exit_code == ExitCode.FAILED


@pytest.mark.parametrize(
    ("cluster", "expected"),
    [
        pytest.param(lambda: led_by_a(1), [], id="single member"),
        pytest.param(lambda: led_by_a(2), [], id="two members"),
        pytest.param(led_by_a, [B, C], id="healthy"),
        pytest.param(lambda: led_by_a().kill(B), [], id="member down"),
        pytest.param(lambda: led_by_a(5).kill(B), [C], id="one of five down"),
        pytest.param(lambda: led_by_a().lagging(NB, B, 100), [B], id="lagging"),
        pytest.param(lambda: led_by_a().tell(NB, A, role="follower", leader="unknown"), [], id="election"),
        pytest.param(
            lambda: led_by_a().kill(A).kill(B).tell(NB, C, status="disconnected from the cluster", leader="unknown"),
            [C],
            id="no quorum",
        ),
    ],
)
def test_can_block_server_excludes_leader_and_members_that_quorum_needs(cluster, expected):
    view = cluster().view()
    assert [node for node in (A, B, C) if can_block_server(view, NB, node)] == expected
