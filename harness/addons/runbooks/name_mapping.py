"""Translates the runbook's names, addresses and ids to those of the cluster at hand.

A page is written for an example: its node becomes the requested node, its other addresses the other members in order,
and an id the address that the page's own status shows for it.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field

from harness.addons.runbooks.command_table import Call
from harness.cluster import ClusterView, Database, Node
from harness.cluster.addresses import host_of, is_ip, split_list
from harness.cluster.kube_ovn_releases import allows_blanks
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput

_POD = re.compile(
    r"(?P<pod>ovn-central-\S+) +\d+/\d+ .*? (?P<address>(?:\d+\.){3}\d+|[0-9a-f:]*:[0-9a-f:]+) +(?P<node>\S+)"
)
SERVER = re.compile(r"([0-9a-f]{4}) \([0-9a-f]{4} at (\S+?:\[?[0-9a-f.:]+\]?:(\d{1,5}))\)")
_PLACEHOLDER = re.compile(r"<[^<>]*>")
NEW = re.compile(r"<[^<>]*(?:new|新)[^<>]*>", re.IGNORECASE)
"""A placeholder for the node that a replacement brings in, or for its address."""
_OF = re.compile(r"<\w+@([^<>]+)>")
"""A pod that a script has looked up, and its node."""


def is_placeholder(text: str) -> bool:
    return _PLACEHOLDER.fullmatch(text) is not None


@dataclass(slots=True)
class Example:
    """What the file says about its own cluster: addresses by node, and by the ids in each database's status."""

    nodes: dict[str, str] = field(default_factory=dict)
    ids: dict[tuple[Database, str], str] = field(default_factory=dict)
    members: list[str] = field(default_factory=list)
    pods: dict[str, str] = field(default_factory=dict)
    """Nodes of ovn-central's pods, by the pods' names."""

    @classmethod
    def of(cls, calls: Sequence[Call], text: str = "", name: str = "") -> Example:
        """``text``: the whole file ``name``, whose listings and statuses tell it, wherever they stand.

        Raises :class:`BadInput` for an address that is none.
        """
        found = cls()
        for number, line in enumerate(text.splitlines(), 1):
            pod, server = _POD.search(line), SERVER.search(line)
            shown = pod["address"] if pod else host_of(server[2]) if server else ""
            if shown and not is_ip(shown):
                raise BadInput(f"{name}:{number}: {shown} is no IP address", todo="put it right, or take the line out")
            if pod:
                found.pods[pod["pod"]] = pod["node"]
                found.nodes[pod["node"]] = pod["address"]
                found._member(pod["address"])
            elif server:
                database = next((one for one in Database if one.raft_port == int(server[3])), None)
                if database is not None:
                    found.ids[database, server[1]] = host_of(server[2])
        for call in calls:
            for address in split_list(call.listed):
                found._member(address)
        return found

    def filled(self, home: ClusterSpec) -> Example:
        """A copy with the names and ids that the nodes of ``home`` have where the file tells none."""
        named = dict(self.nodes)
        named |= {name: address for name, address in home.nodes if address not in self.nodes.values()}
        shown = {(one.database, one.begins[:4]): one.address for one in home.ids}
        members = list(dict.fromkeys([*self.members, *named.values()]))
        return Example(named, {**shown, **self.ids}, members, self.pods)

    def _member(self, address: str) -> None:
        if is_ip(address) and address not in self.members:
            self.members.append(address)


class Unbound(Exception):
    """A part of a command that can't be translated; the text says what was expected. ``fails``: why the command fails
    when it is typed there."""

    def __init__(self, expected: str, fails: str = "") -> None:
        super().__init__(expected)
        self.fails = fails


