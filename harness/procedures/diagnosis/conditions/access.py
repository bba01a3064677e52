"""Servers that ovnswap could not query, and the advice for a failed exec or a kubelet that does not work.

The state of such a server is unknown, which is different from being unresponsive. The text of the error selects only
the advice, and never decides a verdict.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from harness.cluster import DATABASES, ClusterView, Fact, Node, Report
from harness.cluster.failed_queries import (
    find_failed_queries,
    find_unqueried_voters,
    has_dial_failed,
    is_access_failure,
    is_forbidden,
    is_kubelet_stopped,
    is_unqueried_voter,
)
from harness.cluster.preflight import REFUSED, Check
from harness.procedures.diagnosis import advice_commands
from harness.procedures.diagnosis.base import Files, condition
from harness.procedures.diagnosis.servers import configured_servers
from harness.procedures.steps.command_lines import on_node
from harness.util.phrases import join_names
from harness.util.quoting import word

EXEC_FAILED = "exec-failed"

ACCESS_ADVICE = (
    "check RBAC, admission policies and the kubelet. If exec works with kubectl, WebSocket is probably blocked: "
    "use a direct connection, or read the state with ovnswap collect. To test exec with kubectl, run"
)
"""The advice for a failure that does not point to a particular node."""

SOCKET_ADVICE = (
    "after a timeout, check the status again in a minute, because the server may be busy. Otherwise, check that the "
    "container's user can open the control socket in /var/run/ovn. To repeat the query, run"
)
"""The advice for a query that failed inside the container."""


def unknown_state(view: ClusterView, lost_nodes: Collection[str] = ()) -> Check | None:
    """Return a finding if the query of a server failed and the leader of its database was not reached either.

    The servers that could not be queried may then have quorum, so no other diagnosis and no plan is valid. Return None
    otherwise. Failures on ``lost_nodes`` are ignored. These are the names or addresses of nodes that the operator has
    declared permanently lost.
    """
    failed = find_failed_queries(view, lost_nodes)
    if all(
        view.leader(report.database) is not None and not view.leader_is_derived(report.database) for report in failed
    ):
        return None
    return replace(_exec_failure_finding(view, failed), forbids_all=True)


@condition(EXEC_FAILED, suppressed_ids=("ALIVE", "PODS"))
def detect_exec_failure(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each node where a query failed although the leader still receives messages from its servers.

    If the leader receives no messages either, the member is down, and other conditions report it. :func:`unknown_state`
    covers the case without a leader, and the condition ``node-silent`` covers a NotReady node.
    """
    failed = [report for report in find_failed_queries(view) if is_heard_by_leader(view, report)]
    for node in view.nodes if failed else ():
        if node.ready and (here := [report for report in failed if report.node == node.name]):
            yield replace(_exec_failure_finding(view, here), hosts=(node.address,))


def is_heard_by_leader(view: ClusterView, report: Report) -> bool:
    """Return whether the leader still receives messages from the server of ``report``."""
    if (leader := view.leader(report.database)) is None:
        return False
    return any(
        server.connected if server.last_contact_ms is None else server.last_contact_ms < leader[1].election_timer
        for server in configured_servers(view, report.database)
        if server.name == report.node
    )


def _exec_failure_finding(view: ClusterView, failed: Sequence[Report]) -> Check:
    nodes = ", ".join(dict.fromkeys(report.node for report in failed))
    databases = " and ".join(dict.fromkeys(report.database.value for report in failed))
    cause = "exec failed" if all(report.has_exec_failed for report in failed) else "the status query failed"
    seen = f"the state of {databases} on {nodes} is unknown because {cause}"
    if all(is_unqueried_voter(view, report) for report in failed):
        seen += "; the other members still hear from these servers"
    todo, commands = advise_on_failed_exec(view, failed)
    evidence = tuple(f"{report.database} server on {report.node}: {report.error}" for report in failed)
    return Check(EXEC_FAILED, REFUSED, seen, failed[0].error, todo, commands, evidence)


def advise_on_failed_exec(view: ClusterView, failed: Sequence[Report]) -> tuple[str, tuple[str, ...]]:
    """Return the suggested fix for the ``failed`` queries, and its commands, which concern the first node."""
    error = failed[0].error
    if failed[0].query_failed and failed[0].has_command_run:
        return SOCKET_ADVICE, (advice_commands.query_status(view, failed[0].database, failed[0].node),)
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
    works_elsewhere = any(not report.has_exec_failed and report.node != node.name for report in view.reports)
    return works_elsewhere or not node.ready or has_dial_failed(error) or is_kubelet_stopped(error)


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
