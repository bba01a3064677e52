"""The logical switch ports of nb, and the OVSDB operations that read, release and delete them."""

from __future__ import annotations

import ipaddress
import re
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

SWITCH_TABLE, PORT_TABLE = "Logical_Switch", "Logical_Switch_Port"
PORT_COLUMNS = ("name", "type", "addresses", "external_ids", "options")
SELECT_SWITCHES = {"op": "select", "table": SWITCH_TABLE, "where": [], "columns": ["_uuid", "name", "ports"]}
SELECT_USED_SWITCHES = {**SELECT_SWITCHES, "where": [["ports", "!=", ["set", []]]], "columns": ["_uuid"]}
"""An operation whose result is empty if nb has no ports, and small even if it has many."""

PIN_OPTIONS = ("requested-chassis", "activation-strategy")
"""The options with which Kube-OVN binds the port of a migrated virtual machine to its node."""

_MAC = re.compile(r"[0-9a-f]{2}(:[0-9a-f]{2}){5}")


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
