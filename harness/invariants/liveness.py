"""Liveness properties: conditions that must eventually hold.

They include that clients can write, and that Kube-OVN's other workloads still use the databases after a procedure.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple, override

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, MemberStatus, Workload, health, pod_network
from harness.cluster.addresses import host_of
from harness.cluster.client_history import History
from harness.cluster.client_lists import find_unserved_list
from harness.cluster.client_port_probes import PortProbe
from harness.cluster.client_ports import find_port_problems, list_serving_members
from harness.cluster.problems import (
    LOG_LAG,
    NO_LEADER,
    NO_WRITES_PERIOD,
    QUORUM_LOST,
    QUOTED_ERROR,
    WRITE_STALL,
    Symptom,
)
from harness.invariants.actions import Ending
from harness.invariants.base import EndState, Grade, Invariant, Violation
from harness.invariants.procedure.quorum import WorstMargin
from harness.util.durations import format_clock

MAX_STALL_SECONDS = 18.0
"""The default limit on a write stall without a fault. It allows for one election and the client's retries."""

WRITE_RECOVERY_SECONDS = 60.0
"""The time, in seconds on the executor's clock, within which a write must be acknowledged if no fault is active.

A client retries every 0.5 s, ovn-northd's back-off is not counted, and an election takes at most two timeouts.
"""


class Converged(Invariant):
    """Checks that the cluster recovers after the last fault ends (:attr:`RunContext.disturbed`).

    The run must not end in a write stall that has lasted :data:`WRITE_RECOVERY_SECONDS` since the last fault. Callers
    keep the client running until a write has arrived (:func:`harness.runner.evaluation.await_service`).
    """

    id = "L1"
    statement = (
        "After all faults have ended, each database has one leader, all members follow it and are caught up, clients "
        "can connect to every member, and a client's write reaches nb and sb."
    )
    source = "TigerBeetle VOPR (liveness on a core)"
    grade = Grade.ORDER

    @override
    def at_end(self, end: EndState) -> Iterable[Violation]:
        problems = [found for database in DATABASES for found in _convergence_problems(end.view, database)]
        problems += describe_blocked_ports(end.view, end.port_probes)
        if (history := end.later_history or end.history) is not None:
            problems += describe_missing_writes(history.without_backoff(), self.context.disturbed)
        return problems


def describe_blocked_ports(view: ClusterView, probes: Sequence[PortProbe]) -> list[Violation]:
    """Describe each member to which clients cannot connect. Members without a status in ``view`` are exempt."""
    serving = {node.address for node in list_serving_members(view)}
    relevant = [probe for probe in probes if {probe.source, probe.target} <= serving]
    return [
        Violation(
            Converged.id, f"{problem.seen} -> {problem.todo}", symptom=Symptom.on("client port blocked", problem.host)
        )
        for problem in find_port_problems(view, relevant)
    ]


def describe_missing_writes(history: History, faults_ended: float) -> list[Violation]:
    """Describe each database whose last write stall did not end, not counting the time until ``faults_ended``."""
    problems = []
    for database in DATABASES if history.is_measured else ():
        last_write = max(history.last_acknowledgement(database) + history.pause, history.started)
        seconds = history.stopped - max(last_write, faults_ended)
        if seconds >= WRITE_RECOVERY_SECONDS:
            event = "the last fault" if faults_ended > last_write else "its last write was due"
            text = f"{database} acknowledged no writes {NO_WRITES_PERIOD.format(seconds=seconds)} {event}"
            problems.append(Violation(Converged.id, text, symptom=Symptom("no writes")))
    return problems


def _convergence_problems(view: ClusterView, database: Database) -> list[Violation]:
    leaders = view.leaders(database)
    if not leaders:
        return [Violation(Converged.id, f"{database} has no leader", symptom=NO_LEADER)]
    if len(leaders) > 1:
        leader_list = ", ".join(f"{node} in term {status.term}" for node, status in leaders)
        text = f"{database} has several leaders: {leader_list}"
        return [Violation(Converged.id, text, symptom=Symptom("several leaders"))]
    leader = leaders[0][1]
    problems = []
    for node, status in view.statuses(database):
        if status.is_member and not status.is_leader and status.leader != leader.nickname:
            text = f"{database} server on {node} follows {status.leader}, not {leader.nickname}"
            problems.append(Violation(Converged.id, text, symptom=Symptom.on("other leader", node)))
        elif status.is_member and leader.log_end - status.log_end > health.MAX_LAG:
            lag = LOG_LAG.format(count=leader.log_end - status.log_end)
            text = f"{database} server on {node} {lag}"
            problems.append(Violation(Converged.id, text, symptom=Symptom.on("lagging", node)))
    return problems


