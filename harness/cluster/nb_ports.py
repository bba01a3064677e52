"""The ports in nb: the operations that read, release and delete them, and their comparison with Kubernetes.

The names and annotations of a port's owner follow Kube-OVN's ``markAndCleanLSP`` (pkg/controller/gc.go) and
``InitIPAM`` (init.go). Only a few fields of each object are kept, so a large list can be processed one page at a time.

A missing pod proves nothing until nb is known to serve this Kubernetes cluster. With ``installMode=controlPlaneOnly``,
all pods are in another cluster. :func:`match_ports` decides this from the nodes and pods that have a port.

``ovnswap explain RemoveOutdatedPorts`` lists the rules for ports that contradict Kubernetes.

Callers must read the ports before the Kubernetes objects. An object exists before kube-ovn-controller creates its port,
so a port without an object then belongs to a deleted object, and never to a new one.

At its start, kube-ovn-controller deletes a switch that has no Subnet, but keeps the router port of that switch
(pkg/controller/gc.go). The router then sends the traffic for a later subnet with the same range to the old port.
"""

import ipaddress
import re
import sys
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from enum import Enum
from typing import Any

from harness.util.quoting import clean

SWITCH_TABLE, PORT_TABLE = "Logical_Switch", "Logical_Switch_Port"
PORT_COLUMNS = ("name", "type", "addresses", "external_ids", "options")
SELECT_SWITCHES = {"op": "select", "table": SWITCH_TABLE, "where": [], "columns": ["_uuid", "name", "ports"]}
SELECT_USED_SWITCHES = {**SELECT_SWITCHES, "where": [["ports", "!=", ["set", []]]], "columns": ["_uuid"]}
"""An operation whose result is empty if nb has no ports, and small even if it has many."""

PIN_OPTIONS = ("requested-chassis", "activation-strategy")
"""The options with which Kube-OVN binds the port of a migrated virtual machine to its node."""

_MAC = re.compile(r"[0-9a-f]{2}(:[0-9a-f]{2}){5}")

_DEFAULT_PROVIDER = "ovn"
_INTERFACE_SUFFIXES = (".kubernetes.io/ip_address", ".kubernetes.io/allocated")
_VIP_TYPES_WITH_PORT = ("switch_lb_vip", "kube_host_vm_vip")
NODE_PORT_PREFIX = "node-"

NO_MATCH = (
    "no port in nb matches a node or a pod of this cluster, so the ports may belong to another cluster, as with "
    "installMode=controlPlaneOnly"
)

ROUTER_PORT_TABLE = "Logical_Router_Port"
_LINK_COLUMNS = ("peer", "gateway_chassis", "ha_chassis_group")
"""The columns that are set for the ports of VPC peerings, external gateways, interconnections and BFD."""

SELECT_ROUTER_PORTS = {
    "op": "select",
    "table": ROUTER_PORT_TABLE,
    "where": [],
    "columns": ["_uuid", "name", "networks", "external_ids", "options", *_LINK_COLUMNS],
}


@dataclass(frozen=True, slots=True)
class Switch:
    """A logical switch. OVN does not require its name to be unique."""

    uuid: str
    name: str


@dataclass(frozen=True, slots=True)
class SwitchPort:
    """A row of Logical_Switch_Port. ``ips`` contains the IP addresses of ``addresses`` in canonical form."""

    uuid: str
    switch: Switch
    name: str
    type: str
    addresses: tuple[str, ...]
    external_ids: Mapping[str, str]
    ips: tuple[str, ...]
    options: Mapping[str, str] = field(default_factory=dict)

    @property
    def pinned_nodes(self) -> list[str]:
        """The only nodes that may bind the port. The list is empty if every node may."""
        return [name for name in self.options.get("requested-chassis", "").split(",") if name]

    @property
    def macs(self) -> list[str]:
        return [word for entry in self.addresses for word in entry.lower().split() if _MAC.fullmatch(word)]


def parse_ips(text: str) -> tuple[str, ...]:
    """Return the distinct IP addresses in a list that is separated by commas or spaces. Other words are ignored."""
    ips = []
    for word in text.replace(",", " ").split():
        with suppress(ValueError):
            ips.append(str(ipaddress.ip_address(word.partition("/")[0])))
    return tuple(dict.fromkeys(ips))


def parse_map(row: Mapping[str, Any], column: str) -> dict[str, str]:
    _, pairs = row.get(column, ["map", []])
    return {sys.intern(key): value for key, value in pairs}


def parse_set(value: Any) -> list[Any]:
    """Return the elements of an OVSDB set. A set with one element may be written as that element."""
    return list(value[1]) if isinstance(value, list) and value[0] == "set" else [value]


def locate_ports(switch_rows: Iterable[Mapping[str, Any]]) -> Iterator[tuple[str, Switch]]:
    """Yield the UUID and the switch of each port."""
    for row in switch_rows:
        switch = Switch(row["_uuid"][1], row.get("name", ""))
        for _, uuid in parse_set(row.get("ports", ["set", []])):
            yield uuid, switch


