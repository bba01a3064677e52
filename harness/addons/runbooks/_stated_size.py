"""Give the cluster that was inferred from a file the size that the user has stated. The file supplies only names."""

from __future__ import annotations

import re
from dataclasses import replace

from harness.addons.runbooks.infer_cluster import InferredCluster, next_free_address
from harness.cluster.addresses import is_ip
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.util.phrases import count_noun

_Node = tuple[str, str]
"""A node's name and address."""


class SizeMismatch(BadInput):
    """An error for a file that needs more members than the user has stated. No other way to run it may hide this."""


def apply_stated_size(inferred: InferredCluster, members: int, text: str, name: str) -> ClusterSpec:
    """Return the cluster of ``inferred`` with ``members`` members. ``text`` is the content of the file ``name``.

    Raise :class:`SizeMismatch` if the file has the addresses of more members.
    """
    spec = inferred.spec
    if not spec.nodes:
        return replace(spec, members=members)
    current, others = list(spec.nodes[: spec.members]), list(spec.nodes[spec.members :])
    joining = [others.pop(0)] if others and inferred.verb in (PlanVerb.ADD, PlanVerb.REPLACE) else []
    default = ClusterSpec(members=members, spares=1)
    has_addresses = bool(spec.ids) or any(_mentions(text, address) for _, address in spec.nodes)
    named = [node for node, _ in spec.nodes if not is_ip(node) and _mentions(text, node)]
    *default_members, default_spare = default.node_names()
    new_nodes = [node for node, _ in joining]
    has_default_names = all(node == default_spare if node in new_nodes else node in default_members for node in named)
    if has_default_names and not has_addresses:
        return replace(spec, members=members, spares=1, nodes=())
    # The inference fills the cluster with members that the file does not mention. Drop those first.
    guessed = [node for node in current if node[0] != inferred.node and not any(_mentions(text, word) for word in node)]
    while len(current) > members and guessed:
        current.remove(guessed.pop())
    if len(current) > members and has_addresses:
        raise SizeMismatch(
            f"{name} is written for {count_noun(len(current), 'member')}, but the stated size is {members}",
            why=f"it names {', '.join(node for node, _ in current)}",
            todo=f"state {len(current)} members for this file, or correct it",
        )
    while len(current) > members:
        others.insert(0, next(node for node in reversed(current) if node[0] != inferred.node))
        current.remove(others[0])
    while len(current) < members:
        # A named node is not a member only because the guessed size left no room for it.
        current.append(others.pop(0) if others and not has_addresses else _create_node([*current, *joining, *others]))
    nodes = (*current, *joining, *others)
    return replace(spec, members=members, spares=len(nodes) - members, nodes=nodes)


def _mentions(text: str, word: str) -> bool:
    return re.search(rf"(?<![\w.-]){re.escape(word)}(?![\w-]|\.\d)", text) is not None


def _create_node(existing: list[_Node]) -> _Node:
    address = next_free_address([address for _, address in existing])
    return address.replace(":", "-").strip("-"), address
