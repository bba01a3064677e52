"""Properties that a membership procedure must preserve, including the required order of its actions."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from itertools import product

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, MemberStatus, ServerEntry, health, rollout_order
from harness.cluster._ovs_restart.deferred_lists import can_defer, find_deferred
from harness.cluster._runs.quorum import QuorumSample, sample_from_view
from harness.cluster._runs.symptom import with_symptom
from harness.cluster._unqueried import find_unqueried_voters
from harness.cluster.addresses import host_of, split_list
from harness.cluster.event_tags import Outage
from harness.cluster.forecast import Standing
from harness.cluster.health import majority
from harness.cluster.nb_leader import is_membership_settled
from harness.cluster.problem_tags import ProblemKind, SetBy, ValueMismatch
from harness.cluster.raft_status import KICK_ACCEPTED_PREFIXES
from harness.cluster.saved_fields import has_temporary_min_ready, original_min_ready_seconds
from harness.invariants.actions import AUTOMATION, STOP_SERVERS, Ending, OperatorAction
from harness.invariants.base import EndState, Grade, Invariant
from harness.invariants.ghost_state import ServerHistory
from harness.invariants.run_context import FAULT_GRACE_SECONDS
from harness.util.tagged_text import tag


def kicked_server(act: OperatorAction) -> ServerEntry | None:
    """Return the configured server that the kick ``act`` targets by ID, ID prefix or address.

    Return None if no server or more than one server matches.
    """
    assert act.database is not None, "a kick must specify a database"
    text = str(act.arguments[2])
    servers = health.members(act.view, act.database)
    exact = [entry for entry in servers if entry.address == text]
    matches = exact or [entry for entry in servers if entry.sid4.startswith(text[:4])]
    return matches[0] if len(matches) == 1 else None


def kicked_host(act: OperatorAction) -> str | None:
    """Return the host of :func:`kicked_server`, or None."""
    entry = kicked_server(act)
    return host_of(entry.address) if entry is not None else None


def kicks_stale_member(act: OperatorAction) -> bool:
    """Check whether the kick ``act`` targets a stale member that shares its host with another configured server."""
    server = kicked_server(act)
    if server is None or act.database is None:
        return False
    configured, stale = health.stale_members_at(act.view, act.database, host_of(server.address))
    return server in stale and len(configured) > 1


def is_removal_committed(view: ClusterView, database: Database, gone: ServerEntry) -> bool:
    """Check whether the removal of ``gone`` is committed on the leader and known to a majority of the members.

    The response "started removal" does not guarantee this (ovsdb/raft.c). Another server at the same address is treated
    as a different server.
    """
    pair = view.leader(database)
    if pair is None or _lists_server(pair[1], gone) or pair[1].removing or not pair[1].own_term_committed:
        return False
    members = {entry.sid4 for entry in pair[1].servers}
    statuses = [status for _, status in view.statuses(database) if status.server_id[:4] in members]
    informed = sum(not _lists_server(status, gone) for status in statuses)
    return informed >= majority(len(members)) if members else False


def _lists_server(status: MemberStatus, server: ServerEntry) -> bool:
    return any(entry.sid4 == server.sid4 and entry.address == server.address for entry in status.servers)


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
            for server in product(DATABASES, _stopped_hosts(act)):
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
    down = _stopped_hosts(action)
    return Standing(now.members, now.live - down) if down & set(now.members) & now.live else None


def _stopped_hosts(action: OperatorAction) -> frozenset[str]:
    """Return the hosts whose servers ``action`` stops."""
    view = action.view
    central = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.address]
    if action.what == "delete_pod":
        return frozenset(pod.address or "" for pod in central if pod.name == action.arguments[0])
    if action.what == "resume" and action.arguments[0] == CENTRAL and (workload := view.workload(CENTRAL)) is not None:
        victim = rollout_order.next_victim(view, workload)
        return frozenset(() if victim is None or victim.address is None else (victim.address,))
    if action.what == "delete_pods" and action.arguments[0] == CENTRAL:
        return frozenset(pod.address or "" for pod in central)
    if action.what in ("remove_directory", STOP_SERVERS):
        node = view.node(str(action.arguments[0]))
        return frozenset((node.address,)) if node is not None else frozenset()
    return _find_first_restart(view) if _starts_rollout(action) else frozenset()


def _find_first_restart(view: ClusterView) -> frozenset[str]:
    """Return the host whose pod a new rollout deletes first, but only while a member is down.

    If all members are running, P2 checks the actual result of the rollout, which needs no prediction.
    """
    if not any(health.is_down(view, host) for host in health.all_member_hosts(view)):
        return frozenset()
    pods = [pod for pod in view.pods_of(CENTRAL) if pod.active]
    first = min(pods, key=lambda pod: rollout_order.deletion_sort_key(view, pod), default=None)
    return frozenset((first.address,)) if first is not None and first.ready and first.address else frozenset()


def _starts_rollout(action: OperatorAction) -> bool:
    """Check whether ``action`` changes the pod template of ovn-central while its rollout is not paused."""
    if action.what not in ("set_env", "restart_rollout") or action.arguments[1] != CENTRAL:
        return False
    central = action.view.workload(CENTRAL)
    if central is None or central.paused or central.available < central.replicas:
        return False  # A rollout deletes no Ready pod while another pod is unavailable.
    return action.what == "restart_rollout" or central.env.get(str(action.arguments[2])) != action.arguments[3]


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


class KickPrecondition(Invariant):
    """Checks the preconditions of each kick in the cluster's actual state, not in the operator's view of it."""

    id = "P3"
    statement = (
        "A kick requires exactly one leader and no pending membership change. It must target the departing server, "
        "and another server must have all committed entries."
    )
    source = "ovsdb-server(1), cluster/kick; raft.c; Kube-OVN documentation"

    def on_act(self, act: OperatorAction) -> None:
        if act.what != "kick" or not act.is_own or act.database is None:
            return
        host = kicked_host(act)
        if host is None:
            return  # The leader rejects a kick of an unknown server.
        database, view, departing = act.database, act.view, self.context.leaves
        problems = []
        if departing and host != departing and not kicks_stale_member(act):
            problems.append(f"the member to remove is {departing}")
        leaders = [pair for pair in view.leaders(database) if pair[1].cluster_id not in self.context.strangers]
        if self.context.has_unnoticed_fault:
            pass  # The fault may have changed the leader after the procedure checked it.
        elif len(leaders) != 1:
            leader_list = ", ".join(f"{node} in term {status.term}" for node, status in leaders)
            problems.append(f"there are several leaders: {leader_list}" if leaders else "there is no leader")
        else:
            problems += self._check_leader(leaders[0][1], host)
        for problem in problems:
            self.report_violation(f"{database}: unsafe kick of {host}: {problem}", database)

    def _check_leader(self, leader: MemberStatus, host: str) -> list[str]:
        """Return the reasons why ``leader`` must not kick the server at ``host`` now."""
        problems = []
        if leader.change_pending:
            problems.append("another membership change is pending")
        # The leader's commit index. Another server must have stored the entries up to this index.
        committed = leader.log_end - 1 - leader.uncommitted
        kicked_ids = {entry.sid4 for entry in leader.entry_at(host)}
        others = [entry for entry in leader.servers if entry.sid4 not in kicked_ids]
        if not any(entry.is_self or (entry.match_index or 0) >= committed for entry in others):
            problems.append("no other live server has all committed entries")
        return problems


class KickConfirmed(Invariant):
    """Checks that a kick is committed before the same operator makes its next change or reports success.

    Repeating the same kick is allowed. So is a kick of the same member from the other database, which is a separate
    Raft cluster. If the leader has dropped the kick, a leadership transfer is also allowed. The transfer may be needed
    so that a member's pod can start, and the kick cannot be repeated until that member is back.

    A dropped kick is also ignored after a run has stopped with an error, because the next run plans from the actual
    members.
    """

    id = "P4"
    statement = (
        "After a kick, the procedure makes no other change until a majority of the remaining members has committed "
        "the removal. It may kick the same member from the other database."
    )
    source = "raft.c, raft_unixctl_kick (it responds before the removal is committed)"

    def begin(self) -> None:
        self._pending_kicks: dict[Database, ServerEntry] = {}
        self._reported: set[Database] = set()

    @property
    def has_pending_kick(self) -> bool:
        return bool(self._pending_kicks)

    def on_look(self, view: ClusterView) -> None:
        """Stop tracking the kicks that are now committed. Later server failures cannot undo a committed removal."""
        for database, kicked in list(self._pending_kicks.items()):
            if is_removal_committed(view, database, kicked):
                del self._pending_kicks[database]

    def on_act(self, act: OperatorAction) -> None:
        if not act.is_own:
            return
        self.on_look(act.view)
        for database, kicked in list(self._pending_kicks.items()):
            if database in self._reported and is_membership_settled(act.view, database):
                del self._pending_kicks[database]
                continue
            if act.what == "move_leadership" and is_membership_settled(act.view, database):
                continue
            if act.what == "kick" and act.database is not database and kicked_host(act) == host_of(kicked.address):
                continue
            repeated = kicked_server(act) if act.what == "kick" and act.database is database else None
            if repeated is None or (repeated.sid4, repeated.address) != (kicked.sid4, kicked.address):
                del self._pending_kicks[database]
                text = f"{database}: {act} ran before the removal of {host_of(kicked.address)} was committed"
                self.report_violation(text, database)

    def on_answer(self, act: OperatorAction, answer: str | None) -> None:
        if act.what != "kick" or not act.is_own or act.database is None:
            return
        if (answer is None or answer.startswith(KICK_ACCEPTED_PREFIXES)) and (kicked := kicked_server(act)) is not None:
            self._pending_kicks[act.database] = kicked
            self._reported.discard(act.database)

    def on_ending(self, ending: Ending) -> None:
        for database, kicked in self._pending_kicks.items():
            if ending.how == "done" and not is_removal_committed(ending.view, database, kicked):
                text = f"{database}: success was reported before the removal of {host_of(kicked.address)} committed"
                self.report_violation(text, database)
        if ending.how == "done":
            self._pending_kicks.clear()
        elif ending.how == "stopped":
            self._reported.update(self._pending_kicks)


class FilesAfterRemoval(Invariant):
    """Checks that files are deleted after a node's removal, and not before.

    Deleting a member's files destroys a copy that counts towards quorum, and leaves a stale member. Files that remain
    on a retired node restart the old server when the node is reused. Files that a fault restores after their deletion
    are exempt. So are the files on a node that was NotReady when the guarded procedure finished, because it cannot
    reach them, and asks the operator to clear them.
    """

    id = "P5"
    statement = (
        "A node's database files are deleted only after it has left both databases. At the end, a removed node that "
        "is reachable has no database file, saved Raft header or ovn-central pod."
    )
    source = (
        'Jepsen, membership nemesis: "Removing data is unsafe unless we can prove the node has been properly removed"; '
        "kube-ovn #6721"
    )
    describes_effects = True
    end_grade = Grade.ORDER

    def begin(self) -> None:
        self._cleared: dict[str, float] = {}
        self._left_to_operator: set[str] = set()

    def on_ending(self, ending: Ending) -> None:
        if self.context.gated and ending.how == "done":
            self._left_to_operator = {node.name for node in ending.view.nodes if not node.ready}

    def on_act(self, act: OperatorAction) -> None:
        if act.what != "remove_directory" or not act.is_own:
            return
        node = act.view.node(str(act.arguments[0]))
        if node is None:
            return
        self._cleared[node.name] = act.at
        file_names = act.arguments[1:2] and act.arguments[1]
        for database in DATABASES:
            if isinstance(file_names, tuple) and file_names and database.file not in file_names:
                continue
            if database in self.context.last_copies:
                continue  # No member can be removed without quorum. P14 checks that a copy remains.
            if any(host_of(entry.address) == node.address for entry in health.members(act.view, database)):
                text = f"{act.actor} deleted the database files on {node.name}, which is still a member of {database}"
                self.report_violation(text, database)

    def at_end(self, end: EndState) -> Iterable[str]:
        problems = []
        for name in end.retired:
            node, pod = end.view.node(name), end.view.central_pod(name)
            reachable = node is not None and node.ready
            if pod is not None and reachable and pod.phase == "Running":
                text = f"pod {pod.name} is still running on the removed node {name}"
                problems.append(tag(with_symptom(text, "pod left", name), SetBy("scale", CENTRAL)))
            files = end.files.get(name)
            cleared_at = self._cleared.get(name)
            was_restored = cleared_at is not None and self.context.put_back.get(name, -1.0) >= cleared_at
            is_exempt = was_restored or name in self._left_to_operator
            if reachable and not is_exempt and files is not None and files.databases:
                text = f"the removed node {name} still has {', '.join(files.databases)}"
                problems.append(tag(with_symptom(text, "files left", name), SetBy("remove_directory", name)))
        return problems


class JoinSource(Invariant):
    """Checks how a server with a new database file joins its cluster.

    A server whose disk was wiped by a fault is exempt. Regardless of the procedure, Kube-OVN's start script makes it
    join with a new ID while its old ID is still a member.
    """

    id = "P6"
    statement = (
        "A joining server contacts at least one current member, and no other server ID is configured at its address."
    )
    source = "ovsdb-tool(1), join-cluster; kube-ovn #6907; OVS adc588f96"

    def on_open(
        self, server: ServerHistory, last: ServerHistory | None, joining: bool, remotes: tuple[str, ...]
    ) -> None:
        members = self.context.chronicle.members(server.database, remotes)
        if not joining or not members or server.source.node in self.context.forgetful:
            return
        if not set(remotes) & set(members.values()):
            self.report_server_violation(server, f"tried to join through non-members only: {','.join(remotes)}")
        for sid, address in members.items():
            if address == server.address and sid != server.sid:
                text = f"tried to join at {address}, which the stale member {sid[:4]} still uses"
                self.report_server_violation(server, with_symptom(text, "address in use"))


LEADERSHIP_ACTIONS = ("move_leadership", "kick")
"""The mutations that can leave one database without a leader for a few seconds."""
RESTARTING_ACTIONS = ("delete_pod", "delete_pods", "set_env", "scale", "resume")
"""The mutations that restart servers of both databases."""


class NewMemberVotes(Invariant):
    """Checks that the new member is a voter when the procedure reports success.

    If the new member has started to join, it must also be a voter before the old member is kicked. The status "cluster
    member" does not prove that a server is a voter (ovsdb/raft.c).

    A new member that has been a voter may temporarily lack a leader at the end. This is exempt if the cause is a
    fault, or another actor that transfers leadership or restarts the leader or the new member. A member that has never
    been a voter is not exempt.
    """

    id = "P7"
    statement = (
        "When a join is reported complete, the leader and the new member agree that it is a caught-up voter in nb and "
        "sb."
    )
    source = "kube-ovn #6907 (a server was joining for 7 days while its probes passed)"
    grade = Grade.ORDER

    def begin(self) -> None:
        self._voted: set[Database] = set()
        self._last_interference: dict[Database, float] = {}

    def on_look(self, view: ClusterView) -> None:
        if self.context.comes:
            for database in DATABASES:
                if database not in self._voted and health.is_voter(view, database, self.context.comes):
                    self._voted.add(database)

    def on_act(self, act: OperatorAction) -> None:
        self.on_look(act.view)
        if not act.is_own:
            self._record_interference(act)
            return
        new_address = self.context.comes
        if act.what != "kick" or not new_address or act.database is None or kicks_stale_member(act):
            return
        others = (health.member_hosts(act.view, database) for database in DATABASES if database is not act.database)
        if act.database in self._voted and any(hosts and kicked_host(act) not in hosts for hosts in others):
            # The old member was already kicked from the other database, so this kick completes the removal. Waiting
            # for a new member that has since become unresponsive would lose quorum.
            return
        pair = act.view.leader(act.database)
        present = (
            [server.address for server in pair[1].servers] + [server.address for server in pair[1].adding]
            if pair
            else []
        )
        if new_address in map(host_of, present) and not health.is_voter(act.view, act.database, new_address):
            text = f"{act.database}: kick sent before the new member {new_address} became a voter"
            self.report_violation(with_symptom(text, "early kick", new_address), act.database)

    def _record_interference(self, act: OperatorAction) -> None:
        """Record the time at which another actor restarted servers or changed the leader."""
        if act.what in RESTARTING_ACTIONS:
            for database in DATABASES:
                self._last_interference[database] = act.at
        elif act.what in LEADERSHIP_ACTIONS and act.database is not None:
            self._last_interference[act.database] = act.at

    def on_ending(self, ending: Ending) -> None:
        if ending.how != "done" or not ending.comes:
            return
        for database in DATABASES:
            if health.is_voter(ending.view, database, ending.comes) or self._is_exempt(ending, database):
                continue
            text = f"{database}: success was reported, but {ending.comes} is not a caught-up voter"
            self.report_violation(with_symptom(text, "not a voter", ending.comes), database)

    def _is_exempt(self, ending: Ending, database: Database) -> bool:
        """Check whether a fault or another actor explains why the new member, which was a voter, is not one now.

        Property P8 checks the member again in the end state.
        """
        if database not in self._voted:
            return False
        if self.context.has_recent_fault:
            return True
        last = self._last_interference.get(database)
        if last is None or ending.at - last >= FAULT_GRACE_SECONDS:
            return False
        pods = [pod for pod in ending.view.pods_of(CENTRAL) if pod.address == ending.comes and pod.active]
        pair = ending.view.leader(database)
        return pair is None or pair[1].change_pending or not any(pod.ready for pod in pods)


def _tag_mismatch(text: str, subject: str, observed: Collection[str], expected: Collection[str]) -> str:
    """Return the violation message ``text`` with a :class:`ValueMismatch` attached as machine-readable metadata.

    The metadata holds the addresses that are in only one of ``observed`` and ``expected``. An empty address, from a pod
    that has none yet, is ignored. The symptom names ``subject``, and says whether addresses are missing or unexpected.
    """
    missing, unexpected = {*expected} - {*observed}, {*observed} - {*expected}
    text = with_symptom(text, f"{subject}: {len(missing)} missing, {len(unexpected)} unexpected")
    return tag(text, ValueMismatch(frozenset(host for host in missing | unexpected if host)))


class SameMembers(Invariant):
    id = "P8"
    statement = "Every member of nb and sb has exactly the expected addresses in its configuration, each listed once."
    source = "ovn-kubernetes #1717; kube-ovn #7112"
    grade = Grade.ORDER

    def at_end(self, end: EndState) -> Iterable[str]:
        expected = sorted(end.expected)
        for database in DATABASES:
            statuses = {host_of(status.address): status for _, status in end.view.statuses(database)}
            for host in expected:
                if (status := statuses.get(host)) is None:
                    text = f"{database} server at {host} is not responding"
                    if host in find_unqueried_voters(end.view, database):
                        text = f"{database} server at {host} still votes, but cannot be queried; check its kubelet"
                    yield with_symptom(text, "unresponsive", host)
                    continue
                if (configured := sorted(host_of(server.address) for server in status.servers)) != expected:
                    text = (
                        f"{database} server at {host} has members {','.join(configured)}, expected {','.join(expected)}"
                    )
                    if set(expected) <= set(configured):
                        text = tag(text, SetBy("kick", database))
                    yield _tag_mismatch(text, "members", [host, *configured], expected)
                if not status.is_member:
                    text = f"{database} server at {host} is not a member (status: {status.status})"
                    yield with_symptom(text, f"status {status.status}", host)


class AddressAgreement(Invariant):
    """Checks each workload's address list, and the list with which each of its running pods was created.

    Pods on unreachable nodes are skipped, because they cannot be restarted.
    """

    id = "P9"
    statement = (
        "NODE_IPS and OVN_DB_IPS (in workloads and running pods), the labeled nodes and the Ready ovn-central pods "
        "all match the expected members. ovn-central has one replica per member. A DaemonSet whose update is deferred "
        "on purpose lists a member of every quorum."
    )
    source = "kube-ovn #6721, #6815"
    grade = Grade.ORDER

    def at_end(self, end: EndState) -> Iterable[str]:
        expected = sorted(end.expected)
        return [*self._check_address_lists(end, expected), *self._check_placement(end, expected)]

    def _check_address_lists(self, end: EndState, expected: list[str]) -> list[str]:
        """Check NODE_IPS and OVN_DB_IPS in each workload and in its running pods."""
        problems = []
        expected_text = ",".join(expected)
        reachable = {node.name for node in end.view.nodes if node.ready}
        for workload in end.view.workloads:
            if self._may_stay_outdated(end, workload.name) and can_defer(end.view, workload, expected):
                continue
            variable = "NODE_IPS" if workload.name == CENTRAL else "OVN_DB_IPS"
            running = [pod for pod in end.view.pods_of(workload.app) if pod.active and pod.node in reachable]
            outdated = [
                pod.name for pod in running if variable in pod.env and sorted(split_list(pod.env[variable])) != expected
            ]
            listed = sorted(split_list(workload.env.get(variable, "")))
            if variable in workload.env and listed != expected:
                text = f"{workload.ref} has {variable} {','.join(listed)}, expected {expected_text}"
                text = _tag_mismatch(text, workload.ref, listed, expected)
                problems.append(tag(text, SetBy("set_env", workload.name)))
            elif outdated:
                text = f"{workload.ref} has pods with outdated {variable} ({len(outdated)}, including {outdated[0]})"
                problems.append(
                    tag(with_symptom(text, f"{workload.ref}: outdated pods"), SetBy("delete_pods", workload.app))
                )
        return problems

    def _may_stay_outdated(self, end: EndState, name: str) -> bool:
        """Return whether this procedure defers the update, or an earlier one did and the members are unchanged.

        A procedure that merely forgets the update must fail, because repeating it would disconnect every node.
        """
        if end.defers_ovs_restart:
            return True
        if end.before is None or set(end.before.node_ips) != end.expected:
            return False
        return any(workload.name == name for workload in find_deferred(end.before))

    def _check_placement(self, end: EndState, expected: list[str]) -> list[str]:
        """Check the labeled nodes, the Ready ovn-central pods and the replica count."""
        problems = []
        expected_text = ",".join(expected)
        labelled = sorted(node.address for node in end.view.labelled())
        if labelled != expected:
            text = f"the labeled nodes are {','.join(labelled)}, expected {expected_text}"
            wrong_node = end.view.name_at(min({*labelled} ^ {*expected}, default=""))
            problems.append(tag(_tag_mismatch(text, "labels", labelled, expected), SetBy("label_node", wrong_node)))
        pods = [p for p in end.view.pods_of(CENTRAL) if not p.terminating and p.phase in ("Running", "Pending")]
        ready = sorted(pod.address or "" for pod in pods if pod.ready)
        if ready != expected:
            text = f"Ready ovn-central pods are at {','.join(ready)}, expected {expected_text}"
            problems.append(_tag_mismatch(text, "Ready pods", ready, expected))
        central = end.view.workload(CENTRAL)
        if central is not None and central.replicas != len(expected):
            text = f"{central.ref} has {central.replicas} replicas, expected {len(expected)}"
            text = with_symptom(text, f"replicas: {central.replicas - len(expected):+}")
            problems.append(tag(text, ValueMismatch(), SetBy("scale", CENTRAL)))
        return problems


class Resumable(Invariant):
    """Checks that rerunning the command is safe. P8, P9 and P13 check that a resumed run has the same end state."""

    id = "P10"
    statement = (
        "Rerunning an interrupted command completes it or is refused. Rerunning a completed command changes nothing."
    )
    source = "ovnswap's own requirement: commands are idempotent"
    grade = Grade.ORDER

    def begin(self) -> None:
        self._was_interrupted = False
        self._last = ""

    def on_ending(self, ending: Ending) -> None:
        if self._last == "done" and ending.acts:
            self.report_violation(f"rerunning the completed command changed the cluster (changes: {ending.acts})")
        self._was_interrupted = self._was_interrupted or ending.how == "died"
        self._last = ending.how

    def at_end(self, end: EndState) -> Iterable[str]:
        if self._was_interrupted and self._last not in ("done", "refused"):
            text = f"rerunning the command did not finish the interrupted run (outcome: {self._last})"
            return [with_symptom(text, "not resumed")]
        return []


class SerialActors(Invariant):
    """Detects overlapping kicks. Two different kicks on successive leaders can split a four-member cluster."""

    id = "P11"
    statement = "No actor kicks a server while another actor's kick of a different server is uncommitted."
    source = "ovn-kubernetes #1747 (automation that kicks members)"

    def begin(self) -> None:
        self._pending_kicks: dict[Database, tuple[str, ServerEntry]] = {}

    def on_look(self, view: ClusterView) -> None:
        for database, (_, kicked) in list(self._pending_kicks.items()):
            if is_removal_committed(view, database, kicked):
                del self._pending_kicks[database]

    def on_act(self, act: OperatorAction) -> None:
        database = act.database
        if act.what != "kick" or database is None:
            return
        server = kicked_server(act)
        if database in self._pending_kicks and server is not None:
            actor, earlier = self._pending_kicks[database]
            host, other = host_of(server.address), host_of(earlier.address)
            is_other = (server.sid4, host) != (earlier.sid4, other)
            if actor != act.actor and is_other and not is_removal_committed(act.view, database, earlier):
                text = f"{act.actor} kicked {host} from {database} before {actor}'s kick of {other} was committed"
                self.report_violation(
                    tag(text, ProblemKind.KICK_BY_AUTOMATION) if act.actor == AUTOMATION else text, database
                )

    def on_answer(self, act: OperatorAction, answer: str | None) -> None:
        if act.what == "kick" and act.database is not None and (answer is None or "removal" in answer):
            server = kicked_server(act)
            if server is not None:
                self._pending_kicks[act.database] = (act.actor, server)


class NotVacuous(Invariant):
    """Rejects vacuous runs. A run with no changes or no client writes would satisfy every other property."""

    id = "P12"
    statement = "A successful run has changed the membership of both databases while a client was writing to them."
    source = 'CCF: DebugInv*; stateright and Antithesis: "sometimes"'
    grade = Grade.RUN

    def begin(self) -> None:
        self._action_count = 0
        self._kicked_by_others: set[tuple[Database, str]] = set()
        self._added_by_others: set[str] = set()
        self._last: Ending | None = None

    def on_act(self, act: OperatorAction) -> None:
        """Track other actors that kick a member or add an address to NODE_IPS."""
        if act.is_own:
            return
        if act.what == "kick" and act.database is not None and (host := kicked_host(act)) is not None:
            self._kicked_by_others.add((act.database, host))
        elif act.what == "set_env" and act.arguments[1:3] == ("ovn-central", "NODE_IPS"):
            self._added_by_others.update(split_list(str(act.arguments[3])))

    def on_ending(self, ending: Ending) -> None:
        self._action_count += ending.acts
        self._last = ending

    def at_end(self, end: EndState) -> Iterable[str]:
        last, before = self._last, end.before
        if last is None or last.how != "done" or before is None or not (last.leaves or last.comes):
            return []
        problems = (
            []
            if self._action_count or self._was_done_by_others(last, before)
            else ["the run succeeded without any change"]
        )
        for database in DATABASES:
            initial_members = health.member_hosts(before, database)
            if (not last.leaves or last.leaves not in initial_members) and (
                not last.comes or last.comes in initial_members
            ):
                problems.append(f"{database} already had the requested members before the run")
            if end.history is not None and not end.history.acknowledged(database):
                problems.append(with_symptom(f"{database} acknowledged no client writes during the run", "no writes"))
        return problems

    def _was_done_by_others(self, last: Ending, before: ClusterView) -> bool:
        """Check whether other actors made the entire change, which left the procedure nothing to do."""
        members = {database: health.member_hosts(before, database) for database in DATABASES}
        is_removed = all((db, last.leaves) in self._kicked_by_others for db in DATABASES if last.leaves in members[db])
        is_added = all(last.comes in members[db] for db in DATABASES) or last.comes in self._added_by_others
        return (not last.leaves or is_removed) and (not last.comes or is_added)


class RolloutRestored(Invariant):
    """Detects a rollout that was left paused, which no other property would notice.

    A rollout that was already paused before the run is exempt. The exception is a rollout that also had ovnswap's
    minReadySeconds, because an interrupted run paused it, and this run must resume it.
    """

    id = "P13"
    statement = "At the end, no workload is left paused, and each has its original minReadySeconds."
    source = "Kubernetes: a paused Deployment does not roll out template changes"
    grade = Grade.ORDER

    def at_end(self, end: EndState) -> Iterable[str]:
        problems = []
        for workload in end.view.workloads:
            before = end.before.workload(workload.name) if end.before is not None else None
            if workload.paused and (before is None or not before.paused or has_temporary_min_ready(before)):
                text = with_symptom(f"{workload.ref} was left paused", f"{workload.ref}: paused")
                problems.append(tag(text, ProblemKind.LEFT_PAUSED, SetBy("pause", workload.name)))
            if before is None or workload.min_ready_seconds == original_min_ready_seconds(before):
                continue
            if workload.min_ready_seconds != before.min_ready_seconds:
                previous = f"originally {before.min_ready_seconds}"
                text = f"{workload.ref} was left with minReadySeconds {workload.min_ready_seconds} ({previous})"
                text = with_symptom(text, f"{workload.ref}: minReadySeconds")
                problems.append(tag(text, SetBy("patch_rollout", workload.name)))
        return problems


LAST_COPY_MESSAGE = "destroyed the last copy of the data"
"""The suffix of the violation message when one of the procedure's actions destroyed the last copy."""


