"""Start a recovered cluster whose nb and sb were rebuilt on different nodes.

If Kube-OVN's start script finds no nb leader, the first node in NODE_IPS creates each database that it has no file for.
Both source nodes lack one database, so the order matters. The node with sb is listed first, but the node with nb starts
first. The node with nb therefore joins sb instead of creating it, and the node with sb finds an nb leader.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from harness.cluster import CENTRAL, ClusterView, Database, Node
from harness.procedures import steps
from harness.procedures.steps import Step


def order_members(nb_source: Node, sb_source: Node, others: Iterable[Node]) -> list[Node]:
    """Return the members in the order of NODE_IPS: the node with sb, the node with nb, and then the remaining nodes."""
    return [sb_source, nb_source, *(node for node in others if node not in (nb_source, sb_source))]


def build_start_steps(view: ClusterView, members: Sequence[Node]) -> list[Step]:
    """Return the steps that start ``members``, which :func:`order_members` has sorted, while none of them runs."""
    start: list[Step] = [steps.Label(members[1].name, *view.label), steps.Scale(CENTRAL, 1)]
    start += build_sb_start_steps(view, members)
    for replicas, node in enumerate(members[2:], start=3):
        start += [steps.Label(node.name, *view.label), steps.Scale(CENTRAL, replicas)]
        start.append(steps.AwaitVoter(node.name, node.address))
    return start


def build_sb_start_steps(view: ClusterView, members: Sequence[Node]) -> list[Step]:
    """Return the steps that start the node with sb as soon as nb has a leader, and wait until both nodes are voters."""
    sb_source, nb_source = members[:2]
    return [
        steps.AwaitLeader(Database.NB, nb_source.name, nb_source.address),
        steps.Label(sb_source.name, *view.label),
        steps.Scale(CENTRAL, 2),
        *(steps.AwaitVoter(node.name, node.address) for node in (sb_source, nb_source)),
    ]


def describe_start_order(nb_source: Node, sb_source: Node) -> str:
    """Return a note for operators who run the plan manually or step by step."""
    return (
        f"start {sb_source.name} as soon as nb has a leader. Until then, the pod on {nb_source.name} lacks sb and "
        f"restarts repeatedly. If {sb_source.name} starts while nb is down, it creates a second, empty nb"
    )
