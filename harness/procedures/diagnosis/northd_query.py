"""Query the ovn-northd instances, because a view does not show whether one of them is active."""

from collections.abc import Mapping
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView
from harness.cluster.northd import ACTIVE_STATUS, STATUS_PREFIX
from harness.cluster.northd_report import NorthdReport
from harness.executor import Executor
from harness.procedures.steps.kubectl_ko import leader_label

RECHECK_SECONDS, POLL_SECONDS = 30.0, 5.0
"""After an election of sb, no instance is active until one has reconnected, with a back-off of up to 8 s."""

_PAUSED_STATUS = "Status: paused"


def parse_responses(responses: Mapping[str, str]) -> NorthdReport:
    """Return the report for the status or error of each queried node."""
    return NorthdReport(
        responses,
        active_node=next((node for node, text in responses.items() if ACTIVE_STATUS in text), None),
        paused_nodes=tuple(node for node, text in responses.items() if _PAUSED_STATUS in text),
        unknown_nodes=tuple(node for node, text in responses.items() if STATUS_PREFIX not in text),
    )


def add_northd_report(executor: Executor, view: ClusterView) -> ClusterView:
    """Return ``view`` with the result of a single query. Without both leaders, no instance can work or is queried."""
    pods = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.node]
    if not pods or any(view.leader(database) is None for database in DATABASES):
        return view
    # The pod with the leader label is usually the only one to query.
    pods.sort(key=lambda pod: (pod.labels.get(leader_label("northd")) != "true", pod.node))
    # Another exec on these nodes would wait for its timeout.
    unreachable = {report.node: report.error for report in view.reports if report.has_exec_failed}
    responses: dict[str, str] = {}
    for node in dict.fromkeys(str(pod.node) for pod in pods):
        responses[node] = unreachable[node] if node in unreachable else executor.control_northd(node, "status").text
        if ACTIVE_STATUS in responses[node]:
            break
    return replace(view, northd=parse_responses(responses))


def await_northd_report(executor: Executor, view: ClusterView, *, retries_failures: bool = False) -> ClusterView:
    """Return ``view`` with the result of a query that is repeated while an instance may be about to take the lock.

    A failed query is only repeated with ``retries_failures``, because each attempt can take until its timeout.
    """
    deadline = executor.now() + RECHECK_SECONDS
    while True:
        queried = add_northd_report(executor, view)
        report = queried.northd
        if report is None or report.active_node is not None or report.proves_outage:
            return queried
        if report.unknown_nodes and not retries_failures:
            return queried
        if executor.now() >= deadline:
            return replace(view, northd=replace(report, has_waited=True))
        executor.sleep(POLL_SECONDS)