@dataclass(frozen=True, slots=True)
class Binding:
    """``own`` is the runbook's name for its node ("" for a placeholder), ``own_address`` that node's address there."""

    view: ClusterView
    node: Node
    own: str
    own_address: str
    example: Example
    listed: tuple[str, ...]
    """NODE_IPS of the cluster at hand."""
    lab: bool = False
    fits: bool = True
    """True if the runbook's names may be those of this cluster. Its lists are then taken as they are: no missing member
    is added."""
    newcomer: Node | None = None
    """The node that a replacement brings in; ``new`` is the runbook's name or placeholder for it."""
    new: str = ""

    def name(self, text: str) -> str:
        """The name of a node, which may be meant by its address."""
        if self.newcomer is not None and (text == self.new or NEW.fullmatch(text)):
            return self.newcomer.name
        if is_placeholder(text) or text in (self.own, self.node.name):
            return self.node.name
        address = self.example.nodes.get(text, text if is_ip(text) else None)
        node = self.view.node_at(self.address(address)) if address is not None else self.view.node(text)
        if node is None:
            known = ", ".join(sorted(n.name for n in self.view.nodes))
            raise Unbound(f"a node of the cluster ({known}) instead of {text}", f"there is no node {text}")
        return node.name

    def pod_node(self, text: str) -> str:
        """The node of an ovn-central pod."""
        if other := _OF.fullmatch(text):
            return self.name(other[1])
        if is_placeholder(text):
            return self.name(text)
        pod = next((pod for pod in self.view.pods_of("ovn-central") if pod.name == text), None)
        if pod is None or pod.node is None:
            if self.lab:  # the node that the file's own listing shows, else the procedure's
                return self.name(self.example.pods.get(text, self.node.name))
            raise Unbound(f"an ovn-central pod of the cluster, or <POD>, instead of {text}", f"there is no pod {text}")
        return pod.node

    def address(self, text: str) -> str:
        """One address."""
        host = host_of(text)
        if self.newcomer is not None and (NEW.fullmatch(text) or host == self.example.nodes.get(self.new)):
            return self.newcomer.address
        if is_placeholder(text) or (self.own_address and host == self.own_address):
            return self.node.address
        if self._literal and self.view.node_at(host) is not None:
            return host
        theirs, ours = self._others()
        if not self._literal and host in theirs and theirs.index(host) < len(ours):
            return ours[theirs.index(host)]
        raise Unbound(f"an address of the cluster instead of {text}")

    def addresses(self, value: str, joins: bool) -> tuple[str, ...]:
        """A list of addresses. If it has all other members of the example, it becomes the list of all members of the
        cluster."""
        items = split_list(value)
        if any(is_placeholder(item) for item in items):
            others = self._others()[1]
            if self.newcomer is not None:
                return (*(self.listed if len(items) > len(self.listed) else others), self.newcomer.address)
            return (*others, self.node.address) if joins else others
        if re.search(r"\s", value) and not allows_blanks(self.view.versions.kube_ovn):
            why = "a pod does not find its own address in a list with blanks, and ends again and again"
            raise Unbound("addresses with commas and no blanks between them", why)
        if not items or not all(is_ip(host_of(item)) for item in items):
            raise Unbound("addresses with commas between them")
        theirs, ours = self._others()
        everybody = not self._literal and set(theirs) <= set(items)
        bound = [self.address(item) for item in items if not (everybody and item in theirs[len(ours) :])]
        if everybody:
            last = max([bound.index(address) + 1 for address in bound if address in ours], default=0)
            bound[last:last] = [address for address in ours if address not in bound]
        if not bound:
            raise Unbound(f"a cluster in which somebody is left besides {self.node.name}")
        return tuple(bound)

    def server(self, database: Database, text: str) -> str:
        """The address of the server that ``kick`` names."""
        other = Database.SB if database is Database.NB else Database.NB
        if text.endswith((f":{other.raft_port}", f"#{other}>")):
            raise Unbound(f"an id from the status of {database}, not of {other}", f"{database} has no such server")
        if is_placeholder(text) or is_ip(host_of(text)):
            return self.address(text)
        digits = text.lower()[:4]
        if (database, digits) in self.example.ids:
            return self.address(self.example.ids[database, digits])
        for _, status in self.view.statuses(database):
            for entry in status.servers:
                if entry.sid4 == digits:
                    return host_of(entry.address)
        if (other, digits) in self.example.ids:
            raise Unbound(f"an id of {database}: {text} is one of {other}", f"{database} has no server {text}")
        raise Unbound(
            f"an id that the {database} status shows, or <ID>, instead of {text}", f"{database} has no server {text}"
        )

    @property
    def _literal(self) -> bool:
        """Whether the file is written for the cluster at hand."""
        return self.fits and self.own in ("", self.node.name) and self.own_address in ("", self.node.address)

    def _others(self) -> tuple[list[str], tuple[str, ...]]:
        """(the example's other members, the cluster's), in order."""
        moving = self.own_address, self.example.nodes.get(self.new)
        theirs = [address for address in self.example.members if address not in moving]
        return theirs, tuple(address for address in self.listed if address != self.node.address)
