"""Conditions for a missing or unlisted leader, lost or endangered quorum, and broken connections between servers."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import Enum

from harness.cluster import (
    CENTRAL,
    DATABASES,
    ClusterView,
    Database,
    Fact,
    MemberStatus,
    Pod,
    Report,
    client_ports,
    health,
    nb_leader,
)
from harness.cluster.addresses import host_of, split_list
from harness.cluster.preflight import Cause, Check
from harness.cluster.raft_status import has_no_cluster
from harness.cluster.transfer_risk import can_end_stall, is_transfer_safe
from harness.procedures.advice.remedy import Remedy, request_output
from harness.procedures.diagnosis import advice_commands, plan_checks
from harness.procedures.diagnosis.advice_forecast import describe_pod_restart
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.diagnosis.conditions.access import advise_kubelet_restart
from harness.procedures.diagnosis.conditions.outage import OutageCause, describe_outage, find_outage_cause
from harness.procedures.diagnosis.conditions.plan_blockers import refusals_with_id
from harness.procedures.diagnosis.servers import (
    ConfiguredServer,
    configured_servers,
    describe_last_contact,
    is_missing_from_input,
    pods_are_listed,
    quorum_size,
)
from harness.procedures.diagnosis.stray_servers import find_joining_servers
from harness.procedures.steps import command_lines
from harness.procedures.steps.command_lines import query_all_statuses
from harness.util.durations import format_milliseconds
from harness.util.phrases import count_noun, join_names


class LeaderlessReason(Enum):
    """The reason why a database has no known leader.

    * NOT_ASKED: A server that was not queried may be the leader.
    * ELECTION: Enough servers are running to elect a leader.
    * AWAY: Too few servers are running, but enough may return.
    * LOST: Quorum is permanently lost.
    """

    NOT_ASKED = "not asked"
    ELECTION = "election"
    AWAY = "away"
    LOST = "lost"


@dataclass(frozen=True, slots=True)
class LeaderlessDiagnosis:
    """The diagnosis of a database without a known leader.

    If the ``reason`` is NOT_ASKED, ``servers`` lists the servers to query next. If it is AWAY or LOST, ``servers``
    lists the missing servers.
    """

    reason: LeaderlessReason
    servers: tuple[ConfiguredServer, ...]
    leader: ConfiguredServer | None = None
    """The server that a follower reports as its leader."""


def diagnose_leaderless(view: ClusterView, database: Database) -> LeaderlessDiagnosis | None:
    """Diagnose why ``database`` has no known leader. Return None if the leader was queried or no server responds.

    If all queried servers are still joining and other servers were not queried, the reason is NOT_ASKED. The other
    servers may know a leader.
    """
    pair = view.leader(database)
    servers = configured_servers(view, database)
    if pair is not None:
        if not view.leader_is_derived(database):
            return None
        leader = next(server for server in servers if server.entry.is_self)
        return LeaderlessDiagnosis(LeaderlessReason.NOT_ASKED, (leader,), leader)
    if not servers:
        joining = {node for node, _ in view.statuses(database)}
        pods = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.node]
        others = not pods or any(view.report(database, str(pod.node)) is None for pod in pods)
        return LeaderlessDiagnosis(LeaderlessReason.NOT_ASKED, ()) if joining and others else None
    return _diagnose_quorum(view, servers)


def _diagnose_quorum(view: ClusterView, servers: tuple[ConfiguredServer, ...]) -> LeaderlessDiagnosis:
    """Determine whether ``servers``, the members of a database without a known leader, have or can regain quorum."""
    up = sum(server.is_participating for server in servers)
    if up >= quorum_size(servers):
        return LeaderlessDiagnosis(LeaderlessReason.ELECTION, ())
    missing = tuple(server for server in servers if not server.is_participating)
    possibly_up = tuple(server for server in missing if not server.is_down(view) or _may_run(view, server))
    if up + len(possibly_up) >= quorum_size(servers):
        existing = (server for server in possibly_up if server.node is not None or not view.knows(Fact.NODES))
        to_query = tuple(server for server in existing if server.report is None)
        return (
            LeaderlessDiagnosis(LeaderlessReason.NOT_ASKED, to_query)
            if to_query
            else LeaderlessDiagnosis(LeaderlessReason.ELECTION, ())
        )
    lost = sum(server.is_lost(view) for server in missing)
    disconnected = tuple(server for server in missing if not server.connected)
    return LeaderlessDiagnosis(
        LeaderlessReason.LOST if len(servers) - lost < quorum_size(servers) else LeaderlessReason.AWAY, disconnected
    )


def _may_run(view: ClusterView, server: ConfiguredServer) -> bool:
    """Return whether a server may be healthy although the queried servers do not hear from it.

    The queried servers may be the partitioned ones. The result is True if this server was not queried and its pod is
    Ready or unknown. It is False if the server is lost or its node is NotReady.
    """
    if server.report is not None or server.is_lost(view) or (server.node is not None and not server.node.ready):
        return False
    return not pods_are_listed(view) or (server.pod is not None and server.pod.ready)


@condition("majority-lost", suppressed_ids=("LEADER", "ALIVE", "PODS", "HALFWAY", "DRIFT", "Q-ROLL"))
def detect_permanent_quorum_loss(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report permanent quorum loss. One finding covers all affected databases, because they are recovered together."""
    lost = [
        db
        for db in DATABASES
        if (result := diagnose_leaderless(view, db)) is not None and result.reason is LeaderlessReason.LOST
    ]
    if lost:
        servers = {database: configured_servers(view, database) for database in lost}
        left = {database: [member for member in result if member.is_running] for database, result in servers.items()}
        gone = [member for result in servers.values() for member in result if not member.is_running]
        holders = _describe_survivors([member for result in left.values() for member in result], gone)
        names = ", ".join(dict.fromkeys(member.name for member in gone))
        counts = dict.fromkeys(f"{len(left[db])} of {len(servers[db])}" for db in lost)
        which = " and ".join(map(str, lost)) + (" have" if len(lost) > 1 else " has")
        yield Observation(
            f"{which} permanently lost quorum: the data on {names} is gone; remaining members: "
            f"{' and '.join(counts)} ({holders})",
            "without quorum, the cluster cannot elect a leader or change its membership, "
            "so it cannot recover by itself",
            evidence=tuple(f"{server.database}: {describe_last_contact(server)}" for server in gone),
            databases=tuple(database.value for database in lost),
            forbids_all=True,
        )


