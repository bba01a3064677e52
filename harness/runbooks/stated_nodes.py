"""Give the cluster that was inferred from a file the size and the new nodes that the user has stated.

The file supplies only names. Each new node is a spare node that the procedure may add.
"""

import re
from collections.abc import Sequence
from dataclasses import replace

from harness.cluster.addresses import is_ip
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.util.phrases import count_noun
lazy from harness.runbooks.infer_cluster import InferredCluster, MentionedNodes, next_free_address

type _Node = tuple[str, str]
"""A node's name and address."""
_SETS_LITERAL_LIST = re.compile(r"""\bset env .*_IPS=["']?\d""")
"""A command whose addresses are the members after the change, so that an old node is none of them."""
_CHANGES_MEMBERS = re.compile(r"\bkick\b|\blabel\b|_IPS=")

NODE_NAME_PATTERN = r"[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?"
MAX_NEW_NODES = 8


class SizeMismatch(BadInput):
    """An error for a file that needs more members than the user has stated. No other way to run it may hide this."""


def apply_stated_size(
    inferred: InferredCluster, members: int, text: str, name: str, *, reserved: Sequence[str] = ()
) -> ClusterSpec:
    """Return the cluster of ``inferred`` with ``members`` members. ``text`` is the content of the file ``name``.

    Raise :class:`SizeMismatch` if the file has the addresses of more members. An invented member gets none of the
    addresses in ``reserved``.
    """
    spec = inferred.spec
    if not spec.nodes:
        return replace(spec, members=members)
    current, others = list(spec.nodes[: spec.members]), list(spec.nodes[spec.members :])
    joining = [others.pop(0)] if others and inferred.verb in (PlanVerb.ADD, PlanVerb.REPLACE) else []
    default = ClusterSpec(members=members, spares=1)
    has_addresses = bool(spec.ids) or any(is_mentioned(text, address) for _, address in spec.nodes)
    named = [node for node, _ in spec.nodes if not is_ip(node) and is_mentioned(text, node)]
    *default_members, default_spare = default.node_names()
    new_nodes = [node for node, _ in joining]
    has_default_names = all(node == default_spare if node in new_nodes else node in default_members for node in named)
    if has_default_names and not has_addresses:
        return replace(spec, members=members, spares=1, nodes=())
    # The inference fills the cluster with members that the file does not mention. Drop those first.
    guessed = [
        node for node in current if node[0] != inferred.node and not any(is_mentioned(text, word) for word in node)
    ]
    while len(current) > members and guessed:
        current.remove(guessed.pop())
    if not _SETS_LITERAL_LIST.search(text):
        current = _merge_names_with_addresses(current, members, text)
    if len(current) > members and has_addresses:
        raise SizeMismatch(
            f"{name} is written for {count_noun(len(current), 'member')}, but the stated size is {members}",
            why=f"it names {', '.join(node for node, _ in current)}",
            todo=f"state {len(current)} members for this file, state the addresses of its new nodes, or correct it",
        )
    while len(current) > members:
        others.insert(0, next(node for node in reversed(current) if node[0] != inferred.node))
        current.remove(others[0])
    while len(current) < members:
        # A named node is not a member only because the guessed size left no room for it.
        taken = [*(address for _, address in (*current, *joining, *others)), *reserved]
        current.append(others.pop(0) if others and not has_addresses else _create_node(taken))
    nodes = (*current, *joining, *others)
    return replace(spec, members=members, spares=len(nodes) - members, nodes=nodes)


def is_mentioned(text: str, word: str) -> bool:
    return re.search(rf"(?<![\w.-]){re.escape(word)}(?![\w-]|\.\d)", text) is not None


def _name_from_address(address: str) -> str:
    """Return the name of a node that the file does not name."""
    return address.replace(":", "-").strip("-")


def _create_node(taken: Sequence[str]) -> _Node:
    address = next_free_address(taken)
    return _name_from_address(address), address


def _merge_names_with_addresses(nodes: list[_Node], members: int, text: str) -> list[_Node]:
    """Give a name without an address in ``text`` one of its unnamed addresses, while ``nodes`` exceeds ``members``.

    A script may list every member's address and look up that of the node in its arguments. Both are one member.
    """
    nodes = list(nodes)
    names = [node for node in nodes if not is_mentioned(text, node[1])]
    addresses = [node for node in nodes if is_mentioned(text, node[1]) and node[0] == _name_from_address(node[1])]
    if len(nodes) - min(len(names), len(addresses)) > members:
        return nodes
    while len(nodes) > members:
        named, unnamed = names.pop(), addresses.pop()
        nodes.remove(named)
        nodes[nodes.index(unnamed)] = named[0], unnamed[1]
    return nodes


def pair_names_with_addresses(inferred: InferredCluster, text: str) -> InferredCluster:
    """Pair the members' names with the addresses in ``text`` in their order, if it has equally many of each.

    A maintenance script often drains a node by name, and logs in to it by address. If a procedure changes the members,
    the order shows nothing, because it names its target apart from the others.
    """
    spec, mentioned = inferred.spec, MentionedNodes.from_text(text)
    names = [name for name, _ in spec.nodes if not is_ip(name) and is_mentioned(text, name)]
    addresses = {*mentioned.unlisted_addresses, *(address for listed in mentioned.address_lists for address in listed)}
    if _CHANGES_MEMBERS.search(text) or mentioned.nodes or not len(names) == len(addresses) == spec.members:
        return inferred
    nodes = zip(sorted(names, key=text.index), sorted(addresses, key=text.index), strict=True)
    return replace(inferred, spec=replace(spec, spares=0, nodes=tuple(nodes)))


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
            current.append((_name_from_address(address) if node in addresses else node, address))
        elif node not in addresses and not is_ip(node):
            others.append((node, address))
    if spec.nodes:
        spec = replace(spec, members=len(current), spares=len(others), nodes=(*current, *others))
    # No other node joins, so the size is applied as for a removal.
    remaining = replace(inferred, verb=PlanVerb.REMOVE, spec=spec)
    sized = apply_stated_size(remaining, members, text, name, reserved=[*filter(None, addresses.values())])
    return add_new_nodes(sized, addresses)
