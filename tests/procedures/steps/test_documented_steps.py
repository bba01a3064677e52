"""Tests for the steps of the documented procedure."""

import pytest

from harness.cluster import Database
from harness.cluster.forecast import Forecast
from harness.errors import StepFailed, WaitTimeout
from harness.procedures.steps import (
    CheckDirectory,
    CheckStatus,
    ConfirmKicked,
    DeletePods,
    Kick,
    Label,
    ListPods,
    RemoveDirectory,
    RolloutStatus,
    Scale,
    SetEnv,
    ShowStatus,
    Step,
    Unlabel,
)
from tests.support.messages import addresses_in, mentions
from tests.support.stub_executor import StubExecutor
from tests.support.views import DIRECTORY, LABEL, Cluster, healthy, names_of, page_cluster

A, B, C, D = names_of(4)
NODE2 = "kube-ovn-control-plane2"
AFTER = ("172.18.0.3", "172.18.0.4")


@pytest.mark.parametrize(
    ("step", "line"),
    [
        (ListPods(), "kubectl -n kube-system get pod -o wide | grep central"),
        (ShowStatus(Database.NB), "kubectl ko nb status"),
        (Kick(Database.NB, "172.18.0.5"), "kubectl ko nb kick d64b"),
        (Kick(Database.SB, "172.18.0.5"), "kubectl ko sb kick e9f7"),
        (Kick(Database.NB, "172.18.0.9"), "kubectl ko nb kick <ID>"),
        (ConfirmKicked(Database.SB, "172.18.0.5"), "kubectl ko sb status"),
        (CheckStatus(Database.SB), "kubectl ko sb status"),
        (Unlabel(NODE2, LABEL[0]), "kubectl label node kube-ovn-control-plane2 kube-ovn/role-"),
        (Label(NODE2, *LABEL), "kubectl label node kube-ovn-control-plane2 kube-ovn/role=master"),
        (Scale("ovn-central", 2), "kubectl scale deployment -n kube-system ovn-central --replicas=2"),
        (
            SetEnv("Deployment", "ovn-central", "NODE_IPS", AFTER, all_containers=True),
            'kubectl set env deployment/ovn-central -n kube-system NODE_IPS="172.18.0.3,172.18.0.4"',
        ),
        (
            SetEnv("DaemonSet", "ovs-ovn", "OVN_DB_IPS", AFTER),
            'kubectl set env daemonset/ovs-ovn -n kube-system -c openvswitch OVN_DB_IPS="172.18.0.3,172.18.0.4"',
        ),
        (RolloutStatus("Deployment", "ovn-central"), "kubectl rollout status deployment/ovn-central -n kube-system"),
        (DeletePods("ovs"), "kubectl delete pod -n kube-system -lapp=ovs"),
        (RemoveDirectory(NODE2, DIRECTORY), "rm -rf /etc/origin/ovn"),
        (CheckDirectory(NODE2, DIRECTORY), "rm -rf /etc/origin/ovn"),
    ],
)
def test_step_renders_documented_command(step: Step, line: str) -> None:
    # The plugin of v1.17 no longer has the documented syntax.
    assert step.commands(page_cluster().kube_ovn("v1.16.24").view()) == (line,)


@pytest.mark.parametrize(
    ("step", "line"),
    [
        (Label(C, *LABEL), f"kubectl label node {C} kube-ovn/role-"),
        (Unlabel(C, LABEL[0]), f"kubectl label node {C} kube-ovn/role=master"),
        (Scale("ovn-central", 2), "kubectl scale deployment -n kube-system ovn-central --replicas=3"),
        (
            SetEnv("Deployment", "ovn-central", "NODE_IPS", AFTER, all_containers=True),
            'kubectl set env deployment/ovn-central -n kube-system NODE_IPS="172.18.0.3,172.18.0.4,172.18.0.5"',
        ),
        (ListPods(), "nothing to undo"),
    ],
)
def test_undo_restores_previous_value(step: Step, line: str) -> None:
    assert step.undo(healthy(3).view()) == line


@pytest.mark.parametrize("step", [RemoveDirectory(C, DIRECTORY), Kick(Database.NB, "172.18.0.5")])
def test_irreversible_step_has_no_undo_command(step: Step) -> None:
    assert "kubectl" not in step.undo(healthy(3).view())