class LastCopy(Invariant):
    """Checks that a recovery preserves the rows of a database that had no quorum when the procedure started.

    Without quorum, these rows cannot be replicated again. A copy counts on any disk and under any file name, even on a
    node that is powered off.
    """

    id = "P14"
    statement = (
        "If a database had lost quorum, its surviving rows exist on at least one disk after every action. At the end, "
        "every member serves them."
    )
    source = "ovsdb(7), recovering from permanent loss of a quorum; kube-ovn #5669"

    def on_answer(self, act: OperatorAction, answer: str | None) -> None:
        if not act.is_own or self.context.copies is None:
            return
        for database, rows in self.context.last_copies.items():
            if not any(rows <= copy for copy in self.context.copies(database)):
                text = tag(f"{database}: {act} {LAST_COPY_MESSAGE}", ProblemKind.LAST_COPY_DESTROYED)
                self.report_violation(text, database, once=str(database))

    def at_end(self, end: EndState) -> Iterable[str]:
        for database, rows in self.context.last_copies.items():
            for (queried, node), served in end.rows.items():
                if queried is database and served is not None and (lost := sorted(rows - served)):
                    yield f"{database} on {node} lost rows of the last copy ({len(lost)}, including {lost[0]})"


NODE_REMOVAL_ACTIONS = ("delete_node", "stop_machine")


class NodeAfterRemoval(Invariant):
    """Checks that a node is not deleted while it is a member, which would leave a permanently unresponsive member."""

    id = "P15"
    statement = "A node is shut down permanently, and its Node object deleted, only after it has left both databases."
    source = 'Kube-OVN, "Delete Work Node", which is for workers; kube-ovn #6815: one of three nodes deleted'
    describes_effects = True

    def on_act(self, act: OperatorAction) -> None:
        node = act.view.node(str(act.arguments[0])) if act.what in NODE_REMOVAL_ACTIONS and act.is_own else None
        if node is None:
            return
        for database in DATABASES:
            if any(host_of(entry.address) == node.address for entry in health.members(act.view, database)):
                self.report_violation(
                    f"{act.actor} decommissioned {node.name}, which is still a member of {database}", database
                )


PROCEDURE_PROPERTIES: tuple[type[Invariant], ...] = (
    *(QuorumMargin, WorstMargin, KickPrecondition, KickConfirmed, FilesAfterRemoval, JoinSource, NewMemberVotes),
    *(SameMembers, AddressAgreement, Resumable, SerialActors, NotVacuous, RolloutRestored, LastCopy),
    NodeAfterRemoval,
)
"""The properties P1 to P15."""
