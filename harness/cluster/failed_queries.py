"""Classify failed queries, and find the members that ovnswap cannot query but that still take part in Raft.

Every query passes through the node's kubelet, whereas the servers do not need the kubelet once they have started.

Kubernetes, the runtimes and the tools of OVS report their errors only as text, and each distribution has its own
errors. Every failure therefore leaves a server's state unknown, unless :func:`is_server_stopped` recognizes it. Raft
shows whether such a server is alive, and the other predicates for these errors must not decide that.
"""

import re
from collections.abc import Collection

from harness.cluster.addresses import host_of
from harness.cluster.problems import NO_LEADER, HealthProblem, Symptom
from harness.cluster.raft_status import has_no_cluster
from harness.cluster.view import CENTRAL, DATABASES, ClusterView, Database, Fact, MemberStatus, Report, ServerEntry

_NO_POD = "the node is NotReady or deleted, and has no running pod in which to query its servers"

_NO_LISTENER_PATTERN = 'connect to "[^"]*" .(Connection refused|No such file)'
"""Matches the error of ovn-appctl or ovsdb-client if no process listens on a server's Unix socket.

The kernel refuses the connection if the server was killed, and a server that exits normally removes its socket. A busy
or frozen server causes neither error.
"""

SERVER_STOPPED_PATTERN = (
    f"container not found|container.*not running|CONTAINER_EXITED|no running task|{_NO_LISTENER_PATTERN}"
)
"""The common errors of :func:`is_server_stopped`, as a pattern for ``grep -Ei``.

``stop_pattern`` in ``export/functions/queries.sh`` prints the same pattern.
"""

_NO_LISTENER = re.compile(_NO_LISTENER_PATTERN)
_CONTAINER_STOPPED = re.compile(
    r'container not found|container\b.*\bnot running|pod does not exist|pods? "[^"]*" not found'
    r"|cannot exec into a container in a completed pod"
    r"|container is in CONTAINER_EXITED|no running task found"  # containerd
    r"|cannot exec (?:in a (?:stopped|deleted)|a container that has (?:run and )?stopped)",  # containerd and runc
    re.IGNORECASE,
)
_ACCESS_FAILED = re.compile(
    r"(?:error: )?(?:error from server \((?:Forbidden|Unauthorized)\)|you must be logged in"
    r"|unable to connect to the server|the connection to the server)",
    re.IGNORECASE,
)
_FORBIDDEN = re.compile(r"\bforbidden\b|denied (?:the )?request", re.IGNORECASE)
_KUBELET_REFUSED = re.compile(r":10250: connect: connection refused")
_DIAL_FAILED = re.compile(r"\bdial tcp|\bdialing\b|no route to host|No agent available", re.IGNORECASE)
_TOOL_ERROR = re.compile(r"\S*appctl: |.*\bAlarm clock\b|command terminated with exit code (?!12[67]\b)")
"""Matches an error of a command that ran in the container. The exit codes 126 and 127 mean that it could not start."""


def find_unqueried_voters(view: ClusterView, database: Database) -> frozenset[str]:
    """Return the hosts whose server no query has reached, although a peer receives its messages.

    Such a member must not be reported as down. It does not count as healthy either, because its storage is unknown.
    """
    statuses = [status for _, status in view.statuses(database)]
    responding = {host_of(status.address) for status in statuses}
    hosts = set()
    for status in statuses:
        for entry in status.servers:
            host = host_of(entry.address)
            if host not in responding and _is_in_contact(status, entry) and _is_out_of_reach(view, database, host):
                hosts.add(host)
    return frozenset(hosts)


def is_unqueried_voter(view: ClusterView, report: Report) -> bool:
    """Return whether the server of ``report`` is one of :func:`find_unqueried_voters`."""
    return report.node in map(view.name_at, find_unqueried_voters(view, report.database))


def find_unqueried_leader(view: ClusterView, database: Database) -> str:
    """Return the host of an unqueried voter that a follower reports as its leader, or ""."""
    voters = find_unqueried_voters(view, database)
    for _, status in view.statuses(database):
        for entry in status.servers:
            if entry.nickname == status.leader and host_of(entry.address) in voters:
                return host_of(entry.address)
    return ""