class Terminates(Invariant):
    """Checks that the procedure completes or is refused. A refusal is only acceptable if nb and sb have a leader.

    :mod:`harness.runner.evaluation` checks the limit on write stalls, because the caller can state another one.
    """

    id = "L2"
    statement = (
        "A procedure either completes, or is refused with a reason while both databases have a leader. "
        f"Without a fault, writes to nb and sb never stop for more than {MAX_STALL_SECONDS:g} s, not counting "
        "ovn-northd's reconnection back-off."
    )
    source = "ovnswap's own requirement"
    grade = Grade.ORDER

    @override
    def begin(self) -> None:
        self._last: Ending | None = None

    @override
    def on_ending(self, ending: Ending) -> None:
        self._last = ending

    @override
    def at_end(self, end: EndState) -> Iterable[Violation]:
        last = self._last
        if last is None or last.how == "done":
            return []
        if last.how != "refused":
            text = f"the procedure did not finish ({last.how}): {last.reason}"
            return [Violation(self.id, text, symptom=QUOTED_ERROR)]
        leaderless = [database for database in DATABASES if end.view.leader(database) is None]
        return [
            Violation(self.id, f"the procedure was refused and left {database} with no leader")
            for database in leaderless
        ]


MAX_MEMBERSHIP_CHANGE_SECONDS = 600.0
"""The longest acceptable join or removal, in seconds on the executor's clock.

This is Kubernetes' default rollout deadline. A join or a removal normally takes seconds (ovsdb/raft.c).
"""


class MembershipChangesFinish(Invariant):
    id = "L3"
    statement = "No join, leave or other membership change takes more than ten minutes or is still pending at the end."
    source = "OVS af5a99737, 5b9feacfc, 9d15da43b; kube-ovn #6907"
    grade = Grade.ORDER

    @override
    def begin(self) -> None:
        self._since: dict[tuple[Database, str, str], float] = {}

    @override
    def on_look(self, view: ClusterView) -> None:
        before, self._since = self._since, {}
        for database in DATABASES:
            for node, status in view.statuses(database):
                if status.status == "cluster member" and not status.pending_additions and not status.removing:
                    continue
                for change, kind, host in _pending_changes(status):
                    key = database, node, change
                    since = self._since[key] = before.get(key, view.at)
                    if self.context.is_rollout_foreign and host == self.context.leaves:
                        # An installer has put a pod on the old node. Its time counts once the procedure acts again.
                        since = self._since[key] = view.at
                    if view.at - max(since, self.context.faults_end_at) > MAX_MEMBERSHIP_CHANGE_SECONDS:
                        text = f"{database} server on {node} has been {change} for over ten minutes"
                        self.report_violation(text, database, symptom=Symptom.on(f"slow {kind}", node, host))

    @override
    def at_end(self, end: EndState) -> Iterable[Violation]:
        return [
            Violation(
                self.id,
                f"{database} server on {node} is still {change}",
                symptom=Symptom.on(f"still {kind}", node, host),
            )
            for database in DATABASES
            for node, status in end.view.statuses(database)
            for change, kind, host in _pending_changes(status)
        ]


def _pending_changes(status: MemberStatus) -> Iterator[tuple[str, str, str]]:
    """Yield the description, the kind and the affected host of each unfinished membership change."""
    if status.status in ("joining cluster", "leaving cluster"):
        yield status.status, status.status, host_of(status.address)
    for server in status.pending_additions:
        yield f"adding {server.address}", "adding", host_of(server.address)
    for server in status.removing:
        yield f"removing {server.address}", "removing", host_of(server.address)


