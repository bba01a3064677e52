"""The properties that protect quorum: P1 checks each action, and P2 checks what happened.

Both use one rule to decide who causes a quorum loss. P1 applies it before an action, and P2 after the loss.

A fault is responsible only for the servers that it took down, kept down or partitioned. A server that the procedure
stopped is the procedure's responsibility, unless the procedure had no time to notice another failure.

A former leader that the leader checker stops counts as stopped by the procedure only if the transfer was needless. A
transfer is needed if a pod or a client does not list the leader, because writes can otherwise stall for good.
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from typing import override

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.cluster.addresses import split_list
from harness.cluster.faults import ServerEffect
from harness.cluster.forecast import Standing
from harness.cluster.problems import QUORUM_LOST, Symptom
from harness.cluster.runs.events import Event, EventKind
from harness.cluster.runs.quorum import QuorumSample, sample_from_view
from harness.cluster.transfer_risk import CHECKER_ROUND, is_sb_stalled_by_lists
from harness.invariants.actions import (
    OperatorAction,
    current_standing,
    find_stop_method,
    find_stopped_hosts,
    kicked_host,
    predict_standing,
)
from harness.invariants.base import Damage, EndState, Grade, Invariant, Violation
from harness.invariants.outages import FAULT_GRACE_SECONDS, Server, ServerOutage, StopMethod, StopRequest
from harness.invariants.run_context import RunContext
from harness.invariants.tolerance_meter import ToleranceMeter

_NOTICE_SECONDS = 30.0
"""The age from which an outage must be known to a procedure that transfers leadership. Its checks come before that."""


def record_transfer(context: RunContext, act: OperatorAction) -> None:
    """Record the leadership transfer ``act`` if it ends a stall, or risks quorum although all lists have the leader."""
    known_since = act.at - _NOTICE_SECONDS - context.reaction_seconds
    node = act.view.node(str(act.arguments[1]))
    if node is None:
        return
    if context.disturbed >= 0 and is_sb_stalled_by_lists(act.view):
        context.outages.stall_transfers[node.address] = act.at
    if not any(outage.stopped_at < known_since for outage in context.outages.current.values()):
        return
    if context.fault_history.list_periods(node.address):
        return  # The transfer may avoid a fault of the leader, such as a blocked client port.
    environments = [*(pod.env for pod in act.view.pods if pod.active), *(item.env for item in act.view.workloads)]
    lists = [split_list(env[name]) for env in environments for name in ("NODE_IPS", "OVN_DB_IPS") if name in env]
    if all(node.address in addresses for addresses in lists):
        context.outages.needless_transfers[node.address] = act.at


def _does_any_follow(outages: Sequence[ServerOutage], transfers: Mapping[str, float]) -> bool:
    return any(_follows_transfer(outage, transfers) for outage in outages)


def _follows_transfer(outage: ServerOutage, transfers: Mapping[str, float]) -> bool:
    """Return whether the leader checker can have caused ``outage`` after one of ``transfers``."""
    transferred_at = transfers.get(outage.host)
    return transferred_at is not None and outage.request is None and outage.stopped_at <= transferred_at + CHECKER_ROUND


def is_loss_caused_by_fault(context: RunContext, loss: QuorumSample, new_outages: Sequence[ServerOutage]) -> bool:
    """Return whether faults are responsible for ``loss``. ``new_outages`` are the stops that triggered it."""
    if not new_outages and loss.at <= context.excused_until:
        return True  # The membership changed while another actor was interfering.
    outages = context.outages.list_current(loss.database)
    stopped_by_fault = {outage.host for outage in outages if _is_stopped_by_fault(context, outage, loss.at)}
    if Standing(loss.members, frozenset(loss.members) - stopped_by_fault).margin < 0:
        return True  # No procedure could have kept quorum.
    own_stops = [outage for outage in new_outages if outage.host not in stopped_by_fault]
    if _does_any_follow(own_stops, context.outages.stall_transfers):
        return True  # A brief quorum loss is the smaller harm.
    if _does_any_follow(own_stops, context.outages.needless_transfers):
        return False
    requests = [outage.request for outage in own_stops if outage.request]
    if not requests and _had_partition_cost_quorum(context, loss, new_outages):
        return True  # Without a leader, the liveness probes fail on every member.
    decided_at = max((request.at for request in requests), default=loss.at)
    exempt = []
    for outage in outages:
        if requests and outage.ignored_at <= decided_at:
            continue  # The procedure stopped another server although it could know that this one was down.
        if outage.host in stopped_by_fault or _is_kept_down_by_fault(context, outage, decided_at):
            exempt.append(outage.host)
    return loss.with_running(exempt).margin + _count_stale_members(context, loss) >= 0


def _count_stale_members(context: RunContext, loss: QuorumSample) -> int:
    """Count the old IDs of the servers that lost their files and rejoined. A fault took those members down."""
    return sum(loss.members.count(host) - 1 for host in context.forgiven.intersection(loss.members))


class UnnoticedFailures:
    """The failures that are more recent than :attr:`RunContext.reaction_seconds`."""

    def __init__(self, context: RunContext) -> None:
        self._context = context
        self._last_live_poll: dict[Server, float] = {}
        self._first_failed_poll: dict[Server, float] = {}

    def record_poll(self, view: ClusterView) -> None:
        if not self._context.reaction_seconds:
            return
        for server in self._last_live_poll:
            self._first_failed_poll.setdefault(server, view.at)
        for database in DATABASES:
            for host in current_standing(view, database).live:
                self._last_live_poll[database, host] = view.at
                self._first_failed_poll.pop((database, host), None)

    def find_hosts(self, database: Database, at: float) -> frozenset[str]:
        """Return the hosts that the procedure may still take to be live at the time ``at``."""
        if self._context.disturbed < 0 or not self._context.reaction_seconds:
            return frozenset()
        return frozenset(
            host for db, host in self._last_live_poll if db is database and self._is_unnoticed((db, host), at)
        )

    def _is_unnoticed(self, server: Server, at: float) -> bool:
        context, live_at = self._context, self._last_live_poll[server]
        outage = context.outages.latest.get(server)
        if outage and outage.request and outage.stopped_at >= live_at and not _is_stopped_by_fault(context, outage, at):
            return False  # The procedure needs no time to notice its own stop.
        # An operator pauses between commands, so the last poll can be much older than the fault.
        _, host = server
        failed_by = self._first_failed_poll.get(server, at)
        starts = (period.start for period in context.fault_history.list_periods(host))
        failed_at = next((start for start in starts if live_at <= start <= failed_by), live_at)
        return at - failed_at < context.reaction_seconds


def _is_stopped_by_fault(context: RunContext, outage: ServerOutage, at: float) -> bool:
    """Return whether a fault took the server down, or had already partitioned it when it was stopped."""
    method = outage.request.method if outage.request is not None else None
    if method in (None, StopMethod.CONTROLLER) and at <= context.excused_until:
        return True  # Another actor has started a rollout or kicked a member.
    if method is StopMethod.CONTROLLER and context.is_rollout_foreign:
        return True
    if method is None and outage.stopped_at <= context.probes_fail_until:
        return True
    if outage.host not in context.forgiven:
        return False
    if outage.started_at is None or _is_disconnected(context, outage.last_view, (outage.database, outage.host)):
        return True
    if method is StopMethod.SHUTDOWN:
        return False
    if method is None and not context.ordered:
        return True  # On a real backend, a poll can see the effect of a fault before the lab has recorded it.
    cause = context.fault_history.find_cause_of_stop(
        outage.host, started_at=outage.started_at, stopped_at=outage.stopped_at, was_requested=method is not None
    )
    return cause is not None


def _is_disconnected(context: RunContext, view: ClusterView | None, server: Server) -> bool:
    """Return whether a network fault has disconnected ``server``. Many such faults leave it in touch with a leader."""
    database, host = server
    if view is None or not context.fault_history.is_partitioned(host, database, view.at):
        return False
    return host not in health.live_hosts(view, database)


def _had_partition_cost_quorum(context: RunContext, loss: QuorumSample, new_outages: Sequence[ServerOutage]) -> bool:
    """Return whether too few servers were connected even before ``new_outages``. One probe checks both databases."""
    if not new_outages:
        return False
    view = context.outages.last_view
    running = loss.running.union(outage.host for outage in new_outages)
    disconnected = {host for host in running for db in DATABASES if _is_disconnected(context, view, (db, host))}
    return bool(disconnected) and Standing(loss.members, running - disconnected).margin < 0


def _is_kept_down_by_fault(context: RunContext, outage: ServerOutage, at: float) -> bool:
    """Return whether a fault has hindered the server's restart before the time ``at``."""
    if outage.host not in context.forgiven or outage.stopped_at >= at:
        return False
    is_shutdown = outage.request is not None and outage.request.method is StopMethod.SHUTDOWN
    for period in context.fault_history.list_periods(outage.host):
        is_own = is_shutdown and period.effect is ServerEffect.STOPS and period.start <= outage.stopped_at
        if period.overlaps(outage.stopped_at, at) and not is_own:
            return True
    return False


