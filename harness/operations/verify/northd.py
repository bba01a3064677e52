"""Check that an ovn-northd is active. Without one, no change in nb reaches sb, so new pods get no network."""

from __future__ import annotations

from typing import TYPE_CHECKING

from harness.cluster import CENTRAL, DATABASES, ClusterView
from harness.cluster.northd_lock import ACTIVE_STATUS, STATUS_PREFIX
from harness.cluster.preflight import OK, REFUSED, Check
from harness.executor import Reply
from harness.operations.verify.not_checked import mark_failed_queries, report_not_checked
from harness.procedures.diagnosis import advice_commands
from harness.util.phrases import join_names
from harness.util.quoting import clean

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor

NORTHD = "NORTHD"

RECHECK_SECONDS, POLL_SECONDS = 30.0, 5.0
"""After an election of sb, no instance is active until one has reconnected, with a back-off of up to 8 s."""

_PAUSED = "Status: paused"


def verify_northd(view: ClusterView, executor: KubernetesExecutor) -> Check:
    """Query every instance until one is active, for at most :data:`RECHECK_SECONDS`."""
    nodes = sorted({pod.node for pod in view.pods_of(CENTRAL) if pod.active and pod.node})
    if not nodes or any(view.leader(database) is None for database in DATABASES):
        return report_not_checked(NORTHD, "ovn-northd", "it cannot be active while a database has no leader")
    deadline = executor.now() + RECHECK_SECONDS
    while True:
        replies = {}
        for node in nodes:
            replies[node] = executor.control_northd(node, "status")
            if ACTIVE_STATUS in replies[node].text:
                return Check(NORTHD, OK, f"ovn-northd is active on {node}")
        if executor.now() >= deadline:
            return _report_inactive(view, replies)
        executor.sleep(POLL_SECONDS)


def _report_inactive(view: ClusterView, replies: dict[str, Reply]) -> Check:
    # The active instance does not respond while it recomputes a large sb.
    if unknown := [node for node, reply in replies.items() if STATUS_PREFIX not in reply.text]:
        error = clean(replies[unknown[0]].text[:200]) or "no response"
        why = f"no other instance is active, and the query failed on {join_names(unknown)}: {error}"
        todo = "rerun this command, because the instance may be busy; ovnswap verify --canary shows whether it works"
        check = report_not_checked(NORTHD, "ovn-northd", why, todo)
        return mark_failed_queries(check, [replies[node].text for node in unknown])
    why = "no change in nb reaches sb, so new pods get no network"
    if paused := [node for node, reply in replies.items() if _PAUSED in reply.text]:
        commands = tuple(advice_commands.in_pod(view, node, "ovn-appctl -t ovn-northd resume") for node in paused)
        seen = f"no ovn-northd is active, and it is paused on {join_names(paused)}"
        return Check(NORTHD, REFUSED, seen, why, "resume it", commands)
    commands = tuple(advice_commands.in_pod(view, node, "tail /var/log/ovn/ovn-northd.log") for node in replies)
    todo = "check in the logs why no instance reaches the leader of sb (ovnswap explain no-northd)"
    return Check(NORTHD, REFUSED, "no ovn-northd is active: all instances are on standby", why, todo, commands)
