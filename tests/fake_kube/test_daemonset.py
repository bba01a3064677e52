"""Tests for DaemonSet rollouts in the Kubernetes simulator (see fake_kube/README.md)."""

from unittest import mock

import pytest

from fake_kube.daemonset import DaemonSetController
from tests.support.fake_kube.cluster import LABEL, MASTERS, DefaultChoices, Lab

WAITING = 'Waiting for daemon set "ovs-ovn" rollout to finish: '


def create_ovs_lab(version: tuple[int, int] = (1, 20), choices: DefaultChoices | None = None, **fields: object) -> Lab:
    lab = Lab(version, choices)
    lab.ovs(**fields)
    lab.clock.run(20)
    return lab


def start_rollout(lab: Lab) -> None:
    lab.cluster.set_env("daemonset", "ovs-ovn", "OVN_DB_IPS", "new")


def deleted_pod_names(lab: Lab) -> list[str]:
    return [event.text for event in lab.cluster.events if event.kind == "Deleting"]


def test_rollout_replaces_one_pod_at_a_time_without_overlap() -> None:
    lab = create_ovs_lab()
    start_rollout(lab)
    start = lab.clock.now()
    while not lab.cluster.rollout_status("ds", "ovs-ovn")[0]:
        lab.clock.step()
        assert len(lab.runtime.running) >= 2
        assert len(lab.pods("ovs")) <= 3
    assert 25 <= lab.clock.now() - start <= 105
    assert {pod.env["OVN_DB_IPS"] for pod in lab.pods("ovs")} == {"new"}


def test_rollout_node_order_is_nondeterministic() -> None:
    orders = set()
    for first in range(3):
        lab = create_ovs_lab(choices=DefaultChoices(daemonset_picks_node=first))
        names = {pod.name: pod.node for pod in lab.pods("ovs")}
        start_rollout(lab)
        lab.wait_rolled("ds", "ovs-ovn")
        orders.add("".join(names[name] or "" for name in deleted_pod_names(lab)))
    assert len(orders) == 3


def test_deleting_pods_right_after_set_env_restarts_each_pod_only_once() -> None:
    lab = create_ovs_lab()
    start_rollout(lab)
    lab.clock.run(0.15)
    assert len(lab.cluster.delete_pods("ovs")) == 3
    lab.clock.run(1.3)
    assert not lab.runtime.running
    lab.clock.wait(lambda: len(lab.runtime.running) == 3)
    lab.wait_rolled("ds", "ovs-ovn")
    assert {pod.env["OVN_DB_IPS"] for pod in lab.pods("ovs")} == {"new"}
    lab.clock.run(300)
    assert len(deleted_pod_names(lab)) == 3


def test_deleting_pods_after_rollout_restarts_all_pods_again() -> None:
    lab = create_ovs_lab()
    start_rollout(lab)
    lab.wait_rolled("ds", "ovs-ovn")
    lab.cluster.delete_pods("ovs")
    lab.clock.run(1.3)
    assert not lab.runtime.running
    lab.wait_rolled("ds", "ovs-ovn")
    assert len(deleted_pod_names(lab)) == 6


def test_rollout_status_reports_progress_like_kubectl() -> None:
    lab = create_ovs_lab()
    start_rollout(lab)
    lines: list[str] = []
    done = False
    while not done:
        done, line = lab.cluster.rollout_status("ds", "ovs-ovn")
        if line not in lines:
            lines.append(line)
        if not done:
            lab.clock.step()
    assert lines[0] == "Waiting for daemon set spec update to be observed..."
    assert f"{WAITING}1 out of 3 new pods have been updated..." in lines
    assert f"{WAITING}2 of 3 updated pods are available..." in lines
    assert lines[-1] == 'daemon set "ovs-ovn" successfully rolled out'


def test_surge_starts_new_pod_before_deleting_old_pod_since_1_22() -> None:
    lab = create_ovs_lab((1, 22), max_surge=1, max_unavailable=0)
    start_rollout(lab)
    max_pods = 0
    while not lab.cluster.rollout_status("ds", "ovs-ovn")[0]:
        lab.clock.step()
        ready = [pod.node for pod in lab.active("ovs") if pod.ready]
        assert set(ready) == {"A", "B", "C"}
        max_pods = max(max_pods, len(lab.active("ovs")))
    assert max_pods == 4
    assert {pod.env["OVN_DB_IPS"] for pod in lab.active("ovs")} == {"new"}


