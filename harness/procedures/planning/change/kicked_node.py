"""Prepare the return of a node that an incomplete change has kicked, but whose pod still exists.

That pod keeps restarting with files that record the kick. The node can join again only after the pod is gone and the
files are cleared.
"""

from __future__ import annotations

from harness.cluster import ClusterView, Fact, Node, health
from harness.cluster.addresses import split_list
from harness.procedures import steps
from harness.procedures.steps import Step


def build_release_steps(view: ClusterView, node: Node | None) -> list[Step]:
    """Return the steps that take the pod off ``node`` if it is such a node, or else no steps."""
    if node is None or not node.ready or not (view.knows(Fact.NODE_IPS) and view.knows(Fact.LABELLED)):
        return []
    pod = view.central_pod(node.name)
    if pod is None or not pod.active or node.address not in split_list(pod.env.get("NODE_IPS", "")):
        return []
    # If NODE_IPS still lists the node, another client has kicked it, and would kick it again.
    members = health.all_member_hosts(view)
    if node.address in view.node_ips or not members or node.address in members:
        return []
    # With the label, Kubernetes would start another pod there before the files are cleared.
    unlabel = [steps.Unlabel(node.name, view.label[0])] if node in view.labelled() else []
    return [*unlabel, steps.DeletePod(node.name, node.address)]
