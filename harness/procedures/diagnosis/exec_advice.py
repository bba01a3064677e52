"""Advice for a failed exec. The text of the error selects only the advice, and never decides a verdict."""

from __future__ import annotations

from collections.abc import Sequence

from harness.cluster import ClusterView, Node, Report
from harness.cluster.exec_errors import has_dial_failed, is_access_failure, is_forbidden, is_kubelet_stopped
from harness.cluster.unqueried import is_unqueried_voter
from harness.procedures.diagnosis import advice_commands
from harness.procedures.diagnosis.kubelet_advice import advise_kubelet_restart
from harness.util.phrases import join_names
from harness.util.quoting import word

ACCESS_ADVICE = (
    "check RBAC, admission policies and the kubelet. If exec works with kubectl, WebSocket is probably blocked: "
    "use a direct connection, or read the state with ovnswap collect. To test exec with kubectl, run"
)
"""The advice for a failure that does not point to a particular node."""


def advise_on_failed_exec(view: ClusterView, failed: Sequence[Report]) -> tuple[str, tuple[str, ...]]:
    """Return the suggested fix for the ``failed`` queries, and its commands, which concern the first node."""
    error = failed[0].error
    # A member whose Node was deleted is named by its address.
    node = view.node(failed[0].node) or Node(failed[0].node, failed[0].node, ready=False)
    if not _points_to_node(view, node, error):
        return ACCESS_ADVICE, (advice_commands.in_pod(view, node.name, "true"),)
    restart, commands = advise_kubelet_restart(view, node)
    if is_kubelet_stopped(error):
        return restart, commands
    todo = (
        "check the API server's connection to the kubelet (port 10250, or the tunnel of k3s, RKE2 or Konnectivity). "
        f"If the kubelet has stopped, {restart}"
    )
    if unheard := dict.fromkeys(report.node for report in failed if not is_unqueried_voter(view, report)):
        verb, pronoun, subject = ("is", "it", "it is") if len(unheard) == 1 else ("are", "them", "they are")
        start = f"check whether {join_names(unheard)} {verb} down. If so, start {pronoun}"
        if_lost = ""
        # No input can show that the nodes are lost, so only --gone leads out of that state.
        if not any(item.ready for item in view.nodes if item.name in unheard):
            options = " ".join(f"--gone {word(name)}" for name in unheard)
            if_lost = f"If {subject} permanently lost, search for another copy (ovnswap plan recover {options}). "
        todo = f"{start}, and check the status again in a minute. {if_lost}If {subject} running, {todo}"
    return todo, commands


def _points_to_node(view: ClusterView, node: Node, error: str) -> bool:
    """Return whether the cause is ``node`` or the route to it, instead of the operator's access to the cluster."""
    if is_access_failure(error) or is_forbidden(error):
        return False
    # RBAC and a proxy that blocks WebSocket affect every node alike.
    works_elsewhere = any(not report.query_failed and report.node != node.name for report in view.reports)
    return works_elsewhere or not node.ready or has_dial_failed(error) or is_kubelet_stopped(error)
