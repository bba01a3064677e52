"""Find the router ports of deleted subnets.

At its start, kube-ovn-controller deletes a switch that has no Subnet, but keeps the router port of that switch
(pkg/controller/gc.go). The router then sends the traffic for a later subnet with the same range to the old port.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from harness.cluster.ports.rows import SwitchPort, parse_map, parse_set
from harness.util.quoting import clean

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
