"""The step that replaces the snapshot with which a Raft cluster was bootstrapped.

That snapshot lists only the first server, and every server that joins receives a copy. If the first server's file is
damaged later, Kube-OVN restarts it with an empty file and the same ID. It then receives a snapshot in which it is the
only member, and can elect itself. See "The first member leads alone" in ``docs/explanation/upstream-bugs.md``.
"""

from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from typing import ClassVar, override

from harness.cluster import DATABASES, ClusterView, Database, MemberStatus, NodeFiles, health
from harness.cluster.addresses import host_of
from harness.cluster.problems import HealthProblem
from harness.cluster.sizes import extend_timeout
from harness.errors import Inconclusive, StepFailed, WaitTimeout
from harness.executor import Executor, Reply
from harness.procedures.steps import command_lines
from harness.procedures.steps.base import PlanPhase, Step
from harness.procedures.steps.command_lines import CONDITION_PREFIX
from harness.util.phrases import join_names
from harness.util.quoting import Expression, word

_FIRST_INDEX = 2
"""The index of the first log entry. The bootstrap snapshot takes the place of entry 1."""
_MAX_ATTEMPTS = 3
_RISK = "a member that keeps the bootstrap snapshot can make the first member lead a cluster of its own"


def keeps_bootstrap_snapshot(status: MemberStatus) -> bool:
    """Check whether a server has other members, but has never replaced the snapshot that lists only the first one."""
    return status.log_start == _FIRST_INDEX and len(status.servers) > 1 and not health.is_joining(status)


def sort_leader_last(statuses: Iterable[tuple[str, MemberStatus]]) -> list[tuple[str, MemberStatus]]:
    """Return the servers in the order for compaction.

    A server does not respond while it compacts. With a large database, a leader can lose its role in that time.
    """
    return sorted(statuses, key=lambda pair: pair[1].is_leader)


def format_compaction(view: ClusterView, pod: str, database: Database, condition: str) -> str:
    """Return a command that compacts the log in ``pod``, if the server's status passes the command ``condition``.

    The condition must reject a server that is joining, because the request would crash it.
    """
    compact = command_lines.in_pod(
        view, pod, f"ovn-appctl -t {database.control} ovsdb-server/compact {database.schema}"
    )
    return f"if {command_lines.query_status(view, pod, database)} | {condition}; then {compact}; fi"


