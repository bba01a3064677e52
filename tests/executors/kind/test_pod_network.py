"""The check of the pod network on kind, with a fake kubectl."""

import json
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from harness.errors import OvnswapError
from harness.executors.kind import data_plane
from harness.scenario.pod_network import assert_pod_network_works
from tests.support.views import healthy

VIEW = healthy(3).view()
BROKEN_NODE = VIEW.nodes[1].name


class Kubectl:
    """A kubectl for a cluster in which only ``BROKEN_NODE`` can have problems."""

    def __init__(self, lost=(), has_address=True):
        self.lost, self.has_address = lost, has_address
        self.pods = {}

    def __call__(self, arguments, stdin=""):
        verb, *words = arguments.split()
        if verb == "create":
            pod = json.loads(stdin)
            self.pods[pod["metadata"]["name"]] = pod["spec"]
        elif verb == "delete":
            self.pods.clear()
        elif verb == "wait":
            if not self.has_address and self.pods[words[0].removeprefix("pod/")]["nodeName"] == BROKEN_NODE:
                raise OvnswapError("timed out")
        elif verb == "exec":
            return self.ping(self.pods[words[1]])
        return "10.16.0.9"

    def ping(self, sender):
        assert sender["hostNetwork"], "traffic between pods does not use the node's routes"
        lost = self.lost if sender["nodeName"] == BROKEN_NODE else ()
        reply, error = "64 bytes from 10.16.0.9: icmp_seq={} ttl=63", "From 172.18.0.2 icmp_seq={} Host Unreachable"
        return "\n".join((error if number in lost else reply).format(number) for number in range(16))


@pytest.mark.parametrize(
    ("fault", "expected"),
    [
        ({}, []),
        ({"lost": [0]}, []),
        ({"lost": range(3, 9)}, [f"{BROKEN_NODE} lost 6 of 16 pings to its new pod at 10.16.0.9"]),
        ({"has_address": False}, [f"a new pod on {BROKEN_NODE} got no address"]),
    ],
)
def test_network_check_names_broken_node_and_deletes_pods(monkeypatch, fault, expected):
    kubectl = Kubectl(**fault)
    monkeypatch.setattr(data_plane, "kubectl", kubectl)
    assert [problem.partition(":")[0] for problem in data_plane.find_network_problems(VIEW)] == expected
    assert not kubectl.pods


@pytest.mark.parametrize(
    ("backend", "install", "is_checked"),
    [("kind", "kube-ovn", True), ("kind", "lab", False), ("sim", "kube-ovn", False)],
)
def test_scenario_fails_for_lost_pings_only_with_chart(monkeypatch, backend, install, is_checked):
    monkeypatch.setenv("LAB_INSTALL", install)
    monkeypatch.setattr(data_plane, "kubectl", Kubectl(lost=range(6)))
    with pytest.raises(AssertionError, match=BROKEN_NODE) if is_checked else nullcontext():
        assert_pod_network_works(SimpleNamespace(name=backend, view=lambda: VIEW))
