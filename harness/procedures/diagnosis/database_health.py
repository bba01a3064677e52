"""Measure the health of one database for monitoring, and distinguish unknown values from zeros."""

from collections import Counter
from dataclasses import dataclass

from harness.cluster import CENTRAL, ClusterView, Database, MemberStatus, Report, health
from harness.cluster.forecast import Standing
from harness.procedures.diagnosis.conditions.access import is_heard_by_leader
from harness.procedures.diagnosis.conditions.quorum import LeaderlessReason, diagnose_leaderless
from harness.procedures.diagnosis.servers import configured_servers, is_missing_from_input


@dataclass(frozen=True, slots=True)
class DatabaseHealth:
    """The measurements of one database. A value is None if the view does not determine it.

    Attributes:
        members: The number of servers in the Raft configuration.
        stale_members: The number of members that are not expected to return.
        live_voters: The number of members that keep up with the leader, or that are running if there is no leader.
        tolerated_failures: The number of further failures that the database survives. It is 0 without quorum.
        has_quorum: Whether there is a leader, and a majority of the members is live.
        leader: The leader's node and four-digit server ID, if a leader was queried.
        log_lag: The number of log entries by which the slowest member is behind the leader.
    """

    database: Database
    members: int | None = None
    stale_members: int | None = None
    live_voters: int | None = None
    tolerated_failures: int | None = None
    has_quorum: bool | None = None
    has_leader: bool | None = None
    leader: tuple[str, str] | None = None
    log_lag: int | None = None

    @property
    def is_complete(self) -> bool:
        """Whether each member is known to be either live or down."""
        return self.live_voters is not None


def measure_database(view: ClusterView, database: Database) -> DatabaseHealth:
    """Return the measurements of ``database``. A server that could not be queried counts as neither live nor down."""
    standing = Standing(health.member_hosts(view, database), health.storing_hosts(view, database))
    members = len(standing.members) or None
    if _may_have_unqueried_leader(view, database):
        return DatabaseHealth(database, members)
    stale_members = _count_stale_members(view, database) if members else None
    leader = view.leader(database)
    if leader is None:
        running = len(health.running_hosts(view, database).intersection(standing.members))
        return DatabaseHealth(
            database, members, stale_members, running, tolerated_failures=0, has_quorum=False, has_leader=False
        )
    unknown = len(_servers_in_unknown_state(view, database))
    depends_on_unknown_servers = standing.margin < 0 <= standing.margin + unknown
    return DatabaseHealth(
        database,
        members,
        stale_members,
        live_voters=None if unknown else len(standing.live.intersection(standing.members)),
        tolerated_failures=None if unknown else max(standing.margin, 0),
        has_quorum=None if depends_on_unknown_servers else standing.margin >= 0,
        has_leader=True,
        leader=(leader[0], leader[1].server_id[:4]),
        log_lag=_log_lag(leader[1]),
    )


def query_results(view: ClusterView, database: Database) -> dict[str, bool]:
    """Return, by node, whether ``view`` has the server's own status. A status inferred from a peer does not count."""
    results = {pod.node: False for pod in view.pods_of(CENTRAL) if pod.active and pod.node}
    for report in view.reports:
        if report.database is database:
            results[report.node] = report.status is not None and not report.derived
    return results


def _servers_in_unknown_state(view: ClusterView, database: Database) -> list[Report]:
    """Return the reports of the servers of ``database`` that could not be queried but may be live.

    A server can keep running after its kubelet has stopped. A server on a NotReady node therefore counts as down only
    if no other server's status suggests that it is live.
    """
    failed = [report for report in view.reports if report.database is database and report.query_failed]
    if view.leader(database) is not None:
        return [report for report in failed if is_heard_by_leader(view, report)]
    if any(status.has_leader for _, status in view.statuses(database)):
        return failed
    return [report for report in failed if (node := view.node(report.node)) is None or node.ready]


def _may_have_unqueried_leader(view: ClusterView, database: Database) -> bool:
    """Return whether no leader was queried, and a server that was not queried may be the leader."""
    if view.leader(database) is not None:
        return view.leader_is_derived(database)
    if _servers_in_unknown_state(view, database) or is_missing_from_input(view, database):
        return True
    if (leaderless := diagnose_leaderless(view, database)) is not None:
        return leaderless.reason is LeaderlessReason.NOT_ASKED
    # No server returned a configuration. Pasted input shows an outage only if it covers every pod that may be running.
    unqueried = (pod for pod in view.pods_of(CENTRAL) if pod.node and view.report(database, pod.node) is None)
    return view.from_input and any(pod.active and not pod.reason for pod in unqueried)


def _count_stale_members(view: ClusterView, database: Database) -> int:
    """Count the stale members of ``database``: servers in its Raft configuration that are not expected to return.

    A member is stale if its ``is_lost`` method says so. In addition, only one server can run at an address. If several
    members share an address, all but one of them therefore count as stale, even if none is known to be lost.
    """
    lost = Counter(server.host for server in configured_servers(view, database) if server.is_lost(view))
    configured = Counter(health.member_hosts(view, database))
    return sum(max(lost[host], count - 1) for host, count in configured.items())


def _log_lag(leader: MemberStatus) -> int | None:
    lags = [leader.log_end - 1 - entry.match_index for entry in leader.servers if entry.match_index is not None]
    return max(lags, default=0) if len(lags) == len(leader.servers) else None
