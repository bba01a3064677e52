"""Tests for the ports that are expected for the secondary networks of a pod."""

import pytest

from harness.cluster.nb_ports import OwnerResource, PortOwners


@pytest.mark.parametrize(
    ("provider", "has_port"),
    [
        ("storage.infra.ovn", True),
        ("storage.infra.ovn.eth1", True),
        ("storage.infra.ovn.eth1.100", True),
        ("macvlan.infra", False),
        ("macvlan.infra.eth1", False),
        ("macvlan.ovn.eth1", False),
        ("ovn.infra", False),
    ],
)
def test_port_is_expected_only_for_attachment_in_ovn(provider, has_port):
    values = {"allocated": "true", "ip_address": "192.0.2.8", "logical_switch": "storage"}
    annotations = {f"{provider}.kubernetes.io/{key}": value for key, value in values.items()}
    owners = PortOwners()
    owners.add(
        OwnerResource.PODS, {"metadata": {"name": "db", "namespace": "team", "annotations": annotations}, "spec": {}}
    )
    expected = [(f"db.team.{provider}",)] if has_port else []
    assert [interface.port_names for interface in owners.pod_interfaces] == expected
