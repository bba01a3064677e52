"""Steps of ovnswap's own procedure that change a Raft configuration or verify that a change is complete."""

from dataclasses import dataclass, replace
from typing import ClassVar, override

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, ServerEntry, health, nb_leader, rollout_order
from harness.cluster.addresses import host_of
from harness.cluster.failed_queries import describe_missing_leader
from harness.cluster.problems import HealthProblem
from harness.cluster.sizes import database_sizes
from harness.cluster.transfer_risk import can_transfer_stop_leader, is_transfer_safe
from harness.errors import Inconclusive, StepFailed
from harness.executor import Executor, Reply
from harness.procedures.rules import disk_space, kick_quorum
from harness.procedures.rules.base import Problem
from harness.procedures.rules.files_intact import require_leader_files
from harness.procedures.rules.queries import is_running_member
from harness.procedures.rules.remaining_files import require_remaining_files
from harness.procedures.steps import command_lines
from harness.procedures.steps.base import Goal, Removal, Step, optional_field
from harness.procedures.steps.command_lines import CONDITION_PREFIX
from harness.procedures.steps.leadership import SETTLE_TIMEOUT, find_leader_hosts
from harness.procedures.steps.projection import with_central_pods
from harness.procedures.steps.transfer import follow_leaders, request_transfer
from harness.util.quoting import clean, word


@dataclass(frozen=True)
class Backup(Step):
    """Save a standalone copy of a database, as the last resort for a recovery.

    If ``source`` names a node, copy the database of that node's server, regardless of which cluster it belongs to. The
    step does nothing if that server is still joining, because it has no rows.

    ovnswap's own plans also skip the step if that server is down, because it may be in a crash loop that only the plan
    can end. They never delete the server's file.
    """

    database: Database
    source: str = optional_field("")
    stored_as = ("Backup", "database", "source")
    read_only: ClassVar[bool] = True
    done = "the backup of {0.database} is saved in a safe place"
    unseen = True
    reads = ("raft {0.database}",)
    changed = "BACKUP-LATE"

    @property
    @override
    def title(self) -> str:
        return f"back up {self.database}" + (f" of {self.source}" if self.source else "")

    @property
    def _is_skipped_if_down(self) -> bool:
        return bool(self.source) and self.origin is None

    @override
    def called(self, now: ClusterView, *, first: bool) -> str:
        function = "back_up_unless_down" if self._is_skipped_if_down else "back_up"
        return f"{function} {self.database}" + (f" {word(self.source)}" if self.source else "")

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        if self.source:
            path = f"{clean(self.source)}-{self.database.file}"
            pod = command_lines.find_pod_name(view, self.source)
            backup = command_lines.copy_database_out(view, pod, self.database, path)
            if self._is_skipped_if_down:
                return (command_lines.skip_backup_if_down(view, pod, self.database, backup),)
            return (backup,)
        return (command_lines.run_via_plugin(view, self.database, "backup"),)

    @override
    def satisfied(self, view: ClusterView) -> bool:
        if not self._is_skipped_if_down:
            return False
        if (report := view.report(self.database, self.source)) is not None:
            return report.status is None and not report.query_failed
        # A container that is not running has no report. Require the pod's evidence, because pasted input may lack one.
        pod = view.central_pod(self.source)
        return pod is not None and not pod.ready and bool(pod.reason)

    @override
    def blocked(self, view: ClusterView) -> Problem | None:
        if self.satisfied(view):
            return None
        if not self.source:
            has_leader = view.leader(self.database) is not None
            return (
                None
                if has_leader
                else Problem(f"cannot back up {self.database}, because {describe_missing_leader(view, self.database)}")
            )
        report = view.report(self.database, self.source)
        if report is not None and report.status is None:  # Without a leader, the liveness probe restarts the pod.
            seen = f"the {self.database} server on {self.source} does not respond"
            pod = word(command_lines.find_pod_name(view, self.source))
            return Problem(seen, todo=f"check its pod: kubectl describe pod -n {word(view.namespace)} {pod}")
        return None

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        """Take the backup from ``source`` if it is set. Otherwise try the followers first and the leader last.

        A backup needs many times the file's size in container memory, so the kernel may OOM-kill the server. Losing
        a follower is less disruptive than losing the leader.
        """
        central = view.workload(CENTRAL)
        if self.source and central is not None and central.replicas == 0 and view.central_pod(self.source) is None:
            return None  # An earlier attempt has stopped ovn-central. A recovery keeps the original file anyway.
        leader = view.leader(self.database)
        statuses = dict(view.statuses(self.database))
        if self.source in statuses and health.is_joining(statuses[self.source]):
            return None
        voters = [
            node for node, status in statuses.items() if health.is_voter(view, self.database, host_of(status.address))
        ]
        leaders = [leader[0]] if leader is not None else []
        candidates = [self.source] if self.source else [*(node for node in voters if node not in leaders), *leaders]
        assert candidates, "blocked() saw a leader in this view"
        for node in candidates:
            if (reply := executor.backup(self.database, node)).ok:
                break
        if not reply.ok and self._is_skipped_if_down and self._has_source_exited(view, executor.view()):
            return None
        todo = "check that the pod is running and the disk is not full, then rerun this command"
        return self.accepted(reply, todo)

    def _has_source_exited(self, before: ClusterView, after: ClusterView) -> bool:
        """Check whether the source's server is down or has restarted after a failed copy."""
        old, new = before.central_pod(self.source), after.central_pod(self.source)
        has_restarted = old is not None and new is not None and (old.name, old.restarts) != (new.name, new.restarts)
        return has_restarted or after.report(self.database, self.source) is None or self.satisfied(after)


