"""Tests that the measurements for monitoring distinguish live, down and unknown servers."""

from dataclasses import replace

import pytest

from harness.cluster import ClusterView, Report
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures.diagnosis.database_health import DatabaseHealth, measure_database, query_results
from tests.support.diagnosis_cases import (
    NB,
    POSITIVE_CASES,
    SB,
    A,
    B,
    C,
    derived,
    exec_denied,
    restarted,
    with_last_contact,
    without_reports,
)
from tests.support.pasted.outputs import PODS, as_json_list, pod_object
from tests.support.views import Cluster, healthy


def with_failed_exec(view: ClusterView, *nodes: str) -> ClusterView:
    reports = (
        Report(report.node, report.database, None, "timed out", query_failed=True) if report.node in nodes else report
        for report in view.reports
    )
    return replace(view, reports=tuple(reports))


def with_recent_heartbeats() -> Cluster:
    return with_last_contact(healthy(3), A, s4984=100, sd64b=100)


@pytest.mark.parametrize(
    ("finding", "stale_members"),
    [
        ("GHOST", 1),
        ("node-object-gone", 1),
        ("address-changed", 1),
        ("majority-lost", 2),
        ("ALIVE", 0),
        ("majority-away", 0),
    ],
)
def test_stale_members_are_those_not_expected_to_return(finding: str, stale_members: int) -> None:
    view, _ = POSITIVE_CASES[finding]()
    assert measure_database(view, NB).stale_members == stale_members


def test_duplicate_member_is_stale_while_its_node_is_down() -> None:
    assert measure_database(healthy(5).ghost(NB, C).kill(C).view(), NB).stale_members == 1


@pytest.mark.parametrize("finding", ["majority-away", "no-answer", "leader-alone", "LEADER"])
def test_outage_is_complete_measurement_without_quorum(finding: str) -> None:
    health = measure_database(POSITIVE_CASES[finding]()[0], NB)
    assert (health.is_complete, health.has_quorum, health.tolerated_failures) == (True, False, 0)


def test_member_count_is_unknown_if_no_server_runs() -> None:
    health = measure_database(POSITIVE_CASES["no-answer"]()[0], NB)
    assert (health.members, health.stale_members, health.live_voters) == (None, None, 0)


def test_log_lag_is_that_of_slowest_member() -> None:
    view = healthy(3).lagging(NB, B, 7).lagging(NB, C, 40).view()
    assert [measure_database(view, database).log_lag for database in (NB, SB)] == [40, 0]


def test_everything_is_unknown_if_exec_is_denied() -> None:
    assert measure_database(exec_denied(healthy(3).view()), NB) == DatabaseHealth(NB)


@pytest.mark.parametrize(
    "view",
    [
        derived(healthy(3).view(), NB, A),
        restarted()[0],
        with_failed_exec(healthy(3).view(), A),
        replace(with_failed_exec(healthy(3).view(), A), nodes=healthy(3).put_node(A, ready=False).view().nodes),
    ],
    ids=["inferred-leader", "only-candidate", "exec-failed", "kubelet-stopped"],
)
def test_only_member_count_is_known_if_leader_was_not_queried(view: ClusterView) -> None:
    assert measure_database(view, NB) == DatabaseHealth(NB, members=3)


@pytest.mark.parametrize(("nodes", "has_quorum"), [((C,), True), ((B, C), None)])
def test_unqueried_followers_are_unknown_if_leader_hears_from_them(
    nodes: tuple[str, ...], has_quorum: bool | None
) -> None:
    health = measure_database(with_failed_exec(with_recent_heartbeats().view(), *nodes), NB)
    assert (health.live_voters, health.tolerated_failures, health.has_quorum) == (None, None, has_quorum)


def test_unqueried_follower_is_down_if_leader_does_not_hear_from_it() -> None:
    health = measure_database(with_failed_exec(with_last_contact(healthy(3), A, sd64b=90_000).view(), C), NB)
    assert (health.live_voters, health.tolerated_failures, health.has_quorum) == (2, 0, True)


def test_quorum_is_lost_if_majority_of_nodes_is_not_ready() -> None:
    assert measure_database(with_failed_exec(healthy(3).kill(B).kill(C).view(), B, C), NB).has_quorum is False


@pytest.mark.parametrize(
    ("error", "has_quorum"),
    [
        ("Error from server: error dialing backend: i/o timeout", None),
        ('error: unable to upgrade connection: container not found ("ovn-central")', False),
    ],
)
def test_pasted_kubectl_error_is_outage_only_if_container_is_stopped(error: str, has_quorum: bool | None) -> None:
    queries = (
        f"$ kubectl exec {pod} -- ovn-appctl -t {NB.control} cluster/status {NB.schema}" for pod in PODS.values()
    )
    text = as_json_list([pod_object(node) for node in PODS]) + "".join(f"\n{query}\n{error}" for query in queries)
    view = read_cluster([Text("input", text)], partly=True).view
    assert [report.error for report in view.reports] == [error] * 3
    assert measure_database(view, NB).has_quorum is has_quorum


def test_query_results_exclude_inferred_and_missing_statuses() -> None:
    view = without_reports(derived(healthy(3).view(), NB, B), NB, C)
    assert query_results(view, NB) == {A: True, B: False, C: False}
