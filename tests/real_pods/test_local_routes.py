"""Tests that a rebooted kind node keeps traffic to Service and pod addresses on the Docker network.

The test only reads routes and configuration. It sends no packet to these addresses.
"""

import ipaddress
import json
import re

import pytest

from harness.cluster.faults import Fault, FaultKind
from harness.executors.kind.executor import KindExecutor
from harness.executors.kind.faults import docker

pytestmark = [pytest.mark.slow, pytest.mark.ovn(backends=["kind"]), pytest.mark.timeout(1200)]


def read_default_gateways(node: str) -> set[str]:
    outputs = (docker("exec", node, "ip", family, "-j", "route", "show", "default").stdout for family in ("-4", "-6"))
    return {route["gateway"] for output in outputs for route in json.loads(output)}


def test_rebooted_node_has_no_default_route_to_cluster_ranges(fresh_lab: KindExecutor) -> None:
    settings = fresh_lab.api.read("core", "read_namespaced_config_map", "kubeadm-config", "kube-system")
    ranges = re.findall(r"(?:pod|service)Subnet: (\S+)", settings["data"]["ClusterConfiguration"])
    assert len(ranges) == 2
    node = fresh_lab.view().nodes[-1].name
    assert fresh_lab.inject(Fault(FaultKind.NODE_DOWN, (node,)))
    assert fresh_lab.inject(Fault(FaultKind.NODE_UP, (node,)))
    fresh_lab.wait(lambda: docker("exec", node, "pidof", "kubelet").returncode == 0, 300, "the kubelet to start")

    gateways = read_default_gateways(node)
    assert gateways
    for network in map(ipaddress.ip_network, ranges):
        for address in (network[1], network[-2]):
            (route,) = json.loads(docker("exec", node, "ip", "-j", "route", "get", str(address)).stdout)
            assert route.get("gateway") not in gateways, address
