"""Servers that ovnswap could not query. Their state is unknown, which is different from being unresponsive."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from harness.cluster import ClusterView, Report
from harness.cluster.preflight import REFUSED, Check
from harness.cluster.unqueried import find_failed_queries, is_unqueried_voter
from harness.procedures.diagnosis.base import Files, condition
from harness.procedures.diagnosis.exec_advice import advise_on_failed_exec
from harness.procedures.diagnosis.servers import configured_servers

EXEC_FAILED = "exec-failed"


def unknown_state(view: ClusterView, lost_nodes: Collection[str] = ()) -> Check | None:
    """Return a finding if ``kubectl exec`` failed for a server and the leader of its database was not reached either.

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
    """Report each node where exec failed although the leader still receives messages from its servers.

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
    seen = f"the state of {databases} on {nodes} is unknown because exec failed"
    if all(is_unqueried_voter(view, report) for report in failed):
        seen += "; the other members still hear from these servers"
    todo, commands = advise_on_failed_exec(view, failed)
    evidence = tuple(f"{report.database} server on {report.node}: {report.error}" for report in failed)
    return Check(EXEC_FAILED, REFUSED, seen, failed[0].error, todo, commands, evidence)
