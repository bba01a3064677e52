"""Add the new nodes that the user has stated to a lab. Each is a spare node that the procedure may add."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace

from harness.cluster.addresses import is_ip
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.runbooks.infer_cluster import InferredCluster, MentionedNodes, next_free_address
from harness.runbooks.stated_size import apply_stated_size, is_mentioned, name_from_address

NODE_NAME_PATTERN = r"[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?"
MAX_NEW_NODES = 8


def parse_new_nodes(values: Sequence[str]) -> dict[str, str]:
    """Return the address of each ``NAME`` or ``NAME=ADDRESS`` in ``values`` by name. An unstated address is ""."""
    if len(values) > MAX_NEW_NODES:
        raise BadInput(f"{len(values)} new nodes are stated", todo=f"state at most {MAX_NEW_NODES}")
    nodes: dict[str, str] = {}
    for value in values:
        name, equals, address = value.partition("=")
        if not re.fullmatch(NODE_NAME_PATTERN, name) or (equals and not is_ip(address)):
            raise BadInput(f"invalid new node {value!r:.80}", todo="use NAME or NAME=ADDRESS, such as cp4=10.0.0.14")
        if name in nodes or (address and address in nodes.values()):
            raise BadInput(f"new node {value} repeats a name or an address", todo="state each node once")
        nodes[name] = address
    return nodes


def add_new_nodes(spec: ClusterSpec, new_nodes: dict[str, str]) -> ClusterSpec:
    """Return ``spec`` with ``new_nodes`` as its first spare nodes. Raise :class:`BadInput` if one is a member."""
    if not new_nodes:
        return spec
    nodes = dict(zip(spec.node_names(), spec.addresses(), strict=True))
    members = dict([*nodes.items()][: spec.members])
    spares: dict[str, str] = {}
    for name, address in new_nodes.items():
        if name in members or address in members.values():
            todo = "remove it from the new nodes, or collect the cluster file before the node joins"
            raise BadInput(f"new node {name} is already a member of the stated cluster", todo=todo)
        taken = [*nodes.values(), *spares.values(), *filter(None, new_nodes.values())]
        known = nodes.get(name) if nodes.get(name) not in new_nodes.values() else ""
        spares[name] = address or known or next_free_address(taken)
    others = {name: at for name, at in nodes.items() if name not in spares and at not in spares.values()}
    ordered = tuple((members | spares | others).items())
    return replace(spec, nodes=ordered, spares=len(ordered) - spec.members)


def apply_stated_nodes(
    inferred: InferredCluster, members: int, new_nodes: dict[str, str], text: str, name: str
) -> ClusterSpec:
    """Return the cluster of ``inferred`` with ``members`` members and ``new_nodes``. ``text`` is the file ``name``.

    The inference allows only one new node, so it may have taken the others for members.
    """
    spec, written = inferred.spec, MentionedNodes.from_text(text).nodes
    addresses = {node: address or written.get(node, "") for node, address in new_nodes.items()}
    for node, address in spec.nodes[spec.members :]:
        if node in addresses and address not in addresses.values() and is_mentioned(text, address):
            addresses[node] = addresses[node] or address
    current, others = list[tuple[str, str]](), list[tuple[str, str]]()
    for index, (node, address) in enumerate(spec.nodes):
        if address in addresses.values():
            continue
        if index < spec.members:
            current.append((name_from_address(address) if node in addresses else node, address))
        elif node not in addresses and not is_ip(node):
            others.append((node, address))
    if spec.nodes:
        spec = replace(spec, members=len(current), spares=len(others), nodes=(*current, *others))
    # No other node joins, so the size is applied as for a removal.
    remaining = replace(inferred, verb=PlanVerb.REMOVE, spec=spec)
    sized = apply_stated_size(remaining, members, text, name, reserved=[*filter(None, addresses.values())])
    return add_new_nodes(sized, addresses)
