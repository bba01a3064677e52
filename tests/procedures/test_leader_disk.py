"""Tests that a leader counts toward quorum only if it writes its own log entries to disk."""

from dataclasses import replace

import pytest

from harness.cluster import Database
from harness.cluster.health import MAX_LAG
from harness.cluster.preflight import REFUSED
from harness.procedures import guarded
from harness.procedures.diagnosis.database_health import measure_database
from harness.procedures.stop.checks import check_stop
from harness.procedures.stop.live import ReplicationWatch
from tests.support.views import A, B, C, Cluster, D, healthy

SB = Database.SB


def with_unsynced_entries(cluster: Cluster, count: int) -> Cluster:
    """Make the leader of sb report that it has not synced its last ``count`` entries."""
    status = cluster.view().leader(SB)[1]
    servers = tuple(s._replace(match_index=s.match_index - count * s.is_self) for s in status.servers)
    cluster.overrides[SB, A] = lambda status: replace(status, servers=servers)
    return cluster


@pytest.mark.parametrize(("count", "is_refused"), [(MAX_LAG, False), (MAX_LAG + 1, True)])
def test_stop_and_change_are_refused_if_leader_does_not_sync(count: int, is_refused: bool) -> None:
    view = with_unsynced_entries(healthy(3, 1), count).view()
    refusals = {check.id for check in check_stop(view, [view.node(B)]) if check.verdict == REFUSED}
    assert ("Q-STOP" in refusals) == is_refused
    assert bool(guarded.replace(view, C, D).refusals) == is_refused


def test_five_members_may_stop_one_although_leader_does_not_sync() -> None:
    view = with_unsynced_entries(healthy(5), 300).view()
    assert all(check.verdict != REFUSED for check in check_stop(view, [view.node(B)]) if check.id == "Q-STOP")


def test_metrics_do_not_count_leader_that_does_not_sync() -> None:
    measured = measure_database(with_unsynced_entries(healthy(3), 300).view(), SB)
    assert (measured.live_voters, measured.tolerated_failures, measured.log_lag) == (2, 0, 300)
    assert measured.has_quorum
    assert measure_database(with_unsynced_entries(healthy(3).kill(C), 300).view(), SB).has_quorum is False


@pytest.mark.parametrize("syncs", [True, False])
def test_watch_reports_leader_that_falls_behind_by_few_entries(syncs: bool) -> None:
    watch = ReplicationWatch()
    for written in range(1, 5):
        cluster = healthy(3)
        cluster.raft[SB].log_end += written
        watch.add(with_unsynced_entries(cluster, 1 if syncs else written).view())
    assert watch.slow_hosts == (set() if syncs else {cluster.address(A)})