@dataclass(frozen=True)
class Remove(Removal, Goal):
    """Kick the server at ``address`` by its full ID, and wait until the removal is committed.

    The kick is sent to the leader, which is determined by querying all servers. The step refuses kicks that OVSDB would
    accept but that could break the cluster:

    * The new configuration would have too few live members.
    * The leader has not committed an entry in its own term.
    * Another membership change is pending.
    * Two servers have the same address.

    If the old member is still running, the files of the remaining members must be intact before the first kick.
    """

    database: Database
    address: str
    stored_as = ("Remove", "database", "address")
    deadline: ClassVar[float] = 60.0
    repeatable: ClassVar[bool] = True
    heading = "remove {0.address} from {0.database}"
    undone = "a removed server cannot rejoin with its old ID; use `ovnswap plan add` to add the node as a new server"
    done = "no {0.database} member lists {0.address}, and the leader has no uncommitted entries"
    call = "kick {0.database} {0.address}"
    reads = ("NODE_IPS confirmed",)
    writes = ("raft {0.database}",)
    changed = "REMOVE-ORDER"
    guards = (kick_quorum.before_kick, disk_space.before_kick)

    @property
    @override
    def safe_point(self) -> bool:  # type: ignore[override]
        """Whether it is safe to stop after this step.

        This is only true of the kick from sb. After the kick from nb, the two databases have different members.
        """
        return self.database is Database.SB

    @override
    def done_when(self, view: ClusterView) -> str:
        if self.database is Database.NB:  # The kick from sb must not wait for a follower of nb.
            return f"the leader of nb does not list {self.address}, and has no uncommitted entries"
        return super().done_when(view)

    def entry(self, view: ClusterView) -> ServerEntry | None:
        leader = view.leader(self.database)
        entries = leader[1].entry_at(self.address) if leader is not None else ()
        return entries[0] if entries else None

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        """Return the kick and a status command, to run in the leader's pod.

        If the leader is being removed, use another member's pod, which forwards the request.
        """
        pods = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.node and pod.address != self.address]
        leader, entry = view.leader(self.database), self.entry(view)
        leader_pods = [pod.name for pod in pods if leader is not None and pod.node == leader[0]]
        others = [pod.name for pod in pods if pod.ready and pod.address in health.live_hosts(view, self.database)]
        # A predicted view has the original statuses, which lack a member that an earlier step has added.
        started = [pod.name for pod in pods if pod.ready and (pod.ready_since or 0.0) > view.at]
        pod = [*leader_pods, *others, *started, command_lines.placeholder("LEADER POD")][0]
        sid = self._find_reported_id(view, entry) or (
            entry.sid4 if entry is not None else command_lines.placeholder("ID")
        )
        kick = f"ovn-appctl -t {self.database.control} cluster/kick {self.database.schema} {word(sid)}"
        status = command_lines.query_status(view, pod, self.database)
        condition = f"neither this member nor any other lists {clean(self.address)}"
        if self.database is Database.NB:
            condition = f"{clean(self.address)} is no longer listed by the leader (do not wait for the followers)"
        return command_lines.in_pod(view, pod, kick), f"{status}  # {CONDITION_PREFIX}{condition}"

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        if not is_running_member(view, self.address):
            return self._kick(executor, view)
        is_leader = find_leader_hosts(view).get(self.database) == self.address
        if is_leader and can_transfer_stop_leader(view) and is_transfer_safe(view, (self.address,)):
            # This leader receives its own kick, which makes it transfer leadership (see _select_recipient).
            require_leader_files(executor, view, view.name_at(self.address))
        require_remaining_files(executor, view, self.address)
        return self._kick_when_healthy(executor)  # Checking a large file can take a minute.

    def _kick(self, executor: Executor, view: ClusterView) -> Reply | None:
        leader = view.leader(self.database)
        entry = self.entry(view)
        if leader is None or entry is None:
            return Reply(0, "already removed")
        if self.database is Database.NB and find_leader_hosts(view).get(Database.SB) == self.address:
            # Once this server has left nb, no ovn-northd can reach both leaders if it still leads sb. Without a
            # transfer, sb would receive no updates until the next step, which an operator may start much later.
            request_transfer(executor, view, Database.SB)
            view = executor.view()  # The transfer may have moved nb too, or a member may have failed meanwhile.
            if self.blocked(view) is not None or (leader := view.leader(self.database)) is None:
                return self._kick_when_healthy(executor)
        via = self._select_recipient(view, leader[0])
        try:
            reply = executor.kick(self.database, via, self.full_sid(executor, view, leader[0], entry))
        except Inconclusive as unknown:
            # The kick may have succeeded despite the lost response. pending() checks every remaining member before a
            # retry.
            return Reply(0, f"no response ({unknown.seen}); checking whether the kick took effect")
        current_leader = executor.view().leader(self.database) if "failed to send" in reply.text else leader
        if current_leader is None or current_leader[0] != leader[0]:  # The leader has changed since the view was taken.
            return self._kick_when_healthy(executor)
        if not reply.ok and "unknown server" not in reply.text and "in progress" not in reply.text:
            raise StepFailed(
                f"failed to kick {self.address} from {self.database}: {reply.text}",
                why="the leader rejected the request",
                todo="run ovnswap status, fix the problems it reports, then rerun this command",
            )
        return reply

    def _select_recipient(self, view: ClusterView, leader: str) -> str:
        """Return the node whose server receives the kick. This is the ``leader``, unless that could cost quorum.

        A leader that receives its own kick transfers leadership first. The leader checker may then end its container,
        which cannot restart once it has left a database. If a follower forwards the kick, an election follows instead.
        """
        if view.name_at(self.address) != leader or is_transfer_safe(view, (self.address,)):
            return leader
        followers = sorted(health.live_hosts(view, self.database) - {self.address})
        return view.name_at(followers[0]) if followers else leader

    def _kick_when_healthy(self, executor: Executor) -> Reply | None:
        executor.wait(lambda: self.blocked(executor.view()) is None, SETTLE_TIMEOUT, f"{self.database} to be healthy")
        return self._kick(executor, executor.view())

    def _find_reported_id(self, view: ClusterView, entry: ServerEntry | None) -> str | None:
        """Return the full server ID that the server itself reports, or None.

        The address must match too, because another server's ID may start with the same four digits.
        """
        if entry is None:
            return None
        matching = [status for _, status in view.statuses(self.database) if status.server_id.startswith(entry.sid4)]
        return next(
            (status.server_id for status in matching if host_of(status.address) == host_of(entry.address)), None
        )

    def full_sid(self, executor: Executor, view: ClusterView, leader: str, entry: ServerEntry) -> str:
        """Return the full server ID, from the server or else from the leader's file.

        Fall back to the server's address, which ``cluster/kick`` also accepts.
        """
        if reported := self._find_reported_id(view, entry):
            return reported
        in_file = executor.configuration(self.database, leader)
        sids = [
            sid for sid, address in in_file.items() if host_of(address) == self.address and sid.startswith(entry.sid4)
        ]
        return sids[0] if len(sids) == 1 else entry.address

    @override
    def pending(self, view: ClusterView) -> str | None:
        ignored = kick_quorum.find_ignored_hosts(view, self.database, self.address)
        return health.removed_everywhere(view, self.database, self.address, ignore=ignored)

    @override
    def finish(self, executor: Executor, view: ClusterView) -> None:
        """Transfer the leadership of nb if the kick has left it with a new node that the active ovn-northd may lack.

        Any ovn-northd that lists the leader of sb can hold the lock, and copies nothing unless it also lists the leader
        of nb. An earlier transfer could drop the uncommitted kick.
        """
        leaders = find_leader_hosts(view)
        if (
            self.database is not Database.NB
            or len(leaders) < len(DATABASES)
            or health.leader_problems(view, Database.NB)
        ):
            return
        lists = [
            nb_leader.node_ips_of(pod) for pod in view.pods_of(CENTRAL) if pod.active and pod.address != self.address
        ]
        is_unlisted = any(leaders[Database.SB] in listed and leaders[Database.NB] not in listed for listed in lists)
        if is_unlisted and not request_transfer(executor, view, Database.NB):
            follow_leaders(executor, view)