@dataclass(frozen=True)
class CompactLog(Step):
    """Compact the log of ``database`` on every member, so that each snapshot lists the current members.

    The step compacts one server at a time, and the leader last. Before and after each one, it waits until nb and sb are
    healthy. It does not wait for the addresses in ``down``, or for nodes that are not Ready. The reply names any member
    that was not compacted.
    """

    database: Database
    down: tuple[str, ...] = ()
    stored_as = ("CompactLog", "database", "down")
    deadline: ClassVar[float] = 300.0
    heading = "compact the log of {0.database} on every member"
    undone = "nothing to undo: compaction changes no rows"
    done = "no {0.database} server reports a Log: that starts at 2"
    phase = PlanPhase.RECOVER

    @override
    def called(self, now: ClusterView, *, first: bool) -> str:
        return " ".join(("compact_log", self.database.value, *map(word, self.down)))

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        statuses = command_lines.query_all_statuses(self.database, view.namespace)
        healthy = f"{statuses}  # {CONDITION_PREFIX}every running server is a cluster member and knows the leader"
        caught_up = f"{healthy}, and has applied all entries"
        commands = []
        for role in ("follower", "leader"):
            is_member_in_role = f"grep -Ec '^(Status: cluster member|Role: {role})$' | grep -qx 2"
            compact = format_compaction(view, Expression("$p"), self.database, is_member_in_role)
            commands += [caught_up, command_lines.in_each_pod(view.namespace, compact)]
        return (*commands, f"{healthy}, and no Log: starts at 2")

    @override
    def idle(self, view: ClusterView, files: Callable[[str], NodeFiles]) -> bool:
        return not any(keeps_bootstrap_snapshot(status) for _, status in self._list_members(view))

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        view = self._wait(executor, view, self.pending)
        leader = view.leader(self.database)
        assert leader is not None, "a healthy database has a leader"
        if len(leader[1].servers) == 1:
            # The new snapshot would list only this server too, and the log would no longer reveal that.
            return Reply(0, f"skipped: {self.database} has only one member")
        # No membership change is pending, so the committed entries include the one that lists all members.
        log_start = leader[1].log_end - leader[1].uncommitted
        attempts: Counter[str] = Counter()
        reply = Reply(0, "")
        while True:
            view = self._wait(executor, view, lambda now: self.pending(now) or self._find_lag(now, log_start))
            node = self._find_next(view, log_start)
            if node is None:
                return Reply(0, self._describe_result(view, log_start))
            if attempts[node] == _MAX_ATTEMPTS:
                seen = f"failed to compact {self.database} on {node}: {reply.text or 'its log is unchanged'}"
                raise StepFailed(seen, why=_RISK, todo="check the free space on that node, then run ovnswap resume")
            attempts[node] += 1
            # The next status shows the result, also if a large database took longer than the command's timeout.
            with suppress(Inconclusive):
                reply = executor.compact_log(self.database, node)

    @override
    def pending(self, view: ClusterView) -> HealthProblem | str | None:
        ignored = self._list_ignored_hosts(view)
        return next(iter(health.all_problems(view, ignore=ignored, ghosts=ignored)), None)

    def _list_ignored_hosts(self, view: ClusterView) -> set[str]:
        """Return the hosts that waiting does not fix. They must not delay the steps that update the clients."""
        ready = {node.address for node in view.nodes if node.ready}
        stale = {host for database in DATABASES for host in health.duplicate_hosts(view, database)}
        return {*self.down, *stale, *(health.all_member_hosts(view) - ready)}

    def _list_members(self, view: ClusterView) -> list[tuple[str, MemberStatus]]:
        """Return the running members. This excludes a server that is joining, which a compaction would crash."""
        live = health.live_hosts(view, self.database)
        return [
            (node, status)
            for node, status in view.statuses(self.database)
            if host_of(status.address) in live and not health.is_foreign(view, self.database, status)
        ]

    def _find_lag(self, view: ClusterView, log_start: int) -> str | None:
        """Describe a member whose snapshot would not reach ``log_start`` yet, or return None."""
        ignored = self._list_ignored_hosts(view)
        for node, status in self._list_members(view):
            if host_of(status.address) not in ignored and not _has_applied(status, log_start):
                return f"the {self.database} server on {node} has not applied the current membership"
        return None

    def _find_next(self, view: ClusterView, log_start: int) -> str | None:
        """Return the node to compact next, or None if no running member is left."""
        for node, status in sort_leader_last(self._list_members(view)):
            if status.log_start < log_start and _has_applied(status, log_start):
                return node
        return None

    def _describe_result(self, view: ClusterView, log_start: int) -> str:
        compacted = {host_of(s.address) for _, s in self._list_members(view) if s.log_start >= log_start}
        text = f"compacted on {join_names(map(view.name_at, sorted(compacted)))}"
        if others := sorted(set(health.member_hosts(view, self.database)) - compacted):
            text += f"; NOT COMPACTED, because the server is down or behind: {join_names(map(view.name_at, others))}"
        return text

    def _wait(
        self, executor: Executor, view: ClusterView, find_problem: Callable[[ClusterView], HealthProblem | str | None]
    ) -> ClusterView:
        """Poll until ``find_problem`` returns None, and return that view."""
        problem: HealthProblem | str | None = None

        def poll() -> ClusterView | None:
            nonlocal problem
            now = executor.view()
            problem = find_problem(now)
            return now if problem is None else None

        timeout = extend_timeout(self.deadline, view.file_bytes(self.database) or 0)
        try:
            return executor.wait(poll, timeout, f"the members of {self.database} to be healthy and caught up")
        except WaitTimeout:
            raise WaitTimeout(f"{self.title}: {problem}", timeout, is_step=True) from None


def _has_applied(status: MemberStatus, log_start: int) -> bool:
    """Check whether the server has applied every entry before ``log_start``. A snapshot covers only applied entries."""
    return status.log_end - status.unapplied >= log_start
