"""Recognize the documented upstream bugs and limits in the events of a failed run. The result changes no verdict.

Plans, scenarios and scripts all use :func:`find_known_issues`. Each rule needs positive evidence from the run, because
a broad match would make a regression look expected.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from harness.cluster import DATABASES, ClusterView, Database
from harness.cluster.faults import FAULT_PROPERTIES, Fault, FaultKind
from harness.cluster.health import majority
from harness.cluster.runs.lab_state import CheckerAction, CheckerActionKind
from harness.cluster.runs.quorum import QuorumSample
from harness.cluster.transfer_risk import is_release_known_to_be_affected
from harness.executor import Capability
from harness.invariants import Monitor
from harness.invariants.monitor import RaftAnomaly
from harness.invariants.procedure.quorum import WorstMargin
from harness.invariants.raft import ElectionSafety, LeaderCompleteness
from harness.invariants.raft_history import ServerHistory
from harness.invariants.raft_membership import OneClusterId, QuorumOverlap
from harness.procedures.diagnosis.conditions.installation import OVS_BUGS, is_affected
from harness.runner.explain.causes import REPORTING_DELAY
from harness.runner.explain.trace import RunTrace
from harness.runner.session import Observer

EXPLAIN_COMMAND = "ovnswap explain known-issues"
"""The reference in messages. An installed command does not include the page in :attr:`KnownIssue.link`."""


@dataclass(frozen=True, slots=True)
class KnownIssue:
    """A bug or limit, and the section that documents it. ``ovs_commit`` selects its entry in ``OVS_BUGS``, if any."""

    description: str
    link: str
    ovs_commit: str = ""

    def __str__(self) -> str:
        return f"{self.description} ({EXPLAIN_COMMAND})"


_BUGS = "docs/explanation/upstream-bugs.md"
_LIMITS = "docs/explanation/evidence.md#faults-that-need-manual-intervention"

LEADS_ALONE = KnownIssue(
    "an upstream bug: after its file was damaged, the first member received the bootstrap snapshot and led alone. "
    "Compacting the logs prevents this",
    f"{_BUGS}#the-first-member-leads-alone",
)
SECOND_CLUSTER = KnownIssue(
    "a limit of Kube-OVN: if the first member in NODE_IPS loses its files and finds no leader, its start script "
    "bootstraps a second cluster, with or without a procedure",
    _LIMITS,
)
DISK_LOST_BEFORE_KICK = KnownIssue(
    "a limit of going from three members to two: a disk was lost after the old member had stopped and before its kick "
    "was committed. Replace the node to avoid this",
    _LIMITS,
)
PRE_VOTE_COUNTED = KnownIssue(
    "a bug in this OVS release: a pre-vote counted as a vote, so a server became the leader without a majority",
    f"{_BUGS}#a-pre-vote-counts-as-a-vote",
    ovs_commit="5f12cd410",
)
STUCK_JOINING = KnownIssue(
    "a bug in this OVS release: a server is still joining although its addition is committed",
    f"{_BUGS}#a-member-stays-in-the-joining-state",
    ovs_commit="af5a99737",
)
LEFT_TOO_EARLY = KnownIssue(
    "a bug in this OVS release: a server left before its removal was committed, and the others need its vote",
    f"{_BUGS}#a-server-leaves-too-early",
    ovs_commit="9d15da43b",
)
OVERLAPPING_CHANGES = KnownIssue(
    "a bug in OVS: a new leader changed the membership before it had committed an entry of its own term, so two "
    "configurations have majorities that do not overlap",
    f"{_BUGS}#two-leaders-commit",
)
CHECKER_DELETED_DATABASE = KnownIssue(
    "a bug in this Kube-OVN release: the leader checker deleted a database, because NODE_IPS listed more servers than "
    "the cluster had",
    f"{_BUGS}#the-leader-checker-deletes-the-database",
)
CHECKER_STOPPED_MEMBER = KnownIssue(
    "a bug in this Kube-OVN release: the leader checker took a leader change for a second leader, and stopped a member "
    "that was needed for quorum",
    f"{_BUGS}#the-leader-checker-stops-a-former-leader",
)


@dataclass(frozen=True, slots=True)
class KnownIssues:
    """The issues that one run matches.

    ``damage`` has left the cluster broken, so it concerns the whole run. A restart by the leader checker is usually
    harmless, so it concerns only the quorum losses in ``checker_losses``.
    """

    damage: KnownIssue | None = None
    checker_losses: tuple[QuorumSample, ...] = ()

    def describe(self, loss: QuorumSample | None = None) -> str:
        """Return the text of a failure's ``known:`` line, or "". ``loss`` is set if the failure is a quorum loss."""
        if self.damage is not None:
            return str(self.damage)
        return str(CHECKER_STOPPED_MEMBER) if loss in self.checker_losses else ""


