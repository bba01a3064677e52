"""Summarize a cluster view as a status report with database rows, node rows and findings."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Node, NodeFiles, Workload, health, preflight
from harness.cluster.addresses import host_of, split_list
from harness.cluster.client_lists import find_deferred
from harness.cluster.database_copy import all_copies
from harness.cluster.failed_queries import find_failed_queries, find_unqueried_voters
from harness.cluster.forecast import Standing
from harness.cluster.preflight import Advice, Check
from harness.cluster.view import DatabaseCopy
from harness.procedures.advice.search import RemedyFinder, diagnose, needs_remedy
from harness.procedures.diagnosis.conditions.plan_blockers import PAUSE_DELAYED_ROLLOUT
from harness.procedures.diagnosis.failing_pods import evidence_of, find_failing_pods, quote_evidence
from harness.procedures.diagnosis.node_lists import is_rollout_controlled
from harness.procedures.steps import PauseRollout
from harness.report.wording import format_remediation


@dataclass(frozen=True, slots=True)
class DatabaseRow:
    """The status of one database, as reported by its leader.

    Attributes:
        alive: The number of members that follow the leader, or that are running if there is no leader.
        tolerates: The number of further failures tolerated. It is negative without quorum or without a leader.
        lag: The number of entries by which the slowest voter is behind, or None if unknown.
    """

    name: str
    cluster_id: str
    term: int | None
    leader: str
    leader_server: str
    voters: int
    alive: int
    quorum: int
    tolerates: int
    lag: int | None


@dataclass(frozen=True, slots=True)
class NodeStatusRow:
    """The status of one node in Raft, in Kubernetes and on disk.

    Attributes:
        in_ovn_db_ips: Whether each workload's OVN_DB_IPS lists the node, by workload name.
        servers: The server IDs configured at the node's address, by database.
        states: A short description of the server's state, such as "leader", by database.
        files: The files in the database directory, or None if it was not inspected.
    """

    name: str
    address: str
    ready: bool
    labelled: bool
    pod: str
    in_node_ips: bool
    in_ovn_db_ips: Mapping[str, bool]
    servers: Mapping[str, tuple[str, ...]]
    states: Mapping[str, str]
    files: tuple[str, ...] | None

    @property
    def is_member(self) -> bool:
        """Return whether either database has a server configured on this node."""
        return any(self.servers.values())

    @property
    def is_involved(self) -> bool:
        """Return whether the node has a server, pod, label, files or address list entry of ovn-central."""
        listed = self.labelled or self.in_node_ips or any(self.in_ovn_db_ips.values())
        return self.is_member or listed or self.pod != "-" or bool(self.files)


@dataclass(frozen=True, slots=True)
class IncompleteChange:
    """A membership change that was started and has not finished, with advice on how to continue it.

    Attributes:
        seen: The evidence of the change.
        command: The command that continues it.
        more: Additional lines of advice.
        live: Whether a run is currently working on it.
        nodes: The nodes that it affects.
        first: The problem to fix before ``command`` can succeed, if any.
        commands: The commands that fix that problem.
        goes_on: Whether ``command`` could make progress now.
        release: The command that releases the lock, if this is only the reservation for a stop of ``nodes``.
        fallback: The rollback command, if it works now and ``command`` does not because the new node is lost.
    """

    seen: str
    command: str
    more: tuple[str, ...] = ()
    live: bool = False
    nodes: tuple[str, ...] = ()
    first: str = ""
    commands: tuple[str, ...] = ()
    goes_on: bool = True
    release: str = ""
    fallback: str = ""

    @property
    def is_reservation(self) -> bool:
        return bool(self.release)

    @property
    def next_command(self) -> str:
        return self.fallback or self.command

    def as_dict(self) -> dict[str, Any]:
        """Return the form for JSON output."""
        return {
            "seen": self.seen,
            "command": self.command,
            "more": self.more,
            "live": self.live,
            "nodes": self.nodes,
            "first": self.first,
            "commands": self.commands,
            "goes_on": self.goes_on,
            "release": self.release,
        }


@dataclass(frozen=True, slots=True)
class StatusReport:
    """The data displayed by ``ovnswap status``.

    ``findings`` are the checks that did not pass. ``change`` is the incomplete membership change, if there is one. For
    a finding that this change causes, the suggested fix is to finish the change.
    """

    databases: tuple[DatabaseRow, ...]
    nodes: tuple[NodeStatusRow, ...]
    findings: tuple[Check, ...]
    change: IncompleteChange | None = None
    copies: tuple[DatabaseCopy, ...] = ()
    deferred: tuple[str, ...] = ()
    """The DaemonSets whose OVN_DB_IPS is outdated, but lists a member of every quorum."""

    @property
    def is_safe_to_change(self) -> bool:
        """Return whether a new change may start: no finding blocks it, and no earlier change is incomplete."""
        return self.change is None and all(check.verdict != preflight.REFUSED for check in self.findings)


def build_status_report(
    view: ClusterView, files: Mapping[str, NodeFiles] | None = None, change: IncompleteChange | None = None
) -> StatusReport:
    """Build the status report from ``view``.

    ``files`` holds the contents of the inspected database directories, by node. ``change`` describes a recorded run
    that is incomplete.
    """
    hosts = {host for database in DATABASES for host in health.member_hosts(view, database)}
    unknown = (Node("?", host, ready=False) for host in sorted(hosts - {node.address for node in view.nodes}))
    unqueried = {(report.database, report.node) for report in find_failed_queries(view)}
    nodes = tuple(
        _node_row(view, node, (files or {}).get(node.name), unqueried=unqueried) for node in (*view.nodes, *unknown)
    )
    has_begun = change is not None and not change.is_reservation
    findings = _quote_remaining_pods(view, diagnose(view, files, begun=has_begun))
    change = change or _detect_manual_change(view, files, findings)
    if change is not None and change.is_reservation and (outage := _find_outage(view, findings, change.nodes)):
        seen, command = (
            f"{outage.seen}; {change.seen}",
            f"cancel that reboot, whose lock blocks a repair: {change.release}",
        )
        change = replace(change, seen=seen, command=command, first=outage.todo, commands=outage.commands)
    elif change is not None:
        # Find the problems to fix before the change can continue. If a node that the change does not involve is down,
        # the change would wait for it forever.
        others = {node.address: node.ready for node in view.nodes if node.name not in change.nodes}
        blockers = [check for check in findings if not all(others.get(host, True) for host in check.hosts)]
        blockers += _find_firewall_problems(view, findings)
        if not (blockers or change.goes_on):
            changed_hosts = {node.address for node in view.nodes} - {*others}
            # The change cannot continue for another reason. Ignore the ROLLOUT finding, because the run itself paused
            # the rollout.
            unresolved = [check for check in findings if needs_remedy(check) and check.id != "ROLLOUT"]
            unresolved = [check for check in unresolved if check.advice is not Advice.WAIT]
            blockers = sorted(unresolved, key=lambda check: bool(check.hosts) and changed_hosts.issuperset(check.hosts))
        if blockers and not change.live:
            change = replace(change, first=blockers[0].todo, commands=blockers[0].commands)
        change = _advise_pause_first(view, _advise_fallback(change))
        # All findings other than the blockers result from the incomplete change, so their fix is to finish it.
        action = "roll back" if change.fallback else "finish"
        todo = "wait for the current run to finish" if change.live else f"{action} the change: {change.command}"
        findings = tuple(
            finding.with_fix(todo) if finding not in blockers and needs_remedy(finding) else finding
            for finding in findings
        )
    copies = all_copies(view, files or {})
    is_settled = change is None and health.all_member_hosts(view) == set(view.node_ips)
    deferred = tuple(workload.name for workload in find_deferred(view)) if is_settled else ()
    return StatusReport(tuple(_database_row(view, db) for db in DATABASES), nodes, findings, change, copies, deferred)


def _advise_fallback(change: IncompleteChange) -> IncompleteChange:
    """Return ``change`` with its fallback as the next command, and the repair of the new node as the alternative."""
    if not change.fallback:
        return change
    advice, steps = format_remediation(change.first, change.commands)
    alternative = (f"or keep the change: {advice}", *steps, f"then: {change.command}")
    return replace(change, command=change.fallback, more=alternative, first="", commands=(), goes_on=True)


def _advise_pause_first(view: ClusterView, change: IncompleteChange) -> IncompleteChange:
    """Return ``change`` with a pause as its first action, if the rollout is delayed and no run will pause it."""
    central = view.workload(CENTRAL)
    if change.live or central is None or not central.is_held:
        return change
    first = PAUSE_DELAYED_ROLLOUT
    if change.first or change.commands:
        first = f"{first}. Then run ovnswap status again, because there is more to fix"
    return replace(change, first=first, commands=PauseRollout(CENTRAL).commands(view))


def _find_firewall_problems(view: ClusterView, findings: Sequence[Check]) -> list[Check]:
    """Return the findings about blocked ports, except those of a node that the change has removed from NODE_IPS."""
    problems = (check for check in findings if check.advice is Advice.OPEN_PORTS)
    return [check for check in problems if set(check.hosts).issubset(view.node_ips)]


def _find_outage(view: ClusterView, findings: tuple[Check, ...], rebooting: tuple[str, ...]) -> Check | None:
    """Return the first blocking finding, unless the reboot of the nodes ``rebooting`` explains all of them."""
    blocking = [check for check in findings if needs_remedy(check)]
    has_leaders = all(view.leader(database) is not None for database in DATABASES)
    if has_leaders:
        blocking = [check for check in blocking if any(view.name_at(host) not in rebooting for host in check.hosts)]
    return next(iter(blocking), None)


def _quote_remaining_pods(view: ClusterView, findings: tuple[Check, ...]) -> tuple[Check, ...]:
    """Add the messages of the failing pods that no finding quotes to the first finding, so that none is omitted."""
    quoted = {item.key for check in findings for item in check.quotes}
    quotes = quote_evidence(view, evidence_of(view, find_failing_pods(view)))
    missing = [item for item in quotes if item.key not in quoted]
    if not (missing and findings):
        return findings
    return findings[0].with_quotes(missing), *findings[1:]


def _detect_manual_change(
    view: ClusterView, files: Mapping[str, NodeFiles] | None, findings: tuple[Check, ...]
) -> IncompleteChange | None:
    """Detect an incomplete change that has no run record. The evidence is a rollout that a plan's commands paused.

    This happens if an operator runs the plan's commands manually, or if the cluster state was read from pasted output.
    """
    if not (findings and is_rollout_controlled(view)):
        return None
    remaining = RemedyFinder(view, (files or {}).get).find_remaining_change()
    central = view.workload(CENTRAL)
    state = "held" if central is not None and central.is_held else "paused"
    seen = f"an ovnswap plan has {state} the rollout of {CENTRAL}" + (
        f" ({remaining.description})" if remaining else ""
    )
    next_step, commands = (
        (f"ovnswap plan {remaining.quoted_arguments}", ()) if remaining else (findings[0].todo, findings[0].commands)
    )
    return IncompleteChange(
        f"{seen}, but no run is recorded for it",
        "if you are running this plan or its rollback, continue with it now. Otherwise, make no changes until you know "
        f"whether another operator is running it; if not: {next_step}",
        commands=commands,
        nodes=(remaining.node, remaining.spare) if remaining else tuple(node.name for node in view.nodes),
    )


def _find_voting_hosts(view: ClusterView, database: Database) -> frozenset[str]:
    """Return the hosts that can help to commit a write, including those that only their peers can reach."""
    unqueried = find_unqueried_voters(view, database)
    if (leader := view.leader(database)) is not None:
        unqueried -= {host_of(entry.address) for entry in leader[1].servers if health.is_lagging(entry, leader[1])}
    return health.storing_hosts(view, database) | unqueried


def _database_row(view: ClusterView, database: Database) -> DatabaseRow:
    standing = Standing(health.member_hosts(view, database), _find_voting_hosts(view, database))
    pair = view.leader(database)
    ids = sorted({status.cluster_id[:4] for _, status in view.statuses(database) if status.cluster_id})
    entries = pair[1].servers if pair else ()
    matched = [entry.match_index for entry in entries if entry.match_index is not None]
    running = health.running_hosts(view, database) | find_unqueried_voters(view, database)
    return DatabaseRow(
        name=database.value,
        cluster_id="+".join(ids) or "unknown",
        term=max((status.term for _, status in view.statuses(database)), default=None),
        leader=pair[0] if pair else "",
        leader_server=pair[1].server_id[:4] if pair else "",
        voters=len(standing.members),
        alive=len((standing.live if pair else running).intersection(standing.members)),
        quorum=standing.needed,
        tolerates=standing.margin,
        lag=max((pair[1].log_end - 1 - index for index in matched), default=0) if pair else None,
    )


def _node_row(
    view: ClusterView, node: Node, files: NodeFiles | None, *, unqueried: set[tuple[Database, str]]
) -> NodeStatusRow:
    key, value = view.label
    servers = {db.value: _server_state(view, db, node, unqueried=unqueried) for db in DATABASES}
    pod, pod_status = view.central_pod(node.name), "-"
    if pod is not None:
        running = "NotReady" if pod.phase == "Running" else pod.phase
        pod_status = "Terminating" if pod.terminating else "Ready" if pod.ready else running
    return NodeStatusRow(
        name=node.name,
        address=node.address,
        ready=node.ready,
        labelled=node.labels.get(key) == value,
        pod=pod_status,
        in_node_ips=node.address in view.node_ips,
        in_ovn_db_ips={w.name: node.address in split_list(w.env["OVN_DB_IPS"]) for w in client_workloads(view)},
        servers={name: sids for name, (sids, _) in servers.items()},
        states={name: state for name, (_, state) in servers.items()},
        files=files.names if files is not None else None,
    )


def client_workloads(view: ClusterView) -> tuple[Workload, ...]:
    """Return the workloads that define OVN_DB_IPS."""
    return tuple(workload for workload in view.workloads if "OVN_DB_IPS" in workload.env)


def _server_state(
    view: ClusterView, database: Database, node: Node, *, unqueried: set[tuple[Database, str]]
) -> tuple[tuple[str, ...], str]:
    """Return the server IDs configured on ``node`` and a short description of the server's state."""
    address = node.address
    name = node.name if view.node(node.name) is not None else address
    entries = [entry for entry in health.members(view, database) if host_of(entry.address) == address]
    statuses = [status for _, status in view.statuses(database) if host_of(status.address) == address]
    sids = tuple(entry.sid4 for entry in entries)
    if not statuses:
        if (database, name) in unqueried:
            return sids, "unknown"
        return sids, "silent" if sids else ""
    if health.is_foreign(view, database, statuses[0]):
        return sids, f"other cluster {statuses[0].nickname}"
    if any(status.is_leader for status in statuses):
        return sids, "leader"
    if not sids:
        return sids, f"({statuses[0].nickname} not configured)"
    if health.is_disconnected(statuses[0]):  # The server is still a member, but has not heard from a leader.
        return sids, "disconnected"
    if not statuses[0].is_member:
        return sids, "outside"
    return sids, "" if statuses[0].has_leader else "no leader"