@dataclass(frozen=True)
class AwaitNotReady(Goal):
    """Wait until the pod on ``node`` is NotReady, because only then does a scale-down select it."""

    node: str
    stored_as = ("AwaitNotReady", "node")
    deadline: ClassVar[float] = 180.0
    read_only: ClassVar[bool] = True
    heading = "wait for the pod on {0.node} to be NotReady"
    done = "the ovn-central pod on {0.node} is not Ready"
    call = "wait_not_ready {0.node}"
    reads = ("pods ovn-central",)

    @override
    def after(self, view: ClusterView) -> ClusterView:
        pods = (replace(pod, ready=False) if pod.node == self.node else pod for pod in view.pods_of(CENTRAL))
        return with_central_pods(view, pods)

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        if (pod := view.central_pod(self.node)) is None or pod.phase == "Pending":  # Only Running pods are looked up.
            return (
                f"{command_lines.list_pods_on(view, self.node)}  # {CONDITION_PREFIX}the pod is NotReady or deleted",
            )
        where, name = f"-n {word(view.namespace)}", word(pod.name)
        # The pod stays Ready if its servers have bootstrapped their own cluster. Delete it in that case, because the
        # node is no longer a member.
        wait = f"kubectl wait {where} pod/{name} --for=condition=Ready=false --timeout=180s"
        return (f"{wait} || kubectl delete pod {where} {name}",)

    @override
    def while_waiting(self, executor: Executor, view: ClusterView) -> None:
        """Delete the pod if its servers are still trying to join, because such a pod stays Ready and has no data."""
        pod = view.central_pod(self.node)
        statuses = [status for database in DATABASES for node, status in view.statuses(database) if node == self.node]
        if pod is None or len(statuses) < len(DATABASES) or not all(map(health.is_joining, statuses)):
            return
        is_stable = not any(health.leader_problems(view, database) for database in DATABASES)
        if is_stable and pod.address not in health.all_member_hosts(view):  # No leader is adding these servers.
            executor.delete_pod(pod.name)

    @override
    def pending(self, view: ClusterView) -> str | None:
        pod = view.central_pod(self.node)
        return f"pod {pod.name} is still Ready" if pod is not None and pod.ready and not pod.terminating else None