def find_known_issues(observer: Observer) -> KnownIssues:
    """Return the issues that match the run which ``observer`` has traced. Do not query the cluster."""
    view, trace, monitor = observer.last, observer.trace, observer.monitor
    if view is None or trace is None or Capability.FAULTS not in observer.lab.capabilities:
        return KnownIssues()
    samples = monitor.get_property(WorstMargin).samples
    actions = [action for action in observer.lab.list_events() if action.at >= trace.started]
    had_lone_leader = trace.had_lone_leader or any(
        anomaly is RaftAnomaly.LONE_LEADER for _, anomaly in monitor.anomalies.found
    )
    damage = match_lost_disk(
        [(at, fault) for at, fault, had_effect in observer.lab.fired() if had_effect],
        samples,
        view,
        departing=monitor.context.leaves or _infer_departing_member(trace, view),
        had_lone_leader=had_lone_leader,
        has_second_cluster=any(violation.invariant == OneClusterId.id for violation in monitor.violations),
    )
    damage = damage or _match_deleted_database(actions) or _match_ovs_bug(monitor, view)
    # If a database really was split, the leader checker was right to stop a leader.
    if monitor.context.broken_raft or monitor.context.divided or not is_release_known_to_be_affected(view):
        return KnownIssues(damage)
    return KnownIssues(damage, tuple(_find_checker_losses(actions, samples)))


# -- Lost disks --


def match_lost_disk(
    faults: Sequence[tuple[float, Fault]],
    samples: Sequence[QuorumSample],
    view: ClusterView,
    *,
    departing: str,
    had_lone_leader: bool,
    has_second_cluster: bool,
) -> KnownIssue | None:
    """Return the known consequence of a lost disk that the run matches.

    ``faults`` had an effect. ``view`` is the last poll, and ``departing`` is the address that the run removes, if any.
    """
    losses = [
        (at, fault.kind, node.address)
        for at, fault in faults
        for node in view.nodes
        if node.name in fault.nodes and FAULT_PROPERTIES[fault.kind].loses_acknowledged_data
    ]
    is_damaged = any(kind in (FaultKind.NB_DAMAGED, FaultKind.SB_DAMAGED) for _, kind, _ in losses)
    if had_lone_leader and is_damaged:
        return LEADS_ALONE
    wiped = [(at, host) for at, kind, host in losses if kind is FaultKind.WIPE]
    if has_second_cluster and any(host in view.node_ips[:1] for _, host in wiped):
        return SECOND_CLUSTER
    if any(host != departing and _is_awaiting_kick(samples, at, departing) for at, host in wiped):
        return DISK_LOST_BEFORE_KICK
    return None


def _infer_departing_member(trace: RunTrace, view: ClusterView) -> str:
    """Return the address that a run without a plan has removed from NODE_IPS, or "" if it made any other change."""
    if not trace.changes:
        return ""
    before, after = set(trace.changes[0].action.view.node_ips), set(view.node_ips)
    removed = before - after
    return removed.pop() if len(removed) == 1 and after < before else ""


