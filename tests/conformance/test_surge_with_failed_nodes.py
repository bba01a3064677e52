"""Tests of a surging DaemonSet on a real control plane, whose own controllers detect the node failures.

The kubelets only stop their heartbeats. These tests therefore also confirm the taints, the NotReady pods and the
garbage collection that the scripts of ``test_rollouts.py`` apply themselves.
"""

import time
from collections.abc import Callable, Iterator

import pytest

from tests.support.conformance.kube.rollouts.history import UNREACHABLE_TAINTS, PodState, Shape
from tests.support.conformance.kube.rollouts.real import ControlPlane, start_control_plane
from tests.support.lab.real_kubernetes import TIMEOUT_SECONDS, needs_real_kubernetes

pytestmark = [pytest.mark.slow, needs_real_kubernetes, pytest.mark.needs_old_api_servers]


@pytest.fixture(scope="module", params=["", "1.25", "1.23"], ids=lambda older: older or "newest")
def plane(request: pytest.FixtureRequest) -> Iterator[ControlPlane]:
    options = (
        "--controllers=nodelifecycle,podgc",
        "--node-monitor-grace-period=8s",
        "--node-monitor-period=1s",
        # The nodes of finished tests are down, which must not delay the taints of other nodes.
        "--node-eviction-rate=100",
        "--unhealthy-zone-threshold=1",
    )
    with start_control_plane(request.param, *options) as started:
        yield started


class Surge:
    """A surging DaemonSet on three nodes. ``heartbeats`` has the Ready status that each running kubelet reports."""

    def __init__(self, plane: ControlPlane) -> None:
        self._plane = plane
        self.driver = plane.create_driver(Shape("DaemonSet", surge=1, unavailable=0))
        self.heartbeats = dict.fromkeys("abc", "True")
        self.driver.create_workload()
        self.run_until(lambda: self.state.status.get("numberReady") == 3)

    def run_until(self, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            for node, status in self.heartbeats.items():
                self.driver.report_node(self.driver.node_name(node), status)
            (self.state,) = self._plane.observe([self.driver])
            if condition():
                return
            assert time.monotonic() < deadline, self.state
            for pod in self.state.pods:
                if not pod.bound or self.heartbeats.get(pod.node) != "True":
                    continue
                if pod.terminating:
                    self.driver.remove_pod(pod)
                elif not pod.ready:
                    self.driver.mark_ready(pod)
            time.sleep(0.3)

    def pods(self, template: int) -> dict[str, PodState]:
        return {pod.node: pod for pod in self.state.pods if pod.template == template}

    def start_rollout(self) -> str:
        """Change the template and return the first node that gets a new pod. That pod is not Ready yet."""
        self.driver.set_template(1)
        self.run_until(lambda: any(pod.bound for pod in self.pods(1).values()))
        (node,) = self.pods(1)
        return node

    def has_taints(self, node: str, expected: list[dict[str, str]]) -> bool:
        spec = self._plane.server.get(f"/api/v1/nodes/{self.driver.node_name(node)}")["spec"]
        taints = [{"key": taint["key"], "effect": taint["effect"]} for taint in spec.get("taints", ())]
        return all(taint in taints for taint in expected)

    def finish_without(self, node: str) -> None:
        self.run_until(lambda: set(self.pods(0)) <= {node})
        assert {name for name, pod in self.pods(1).items() if pod.ready} == set("abc") - {node}


def test_surge_passes_node_that_was_already_down(plane: ControlPlane) -> None:
    surge = Surge(plane)
    del surge.heartbeats["a"]
    surge.run_until(lambda: surge.has_taints("a", UNREACHABLE_TAINTS) and not surge.pods(0)["a"].ready)
    surge.driver.set_template(1)
    surge.finish_without("a")
    assert surge.pods(0)["a"].terminating


def test_surge_passes_node_that_dies_during_its_update(plane: ControlPlane) -> None:
    surge = Surge(plane)
    node = surge.start_rollout()
    del surge.heartbeats[node]
    surge.finish_without(node)
    assert surge.pods(0)[node].terminating


def test_surge_passes_deleted_node_after_its_pods_are_collected(plane: ControlPlane) -> None:
    surge = Surge(plane)
    node = surge.start_rollout()
    del surge.heartbeats[node]
    surge.driver.delete("Node", surge.driver.node_name(node))
    surge.finish_without(node)
    assert not surge.pods(0)


def test_surge_is_blocked_by_node_that_reported_not_ready_until_its_old_pod_is_deleted(plane: ControlPlane) -> None:
    """Kubernetes marks a node's pods as NotReady only if the node was Ready when its heartbeats stopped."""
    surge = Surge(plane)
    node = surge.start_rollout()
    surge.heartbeats[node] = "False"
    surge.run_until(lambda: surge.has_taints(node, [{"key": "node.kubernetes.io/not-ready", "effect": "NoExecute"}]))
    del surge.heartbeats[node]
    surge.run_until(lambda: surge.has_taints(node, UNREACHABLE_TAINTS))
    assert surge.pods(0)[node].ready
    assert set(surge.pods(1)) == {node}
    surge.driver.delete_pod(surge.pods(0)[node])
    surge.finish_without(node)
