"""Tests for the preflight checks of plans."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from harness.cluster import ClusterView, Database
from harness.cluster.preflight import INTEGRITY_CHECK_RELEASES, OK, REFUSED, WARN, Check
from harness.procedures import guarded
from harness.procedures.advice.search import RemedyFinder
from harness.procedures.diagnosis import plan_checks
from tests.support.messages import mentions
from tests.support.views import Cluster, central_pod, healthy, names_of

A, B, C, D = names_of(4)


def verdicts(checks: list[Check]) -> set[tuple[str, str]]:
    return {(check.id, check.verdict) for check in checks}


def with_remedy(view: ClusterView, check: Check) -> Check:
    return RemedyFinder(view, lambda _node: None).add_remedy(check)


def refused(checks: list[Check]) -> list[Check]:
    return [check for check in checks if check.verdict == REFUSED]


def test_healthy_cluster_passes_all_checks() -> None:
    view = healthy(3, 1).view()
    checks = [
        *plan_checks.check_quorum(view, ("172.18.0.5",)),
        *plan_checks.check_raft_health(view),
        *plan_checks.check_pods(view),
        *plan_checks.check_drift(view),
        *plan_checks.check_incomplete_changes(view, ()),
        *plan_checks.check_first_address(view, ("172.18.0.3", "172.18.0.4")),
        *plan_checks.check_version(view, kick_first=True),
        *plan_checks.check_restart_quorum(view, 3, accept_stall=False),
    ]
    assert {check.verdict for check in checks} == {OK}


def test_every_refusal_has_problem_cause_and_fix() -> None:
    cluster = healthy(3).kill(C).ghost(Database.NB, B).uncommitted(Database.SB, 4)
    view = cluster.view()
    checks = refused(
        [
            *plan_checks.check_quorum(view, ("172.18.0.4",)),
            *plan_checks.check_raft_health(view),
            *plan_checks.check_pods(view),
            *plan_checks.check_restart_quorum(view, 2, accept_stall=False),
            *plan_checks.check_first_address(view, ("172.18.0.9",)),
        ]
    )
    assert {check.id for check in checks} == {"Q-STRICT", "LEADER", "GHOST", "ALIVE", "PODS", "Q-ROLL", "FIRST"}
    assert all(check.seen and check.why and with_remedy(view, check).todo for check in checks)


def test_quorum_check_refuses_removing_live_member_while_another_is_down() -> None:
    view = healthy(3).kill(C).view()
    matching = refused(plan_checks.check_quorum(view, ("172.18.0.4",)))
    assert [check.seen for check in matching] == [
        f"{db}: after removing 172.18.0.4: 2 members, 1 live, 2 needed" for db in ("nb", "sb")
    ]
    assert all(f"start {C} again" in with_remedy(view, check).todo for check in matching)
    assert refused(plan_checks.check_quorum(view, ("172.18.0.5",))) == []


def test_quorum_check_refuses_if_only_one_database_is_at_risk() -> None:
    cluster = healthy(3)
    cluster.raft[Database.SB].servers[1].running = False
    matching = refused(plan_checks.check_quorum(cluster.view(), ("172.18.0.5",)))
    assert [check.seen[:3] for check in matching] == ["sb:"]


@pytest.mark.parametrize(
    ("modify", "expected"),
    [
        (lambda c: c.leaderless(Database.NB), "LEADER"),
        (lambda c: c.two_leaders(Database.SB, B), "LEADER"),
        (lambda c: c.uncommitted(Database.NB, 1), "LEADER"),
        (lambda c: c.change_pending(Database.SB, C), "LEADER"),
        (lambda c: c.ghost(Database.NB, C), "GHOST"),
        (lambda c: c.kill(C), "ALIVE"),
        (lambda c: c.lagging(Database.NB, C, 500), "ALIVE"),
        (lambda c: c.half_removed(C).crash(C), "ALIVE"),
    ],
)
def test_raft_health_check_refuses_with_matching_id(modify: Callable[[Cluster], Cluster], expected: str) -> None:
    assert (expected, REFUSED) in verdicts(plan_checks.check_raft_health(modify(healthy(3)).view()))


def test_raft_health_check_ignores_dead_host_but_not_its_stale_member() -> None:
    cluster = healthy(3).kill(C)
    assert refused(plan_checks.check_raft_health(cluster.view(), ignore=("172.18.0.5",))) == []
    assert [
        c.id
        for c in refused(plan_checks.check_raft_health(cluster.ghost(Database.NB, C).view(), ignore=("172.18.0.5",)))
    ] == ["GHOST"]


# -- consistency of labels, NODE_IPS, OVN_DB_IPS and the Raft configuration --------------------------------------------


@pytest.mark.parametrize(
    ("modify", "data"),
    [
        (
            lambda c: c.set_env("ovn-central", "NODE_IPS", "172.18.0.3,172.18.0.4"),
            ("nb", "172.18.0.3,172.18.0.4,172.18.0.5"),
        ),
        (lambda c: c.label(C, None), ("label", "172.18.0.3,172.18.0.4")),
        (lambda c: c.label(D), ("label", "172.18.0.6")),
        (lambda c: c.label(C, "other"), ("label",)),
        (lambda c: c.set_env("ovs-ovn", "OVN_DB_IPS", "172.18.0.3"), ("daemonset/ovs-ovn", "OVN_DB_IPS")),
        (lambda c: c.half_removed(C), ("nb", "172.18.0.3,172.18.0.4")),
    ],
)
def test_drift_warning_shows_both_values(modify: Callable[[Cluster], Cluster], data: tuple[str, ...]) -> None:
    matching = plan_checks.check_drift(modify(healthy(3, 1)).view())
    assert any(mentions(check.seen, "NODE_IPS", *data) and check.verdict == WARN for check in matching), matching


def test_spaces_in_node_ips_and_empty_ovn_db_ips_are_not_drift() -> None:
    cluster = healthy(3).set_env("ovn-central", "NODE_IPS", "172.18.0.3, 172.18.0.4 ,172.18.0.5")
    cluster.set_env("ovs-ovn", "OVN_DB_IPS", "")
    assert verdicts(plan_checks.check_drift(cluster.view())) == {("DRIFT", OK)}


def test_drift_check_refuses_without_deployment() -> None:
    cluster = healthy(3)
    del cluster.workloads["ovn-central"]
    assert verdicts(plan_checks.check_drift(cluster.view())) == {("DRIFT", REFUSED)}


def test_plan_is_refused_with_advice_if_change_of_other_node_is_incomplete() -> None:
    partial_removal = (
        healthy(5)
        .label("kube-ovn-control-plane5", None)
        .rollout_halfway(tuple(f"172.18.0.{i}" for i in (3, 4, 5, 6)), ())
    )
    matching = refused(plan_checks.check_incomplete_changes(partial_removal.view(), ()))
    assert [(check.id, check.hosts) for check in matching] == [("HALFWAY", ("172.18.0.7",))]
    assert with_remedy(partial_removal.view(), matching[0]).todo.endswith("ovnswap plan remove kube-ovn-control-plane5")
    assert not any("NODE_IPS" in command for command in with_remedy(partial_removal.view(), matching[0]).commands)
    edited = healthy(5).set_env("ovn-central", "NODE_IPS", "172.18.0.3,172.18.0.4,172.18.0.5,172.18.0.6")
    remedy = with_remedy(edited.view(), matching[0])
    assert mentions(remedy.todo, "ovnswap plan remove kube-ovn-control-plane5")
    assert 'NODE_IPS="172.18.0.3,172.18.0.4,172.18.0.5,172.18.0.6,172.18.0.7"' in remedy.commands[0]
    assert refused(plan_checks.check_incomplete_changes(partial_removal.view(), ("172.18.0.7",))) == []
    partial_addition = healthy(3, 1).set_env("ovn-central", "NODE_IPS", "172.18.0.3,172.18.0.4,172.18.0.5,172.18.0.6")
    (incomplete_addition,) = refused(plan_checks.check_incomplete_changes(partial_addition.view(), ()))
    assert (incomplete_addition.id, incomplete_addition.hosts) == ("HALFWAY", ("172.18.0.6",))
    assert (
        'NODE_IPS="172.18.0.3,172.18.0.4,172.18.0.5"'
        in with_remedy(partial_addition.view(), incomplete_addition).commands[0]
    )


def test_member_of_one_database_is_not_incomplete_change_while_in_node_ips() -> None:
    # The node is still in NODE_IPS and in sb. ALIVE and DRIFT report this case instead.
    assert refused(plan_checks.check_incomplete_changes(healthy(3).half_removed(C).view(), ())) == []


@pytest.mark.parametrize(("replicas", "is_unresponsive"), [(2, True), (4, False)])
def test_wrong_replica_count_is_fixed_by_scaling_not_by_replacing_member(replicas: int, is_unresponsive: bool) -> None:
    cluster = healthy(3, 1).compact().put_workload("ovn-central", replicas=replicas)
    if is_unresponsive:
        cluster.crash(B).pods = [pod for pod in cluster.pods if pod.node != B]
    (drift,) = plan_checks.check_drift(cluster.view())
    assert f"{replicas} replicas" in drift.seen
    unresponsive = [
        check
        for check in plan_checks.check_raft_health(cluster.view())
        if check.id == "ALIVE" and check.verdict == REFUSED
    ]
    assert bool(unresponsive) is is_unresponsive
    for check in (drift, *unresponsive):
        remedy = with_remedy(cluster.view(), check)
        assert remedy.commands == ("kubectl scale deployment -n kube-system ovn-central --replicas=3",)
        assert "replace" not in remedy.todo


# -- pods --------------------------------------------------------------------------------------------------------


def test_pod_check_refuses_unready_pods_except_on_ignored_nodes() -> None:
    cluster = healthy(3).crash(C)
    assert [c.id for c in refused(plan_checks.check_pods(cluster.view()))] == ["PODS"]
    assert refused(plan_checks.check_pods(cluster.view(), ignore=(C,))) == []


def test_pod_check_allows_pending_pod_only_if_member_was_unlabeled() -> None:
    cluster = healthy(3)
    cluster.pods.append(central_pod("pending", None, None, {}, None))
    assert refused(plan_checks.check_pods(cluster.view())) != []
    cluster.label(C, None)
    assert refused(plan_checks.check_pods(cluster.view())) == []


def test_pod_check_ignores_terminating_and_failed_pods() -> None:
    # When the kubelet of an unlabeled node restarts, it fails the pod, and the object is never deleted.
    cluster = healthy(3)
    cluster.pods.append(replace(central_pod("failed", C, "172.18.0.5", {}, None), phase="Failed"))
    cluster.pods.append(replace(central_pod("going", B, "172.18.0.4", {}, None), terminating=True))
    assert refused(plan_checks.check_pods(cluster.view())) == []
    pod = cluster.view().central_pod(C)
    assert pod is not None
    assert pod.name != "failed"


# -- the new node ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("modify", "files", "expected"),
    [
        (lambda c: c, None, ("NODE", OK)),
        (lambda c: c, (), ("NODE", OK)),
        (lambda c: c.put_node(D, ready=False), (), ("NODE", REFUSED)),
        (lambda c: c.put_node(D, unschedulable=True), (), ("NODE", WARN)),
        (lambda c: c, ("ovnnb_db.hdr",), ("FILES", WARN)),
        (lambda c: c.ghost(Database.SB, D), (), ("MEMBER", REFUSED)),
    ],
)
def test_new_node_check_verdict_depends_on_node_state(
    modify: Callable[[Cluster], Cluster], files: tuple[str, ...] | None, expected: tuple[str, str]
) -> None:
    cluster = modify(healthy(3, 1))
    assert expected in verdicts(plan_checks.check_new_node(cluster.view(), cluster.node(D), files))


def test_new_node_check_accepts_live_member_so_run_can_resume() -> None:
    cluster = healthy(3)
    assert verdicts(plan_checks.check_new_node(cluster.view(), cluster.node(C), None)) == {("NODE", OK)}


@pytest.mark.parametrize(
    ("addresses", "verdict"),
    [
        (("172.18.0.3", "172.18.0.6"), OK),
        (("172.18.0.4", "172.18.0.5"), OK),
        (("172.18.0.6", "172.18.0.3"), REFUSED),
        ((), OK),
    ],
)
def test_first_address_in_node_ips_must_belong_to_member(addresses: tuple[str, ...], verdict: str) -> None:
    assert verdicts(plan_checks.check_first_address(healthy(3, 1).view(), addresses)) == {("FIRST", verdict)}


def test_first_address_check_refuses_non_member_that_is_already_first_in_node_ips() -> None:
    listed = "172.18.0.6,172.18.0.3,172.18.0.4,172.18.0.5"
    cluster = healthy(3, 1).set_env("ovn-central", "NODE_IPS", listed)
    assert verdicts(plan_checks.check_first_address(cluster.view(), tuple(listed.split(",")))) == {("FIRST", REFUSED)}


def test_first_node_in_node_ips_must_be_member_of_both_databases() -> None:
    cluster = healthy(3).half_removed(A)
    assert verdicts(plan_checks.check_first_address(cluster.view(), ("172.18.0.3", "172.18.0.4"))) == {
        ("FIRST", REFUSED)
    }


# -- versions and restarts ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("release", INTEGRITY_CHECK_RELEASES)
def test_version_check_refuses_kicking_first_if_release_deletes_database_after_kick(release: str) -> None:
    view = healthy(3).kube_ovn(release).view()
    assert verdicts(plan_checks.check_version(view, kick_first=True)) == {("VERSION", REFUSED)}
    assert verdicts(plan_checks.check_version(view, kick_first=False)) == {("VERSION", OK)}


def test_version_check_warns_for_unknown_release() -> None:
    assert verdicts(plan_checks.check_version(healthy(3).kube_ovn("").view(), kick_first=True)) == {("VERSION", WARN)}


@pytest.mark.parametrize(("members", "accept", "verdict"), [(3, False, OK), (2, False, REFUSED), (2, True, WARN)])
def test_restarting_two_member_cluster_requires_accept_stall_option(members: int, accept: bool, verdict: str) -> None:
    assert verdicts(plan_checks.check_restart_quorum(healthy(3).view(), members, accept)) == {("Q-ROLL", verdict)}


def test_new_node_check_refuses_node_that_was_kicked_after_joining() -> None:
    """NODE_IPS lists the node, but its servers have left the cluster, so the kubelet restarts them forever."""
    cluster = healthy(4)
    for raft in cluster.raft.values():
        raft.remove(cluster.address(D))
        raft.elect()
    view = cluster.view()
    assert ("LEFT", REFUSED) in verdicts(plan_checks.check_new_node(view, cluster.node(D), None)), (
        "the node's servers report an unknown cluster"
    )
    unresponsive = replace(view, reports=tuple(report for report in view.reports if report.node != D))
    assert ("LEFT", REFUSED) not in verdicts(plan_checks.check_new_node(unresponsive, cluster.node(D), None)), (
        "without a status, the node may still be starting"
    )
    cluster.put_pod(cluster.pod_on(D).name, ready=False, ready_since=None, restarts=3)
    checks = plan_checks.check_new_node(cluster.view(), cluster.node(D), None)
    assert ("LEFT", REFUSED) in verdicts(checks)
    assert f"ovnswap plan repair {D}" in next(check for check in checks if check.id == "LEFT").todo


def test_advice_for_crashed_member_first_restores_its_label_and_node_ips_entry() -> None:
    cluster = healthy(3).compact().crash(B).label(B, None)
    cluster.pods = [pod for pod in cluster.pods if pod.node != B]
    (check,) = guarded.remove(cluster.view(), B).refusals
    assert mentions(check.todo, B)
    assert check.commands == (f"kubectl label node {B} kube-ovn/role=master",)
    view = cluster.set_env("ovn-central", "NODE_IPS", "172.18.0.3,172.18.0.5").view()
    unresponsive = next(check for check in plan_checks.check_raft_health(view) if check.id == "ALIVE")
    (incomplete,) = plan_checks.check_incomplete_changes(view, ())
    assert with_remedy(view, unresponsive).commands == with_remedy(view, incomplete).commands
    label, listed = with_remedy(view, incomplete).commands
    assert 'NODE_IPS="172.18.0.3,172.18.0.4,172.18.0.5"' in listed, "the pod cannot start unless NODE_IPS lists it"
    assert label == check.commands[0]
    dead = cluster.put_node(B, ready=False).view()
    commands = [line for check in guarded.remove(dead, B).refusals for line in check.commands]
    assert not [line for line in commands if B in line or "172.18.0.4" in line], (
        "the advice must not schedule a pod on a dead node"
    )


@pytest.mark.parametrize(("age", "is_fresh"), [(20.0, True), (9 * 86400.0, False)])
def test_pod_that_was_never_ready_counts_as_starting_only_if_recently_created(age: float, is_fresh: bool) -> None:
    cluster = healthy(3).crash(B)
    view = cluster.put_pod(cluster.pod_on(B).name, created=cluster.at - age).view()
    unresponsive = next(check for check in plan_checks.check_raft_health(view) if check.id == "ALIVE")
    assert mentions(unresponsive.todo, "kubectl get pod -n kube-system -w") is is_fresh
    assert mentions(unresponsive.todo, 6643) is not is_fresh, "otherwise the advice is to check the Raft port"
    assert bool(plan_checks.check_old_node_starting(view, ("172.18.0.3",), cluster.node(B))) is is_fresh


@pytest.mark.parametrize(("members", "suggests_replacement"), [(3, True), (1, False)], ids=["removal", "addition"])
def test_restart_check_suggests_replacement_only_instead_of_removal(members: int, suggests_replacement: bool) -> None:
    (check,) = plan_checks.check_restart_quorum(healthy(members).view(), 2, accept_stall=False)
    assert "--accept-stall" in check.todo
    assert ("plan replace" in check.todo) is suggests_replacement
