"""Tests that a member whose kubelet is stopped is not reported as lost, and that the advice for it works."""

from contextlib import closing

import pytest

from harness import scenario
from harness.cluster import DATABASES, Database, Versions, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import NothingToDo, Refused
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures.advice.search import build_plan_with_remedies
from harness.procedures.request import PlanRequest
from harness.report.status import build_status_report
from harness.tape import Tape
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.truth.console import run_on_node
from tests.support.truth.lab import Lab

SPEC = ClusterSpec(members=3, spares=1, versions=Versions((1, 34), "v1.15.24", "3.5.4"))
LEADER, FOLLOWER, THIRD, SPARE = SPEC.node_names()
STILL_READY, NOT_READY = 10.0, 200.0


@pytest.fixture
def lab():
    with closing(Lab(SPEC, Tape())) as cluster:
        assert {scenario.leader(cluster, database) for database in DATABASES} == {LEADER}
        yield cluster


def stop_kubelets(lab, *nodes, seconds=NOT_READY):
    for node in nodes:
        assert run_on_node(lab, node, "systemctl stop kubelet").code == 0
    lab.sleep(seconds)


def list_problems(view):
    return [finding for finding in build_status_report(view).findings if finding.verdict == "refused"]


def list_states(view):
    return {state for row in build_status_report(view).nodes for state in row.states.values()}


def run_advice(lab, finding):
    """Run the command on every node, because it must act only on the one that it names."""
    (command,) = finding.commands
    for node in SPEC.node_names():
        assert run_on_node(lab, node, command).code == 0
    lab.sleep(60)


@pytest.mark.parametrize(
    ("nodes", "seconds", "finding_id"),
    [
        ((FOLLOWER,), STILL_READY, "exec-failed"),
        ((FOLLOWER,), NOT_READY, "node-silent"),
        ((FOLLOWER, THIRD), NOT_READY, "node-silent"),
        ((LEADER,), STILL_READY, "exec-failed"),
        ((LEADER,), NOT_READY, "exec-failed"),
        ((LEADER, FOLLOWER, THIRD), NOT_READY, "exec-failed"),
    ],
)
def test_status_advice_restores_cluster_without_restarting_servers(lab, nodes, seconds, finding_id):
    stop_kubelets(lab, *nodes, seconds=seconds)
    assert {finding.id for finding in list_problems(lab.view())} == {finding_id}
    assert "silent" not in list_states(lab.view())
    for _ in nodes:
        run_advice(lab, list_problems(lab.view())[0])
    assert not list_problems(lab.view())
    assert not lab.pod_stops()


@pytest.mark.parametrize("failure", [FaultKind.CRASH, FaultKind.PAUSE, FaultKind.PARTITION, FaultKind.NODE_DOWN])
def test_status_counts_member_only_while_it_votes(lab, failure):
    stop_kubelets(lab, FOLLOWER)
    assert [row.alive for row in build_status_report(lab.view()).databases] == [3, 3]
    assert lab.inject(Fault(failure, (FOLLOWER,)))
    lab.sleep(30)
    assert [row.alive for row in build_status_report(lab.view()).databases] == [2, 2]
    assert {finding.id for finding in list_problems(lab.view())} == {"ALIVE"}


@pytest.mark.parametrize("node", [LEADER, FOLLOWER])
@pytest.mark.parametrize("deleted", ["pod", "pod by force", "node"])
def test_status_counts_member_whose_objects_were_deleted(lab, node, deleted):
    stop_kubelets(lab, node)
    pod = lab.view().central_pod(node).name
    if deleted == "pod":
        lab.delete_pod(pod)
    elif deleted == "node":
        lab.delete_node(node)
    else:
        lab.kube.remove_pod(lab.kube.pods[pod])
    lab.sleep(NOT_READY)
    server = lab.machines.hosts[node].server(Database.NB)
    assert server.connected
    assert [row.alive for row in build_status_report(lab.view()).databases] == [3, 3]
    assert "silent" not in list_states(lab.view())
    assert not {"LEADER", "dead-and-drained"} & {finding.id for finding in list_problems(lab.view())}
    assert run_on_node(lab, node, "systemctl start kubelet").code == 0
    lab.sleep(30)
    assert not server.alive