class WorkloadsServe(Invariant):
    """Checks the clients of ovn-central. The test client cannot stand in for them, because it needs no pod."""

    id = "L4"
    statement = (
        "Each Kube-OVN workload that used the databases before the run still exists, has a Ready pod, and lists the "
        "members that it needs. Without a fault, new pods never wait for kube-ovn-controller or an ovn-controller for "
        f"more than {pod_network.MAX_RESTART_SECONDS:g} s."
    )
    source = "ovnswap's own requirement"
    grade = Grade.ORDER

    @override
    def at_end(self, end: EndState) -> Iterable[Violation]:
        return [violation for _, violation in _find_broken_clients(end)]


def _find_broken_clients(end: EndState) -> Iterator[tuple[Workload, Violation]]:
    """Yield each client that worked before the run but no longer does, with the violation that describes it."""
    if end.before is None:
        return
    unready = list_unready_workloads(end.before, end.view)
    for original in _list_clients(end.before, end.view):
        workload = end.view.workload(original.name)
        if workload is None:
            problem = "was deleted"
        elif workload.replicas == 0:
            problem = "was left without pods" if workload.kind == "DaemonSet" else "was left at 0 replicas"
        elif workload in unready:
            problem = "has no Ready pod"
        elif find_unserved_list(end.view, workload) and not find_unserved_list(end.before, original):
            problem = "cannot reach the members that it needs, because its OVN_DB_IPS lacks them"
        else:
            continue
        text = f"{original.ref} {problem}"
        yield original, Violation(WorkloadsServe.id, text, symptom=Symptom(text))


def describe_missing_service(end: EndState, faults_ended: float) -> list[Violation]:
    """Describe why a new pod can get no network after a run. A client that was already broken is left out."""
    problems = [violation for client, violation in _find_broken_clients(end) if pod_network.is_needed(client)]
    if (history := end.later_history or end.history) is not None:
        problems += describe_missing_writes(history.without_backoff(), faults_ended)
    return problems


LIVENESS_PROPERTIES: tuple[type[Invariant], ...] = (Converged, Terminates, MembershipChangesFinish, WorkloadsServe)
"""The properties L1 to L4, which must hold once all faults have ended."""


def list_unready_workloads(before: ClusterView, view: ClusterView) -> list[Workload]:
    """Return the clients that had a Ready pod in ``before``, and that should have one in ``view`` but do not."""
    current = (view.workload(original.name) for original in _list_clients(before, view) if original.ready)
    return [
        workload
        for workload in current
        if workload is not None
        and workload.replicas
        and not workload.ready
        and not _has_lost_nodes(workload, view, view)
    ]


def _list_clients(before: ClusterView, view: ClusterView) -> Iterator[Workload]:
    """Yield the clients that were meant to run in ``before``."""
    for workload in before.workloads:
        # A DaemonSet for some of the nodes, such as ovs-ovn-dpdk, ends with them.
        has_left_with_nodes = workload.kind == "DaemonSet" and _has_lost_nodes(workload, before, view)
        if workload.name != CENTRAL and workload.replicas and not has_left_with_nodes:
            yield workload


def _has_lost_nodes(workload: Workload, placement: ClusterView, view: ClusterView) -> bool:
    """Return whether all nodes that have the workload's pods in ``placement`` are down or deleted in ``view``."""
    names = {pod.node for pod in placement.pods_of(workload.app) if pod.node is not None}
    return bool(names) and not any(node.ready and node.name in names for node in view.nodes)


class WriteOutage(NamedTuple):
    """A period without a fault in which ``database`` acknowledged no writes, and which the caller has not accepted.

    It exceeded ``limit`` seconds, or the database lost quorum at the time ``lost_quorum_at``.
    """

    database: Database
    start: float
    seconds: float
    limit: float
    lost_quorum_at: float | None

    @property
    def at(self) -> float:
        """The time of the quorum loss, or else the start of the stall."""
        return self.start if self.lost_quorum_at is None else self.lost_quorum_at

    @property
    def violation(self) -> Violation:
        if self.lost_quorum_at is not None:
            text = f"{self.database} lost quorum at {format_clock(self.lost_quorum_at)}"
            text += f", and acknowledged no writes for {self.seconds:.0f} s"
            return Violation(WorstMargin.id, text, self.database, symptom=QUORUM_LOST)
        text = f"{self.database} acknowledged no writes for {self.seconds:.0f} s without a fault"
        text += f" (limit: {self.limit:g} s)"
        return Violation(Terminates.id, text, self.database, symptom=WRITE_STALL)