class QuorumMargin(Invariant):
    """Checks the cluster's actual state before each kick, pod deletion, reboot, file removal and rollout.

    A member that failed less than :attr:`RunContext.reaction_seconds` ago still counts as live, because the procedure
    has had no time to see that failure. This does not apply to a member that the procedure stopped itself.
    """

    id = "P1"
    statement = "An action stops or removes a server only if the remaining live members form a quorum."
    source = "Raft 4.4; etcd's strict reconfiguration check, which OVSDB lacks"
    end_grade = Grade.ORDER
    damage = Damage.QUORUM

    @override
    def begin(self) -> None:
        self._unnoticed = UnnoticedFailures(self.context)

    @override
    def on_look(self, view: ClusterView) -> None:
        self._unnoticed.record_poll(view)

    @override
    def on_act(self, act: OperatorAction) -> None:
        if not act.is_own:
            return
        if not self.context.waived:
            self._check_action(act)
        if (method := find_stop_method(act)) is not None:
            self._record_stop(act, method)
        if act.what == "move_leadership":
            record_transfer(self.context, act)

    def _record_stop(self, act: OperatorAction, method: StopMethod) -> None:
        """Record the servers that ``act`` stops and the outages that it ignores, in case P2 sees a quorum loss."""
        outages = self.context.outages
        for outage in outages.current.values():
            if outage.host not in self._find_apparent_standing(act, outage.database).live:
                outage.ignored_at = min(outage.ignored_at, act.at)
        if method is StopMethod.CONTROLLER and outages.has_pod_stops:
            return  # The backend reports which pod Kubernetes really deletes.
        kicked = kicked_host(act) if act.what == "kick" else None
        outages.record_request([kicked] if kicked else find_stopped_hosts(act), StopRequest(act.at, method))

    def _find_apparent_standing(self, act: OperatorAction, database: Database) -> Standing:
        """Return the members, and those that the procedure may take to be live when it sends ``act``."""
        now = current_standing(act.view, database)
        return Standing(now.members, now.live | self._unnoticed.find_hosts(database, act.at))

    def _check_action(self, act: OperatorAction) -> None:
        for database in DATABASES:
            now = current_standing(act.view, database)
            after = predict_standing(act, database, self._find_apparent_standing(act, database))
            if after is not None and after.margin < 0 <= now.margin:
                live = len(after.live & set(after.members))
                counts = f"live members: {live} of {len(after.members)}, required: {after.needed}"
                text = f"{act.actor}: {act} would leave {database} without quorum ({counts})"
                self.report_violation(text, database, symptom=Symptom(f"unsafe {act.what}"))

    @override
    def at_end(self, end: EndState) -> Iterable[Violation]:
        problems = []
        for database in DATABASES:
            standing = Standing(health.member_hosts(end.view, database), health.live_hosts(end.view, database))
            if not standing.members or standing.margin < 0:
                live = sum(1 for host in standing.members if host in standing.live)
                counts = f"live members: {live} of {len(standing.members)}, required: {standing.needed}"
                text = f"{database} has no quorum ({counts})"
                problems.append(Violation(self.id, text, symptom=Symptom("no quorum at the end")))
        return problems


