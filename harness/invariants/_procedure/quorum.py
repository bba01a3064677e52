"""The properties that protect quorum: P1 checks each action, and P2 checks what happened."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import product

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.cluster._runs.quorum import QuorumSample, sample_from_view
from harness.cluster._runs.symptom import with_symptom
from harness.cluster.event_tags import Outage
from harness.cluster.forecast import Standing
from harness.invariants._procedure.effects import find_stopped_hosts, kicked_host
from harness.invariants.actions import OperatorAction
from harness.invariants.base import EndState, Grade, Invariant
from harness.invariants.run_context import FAULT_GRACE_SECONDS
from harness.util.tagged_text import tag


class QuorumMargin(Invariant):
    """Checks the cluster's actual state before each kick, pod deletion, reboot, file removal and rollout.

    A member that failed less than :attr:`RunContext.reaction_seconds` ago still counts as live, because the procedure
    has had no time to see that failure. This does not apply to a member that the procedure stopped itself.
    """

    id = "P1"
    statement = "An action stops or removes a server only if the remaining live members form a quorum."
    source = "Raft 4.4; etcd's strict reconfiguration check, which OVSDB lacks"
    end_grade = Grade.ORDER

    def begin(self) -> None:
        self._last_seen_live: dict[tuple[Database, str], float] = {}
        self._stopping: set[tuple[Database, str]] = set()
        """The servers that the procedure has stopped, and that were still live at the last poll."""
        self._last_poll = 0.0

    def on_look(self, view: ClusterView) -> None:
        if self.context.reaction_seconds:
            self._extend_liveness_to_faults()
            live = {(database, host) for database in DATABASES for host in _current_standing(view, database).live}
            self._stopping &= live
            self._last_seen_live.update(dict.fromkeys(live - self._stopping, view.at))
            self._last_poll = view.at

    def _extend_liveness_to_faults(self) -> None:
        """Count a server that was live at the last poll as live until the first later fault on its node.

        An operator pauses between commands, so the last poll can be much older than the fault.
        """
        for (database, host), seen in self._last_seen_live.items():
            if seen == self._last_poll:
                faults = (at for at in self.context.fault_history.list_times(host) if at >= seen)
                self._last_seen_live[database, host] = min(faults, default=seen)

    def on_act(self, act: OperatorAction) -> None:
        if not act.is_own:
            return
        self._extend_liveness_to_faults()
        if not self.context.waived:
            self._check_action(act)
        if self.context.reaction_seconds:
            for server in product(DATABASES, find_stopped_hosts(act)):
                self._stopping.add(server)
                self._last_seen_live.pop(server, None)

    def _check_action(self, act: OperatorAction) -> None:
        for database in DATABASES:
            now = _current_standing(act.view, database)
            visible = Standing(now.members, now.live | self._find_unnoticed_failures(database, act.at))
            after = _standing_after(act, database, visible)
            if after is not None and after.margin < 0 <= now.margin:
                live = len(after.live & set(after.members))
                counts = f"live members: {live} of {len(after.members)}, required: {after.needed}"
                text = f"{act.actor}: {act} would leave {database} without quorum ({counts})"
                self.report_violation(with_symptom(text, f"unsafe {act.what}"), database)

    def _find_unnoticed_failures(self, database: Database, at: float) -> frozenset[str]:
        """Return the hosts that the procedure may still take to be live at the time ``at``."""
        if self.context.disturbed < 0 or not self.context.reaction_seconds:
            return frozenset()
        since = at - self.context.reaction_seconds
        return frozenset(host for (db, host), seen in self._last_seen_live.items() if db is database and seen > since)

    def at_end(self, end: EndState) -> Iterable[str]:
        problems = []
        for database in DATABASES:
            standing = Standing(health.member_hosts(end.view, database), health.live_hosts(end.view, database))
            if not standing.members or standing.margin < 0:
                live = sum(1 for host in standing.members if host in standing.live)
                counts = f"live members: {live} of {len(standing.members)}, required: {standing.needed}"
                problems.append(with_symptom(f"{database} has no quorum ({counts})", "no quorum at the end"))
        return problems


def _current_standing(view: ClusterView, database: Database) -> Standing:
    live = health.live_hosts(view, database) if view.leader(database) else health.running_hosts(view, database)
    return Standing(health.member_hosts(view, database), live)


def _standing_after(action: OperatorAction, database: Database, now: Standing) -> Standing | None:
    """Return the members and live servers after ``action``, or None if it neither stops nor removes a server."""
    if action.what == "kick" and action.database is database:
        entry = kicked_host(action)
        if entry is None:
            return None
        hosts = list(now.members)
        hosts.remove(entry)
        return Standing(tuple(hosts), now.live)
    down = find_stopped_hosts(action)
    return Standing(now.members, now.live - down) if down & set(now.members) & now.live else None


class WorstMargin(Invariant):
    """Checks that the procedure itself never causes a quorum loss, and tracks each database's fault tolerance.

    A database's margin is the number of further server failures that it can tolerate. It is negative without quorum.

    A loss is exempt if faults on the hosts in :attr:`RunContext.forgiven` explain it. Probes fail while there is no
    quorum, so the kubelet may then restart healthy servers. Further losses are therefore also exempt for three minutes
    after an exempt loss, and for three minutes after quorum returns.

    A host no longer explains a loss once its faults have ended and its servers have been running for three minutes.
    """

    id = "P2"
    statement = "A majority of each database's members is always running, unless an injected fault caused the outage."
    source = "Raft 4.4"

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
        self._running_since: dict[str, float] = {}
        """The time since which both servers of each host have been running."""
        self._initially_down: set[str] = set()
        self._recovered_at: dict[str, float] = {}

    def on_look(self, view: ClusterView) -> None:
        self._measure_until(view.at)
        if self.context.has_quorum_events:
            return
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
        self._track_recoveries(sample)
        before = self.margins.get(database, 0)
        if margin < 0 <= before:
            self._record_quorum_loss(sample.at, database, sample.members, sample.running)
        elif before < 0 <= margin and database in self.excused:
            self.excused.remove(database)
            self.context.exempt_quorum_loss(sample.at)
        self.samples.append(sample)
        self._latest[database] = sample
        self.margins[database] = margin
        self.lowest[database] = min(margin, self.lowest.get(database, margin))

    def _track_recoveries(self, sample: QuorumSample) -> None:
        """Record the faulty hosts that had recovered before ``sample``, and then which hosts are running."""
        history = self.context.fault_history
        for host, since in self._running_since.items():
            times = history.list_times(host)
            # Without either, the host's fault is still to come, or the lab has not recorded it yet.
            had_fault = bool(times) or host in self._initially_down
            if had_fault and not history.is_active(host) and sample.at - max([since, *times]) > FAULT_GRACE_SECONDS:
                self._recovered_at[host] = sample.at
        if sample.database not in self._latest:
            self._initially_down |= set(sample.members) - sample.running
        others = [latest.running for database, latest in self._latest.items() if database is not sample.database]
        running = sample.running.intersection(*others)
        self._running_since = {host: self._running_since.get(host, sample.at) for host in running}

    def _is_faulty(self, host: str, at: float) -> bool:
        context = self.context
        if context.fault_history.has_only_kubelet_faults(host) and host not in self._initially_down:
            return False
        has_started = any(start <= at for start in context.fault_history.list_times(host))
        # On a real backend, a poll can see the effect of a fault before the lab has recorded it.
        if context.ordered and host in context.awaiting_fault and not has_started:
            return False
        return not self._has_recovered(host)

    def _has_recovered(self, host: str) -> bool:
        recovered_at = self._recovered_at.get(host)
        return recovered_at is not None and all(at < recovered_at for at in self.context.fault_history.list_times(host))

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

    def _record_quorum_loss(self, at: float, database: Database, members: tuple[str, ...], up: frozenset[str]) -> None:
        """Record a quorum loss, and report a violation if the procedure caused it."""
        message = f"{database} lost quorum ({len(up & set(members))} of {len(members)} servers running)"
        self.context.hear(at, tag(message, Outage.NO_QUORUM))
        faulty = frozenset(host for host in self.context.forgiven if self._is_faulty(host, at))
        without_faulty = Standing(members, frozenset(members) - faulty)
        if without_faulty.margin < 0 or Standing(members, up | faulty).margin >= 0:
            self.excused.add(database)
            self.context.exempt_quorum_loss(at)
        elif at > self.context.excused_until and not self.context.waived:
            self.report_violation(with_symptom(message, "quorum lost"), database)