@pytest.mark.parametrize("has_label", [True, False])
def test_advice_warns_only_if_kubelet_will_stop_servers(lab, has_label):
    stop_kubelets(lab, FOLLOWER)
    if not has_label:
        lab.label_node(FOLLOWER, SPEC.label[0], None)
    finding = list_problems(lab.view())[0]
    run_advice(lab, finding)
    assert bool(lab.pod_stops()) is not has_label
    assert ("will stop the servers" in finding.todo) is not has_label


@pytest.mark.parametrize("seconds", [STILL_READY, NOT_READY])
def test_repair_of_healthy_member_is_refused_while_kubelet_is_stopped(lab, seconds):
    request = PlanRequest("guarded", "repair", FOLLOWER)
    stop_kubelets(lab, FOLLOWER, seconds=seconds)
    (refusal,) = build_plan_with_remedies(request, lab.view(), lab.files).refusals
    run_advice(lab, refusal)
    with pytest.raises(NothingToDo):
        build_plan_with_remedies(request, lab.view(), lab.files)


def test_recovery_without_members_is_refused_until_they_stop_voting(lab):
    request = PlanRequest("guarded", "recover", "", gone=(LEADER, FOLLOWER))
    stop_kubelets(lab, LEADER, FOLLOWER)
    with pytest.raises(Refused, match=LEADER):
        build_plan_with_remedies(request, lab.view(), lab.files)
    lab.inject(Fault(FaultKind.NODE_DOWN, (LEADER, FOLLOWER)))
    lab.sleep(30)
    assert not build_plan_with_remedies(request, lab.view(), lab.files).refusals


@pytest.mark.slow
@pytest.mark.parametrize("node", [LEADER, FOLLOWER])
def test_member_whose_kubelet_never_returns_can_be_replaced(lab, node):
    stop_kubelets(lab, node)
    if node == LEADER:  # The explanation of exec-failed advises this, because no plan can query that leader.
        scenario.power_off(lab, node)
        lab.sleep(30)
    plan = build_plan_with_remedies(PlanRequest("guarded", "replace", node, SPARE), lab.view(), lab.files)
    warnings = {check.id for check in plan.checks if check.verdict == "warn"}
    assert ("ALIVE" in warnings) is (node == FOLLOWER)
    outcome = scenario.swap(lab, plan)
    scenario.assert_end(outcome)
    scenario.assert_quorum_never_lost(outcome)


def test_refused_removal_of_other_member_advises_kubelet_restart(lab):
    request = PlanRequest("guarded", "remove", THIRD)
    stop_kubelets(lab, FOLLOWER)
    refusals = build_plan_with_remedies(request, lab.view(), lab.files).refusals
    run_advice(lab, next(refusal for refusal in refusals if refusal.id == "Q-STRICT"))
    assert not build_plan_with_remedies(request, lab.view(), lab.files).refusals


def test_waiting_reason_names_leader_that_cannot_be_queried(lab):
    stop_kubelets(lab, LEADER)
    assert [LEADER in problem.text for problem in health.all_problems(lab.view())] == [True, True]


@pytest.mark.slow
@pytest.mark.parametrize("options", [(), ("--redact",)], ids=["plain", "redacted"])
@pytest.mark.parametrize(
    "nodes", [(LEADER,), (FOLLOWER,), (LEADER, FOLLOWER, THIRD)], ids=["leader", "follower", "all"]
)
def test_status_of_cluster_file_advises_kubelet_restart(lab, nodes, options, tmp_path):
    stop_kubelets(lab, *nodes)
    kubectl = create_fake_kubectl(lab, tmp_path)
    for pod in map(lab.view().central_pod, nodes):
        # Kubernetes 1.34 quotes the whole command before the cause.
        url = f"https://{pod.address}:10250/exec/kube-system/{pod.name}/ovn-central?command=sh&command={'%0Aa' * 500}"
        kubectl.fails[pod.name] = (
            f'error: Internal error occurred: error sending request: Post "{url}": '
            f"dial tcp {pod.address}:10250: connect: connection refused"
        )
    view = read_cluster([Text("cluster.txt", kubectl.collect(*options).stdout)]).view
    assert "silent" not in list_states(view)
    assert "systemctl restart kubelet" in list_problems(view)[0].commands[0]