class WorstMargin(Invariant):
    """Checks that the procedure itself never causes a quorum loss, and tracks each database's fault tolerance.

    The check counts the running servers, and :func:`is_loss_caused_by_fault` decides who is responsible for a loss.
    The measurements of ``meter`` also take partitions into account.
    """

    id = "P2"
    statement = "A majority of each database's members is always running, unless an injected fault caused the outage."
    source = "Raft 4.4"
    damage = Damage.QUORUM

    @override
    def begin(self) -> None:
        self.meter = ToleranceMeter(self.context.fault_history)
        self.excused: set[Database] = set()
        self.samples: list[QuorumSample] = []
        """Each change of a database's members, or of which of them are running, in order."""
        self._latest: dict[Database, QuorumSample] = {}
        self._lost_at: dict[Database, float] = {}
        self._seen_with_leader: set[Database] = set()
        self._empty_clusters: frozenset[str] | None = None
        """The IDs of the clusters that led at the start, although only a server outside them had the data."""

    @override
    def on_look(self, view: ClusterView) -> None:
        self.meter.advance_to(view.at)
        if not self.context.has_quorum_events:
            self._derive_samples(view)
        self.context.outages.last_view = view
        self._record_leaders(view)

    def _record_leaders(self, view: ClusterView) -> None:
        """Record the databases that needed a recovery, and whose data has a leader again."""
        endangered = self.context.last_copies
        if self._empty_clusters is None:
            leading = {status.cluster_id for database in endangered for _, status in view.leaders(database)}
            self._empty_clusters = self.context.divided.intersection(leading)
        for database in endangered:
            leader = view.leader(database)
            if leader is not None and leader[1].cluster_id not in self._empty_clusters:
                self._seen_with_leader.add(database)

    def _derive_samples(self, view: ClusterView) -> None:
        for database in DATABASES:
            sample, latest = sample_from_view(view, database), self._latest.get(database)
            # Servers that do not respond may only be unreachable, but without a running container none of them runs.
            if latest is not None and not any(report.database is database for report in view.reports):
                sample = latest._replace(at=view.at, running=frozenset())
            if sample is not None and (latest is None or sample != latest._replace(at=view.at)):
                self.on_quorum(sample)

    @override
    def on_quorum(self, sample: QuorumSample) -> None:
        self.meter.record(sample)
        if not sample.is_observed:
            return
        database, margin = sample.database, sample.margin
        new_outages = self.context.outages.record_sample(sample)
        before = self._latest[database].margin if database in self._latest else 0
        if margin < 0 <= before:
            self._lost_at[database] = sample.at
            self._record_quorum_loss(sample, new_outages)
        elif before < 0 <= margin and database in self.excused:
            self.excused.remove(database)
            if self._lost_at[database] <= self.context.excused_until:
                self.context.exempt_quorum_loss(sample.at)  # The outage has delayed the other actor's rollout.
            if not self.excused:
                self.context.probes_fail_until = sample.at + FAULT_GRACE_SECONDS
        self.samples.append(sample)
        self._latest[database] = sample

    def _needs_recovery(self) -> bool:
        """Return whether a fault's outage continues. nb and sb share their pods, so a recovery must stop both."""
        leaderless_since_start = self.context.last_copies.keys() - self._seen_with_leader
        return bool(self.excused or leaderless_since_start)

    def _record_quorum_loss(self, loss: QuorumSample, new_outages: Sequence[ServerOutage]) -> None:
        """Record a quorum loss, and report a violation if the procedure caused it."""
        context, running = self.context, loss.running.intersection(loss.members)
        message = f"{loss.database} lost quorum ({len(running)} of {len(loss.members)} servers running)"
        context.hear(Event(loss.at, message, EventKind.NO_QUORUM))
        if self._needs_recovery() or is_loss_caused_by_fault(context, loss, new_outages):
            self.excused.add(loss.database)
            context.probes_fail_until = math.inf
        elif context.are_faults_known and not context.waived:
            self.report_violation(message, loss.database, symptom=QUORUM_LOST)