def parse_port(uuid: str, switch: Switch, row: Mapping[str, Any]) -> SwitchPort:
    """Parse a row from a server or from a file. A file omits the columns that have their default value."""
    addresses = tuple(parse_set(row.get("addresses", ["set", []])))
    return SwitchPort(
        uuid,
        switch,
        name=row.get("name", ""),
        type=row.get("type", ""),
        addresses=addresses,
        external_ids=parse_map(row, "external_ids"),
        ips=parse_ips(" ".join(addresses)),
        options=parse_map(row, "options"),
    )


def select_port(uuid: str) -> dict[str, Any]:
    """Return an operation that reads one port. The server finds a UUID without scanning the table."""
    return {"op": "select", "table": PORT_TABLE, "where": _match_uuid(uuid), "columns": PORT_COLUMNS}


def build_deletion(ports: Sequence[SwitchPort]) -> list[dict[str, Any]]:
    """Return operations that delete ``ports``, and fail if one of them has changed since it was read.

    OVSDB deletes a port when no switch refers to it, and then removes it from its port groups.
    """
    operations: list[dict[str, Any]] = [{"op": "comment", "comment": "ovnswap: delete outdated ports"}]
    references = defaultdict(list)
    for port in ports:
        operations.append(_require_unchanged(port))
        references[port.switch.uuid].append(["uuid", port.uuid])
    for uuid, members in references.items():
        mutation = ["ports", "delete", ["set", members]]
        operations.append({"op": "mutate", "table": SWITCH_TABLE, "where": _match_uuid(uuid), "mutations": [mutation]})
    return operations


def build_release(ports: Sequence[SwitchPort]) -> list[dict[str, Any]]:
    """Return operations that let every node bind ``ports``, and fail if one of them has changed since it was read."""
    operations: list[dict[str, Any]] = [{"op": "comment", "comment": "ovnswap: release pinned ports"}]
    mutations = [["options", "delete", ["set", PIN_OPTIONS]]]
    for port in ports:
        operations.append(_require_unchanged(port))
        operations.append(
            {"op": "mutate", "table": PORT_TABLE, "where": _match_uuid(port.uuid), "mutations": mutations}
        )
    return operations


def _require_unchanged(port: SwitchPort) -> dict[str, Any]:
    row = {
        "name": port.name,
        "type": port.type,
        "addresses": ["set", port.addresses],
        "external_ids": ["map", list(port.external_ids.items())],
        "options": ["map", list(port.options.items())],
    }
    return {**select_port(port.uuid), "op": "wait", "timeout": 0, "until": "==", "rows": [row]}


def _match_uuid(uuid: str) -> list[Any]:
    return [["_uuid", "==", ["uuid", uuid]]]


def find_shared_addresses(ports: Iterable[SwitchPort]) -> dict[tuple[Switch, str], list[SwitchPort]]:
    """Return the ports of each IP address that is used more than once on a switch.

    A virtual port shares its address with its parents by design. MAC addresses are not compared, because Kube-OVN gives
    the gateway's MAC address to the VIP of every switch load balancer (pkg/controller/vip.go).
    """
    users = defaultdict(list)
    for port in ports:
        if port.type != "virtual":
            for ip in port.ips:
                users[port.switch, ip].append(port)
    return {address: sharing for address, sharing in users.items() if len(sharing) > 1}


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


@dataclass(frozen=True, slots=True)
class RouterPort:
    """A row of Logical_Router_Port that Kube-OVN has created for a subnet."""

    uuid: str
    name: str
    networks: tuple[str, ...]

    def __str__(self) -> str:
        return clean(f"router port {self.name} ({' '.join(self.networks)})")


def parse_router_ports(rows: Iterable[Mapping[str, Any]]) -> list[RouterPort]:
    """Return the router ports of Kube-OVN's subnets, sorted by name. A row from a file may omit empty columns."""
    ports = []
    for row in rows:
        is_managed = parse_map(row, "external_ids").get("vendor") == "kube-ovn"
        is_link = any(parse_set(row.get(column, ["set", []])) for column in _LINK_COLUMNS)
        if is_managed and not is_link and "bfd-only" not in parse_map(row, "options"):
            networks = tuple(parse_set(row.get("networks", ["set", []])))
            ports.append(RouterPort(row["_uuid"][1], row.get("name", ""), networks))
    return sorted(ports, key=lambda port: port.name)


def find_orphans(
    router_ports: Iterable[RouterPort], ports: Iterable[SwitchPort], subnets: Collection[str] | None
) -> list[RouterPort]:
    """Return the router ports that have no switch, or whose switch has no Subnet. ``subnets`` is None if unknown."""
    connected = {
        port.options.get("router-port")
        for port in ports
        if port.type == "router" and (subnets is None or port.switch.name in subnets)
    }
    return [port for port in router_ports if port.name not in connected]
