"""Tests of command sequences that were run on a real cluster (see fake_kube/README.md), and of determinism."""

import pytest

from fake_kube.objects import DELETION_COST
from tests.support.fake_kube.cluster import LABEL, DefaultChoices, Lab, SeededChoices


def unlabel(lab: Lab, node: str) -> None:
    lab.cluster.label_node(node, LABEL[0], None)


def run_until_rolled(lab: Lab, min_running: int, until: str) -> None:
    """Run until the updated pods are Ready on the ``until`` nodes, asserting that enough containers keep running."""
    while lab.nodes_of("new") != until or not all(pod.ready for pod in lab.active() if pod.node):
        lab.clock.step()
        assert len(lab.runtime.running) >= min_running


@pytest.mark.parametrize("seed", [None, 1, 2, 3])
def test_node_removal_keeps_two_pods_running(seed: int | None) -> None:
    lab = Lab(choices=DefaultChoices() if seed is None else SeededChoices(seed))
    lab.central()
    for node in "AB":
        lab.cluster.delete_pod(lab.pod_on(node).name)
        lab.settle()
    lab.clock.run(60)
    lab.cluster.patch_deployment("ovn-central", min_ready_seconds=20)
    unlabel(lab, "C")
    lab.set_ips("new")
    run_until_rolled(lab, 2, "-AB")
    assert lab.deleted_nodes() == "ABBAC"
    lab.clock.run(60)
    assert lab.deleted_nodes() == "ABBAC"
    lab.cluster.scale("ovn-central", 2)
    lab.wait_rolled()
    assert lab.deleted_nodes() == "ABBAC-"
    assert lab.nodes_of("new") == "AB"


def test_deletion_cost_makes_departing_pod_roll_last_since_1_22() -> None:
    lab = Lab((1, 22))
    lab.central()
    lab.order_ready("ABC")
    lab.cluster.annotate_pod(lab.pod_on("C").name, DELETION_COST, "1000")
    unlabel(lab, "C")
    lab.set_ips("new")
    run_until_rolled(lab, 2, "-AB")
    assert lab.deleted_nodes()[-1] == "C"


def test_node_replacement_restarts_members_only_after_new_pod_is_ready() -> None:
    lab = Lab(nodes="ABCD")
    unlabel(lab, "D")
    lab.central()
    lab.order_ready("BCA")
    lab.runtime.unhealthy.add("C")
    lab.clock.wait(lambda: not lab.pod_on("C").ready)
    lab.cluster.label_node("D", *LABEL)
    unlabel(lab, "C")
    lab.cluster.patch_deployment("ovn-central", min_ready_seconds=5)
    lab.clock.run(1)
    lab.set_ips("new")
    lab.clock.wait(lambda: lab.nodes_of("new") == "D" and lab.pod_on("D").ready)
    assert lab.deleted_nodes() == "C"
    lab.wait_rolled()
    assert lab.deleted_nodes() == "CAB"
    assert lab.nodes_of("new") == "ABD"


def create_two_member_lab(order: str = "BA") -> Lab:
    lab = Lab()
    unlabel(lab, "C")
    lab.central(2)
    lab.order_ready(order)
    lab.clock.run(60)
    return lab


def test_pausing_rollout_after_new_node_is_ready_protects_existing_pods() -> None:
    """The new node's pod crash-loops on the old template, so the rollout replaces it first."""
    lab = create_two_member_lab()
    lab.runtime.ends = lambda pod: (0.1, 0) if pod.node == "C" and pod.env["NODE_IPS"] == "old" else None
    lab.cluster.label_node("C", *LABEL)
    lab.cluster.scale("ovn-central", 3)
    lab.clock.run(20)
    lab.cluster.patch_deployment("ovn-central", min_ready_seconds=30)
    lab.set_ips("new")
    lab.clock.wait(lambda: lab.nodes_of("new") == "C" and lab.pod_on("C").ready)
    lab.cluster.pause("ovn-central")
    lab.clock.run(600)
    assert lab.deleted_nodes() == "C"
    lab.cluster.resume("ovn-central")
    lab.wait_rolled()
    assert lab.deleted_nodes() == "CAB"


