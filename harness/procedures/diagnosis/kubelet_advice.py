"""Advice for a member whose kubelet does not work."""

from __future__ import annotations

from harness.cluster import DATABASES, ClusterView, Fact, Node
from harness.cluster.unqueried import find_unqueried_voters
from harness.procedures.steps.command_lines import on_node


def find_voter_without_kubelet(view: ClusterView, hosts: tuple[str, ...]) -> Node | None:
    """Return a NotReady node whose servers still vote. If ``hosts`` is not empty, the node must be one of them."""
    voters = {host for database in DATABASES for host in find_unqueried_voters(view, database)}
    if hosts:
        voters.intersection_update(hosts)
    return next((node for node in view.nodes if node.address in voters and not node.ready), None)


def advise_kubelet_restart(view: ClusterView, node: Node) -> tuple[str, tuple[str, ...]]:
    """Return the suggested fix and its commands. A reboot is not suggested, because it would stop a voting member."""
    todo = f"restart the kubelet on {node.name}; if the node does not become Ready, read journalctl -u kubelet there"
    if reason := _find_reason_to_stop_servers(view, node):
        todo = (
            f"make sure that all other members are running, because the kubelet will stop the servers on {node.name} "
            f"({reason}); then {todo}"
        )
    return todo, (on_node(node.name, node.address, "systemctl restart kubelet"),)


def _find_reason_to_stop_servers(view: ClusterView, node: Node) -> str:
    """Return why a starting kubelet would not keep the running ovn-central container, or ""."""
    pod = view.central_pod(node.name)
    if pod is None or pod.terminating or pod.phase != "Running":
        return "no running pod is listed for them"
    if view.knows(Fact.LABELLED) and node not in view.labelled():
        return f"the node lacks the label {view.label[0]}"
    return ""
