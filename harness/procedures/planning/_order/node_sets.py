"""Sets of nodes as bitmasks. The search hashes and compares thousands of states, for which integers are fastest.

A node is an index. ``a & b`` is the intersection of two sets, ``a | b`` is their union, and ``a ^ b`` has the nodes
that are in only one of them.
"""

from __future__ import annotations

from collections.abc import Iterable

NodeSet = int

NO_NODES: NodeSet = 0
EVERY_NODE: NodeSet = -1


def only(node: int) -> NodeSet:
    return 1 << node


def to_set(nodes: Iterable[int]) -> NodeSet:
    result = NO_NODES
    for node in nodes:
        result |= 1 << node
    return result


def contains(nodes: NodeSet, node: int) -> bool:
    return ((nodes >> node) & 1) == 1


def without(nodes: NodeSet, removed: NodeSet) -> NodeSet:
    return nodes & ~removed


def is_subset(nodes: NodeSet, superset: NodeSet) -> bool:
    return (nodes & ~superset) == NO_NODES


def size(nodes: NodeSet) -> int:
    return nodes.bit_count()
