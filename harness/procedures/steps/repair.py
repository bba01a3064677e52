"""Steps that make one member rejoin on its current node. They change only that member's servers, files and pod.

Each step selects its targets when it runs, so a server that has recovered by itself is skipped.

Kube-OVN's start script (dist/images/start-db.sh) rejoins the cluster if a database has no file. A saved Raft header
(``.hdr``) would restore the old server ID, so it is renamed ("set aside") together with the database file.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import ClassVar, override

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Fact, NodeFiles, health
from harness.cluster.addresses import host_of, split_list
from harness.cluster.failed_queries import describe_missing_leader
from harness.cluster.forecast import Forecast, Impact
from harness.cluster.kube_ovn_releases import kicks_duplicate_members
from harness.cluster.problems import HealthProblem
from harness.cluster.view import ServerEntry
from harness.errors import StepFailed, WaitTimeout
from harness.executor import Executor, Reply
from harness.procedures.rules import member_files_kept, repair_healthy
from harness.procedures.rules.base import Guard
from harness.procedures.rules.last_copy_kept import refuse_last_copy
from harness.procedures.rules.queries import find_full_id, find_healthy_server, find_stale_entries
from harness.procedures.steps import command_lines
from harness.procedures.steps.base import Goal, PlanPhase, Step, optional_field, require_node_arguments
from harness.procedures.steps.command_lines import CONDITION_PREFIX
from harness.procedures.steps.leadership import find_leader_hosts, transfer_leadership_away
from harness.procedures.steps.manual import wait_for_pod_deletion
from harness.procedures.steps.projection import REPLACEMENT_SECONDS, projected_time, with_central_pods
from harness.procedures.steps.waits import poll_for
from harness.util.quoting import clean, word

RECOVERY_TIMEOUT = 60.0
"""The time, in seconds on the executor's clock, to wait for unresponsive servers to recover.

It is short because the kubelet restarts crashed servers immediately.
"""

REMOVAL_TIMEOUT = 60.0
"""The time, in seconds on the executor's clock, to wait for a removal to be committed."""


def _runs_alone(view: ClusterView, database: Database, host: str) -> bool:
    """Check whether the server at ``host`` is the only member of its cluster, although NODE_IPS lists other hosts.

    While the other members restart, a cluster that a wiped node has bootstrapped appears to be the main one.
    """
    return health.member_hosts(view, database) == (host,) and len(view.node_ips) > 1


def _has_rejoined(view: ClusterView, database: Database, host: str) -> bool:
    return find_healthy_server(view, database, host) is not None and not _runs_alone(view, database, host)


def find_allowed_leaders(view: ClusterView, host: str) -> frozenset[str] | None:
    """Return the hosts that may be the leader while ``host`` has no database file, or None if any host may.

    The restriction applies only to the first node in NODE_IPS. There, the start script bootstraps a new cluster unless
    another listed server leads nb, and it joins sb only through a listed leader. This matters during a membership
    change, when NODE_IPS omits a member.
    """
    pods = (pod for pod in view.pods_of(CENTRAL) if pod.address == host and pod.active)
    address_lists = [view.node_ips, *(split_list(pod.env.get("NODE_IPS", "")) for pod in pods)]
    allowed = [frozenset(hosts[1:]) for hosts in address_lists if hosts[:1] == (host,)]
    return frozenset.intersection(*allowed) if allowed else None


@dataclass(frozen=True)
class AwaitReturn(Step):
    """Wait up to a minute for the servers on a node to recover. A server that is only restarting needs no repair."""

    node: str
    address: str
    databases: tuple[str, ...]
    stored_as = ("AwaitReturn", "node", "address", "databases")
    read_only: ClassVar[bool] = True
    heading = "wait for {0.node} to recover by itself"
    done = "its servers have recovered, or one minute has passed"
    call = "wait_back {0.address}"

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        list_pods = command_lines.list_pods_on(view, self.node)
        return (f"{list_pods} --watch  # {CONDITION_PREFIX}the pod is Ready, for up to a minute",)

    @override
    def satisfied(self, view: ClusterView) -> bool:
        return all(_has_rejoined(view, Database(name), self.address) for name in self.databases)

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        require_node_arguments(self, view)
        with suppress(WaitTimeout):
            executor.wait(lambda: self.satisfied(executor.view()), RECOVERY_TIMEOUT, f"{self.node} to recover")
            return Reply(0, "the servers have recovered")
        return Reply(0, "the servers have not recovered")


