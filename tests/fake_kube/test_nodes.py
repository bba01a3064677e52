"""Tests for node failure, cordoning and node deletion (see fake_kube/README.md)."""

import pytest

from fake_kube.objects import CONTROL_PLANE_LABEL, KubeError, Phase, Selector, Tolerance
from tests.support.fake_kube.cluster import LABEL, Lab, SeededChoices
from tests.support.fake_kube.commands import deployment


def create_central_lab() -> Lab:
    lab = Lab()
    lab.central()
    return lab


@pytest.mark.parametrize("seed", range(5))
@pytest.mark.parametrize(("minor", "grace_period"), [(20, 40), (31, 40), (32, 50)])
def test_failed_node_stays_ready_until_grace_period_expires(minor: int, grace_period: int, seed: int) -> None:
    lab = Lab((1, minor), SeededChoices(seed))
    lab.central()
    pod = lab.pod_on("B")
    assert lab.cluster.node_down("B")
    assert not lab.cluster.node_down("B")
    assert pod.name not in lab.runtime.running
    assert (pod.ready, pod.running) == (True, True)
    assert grace_period - 9.1 <= lab.clock.wait(lambda: not lab.cluster.nodes["B"].ready) <= grace_period
    assert not pod.ready


def test_pod_with_toleration_is_not_evicted_from_failed_node() -> None:
    lab = create_central_lab()
    pod = lab.pod_on("B")
    lab.cluster.node_down("B")
    lab.clock.run(1000)
    assert lab.nodes_of("old") == "ABC"
    assert pod.name in lab.cluster.pods
    assert lab.cluster.rollout_status("deploy", "ovn-central")[1].endswith("2 of 3 updated replicas are available...")


def test_pod_without_toleration_is_evicted_after_300_seconds_and_stays_terminating() -> None:
    lab = Lab(nodes="AB")
    lab.cluster.create(deployment("kube-ovn-controller", "kube-ovn-controller", 2, tolerance=Tolerance.NO_SCHEDULE))
    lab.wait_rolled("deploy", "kube-ovn-controller")
    pod = lab.pod_on("B", "kube-ovn-controller")
    lab.cluster.node_down("B")
    lab.clock.run(330)
    assert not pod.terminating
    lab.clock.run(20)
    assert pod.terminating
    lab.clock.run(1000)
    assert pod.name in lab.cluster.pods
    assert [other.node for other in lab.active("kube-ovn-controller")] == ["A", "A"]


def test_pod_survives_short_node_outage_and_replacement_on_dead_node_is_evicted_too() -> None:
    lab = Lab(nodes="AB")
    selector = Selector((("kubernetes.io/hostname", ("B",)),))
    lab.cluster.create(deployment("x", "x", 1, selector=selector, tolerance=Tolerance.NO_SCHEDULE))
    lab.wait_rolled("deploy", "x")
    pod = lab.pod_on("B", "x")
    lab.cluster.node_down("B")
    lab.clock.run(200)
    lab.cluster.node_up("B")
    lab.clock.run(400)
    assert not pod.terminating
    lab.cluster.node_down("B")
    lab.clock.run(350)
    replacement = lab.pod_on("B", "x")
    assert pod.terminating
    lab.clock.run(280)
    assert not replacement.terminating
    lab.clock.run(20)
    assert replacement.terminating


def test_custom_no_execute_taint_keeps_pod_off_node() -> None:
    lab = Lab(nodes="A")
    lab.cluster.store.patch("Node", "", "A", {"spec": {"taints": [{"key": "custom", "effect": "NoExecute"}]}})
    lab.cluster.create(deployment("x", "x", 1, tolerance=Tolerance.NO_SCHEDULE))
    lab.clock.run(30)
    assert [pod.node for pod in lab.active("x")] == [None]


def test_pods_are_not_evicted_if_all_nodes_are_control_planes() -> None:
    lab = Lab(nodes="AB")
    for node in "AB":
        lab.cluster.label_node(node, CONTROL_PLANE_LABEL, "")
    lab.cluster.create(deployment("x", "x", 2, tolerance=Tolerance.NO_SCHEDULE))
    lab.wait_rolled("deploy", "x")
    lab.cluster.node_down("B")
    lab.clock.run(1000)
    assert not any(pod.terminating for pod in lab.pods("x"))


def test_pod_scaled_down_on_failed_node_stays_terminating_until_node_returns() -> None:
    lab = create_central_lab()
    pod = lab.pod_on("B")
    lab.cluster.node_down("B")
    lab.clock.run(60)
    lab.cluster.label_node("B", LABEL[0], None)
    lab.cluster.scale("ovn-central", 2)
    lab.clock.run(1)
    assert lab.deleted_nodes() == "B"
    assert lab.cluster.rollout_status("deploy", "ovn-central")[0]
    lab.set_ips("new")
    lab.wait_rolled()
    assert lab.nodes_of("new") == "AC"
    lab.clock.run(2000)
    assert pod.terminating
    assert pod.name in lab.cluster.pods
    lab.cluster.node_up("B")
    up = lab.clock.now()
    lab.clock.wait(lambda: pod.phase is Phase.FAILED)
    assert lab.clock.now() - up == pytest.approx(12)
    lab.clock.wait(lambda: lab.cluster.nodes["B"].ready)
    assert lab.clock.now() - up == pytest.approx(21.5)
    lab.clock.wait(lambda: pod.name not in lab.cluster.pods)
    assert lab.clock.now() - up == pytest.approx(22.5)
    assert len(lab.runtime.times("start", pod.name)) == 1


