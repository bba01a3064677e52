"""Tests of the routes that keep a kind node's traffic to Service and pod addresses on the Docker network."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.support.kind.machine import create_machine
from tests.support.paths import ROOT

KIND = ROOT / "ci" / "kind"

NODE_NETWORK = """set -e
ip link add eth1 type veth peer name uplink
ip link set uplink up
ip link set eth1 up
ip address add 172.18.0.2/16 dev eth1
ip address add fc00::2/64 dev eth1 nodad
ip route add default via 172.18.0.1
ip route add default via fc00::1
ip route add 10.16.0.0/16 via 172.18.0.3
sh "$1" add 10.96.0.0/12 10.16.0.0/16 fd00:10:96::/112
shift
for address; do ip -j route get "$address"; done
"""
"""A script that sets up the network of a node with a pod network, adds the routes and looks up its arguments."""


@pytest.mark.slow
def test_lab_installs_routes_for_chart_ranges_on_every_node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    machine = create_machine(tmp_path, monkeypatch)
    monkeypatch.setenv("LAB_CHART", "v1")
    machine.run_until_install("up")
    values = yaml.safe_load((KIND / "values" / "kube-ovn.yaml").read_bytes())["ipv4"]
    ranges = {values[name] for name in ("POD_CIDR", "SVC_CIDR", "JOIN_CIDR")}
    calls = [call.split() for call in machine.calls("docker", "local-routes.sh install")]
    assert len({words[2] for words in calls}) == 4
    assert all(set(words[words.index("install") + 1 :]) == ranges for words in calls)


@pytest.mark.skipif(not (shutil.which("ip") and shutil.which("unshare")), reason="needs iproute2 and unshare")
def test_routes_bypass_default_gateway_only_for_cluster_ranges() -> None:
    gateways = {
        "10.96.0.1": None,
        "fd00:10:96::1": None,
        "10.16.0.5": "172.18.0.3",
        "192.0.2.1": "172.18.0.1",
        "2001:db8::1": "fc00::1",
    }
    unshare = ["unshare", "--net"] if os.geteuid() == 0 else ["unshare", "--map-root-user", "--net"]
    command = [*unshare, "sh", "-c", NODE_NETWORK, "node", str(KIND / "local-routes.sh"), *gateways]
    lines = subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()
    routes = [json.loads(line)[0] for line in lines]
    assert {route["dst"]: route.get("gateway") for route in routes} == gateways
    assert {route["dev"] for route in routes} == {"eth1"}


@pytest.mark.skipif(not (shutil.which("ip") and shutil.which("unshare")), reason="needs iproute2 and unshare")
def test_main_table_has_only_routes_of_cni_for_cluster_ranges() -> None:
    """The script runs at each start of the kubelet, also on a node that has the route of an earlier release."""
    script = f"""routes=$1
{NODE_NETWORK}
ip route add 10.16.0.0/16 dev eth1 metric 4096
sh "$routes" add 10.96.0.0/12 10.16.0.0/16 fd00:10:96::/112
ip -j route show table main root 10.0.0.0/8
"""
    unshare = ["unshare", "--net"] if os.geteuid() == 0 else ["unshare", "--map-root-user", "--net"]
    command = [*unshare, "sh", "-c", script, "node", str(KIND / "local-routes.sh")]
    routes = json.loads(subprocess.run(command, capture_output=True, text=True, check=True).stdout)
    assert [(route["dst"], route.get("gateway")) for route in routes] == [("10.16.0.0/16", "172.18.0.3")]