@dataclass(frozen=True)
class RemoveStale(Goal):
    """Kick the servers at ``address`` that no longer run or have an unusable file, one at a time and by full ID.

    A healthy server at that address is kept. The health of the members in ``down`` is ignored, provided that quorum
    remains.
    """

    database: Database
    node: str
    address: str
    down: tuple[str, ...] = optional_field(())
    stored_as = ("RemoveStale", "database", "node", "address", "down")
    deadline: ClassVar[float] = 120.0
    repeatable: ClassVar[bool] = True
    heading = "remove the old {0.database} server of {0.node}"
    undone = "a removed server cannot rejoin with its old ID; the next steps add it as a new server"
    done = "{0.database} lists no stale or damaged server at {0.address}"
    phase = PlanPhase.KICK
    guards = (repair_healthy.before_kick,)

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        pod = command_lines.find_leader_pod_name(view, self.database)
        old = [
            word(self._find_server_id(view, entry)) for entry in find_stale_entries(view, self.database, self.address)
        ]
        kick = f"ovn-appctl -t {self.database.control} cluster/kick {self.database.schema}"
        kicks = [
            command_lines.in_pod(view, pod, f"{kick} {sid}")
            for sid in old or [word(command_lines.placeholder("OLD ID"))]
        ]
        condition = "the kicked server IDs are no longer listed"
        if kicks_duplicate_members(view.versions.kube_ovn):
            condition += " (the kick fails harmlessly if the leader checker has already sent it)"
        return *kicks, f"{command_lines.query_status(view, pod, self.database)}  # {CONDITION_PREFIX}{condition}"

    def _find_server_id(self, view: ClusterView, entry: ServerEntry) -> str:
        """Return the ID that the server reports. Fall back to its short ID or its address, if that is unique.

        An ambiguous value would select a healthy server once the leader checker has kicked this one.
        """
        reported = {status.server_id: status.address for _, status in view.statuses(self.database)}
        if full_id := find_full_id(entry, reported):
            return full_id
        members = health.members(view, self.database)
        if sum(member.sid4 == entry.sid4 for member in members) <= 1:
            return entry.sid4
        if sum(member.address == entry.address for member in members) == 1:
            return entry.address
        return command_lines.placeholder("OLD ID")

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        leader = view.leader(self.database)
        is_leader = leader is not None and host_of(leader[1].address) == self.address
        if is_leader and find_healthy_server(view, self.database, self.address) is None:
            transfer_leadership_away(executor, self.node)
        replies = []
        for _ in find_stale_entries(view, self.database, self.address):
            replies.append(self._kick_next(executor))
            with suppress(WaitTimeout):
                executor.wait(lambda: self._is_settled(executor.view()), REMOVAL_TIMEOUT, "the removal to be committed")
        return Reply(0, replies[-1] if replies else "already removed")

    def _kick_next(self, executor: Executor) -> str:
        view = executor.view()
        leader, stale = view.leader(self.database), find_stale_entries(view, self.database, self.address)
        if leader is None or not stale or self.blocked(view) is not None:
            return "kick not sent, because the cluster state has changed"
        if host_of(leader[1].address) == self.address and stale[0].is_self:
            seen = f"{self.node} is still the leader of {self.database}: the leadership transfer failed"
            raise StepFailed(seen, todo="wait a minute, then rerun this command")
        in_file = find_full_id(stale[0], executor.configuration(self.database, leader[0]))
        reply = executor.kick(self.database, leader[0], in_file or self._find_server_id(view, stale[0]))
        if not reply.ok:
            if self._is_being_removed(executor.view(), stale[0]):
                return f"the removal of {stale[0].sid4} has already started"
            raise StepFailed(
                f"failed to kick {stale[0].sid4} from {self.database}: {reply.text}",
                why="the leader may have changed or lost quorum",
                todo="run ovnswap status, fix the problems it reports, then rerun this command",
            )
        return reply.text

    def _is_being_removed(self, view: ClusterView, entry: ServerEntry) -> bool:
        """Return whether the leader has dropped ``entry`` or queued its removal, as after a leader checker's kick."""
        if (leader := view.leader(self.database)) is None:
            return False
        return all(server.phase for server in leader[1].entry_at(self.address) if server.sid4 == entry.sid4)

    def _is_settled(self, view: ClusterView) -> bool:
        leader = view.leader(self.database)
        return leader is not None and not leader[1].removing and leader[1].own_term_committed

    @override
    def pending(self, view: ClusterView) -> HealthProblem | str | None:
        if (leader := view.leader(self.database)) is None:
            return describe_missing_leader(view, self.database)
        if _runs_alone(view, self.database, self.address):
            return f"only the {self.database} server on {self.node} responds"
        if stale := find_stale_entries(view, self.database, self.address):
            return f"{self.database} leader on {leader[0]} still has server {stale[0].sid4} at {self.address}"
        if not self._is_settled(view):
            return f"{self.database} leader on {leader[0]} has not committed the removal"
        return None

    @override
    def impact(self, forecast: Forecast) -> Impact:
        after = forecast.without_stale_member(self.database, self.address)
        return Impact(after, after)


