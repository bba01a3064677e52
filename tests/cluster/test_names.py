"""Tests for validating the names and addresses that are inserted into shell commands."""

import pytest

from harness.cluster.addresses import is_ip, is_raft_address
from harness.cluster.names import is_label, is_namespace, is_object_name


@pytest.mark.parametrize(
    "address",
    ["tcp:[10.0.0.1]:6643", "tcp:10.0.0.1:6643", "ssl:[fd00::1]:6644", "tcp:ovn-0.ovn:6643", "unix:/run/a.raft"],
)
def test_is_raft_address_accepts_valid_addresses(address: str) -> None:
    assert is_raft_address(address)


@pytest.mark.parametrize(
    "text",
    [
        *("tcp:[10.0.0.1$(touch x)]:6643", "tcp:[10.0.0.1]:6643;ls", "tcp:[10.0.0.1]", "tcp:[10.0.0.300]:6643"),
        *("tcp:10.0.0.1`id`:6643", "unix:/run/$(id)", "udp:[10.0.0.1]:6643", "tcp:[10.0.0.1]:99999", "10.0.0.1", ""),
        "tcp:[fe80::1%$(id)]:6643",
    ],
)
def test_is_raft_address_rejects_malformed_text_and_shell_syntax(text: str) -> None:
    assert not is_raft_address(text)


def test_ip_check_rejects_ipv6_zone() -> None:
    assert is_ip("fe80::1")
    assert not is_ip("fe80::1%$(id)")


def test_kubernetes_names_namespaces_and_labels_are_validated() -> None:
    assert all(map(is_object_name, ("master1", "master1.prod.example.com", "ip-10-0-0-1")))
    assert not any(map(is_object_name, ("", "Master1", "master1;ls", "-a", "a..b", "a" * 254, "$(id)", "a\n")))
    assert is_namespace("kube-system")
    assert not any(map(is_namespace, ("", "a.b", "kube-system;ls")))
    assert is_label("kube-ovn/role", "master")
    assert is_label("node-role.kubernetes.io/control-plane", "")
    assert not any((is_label("a/b/c", ""), is_label("a b", ""), is_label("a", "$(id)"), is_label("", "x")))
