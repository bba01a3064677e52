"""Tests for the order in which a ReplicaSet deletes pods on scale-down (see fake_kube/README.md)."""

import pytest

from fake_kube.objects import DELETION_COST, Phase
from tests.support.fake_kube.cluster import DefaultChoices, Lab, SeededChoices


def scale_down(lab: Lab) -> str:
    """Scale to two replicas and return the node of the deleted pod."""
    before = len(lab.deleted_nodes())
    lab.cluster.scale("ovn-central", 2)
    lab.clock.run(1)
    (node,) = lab.deleted_nodes()[before:]
    return node


def create_central_lab(
    order: str = "ABC", version: tuple[int, int] = (1, 20), choices: DefaultChoices | None = None
) -> Lab:
    lab = Lab(version, choices)
    lab.central()
    lab.order_ready(order)
    return lab


def test_scale_down_deletes_newest_pod() -> None:
    lab = create_central_lab("ABC")
    lab.cluster.delete_pod(lab.pod_on("B").name)
    lab.settle()
    assert scale_down(lab) == "B"


def test_scale_down_deletes_restarted_pod() -> None:
    lab = create_central_lab("BCA")
    container = lab.runtime.running[lab.pod_on("B").name]
    lab.runtime.end(container, 0)
    lab.clock.wait(lambda: lab.pod_on("B").ready)
    assert lab.pod_on("B").restarts == 1
    assert scale_down(lab) == "B"


def test_scale_down_prefers_pending_pod_to_not_ready_pod() -> None:
    lab = create_central_lab("ABC")
    lab.runtime.unhealthy.add("A")
    lab.clock.wait(lambda: not lab.pod_on("A").ready)
    lab.cluster.label_node("C", "kube-ovn/role", None)
    lab.cluster.delete_pod(lab.pod_on("C").name)
    lab.clock.run(30)
    assert scale_down(lab) == "-"


def test_scale_down_prefers_starting_pod_to_running_pod() -> None:
    lab = create_central_lab("ABC")
    lab.runtime.unhealthy.update("AB")
    lab.clock.wait(lambda: not any(lab.pod_on(node).ready for node in "AB"))
    lab.pod_on("A").restarts = 9
    lab.cluster.cordon("C")
    lab.cluster.delete_pod(lab.pod_on("C").name)
    lab.clock.wait(lambda: any(pod.node is None for pod in lab.active()))
    lab.clock.wait(lambda: all(pod.node for pod in lab.active()))
    assert not lab.pod_on("C").running
    assert scale_down(lab) == "C"


def test_scale_down_prefers_unscheduled_pod_to_starting_pod() -> None:
    lab = create_central_lab("ABC")
    unbound, creating, _ = lab.pods()
    for pod in (unbound, creating):
        pod.phase, pod.ready = Phase.PENDING, False
    creating.restarts = 9
    unbound.node = None
    lab.cluster.scale("ovn-central", 2)
    lab.clock.run(0.2)
    assert [event.text for event in lab.cluster.events if event.kind == "Deleting"] == [unbound.name]
    assert not creating.terminating


def test_scale_down_spares_kicked_pod_that_is_still_ready() -> None:
    """Within seconds of a kick, a scale-down deletes the healthy pod that became Ready last."""
    lab = create_central_lab("CBA")
    lab.runtime.unhealthy.add("C")
    lab.clock.run(0.3)
    assert scale_down(lab) == "A"
    assert lab.pod_on("C").ready


def test_scale_down_prefers_pod_that_shares_its_node() -> None:
    lab = Lab(nodes="AB")
    lab.central(3, spread_hosts=False)
    crowded = next(node for node in "AB" if sum(pod.node == node for pod in lab.active()) == 2)
    lab.order_ready("AB".replace(crowded, ""))
    assert scale_down(lab) == crowded


def test_scale_down_compares_ready_time_in_whole_seconds_then_restarts() -> None:
    lab = create_central_lab("ABC")
    for pod, since, restarts in zip(lab.pods(), (100.2, 100.9, 99.9), (1, 0, 9), strict=True):
        pod.ready_since, pod.restarts = since, restarts
    assert scale_down(lab) == "A"


def test_scale_down_deletes_pod_within_150_ms() -> None:
    lab = create_central_lab("ABC")
    start = lab.clock.now()
    lab.cluster.scale("ovn-central", 2)
    lab.clock.wait(lambda: any(pod.terminating for pod in lab.pods()))
    assert 0.03 <= lab.clock.now() - start <= 0.15


# -- 1.22 and later --------------------------------------------------------------------------------------------------


def test_deletion_cost_is_ignored_in_1_20() -> None:
    lab = create_central_lab("CBA")
    lab.cluster.annotate_pod(lab.pod_on("C").name, DELETION_COST, "-1000")
    assert scale_down(lab) == "A"


def test_scale_down_deletes_ready_pod_with_negative_deletion_cost() -> None:
    lab = create_central_lab("CBA", (1, 22))
    lab.cluster.annotate_pod(lab.pod_on("C").name, DELETION_COST, "-1000")
    assert scale_down(lab) == "C"


def test_scale_down_deletes_unready_pod_before_pod_with_low_deletion_cost() -> None:
    lab = create_central_lab("CBA", (1, 22))
    lab.cluster.annotate_pod(lab.pod_on("C").name, DELETION_COST, "-1000")
    lab.runtime.unhealthy.add("B")
    lab.clock.wait(lambda: not lab.pod_on("B").ready)
    assert scale_down(lab) == "B"


def test_invalid_deletion_cost_is_ignored() -> None:
    lab = create_central_lab("CBA", (1, 22))
    lab.cluster.annotate_pod(lab.pod_on("C").name, DELETION_COST, "cheap")
    assert scale_down(lab) == "A"


@pytest.mark.parametrize(("tie", "gone"), [(0, "A"), (1, "B"), (2, "C")])
def test_scale_down_picks_randomly_among_similar_ages_since_1_22(tie: int, gone: str) -> None:
    lab = create_central_lab("CBA", (1, 22), DefaultChoices(replicaset_breaks_tie=tie))
    lab.clock.run(100_000)
    assert scale_down(lab) == gone


def test_scale_down_always_deletes_much_younger_pod() -> None:
    choices = DefaultChoices(replicaset_breaks_tie=1)
    lab = create_central_lab("ABC", (1, 22), choices)
    lab.clock.run(100_000)
    lab.order_ready("B")
    choices.requested.clear()
    assert scale_down(lab) == "B"
    assert "kube: replicaset breaks tie" not in choices.requested


def test_scale_down_compares_exact_ages_in_1_20() -> None:
    lab = Lab(choices=SeededChoices(5))
    lab.central()
    lab.order_ready("BCA")
    lab.clock.run(100_000)
    assert scale_down(lab) == "A"