@dataclass(frozen=True)
class SetAside(Step):
    """Rename one database's file and its saved Raft header on a node, so that the server starts without them.

    Nothing is deleted, so the data stays readable. The step fails if the file may have rows that the leader lacks,
    unless ``given_up`` is true, which means that the operator has agreed to discard them.
    """

    database: Database
    node: str
    address: str
    directory: str
    given_up: bool = optional_field(default=False)
    stored_as: ClassVar[tuple[str, ...]] = ("SetAside", "database", "node", "address", "directory", "given_up")
    heading = "set aside the {0.database} files on {0.node}"
    undone = "not needed: Raft cannot reuse a removed server's files, and they are only renamed"
    done = "neither {0.database.file} nor {0.database.header} is in {0.directory} on {0.node}"
    on_node = True
    phase = PlanPhase.KICK
    call = "set_aside {0.database} {0.node} {0.address}"
    guards: ClassVar[tuple[Guard, ...]] = (member_files_kept.in_one_database,)

    @property
    def names(self) -> tuple[str, str]:
        return self.database.file, self.database.header

    @property
    def _required_databases(self) -> tuple[Database, ...]:
        """The databases whose leader the start script must find when this node restarts without its file."""
        return tuple(dict.fromkeys((Database.NB, self.database)))

    def _find_allowed_leaders(self, view: ClusterView) -> frozenset[str] | None:
        return find_allowed_leaders(view, self.address)

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        allowed, commands = self._find_allowed_leaders(view), []
        for db in self._required_databases if allowed else ():
            outside = health.live_hosts(view, db).difference(allowed or ())
            # Another member can lead before its pod is Ready. This node's own container may be crashing.
            usable = (pod for pod in view.pods_of(CENTRAL) if pod.ready or (pod.active and pod.node != self.node))
            if pods := [pod.name for pod in usable if pod.address in outside]:
                until = (
                    f"the leader of {db} is {' or '.join(sorted(allowed or ()))}; otherwise {self.node} cannot rejoin"
                )
                commands += [command_lines.transfer_leadership(view, pod, db) for pod in pods]
                commands.append(f"{command_lines.query_leader_status(view, db)}  # {CONDITION_PREFIX}{clean(until)}")
        if (pod := view.central_pod(self.node)) is not None and pod.phase == "Running" and pod.ready:
            return *commands, command_lines.in_pod(
                view, pod.name, f"sh -c '{command_lines.set_aside('/etc/ovn', self.database)}'"
            )
        directory = word(self.directory) if view.knows(Fact.DIRECTORY) else command_lines.placeholder("DIRECTORY")
        return *commands, command_lines.on_node(
            self.node, self.address, command_lines.set_aside(directory, self.database)
        )

    @override
    def satisfied(self, view: ClusterView) -> bool:
        return _has_rejoined(view, self.database, self.address)

    @override
    def idle(self, view: ClusterView, files: Callable[[str], NodeFiles]) -> bool:
        return self.satisfied(view) or not set(files(self.node).names or ()).intersection(self.names)

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        require_node_arguments(self, view)
        if not self.given_up:
            refuse_last_copy(executor, view, self.node, (self.database,))
        allowed = self._find_allowed_leaders(view)
        # Transfer leadership away from any host that this node's start script would not find. Make two passes, because
        # a transfer may elect another such host.
        for db in self._required_databases * 2 if allowed is not None else ():
            if (leader := executor.view().leader(db)) is not None and host_of(leader[1].address) not in (allowed or ()):
                transfer_leadership_away(executor, leader[0], is_required=True)
        if allowed is not None and not allowed.issuperset(
            map(find_leader_hosts(executor.view()).get, self._required_databases)
        ):
            raise StepFailed(
                f"{self.node} is first in its NODE_IPS, and the other nodes in that list do not include the current "
                "leaders",
                why="without its file, it would bootstrap a second cluster or fail to join",
                todo="rerun this command to retry the leadership transfer",
            )
        return self.accepted(executor.set_aside(self.node, self.names), self.commands(view)[-1])


