"""Decide whether nb serves this Kubernetes cluster, by matching its ports with the cluster's nodes and pods.

That a port's pod is not found proves nothing until this is known. With ``installMode=controlPlaneOnly``, all pods are
in another cluster.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from harness.cluster.ports.owners import NODE_PORT_PREFIX, Interface, PortOwners
from harness.cluster.ports.rows import SwitchPort

NO_MATCH = (
    "no port in nb matches a node or a pod of this cluster, so the ports may belong to another cluster, as with "
    "installMode=controlPlaneOnly"
)


@dataclass(frozen=True, slots=True)
class PortMatch:
    """The result of :func:`match_ports`.

    Attributes:
        serves_cluster: Whether nb has a port that only this cluster's kube-ovn-controller can have created.
        missing: The allocated interfaces without a port. They include pods that are newer than the list of ports.
    """

    serves_cluster: bool
    missing: tuple[Interface, ...]


def match_ports(ports: Sequence[SwitchPort], owners: PortOwners) -> PortMatch:
    """Match ``ports`` with the allocated interfaces of the cluster's nodes and pods."""
    by_name = {port.name: port for port in ports}
    # Two clusters can run the same pod with a fixed MAC address, so pods count only if nb has no ports of nodes.
    has_node_ports = any(port.name.startswith(NODE_PORT_PREFIX) and "pod" not in port.external_ids for port in ports)
    witnesses = owners.node_interfaces if has_node_ports else owners.pod_interfaces
    serves_cluster = any(_has_own_port(interface, by_name) for interface in witnesses)
    return PortMatch(serves_cluster, find_missing((*owners.node_interfaces, *owners.pod_interfaces), ports))


def find_missing(interfaces: Iterable[Interface], ports: Iterable[SwitchPort]) -> tuple[Interface, ...]:
    """Return those ``interfaces`` for which ``ports`` has no port."""
    names = {port.name for port in ports}
    return tuple(interface for interface in interfaces if names.isdisjoint(interface.port_names))


def _has_own_port(interface: Interface, ports: Mapping[str, SwitchPort]) -> bool:
    """Compare the MAC address, which is random. Names and IP addresses repeat in clusters with the same settings."""
    return any(name in ports and interface.assignment.mac in ports[name].macs for name in interface.port_names)
