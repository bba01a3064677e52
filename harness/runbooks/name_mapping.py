"""Map a runbook's names, addresses and server IDs to those of the target cluster.

A runbook is written for an example cluster. Its target node maps to the requested node, and its other addresses map to
the other members in order. A server ID maps to the address that the runbook's own status output shows for it.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field

from harness.cluster import ClusterView, Database, Node
from harness.cluster.addresses import host_of, is_ip, split_list
from harness.cluster.kube_ovn_releases import allows_spaces_in_node_ips
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.runbooks.command_table import PLACEHOLDER_PATTERN, RunbookCommand

_POD = re.compile(
    r"(?P<pod>ovn-central-\S+) +\d+/\d+ .*? (?P<address>(?:\d+\.){3}\d+|[0-9a-f:]*:[0-9a-f:]+) +(?P<node>\S+)"
)
SERVER_LINE_PATTERN = re.compile(r"([0-9a-f]{4}) \([0-9a-f]{4} at (\S+?:\[?[0-9a-f.:]+\]?:(\d{1,5}))\)")
NEW_NODE_PLACEHOLDER = re.compile(r"<[^<>]*(?:new|新)[^<>]*>", re.IGNORECASE)
"""A placeholder for the name or address of the new node in a replacement."""
_POD_PLACEHOLDER = re.compile(r"<\w+@([^<>]+)>")
"""A placeholder for a pod that a script looked up. The group captures the pod's node."""


def is_placeholder(text: str) -> bool:
    return PLACEHOLDER_PATTERN.fullmatch(text) is not None


@dataclass(slots=True)
class ExampleCluster:
    """The cluster that a runbook's listings and commands describe.

    ``nodes`` maps node names to addresses. ``ids`` maps (database, short server ID) to addresses. ``members`` lists the
    member addresses in order.
    """

    nodes: dict[str, str] = field(default_factory=dict)
    ids: dict[tuple[Database, str], str] = field(default_factory=dict)
    members: list[str] = field(default_factory=list)
    pods: dict[str, str] = field(default_factory=dict)
    """The node of each ovn-central pod, by pod name."""

    @classmethod
    def from_runbook(cls, calls: Sequence[RunbookCommand], text: str = "", name: str = "") -> ExampleCluster:
        """Build the example from ``calls`` and from the listings and statuses anywhere in ``text``.

        ``text`` is the content of the file ``name``. Raise :class:`BadInput` for an invalid IP address.
        """
        example = cls()
        for number, line in enumerate(text.splitlines(), 1):
            pod, server = _POD.search(line), SERVER_LINE_PATTERN.search(line)
            pasted_address = pod["address"] if pod else host_of(server[2]) if server else ""
            if pasted_address and not is_ip(pasted_address):
                raise BadInput(
                    f"{name}:{number}: invalid IP address {pasted_address}",
                    todo="correct the address or remove the line",
                )
            if pod:
                example.pods[pod["pod"]] = pod["node"]
                example.nodes[pod["node"]] = pod["address"]
                example._add_member(pod["address"])
            elif server:
                database = next((candidate for candidate in Database if candidate.raft_port == int(server[3])), None)
                if database is not None:
                    example.ids[database, server[1]] = host_of(server[2])
        for call in calls:
            for address in split_list(call.address_list):
                example._add_member(address)
        return example

    def with_defaults(self, original_spec: ClusterSpec) -> ExampleCluster:
        """Return a copy in which missing node names and server IDs are taken from the cluster ``original_spec``."""
        nodes = dict(self.nodes)
        nodes |= {name: address for name, address in original_spec.nodes if address not in self.nodes.values()}
        default_ids = {(server_id.database, server_id.begins[:4]): server_id.address for server_id in original_spec.ids}
        members = list(dict.fromkeys([*self.members, *nodes.values()]))
        return ExampleCluster(nodes, {**default_ids, **self.ids}, members, self.pods)

    def _add_member(self, address: str) -> None:
        if is_ip(address) and address not in self.members:
            self.members.append(address)


class Unbound(Exception):
    """A node, address or other argument of a runbook command has no counterpart in the target cluster.

    The message describes what was expected. ``fails`` is the reason why the command would fail on that cluster.
    """

    def __init__(self, expected: str, fails: str = "") -> None:
        super().__init__(expected)
        self.fails = fails


