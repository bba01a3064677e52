"""Advice for a member whose kubelet does not work."""

from __future__ import annotations

from harness.cluster import ClusterView, Fact, Node
from harness.procedures.steps.command_lines import on_node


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