def test_max_surge_is_ignored_in_1_20() -> None:
    lab = create_ovs_lab((1, 20), max_surge=1, max_unavailable=0)
    start_rollout(lab)
    lab.wait_rolled("ds", "ovs-ovn")
    daemonset = lab.cluster.daemonsets["ovs-ovn"]
    assert (daemonset.max_surge, daemonset.max_unavailable) == (0, 1)
    assert len({event.text for event in lab.cluster.events if event.kind == "Created"}) == 6


def test_new_node_gets_daemonset_pod() -> None:
    lab = create_ovs_lab()
    lab.cluster.add_node("D", "10.0.0.6")
    lab.wait_rolled("ds", "ovs-ovn")
    lab.clock.wait(lambda: any(pod.node == "D" and pod.ready for pod in lab.pods("ovs")))
    assert lab.cluster.status("ds", "ovs-ovn").desired == 4


def create_surge_lab() -> Lab:
    return create_ovs_lab((1, 34), max_surge=1, max_unavailable=0)


def updated_nodes(lab: Lab) -> set[str | None]:
    return {pod.node for pod in lab.active("ovs") if pod.ready and pod.env["OVN_DB_IPS"] == "new"}


@pytest.mark.parametrize("seconds_down", [0, 60])
def test_surge_passes_dead_node_and_completes_when_it_returns(seconds_down: int) -> None:
    lab = create_surge_lab()
    lab.cluster.node_down("A")
    lab.clock.run(seconds_down)
    start_rollout(lab)
    lab.clock.run(200)
    assert updated_nodes(lab) == {"B", "C"}
    assert lab.cluster.status("ds", "ovs-ovn").updated == 2
    lab.cluster.node_up("A")
    lab.wait_rolled("ds", "ovs-ovn")
    assert updated_nodes(lab) == {"A", "B", "C"}


def test_surge_replaces_deleted_pod_while_it_terminates() -> None:
    lab = create_surge_lab()
    lab.cluster.node_down("A")
    lab.cluster.delete_pod(lab.pod_on("A", "ovs").name)
    lab.clock.run(5)
    assert [pod.terminating for pod in lab.cluster.pods_on("A")] == [True, False]


def test_second_template_change_replaces_unfinished_surge_pod() -> None:
    lab = create_surge_lab()
    lab.cluster.node_down("A")
    start_rollout(lab)
    lab.clock.run(5)
    lab.cluster.set_env("daemonset", "ovs-ovn", "OVN_DB_IPS", "newer")
    lab.clock.run(5)
    assert [pod.env["OVN_DB_IPS"] for pod in lab.cluster.pods_on("A") if pod.active] == ["old", "newer"]


def test_surge_waits_until_pod_of_deleted_node_is_collected() -> None:
    lab = create_surge_lab()
    lab.cluster.delete_node("C")
    start_rollout(lab)
    lab.clock.run(35)
    assert [pod.env["OVN_DB_IPS"] for pod in lab.active("ovs")] == ["old"] * 3
    lab.wait_rolled("ds", "ovs-ovn")
    assert updated_nodes(lab) == {"A", "B"}


def test_pod_on_unlabeled_dead_node_is_misscheduled_and_blocks_rollout() -> None:
    lab = create_ovs_lab((1, 34), selector=MASTERS)
    lab.cluster.node_down("A")
    lab.cluster.label_node("A", LABEL[0], None)
    start_rollout(lab)
    lab.clock.run(200)
    assert not updated_nodes(lab)
    assert lab.cluster.daemonsets["ovs-ovn"].item["status"]["numberMisscheduled"] == 1


@pytest.mark.parametrize(("minor", "updated"), [(20, 0), (23, 1), (27, 1), (28, 0), (34, 0)])
def test_dead_node_blocks_rollout_after_one_more_node_in_some_releases(minor: int, updated: int) -> None:
    lab = create_ovs_lab((1, minor))
    lab.cluster.node_down("A")
    lab.clock.run(60)
    start_rollout(lab)
    lab.clock.run(200)
    assert len(updated_nodes(lab)) == updated


def test_sync_groups_pods_once_if_it_changes_none() -> None:
    lab = create_ovs_lab()
    group_pods = DaemonSetController._group_pods
    with mock.patch.object(DaemonSetController, "_group_pods", autospec=True, side_effect=group_pods) as spy:
        lab.cluster.add_node("D", "10.0.0.9", {})
        lab.clock.run(60)
        spy.reset_mock()
        lab.cluster.label_node("D", "rack", "7")
        lab.clock.run(1)
    assert spy.call_count == 1