def _describe_survivors(running: Sequence[ConfiguredServer], gone: Sequence[ConfiguredServer]) -> str:
    """Name the nodes of the ``running`` servers. A server that has replaced one in ``gone`` is described as new."""
    replaced = {(member.database, member.name) for member in gone if member.replaced}
    survivors = [(member.name, (member.database, member.name) in replaced) for member in running]
    old, new = ([name for name, is_new in dict.fromkeys(survivors) if is_new is expected] for expected in (False, True))
    return join_names([*old, *(f"a new server on {name}" for name in new)]) or "none responds"


@condition("majority-away", suppressed_ids=("LEADER", "ALIVE", "PODS", "HALFWAY", "DRIFT", "Q-ROLL"))
def detect_unreachable_majority(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each database that has temporarily lost quorum."""
    for database in DATABASES:
        leaderless = diagnose_leaderless(view, database)
        if leaderless is not None and leaderless.reason is LeaderlessReason.AWAY:
            missing = leaderless.servers
            servers = configured_servers(view, database)
            up, quorum = len(servers) - len(missing), quorum_size(servers)
            names = ", ".join(dict.fromkeys(server.name for server in missing))
            leaving = [member for member in missing if member.status and member.status.status.startswith("leaving")]
            todo = ""
            if leaving:  # A restart helps, because ovsdb/raft.c keeps the leaving state only in memory.
                stall = describe_pod_restart(view, leaving[0].name, leaving[0].host)
                todo = f"restart the pod on {leaving[0].name}, because its server is stuck leaving the cluster{stall}"
            yield Observation(
                f"{database} has lost quorum: {up} of {len(servers)} members running, "
                f"{quorum} needed; missing: {names}",
                "writes and membership changes are blocked until enough members return",
                todo,
                tuple(advice_commands.restart_command(view, member.name) for member in leaving[:1]),
                evidence=tuple(f"{database}: {describe_last_contact(server)}" for server in missing),
                databases=(database.value,),
            )


@condition("no-answer", suppressed_ids=("LEADER", "PODS", "HALFWAY", "DRIFT", "label"), has_plan_check=True)
def detect_unresponsive_database(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report, in one finding, the databases for which no server responds."""
    unresponsive = [database for database in DATABASES if _has_no_response(view, database)]
    if not unresponsive:
        return
    reports = [report for report in view.reports if report.database in unresponsive]
    cause = find_outage_cause(view, files, unresponsive)
    finding = _report_missing_responses(view, unresponsive, reports, cause)
    errors = (f"{report.database} server on {report.node}: {report.error}" for report in reports)
    yield replace(
        finding,
        why="if all servers are down, their files are the only copies of the data, so do not delete them",
        evidence=(*cause.evidence, *errors) or (finding.seen,),
        databases=tuple(database.value for database in unresponsive),
    )


def _report_missing_responses(
    view: ClusterView, unresponsive: Sequence[Database], reports: Sequence[Report], cause: OutageCause
) -> Check:
    """Return a finding that has only the problem and the suggested fix for the ``unresponsive`` databases."""
    names, down = " or ".join(map(str, unresponsive)), describe_outage(unresponsive)
    pods = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.node is not None]
    nodes = list(dict.fromkeys(report.node for report in reports))
    others = [pod.node for pod in pods if pod.node not in nodes]
    outage = cause.remedy.apply_to(Observation(down))
    if not pods:
        return outage.with_cause(Cause(down, f"no {CENTRAL} pod is running on any node"))
    if cause.description and not any(pod.ready for pod in pods):
        return outage.with_cause(Cause(down, cause.description))
    if others and view.unknown:
        seen = (
            f"no {names} server responds on {join_names(nodes) or 'the queried nodes'}, "
            f"and the input has no status for {join_names(map(str, others))}"
        )
        commands = tuple(query_all_statuses(database, view.namespace) for database in unresponsive)
        return request_output(commands).apply_to(Observation(seen))
    seen = f"no {names} server responds on {join_names(nodes) or 'any node'}"
    seen = seen if others and view.from_input else f"{down}: {seen}"
    return replace(outage, seen=_add_pod_status(seen, pods))


