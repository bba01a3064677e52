"""Decide which ports of nb contradict Kubernetes. ``ovnswap explain RemoveOutdatedPorts`` lists the rules.

The ports must have been read before the Kubernetes objects. An object exists before kube-ovn-controller creates its
port, so a port without an object then belongs to a deleted object, and never to a new one.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from harness.cluster.ports.owners import NODE_PORT_PREFIX, Assignment, OwnerResource, PortOwners
from harness.cluster.ports.rows import SwitchPort
from harness.util.quoting import clean


@dataclass(frozen=True, slots=True)
class SuspectPort:
    """A port that Kubernetes does not confirm. It may be deleted automatically only if ``is_outdated`` is true."""

    port: SwitchPort
    reason: str
    is_outdated: bool = False

    def __str__(self) -> str:
        addresses = " ".join(self.port.ips) or "no IP address"
        return clean(f"{self.port.name} ({addresses} on {self.port.switch.name}): {self.reason}")


def is_managed(port: SwitchPort) -> bool:
    """Return whether ``port`` is an interface that Kube-OVN created. Router, localnet and virtual ports are not."""
    return port.external_ids.get("vendor") == "kube-ovn" and not port.type


def classify_port(port: SwitchPort, owners: PortOwners) -> SuspectPort | None:
    """Return the reason to delete or to report ``port``, or None if there is none."""
    if not is_managed(port) or OwnerResource.PODS in owners.denied:
        return None
    owner = port.external_ids.get("pod", "")
    namespace, _, name = owner.partition("/")
    # A multicast querier also has a pod ID, but its name lacks the namespace.
    if not owner or not f"{port.name}.".startswith(f"{name}.{namespace}."):
        return _classify_infrastructure_port(port, owners)
    interfaces = [pod.get(port.name) for pod in owners.pods.get(owner, ())]
    vip = owners.vips.get(owner)
    if any(assignment is not None and _matches(port, assignment) for assignment in (*interfaces, vip)):
        return None
    if vip is not None:  # The controller does not re-create the port of a VIP.
        return SuspectPort(port, f"its VIP has {_describe(vip)}")
    ip = owners.ips.get(port.name)
    if not any(interfaces) and ip is not None and ip.is_binding and _matches(port, ip):
        return None
    if interfaces:
        return _classify_with_pod(port, interfaces)
    return _classify_without_pod(port, owner, owners)


def find_wrong_pin(port: SwitchPort, owners: PortOwners) -> SuspectPort | None:
    """Return the reason to release the port of a virtual machine from its nodes, or None if there is none.

    During a migration, the machine has a pod on each of the two nodes that its port names.
    """
    owner = port.external_ids.get("pod", "")
    is_machine = owner in owners.machine_nodes or owner in owners.machines
    if not (is_managed(port) and is_machine) or OwnerResource.PODS in owners.denied:
        return None
    if wrong_nodes := sorted(set(port.pinned_nodes) - owners.machine_nodes.get(owner, set())):
        return SuspectPort(port, f"it is pinned to {', '.join(wrong_nodes)}, where its virtual machine does not run")
    return None


def _classify_infrastructure_port(port: SwitchPort, owners: PortOwners) -> SuspectPort | None:
    if port.name.startswith(NODE_PORT_PREFIX) and OwnerResource.NODES not in owners.denied:
        node = owners.nodes.get(port.name)
        # The external gateway port of a node has the node's own name, which may start with the prefix too.
        if node is None and NODE_PORT_PREFIX + port.name not in owners.nodes:
            return SuspectPort(port, "its node was not found")
        if node is not None and not _matches(port, node):
            return SuspectPort(port, f"its node has {_describe(node)}")
    if _is_reassigned(port, owners):
        return SuspectPort(port, "it does not belong to a pod, but a pod has its address")
    return None


def _classify_with_pod(port: SwitchPort, interfaces: Sequence[Assignment | None]) -> SuspectPort:
    allocated = [assignment for assignment in interfaces if assignment is not None and assignment.is_binding]
    if len(allocated) < len(interfaces):  # The controller writes the port first, and the annotations last.
        return SuspectPort(port, "its pod has no address for this interface, and may still be starting")
    is_outdated = all(_contradicts(port, assignment) for assignment in allocated)
    return SuspectPort(port, f"its pod now has {_describe(allocated[0])}", is_outdated)


def _classify_without_pod(port: SwitchPort, owner: str, owners: PortOwners) -> SuspectPort | None:
    ip = owners.ips.get(port.name)
    if owners.denied:
        return SuspectPort(port, "it has no running pod, but its address may be reserved")
    if ip is not None and _contradicts(port, ip):
        return SuspectPort(port, f"its IP object now has {_describe(ip)}", is_outdated=True)
    if owner in owners.machines:
        return SuspectPort(port, "its virtual machine is stopped, and no IP object reserves the address")
    if ip is not None and not _is_reassigned(port, owners):
        return SuspectPort(port, "it has no running pod, but its IP object still exists")
    return SuspectPort(port, "its pod was deleted or has finished", is_outdated=True)


def _matches(port: SwitchPort, assignment: Assignment) -> bool:
    """Return whether all addresses of the port are assigned to it. A port may have only a MAC address."""
    return set(port.ips) <= set(assignment.ips) and not _contradicts(port, assignment)


def _contradicts(port: SwitchPort, assignment: Assignment) -> bool:
    """Return whether the port cannot serve the assigned addresses. An additional address does not prevent that."""
    if assignment.switch and assignment.switch != port.switch.name:
        return True
    if assignment.mac and port.macs and assignment.mac not in port.macs:
        return True
    actual, assigned = set(port.ips), set(assignment.ips)
    return bool(actual - assigned and assigned - actual)


def _is_reassigned(port: SwitchPort, owners: PortOwners) -> bool:
    return any((port.switch.name, ip) in owners.used for ip in port.ips)


def _describe(assignment: Assignment) -> str:
    addresses = " ".join(filter(None, (assignment.mac, *assignment.ips))) or "no address"
    return f"{addresses} on {assignment.switch}" if assignment.switch else addresses
