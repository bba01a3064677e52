"""Index the addresses that Kubernetes assigns to Kube-OVN's ports.

The names and annotations follow Kube-OVN's ``markAndCleanLSP`` (pkg/controller/gc.go) and ``InitIPAM`` (init.go). Only
a few fields of each object are kept, so a large list can be processed one page at a time.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum
from typing import Any

from harness.cluster.ports.rows import parse_ips

_DEFAULT_PROVIDER = "ovn"
_INTERFACE_SUFFIXES = (".kubernetes.io/ip_address", ".kubernetes.io/allocated")
_VIP_TYPES_WITH_PORT = ("switch_lb_vip", "kube_host_vm_vip")
NODE_PORT_PREFIX = "node-"


class OwnerResource(Enum):
    """A resource whose objects own ports, with its plural name and API group. Each is served as version v1."""

    PODS = "pods", ""
    NODES = "nodes", ""
    IPS = "ips", "kubeovn.io"
    VIPS = "vips", "kubeovn.io"
    MACHINES = "virtualmachines", "kubevirt.io"
    SUBNETS = "subnets", "kubeovn.io"

    def __init__(self, plural: str, group: str) -> None:
        self.plural, self.group = plural, group

    def __str__(self) -> str:
        return f"{self.plural}.{self.group}" if self.group else self.plural


SWITCH_PORT_OWNERS = tuple(resource for resource in OwnerResource if resource is not OwnerResource.SUBNETS)
"""The resources that own switch ports. A subnet owns a router port."""


@dataclass(frozen=True, slots=True)
class Assignment:
    """The addresses that one object assigns to a port. An empty field is unknown.

    ``is_binding`` means that kube-ovn-controller does not give these addresses to another port. It is false for an
    address that a pod has only requested, and for the IP object of an ordinary pod.
    """

    ips: tuple[str, ...]
    mac: str
    switch: str
    is_binding: bool = True


@dataclass(frozen=True, slots=True)
class Interface:
    """An allocated interface of a node or a running pod. kube-ovn-controller creates its port before it allocates it.

    ``owner`` is, for example, ``pod team/web``. The port has one of the names ``port_names``.
    """

    owner: str
    port_names: tuple[str, ...]
    assignment: Assignment


@dataclass
class PortOwners:
    """The objects that can own a port. An owner is ``NAMESPACE/NAME``, as in a port's ``external_ids:pod``.

    Attributes:
        pods: The live pods of each owner, each as its assignments by port name. A migrating virtual machine has two.
        nodes: The assignments of the nodes, by port name.
        ips: The assignments of the IP objects, by port name.
        vips: The assignments of the VIPs, by owner.
        machines: The owners that are KubeVirt virtual machines.
        used: The switch and IP address of every interface that is allocated to a live pod.
        denied: The resources that the user may not list.
        node_interfaces: The allocated interfaces of the nodes.
        pod_interfaces: The allocated interfaces that running pods have in an OVN subnet.
        machine_nodes: The nodes of the live pods of each virtual machine, by owner.
        vips_with_port: The owners that are VIPs for which the controller has created a port.
    """

    pods: dict[str, list[dict[str, Assignment]]] = field(default_factory=dict)
    nodes: dict[str, Assignment] = field(default_factory=dict)
    ips: dict[str, Assignment] = field(default_factory=dict)
    vips: dict[str, Assignment] = field(default_factory=dict)
    machines: set[str] = field(default_factory=set)
    used: set[tuple[str, str]] = field(default_factory=set)
    denied: list[OwnerResource] = field(default_factory=list)
    node_interfaces: list[Interface] = field(default_factory=list)
    pod_interfaces: list[Interface] = field(default_factory=list)
    machine_nodes: dict[str, set[str]] = field(default_factory=dict)
    vips_with_port: list[str] = field(default_factory=list)

    def add(self, resource: OwnerResource, item: Mapping[str, Any]) -> None:
        """Add one object from the API server."""
        metadata, spec = item["metadata"], item.get("spec") or {}
        name = metadata["name"]
        if resource is OwnerResource.PODS:
            self._add_pod(item)
        elif resource is OwnerResource.NODES:
            self._add_node(metadata)
        elif resource is OwnerResource.MACHINES:
            self.machines.add(f"{metadata['namespace']}/{name}")
        elif resource is OwnerResource.VIPS:
            self._add_vip(item)
        elif not metadata.get("deletionTimestamp"):
            has_label = (metadata.get("labels") or {}).get("ovn.kubernetes.io/ip_reserved") == "true"
            is_reserved = has_label or spec.get("podType") in ("StatefulSet", "VirtualMachine")
            ips, mac = parse_ips(spec.get("ipAddress", "")), spec.get("macAddress", "").lower()
            self.ips[name] = Assignment(ips, mac, spec.get("subnet", ""), is_reserved)

    def _add_node(self, metadata: Mapping[str, Any]) -> None:
        port_name, assignment = NODE_PORT_PREFIX + metadata["name"], _read_annotations(metadata, _DEFAULT_PROVIDER)
        self.nodes[port_name] = assignment
        if assignment.is_binding and not metadata.get("deletionTimestamp"):
            self.node_interfaces.append(Interface(f"node {metadata['name']}", (port_name,), assignment))

    def _add_vip(self, vip: Mapping[str, Any]) -> None:
        metadata, spec, status = vip["metadata"], vip.get("spec") or {}, vip.get("status") or {}
        owner = f"{spec.get('namespace', '')}/{metadata['name']}"
        ips = parse_ips(f"{status.get('v4ip', '')} {status.get('v6ip', '')}")
        self.vips[owner] = Assignment(ips, "", spec.get("subnet", ""))
        # The controller writes the MAC address last, and then never creates the port again (pkg/controller/vip.go).
        if spec.get("type") in _VIP_TYPES_WITH_PORT and status.get("mac") and not metadata.get("deletionTimestamp"):
            self.vips_with_port.append(owner)

    def _add_pod(self, pod: Mapping[str, Any]) -> None:
        metadata = pod["metadata"]
        parents = {parent["kind"]: parent["name"] for parent in metadata.get("ownerReferences") or ()}
        if pod["spec"].get("hostNetwork") or (_has_finished(pod) and "StatefulSet" not in parents):
            return
        namespace, machine = metadata["namespace"], parents.get("VirtualMachineInstance")
        if machine:
            self.machine_nodes.setdefault(f"{namespace}/{machine}", set()).add(pod["spec"].get("nodeName", ""))
        # The controller's option --keep-vm-ip decides whether a port is named after the machine or after its pod.
        names = [metadata["name"], machine] if machine else [metadata["name"]]
        keys = metadata.get("annotations") or ()
        providers = sorted({key.rpartition(".kubernetes.io/")[0] for key in keys if key.endswith(_INTERFACE_SUFFIXES)})
        assignments = {provider: _read_annotations(metadata, provider) for provider in providers}
        for name in names:
            by_port = {_name_port(name, namespace, provider): item for provider, item in assignments.items()}
            self.pods.setdefault(f"{namespace}/{name}", []).append(by_port)
        self._add_allocations(pod, names, assignments)

    def _add_allocations(self, pod: Mapping[str, Any], names: list[str], assignments: dict[str, Assignment]) -> None:
        """Record the allocated ``assignments`` of ``pod``, by provider. Its ports are named after one of ``names``."""
        metadata = pod["metadata"]
        namespace = metadata["namespace"]
        is_running = not (_has_finished(pod) or metadata.get("deletionTimestamp"))
        for provider, assignment in assignments.items():
            if not assignment.is_binding:
                continue
            self.used.update((assignment.switch, ip) for ip in assignment.ips)
            if is_running and assignment.switch and _has_port(provider):
                port_names = tuple(_name_port(name, namespace, provider) for name in names)
                self.pod_interfaces.append(Interface(f"pod {namespace}/{metadata['name']}", port_names, assignment))


def _has_port(provider: str) -> bool:
    """Return whether ``provider`` is in OVN. For any other, such as macvlan, Kube-OVN allocates only an address.

    An attachment in OVN is ``NAME.NAMESPACE.ovn``. Since v1.16.0, the name of the interface follows if a pod attaches
    that network more than once (``getPodAttachmentNet`` in pod.go).
    """
    parts = provider.split(".")
    # The first two parts are a name and a namespace, which can be "ovn" too.
    return parts[-1] == _DEFAULT_PROVIDER or _DEFAULT_PROVIDER in parts[2:]


def _name_port(name: str, namespace: str, provider: str) -> str:
    return f"{name}.{namespace}" if provider == _DEFAULT_PROVIDER else f"{name}.{namespace}.{provider}"


def _read_annotations(metadata: Mapping[str, Any], provider: str) -> Assignment:
    annotations = metadata.get("annotations") or {}
    keys = "ip_address", "mac_address", "logical_switch", "allocated"
    ips, mac, switch, allocated = (annotations.get(f"{provider}.kubernetes.io/{key}", "") for key in keys)
    return Assignment(parse_ips(ips), mac.lower(), switch, allocated == "true")


def _has_finished(pod: Mapping[str, Any]) -> bool:
    """Return whether Kube-OVN releases the addresses of a pod in this phase (``isPodStatusPhaseAlive`` in pod.go)."""
    status, policy = pod.get("status") or {}, pod["spec"].get("restartPolicy", "Always")
    if status.get("phase") == "Succeeded":
        return bool(policy != "Always")
    return status.get("phase") == "Failed" and (policy == "Never" or status.get("reason") == "Evicted")