def describe_missing_leader(view: ClusterView, database: Database) -> HealthProblem:
    """Return the problem of a view without the status of a leader. The database may still have one."""
    if host := find_unqueried_leader(view, database):
        node = view.name_at(host)
        text = f"the {database} leader on {node} cannot be queried; check the kubelet there"
        return HealthProblem(text, Symptom.on("leader not queried", node))
    return HealthProblem(f"{database} has no leader", NO_LEADER, database)


def find_failed_queries(view: ClusterView, lost_nodes: Collection[str] = ()) -> list[Report]:
    """Return the failed queries of the servers that may be running.

    A failure on a NotReady node is expected, and is omitted if a peer's node is Ready. Without such a peer, stopped
    kubelets cannot be distinguished from a power failure. A server that still votes is included even on ``lost_nodes``,
    because a recovery without it would create a second cluster.
    """
    failed = []
    pod_nodes = {pod.node for pod in view.pods_of(CENTRAL)}
    has_ready_peer = any(node.ready for node in view.nodes if node.name in pod_nodes)
    for database in DATABASES:
        voters = sorted(map(view.name_at, find_unqueried_voters(view, database)))
        for name in voters:
            failed.append(view.report(database, name) or Report(name, database, None, _NO_POD, query_failed=True))
        for report in view.reports:
            node = view.node(report.node)
            if report.database is not database or not report.query_failed or node is None or node.name in voters:
                continue
            may_be_running = node.ready or not has_ready_peer
            if may_be_running and node.name not in lost_nodes and node.address not in lost_nodes:
                failed.append(report)
    return failed


def _is_in_contact(status: MemberStatus, entry: ServerEntry) -> bool:
    if not any(link.connected and link.nickname == entry.nickname for link in status.connections):
        return False
    if status.disconnections is None:  # Before OVS 2.15, a status has no times.
        return True
    return entry.last_msg_ms is not None and entry.last_msg_ms < status.election_timer


def _is_out_of_reach(view: ClusterView, database: Database, host: str) -> bool:
    """Distinguish a server that cannot be queried from one that has just frozen, whose last message is recent too."""
    node = view.node_at(host)
    if node is None:
        return view.knows(Fact.NODES)  # Deleting a Node does not stop its machine.
    report = view.report(database, node.name)
    if report is not None:
        return report.query_failed
    # There is no pod to query. Without a kubelet, even the container of a force-deleted pod keeps running.
    return not node.ready


def is_container_stopped(error: str) -> bool:
    """Return whether ``error`` means that the pod or its container no longer runs, and so neither do its servers."""
    return _CONTAINER_STOPPED.search(error) is not None


def is_kubelet_stopped(error: str) -> bool:
    """Return whether the node refused the connection to its kubelet. The machine is then up, and its pods may run."""
    return _KUBELET_REFUSED.search(error) is not None


def has_dial_failed(error: str) -> bool:
    """Return whether a connection on the way to the container could not be opened."""
    return _DIAL_FAILED.search(error) is not None


def has_no_listener(error: str) -> bool:
    """Return whether ``error`` means that no process listens on a server's Unix socket."""
    return _NO_LISTENER.search(error) is not None


def is_server_stopped(error: str) -> bool:
    """Return whether ``error`` proves that a server is not running, because its container or its socket is gone."""
    return is_container_stopped(error) or has_no_listener(error)


def is_failed_query(error: str) -> bool:
    """Return whether the ``error`` of a status query leaves the server's state unknown.

    The state is known only if the server has stopped, or if it has replied that it has no clustered database.
    """
    return not (is_server_stopped(error) or has_no_cluster(error))


def report_error(node: str, database: Database, error: str, *, has_command_run: bool | None = None) -> Report:
    """Return the report for a status query that ended with ``error``.

    ``has_command_run`` states whether the query was started on the node. By default, ``error`` must show that.
    """
    if has_command_run is None:
        has_command_run = _TOOL_ERROR.match(error) is not None
    return Report(node, database, None, error, query_failed=is_failed_query(error), has_command_run=has_command_run)


def is_forbidden(error: str) -> bool:
    """Return whether RBAC or an admission policy has rejected the request."""
    return _FORBIDDEN.search(error) is not None


def is_access_failure(error: str) -> bool:
    """Return whether kubectl was denied access or could not reach the API server, which reveals nothing about a pod."""
    return _ACCESS_FAILED.match(error) is not None
