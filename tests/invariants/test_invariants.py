"""Tests that each end-state invariant holds on a healthy cluster and detects a matching defect."""

import dataclasses
from collections.abc import Callable

import pytest

from harness.cluster import DATABASES, Database, NodeFiles
from harness.cluster.client_history import History, Write
from harness.cluster.rollout_order import BRAKE
from harness.invariants import END_STATE, EndState, Monitor, violations
from harness.invariants.actions import OPERATOR, OperatorAction
from harness.invariants.raft import ElectionSafety
from tests.support.messages import mentions
from tests.support.views import Cluster, healthy

NODES = ("kube-ovn-control-plane", "kube-ovn-control-plane2", "kube-ovn-control-plane3")
THIRD = NODES[2]


def history() -> History:
    writes = [Write(database, row, 1.0, 2.0) for database in DATABASES for row in ("m1", "m2")]
    return History(0.0, 10.0, (*writes, Write(Database.NB, "m3", 3.0, None)))


def build_end_state(cluster: Cluster, **changes: object) -> EndState:
    view = cluster.view()
    rows = {(db, name): frozenset({"m1", "m2"}) for db in DATABASES for name in NODES}
    state = EndState(view, frozenset(node.address for node in view.labelled()), history=history(), rows=rows)
    return dataclasses.replace(state, **changes)  # type: ignore[arg-type]


def test_healthy_cluster_has_no_violations() -> None:
    assert violations(build_end_state(healthy(3))) == []


def test_unacknowledged_row_may_be_missing() -> None:
    assert "m3" not in build_end_state(healthy(3)).rows[Database.NB, THIRD]
    assert violations(build_end_state(healthy(3))) == []


def test_row_missing_on_lagging_follower_is_not_lost() -> None:
    """The leader still has the row, so only the lag is reported (L1)."""
    behind = build_end_state(healthy(3).tell(Database.NB, THIRD, log_end=1), rows={(Database.NB, THIRD): frozenset()})
    assert {v.invariant for v in violations(behind)} == {"L1"}


def test_row_missing_on_leader_with_short_log_is_lost() -> None:
    cluster = healthy(3).two_leaders(Database.NB, THIRD)
    claim = cluster.overrides[Database.NB, THIRD]
    cluster.overrides[Database.NB, THIRD] = lambda status: dataclasses.replace(claim(status), log_end=1)
    detected = violations(build_end_state(cluster, rows={(Database.NB, THIRD): frozenset()}))
    assert "S17" in {v.invariant for v in detected}


def with_outdated_pod(workload: str, variable: str) -> Cluster:
    """Return a cluster in which one pod of ``workload`` has an outdated value of ``variable``."""
    cluster = healthy(3)
    pod = next(pod for pod in cluster.pods if pod.app == cluster.workloads[workload].app)
    return cluster.put_pod(pod.name, env={**pod.env, variable: "10.0.0.9"})


def with_central_settings(**changes: object) -> Cluster:
    return healthy(3).put_workload("ovn-central", **changes)


OTHER_ID = "00000000-0000-4000-8000-000000000000"
CASES: list[tuple[str, Callable[[], EndState], tuple[object, ...]]] = [
    ("S15", lambda: build_end_state(healthy(3).tell(Database.NB, THIRD, cluster_id=OTHER_ID)), ("nb", 2, OTHER_ID)),
    ("P8", lambda: build_end_state(healthy(3).ghost(Database.SB, THIRD)), ("sb", "172.18.0.5")),
    (
        "P8",
        lambda: build_end_state(healthy(3).tell(Database.NB, THIRD, status="joining cluster")),
        ("nb", "joining cluster"),
    ),
    ("P8", lambda: build_end_state(healthy(3).crash(THIRD)), ("172.18.0.5", "responding")),
    ("L1", lambda: build_end_state(healthy(3).leaderless(Database.NB)), ("nb", "no leader")),
    ("L1", lambda: build_end_state(healthy(3).two_leaders(Database.SB, THIRD)), ("sb", NODES[0], THIRD)),
    ("P1", lambda: build_end_state(healthy(3).crash(THIRD).crash(NODES[1])), ("nb", "0 of 3", 2)),
    (
        "S17",
        lambda: build_end_state(healthy(3), rows={(Database.NB, THIRD): frozenset({"m2"})}),
        ("nb", THIRD, 1, "m1"),
    ),
    ("S17", lambda: build_end_state(healthy(3), history=None), ("history",)),
    (
        "P9",
        lambda: build_end_state(healthy(3).set_env("ovs-ovn", "OVN_DB_IPS", "10.0.0.9")),
        ("daemonset/ovs-ovn", "10.0.0.9"),
    ),
    ("P9", lambda: build_end_state(healthy(3), expected=frozenset({"10.0.0.9"})), ("labeled", "10.0.0.9")),
    ("P9", lambda: build_end_state(with_outdated_pod("ovs-ovn", "OVN_DB_IPS")), ("daemonset/ovs-ovn", 1, "ovs-ovn-0")),
    (
        "P9",
        lambda: build_end_state(with_outdated_pod("ovn-central", "NODE_IPS")),
        ("deployment/ovn-central", 1, "NODE_IPS"),
    ),
    ("P9", lambda: build_end_state(with_central_settings(replicas=2)), ("deployment/ovn-central", "2 replicas", 3)),
    ("P13", lambda: build_end_state(with_central_settings(paused=True), before=healthy(3).view()), ("paused",)),
    (
        "P13",
        lambda: build_end_state(
            with_central_settings(paused=True), before=with_central_settings(paused=True, min_ready_seconds=30).view()
        ),
        ("paused",),
    ),
    (
        "P13",
        lambda: build_end_state(with_central_settings(min_ready_seconds=30), before=healthy(3).view()),
        ("minReadySeconds 30", 0),
    ),
    ("L1", lambda: build_end_state(healthy(3).tell(Database.NB, THIRD, log_end=1)), ("nb", "behind")),
    (
        "L3",
        lambda: build_end_state(healthy(3).tell(Database.NB, THIRD, status="joining cluster")),
        (THIRD, "joining cluster"),
    ),
    ("L3", lambda: build_end_state(healthy(3).change_pending(Database.NB, THIRD)), ("removing",)),
    ("P5", lambda: build_end_state(healthy(3), retired=(THIRD,)), (healthy(3).pod_on(THIRD).name, THIRD)),
    (
        "P5",
        lambda: build_end_state(healthy(3), retired=(THIRD,), files={THIRD: NodeFiles(THIRD, ("ovnnb_db.hdr",))}),
        (THIRD, "ovnnb_db.hdr"),
    ),
]


