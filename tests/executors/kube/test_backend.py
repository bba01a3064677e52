"""Tests for the kube backend against a lab's API server."""

import re
from collections.abc import Iterator
from dataclasses import replace

import pytest

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")

from fake_kube.kube_ovn import CNI, MONITOR, PINGER
from fake_kube.objects import uid
from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Pod, health
from harness.errors import Locked, StepFailed
from harness.executors import kube
from harness.executors.backend import ApiRequestError
from harness.executors.kube.executor import KubernetesExecutor
from tests.support.cli import ovnswap
from tests.support.lab.kube_backend import CONTEXT, assert_recovery_succeeds
from tests.support.lab.session import SPEC, Lab

pytestmark = pytest.mark.slow

UNRELATED_WORKLOADS = (CNI, PINGER, MONITOR)
"""Workloads that the simulated executor omits from its view, because they do not use the databases."""
sampled = pytest.mark.sampled("kube in a lab", 4)


def connect(lab: Lab) -> KubernetesExecutor:
    return kube.connect(lab.kubeconfig, CONTEXT, lab.server.cluster_uid())


@pytest.fixture
def executor(lab: Lab) -> Iterator[KubernetesExecutor]:
    connection = connect(lab)
    connection.acquire("run-1")
    connection.view()
    yield connection
    connection.close()


def comparable_state(view: ClusterView) -> object:
    """Return the parts of a view that both backends can observe, without time-dependent fields."""

    def normalize_pod(pod: Pod) -> object:
        leader_labels = {key: value for key, value in pod.labels.items() if key.startswith("ovn-")}
        return replace(pod, created=None, ready_since=None, labels=leader_labels, template="", reason="")

    workloads = {
        entry.name: replace(entry, template="") for entry in view.workloads if entry.name not in UNRELATED_WORKLOADS
    }
    pods = {pod.name: normalize_pod(pod) for pod in view.pods if pod.app not in UNRELATED_WORKLOADS}
    raft = {(r.node, r.database): (s := r.status) and (s.role, s.term, s.server_id, s.log_end) for r in view.reports}
    return {node.name: node for node in view.nodes}, pods, workloads, raft, view.label, view.directory


@sampled
def test_view_matches_simulated_cluster(lab: Lab, executor: KubernetesExecutor) -> None:
    assert comparable_state(executor.view()) == comparable_state(lab.server.call_between_requests(lab.cluster.view))
    executor.label_node(SPEC.node_names()[3], *SPEC.label)
    executor.scale(CENTRAL, 4)
    executor.pause(CENTRAL)
    executor.set_env("DaemonSet", "ovs-ovn", "OVN_DB_IPS", "172.18.0.3")
    view = executor.view()
    assert view.workload(CENTRAL).paused
    simulated = lab.server.call_between_requests(lab.cluster.view)
    observed, expected = (
        {entry.name: entry.env for entry in source.workloads if entry.name not in UNRELATED_WORKLOADS}
        for source in (view, simulated)
    )
    assert observed == expected


@sampled
def test_executor_sends_no_request_for_change_that_would_have_no_effect(lab: Lab, executor: KubernetesExecutor) -> None:
    """Status updates that happen in the meantime must not be mistaken for changes by another client."""
    node = SPEC.node_names()[3]
    executor.label_node(node, "room", "2")
    assert lab.cluster.kube.nodes[node].labels["room"] == "2"
    executor.label_node(node, "room", None)
    assert "room" not in lab.cluster.kube.nodes[node].labels
    lab.server.call_between_requests(lambda: lab.server.clock.skip(20))
    executor.scale(CENTRAL, 3)
    executor.resume(CENTRAL)
    assert not [entry for entry in lab.server.requests if "deployments" in entry.what]
    executor.pause(CENTRAL)
    assert lab.cluster.kube.deployments[CENTRAL].paused
    executor.close()
    other = connect(lab)
    assert other.acquire("run-2") is None, "closing the executor must release the lock"
    other.close()


@sampled
def test_concurrent_change_by_other_client_fails_step(lab: Lab, executor: KubernetesExecutor) -> None:
    other = connect(lab)
    with pytest.raises(Locked, match="run run-1"):
        other.acquire("run-2")
    patch = {"spec": {"minReadySeconds": 5}}
    method = "patch_namespaced_deployment"
    other.api.request("apps", method, CENTRAL, "kube-system", patch, field_manager="helm")
    with pytest.raises(StepFailed, match=r"\bhelm\b.*minReadySeconds"):
        executor.scale(CENTRAL, 2)
    other.close()


@sampled
def test_pod_deletion_requires_matching_uid(lab: Lab, executor: KubernetesExecutor) -> None:
    pod = executor.view().pods_of(CENTRAL)[0].name
    options = {"preconditions": {"uid": uid("another")}}
    with pytest.raises(ApiRequestError, match="Operation cannot be fulfilled"):
        executor.api.request("core", "delete_namespaced_pod", pod, "kube-system", body=options)
    executor.delete_pod(pod)
    assert lab.cluster.kube.pods[pod].terminating


@sampled
def test_kick_of_unknown_server_returns_error_code(lab: Lab, executor: KubernetesExecutor) -> None:
    assert executor.kick(Database.NB, SPEC.node_names()[0], "abcd").code == 2


@pytest.mark.sampled("a recovery through the API", 4)
def test_apply_recover_restores_quorum(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    assert_recovery_succeeds(lab, monkeypatch)


@pytest.mark.sampled("a swap through the API", 10)
@pytest.mark.parametrize("lab", [1.0], indirect=True)
def test_apply_replace_swaps_member(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    """Skip only the executor's sleeps, because on a faster clock the rollout pause could arrive too late."""
    call, clock = lab.server.call_between_requests, lab.server.clock
    monkeypatch.setattr(KubernetesExecutor, "sleep", lambda _, seconds: call(lambda: clock.skip(seconds)))
    monkeypatch.setattr(KubernetesExecutor, "now", lambda _: lab.cluster.now())
    old, new = SPEC.node_names()[1], SPEC.node_names()[3]
    options = ("--kubeconfig", str(lab.kubeconfig), "--context", CONTEXT, "--allow-cluster", lab.server.cluster_uid())
    result = ovnswap("apply", "replace", old, "--with", new, "--backend", "kube", *options, "-y")
    assert result.exit_code == 0, result.output
    assert re.search(r"(?m)^client: +[1-9]\d* writes .* nb, [1-9]\d* ", result.stdout), "the probe must reach sb"
    view = call(lab.cluster.view)
    assert health.all_problems(view) == []
    for database in DATABASES:
        assert set(health.member_hosts(view, database)) == {"172.18.0.3", "172.18.0.5", "172.18.0.6"}
    assert lab.cluster.files(old).names == ()