@dataclass(frozen=True, slots=True)
class NameMapping:
    """A mapping from a runbook's example cluster to the target cluster, which ``view`` describes.

    ``node`` is the node of the target cluster that the procedure acts on. ``target_name`` is the runbook's name for
    that node, or "" if it uses a placeholder. ``target_address`` is the runbook's address for that node.
    """

    view: ClusterView
    node: Node
    target_name: str
    target_address: str
    example: ExampleCluster
    node_ips: tuple[str, ...]
    """The NODE_IPS of the target cluster."""
    is_lab: bool = False
    may_match_cluster: bool = True
    """Whether the runbook's names and addresses may be those of the target cluster, rather than of an example cluster.

    If they are, its address lists are used as written, without adding the members that they omit.
    """
    newcomer: Node | None = None
    """The new node of a replacement. ``new_node_name`` is the runbook's name or placeholder for it."""
    new_node_name: str = ""

    def map_node_name(self, text: str) -> str:
        """Map a node name, address or placeholder to the name of a node in the cluster."""
        if self.newcomer is not None and (text == self.new_node_name or NEW_NODE_PLACEHOLDER.fullmatch(text)):
            return self.newcomer.name
        if is_placeholder(text) or text in (self.target_name, self.node.name):
            return self.node.name
        address = self.example.nodes.get(text, text if is_ip(text) else None)
        node = self.view.node_at(self.map_address(address)) if address is not None else self.view.node(text)
        if node is None:
            known = ", ".join(sorted(n.name for n in self.view.nodes))
            raise Unbound(
                f"a node of the cluster ({known}) instead of {text}", f"node {text} was not found in the cluster"
            )
        return node.name

    def pod_node(self, text: str) -> str:
        """Return the node of the ovn-central pod that ``text`` refers to."""
        if other := _POD_PLACEHOLDER.fullmatch(text):
            return self.map_node_name(other[1])
        if is_placeholder(text):
            return self.map_node_name(text)
        pod = next((pod for pod in self.view.pods_of("ovn-central") if pod.name == text), None)
        if pod is None or pod.node is None:
            # A lab has its own pod names. Look up the pod's node in the runbook's listing, or else use the target node.
            if self.is_lab:
                return self.map_node_name(self.example.pods.get(text, self.node.name))
            raise Unbound(
                f"an ovn-central pod of the cluster, or <POD>, instead of {text}",
                f"pod {text} was not found in the cluster",
            )
        return pod.node

    def map_address(self, text: str) -> str:
        """Map one address or placeholder to an address in the cluster."""
        host = host_of(text)
        if self.newcomer is not None and (
            NEW_NODE_PLACEHOLDER.fullmatch(text) or host == self.example.nodes.get(self.new_node_name)
        ):
            return self.newcomer.address
        if is_placeholder(text) or (self.target_address and host == self.target_address):
            return self.node.address
        if self._is_literal and self.view.node_at(host) is not None:
            return host
        example_members, cluster_members = self._other_members()
        if not self._is_literal and host in example_members and example_members.index(host) < len(cluster_members):
            return cluster_members[example_members.index(host)]
        raise Unbound(f"an address of the cluster instead of {text}")

    def map_address_list(self, value: str, is_joining: bool) -> tuple[str, ...]:
        """Translate the runbook's address list ``value`` to addresses of the target cluster.

        If the list has all members of the example other than the target node, the result has all such members of the
        target cluster. This holds even if the two clusters differ in size. If the list has placeholders, ``is_joining``
        decides whether the result includes the target node.
        """
        items = split_list(value)
        if any(is_placeholder(item) for item in items):
            others = self._other_members()[1]
            if self.newcomer is not None:
                return (*(self.node_ips if len(items) > len(self.node_ips) else others), self.newcomer.address)
            return (*others, self.node.address) if is_joining else others
        if re.search(r"\s", value) and not allows_spaces_in_node_ips(self.view.versions.kube_ovn):
            why = "if the list contains spaces, a pod cannot find its own address in it and crashes in a loop"
            raise Unbound("comma-separated addresses without spaces", why)
        if not items or not all(is_ip(host_of(item)) for item in items):
            raise Unbound("comma-separated IP addresses")
        example_members, cluster_members = self._other_members()
        lists_all_members = not self._is_literal and set(example_members) <= set(items)
        mapped = [
            self.map_address(item)
            for item in items
            if not (lists_all_members and item in example_members[len(cluster_members) :])
        ]
        if lists_all_members:
            last = max([mapped.index(address) + 1 for address in mapped if address in cluster_members], default=0)
            mapped[last:last] = [address for address in cluster_members if address not in mapped]
        if not mapped:
            raise Unbound(f"a cluster with at least one member other than {self.node.name}")
        return tuple(mapped)

    def map_server(self, database: Database, text: str) -> str:
        """Return the address of the server that a ``kick`` argument refers to."""
        other = Database.SB if database is Database.NB else Database.NB
        if text.endswith((f":{other.raft_port}", f"#{other}>")):
            raise Unbound(
                f"a server ID from the {database} status, not from the {other} status", f"{database} has no such server"
            )
        if is_placeholder(text) or is_ip(host_of(text)):
            return self.map_address(text)
        digits = text.lower()[:4]
        if (database, digits) in self.example.ids:
            return self.map_address(self.example.ids[database, digits])
        for _, status in self.view.statuses(database):
            for entry in status.servers:
                if entry.sid4 == digits:
                    return host_of(entry.address)
        if (other, digits) in self.example.ids:
            raise Unbound(
                f"a server ID from the {database} status, but {text} belongs to {other}",
                f"{database} has no server {text}",
            )
        raise Unbound(
            f"a server ID from the {database} status, or <ID>, instead of {text}", f"{database} has no server {text}"
        )

    @property
    def _is_literal(self) -> bool:
        """Whether the runbook uses the real addresses of the target cluster, so that they need no translation."""
        return (
            self.may_match_cluster
            and self.target_name in ("", self.node.name)
            and self.target_address in ("", self.node.address)
        )

    def _other_members(self) -> tuple[list[str], tuple[str, ...]]:
        """Return the addresses of the members other than the target node, in the example and in the real cluster."""
        targets = self.target_address, self.example.nodes.get(self.new_node_name)
        example_members = [address for address in self.example.members if address not in targets]
        return example_members, tuple(address for address in self.node_ips if address != self.node.address)