@dataclass(frozen=True)
class RestartPod(Step):
    """Delete the ovn-central pod on a node so that its servers restart, after transferring any leadership away.

    The step is skipped if the servers of ``databases`` on that node have already recovered. All other members must be
    healthy, except for those at the addresses in ``following``, which are repaired later.
    """

    node: str
    address: str
    databases: tuple[str, ...]
    following: tuple[str, ...] = optional_field(())
    stored_as = ("RestartPod", "node", "address", "databases", "following")
    heading = "restart the pod on {0.node}"
    done = "{0.node} has a new ovn-central pod"
    phase = PlanPhase.ROLL
    guards = (repair_healthy.before_restart,)

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        pod = command_lines.find_pod_name(view, self.node)
        kept = [db for db in DATABASES if db.value not in self.databases]
        current_pod = view.central_pod(self.node)
        may_be_crashing = current_pod is not None and not current_pod.ready
        return (
            *(command_lines.transfer_leadership(view, pod, db) for db in kept),
            command_lines.restart_command(view, pod, kept, may_be_crashing=may_be_crashing),
        )

    @override
    def satisfied(self, view: ClusterView) -> bool:
        return all(_has_rejoined(view, Database(name), self.address) for name in self.databases)

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        transfer_leadership_away(executor, self.node)
        # The kubelet may have restarted a crashing container by now. The other members then disagree about their
        # configuration for a moment, while that container's servers join.
        with poll_for(executor, RECOVERY_TIMEOUT, "the other members to be healthy") as polls:
            for _ in polls:
                view = executor.view()
                if self.satisfied(view) or self.blocked(view) is None:
                    break
        pod = view.central_pod(self.node)
        if self.satisfied(view) or pod is None or pod.terminating:
            return Reply(0, "the pod has already restarted")
        if (problem := self.blocked(view)) is not None:
            raise problem.to_error(StepFailed, problem.todo or "rerun this command")
        executor.delete_pod(pod.name)
        return wait_for_pod_deletion(executor, (pod.name,), self.deadline)

    @override
    def impact(self, forecast: Forecast) -> Impact:
        return Impact(forecast.with_host_down(self.address), forecast)


@dataclass(frozen=True)
class AwaitVoter(Goal):
    """Wait until the server at ``address`` is a caught-up voter in both databases and its pod is Ready.

    Both the leader and the server must confirm this. The other members must be healthy too, except for those in
    ``down``.
    """

    node: str
    address: str
    down: tuple[str, ...] = optional_field(())
    stored_as = ("AwaitVoter", "node", "address", "down")
    deadline: ClassVar[float] = 600.0
    read_only: ClassVar[bool] = True
    heading = "wait for {0.node} to become a voter"
    changed = "NEWCOMER-LATE"
    done = "every server, including those on {0.node}, is a caught-up voter in nb and sb"
    phase = PlanPhase.RECOVER

    @override
    def called(self, now: ClusterView, *, first: bool) -> str:
        function = "wait_join" if self.adds_member(now) else "wait_voter"
        return " ".join((function, *map(word, (self.address, *self.down))))

    def adds_member(self, view: ClusterView) -> bool:
        """Return whether the node joins a working cluster. ``view`` is the state before the step."""
        return all(map(view.leader, DATABASES)) and self.address not in health.all_member_hosts(view)

    @override
    def after(self, view: ClusterView) -> ClusterView:
        """Mark the node's pod as Ready.

        Otherwise, the printed commands of later steps would not check this member or move its leaders. A later
        scale-down could also be predicted to delete this pod instead of the old node's.
        """
        pod = view.central_pod(self.node)
        if pod is None or pod.ready:
            return view
        now = projected_time(view) + REPLACEMENT_SECONDS
        started = replace(pod, phase="Running", ready=True, ready_since=now)
        return with_central_pods(view, (started if other is pod else other for other in view.pods_of(CENTRAL)))

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        return (command_lines.poll_status_until(view, f"{self.address} is a caught-up voter in nb and sb"),)

    @override
    def pending(self, view: ClusterView) -> HealthProblem | str | None:
        missing = [database for database in DATABASES if not health.is_voter(view, database, self.address)]
        if missing:
            return f"{self.node} is not yet a caught-up voter in {' and '.join(map(str, missing))}"
        if (pod := view.central_pod(self.node)) is None or not pod.ready:
            return f"the pod on {self.node} is not Ready yet"
        return next(iter(health.all_problems(view, ignore=self.down, ghosts=self.down)), None)

    @override
    def impact(self, forecast: Forecast) -> Impact:
        after = forecast.with_member_added(self.address)
        return Impact(forecast, after)
