"""Steps that rebuild a database from its last copy after a permanent loss of quorum.

The last copy is never modified. The new cluster starts from a new file, and the old file stays in the same directory
under another name. See "Recovering from permanent loss of a quorum" in ovsdb(7).
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import ClassVar, override

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Fact, NodeFiles, health
from harness.cluster.backups.restore_records import InstalledCluster
from harness.cluster.backups.scripts import CHECK_CONVERSION, TIMER_OPTION, as_one_line
from harness.cluster.database_copy import ID_DIGITS, LAST_COPY
from harness.cluster.forecast import Forecast, Impact, Standing
from harness.cluster.view import OVS_POD_SELECTOR
from harness.errors import StepFailed
from harness.executor import Executor, Reply
from harness.procedures.rules import recovery_needed, servers_stopped
from harness.procedures.rules.servers_stopped import find_running_pod
from harness.procedures.steps import command_lines
from harness.procedures.steps.base import Goal, PlanPhase, Step, optional_field, require_node_arguments
from harness.procedures.steps.command_lines import CONDITION_PREFIX, CommentedCommand, CommentKind, StepCommand
from harness.procedures.steps.documented import DeletePods
from harness.procedures.steps.projection import with_central_pods, with_workload
from harness.procedures.steps.repair import SetAside
from harness.util.quoting import clean, word


def _convert_on_node(view: ClusterView, node: str, directory: str, then: str, *arguments: str) -> CommentedCommand:
    """Return the command that converts and loads a file on ``node``, and then runs the script ``then``.

    The script receives ``directory`` as ``$1``, followed by ``arguments``, of which the first is the file.
    """
    path = word(directory) if view.knows(Fact.DIRECTORY) else command_lines.placeholder("DIRECTORY")
    command = f"sh -c {word(as_one_line(CHECK_CONVERSION + then))} sh {path} {' '.join(map(word, arguments))}"
    where = f"on {clean(node)}, in a container of the {CENTRAL} image with the database directory mounted"
    return CommentedCommand(command, where, CommentKind.LOCATION)


@dataclass(frozen=True)
class CheckCopy(Step):
    """Check that :class:`FoundCluster` can keep every row of the copy on ``node``, before anything is stopped.

    The step converts the copy in a temporary directory, and loads the result. ``source`` is the name of the copy if it
    was set aside, or else "".
    """

    database: Database
    node: str
    directory: str
    source: str = ""
    stored_as = ("CheckCopy", "database", "node", "directory", "source")
    read_only: ClassVar[bool] = True
    heading = "check that the copy of {0.database} on {0.node} loads completely"
    done = "the command prints: the copy loads completely"
    on_node = True
    unseen = True

    @override
    def build_commands(self, view: ClusterView) -> tuple[StepCommand, ...]:
        file = self.source or self.database.file
        return (_convert_on_node(view, self.node, self.directory, "echo the copy loads completely", file),)

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        require_node_arguments(self, view)
        reply = executor.check_conversion(self.database, self.node, self.source)
        todo = "fix this error and rerun this command, or select another copy with --copy"
        if not self.source and self.node in dict(view.statuses(self.database)):
            compact = f"ovn-appctl -t {self.database.control} ovsdb-server/compact {self.database.schema}"
            command = command_lines.in_pod(view, command_lines.find_pod_name(view, self.node), compact)
            todo += (
                f". If the log has a gap, do not restart the server, and rewrite the file from its memory: {command}"
            )
        return self.accepted(reply, todo, "a recovery from this copy could lose rows, so it was not started")


@dataclass(frozen=True)
class StopCentral(Step):
    """Scale ovn-central to 0, and wait until no pod remains on a Ready node.

    A new cluster may be bootstrapped only while no server of the old cluster runs. The step is refused if one of
    ``databases`` has a leader again, because the missing members have then returned and no recovery is needed.

    Attributes:
        databases: The databases to recover.
        gone: The nodes whose disks the operator has declared permanently lost.
        founded: The IDs of clusters that a node bootstrapped from an empty disk. Their leaders do not block the step.
    """

    databases: tuple[str, ...]
    gone: tuple[str, ...]
    founded: tuple[str, ...] = optional_field(())
    stored_as = ("StopCentral", "databases", "gone", "founded")
    safe_point: ClassVar[bool] = False
    heading = "stop ovn-central"
    done = "no ovn-central pod remains on a Ready node"
    phase = PlanPhase.RECOVER
    guards = (recovery_needed.before_stopping,)

    @override
    def called(self, now: ClusterView, *, first: bool) -> str:
        bootstrapped = ("--", *self.founded) if self.founded else ()
        return " ".join(("stop_central", *map(word, (*self.databases, *bootstrapped))))

    @override
    def after(self, view: ClusterView) -> ClusterView:
        central = view.workload(CENTRAL)
        return with_central_pods(view if central is None else with_workload(view, replace(central, replicas=0)), ())

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        where = f"-n {word(view.namespace)}"
        scale = f"kubectl scale deployment/{CENTRAL} {where} --replicas=0"
        return (
            scale,
            f"kubectl get pod {where} -l app={CENTRAL} -o wide  # {CONDITION_PREFIX}no pod remains on a Ready node",
        )

    @override
    def undo(self, view: ClusterView) -> str:
        central = view.workload(CENTRAL)
        replicas = max(1, central.replicas if central is not None else 0, len(view.node_ips))
        return f"kubectl scale deployment/{CENTRAL} -n {word(view.namespace)} --replicas={replicas}"

    @override
    def satisfied(self, view: ClusterView) -> bool:
        central = view.workload(CENTRAL)
        return central is not None and central.replicas == 0 and self.pending(view) is None

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        executor.scale(CENTRAL, 0)

    @override
    def pending(self, view: ClusterView) -> str | None:
        pod = find_running_pod(view)
        return f"pod {pod.name} is still on {pod.node}" if pod is not None else None

    @override
    def impact(self, forecast: Forecast) -> Impact:
        nb, sb = (Standing(forecast.standing(db).members, frozenset()) for db in DATABASES)
        stopped = Forecast(nb, sb, forecast.rollout)
        return Impact(stopped, stopped)


@dataclass(frozen=True)
class FoundCluster(Step):
    """Bootstrap a single-server cluster from the copy on ``node``.

    The step converts the copy by Raft's rules, loads the result and passes it to ``ovsdb-tool create-cluster``. The
    copy is not modified, and is hard-linked to a second name before the new file replaces it. ``source`` is the name
    of the copy if it was set aside, or else "".

    A server runs briefly on the new file to write the first log entry. Without that entry, check-cluster reports the
    file as empty, and Kube-OVN's start script would replace it.
    """

    database: Database
    node: str
    address: str
    directory: str
    source: str = optional_field("")
    stored_as = ("FoundCluster", "database", "node", "address", "directory", "source")
    deadline: ClassVar[float] = 120.0
    safe_point: ClassVar[bool] = False
    heading = "bootstrap {0.database} from the copy on {0.node}"
    done = "{0.database.file} on {0.node} contains a new cluster, and the old file is kept in the same directory"
    undone = (
        f"the original file is kept unchanged on {{0.node}} as {{0.directory}}/{{0.database.file}}{LAST_COPY}ID-TIME"
    )
    on_node = True
    unseen = True
    phase = PlanPhase.RECOVER
    guards = (servers_stopped.on_all_nodes,)

    @override
    def build_commands(self, view: ClusterView) -> tuple[StepCommand, ...]:
        file = self.database.file
        address = '$(ovsdb-tool db-local-address "$2" | sed "s/:.*:/:[$3]:/")'
        create = f'{TIMER_OPTION}ovsdb-tool $(timer_option "$2") create-cluster $d/new $d/db "{address}"'
        serve = "ovsdb-server --detach --no-chdir --pidfile=$PWD/pid --unixctl=$PWD/ctl $d/new"
        check = "sleep 3 && ovs-appctl -t $PWD/ctl exit && ovsdb-tool check-cluster $d/new"
        cluster = f'$(ovsdb-tool db-cid "$2" | cut -c-{ID_DIGITS})'
        keep_copy = f'ln "$2" {file}{LAST_COPY}{cluster}-$(date +%s)'
        if self.source:  # Link instead of renaming, because a node without a file can bootstrap an empty cluster.
            keep_copy += f" && {{ [ ! -e {file} ] || ln {file} {file}.aside-$(date +%s); }}"
        set_aside = f"for f in {self.database.header}; do [ ! -e $f ] || mv $f $f.aside-$(date +%s); done"
        install = " && ".join((create, serve, check, keep_copy, set_aside, f"mv $d/new {file}"))
        return (_convert_on_node(view, self.node, self.directory, install, self.source or file, self.address),)

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        require_node_arguments(self, view)
        reply = executor.found_cluster(self.database, self.node, self.source)
        why = f"the copy is unchanged, and {CENTRAL} is stopped"
        self.accepted(reply, "fix this error, then rerun this command", why)
        return reply if reply.installed is not None else self._add_cluster_id(executor, reply)

    def _add_cluster_id(self, executor: Executor, reply: Reply) -> Reply:
        """Return ``reply`` with the ID of the new cluster, for a backend that does not report it."""
        files = executor.files(self.node)
        for copy in files.copies:
            if copy.name == self.database.file:
                return Reply(0, reply.text, installed=InstalledCluster(self.database, copy.cluster_id))
        if not files.is_known(self.database):
            raise StepFailed(f"failed to read the new {self.database.file} on {self.node}", todo="rerun this command")
        return Reply(0, f"{reply.text} (the new cluster ID is not verified, because this backend did not read it)")

    @override
    def impact(self, forecast: Forecast) -> Impact:
        alone = Standing((self.address,), frozenset())
        return Impact(forecast, forecast.with_standing(self.database, alone))


@dataclass(frozen=True)
class SetOldAside(SetAside):
    """Rename the files of a member of the lost cluster, while no ovn-central pod runs on its node.

    With its old file, the server would keep trying to reach members that no longer exist. ``bootstraps`` skips the
    check that the node will find a leader. Either the node is meant to create an empty database at its next start, or
    the plan starts it only after an :class:`AwaitLeader` step.
    """

    bootstraps: bool = optional_field(default=False)
    stored_as = ("SetOldAside", "database", "node", "address", "directory", "given_up", "bootstraps")
    call = ""
    guards = (servers_stopped.on_own_node,)

    @override
    def _find_allowed_leaders(self, view: ClusterView) -> frozenset[str] | None:
        return None if self.bootstraps else super()._find_allowed_leaders(view)

    @override
    def satisfied(self, view: ClusterView) -> bool:
        return health.is_voter(view, self.database, self.address)


@dataclass(frozen=True)
class AwaitBootstrap(Goal):
    """Wait until the start script on ``node`` has created an empty ``database``.

    The step cannot wait for a Ready pod, because the other database may need more members for quorum. In some
    releases, the container even exits right after it has started both servers, because nb has no leader. A container
    restart therefore also ends the wait.
    """

    database: Database
    node: str
    address: str
    stored_as = ("AwaitBootstrap", "database", "node", "address")
    deadline: ClassVar[float] = 600.0
    read_only: ClassVar[bool] = True
    heading = "wait for {0.node} to create an empty {0.database}"
    done = "the {0.database} server on {0.node} reports Role: leader, or its pod has restarted"
    phase = PlanPhase.RECOVER

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        # Only one pod exists at this point, so the Deployment identifies it.
        status = command_lines.query_status(view, f"deployment/{CENTRAL}", self.database)
        pods = f"kubectl get pod -n {word(view.namespace)} -l app={CENTRAL}"
        return (f"{status}; {pods}  # {CONDITION_PREFIX}the output shows Role: leader, or RESTARTS is not 0",)

    @override
    def pending(self, view: ClusterView) -> str | None:
        has_restarted = (pod := view.central_pod(self.node)) is not None and pod.restarts > 0
        return None if has_restarted or view.leader(self.database) is not None else f"{self.database} has no leader yet"

    @override
    def impact(self, forecast: Forecast) -> Impact:
        return Impact(forecast, forecast.with_standing(self.database, Standing((self.address,), frozenset())))


@dataclass(frozen=True)
class AwaitLeader(Goal):
    """Wait until the server on ``node`` is the leader of ``database``. Its pod does not have to be Ready."""

    database: Database
    node: str
    address: str
    stored_as = ("AwaitLeader", "database", "node", "address")
    deadline: ClassVar[float] = 600.0
    read_only: ClassVar[bool] = True
    heading = "wait for {0.node} to become the leader of {0.database}"
    done = "the {0.database} server on {0.node} reports Role: leader"
    phase = PlanPhase.RECOVER

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        # Only one pod exists at this point, so the Deployment identifies it.
        status = command_lines.query_status(view, f"deployment/{CENTRAL}", self.database)
        return (f"{status}  # {CONDITION_PREFIX}the output shows Role: leader",)

    @override
    def pending(self, view: ClusterView) -> str | None:
        is_leader = self.node in dict(view.leaders(self.database))
        return None if is_leader else f"{self.node} is not the leader of {self.database} yet"

    @override
    def impact(self, forecast: Forecast) -> Impact:
        return Impact(forecast, forecast.with_standing(self.database, Standing((self.address,), frozenset())))


@dataclass(frozen=True)
class ResetAgents(Step):
    """Reset the cluster state of every ovn-controller after sb was rebuilt.

    ovn-controller remembers the index of the old log, and would reject the new, shorter log as stale
    (ovn-controller(8), ``sb-cluster-state-reset``).
    """

    stored_as = ("ResetAgents",)
    deadline: ClassVar[float] = 600.0
    heading = "reset the sb cluster state of ovn-controller"
    done = "sb-cluster-state-reset has run on every ovn-controller"
    unseen = True
    call = "reset_agents"

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        where = f"-n {word(view.namespace)}"
        reset = f"kubectl exec {where} $p -c openvswitch -- ovn-appctl -t ovn-controller sb-cluster-state-reset"
        return (f"for p in $(kubectl get pod {where} -l {word(OVS_POD_SELECTOR)} -o name); do {reset}; done",)

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        return executor.reset_agents()

    @override
    def idle(self, view: ClusterView, files: Callable[[str], NodeFiles]) -> bool:
        return True


@dataclass(frozen=True)
class RestartWriter(DeletePods):
    """Restart the pods of a write client, such as kube-ovn-controller, so that it resynchronizes with the databases.

    A running kube-ovn-controller re-creates only missing pod ports (pkg/controller/inspection.go), so other lost rows
    need a restart. ovn-ic needs one because it remembers the indexes of the old logs.
    """

    stored_as = ("RestartWriter", "app")
    heading = "restart {0.app}"
    # A pod on a node that is down stays Terminating, so kubectl must not wait for it. AwaitClients follows this step.
    line = "kubectl delete pod -n {1.namespace} -lapp={0.app} --wait=false"
    done = "the {0.app} pods have restarted since the databases came up"
    unseen = True
    ends_itself = True
