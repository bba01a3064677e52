"""Compare ports with the Kubernetes objects that own them. The ports must be read first."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from harness.cluster.ports.match import NO_MATCH, PortMatch, match_ports
from harness.cluster.ports.owners import SWITCH_PORT_OWNERS, OwnerResource, PortOwners
from harness.cluster.ports.router_ports import RouterPort, find_orphans
from harness.cluster.ports.rows import SwitchPort
from harness.cluster.ports.rules import SuspectPort, classify_port, find_wrong_pin, is_managed
from harness.executor import RowAccess


@dataclass
class PortComparison:
    """The differences between nb and Kubernetes. The lists are empty unless nb is known to serve this cluster.

    Attributes:
        suspects: The ports that are outdated or in doubt.
        pinned: The other ports that are bound to a node on which their virtual machine does not run.
        vips_without_port: The VIPs, as ``NAMESPACE/NAME``, whose port is missing.
        unchecked: The reason why the comparison is incomplete, or "".
    """

    match: PortMatch
    suspects: list[SuspectPort] = field(default_factory=list)
    pinned: list[SuspectPort] = field(default_factory=list)
    vips_without_port: list[str] = field(default_factory=list)
    unchecked: str = ""


def read_owners(access: RowAccess, resources: Iterable[OwnerResource]) -> PortOwners:
    owners = PortOwners()
    for resource in resources:
        items = access.list_port_owners(resource)
        if items is None:
            owners.denied.append(resource)
        for item in items or ():
            owners.add(resource, item)
    return owners


def compare_ports(access: RowAccess, ports: Sequence[SwitchPort]) -> PortComparison:
    """Compare the switch ports ``ports`` with the current Kubernetes objects."""
    owners = read_owners(access, SWITCH_PORT_OWNERS)
    result = PortComparison(match_ports(ports, owners))
    if any(map(is_managed, ports)) and (owners.denied or not result.match.serves_cluster):
        result.unchecked = describe_denial(owners.denied) if owners.denied else NO_MATCH
    if not result.match.serves_cluster:
        return result
    for port in sorted(ports, key=lambda port: port.name):
        suspect = classify_port(port, owners)
        if suspect is not None:
            result.suspects.append(suspect)
        if (suspect is None or not suspect.is_outdated) and (pin := find_wrong_pin(port, owners)) is not None:
            result.pinned.append(pin)
    result.vips_without_port = drop_vips_with_port(sorted(owners.vips_with_port), ports)
    return result


def drop_vips_with_port(vips: Iterable[str], ports: Sequence[SwitchPort]) -> list[str]:
    owners = {port.external_ids.get("pod") for port in ports}
    # A port has no owner if its VIP has no namespace. Its name is then NAME and a dot.
    owners.update(f"/{port.name.removesuffix('.')}" for port in ports if port.name.endswith("."))
    return [vip for vip in vips if vip not in owners]


def compare_router_ports(
    access: RowAccess, router_ports: Sequence[RouterPort], ports: Sequence[SwitchPort], match: PortMatch
) -> tuple[list[RouterPort], str]:
    """Return the router ports whose subnet is gone, and the reason why the check is incomplete, or "".

    A restored nb still has the switch of a deleted subnet, so only the list of Subnets shows that the subnet is gone.
    """
    if not (router_ports and match.serves_cluster):
        return find_orphans(router_ports, ports, subnets=None), ""
    items = access.list_port_owners(OwnerResource.SUBNETS)
    if items is None:
        return find_orphans(router_ports, ports, subnets=None), describe_denial([OwnerResource.SUBNETS])
    subnets = {item["metadata"]["name"] for item in items}
    if not subnets:  # Every cluster that Kube-OVN serves has subnets.
        return find_orphans(router_ports, ports, subnets=None), f"the cluster has no {OwnerResource.SUBNETS}"
    return find_orphans(router_ports, ports, subnets), ""


def describe_denial(resources: Iterable[OwnerResource]) -> str:
    names = ", ".join(map(str, resources))
    return f"no permission to list {names} in the whole cluster (role ovnswap-ports in ci/rbac.yaml)"