@dataclass(frozen=True)
class AwaitInOrder(Step):
    """Wait until both databases are healthy: each has one leader, and all of its servers are caught-up voters.

    ``down`` lists the addresses whose health is ignored, such as that of a dead node that is being replaced.

    With ``needs_several_addresses``, no pod's NODE_IPS may have a single address, as after another tool has reverted
    it. A copy of such a pod would run standalone databases on a new node.
    """

    down: tuple[str, ...] = ()
    needs_several_addresses: bool = optional_field(default=False)
    stored_as = ("AwaitInOrder", "down", "needs_several_addresses")
    deadline: ClassVar[float] = 120.0
    read_only: ClassVar[bool] = True
    heading = "check nb and sb on every member"
    reads = ("raft nb", "raft sb", "rollout over")
    changed = "BRAKES-LEFT"

    @override
    def done_when(self, view: ClusterView) -> str:
        condition = "each database has one leader, and all followers are caught up"
        if self.needs_several_addresses:
            condition += ", and the NODE_IPS of every pod has more than one address"
        names = [node.name if (node := view.node_at(address)) else address for address in self.down]
        return f"{condition} (except {', '.join(names)})" if names else condition

    @override
    def called(self, now: ClusterView, *, first: bool) -> str:
        nodes, down = [word(node.name) for node in now.labelled()], map(word, self.down)
        return " ".join(("look", *nodes, "--", *down) if first else ("in_order", *down))

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        nb, sb = (command_lines.query_all_statuses(database, view.namespace) for database in DATABASES)
        healthy = "every server is a cluster member, each database has one leader, and Connections: has no parentheses"
        return nb, f"{sb}  # {CONDITION_PREFIX}{healthy}"

    @override
    def pending(self, view: ClusterView) -> HealthProblem | str | None:
        """Return the first health problem of nb or sb, or None if both are healthy."""
        if self.needs_several_addresses:
            for pod in view.pods_of(CENTRAL):
                if pod.active and len(nb_leader.node_ips_of(pod)) == 1:
                    return f"pod {pod.name} has only one address in NODE_IPS: it was changed outside this run"
        problems = health.all_problems(view, ignore=self.down, ghosts=self.down)
        return problems[0] if problems else self._describe_download(view)

    def _describe_download(self, view: ClusterView) -> str | None:
        """Describe a restarted pod whose download of a large sb would overlap with a join, and double the stall."""
        if database_sizes(view) is None or set(view.node_ips) <= {*self.down, *health.all_member_hosts(view)}:
            return None
        for pod in view.pods_of(CENTRAL):
            if pod.ready_since is not None and 0 <= view.at - pod.ready_since < rollout_order.BRAKE:
                return f"the ovn-northd of pod {pod.name} may still be downloading sb"
        return None