def test_unpaused_rollout_deletes_next_member_as_soon_as_new_pod_is_ready() -> None:
    lab = create_two_member_lab()
    lab.cluster.label_node("C", *LABEL)
    lab.cluster.scale("ovn-central", 3)
    lab.clock.run(3)
    lab.set_ips("new")
    lab.clock.wait(lambda: "C" in lab.nodes_of("new") and lab.pod_on("C").ready)
    assert lab.clock.wait(lambda: lab.deleted_nodes() == "CA") <= 0.04


def test_surge_adds_node_before_restarting_existing_pods() -> None:
    """The first updated pod starts on C. The default strategy is restored while the rollout is paused."""
    lab = create_two_member_lab()
    lab.cluster.label_node("C", *LABEL)
    lab.cluster.patch_deployment("ovn-central", max_surge=1, max_unavailable=0, min_ready_seconds=20)
    lab.set_ips("new")
    lab.clock.wait(lambda: lab.nodes_of("new") == "C" and lab.pod_on("C").ready)
    lab.cluster.pause("ovn-central")
    lab.clock.run(100)
    assert lab.deleted_nodes() == ""
    lab.cluster.scale("ovn-central", 3)
    lab.clock.run(10)
    assert (lab.nodes_of("new"), lab.nodes_of("old")) == ("C", "-AB")
    lab.cluster.patch_deployment("ovn-central", max_surge=0, max_unavailable=1)
    lab.clock.run(10)
    assert (lab.nodes_of("new"), lab.nodes_of("old")) == ("C", "AB")
    lab.cluster.resume("ovn-central")
    assert lab.clock.wait(lambda: lab.deleted_nodes() == "-A") <= 0.2
    lab.clock.wait(lambda: lab.nodes_of("new") == "AC" and lab.pod_on("A").ready)
    assert lab.clock.wait(lambda: lab.deleted_nodes() == "-AB") == pytest.approx(20.05, abs=0.03)
    lab.wait_rolled()
    assert lab.nodes_of("new") == "ABC"


def test_set_env_before_labelling_deletes_member_despite_min_ready_seconds() -> None:
    lab = create_two_member_lab()
    lab.cluster.patch_deployment("ovn-central", min_ready_seconds=599)
    lab.set_ips("new")
    lab.clock.run(1)
    assert lab.deleted_nodes() == "A"


# -- determinism ------------------------------------------------------------------------------------------------------


def trace(seed: int) -> list[str]:
    lab = Lab(choices=SeededChoices(seed))
    lab.central()
    lab.ovs()
    lab.runtime.unhealthy.add("C")
    lab.cluster.node_down("B")
    lab.clock.run(50)
    lab.set_ips("new")
    lab.cluster.set_env("ds", "ovs-ovn", "OVN_DB_IPS", "new")
    lab.clock.run(100)
    lab.cluster.node_up("B")
    lab.cluster.drain("A")
    lab.cluster.restart_kubelet("C")
    lab.clock.run(300)
    return [str(event) for event in lab.cluster.events]


def test_event_trace_is_determined_by_seed() -> None:
    assert trace(7) == trace(7)
    assert trace(7) != trace(8)
    assert len(trace(7)) > 50


def test_replicaset_and_pod_names_are_stable() -> None:
    lab = Lab()
    lab.central()
    assert sorted(lab.cluster.replicasets) == ["ovn-central-fcnn6dthjv"]
    assert [pod.name for pod in lab.pods()] == [
        "ovn-central-fcnn6dthjv-mch98",
        "ovn-central-fcnn6dthjv-ntr5b",
        "ovn-central-fcnn6dthjv-jnvj2",
    ]