def _add_pod_status(problem: str, pods: Sequence[Pod]) -> str:
    reasons = ", ".join(dict.fromkeys(pod.reason for pod in pods if pod.reason))
    return f"{problem}; pod status: {reasons}" if reasons else problem


def _has_no_response(view: ClusterView, database: Database) -> bool:
    reports = [report for report in view.reports if report.database is database]
    if any(report.status is not None or has_no_cluster(report.error) for report in reports):
        return False
    return bool(reports) or not is_missing_from_input(view, database)


@condition("leader-not-asked", suppressed_ids=("LEADER", "ALIVE"))
def detect_unqueried_leader(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each database whose leader was not queried, and is known only by name or not at all."""
    for database in DATABASES:
        leaderless = diagnose_leaderless(view, database)
        if leaderless is None or leaderless.reason is not LeaderlessReason.NOT_ASKED:
            continue
        direct_reports = (report for report in view.reports if report.database is database and not report.derived)
        terms = {report.node: report.status.term for report in direct_reports if report.status}
        name = max(terms, key=terms.__getitem__, default="any queried server")
        names = ", ".join(server.name for server in leaderless.servers) or "the members"
        leader, alone = leaderless.leader, len(leaderless.servers) == 1
        command = (
            advice_commands.query_status(view, database, leaderless.servers[0].name)
            if alone
            else query_all_statuses(database, view.namespace)
        )
        if leader is not None:
            heard = (
                ""
                if leader.last_contact_ms is None
                else f" (last message {format_milliseconds(leader.last_contact_ms)} ago)"
            )
            seen = f"the status of the {database} leader on {leader.name}{heard} is missing"
            evidence = f"{database} status of {name}: Leader: {leader.entry.nickname}{heard}"
        else:
            seen = f"the {database} leader is unknown to {name}, and the status of {names} is missing"
            evidence = f"{database} status of {name}: Leader: unknown"
        remedy = Remedy("")
        if leader is not None and leader.node is not None and not leader.node.ready:
            remedy = Remedy(*advise_kubelet_restart(view, leader.node))  # The query would fail.
        elif view.unknown:  # With cluster access, ovnswap has already queried the other servers.
            remedy = request_output((command,))
        why = "only the leader reports which members are caught up and whether a membership change is pending"
        yield remedy.apply_to(Observation(seen, why, evidence=(evidence,), databases=(database.value,)))


@condition("leader-alone", suppressed_ids=("LEADER", "ALIVE"))
def detect_isolated_leader(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each database whose leader has lost contact with a majority of the members.

    A member counts as out of contact only if it does not respond or does not hear from the leader either.
    """
    for database in DATABASES:
        pair = view.leader(database)
        if pair is None or view.leader_is_derived(database):
            continue
        servers = configured_servers(view, database)
        unreachable = tuple(
            member for member in servers if not member.entry.is_self and _has_missed_heartbeats(member, pair[1])
        )
        if len(servers) - len(unreachable) < quorum_size(servers):
            leader = pair[0]
            names = ", ".join(server.name for server in unreachable)
            yield Observation(
                f"the {database} leader on {leader} has lost contact with {names}: either {leader} is partitioned, "
                "or a majority is down",
                "without quorum, the leader cannot commit writes and steps down within seconds",
                "wait ten seconds, then query every server again to check whether a new leader was elected",
                evidence=tuple(f"{database}: {describe_last_contact(server)}" for server in unreachable),
                databases=(database.value,),
            )


def _has_missed_heartbeats(server: ConfiguredServer, leader: MemberStatus) -> bool:
    """Return whether ``server`` and ``leader`` have lost contact with each other for half an election timeout.

    A leader sends heartbeats three times per election timeout, so at least one heartbeat was missed.
    """
    late = leader.election_timer / 2
    if server.last_contact_ms is not None and server.last_contact_ms < late:
        return False
    own = server.status.servers if server.status is not None else ()
    heard = next((entry.last_msg_ms for entry in own if entry.nickname == leader.nickname), None)
    return server.status is None or (heard is not None and heard >= late)


@condition("two-leaders")
def detect_two_leaders(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each server that is a second leader in the same term."""
    for database in DATABASES:
        for node, status in health.rival_leaders(view, database):
            yield Observation(
                f"{node} is a second leader of {database} in term {status.term}, "
                "and its log is not ahead of the other leader's",
                "neither leader steps down and clients can write to both; a restart does not reconcile their logs",
                evidence=tuple(
                    f"{database} status of {name}: Role: {reported.role}, "
                    f"Leader: {reported.leader}, Term: {reported.term}"
                    for name, reported in view.statuses(database)
                ),
                hosts=(host_of(status.address),),
                databases=(database.value,),
            )


@condition("LEADER", has_plan_check=True)
def detect_no_leader(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each database whose leader is missing or not ready for a change, unless another condition explains it."""
    for check in refusals_with_id(plan_checks.check_raft_health(view), "LEADER"):
        database = Database(check.databases[0])
        if not _is_explained(view, database):
            # Joining servers cannot elect a leader.
            elects = view.leader(database) is None and health.members(view, database)
            stays = (
                "if there is still no leader, check that the members are running and can reach each other on "
                f"{client_ports.ALL_PORTS}"
            )
            wait = f"wait ten seconds for an election, then check the status again; {stays}"
            finding = check.with_todo(wait) if elects else check
            evidence = tuple(
                f"{database} status of {node}: Role: {status.role}, Leader: {status.leader}, Term: {status.term}"
                for node, status in view.statuses(database)
                if not health.is_foreign(view, database, status)
            )
            statuses = [status for _, status in view.statuses(database)]
            if statuses and all(map(health.is_joining, statuses)):
                cause = Cause(describe_outage([database]), "every responding server is still waiting to join")
                finding = finding.with_cause(cause)
            yield replace(finding, evidence=evidence)


def _is_explained(view: ClusterView, database: Database) -> bool:
    """Return whether another condition explains the missing leader, the second leader or the pending addition."""
    pair = view.leader(database)
    if pair is None:
        leaderless = diagnose_leaderless(view, database)
        return is_missing_from_input(view, database) or (
            leaderless is not None and leaderless.reason is not LeaderlessReason.ELECTION
        )
    if health.rival_leaders(view, database):
        return True
    return (
        pair[1].own_term_committed
        and not pair[1].removing
        and any(joiner.phase for joiner in find_joining_servers(view, database))
    )


@condition("no-connection")
def detect_missing_connection(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each pair of followers without a connection. If there is no leader, other conditions are more specific."""
    for database in DATABASES:
        if view.leader(database) is not None:
            for first, second in health.unconnected_followers(view, database):
                hosts = host_of(first.address), host_of(second.address)
                names = " and ".join(view.name_at(host) for host in hosts)
                yield Observation(
                    f"the {database} servers on {names} cannot connect to each other",
                    f"they cannot vote for each other, so {database} may lose quorum if its leader restarts",
                    "if one of them has just started, wait ten seconds; "
                    f"otherwise allow traffic between {hosts[0]} and {hosts[1]} on {client_ports.ALL_PORTS}",
                    evidence=tuple(
                        f"{database} status of {view.name_at(source.address)}: Connections: (->{target.nickname})"
                        for source, target in ((first, second), (second, first))
                        if any(c.nickname == target.nickname and not c.connected for c in source.connections)
                    ),
                    hosts=hosts,
                    databases=(database.value,),
                )


def _choose_transfer(
    view: ClusterView, leaders: dict[Database, str], lists: list[tuple[str, ...]]
) -> tuple[Database, bool]:
    """Return the database whose leader the fewest pods list, and whether its transfer is safe."""
    database = min(leaders, key=lambda db: sum(leaders[db] in listed for listed in lists))
    if is_transfer_safe(view, (leaders[database],)):
        return database, True
    if can_end_stall(view):
        return Database.NB, True  # A quorum loss after this transfer ends by itself.
    return database, False


@condition("no-northd", has_plan_check=True)
def detect_missing_northd(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report that no ovn-northd can reach both leaders, because no Ready pod lists both of them in its NODE_IPS.

    The check needs the NODE_IPS of every Ready pod, so it is skipped if the input has only the table that
    ``kubectl get pod`` prints. The Deployment's NODE_IPS is not a substitute, because the pods may have been created
    with an earlier value.
    """
    if not view.knows(Fact.READY_SINCE):
        return
    pods = [pod for pod in view.pods_of(CENTRAL) if pod.ready and not pod.terminating]
    lists = [split_list(pod.env.get("NODE_IPS", "")) for pod in pods]
    pairs = {database: view.leader(database) for database in DATABASES}
    leaders = {database: (pair[0], host_of(pair[1].address)) for database, pair in pairs.items() if pair is not None}
    if not lists or not all(lists) or len(leaders) < len(DATABASES):
        return
    hosts = {host for _, host in leaders.values()}
    if any(hosts <= set(listed) for listed in lists):
        return
    database, is_safe = _choose_transfer(view, {db: host for db, (_, host) in leaders.items()}, lists)
    node, host = leaders[database]
    command = f"ovn-appctl -t {database.control} cluster/failure-test transfer-leadership"
    led = " and ".join(f"{db} on {name}" for db, (name, _) in leaders.items())
    caution = ""
    if not is_safe:
        caution = (
            "restore the failed member if there is one, because Kube-OVN may restart a former leader, "
            "and nb and sb would have no quorum until it is back; otherwise "
        )
    yield Observation(
        f"no ovn-northd can reach the leaders of both databases: {led}",
        "no pod lists both leaders in its NODE_IPS, "
        "so changes do not propagate from nb to sb and new pods get no network",
        f"{caution}transfer leadership, and repeat if {view.name_at(host)} is elected again: "
        f"{advice_commands.in_pod(view, node, command)}",
        evidence=tuple(f"{pod.name}: NODE_IPS={pod.env['NODE_IPS']}" for pod in pods),
        databases=(database.value,),
    )


@condition("nb-leader-not-listed", suppressed_ids=("ALIVE", "PODS", "starts-anew"), has_plan_check=True)
def detect_unlisted_nb_leader(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each ovn-central pod that cannot start because its NODE_IPS lacks the leader of nb.

    This finding does not block plans, because a run transfers the leadership itself.
    """
    pair = view.leader(Database.NB)
    if pair is None:
        return
    leader, host = pair[0], nb_leader.leader_host(view)
    for pod in nb_leader.blocked_pods(view):
        yield Observation(
            f"the ovn-central pod on {pod.node} cannot start: its NODE_IPS lacks {leader} ({host}), the leader of nb",
            "with OVN_VERSION_COMPATIBILITY set, the start script exits unless it reaches the leader of nb",
            f"transfer the leadership of nb away from {leader}",
            commands=(command_lines.transfer_leadership(view, advice_commands.pod_on(view, leader), Database.NB),),
            evidence=(f"{pod.name}: NODE_IPS={pod.env['NODE_IPS']}, {count_noun(pod.restarts, 'restart')}",),
            hosts=(pod.address or "",),
        )