def _is_awaiting_kick(samples: Sequence[QuorumSample], at: float, departing: str) -> bool:
    """Return whether ``departing`` was the stopped one of a database's three members at the time ``at``."""
    latest = {sample.database: sample for sample in samples if sample.at <= at}
    return any(
        len(sample.members) == 3 and departing in sample.members and departing not in sample.running
        for sample in latest.values()
    )


# -- OVS --


def parse_ovs_release(version: str) -> tuple[int, int, int] | None:
    """Parse a version such as 3.5 or 3.5.2. Return None for an unknown version and for the development version."""
    parts = version.split(".")
    if len(parts) < 2 or not all(part.isdigit() for part in parts):
        return None
    major, minor, patch = (*map(int, parts), 0)[:3]
    return major, minor, patch


def _match_ovs_bug(monitor: Monitor, view: ClusterView) -> KnownIssue | None:
    release = parse_ovs_release(view.versions.ovs)
    unfixed = {bug.commit for bug in OVS_BUGS if release is not None and is_affected(release, bug)}
    matches = (issue for database in DATABASES for issue in _match_raft_events(monitor, view, database))
    return next((issue for issue in matches if not issue.ovs_commit or issue.ovs_commit in unfixed), None)


def _match_raft_events(monitor: Monitor, view: ClusterView, database: Database) -> Iterator[KnownIssue]:
    """Yield each OVS bug whose trigger and consequence both occurred in ``database``, regardless of the release."""
    violated = {violation.invariant for violation in monitor.violations if violation.database is database}
    anomalies = monitor.anomalies.found
    if not monitor.context.forgetful:  # A disk that loses votes or entries has the same consequences.
        if (database, RaftAnomaly.MISSING_VOTES) in anomalies and violated & {ElectionSafety.id, LeaderCompleteness.id}:
            yield PRE_VOTE_COUNTED
        if (database, RaftAnomaly.EARLY_CHANGE) in anomalies and QuorumOverlap.id in violated:
            yield OVERLAPPING_CHANGES
    servers = [server for server in monitor.context.chronicle.replicas.values() if server.database is database]
    states = {status.server_id: status.status for _, status in view.statuses(database)}
    running = [server for server in servers if server.sid in states and not server.left]
    if any(states[server.sid] == "joining cluster" and _has_committed_own_addition(server) for server in running):
        yield STUCK_JOINING
    if view.leader(database) is None and any(_has_left_too_early(server, running) for server in servers):
        yield LEFT_TOO_EARLY


def _has_committed_own_addition(server: ServerHistory) -> bool:
    return server.sid in server.servers and server.configuration_index <= server.commit


def _has_left_too_early(server: ServerHistory, running: Sequence[ServerHistory]) -> bool:
    """Return whether ``server`` left without a committed removal, and a running server lacks only its vote."""
    if not server.left or server.sid not in server.raft.settled:
        return False
    voters = {other.sid for other in running}
    configurations = (other.servers for other in running if server.sid in other.servers)
    return any(len(voters.intersection(members)) + 1 == majority(len(members)) for members in configurations)


# -- Kube-OVN's leader checker --


def _match_deleted_database(actions: Sequence[CheckerAction]) -> KnownIssue | None:
    has_deleted = any(action.kind is CheckerActionKind.DELETE_DATABASE for action in actions)
    return CHECKER_DELETED_DATABASE if has_deleted else None


def _find_checker_losses(actions: Sequence[CheckerAction], samples: Sequence[QuorumSample]) -> Iterator[QuorumSample]:
    """Yield the samples that lack quorum only because a member has not restarted since its leader checker exited."""
    for stop in actions:
        if stop.kind is not CheckerActionKind.EXIT:
            continue
        for sample in samples:
            if sample.at > stop.at + REPORTING_DELAY and stop.host in sample.running:
                break
            if sample.at >= stop.at - REPORTING_DELAY and sample.margin < 0 <= sample.with_running([stop.host]).margin:
                yield sample
