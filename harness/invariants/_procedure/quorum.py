"""The properties that protect quorum: P1 checks each action, and P2 checks what happened."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.cluster.event_tags import Event, EventKind
from harness.cluster.forecast import Standing
from harness.cluster.runs.quorum import QuorumSample, sample_from_view
from harness.cluster.runs.symptom import Symptom
from harness.invariants._procedure.effects import (
    current_standing,
    find_stop_method,
    find_stopped_hosts,
    kicked_host,
    predict_standing,
)
from harness.invariants._procedure.responsibility import UnnoticedFailures, is_loss_caused_by_fault, record_transfer
from harness.invariants.actions import OperatorAction
from harness.invariants.base import Damage, EndState, Grade, Invariant, Violation
from harness.invariants.fault_history import FAULT_GRACE_SECONDS
from harness.invariants.outages import ServerOutage, StopMethod, StopRequest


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

    def begin(self) -> None:
        self._unnoticed = UnnoticedFailures(self.context)

    def on_look(self, view: ClusterView) -> None:
        self._unnoticed.record_poll(view)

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

    A database's margin is the number of further server failures that it can tolerate. It is negative without quorum.
    :func:`is_loss_caused_by_fault` decides who is responsible for a loss.
    """

    id = "P2"
    statement = "A majority of each database's members is always running, unless an injected fault caused the outage."
    source = "Raft 4.4"
    damage = Damage.QUORUM

    def begin(self) -> None:
        self.margins: dict[Database, int] = {}
        self.lowest: dict[Database, int] = {}
        self.excused: set[Database] = set()
        self.samples: list[QuorumSample] = []
        """Each change of a database's members, or of which of them are running, in order."""
        self.seconds_at_zero_tolerance = 0.0
        self.seconds_without_quorum = 0.0
        self.seconds_unobserved = 0.0
        """The time during which a database's quorum was unknown. The other two totals do not include it."""
        self._unobserved: set[Database] = set()
        self._latest: dict[Database, QuorumSample] = {}
        self._measured_until = 0.0
        self._lost_at: dict[Database, float] = {}
        self._seen_with_leader: set[Database] = set()
        self._empty_clusters: frozenset[str] | None = None
        """The IDs of the clusters that led at the start, although only a server outside them had the data."""

    def on_look(self, view: ClusterView) -> None:
        self._measure_until(view.at)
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

    def on_quorum(self, sample: QuorumSample) -> None:
        self._measure_until(sample.at)
        database, margin = sample.database, sample.margin
        if not sample.is_observed:
            self._unobserved.add(database)
            return
        self._unobserved.discard(database)
        new_outages = self.context.outages.record_sample(sample)
        before = self.margins.get(database, 0)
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
        self.margins[database] = margin
        self.lowest[database] = min(margin, self.lowest.get(database, margin))

    def _measure_until(self, at: float) -> None:
        """Add the time since the last measurement to the total for the weaker database's current margin."""
        if self.margins:
            if at <= self._measured_until:
                return
            worst = min((margin for db, margin in self.margins.items() if db not in self._unobserved), default=0)
            if worst < 0:
                self.seconds_without_quorum += at - self._measured_until
            elif self._unobserved:
                self.seconds_unobserved += at - self._measured_until
            elif worst == 0:
                self.seconds_at_zero_tolerance += at - self._measured_until
        self._measured_until = at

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
            self.report_violation(message, loss.database, symptom=Symptom("quorum lost"))