def test_recovered_node_restarts_existing_pod() -> None:
    lab = create_central_lab()
    pod = lab.pod_on("B")
    lab.cluster.node_down("B")
    lab.clock.run(100)
    lab.cluster.node_up("B")
    assert not lab.cluster.node_up("B")
    lab.wait_rolled()
    assert pod.ready
    assert pod.restarts == 1
    assert lab.deleted_nodes() == ""


def test_pod_fails_when_unlabelled_node_reboots() -> None:
    lab = create_central_lab()
    pod = lab.pod_on("B")
    lab.cluster.label_node("B", LABEL[0], None)
    lab.cluster.node_down("B")
    lab.clock.run(5)
    lab.cluster.node_up("B")
    lab.clock.run(20)
    assert pod.phase is Phase.FAILED
    assert lab.nodes_of("old") == "-AC"


def test_short_power_loss_does_not_mark_node_not_ready() -> None:
    lab = create_central_lab()
    lab.cluster.node_down("B")
    lab.clock.run(10)
    lab.cluster.node_up("B")
    lab.clock.run(200)
    assert "NodeNotReady" not in [event.kind for event in lab.cluster.events]
    assert lab.pod_on("B").ready


def test_frozen_node_recovers_without_restart_or_new_ready_time() -> None:
    lab = create_central_lab()
    pod, since = lab.pod_on("B"), lab.pod_on("B").ready_since
    lab.cluster.node_down("B", frozen=True)
    assert pod.name in lab.runtime.running
    lab.clock.wait(lambda: not pod.ready)
    assert pod.ready_since != since
    lab.cluster.node_up("B")
    assert lab.clock.wait(lambda: pod.ready) <= 1.01
    assert pod.ready_since == since
    assert pod.restarts == 0
    lab.clock.run(100)
    assert pod.ready


def test_terminating_pod_on_failed_node_blocks_replacement() -> None:
    lab = create_central_lab()
    pod = lab.pod_on("B")
    lab.cluster.node_down("B")
    lab.cluster.delete_pod(pod.name)
    lab.clock.run(500)
    assert lab.nodes_of("old") == "-AC"


def test_pod_deleted_on_failed_node_is_replaced_when_node_returns() -> None:
    lab = create_central_lab()
    pod = lab.pod_on("B")
    lab.cluster.node_down("B")
    lab.cluster.delete_pod(pod.name)
    lab.clock.run(500)
    lab.cluster.node_up("B")
    lab.wait_rolled()
    assert lab.nodes_of("old") == "ABC"
    assert pod.name not in lab.cluster.pods


# -- cordoning, node deletion and errors ------------------------------------------------------------------------------


def test_cordon_blocks_pod_without_tolerations() -> None:
    lab = Lab(nodes="AB")
    lab.cluster.cordon("A")
    lab.cluster.create(deployment("x", "x", 2, spread_hosts=True, tolerance=Tolerance.NOTHING, max_unavailable=1))
    lab.clock.run(30)
    assert [pod.node for pod in lab.pods("x")] == ["B", None]
    lab.cluster.uncordon("A")
    lab.clock.run(30)
    assert [pod.node for pod in lab.pods("x")] == ["B", "A"]


def test_pods_of_deleted_node_are_garbage_collected() -> None:
    lab = create_central_lab()
    pod = lab.pod_on("C")
    lab.cluster.delete_node("C")
    lab.clock.run(30)
    assert pod.name in lab.runtime.running
    lab.clock.run(60)
    assert pod.name not in lab.cluster.pods
    assert pod.name not in lab.runtime.running
    assert lab.nodes_of("old") == "-AB"


def test_deleted_node_registers_on_boot_without_old_labels() -> None:
    lab = create_central_lab()
    lab.cluster.node_down("C")
    lab.cluster.delete_node("C")
    lab.clock.run(100)
    lab.cluster.node_up("C")
    lab.clock.wait(lambda: "C" in lab.cluster.nodes)
    assert LABEL[0] not in lab.cluster.nodes["C"].labels
    lab.cluster.label_node("C", *LABEL)
    lab.clock.wait(lambda: lab.nodes_of("old") == "ABC" and lab.pod_on("C").ready)


def test_invalid_requests_fail_with_kubectl_errors() -> None:
    lab = create_central_lab()
    with pytest.raises(KubeError, match=r'^Error from server \(NotFound\): nodes "X" not found$'):
        lab.cluster.label_node("X", "a", "b")
    with pytest.raises(KubeError, match=r'^Error from server \(NotFound\): pods "X" not found$'):
        lab.cluster.delete_pod("X")
    with pytest.raises(KubeError, match=r'^Error from server \(NotFound\): deployments.apps "X" not found$'):
        lab.cluster.scale("X", 1)
    with pytest.raises(KubeError, match=r'^Error from server \(NotFound\): daemonsets.apps "X" not found$'):
        lab.cluster.set_env("ds", "X", "A", "b")
    with pytest.raises(KubeError, match="resource type"):
        lab.cluster.rollout_status("job", "X")
    with pytest.raises(KubeError, match="greater than or equal to 0"):
        lab.cluster.scale("ovn-central", -1)
    with pytest.raises(KubeError, match="NotFound"):
        lab.cluster.node_down("X")
    with pytest.raises(KubeError, match="AlreadyExists"):
        lab.cluster.add_node("A", "10.0.0.9")


def test_close_cancels_timers_and_ignores_late_container_exits() -> None:
    lab = create_central_lab()
    lab.set_ips("new")
    lab.clock.run(1)
    containers = list(lab.runtime.running.values())
    lab.cluster.close()
    lab.cluster.close()
    assert lab.clock.pending == 0
    lab.runtime.end(containers[0], 0)
    assert lab.clock.pending == 0