def test_step_is_satisfied_only_if_cluster_already_has_its_target_state() -> None:
    view = healthy(3, 1).view()
    assert Label(C, *LABEL).satisfied(view)
    assert not Label(D, *LABEL).satisfied(view)
    assert not Label(C, LABEL[0], "other").satisfied(view)
    assert Unlabel(D, LABEL[0]).satisfied(view)
    assert not Unlabel("gone", LABEL[0]).satisfied(view)
    assert Scale("ovn-central", 3).satisfied(view)
    assert not Scale("ovn-central", 2).satisfied(view)
    assert SetEnv("Deployment", "ovn-central", "NODE_IPS", (*AFTER, "172.18.0.5")).satisfied(view)
    assert not SetEnv("Deployment", "ovn-central", "NODE_IPS", (*AFTER[::-1], "172.18.0.5")).satisfied(view)


def test_set_env_on_missing_workload_is_fatal() -> None:
    problem = SetEnv("Deployment", "ovn-ic-controller", "OVN_DB_IPS", AFTER).blocked(healthy(3).view())
    assert problem is not None
    assert problem.fatal


# -- kick --------------------------------------------------------------------------------------------------------


def test_kick_reads_server_id_from_pod_with_leader_label_or_else_from_leader() -> None:
    cluster = healthy(3)
    assert Kick(Database.NB, "172.18.0.5").server(cluster.view()) == "d64b"
    for pod in cluster.central():
        cluster.put_pod(pod.name, labels={})
    assert Kick(Database.NB, "172.18.0.5").server(cluster.view()) == "d64b", (
        "without labels, the ID comes from the leader"
    )
    assert Kick(Database.NB, "172.18.0.5").server(cluster.leaderless(Database.NB).view()) is None


def test_kick_uses_different_ids_for_nb_and_sb() -> None:
    view = healthy(3).view()
    assert Kick(Database.NB, "172.18.0.5").server(view) != Kick(Database.SB, "172.18.0.5").server(view)


def test_kick_uses_address_if_short_id_is_ambiguous() -> None:
    """OVSDB responds with ``unknown server`` if the four digits match two servers."""
    cluster = healthy(3)
    servers = cluster.raft[Database.NB].status_of(cluster.raft[Database.NB].servers[0]).servers
    alike = tuple(entry._replace(sid4="d64b") for entry in servers)
    cluster.tell(Database.NB, A, servers=alike)
    assert Kick(Database.NB, "172.18.0.5").server(cluster.view()) == "tcp:[172.18.0.5]:6643"
    assert Kick(Database.SB, "172.18.0.5").server(cluster.view()) == "e9f7"


def test_ipv6_address_finds_server_and_is_listed_without_brackets() -> None:
    view = healthy(3, address=lambda i: f"fd00:10:16::{i + 3:x}").view()
    assert Kick(Database.NB, "fd00:10:16::5").server(view) == "d64b"
    step = SetEnv("Deployment", "ovn-central", "NODE_IPS", ("fd00:10:16::3", "fd00:10:16::4"))
    assert step.commands(view)[0].endswith('NODE_IPS="fd00:10:16::3,fd00:10:16::4"')


def test_kick_sends_id_without_waiting() -> None:
    executor = StubExecutor(healthy(3), still=True)
    reply = Kick(Database.SB, "172.18.0.5").act(executor, executor.view())
    assert reply is not None
    assert reply.text == "started removal"
    assert executor.mutations == [("kick", Database.SB, A, "e9f7")]
    assert executor.now() == 0


def test_kick_of_unknown_address_fails_without_sending() -> None:
    executor = StubExecutor(healthy(3), still=True)
    step = Kick(Database.NB, "172.18.0.9")
    with pytest.raises(StepFailed) as caught:
        step.act(executor, executor.view())
    assert mentions(caught.value.seen.removeprefix(step.title), "172.18.0.9", "nb")
    assert executor.mutations == []


def confirm(cluster: Cluster) -> str | None:
    return ConfirmKicked(Database.NB, "172.18.0.5").pending(cluster.view())