@pytest.mark.parametrize(("invariant", "build_state", "data"), CASES, ids=[f"{case[0]}-{case[2][0]}" for case in CASES])
def test_invariant_detects_defect_in_end_state(
    invariant: str, build_state: Callable[[], EndState], data: tuple[object, ...]
) -> None:
    detected = violations(build_state())
    assert any(v.invariant == invariant and mentions(v.text, *data) for v in detected), detected


def test_every_end_state_invariant_has_test_case() -> None:
    assert {prop.id for prop in END_STATE} == {case[0] for case in CASES}


def test_two_leaders_of_same_term_in_successive_views_violate_election_safety() -> None:
    monitor = Monitor((ElectionSafety,))
    monitor.observe(healthy(3).view())
    assert monitor.violations == []
    monitor.observe(healthy(3).lead(Database.NB, THIRD).view())
    assert [v.invariant for v in monitor.violations] == ["S1"]


@pytest.mark.parametrize("is_short_first", [False, True])
def test_leader_that_only_followers_report_does_not_violate_election_safety(is_short_first: bool) -> None:
    """Followers show only the first four digits of the leader's server ID."""
    view = healthy(3).view()
    node, status = view.leader(Database.NB)
    short_view = healthy(3).tell(Database.NB, node, server_id=status.server_id[:4]).view()
    monitor = Monitor((ElectionSafety,))
    for observed in (short_view, view) if is_short_first else (view, short_view):
        monitor.observe(observed)
    assert monitor.violations == []


def test_leader_of_same_term_in_other_cluster_does_not_violate_election_safety() -> None:
    monitor = Monitor((ElectionSafety,))
    monitor.observe(healthy(3).view())
    other = healthy(3).lead(Database.NB, THIRD)
    for name in NODES:
        other.tell(Database.NB, name, cluster_id=OTHER_ID)
    monitor.observe(other.view())
    assert monitor.violations == []


def test_resetting_min_ready_seconds_left_by_interrupted_run_is_not_reported() -> None:
    """A resumed run resets the value that the interrupted run had set. Other values must be preserved."""
    assert violations(build_end_state(healthy(3), before=with_central_settings(min_ready_seconds=BRAKE).view())) == []
    detected = violations(build_end_state(healthy(3), before=with_central_settings(min_ready_seconds=10).view()))
    assert {violation.invariant for violation in detected} == {"P13"}


@pytest.mark.parametrize(
    ("method", "arguments", "expected"),
    [
        ("remove_directory", ("node-b",), "remove directory node-b"),
        ("remove_directory", ("node-b", ()), "remove directory node-b"),
        ("remove_directory", ("node-b", ("ovnnb_db.db",)), "remove ovnnb_db.db on node-b"),
        ("label_node", ("node-b", "kube-ovn/role", None), "label node node-b kube-ovn/role-"),
    ],
)
def test_operator_action_is_formatted_like_command(method: str, arguments: tuple[object, ...], expected: str) -> None:
    assert str(OperatorAction(0.0, OPERATOR, method, arguments, healthy(3).view())) == expected
