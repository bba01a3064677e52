"""Tests for the nftables rules that inject network faults on kind nodes. A fake Docker records the rules."""

import subprocess

import pytest

from harness.cluster.faults import Fault, FaultKind
from harness.executors.kind import faults


@pytest.fixture
def nft_rules(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    lines: list[str] = []

    def docker(*command: str, stdin: str | None = None) -> subprocess.CompletedProcess[str]:
        lines.extend((stdin or "").splitlines())
        return subprocess.CompletedProcess(command, 0, "", "")

    monkeypatch.setattr(faults, "docker", docker)
    return lines


@pytest.mark.parametrize(
    ("addresses", "family"), [(("172.18.0.3", "172.18.0.4"), "ip"), (("fc00::3", "fc00::4"), "ip6")]
)
def test_bridge_fault_drops_traffic_between_nodes_in_their_address_family(
    nft_rules: list[str], addresses: tuple[str, str], family: str
) -> None:
    node_addresses = dict(zip(("a", "b"), addresses, strict=True))
    injector = faults.KindFaults("/etc/origin/ovn", node_addresses.__getitem__, lambda _node, _script: True)
    assert injector.inject(Fault(FaultKind.BRIDGE, ("a", "b")))
    dropped = [line for line in nft_rules if " drop" in line]
    assert len(dropped) == 8, "expected a rule per node, direction and port match"
    assert all(f" {family} " in line for line in dropped)
    assert sum(f"saddr {node_addresses['b']} " in line for line in dropped) == 2