def test_confirm_kicked_queries_only_labeled_pod() -> None:
    cluster = healthy(3)
    assert mentions(confirm(cluster), "172.18.0.5", "nb")
    cluster.half_removed(C)
    assert confirm(cluster) is None
    cluster.tell(
        Database.NB, B, servers=healthy(3).raft[Database.NB].status_of(cluster.raft[Database.NB].servers[0]).servers
    )
    assert confirm(cluster) is None, "the documented procedure does not query the other members"


def test_confirm_kicked_keeps_waiting_while_leader_label_is_outdated() -> None:
    cluster = healthy(3)
    cluster.raft[Database.NB].remove("172.18.0.3")
    assert confirm(cluster) == "nb status: unknown cluster"
    cluster.put_pod(cluster.pod_on(A).name, labels={})
    unlabeled = confirm(cluster)
    assert mentions(unlabeled, "nb")
    assert not mentions(unlabeled, "unknown cluster"), "no server is queried"
    assert not addresses_in(unlabeled)


# -- other steps -------------------------------------------------------------------------------------------------------


def test_check_directory_step_clears_node_only_if_database_file_exists() -> None:
    executor = StubExecutor(healthy(3, 1), still=True)
    executor.disks[D] = ["ovnnb_db.hdr", "ovnnb_local_config.db"]
    CheckDirectory(D, DIRECTORY).act(executor, executor.view())
    assert executor.disks[D] == ["ovnnb_db.hdr", "ovnnb_local_config.db"], "the documented check ignores header files"
    executor.disks[D] = ["ovnsb_db.db", "ovnsb_db.hdr"]
    CheckDirectory(D, DIRECTORY).act(executor, executor.view())
    assert executor.disks[D] == []


def test_rollout_status_waits_for_pods_and_times_out_at_deadline() -> None:
    executor = StubExecutor(healthy(3), still=True)
    step = RolloutStatus("Deployment", "ovn-central")
    reply = step.act(executor, executor.view())
    assert reply is not None
    assert "successfully rolled out" in reply.text
    executor.cluster.set_env("ovn-central", "NODE_IPS", "172.18.0.3,172.18.0.4")
    with pytest.raises(WaitTimeout):
        step.act(executor, executor.view())
    assert executor.now() == step.deadline


def test_delete_pods_deletes_all_pods_in_one_call() -> None:
    executor = StubExecutor(healthy(3), still=True)
    reply = DeletePods("ovs").act(executor, executor.view())
    assert reply is not None
    assert reply.text.count("deleted") == 3
    assert executor.mutations == [("delete_pods", "ovs")]


def test_api_error_propagates_from_step() -> None:
    executor = StubExecutor(healthy(3), still=True)

    def denied(_mutation: tuple[object, ...]) -> None:
        raise StepFailed("forbidden")

    executor.before = denied
    with pytest.raises(StepFailed):
        Scale("ovn-central", 2).act(executor, executor.view())


def test_documented_steps_forecast_their_effect_on_failure_tolerance() -> None:
    three, two = (Forecast.from_view(healthy(n).view()) for n in (3, 2))
    assert Kick(Database.NB, "172.18.0.5").impact(three).after.nb.margin == 0
    restart = SetEnv("Deployment", "ovn-central", "NODE_IPS", AFTER[::-1]).impact(two)
    assert (restart.during.worst_margin, restart.after.worst_margin) == (-1, 0)
    joins = SetEnv("Deployment", "ovn-central", "NODE_IPS", (*AFTER, "172.18.0.5")).impact(two)
    assert (joins.during.worst_margin, joins.after.worst_margin) == (-1, 1)
    assert SetEnv("DaemonSet", "ovs-ovn", "OVN_DB_IPS", AFTER).impact(two).during == two
    assert RolloutStatus("Deployment", "ovn-central").impact(restart.after).during.worst_margin == -1
    assert RolloutStatus("Deployment", "ovn-central").impact(two).during == two, (
        "no member restarts if every pod is up to date"
    )


def test_kick_steps_are_not_safe_points() -> None:
    assert not Kick(Database.NB, "10.0.0.9").safe_point
    assert not ConfirmKicked(Database.NB, "10.0.0.9").safe_point
    assert Scale("ovn-central", 2).safe_point
