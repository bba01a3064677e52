"""Liveness properties: conditions that must eventually hold."""

from __future__ import annotations

from collections.abc import Iterable

from harness.cluster import DATABASES, ClusterView, Database, MemberStatus, health
from harness.cluster.failure_templates import LOG_LAG, NO_WRITES_PERIOD
from harness.cluster.problem_tags import ProblemKind
from harness.invariants.actions import Ending
from harness.invariants.base import EndState, Grade, Invariant
from harness.util.tagged_text import tag

WRITE_RECOVERY_SECONDS = 60.0
"""The time, in seconds on the executor's clock, after the last fault within which a client write must be acknowledged.

A client retries every 0.5 s, ovn-northd's back-off is not counted, and an election takes at most two timeouts.
"""


class Converged(Invariant):
    """Checks that the cluster recovers after the last fault ends (:attr:`RunContext.disturbed`).

    Client writes are only checked if the client kept running for at least :data:`WRITE_RECOVERY_SECONDS` after the
    last fault.
    """

    id = "L1"
    statement = (
        "After all faults have ended, each database has one leader, all members follow it and are caught up, and "
        "client writes succeed again."
    )
    source = "TigerBeetle VOPR (liveness on a core)"
    grade = Grade.ORDER

    def at_end(self, end: EndState) -> Iterable[str]:
        problems = [text for database in DATABASES for text in _convergence_problems(end.view, database)]
        faults_ended, history = self.context.disturbed, end.history
        if (
            history is None
            or faults_ended < 0
            or history.stopped - max(faults_ended, history.started) < WRITE_RECOVERY_SECONDS
        ):
            return problems
        for database in DATABASES:
            if max(history.acknowledgement_times(database), default=-1.0) < faults_ended:
                period = NO_WRITES_PERIOD.format(seconds=history.stopped - faults_ended)
                problems.append(f"{database} acknowledged no writes {period} the last fault")
        return problems


def _convergence_problems(view: ClusterView, database: Database) -> list[str]:
    leaders = view.leaders(database)
    if len(leaders) != 1:
        leader_list = ", ".join(f"{node} in term {status.term}" for node, status in leaders)
        return [f"{database} has several leaders: {leader_list}" if leaders else f"{database} has no leader"]
    leader = leaders[0][1]
    problems = []
    for node, status in view.statuses(database):
        if status.is_member and not status.is_leader and status.leader != leader.nickname:
            problems.append(f"{database} server on {node} follows {status.leader}, not {leader.nickname}")
        elif status.is_member and leader.log_end - status.log_end > health.MAX_LAG:
            lag = LOG_LAG.format(count=leader.log_end - status.log_end)
            problems.append(f"{database} server on {node} {lag}")
    return problems


class Terminates(Invariant):
    """Checks that the procedure completes or is refused. A refusal is only acceptable if nb and sb have a leader.

    The gate checks the limit on write stalls itself, so a long stall does not change the verdict of a single run.
    """

    id = "L2"
    statement = (
        "A procedure either completes, or is refused with a reason while both databases have a leader. "
        "The gate also requires that writes never stop for more than 18 s in a fault-free run, not counting "
        "ovn-northd's reconnection back-off."
    )
    source = "ovnswap's own requirement"
    grade = Grade.ORDER

    def begin(self) -> None:
        self._last: Ending | None = None

    def on_ending(self, ending: Ending) -> None:
        self._last = ending

    def at_end(self, end: EndState) -> Iterable[str]:
        last = self._last
        if last is None or last.how == "done":
            return []
        if last.how != "refused":
            return [tag(f"the procedure did not finish ({last.how}): {last.reason}", ProblemKind.INCOMPLETE_RUN)]
        leaderless = [database for database in DATABASES if end.view.leader(database) is None]
        return [f"the procedure was refused and left {database} with no leader" for database in leaderless]


MAX_MEMBERSHIP_CHANGE_SECONDS = 600.0
"""The longest acceptable join or removal, in seconds on the executor's clock.

This is Kubernetes' default rollout deadline. A join or a removal normally takes seconds (ovsdb/raft.c).
"""


class MembershipChangesFinish(Invariant):
    id = "L3"
    statement = "No join, leave or other membership change takes more than ten minutes or is still pending at the end."
    source = "OVS af5a99737, 5b9feacfc, 9d15da43b; kube-ovn #6907"
    grade = Grade.ORDER

    def begin(self) -> None:
        self._since: dict[tuple[Database, str, str], float] = {}

    def on_look(self, view: ClusterView) -> None:
        before, self._since = self._since, {}
        for database in DATABASES:
            for node, status in view.statuses(database):
                if status.status == "cluster member" and not status.adding and not status.removing:
                    continue
                for change in pending_membership_changes(status):
                    key = database, node, change
                    since = self._since[key] = before.get(key, view.at)
                    if view.at - since > MAX_MEMBERSHIP_CHANGE_SECONDS:
                        self.report_violation(
                            f"{database} server on {node} has been {change} for over ten minutes", database
                        )

    def at_end(self, end: EndState) -> Iterable[str]:
        return [
            f"{database} server on {node} is still {change}"
            for database in DATABASES
            for node, status in end.view.statuses(database)
            for change in pending_membership_changes(status)
        ]


def pending_membership_changes(status: MemberStatus) -> list[str]:
    """Describe the server's unfinished membership changes: its own and, on a leader, those of other servers."""
    changes = [status.status] if status.status in ("joining cluster", "leaving cluster") else []
    changes += [f"adding {server.address}" for server in status.adding]
    return changes + [f"removing {server.address}" for server in status.removing]


LIVENESS_PROPERTIES: tuple[type[Invariant], ...] = (Converged, Terminates, MembershipChangesFinish)
"""The properties L1 to L3, which must hold once all faults have ended."""
