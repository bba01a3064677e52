"""A cluster from a pod listing and statuses, each given by itself, and the nodes of a node listing."""

from __future__ import annotations

from collections.abc import Sequence

from harness.addons.pasted.facts import gather
from harness.addons.pasted.kubectl_tables import NODES, NodeRow
from harness.addons.pasted.listings import chosen, rows_of
from harness.addons.pasted.reader import KnownCluster, Text, read_cluster
from harness.errors import BadInput


def view_from_text(
    pods: str,
    statuses: Sequence[str],
    *,
    namespace: str = "kube-system",
    node_ips: Sequence[str] | None = None,
    nodes: str | None = None,
) -> KnownCluster:
    """The cluster of ``kubectl get pod -o wide`` lines and of one or more ``cluster/status`` texts.

    ``node_ips`` is NODE_IPS in its order, if it is known; ``nodes`` what ``kubectl get node -o wide --show-labels``
    printed. Raises :class:`harness.errors.BadInput` naming the text ("the pod listing", "status text 1") and its line.
    """
    texts = [Text("the pod listing", pods)]
    texts += [Text(f"status text {position}", text) for position, text in enumerate(statuses, 1)]
    texts += [Text("the node listing", nodes)] if nodes is not None else []
    return read_cluster(texts, namespace=namespace, node_ips=node_ips, strict=True)


def listed_nodes(text: str) -> tuple[NodeRow, ...]:
    """The nodes that ``kubectl get node -o wide`` printed, in its order; headers, prompts and other lines are passed
    over.

    Raises :class:`BadInput` for a node's line that can't be read or has no address, and where there is none.
    """
    todo = f"paste what this prints: {NODES}"
    rows = rows_of(chosen(gather([Text("the node listing", text)]).nodes, "node listing", todo))
    if not rows:
        raise BadInput("the node listing has no node", todo=todo)
    without = next((row for row in rows if not row.node.address), None)
    if without is not None:
        raise without.source.refused(f"{without.node.name} has no INTERNAL-IP", todo=todo)
    return rows
