"""Start a recovered cluster whose nb and sb were rebuilt on different nodes.

One node has only the rebuilt nb file (the nb node), and another has only the rebuilt sb file (the sb node). Each must
get its missing database by joining the other node's Raft cluster. However, Kube-OVN's start script bootstraps a missing
database as a new, empty cluster if it runs on the first node of NODE_IPS and finds no nb leader. The plan uses this
order so that the two conditions never hold together:

1. List the sb node first in NODE_IPS.
2. Start the nb node. It is not first in NODE_IPS, so it tries to join sb instead of bootstrapping it.
3. Start the sb node once nb has a leader. Its start script finds that leader, so it joins nb.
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
